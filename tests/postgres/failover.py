"""A primary server and its standby: their common URL, and the standby taking over."""

from tests.postgres.server import Server


def url_of(*servers: Server) -> str:
    places = ",".join(f"127.0.0.1:{server.port}" for server in servers)
    return f"postgresql://osp@{places}/postgres?target_session_attrs=read-write&connect_timeout=2"


def stop_replicating(primary: Server, standby: Server) -> None:
    standby.stop("immediate")
    primary.set("synchronous_standby_names", "")


def fail_over(primary: Server, standby: Server) -> None:
    primary.stop("immediate")
    standby.start()
    standby.promote()
