"""What becomes of a commit when the connection breaks while it is made."""

from collections.abc import Callable
from typing import Any

import pytest

from osprotocol import connect
from osprotocol._foundation.clock import SystemClock
from osprotocol._lifecycle import commands as c
from osprotocol._postgres.connections.address import parse_address
from osprotocol._postgres.store import PostgresStore
from osprotocol._store.transaction import Transaction
from tests.lifecycle.situations import start_command
from tests.postgres.harness import new_schema
from tests.postgres.proxy import Proxy
from tests.postgres.server import Server
from tests.postgres.stores import commit, noting, start

pytestmark = pytest.mark.postgres


def starting(run_id: str) -> Callable[[Transaction], Any]:
    return lambda transaction: transaction.apply(None, start_command(key=transaction.next_run_key(), id=run_id)).reply


def losing(proxy: Proxy, *what: str) -> Callable[[Transaction], Any]:
    """The last operation of a group: what follows is its commit, and that is cut, once for each word."""
    left = iter(enumerate(what))

    def lose(_: Transaction) -> None:
        tries, lost = next(left, (0, ""))
        proxy.lose_next(
            lost, passing=min(tries, 1)
        )  # from the second try on it is asked first what became of the first

    return lose


@pytest.mark.parametrize("lost", [("question",), ("answer",), ("question", "answer")])
def test_a_commit_whose_connection_is_cut_happens_once(server: Server, lost: tuple[str, ...]) -> None:
    """Whether the server had it already is read back: nothing is lost, nothing is done twice."""
    schema = new_schema()
    with Proxy(server.port) as proxy:
        url = f"postgresql://osp@127.0.0.1:{proxy.port}/postgres?schema={schema}&listen={server.url}"
        store = PostgresStore(parse_address(url), SystemClock(), "off")
        try:
            key = start(store, "known")
            for number in range(3):  # with statements that are prepared already, and without
                group = commit(store, starting(f"new-{number}"), noting(key), losing(proxy, *lost))
                proxy.lose_next("")
                assert [operation.error for operation in group.operations] == [None] * 3
                assert store.loop_reader.find(f"new-{number}") is not None
            assert store.loop_reader.rows("SELECT count(*) FROM runs") == [(4,)]
            assert len(store.loop_reader.rows("events_of_run", (key, 0, 100))) == 4
        finally:
            store.close()


def test_a_group_whose_connection_is_cut_while_it_is_decided_is_decided_again(server: Server) -> None:
    """Nothing was sent yet; operations that had no turn have one."""
    schema = new_schema()
    with Proxy(server.port) as proxy:
        url = f"postgresql://osp@127.0.0.1:{proxy.port}/postgres?schema={schema}&listen={server.url}"
        store = PostgresStore(parse_address(url), SystemClock(), "off")
        try:
            key = start(store, "known")
            group = commit(store, starting("new"), losing(proxy, "question"), noting(key), noting(key))
            assert [operation.error for operation in group.operations] == [None] * 4
            assert len(store.loop_reader.rows("events_of_run", (key, 0, 100))) == 3
        finally:
            store.close()


def test_a_commit_that_somebody_changed_after_is_not_done_again(server: Server) -> None:
    """Between the cut and the next look another process went on with the run: its events tell that ours was there."""
    schema = new_schema()
    with Proxy(server.port) as proxy:
        url = f"postgresql://osp@127.0.0.1:{proxy.port}/postgres?schema={schema}&listen={server.url}"
        ours = PostgresStore(parse_address(url), SystemClock(), "off")
        theirs = PostgresStore(parse_address(f"{server.url}?schema={schema}"), SystemClock(), "off")
        connected = ours._write_connections._connect
        try:
            key = start(ours, "known")

            def after_the_other() -> Any:
                commit(theirs, lambda transaction: transaction.apply(key, c.Cancel("ann", None, graceful=False)))
                return connected()

            ours._write_connections._connect = after_the_other
            operation, _ = commit(ours, noting(key), losing(proxy, "answer")).operations
            assert operation.error is None
            types = [row[4] for row in ours.loop_reader.rows("events_of_run", (key, 0, 100))]
            assert types[:3] == ["run.started", "callback.error", "run.cancelled"]
        finally:
            ours.close()
            theirs.close()


async def test_a_worker_whose_registration_is_not_acknowledged_joins_once(server: Server, monkeypatch) -> None:
    """That commit has no event to tell whether it was made, so it is repeated."""
    send, registrations = PostgresStore._send_commit, []

    def send_and_lose(store: PostgresStore, connection: Any, transaction: Any) -> Any:
        if not store.owned.worker_key and connection.rows("SELECT id FROM workers", ()):
            registrations.append(transaction)
            proxy.lose_next("answer" if len(registrations) == 1 else "")
        return send(store, connection, transaction)

    monkeypatch.setattr(PostgresStore, "_send_commit", send_and_lose)
    with Proxy(server.port) as proxy:
        url = f"postgresql://osp@127.0.0.1:{proxy.port}/postgres?schema={new_schema()}&listen={server.url}"
        async with connect(url) as client:
            assert [worker.status for worker in await client.workers()] == ["alive"]
    assert len(registrations) == 2
