"""Where the calls of the blocking client go, and what callers do not share."""

import asyncio
import pickle
import queue
import sys
import threading
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextvars import ContextVar
from pathlib import Path
from typing import Any

import pytest

import osprotocol
from osprotocol import Context, RunStatus, blocking, testing, workflow
from osprotocol._blocking import routes
from osprotocol._blocking.background import background, close_clients
from osprotocol._blocking.mirror import members_of
from osprotocol._client.engine_access import engine_of
from osprotocol.client import Client
from osprotocol.errors import (
    BlockingCallError,
    EngineClosedError,
    InvalidOptionError,
    InvalidValueError,
    NoClientError,
    OSProtocolError,
    RunFailedError,
)
from osprotocol.execution import Execution
from tests.blocking.flows import asking, doubled
from tests.patience import PATIENCE_S
from tests.served import Served

user: ContextVar[str | None] = ContextVar("user", default=None)


@pytest.fixture(autouse=True)
def path(tmp_path: Path, monkeypatch: pytest.MonkeyPatch, _clean_environment: None) -> Iterator[Path]:
    monkeypatch.setenv("OSP_URL", str(tmp_path / "runs.db"))
    yield tmp_path / "runs.db"
    close_clients()


def ids() -> list[str]:
    return [run.id for run in blocking().runs()]


@pytest.mark.slow
def test_the_types_are_those_of_the_async_classes() -> None:
    from docgen import blocking_types

    assert blocking_types.PATH.read_text(encoding="utf-8") == blocking_types.stub(), "run 'make docs'"


@pytest.mark.parametrize(("source", "mirror"), [(Client, "BlockingClient"), (Execution, "BlockingExecution")])
def test_every_member_has_a_mirror(source: type, mirror: str) -> None:
    public = {name for name in dir(source) if not name.startswith("_")}
    assert public - set(dir(getattr(osprotocol, mirror))) <= {"open", "close", "list"}
    assert public - {name for base in source.__mro__ for name in members_of(base)} <= {"open", "close", "list"}


def test_nothing_connects_before_the_first_call(path: Path) -> None:
    assert blocking() is blocking()
    assert not path.exists()


def test_the_repr_of_a_run_has_its_workflow_and_id() -> None:
    run = blocking().create_run(doubled, 1)
    assert repr(run) == f"<blocking run of {doubled.name}: not started>"
    execution = run.start()
    assert repr(run) == f"<blocking run of {doubled.name}: {execution.id}>"


def test_threads_share_one_connection() -> None:
    with ThreadPoolExecutor(8) as pool:
        started = list(pool.map(lambda number: osprotocol.start(doubled, number), range(40)))
    assert sorted(ids()) == sorted(started)
    assert len(background()._unclosed) == 1


@pytest.mark.counts
@pytest.mark.usefixtures("only_when_told")
def test_a_start_opens_nothing_and_takes_few_calls() -> None:
    """Counted are calls of Python functions, in the caller's thread and in the writer's."""
    names: list[str] = []

    def called(frame: Any, event: str, _: Any) -> None:
        if event == "call":
            names.append(frame.f_code.co_qualname)

    def calls_of_a_start() -> int:
        before = len(names)
        osprotocol.start(doubled, 1)
        return len(names) - before

    osprotocol.start(doubled, 1)
    (shared,) = background()._shared_by_target.values()
    shared.engine.writer.thread.call_and_wait(lambda: sys.setprofile(called))
    sys.setprofile(called)
    try:
        counts = sorted(calls_of_a_start() for _ in range(21))
    finally:
        sys.setprofile(None)
        shared.engine.writer.thread.call_and_wait(lambda: sys.setprofile(None))
    assert "SqliteStore.commit" in names
    assert "EmbeddedEngine.__init__" not in names
    assert max(counts) <= 250


def test_it_follows_the_url_and_handles_stay_with_their_runs(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    first = blocking().start(doubled, 1)
    monkeypatch.setenv("OSP_URL", str(tmp_path / "other.db"))
    second = osprotocol.start(doubled, 2)
    assert len(background()._unclosed) == 1
    assert (ids(), first.cancel(), ids()) == ([second], "cancelled", [second])


@pytest.mark.parametrize("url", ["", "runs.db"])
def test_it_follows_the_working_directory(url: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("OSP_URL", url)
    for name in ("one", "two"):
        (tmp_path / name).mkdir()
        monkeypatch.chdir(tmp_path / name)
        assert [osprotocol.start(doubled, 1)] == ids()


def test_a_deleted_database_is_created_again(path: Path) -> None:
    osprotocol.start(doubled, 1)
    for file in path.parent.glob("runs.db*"):
        file.unlink()
    started = osprotocol.start(doubled, 2)
    close_clients()
    assert ids() == [started]


def test_a_failed_first_connection_is_tried_again(path: Path) -> None:
    path.write_text("no database" * 100)
    with pytest.raises(OSProtocolError):
        osprotocol.start(doubled, 1)
    path.unlink()
    assert [osprotocol.start(doubled, 1)] == ids()


def test_bad_arguments_raise_before_anything_connects(path: Path) -> None:
    with pytest.raises(InvalidValueError):
        osprotocol.start(doubled, "many")
    with pytest.raises(InvalidOptionError, match="@workflow or @task"):
        osprotocol.start(len, "")
    assert not path.exists()


def test_a_result_that_is_late_is_a_timeout() -> None:
    run = blocking().start(doubled, 1)
    with pytest.raises(TimeoutError, match=r"is still pending after 0\.01 s; is a worker running"):
        run.result(timeout=0.01)
    assert run.status is RunStatus.PENDING


def test_a_listing_is_a_page_and_a_loop_reads_all() -> None:
    started = blocking().start_many(doubled, (number for number in range(5)))
    listing = blocking().runs(limit=2)
    assert (len(listing.items), {run.id for run in listing}) == (2, set(started))
    assert not blocking().runs(status="failed")


def test_a_callback_stops_no_other_call_and_sees_no_variable_of_a_caller() -> None:
    seen, release = queue.SimpleQueue[Any](), threading.Event()

    def on_status_change(status: RunStatus) -> None:
        seen.put((user.get(), len(ids())))
        release.wait(PATIENCE_S)

    token = user.set("ann")
    osprotocol.start(doubled.with_options(on_status_change=on_status_change), 1)
    user.reset(token)
    assert seen.get(timeout=PATIENCE_S) == (None, 1)
    blocking().start(doubled, 2).cancel()
    release.set()
    assert seen.empty()


def test_its_own_client_is_not_the_connected_one() -> None:
    osprotocol.start(doubled, 1)
    with pytest.raises(NoClientError, match="no client is connected"):
        asyncio.run(doubled.start(1))


def test_a_call_on_its_own_loop_is_an_error() -> None:
    seen = queue.SimpleQueue[Exception]()

    async def on_status_change(status: RunStatus) -> None:
        with pytest.raises(BlockingCallError, match="on the event loop of the blocking client") as caught:
            ids()
        seen.put(caught.value)

    osprotocol.start(doubled.with_options(on_status_change=on_status_change), 1)
    assert seen.get(timeout=PATIENCE_S)


async def test_it_works_under_a_loop_without_a_client() -> None:
    assert [osprotocol.start(doubled, 1)] == ids()


async def test_a_thread_reaches_the_connected_client(path: Path) -> None:
    async with testing.connect():
        run = await asyncio.to_thread(blocking().start, doubled, 4)
        assert await asyncio.to_thread(run.result) == 8
    assert not path.exists()


def test_a_handle_of_a_client_whose_loop_has_ended_says_so() -> None:
    async def start() -> Any:
        async with testing.connect():
            return await asyncio.to_thread(blocking().start, asking)

    with pytest.raises(EngineClosedError):
        asyncio.run(start()).result()


async def test_a_call_on_the_loop_of_the_connected_client_is_an_error() -> None:
    async with testing.connect():
        with pytest.raises(BlockingCallError, match="on the event loop of the connected client"):
            osprotocol.start(doubled, 1)


async def test_a_loop_that_waits_for_the_caller_is_no_deadlock(path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(routes, "START_TIMEOUT_S", 0.001)
    monkeypatch.setattr("osprotocol._blocking.call._CHECK_EVERY_S", 0.001)
    async with testing.connect() as client:
        with ThreadPoolExecutor(1) as pool:
            started = pool.submit(osprotocol.start, doubled, 1).result()
            with pytest.raises(BlockingCallError, match="stands still"):
                pool.submit(blocking().cancel_many).result()
        assert await (await client.get(started)).result == 2
    assert not path.exists()


async def test_a_temporary_database_is_closed_before_it_is_deleted(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(routes, "START_TIMEOUT_S", 0.001)
    monkeypatch.setattr("osprotocol._blocking.call._CHECK_EVERY_S", 0.001)
    async with testing.connect() as client:
        with ThreadPoolExecutor(1) as pool:
            pool.submit(osprotocol.start, doubled, 1).result()  # the loop stands still, so this connects by itself
        locks = engine_of(client).store.locks
    assert locks.is_unused


@workflow(name="blocking.starting")
async def starting(ctx: Context, in_step: bool) -> int:
    def start_and_wait() -> int:
        return blocking().start(doubled, 3).result()

    return await ctx.step(start_and_wait) if in_step else start_and_wait()


async def test_a_sync_step_uses_the_client_of_its_worker(path: Path) -> None:
    async with testing.connect():
        assert await (await starting.start(True)).result == 6
    assert not path.exists()


async def test_a_call_in_workflow_code_fails_the_run() -> None:
    async with testing.connect() as client:
        with pytest.raises(RunFailedError, match=r"cannot be called in workflow code.*ctx\.start"):
            await (await starting.start(False)).result
        assert len(await client.runs()) == 1


async def test_run_in_a_notebook_names_what_works_there() -> None:
    with pytest.raises(BlockingCallError, match=r"notebook.*await osprotocol\.connect\(\)\.open\(\)"):
        osprotocol.run(doubled, 1)


@pytest.mark.slow
async def test_it_works_through_a_server(monkeypatch: pytest.MonkeyPatch) -> None:
    def approve() -> str | None:
        run = blocking().start(asking)
        assert run.attend(lambda request: request.approve()) is RunStatus.COMPLETED
        assert [event.type for event in run.events()][-1] == "run.completed"
        return run.result(timeout=PATIENCE_S)

    async with testing.connect() as client, Served(client) as served:
        monkeypatch.setenv("OSP_URL", served.url)
        monkeypatch.setenv("OSP_TOKEN", (await served.token_of("ann")).secret)
        monkeypatch.setattr(routes, "connected", lambda: None)  # as if the server were another process
        assert await asyncio.to_thread(approve) == "ann"
        await asyncio.to_thread(close_clients)


def test_a_request_can_be_cached(osp: testing.BlockingVirtualClient) -> None:
    [request] = osp.start(asking).requests
    copy = pickle.loads(pickle.dumps(request))
    assert (copy, copy.prompt) == (request, "Pay?")
    with pytest.raises(NoClientError):
        copy.approve()


async def test_a_detached_client_starts_on_the_loop_of_the_connected_one(tmp_path: Path) -> None:
    async with osprotocol.connect(tmp_path / "other.db") as client:
        run_id = blocking(detached=True).start(doubled, 2).id
        assert await (await client.get(run_id)).result == 4
