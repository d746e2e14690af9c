"""All events in one order: none is skipped because it was committed later than one with a higher number."""

import random
import threading
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing

import psycopg
import pytest

from osprotocol._postgres.changes.listener import NotificationListener
from osprotocol._postgres.commits.transaction import PostgresTransaction
from osprotocol._postgres.reads.watermark import UNKNOWN
from osprotocol._postgres.store import PostgresStore
from osprotocol._store.queries import ALL_ROWS
from tests.postgres.harness import new_schema
from tests.postgres.server import Server
from tests.postgres.stores import commit, noting, start, stores
from tests.processes.waiting import until

pytestmark = pytest.mark.postgres


@pytest.fixture
def store(server: Server) -> Iterator[PostgresStore]:
    """A process that has an empty schema open."""
    with stores(f"{server.url}?schema={new_schema()}", 1) as [opened]:
        yield opened


def told(store: PostgresStore) -> list[int]:
    """The numbers of all events that a reader gets."""
    return [row[0] for row in store.loop_reader.rows("events_since", (0, 100))]


def take_number(store: PostgresStore, connection: psycopg.Connection) -> int:
    """Begin to commit an event, which then has a number that nobody can see."""
    connection.execute("SELECT pg_current_xact_id()")
    row = connection.execute(f"SELECT nextval('{store.address.schema}.journal_ids')").fetchone()
    assert row is not None
    return int(row[0])


def test_what_comes_after_a_commit_under_way_waits_for_it(server: Server, store: PostgresStore) -> None:
    """A reader that got the later event first would never ask for the earlier one."""
    start(store, "first")
    before = told(store)
    with psycopg.connect(server.url) as slow:
        take_number(store, slow)
        start(store, "second")
        assert told(store) == before
    assert len(told(store)) == 2


@pytest.mark.parametrize("sql", ["CREATE TEMPORARY TABLE imported AS SELECT 1", "SELECT * FROM pg_sequences"])
def test_an_unrelated_transaction_holds_nothing_back(server: Server, store: PostgresStore, sql: str) -> None:
    with psycopg.connect(server.url) as unrelated:
        unrelated.execute(sql)
        start(store, "run")
        assert told(store) == [1]


def test_a_prepared_transaction_is_waited_for(server: Server, store: PostgresStore) -> None:
    with psycopg.connect(server.url) as slow:
        slow.tpc_begin(store.address.schema)
        take_number(store, slow)
        start(store, "run")
        before = told(store)
        slow.tpc_prepare()
        prepared = told(store)
        slow.tpc_commit()
    assert (before, prepared, told(store)) == ([], [], [2])


def test_a_scan_goes_back_only_when_an_open_start_has_ended(server: Server, store: PostgresStore) -> None:
    with closing(store._new_connection()) as connection:
        start(store, "first")
        before = UNKNOWN.next(connection)
        with psycopg.connect(server.url) as slow:
            take_number(store, slow)
            start(store, "second")
            scanned = before.next(connection)
            assert scanned.unchanged_until(scanned.next(connection)) == 3
        assert scanned.unchanged_until(scanned.next(connection)) == 1


@pytest.mark.parametrize("rounds", [60, pytest.param(10_000, marks=pytest.mark.long)])
def test_no_event_is_skipped_however_commits_overlap(server: Server, store: PostgresStore, rounds: int) -> None:
    schema = store.address.schema
    insert = f"""INSERT INTO {schema}.journal (id, run, number, at, type, checksum)
    SELECT nextval('{schema}.journal_ids'), 0, %s, 0, 'runs.deleted', 0 FROM pg_current_xact_id()"""

    def write(writer: int) -> None:
        chance, name = random.Random(writer), f"'{schema} {writer}'"
        ends = [["COMMIT"], ["ROLLBACK"], [f"PREPARE TRANSACTION {name}", f"COMMIT PREPARED {name}"]]
        with psycopg.connect(server.url, autocommit=True) as connection:
            for number in range(1, rounds + 1):
                connection.execute(chance.choice(["BEGIN", "BEGIN; SAVEPOINT nested"]))
                connection.execute(insert, [writer * rounds + number])
                for sql in ["SELECT 1"] * chance.randrange(4) + chance.choice(ends):
                    connection.execute(sql)

    read, is_over = [0], False
    reader = store.open_reader(lambda: False)
    with ThreadPoolExecutor(6) as threads:
        writers = [threads.submit(write, writer) for writer in range(6)]
        while not is_over:
            is_over = all(one.done() for one in writers)
            with reader.snapshot():
                reader.rows("all_webhooks")
                read += [row[0] for row in reader.rows("heads_since", (read[-1], ALL_ROWS))]
    assert [one.exception() for one in writers] == [None] * 6
    assert read[1:] == [row[0] for row in reader.rows("visible_heads_since", (0, ALL_ROWS))]


def test_numbers_that_a_crash_took_back_are_waited_for_again(server: Server, store: PostgresStore) -> None:
    """What no commit had brought to the disk is forgotten; a server that starts again gives the same numbers."""
    start(store, "first")
    last = max(told(store))
    with psycopg.connect(server.url, autocommit=True) as owner:
        for _ in range(10):
            take_number(store, owner)
        assert told(store) == [last]
        owner.execute("SELECT setval(%s, %s)", (f"{store.address.schema}.journal_ids", last))
        others = "SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE application_name ~ '^osprotocol '"
        owner.execute(others)
    with psycopg.connect(server.url) as slow:
        take_number(store, slow)
        start(store, "second")
        assert told(store) == [last]
    assert len(told(store)) == 2


async def test_what_happens_before_a_process_listens_is_found(server: Server, monkeypatch: pytest.MonkeyPatch) -> None:
    """A client may read a run and wait for its end before its connection for notifications is there."""
    url, may_listen, work = f"{server.url}?schema={new_schema()}", threading.Event(), NotificationListener._run
    with stores(url, 1) as [one]:
        monkeypatch.setattr(NotificationListener, "_run", lambda self: (may_listen.wait(), work(self)))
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
        other.work_hints.take_ready()

        def is_found() -> bool:
            commit(killed, noting(key))
            return key in other.change_queue.take()

        await until(is_found)
        assert other.work_hints.ready_count
