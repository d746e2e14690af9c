"""A client that has rested reads no backlog, and still misses nothing of the runs that it watches.

The other process is a store that commits without yielding, so the client's event loop stands still meanwhile.
"""

import asyncio
from collections.abc import Awaitable, Callable, Iterator
from contextlib import aclosing, closing
from pathlib import Path
from typing import Any
from unittest.mock import patch

import apsw
import pytest

from osprotocol import Cancel, Client, RunOptions, RunStatus, blocking, task
from osprotocol._blocking import background
from osprotocol._foundation.clock import US_PER_S, SystemClock
from osprotocol._lifecycle import commands as c
from osprotocol._sqlite.store import SqliteStore
from osprotocol._store.transaction import Transaction
from osprotocol.errors import RunNotFoundError
from osprotocol.workflow import known_workflows
from tests.lifecycle.situations import start_command
from tests.processes.waiting import terminal, until
from tests.services.opening import engine_of
from tests.store.stores import commit, open_store, recording, sqlite_of, starting

pytestmark = pytest.mark.slow

_FEW, _MANY = 60, 600
"""Runs of two events each."""


class SetClock(SystemClock):
    """Stands still until a test moves it."""

    def __init__(self) -> None:
        self.at = SystemClock().now()

    def now(self) -> int:
        return self.at


@pytest.fixture(autouse=True)
def _no_other_workflows() -> Iterator[None]:
    """Their callbacks would count as declared."""
    with patch.dict(known_workflows(), clear=True):
        yield


@pytest.fixture
def called() -> list[str]:
    return []


@pytest.fixture(params=[False, True], ids=["plain", "declared callback"])
def mail(request: pytest.FixtureRequest, called: list[str]) -> Any:
    return define(called if request.param else None)


def define(called: list[str] | None) -> Any:
    cancel = None if called is None else Cancel(after_cancel=called.append)

    @task(name="rested.mail", cancel=cancel)
    def mail(number: int) -> None: ...

    return mail


def work_elsewhere(path: Path, clock: SystemClock, runs: int) -> None:
    """Start and cancel runs."""

    def start_and_cancel(transaction: Transaction) -> None:
        for _ in range(runs):
            key = transaction.next_run_key()
            transaction.apply(None, start_command(key=key, id=f"other{key}", workflow="rested.mail"))
            transaction.apply(key, c.Cancel("ann", "elsewhere"))

    with closing(SqliteStore(path, clock, "off")) as other:
        assert commit(other, start_and_cancel).operations[0].error is None


def rest(store: SqliteStore, runs: int, seconds: int = 60) -> None:
    clock = store.clock
    assert isinstance(clock, SetClock)
    work_elsewhere(store.path, clock, runs)
    clock.at += seconds * US_PER_S


def with_set_clock(store: SqliteStore) -> SqliteStore:
    store.clock = SetClock()
    return store


def count_instructions(store: SqliteStore) -> list[bool]:
    """Note for each further instruction of the connection that follows and writes whether the write lock is held."""
    counted: list[bool] = []
    with store.lock:
        store._checked_connection().set_progress_handler(lambda: bool(counted.append(store._has_turn)), 1)
    return counted


async def enqueue(client: Client, mail: Any, run_id: str) -> object:
    return await client.start(mail, 0)


async def look_up(client: Client, mail: Any, run_id: str) -> object:
    return await client.get(run_id)


async def subscribe(client: Client, mail: Any, run_id: str) -> object:
    async with aclosing(engine_of(client).events(run_id, 0)) as events:
        await anext(events)
        sqlite_of(engine_of(client)).poll()
    return None


async def cancel_many(client: Client, mail: Any, run_id: str) -> object:
    return await client.cancel_many(status="pending")


Call = Callable[[Client, Any, str], Awaitable[object]]


async def cost_after_rest(path: Path, call: Call, mail: Any, runs: int, held: RunOptions | None) -> int:
    """With `held`, the client holds a handle, and rests for a minute. Else no time has to pass."""
    async with terminal(path) as client:
        engine = engine_of(client)
        store = with_set_clock(sqlite_of(engine))
        engine.router.feed.stop()  # the test polls instead, so that the count has one poll
        [run_id] = await client.start_many(mail, [0])
        handle = None if held is None else await client.start(mail.with_options(held), 0)
        store.poll()
        rest(store, runs, seconds=0 if handle is None else 60)
        counted = count_instructions(store)
        result = await call(client, mail, run_id)
        store.poll()
        del result
        return len(counted)


@pytest.mark.parametrize("call", [enqueue, look_up, subscribe, cancel_many])
@pytest.mark.parametrize(
    "held",
    [None, RunOptions(), RunOptions(on_complete=print)],
    ids=["no handle", "a handle", "a handle with a callback"],
)
async def test_a_call_costs_no_more_after_a_busier_rest(tmp_path: Path, call: Call, mail: Any, held: Any) -> None:
    few, many = [await cost_after_rest(tmp_path / f"{runs}.db", call, mail, runs, held) for runs in (_FEW, _MANY)]
    assert many < 1.1 * few


@pytest.mark.usefixtures("only_when_told")
def test_an_enqueue_of_a_blocking_client_costs_no_more_after_a_busier_rest(
    tmp_path: Path, mail: Any, monkeypatch: pytest.MonkeyPatch
) -> None:
    def cost(runs: int) -> int:
        monkeypatch.setenv("OSP_URL", str(tmp_path / f"{runs}.db"))
        try:
            blocking().start_many(mail, [0])
            (shared,) = background.background()._shared_by_target.values()
            store = with_set_clock(sqlite_of(shared.engine))
            rest(store, runs)
            counted = count_instructions(store)
            blocking().start(mail, 0)
            return len(counted)
        finally:
            background.close_clients()

    assert cost(_MANY) < 1.1 * cost(_FEW)


def test_a_worker_reads_its_backlog_before_it_takes_the_write_lock(tmp_path: Path) -> None:
    def cost_under_lock(runs: int) -> int:
        with closing(with_set_clock(open_store(tmp_path / f"{runs}.db"))) as store:
            rest(store, runs)
            counted = count_instructions(store)
            assert len(commit(store, starting("own")).external_changes) == runs
            return sum(counted)

    assert cost_under_lock(_MANY) == cost_under_lock(_FEW)


def test_a_backlog_is_delivered_once_although_the_commit_after_it_fails(tmp_path: Path) -> None:
    with closing(with_set_clock(open_store(tmp_path / "runs.db"))) as store:
        rest(store, 1)
        store.locks.begin_writing = lambda patience_s: False
        assert commit(store, starting("own")).operations[0].error is not None
        assert [event.number for event in store.poll()[1].events] == [1, 2]


def test_a_commit_during_a_poll_is_delivered_once(tmp_path: Path) -> None:
    with closing(open_store(tmp_path / "runs.db")) as store, closing(open_store(tmp_path / "runs.db")) as other:
        commit(other, starting("a"))
        notes = [recording(1, "null")]

        def commit_before_the_events_are_read(cursor: apsw.Cursor, sql: str, arguments: object) -> bool:
            if "ORDER BY number" in sql and notes:
                commit(other, notes.pop())
            return True

        store._checked_connection().exec_trace = commit_before_the_events_are_read
        assert [event.number for _ in range(2) for event in store.poll()[1].events] == [1, 2]


# ------------------------------------------------------------ what is not missed


def cancel_elsewhere(path: Path, key: int) -> None:
    with closing(open_store(path)) as other:
        commit(other, lambda transaction: transaction.apply(key, c.Cancel("ann", "held")))


async def test_a_held_handle_gets_the_update_of_a_rest(tmp_path: Path, mail: Any) -> None:
    async with terminal(tmp_path / "runs.db") as client:
        store = with_set_clock(sqlite_of(engine_of(client)))
        run = await client.start(mail, 0)
        cancel_elsewhere(store.path, 1)
        rest(store, _MANY)
        await client.start(mail, 0)
        assert run.status is RunStatus.CANCELLED


async def test_the_callbacks_of_a_start_outlast_its_handle_and_a_rest(tmp_path: Path, mail: Any) -> None:
    statuses: list[RunStatus] = []
    async with terminal(tmp_path / "runs.db") as client:
        store = with_set_clock(sqlite_of(engine_of(client)))
        await client.start(mail.with_options(on_status_change=statuses.append), 0)
        await until(lambda: not engine_of(client).router.listeners)
        cancel_elsewhere(store.path, 1)
        rest(store, _MANY)
        await until(lambda: RunStatus.CANCELLED in statuses)
    assert statuses == [RunStatus.PENDING, RunStatus.CANCELLED]


async def test_the_declared_callback_of_a_held_run_is_called_after_a_rest(tmp_path: Path, called: list[str]) -> None:
    async with terminal(tmp_path / "runs.db") as client:
        store = with_set_clock(sqlite_of(engine_of(client)))
        run = await client.start(define(called), 0)
        cancel_elsewhere(store.path, 1)
        rest(store, _MANY)
        await run.wait()
    assert called == ["held"]


async def test_a_wait_ends_for_a_run_that_was_deleted_in_a_rest(tmp_path: Path, mail: Any) -> None:
    async with terminal(tmp_path / "runs.db") as client:
        store = with_set_clock(sqlite_of(engine_of(client)))
        run = await client.start(mail, 0)
        waiting = asyncio.ensure_future(run.wait())
        await until(lambda: bool(run._waiting))

        def delete(transaction: Transaction) -> None:
            transaction.execute("delete_run", 1)
            transaction.execute("delete_journal", 1)
            transaction.leave_tombstone(1)

        rest(store, _MANY)
        with closing(open_store(store.path)) as other:
            commit(other, delete)
        with pytest.raises(RunNotFoundError):
            await waiting


@pytest.mark.parametrize(("runs", "seconds"), [(_MANY, 0), (3, 60)], ids=["a burst", "a few, long ago"])
async def test_without_workers_a_waiting_client_calls_the_declared_callbacks_of_other_runs(
    tmp_path: Path, called: list[str], runs: int, seconds: int
) -> None:
    async with terminal(tmp_path / "runs.db") as client:
        store = with_set_clock(sqlite_of(engine_of(client)))
        run = await client.start(define(called), 0)
        store.poll()
        store.clock.at += 3_600 * US_PER_S  # in which nothing happens
        rest(store, runs, seconds)
        await until(lambda: len(called) == runs)
        assert run.status is RunStatus.PENDING
