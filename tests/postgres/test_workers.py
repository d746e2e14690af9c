"""Worker processes on one database: one is killed, one freezes, one ends cleanly, and the runs go on."""

import asyncio
import signal
from collections.abc import Iterator
from pathlib import Path

import pytest

from osprotocol import Cancel, Client, Context, connect, workflow
from osprotocol.connect import connect_hooked
from osprotocol.protocol.events import WorkerInfo
from tests.patience import PATIENCE_S
from tests.postgres.harness import new_schema
from tests.postgres.server import Server
from tests.processes.nursery import Nursery
from tests.processes.programs import Ledger, gated, pair, thinking
from tests.processes.waiting import until, until_it, worker_of

pytestmark = pytest.mark.postgres


@pytest.fixture
def url(server: Server) -> str:
    """A schema that all processes of a test use."""
    return f"{server.url}?schema={new_schema()}"


@pytest.fixture
def nursery() -> Iterator[Nursery]:
    """Forks processes; none of them outlives the test."""
    with Nursery() as nursery:
        yield nursery


@pytest.fixture
def ledger(tmp_path: Path) -> Ledger:
    """What really happened."""
    return Ledger(tmp_path / "ledger")


async def known(client: Client, pid: int) -> WorkerInfo:
    """The worker that a process is, as soon as it has joined."""
    await until_it(lambda: worker_of(client, pid))
    worker = await worker_of(client, pid)
    assert worker is not None
    return worker


async def joined_again(client: Client, before: WorkerInfo) -> None:
    """Wait until a process that was given up has noticed, and is another worker."""

    async def is_another() -> bool:
        now = await worker_of(client, int(before.name.rpartition(":")[2]))
        return now is not None and now.id != before.id

    await until_it(is_another)


async def test_workers_share_the_runs_and_execute_each_once(nursery: Nursery, url: str, ledger: Ledger) -> None:
    """Each step is executed once, and every worker executes some."""
    async with connect(url, worker=False) as client:
        children = [nursery.fork("work", url, 2) for _ in range(2)]
        for child in children:
            await known(client, child.pid)
        started = await asyncio.gather(*(client.create_run(pair, str(ledger.path)).start() for _ in range(60)))
        results = await asyncio.gather(*(execution.result for execution in started))
    assert set(ledger.effects().values()) == {1}
    assert {pid for result in results for pid in result} == {child.pid for child in children}


async def test_a_killed_workers_run_goes_on_elsewhere(
    nursery: Nursery, url: str, ledger: Ledger, tmp_path: Path
) -> None:
    """Nobody has to do anything: those who live notice that it shows no sign of life."""
    async with connect(url, worker=False) as client:
        first = nursery.fork("work", url)
        execution = await client.create_run(gated, [str(ledger.path), str(tmp_path / "gate")]).start()
        await until(lambda: ledger.count("effect") == 1)
        second = nursery.fork("work", url)
        await known(client, second.pid)
        first.kill()
        (tmp_path / "gate").touch()
        assert await execution.result == [second.pid, second.pid]


async def test_a_dead_worker_does_not_use_up_the_time_for_a_cleanup(
    nursery: Nursery, url: str, ledger: Ledger, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The deadline passes before its death is noticed, and the next worker still gets the run."""
    monkeypatch.setattr("osprotocol._postgres.changes.heartbeat.SILENT_S", 2.5)
    first = nursery.fork("work", url)
    async with connect(url, worker=False):
        hurried = gated.with_options(cancel=Cancel(graceful_timeout_ms=100))
        execution = await hurried.start([str(ledger.path), str(tmp_path / "gate")])
        await until(lambda: ledger.count("effect") == 1)
        first.kill()
        await execution.cancel()
        async with connect(url):
            assert [event.type async for event in execution.events()].count("run.claimed") == 2


async def test_a_worker_that_ends_hands_over_at_once(
    nursery: Nursery, url: str, ledger: Ledger, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Nobody waits until it would count as dead."""
    monkeypatch.setattr("osprotocol._postgres.changes.heartbeat.SILENT_S", 1e9)
    first = nursery.fork("work", url)
    async with connect(url, worker=False) as asking:
        execution = await asking.create_run(gated, [str(ledger.path), str(tmp_path / "gate")]).start()
        await until(lambda: ledger.count("effect") == 1)
        async with connect(url):  # never takes anybody for dead
            await asyncio.to_thread(first.terminate)
            (tmp_path / "gate").touch()
            assert first.pid not in await execution.result


async def test_what_a_frozen_worker_still_writes_is_refused(
    nursery: Nursery, url: str, ledger: Ledger, tmp_path: Path
) -> None:
    """Its run goes on elsewhere; when it wakes up it becomes another worker, and its result does not count."""
    async with connect(url, worker=False) as client:
        frozen = nursery.fork("work", url)
        execution = await client.create_run(gated, [str(ledger.path), str(tmp_path / "gate")]).start()
        await until(lambda: ledger.count("effect") == 1)
        before = await known(client, frozen.pid)
        other = nursery.fork("work", url)
        await known(client, other.pid)
        frozen.signal(signal.SIGSTOP)
        await until(lambda: ledger.count("effect", f"{execution.id}:1", other.pid) == 1)
        frozen.go_on()
        (tmp_path / "gate").touch()
        assert await execution.result == [other.pid, other.pid]
        await joined_again(client, before)


async def test_a_worker_that_freezes_inside_a_commit_is_taken_over(nursery, url, ledger, tmp_path):
    async with connect(url, worker=False) as client:
        frozen = nursery.fork("work_and_freeze_in_a_commit", url, ledger.path)
        before = await known(client, frozen.pid)
        execution = await client.create_run(gated, [str(ledger.path), str(tmp_path / "gate")]).start()
        await until(lambda: ledger.count("frozen") == 1)
        other = nursery.fork("work", url)
        await until(lambda: ledger.count("effect", f"{execution.id}:1", other.pid) == 1)
        frozen.go_on()
        (tmp_path / "gate").touch()
        assert await execution.result == [other.pid, other.pid]
        await joined_again(client, before)


async def test_a_worker_that_was_given_up_begins_no_more_steps(
    nursery: Nursery, url: str, ledger: Ledger, tmp_path: Path
) -> None:
    """Its code goes on where it froze, and learns before the next effect that others have finished the run."""
    async with connect(url, worker=False) as client:
        frozen = nursery.fork("work", url)
        execution = await client.create_run(thinking, [str(ledger.path), str(tmp_path / "gate")]).start()
        async for event in execution.events():
            if event.type == "step.completed":
                break
        before = await known(client, frozen.pid)
        frozen.signal(signal.SIGSTOP)
        other = nursery.fork("work", url)
        (tmp_path / "gate").touch()
        assert await execution.result == [frozen.pid, other.pid]
        frozen.go_on()
        await joined_again(client, before)
    assert set(ledger.effects().values()) == {1}


async def test_a_run_continues_when_its_owner_repeats_a_vote_before_it_hears_of_it(server, monkeypatch):
    """The repeated vote writes no event, but it has seen the one that closed the request."""

    @workflow(name="voted-twice")
    async def voted_twice(ctx: Context) -> str:
        return (await ctx.wait_for_approval("Pay?")).outcome

    url = f"{server.url}?schema={new_schema()}"
    async with connect_hooked(url, linger_ms=3_600_000) as owner, connect_hooked(url, worker=False) as other:
        run = await owner.start(voted_twice)
        await until(lambda: run.status == "awaiting")
        [request] = run.requests
        with monkeypatch.context() as patch:
            patch.setattr(owner._engine.store, "_queue_change", lambda state, events: None)  # the notification is late
            await (await other.get(run.id)).approve(request_id=request.id, by="ann")
            await run.approve(request_id=request.id, by="ann")
        assert await run.wait(PATIENCE_S) == "completed"
