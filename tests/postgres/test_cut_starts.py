"""A process whose first connection is cut while it starts."""

import itertools
import logging
import socket
import threading
from collections.abc import Callable, Iterator

import pytest

from osprotocol import connect
from osprotocol._postgres.connections import failover
from osprotocol._postgres.connections.address import parse_address
from osprotocol._postgres.connections.connection import Connection
from osprotocol._postgres.queries import Queries
from osprotocol.errors import SchemaTooNewError, StoreError
from tests.postgres.harness import new_schema
from tests.postgres.proxy import Proxy
from tests.postgres.server import Server, free_port

pytestmark = pytest.mark.postgres


@pytest.fixture(autouse=True)
def _retry_at_once(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(failover, "_RETRY_EVERY_S", 0)


@pytest.mark.parametrize("lost", ["question", "answer"])
@pytest.mark.parametrize("is_new", [False, True], ids=["existing schema", "new schema"])
async def test_a_worker_starts_whichever_message_is_lost(server: Server, lost: str, is_new: bool) -> None:
    schema = new_schema()
    for passing in itertools.count():
        with Proxy(server.port) as proxy:
            proxy.lose_next(lost, passing)
            url = f"postgresql://osp@127.0.0.1:{proxy.port}/postgres?schema={new_schema() if is_new else schema}"
            async with connect(url, durability="off"):
                was_cut = proxy.has_cut
                proxy.lose_next("")
        if not was_cut:
            break
    assert passing > 10


class Opening:
    """Connects to the given ports in turn, and to the last one from then on. Counts its tries."""

    def __init__(self, *ports: int) -> None:
        self._ports = ports
        self.tries = 0

    def connect(self) -> Connection:
        port = self._ports[min(self.tries, len(self._ports) - 1)]
        self.tries += 1
        return Connection(parse_address(f"postgresql://osp@127.0.0.1:{port}/postgres"), Queries("osp"))

    def open(self, *set_ups: Callable[[Connection], None]) -> None:
        """Open a first connection. Each try that connects uses the next of `set_ups`, while there is one."""
        left = iter(set_ups)
        failover.open_first_connection(self.connect, lambda first: next(left, id)(first)).close()


def terminate(connection: Connection) -> None:
    connection.execute("SELECT pg_terminate_backend(pg_backend_pid())")


def test_a_start_waits_for_a_server_that_is_away_after_the_cut(server: Server) -> None:
    opening = Opening(server.port, free_port(), free_port(), server.port)
    opening.open(terminate)
    assert opening.tries == 4


def test_the_wait_is_logged_once(server: Server, caplog: pytest.LogCaptureFixture) -> None:
    Opening(server.port).open(terminate, terminate)
    [warning] = [record for record in caplog.records if record.levelno == logging.WARNING]
    assert "reconnecting for up to 60 s" in warning.getMessage()


def test_a_start_gives_up_after_the_retry_window(server: Server, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(failover, "_RETRY_WINDOW_S", -1)
    with pytest.raises(StoreError, match="terminating connection"):
        Opening(server.port).open(terminate)


def test_an_error_that_would_repeat_ends_the_retries(server: Server) -> None:
    def reject(connection: Connection) -> None:
        raise SchemaTooNewError(connection.display_url, 99, 1)

    with pytest.raises(SchemaTooNewError):
        Opening(server.port).open(terminate, reject)


def test_a_server_that_has_never_answered_is_reported_at_once(server: Server) -> None:
    with pytest.raises(StoreError, match="Connection refused"):
        Opening(free_port(), server.port).open()


@pytest.fixture
def hanging_up() -> Iterator[int]:
    """A port that closes every connection, like that of a proxy without a server behind it."""

    def hang_up() -> None:
        while True:
            try:
                client, _ = listening.accept()
            except OSError:
                return
            with client:
                client.recv(1_024)

    with socket.create_server(("127.0.0.1", 0)) as listening:
        threading.Thread(target=hang_up, daemon=True).start()
        yield listening.getsockname()[1]


def test_a_proxy_without_a_server_is_reported_at_once(server: Server, hanging_up: int) -> None:
    with pytest.raises(StoreError, match="closed the connection unexpectedly"):
        Opening(hanging_up, server.port).open()
