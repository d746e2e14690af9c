"""All events in one order: none is skipped because it was committed later than one with a higher number."""

from __future__ import annotations

import threading
from collections.abc import Iterator

import psycopg
import pytest

from osprotocol._postgres.listener import NotificationListener
from osprotocol._postgres.store import Store
from osprotocol._postgres.transaction import PostgresTransaction
from tests.postgres.harness import new_schema
from tests.postgres.server import Server
from tests.postgres.stores import commit, noting, start, stores
from tests.processes.waiting import until

pytestmark = pytest.mark.postgres


@pytest.fixture
def store(server: Server) -> Iterator[Store]:
    """A process that has an empty schema open."""
    with stores(f"{server.url}?schema={new_schema()}", 1) as [opened]:
        yield opened


def told(store: Store) -> list[int]:
    """The numbers of all events that a reader gets."""
    return [row[0] for row in store.here.rows("events_since", (0, 100))]


def take_number(store: Store, connection: psycopg.Connection) -> int:
    """Begin to commit an event, which then has a number that nobody can see."""
    connection.execute("SELECT pg_current_xact_id()")
    row = connection.execute(f"SELECT nextval('{store.address.schema}.journal_ids')").fetchone()
    assert row is not None
    return int(row[0])


def test_what_comes_after_a_commit_under_way_waits_for_it(server: Server, store: Store) -> None:
    """A reader that got the later event first would never ask for the earlier one."""
    start(store, "first")
    before = told(store)
    with psycopg.connect(server.url) as slow:
        take_number(store, slow)
        start(store, "second")
        assert told(store) == before
    assert len(told(store)) == 2


def test_numbers_that_a_crash_took_back_are_waited_for_again(server: Server, store: Store) -> None:
    """What no commit had brought to the disk is forgotten; a server that starts again gives the same numbers."""
    start(store, "first")
    last = max(told(store))
    with psycopg.connect(server.url, autocommit=True) as owner:
        for _ in range(10):
            take_number(store, owner)
        assert told(store) == [last]
        owner.execute("SELECT setval(%s, %s)", (f"{store.address.schema}.journal_ids", last))
        others = "SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE application_name = 'osprotocol'"
        owner.execute(others)
    with psycopg.connect(server.url) as slow:
        take_number(store, slow)
        start(store, "second")
        assert told(store) == [last]
    assert len(told(store)) == 2


async def test_what_happens_before_a_process_listens_is_found(server: Server, monkeypatch: pytest.MonkeyPatch) -> None:
    """A client may read a run and wait for its end before its connection for notifications is there."""
    url, may_listen, work = f"{server.url}?schema={new_schema()}", threading.Event(), NotificationListener._work
    with stores(url, 1) as [one]:
        monkeypatch.setattr(NotificationListener, "_work", lambda self: (may_listen.wait(), work(self)))
        key = start(one, "watched")
        with stores(url, 1) as [late]:
            commit(one, noting(key))
            may_listen.set()
            await until(lambda: late.is_behind())
            assert [event.type for event in late.change_queue.take()[key].events] == ["callback.error"]


async def test_what_a_process_did_not_live_to_tell_is_found(server: Server, monkeypatch: pytest.MonkeyPatch) -> None:
    """It was killed between its commit and the notification: a watched run changed, and another waits for a worker."""
    with stores(f"{server.url}?schema={new_schema()}", 2) as [killed, other]:
        key = start(killed, "watched")
        await until(lambda: key in other.change_queue.take())
        monkeypatch.setattr(PostgresTransaction, "notify_payload", lambda self, me: None)
        other.ready = 0

        def is_found() -> bool:
            commit(killed, noting(key))
            return key in other.change_queue.take()

        await until(is_found)
        assert other.ready
