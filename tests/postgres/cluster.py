"""`Cluster`: three PostgreSQL nodes that Patroni manages, and PgBouncer in front of the one that leads."""

import contextlib
import json
import os
import shutil
import signal
import subprocess
import tempfile
import time
import urllib.request
from pathlib import Path
from typing import Any

from tests.patience import PATIENCE_S
from tests.postgres.pooler import PGBOUNCER, Pooler
from tests.postgres.server import find_binaries, free_port, processes_of, wait_for_port

_PROGRAMS = {"patroni": "patroni", "etcd": "etcd-server", "pgbouncer": "pgbouncer"}
"""What it needs, with the Debian packages that have it."""
_LEASE_S = 20
"""So long a leader that says nothing stays the leader: the least that Patroni allows."""
_LOOK_S = 0.2
_SERVER = {"max_connections": 100, "shared_buffers": "32MB", "max_wal_size": "256MB", "wal_keep_size": "256MB"}


def missing_packages() -> list[str]:
    """The Debian packages that have to be installed first."""
    found = {"patroni": shutil.which("patroni"), "etcd": shutil.which("etcd"), "pgbouncer": PGBOUNCER}
    missing = [package for program, package in _PROGRAMS.items() if found[program] is None]
    return missing + ["postgresql"] * (find_binaries() is None)


def _as_postgres() -> dict[str, Any]:
    """PostgreSQL refuses to run as root, so that root gives way."""
    return {"user": "postgres", "group": "postgres", "extra_groups": []} if os.geteuid() == 0 else {}


class Node:
    """A machine of the cluster: Patroni and the server that it looks after."""

    def __init__(self, name: str, folder: Path, logs: Path, etcd: int) -> None:
        self.name = name
        self.port, self._rest = free_port(), free_port()
        self._data = folder / name
        self._log = logs / f"{name}.log"
        self._settings = folder / f"{name}.json"
        self._settings.write_text(json.dumps(self._configuration(folder, etcd)), encoding="utf-8")
        self._patroni: subprocess.Popen[bytes] | None = None

    def _configuration(self, folder: Path, etcd: int) -> dict[str, Any]:
        binaries = find_binaries()
        owner = {"username": "osp"}
        return {
            "scope": "osp",
            "name": self.name,
            "restapi": {"listen": f"127.0.0.1:{self._rest}", "connect_address": f"127.0.0.1:{self._rest}"},
            # With "etcd3", Patroni 3.0.2 lets a leader that thaws overwrite its successor's lock, which loses commits.
            "etcd": {"host": f"127.0.0.1:{etcd}"},
            "bootstrap": {
                "dcs": {
                    "ttl": _LEASE_S,
                    "loop_wait": 1,
                    "retry_timeout": 5,
                    "synchronous_mode": True,
                    "synchronous_mode_strict": True,  # what is acknowledged is on two nodes
                    "check_timeline": True,  # a node that has missed a promotion must not lead
                    # With slots, Patroni 3.0.2 can wait for a standby whose slot it has yet to create.
                    "postgresql": {"parameters": _SERVER, "use_pg_rewind": True, "use_slots": False},
                },
                "initdb": [{"encoding": "UTF8"}, {"locale": "C.UTF-8"}, {"auth": "trust"}],
            },
            "postgresql": {
                "listen": f"127.0.0.1:{self.port}",
                "connect_address": f"127.0.0.1:{self.port}",
                "data_dir": str(self._data),
                "bin_dir": str(binaries),
                "pgpass": str(folder / f"{self.name}.pgpass"),
                "pg_hba": ["local all all trust", "host all all all trust", "host replication all all trust"],
                "parameters": {"unix_socket_directories": str(folder)},
                "authentication": {"superuser": owner, "replication": owner, "rewind": owner},
                "basebackup": {"checkpoint": "fast"},
                "remove_data_directory_on_diverged_timelines": True,
                "remove_data_directory_on_rewind_failure": True,
            },
        }

    @property
    def url(self) -> str:
        """Of its database."""
        return f"postgresql://osp@127.0.0.1:{self.port}/postgres"

    def start(self) -> None:
        """Start it; what it was before it finds out by itself."""
        with self._log.open("ab") as log:
            self._patroni = subprocess.Popen(
                [str(shutil.which("patroni")), self._settings],
                cwd=self._settings.parent,
                env={},
                stdout=log,
                stderr=log,
                **_as_postgres(),
            )

    def signal(self, number: signal.Signals) -> None:
        """Send a signal to all of it, as if the machine got it."""
        assert self._patroni is not None
        for pid in [self._patroni.pid, *processes_of(self._data)]:
            with contextlib.suppress(ProcessLookupError):
                os.kill(pid, number)

    def kill(self) -> None:
        """The machine loses its power."""
        if self._patroni is not None:
            self.signal(signal.SIGKILL)
            self._patroni.wait()
            self._patroni = None

    def newest_log(self) -> str:
        """The end of what it says."""
        return self._log.read_text(encoding="utf-8", errors="replace")[-3_000:]

    def leads(self) -> bool:
        """Whether it takes writes."""
        try:
            with urllib.request.urlopen(f"http://127.0.0.1:{self._rest}/primary", timeout=1):
                return True
        except OSError:
            return False


class Cluster:
    """Three nodes, of which two have every commit that was acknowledged. `close` it, started or not.

    Args:
        logs: the folder for the logs of etcd, and of Patroni and PostgreSQL on each node.
    """

    def __init__(self, logs: Path) -> None:
        self._logs = logs
        self._folder = Path(tempfile.mkdtemp(prefix="osp-cluster-"))
        if os.geteuid() == 0:
            shutil.chown(self._folder, "postgres", "postgres")
        self._etcd_port = free_port()
        self._etcd: subprocess.Popen[bytes] | None = None
        self.nodes = [Node(name, self._folder, logs, self._etcd_port) for name in ("ada", "bob", "cyd")]
        places = ",".join(f"127.0.0.1:{node.port}" for node in self.nodes)
        self.url = f"postgresql://osp@{places}/postgres?target_session_attrs=read-write"
        self.pooler = Pooler(self.nodes[0].port)

    def start(self) -> None:
        """Start everything, and wait until it takes writes."""
        client, peer = (f"http://127.0.0.1:{port}" for port in (self._etcd_port, free_port()))
        options = {
            "data-dir": str(self._folder / "etcd"),
            "listen-client-urls": client,
            "advertise-client-urls": client,
            "listen-peer-urls": peer,
            "initial-advertise-peer-urls": peer,
            "initial-cluster": f"default={peer}",
            "enable-v2": "true",
        }
        command = [str(shutil.which("etcd")), *(f"--{name}={value}" for name, value in options.items())]
        with (self._logs / "etcd.log").open("ab") as log:
            self._etcd = subprocess.Popen(command, cwd=self._folder, stdout=log, stderr=log, **_as_postgres())
        wait_for_port(self._etcd_port)
        for node in self.nodes:
            node.start()
        self.pooler.start()
        self.wait_for_leader()

    def close(self) -> None:
        """End everything."""
        self.pooler.close()
        for node in self.nodes:
            node.kill()
        if self._etcd is not None:
            self._etcd.kill()
            self._etcd.wait()
        shutil.rmtree(self._folder, ignore_errors=True)

    def leader(self) -> Node | None:
        """The node that takes writes now."""
        return next((node for node in self.nodes if node.leads()), None)

    def wait_for_leader(self) -> Node:
        """Wait until there is one, and let the pooler send everybody there."""
        until = time.monotonic() + PATIENCE_S
        while (leader := self.leader()) is None:
            if time.monotonic() > until:
                raise TimeoutError(f"no node leads; Patroni says:\n{self.nodes[0].newest_log()}")
            time.sleep(_LOOK_S)
        self.pooler.lead_to(leader.port)
        return leader
