"""The processes of steps: reuse, kills, crashes, and what arrives from them."""

import asyncio
import functools
import os
import signal
import threading
from pathlib import Path
from typing import Any

import pytest

from osprotocol import Context, Retry, connect, step, testing, workflow
from osprotocol._store.transaction import Transaction
from osprotocol.errors import InvalidOptionError, RunCancelledError, RunFailedError, WorkflowDefinitionError
from tests.processes.waiting import until
from tests.runtime.processes import steps
from tests.runtime.processes.steps import is_alive, pids_in


@pytest.fixture(autouse=True)
def _one_core(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("PYTHON_CPU_COUNT", "1")


@pytest.fixture
def marker(tmp_path: Path) -> Path:
    return tmp_path / "pids"


def living(marker: Path) -> list[int]:
    return [one for one in pids_in(marker) if is_alive(one)]


@workflow(name="process_pids")
async def pids(ctx: Context, count: int) -> list[int]:
    return await ctx.map(steps.pid.with_options(timeout=0.001), range(count))


@workflow(name="process_hangs")
async def hangs(ctx: Context, marker: Path, timeout: float | None = None) -> list[int]:
    return await ctx.step(steps.hang.with_options(timeout=timeout, retry=Retry(attempts=1, delay_ms=0)), marker)


@workflow(name="process_calls")
async def calls(ctx: Context, name: str, args: list[Any]) -> Any:
    steps.tenant.set("ann")
    return await ctx.step(getattr(steps, name), *args)


@pytest.mark.slow
async def test_a_map_reuses_one_process_for_each_core(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("PYTHON_CPU_COUNT", "2")
    async with testing.connect():
        used = set(await (await pids.start(8)).result)
    assert len(used - {os.getpid()}) == 2
    assert not [one for one in used if is_alive(one)]


@pytest.mark.slow
async def test_a_timeout_kills_the_group_before_the_retry_and_spares_who_waits(marker: Path) -> None:
    async with testing.connect(autojump=False) as client:
        hung, waiting = await hangs.start(marker, 60), await pids.start(1)
        await until(marker.exists)
        await client.clock.advance(60)
        assert await hung.result == []
        assert await waiting.result


@pytest.mark.slow
async def test_the_timeout_does_not_count_the_start_of_the_process() -> None:
    async with testing.connect(autojump=False) as client:
        execution = await pids.start(1)
        while not client._engine.worker.processes.session_by_branch:  # type: ignore[attr-defined]  # noqa: ASYNC110
            await asyncio.sleep(0)
        client.clock.set(client.clock.moment.replace(year=2030))
        assert await execution.result


@pytest.mark.slow
async def test_a_cancel_kills_the_group(marker: Path) -> None:
    async with testing.connect():
        execution = await hangs.start(marker)
        await until(marker.exists)
        await execution.cancel()
        with pytest.raises(RunCancelledError):
            await execution.result
        assert living(marker) == []


@workflow(name="process_races")
async def races(ctx: Context, marker: Path) -> int:
    winner, _ = await ctx.first(ctx.step(steps.hang, marker), ctx.wait_for_message("stop"))
    await ctx.sleep(1)
    return winner


@pytest.mark.slow
async def test_a_lost_race_kills_the_group_and_replays(marker: Path) -> None:
    async with testing.connect(always_park=True):
        execution = await races.start(marker)
        await until(marker.exists)
        await execution.send("stop", None)
        assert (await execution.result, living(marker)) == (1, [])


@pytest.mark.slow
async def test_a_stop_kills_the_group_before_the_run_is_given_up(marker: Path, tmp_path: Path) -> None:
    at_release: list[list[int]] = []

    def note(transaction: Transaction) -> None:
        if any(one.state.owner is None for one in transaction.dirty_runs):
            at_release.append(living(marker))

    async with connect(tmp_path / "runs.db", grace=0) as client:
        await hangs.start(marker)
        await until(marker.exists)
        client._engine.store.before_commit = note  # type: ignore[attr-defined]
    assert at_release == [[]]


@pytest.mark.slow
async def test_a_worker_that_loses_the_run_kills_the_group(marker: Path) -> None:
    async with testing.connect() as client:
        execution = await hangs.start(marker)
        await until(marker.exists)
        [worker] = await client.workers()
        await client.evict(worker.id)
        assert await execution.result == []


crashes: list[str] = []


@workflow(name="process_crashes")
async def crashing(ctx: Context, how: str) -> int:
    retry = Retry(attempts=1, on_retry=lambda error, _: crashes.append(f"{type(error).__name__}: {error}"))
    return await ctx.step(steps.crash.with_options(retry=retry), how)


@pytest.mark.parametrize(("how", "text"), [("segfault", "was killed by SIGSEGV"), ("exit", "exited with code 3")])
@pytest.mark.slow
async def test_a_crash_fails_one_try(how: str, text: str) -> None:
    async with testing.connect():
        execution = await crashing.start(how)
        assert await execution.result == 2
        [line] = await execution.read_logs()
    assert crashes.pop().startswith(f"StepCrashedError: the process of step 'crash' {text}")
    assert ("in crash" in line.fields.get("traceback", "")) == (how == "segfault")


@pytest.mark.slow
async def test_a_crash_whose_report_fills_the_socket_ends_the_step() -> None:
    async with testing.connect():
        execution = await calls.start("crash_deep_down", [90])
        assert await execution.wait() == "failed"
        lines = await execution.read_logs()
    [traceback, *_] = [line.fields["traceback"] for line in lines if line.step]
    assert traceback.count("in descend") == 91
    assert "in crash_deep_down" in traceback


@pytest.mark.slow
async def test_a_process_that_dies_while_idle_fails_no_step() -> None:
    async with testing.connect():
        [first] = await (await pids.start(1)).result
        os.kill(first, signal.SIGKILL)
        assert await (await pids.start(1)).result != [first]


@pytest.mark.slow
async def test_what_a_step_reports_arrives(caplog: pytest.LogCaptureFixture) -> None:
    async with testing.connect() as client:
        execution = await calls.start("report", [])
        assert await execution.result == [1, f"{execution.id}:1", "nobody"]
        lines, snapshot = await execution.read_logs(), (await client.get(execution.id)).snapshot
    assert [(line.step, line.message.splitlines()[-1]) for line in lines] == [
        ("report", "rendered 3 pages"),
        ("report", "KeyError: 'font'"),
        ("report", "own line"),
    ]
    assert caplog.messages == ["no font"]  # the handlers of the program keep their level
    assert lines[-1].fields["pages"] == 3
    assert (snapshot.progress.current, snapshot.spending.tokens) == (1_000, 7)


@pytest.mark.slow
async def test_what_a_step_sends_arrives_while_it_runs(marker: Path) -> None:
    async with testing.connect():
        execution = await calls.start("stream", [str(marker)])
        assert (await anext(execution.parts())).data == {"page": 1}
        await execution.cancel()


@pytest.mark.slow
async def test_a_failure_discards_what_the_step_has_sent() -> None:
    async with testing.connect():
        execution = await calls.start("break_off", [])
        assert [one.kind async for one in execution.stream()] == ["part", "discard", "end"]


@pytest.mark.slow
async def test_the_killed_loser_of_a_race_discards_what_it_has_sent(marker: Path) -> None:
    @workflow(name="process_loses", keep_stream=True)
    async def flow(ctx: Context) -> None:
        await ctx.first(ctx.step(steps.stream, str(marker)), ctx.wait_for_message("stop"))

    async with testing.connect():
        stream = (execution := await flow.start()).stream()
        await anext(stream)
        await execution.send("stop", "now")
        assert [one.kind async for one in stream] == ["discard", "end"]


@pytest.mark.slow
async def test_the_answer_to_callback_url_arrives() -> None:
    async with testing.connect():
        with pytest.raises(RunFailedError, match=r"NotSupportedError.*osp serve"):
            await (await calls.start("url", [])).result


@pytest.mark.slow
async def test_an_exception_arrives_without_a_part_that_cannot_be_unpickled() -> None:
    errors: list[Any] = []

    @workflow(name="process_unloadable")
    async def failing(ctx: Context) -> None:
        await ctx.step(steps.fail_unloadably.with_options(retry=Retry(attempts=1, should_retry=errors.append)))

    async with testing.connect():
        with pytest.raises(RunFailedError):
            await (await failing.start()).result
    assert [(type(one), one.args, one.status) for one in errors] == [(LookupError, ("text",), 503)]


async def test_an_argument_that_cannot_be_pickled_is_named_and_not_retried() -> None:
    @workflow(name="process_locked")
    async def locked(ctx: Context) -> None:
        await ctx.step(steps.echo.with_options(process=True, retry=3), [threading.Lock()])

    async with testing.connect():
        with pytest.raises(RunFailedError, match=r"failed: InvalidValueError: argument 'value' of step 'echo'"):
            await (await locked.start()).result


def test_what_no_process_can_import_is_rejected_by_the_decorator() -> None:
    def local() -> None: ...

    for function, why in ((lambda: 1, "lambda"), (local, "inside a function"), (functools.partial(local), "inside")):
        with pytest.raises(WorkflowDefinitionError, match=why):
            step(name="bad", process=True)(function)


def test_the_option_is_a_boolean() -> None:
    with pytest.raises(InvalidOptionError, match=r"step\.process"):
        step(process=2)  # type: ignore[call-overload]


@workflow(name="process_verified")
async def verified(ctx: Context) -> int:
    return await ctx.step(steps.Scale(3).times.with_options(process=True), 2)


@pytest.mark.slow
async def test_verify_executes_the_step_in_processes() -> None:
    assert await testing.verify(verified) == 6


@pytest.mark.slow
async def test_verify_calls_a_stand_in_in_a_thread() -> None:
    assert await testing.Verifier(stand_ins={steps.pid: lambda: 7}).verify(calls, "pid", []) == 7


@pytest.mark.slow
async def test_a_failed_try_leaves_no_lock_in_its_process(marker: Path) -> None:
    async with testing.connect():
        assert await (await calls.start("lock_and_fail_once", [str(marker)])).result == 2
