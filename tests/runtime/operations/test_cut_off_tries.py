"""A try that was cut off never counts as finished."""

import asyncio
import os
import threading
from contextlib import nullcontext, suppress

import pytest

from osprotocol import Context, Limit, Retry, current_step, step, task, testing, workflow
from osprotocol._lifecycle import decide
from osprotocol._runtime.core import write_buffer
from osprotocol._runtime.operations.steps import execute
from osprotocol.errors import StepTimedOutError
from tests.runtime.connected import connected

LONG_S = 30.0


async def until_late_result(client):
    async for event in client.events():
        if event.type == "attempt.late-result":
            return


async def warnings_of(run):
    return " ".join(line.message for line in await run.read_logs() if line.level == "warning")


class Job:
    """Its first call lasts until it is told to stop, or until `release`. Later calls finish at once."""

    def __init__(self):
        self.keys, self.begun, self.release = [], threading.Event(), threading.Event()

    def is_first(self):
        self.keys.append(current_step().idempotency_key)
        self.begun.set()
        return len(self.keys) == 1

    def step(self, how, **options):
        def work() -> str:
            if not self.is_first():
                return "all"
            if how == "ignores":
                current_step().cancelled.is_set()
                self.release.wait(LONG_S)
                return "all, late"
            current_step().cancelled.wait(LONG_S)
            if how == "raises":
                raise RuntimeError("stopped")
            return "some"

        async def work_async() -> str:
            if not self.is_first():
                return "all"
            with suppress(asyncio.CancelledError) if how == "catches" else nullcontext():
                await asyncio.Event().wait()
            return "some"

        return step(name="work", **options)(work_async if how in ("catches", "hangs") else work)

    async def start(self, work, **options):
        @workflow(name="cut-off.job", **options)
        async def job(ctx: Context) -> str:
            return await ctx.step(work)

        return await self.started(job)

    async def started(self, flow):
        run = await flow.start()
        await asyncio.to_thread(self.begun.wait, LONG_S)
        return run


@pytest.fixture
def job():
    made = Job()
    yield made
    made.release.set()


@pytest.mark.parametrize("how", ["returns", "raises"])
@pytest.mark.parametrize("stop", ["step timeout", "run timeout", "cancel", "force"])
@connected
async def test_a_retry_executes_a_step_that_gave_up_again_with_its_key(client, job, how, stop):
    work = job.step(how, timeout=5 if stop == "step timeout" else None)
    run = await job.start(work, timeout=5 if stop == "run timeout" else None)
    await (client.clock.advance(5) if "timeout" in stop else run.cancel(graceful=stop == "cancel"))
    await run.wait()
    await until_late_result(client)
    assert await (await run.retry()).result == "all"
    assert job.keys == [f"{run.id}:1"] * 2


@pytest.mark.parametrize("how", ["returns", "raises"])
@connected
async def test_a_step_that_gives_up_at_the_timeout_of_a_limited_run_has_no_outcome(client, job, how):
    run = await job.start(job.step(how), timeout=5, limit=Limit(runs=1), retry=Retry(1, delay_ms=0))
    await client.clock.advance(5)
    assert await run.result == "all"


@connected
async def test_an_async_step_that_catches_the_cancel_of_its_run_has_no_result(client, job):
    run = await job.start(job.step("catches"))
    await run.cancel()
    await run.wait()
    assert await (await run.retry()).result == "all"


@connected
async def test_an_async_step_that_catches_its_own_timeout_keeps_its_result_with_a_warning(client, job):
    run = await job.start(job.step("catches", timeout=5))
    await client.clock.advance(5)
    assert await run.result == "some"
    assert "step work caught its timeout" in await warnings_of(run)


@connected
async def test_a_step_may_set_its_own_stop_signal(client):
    @task
    def stops_its_threads() -> bool:
        current_step().cancelled.set()
        return current_step().cancelled.is_set()

    assert await (await stops_its_threads.start()).result


async def finish_late(client, job):
    await client.clock.advance(5)
    job.release.set()
    await until_late_result(client)


@pytest.mark.parametrize("at_most_once", [False, True])
@connected
async def test_a_step_that_never_saw_the_signal_keeps_its_late_result(client, job, at_most_once):
    run = await job.start(job.step("ignores", timeout=5, at_most_once=at_most_once))
    await finish_late(client, job)
    retry = await run.retry()
    assert (await retry.result, await warnings_of(retry)) == ("all, late", "")


@connected
async def test_an_automatic_retry_uses_a_result_that_came_during_its_delay(client, job):
    run = await job.start(job.step("ignores", timeout=5), retry=Retry(1, delay_ms=50_000))
    await finish_late(client, job)
    await client.clock.advance(100)
    assert await run.result == "all, late"


@connected
async def test_a_late_result_of_an_earlier_release_is_reused_with_a_warning(client, job, monkeypatch):
    monkeypatch.setattr(
        write_buffer, "late_result_text", lambda *args: decide.late_result_text(*args).replace('"finished":true,', "")
    )
    run = await job.start(job.step("ignores", timeout=5))
    await finish_late(client, job)
    retry = await run.retry()
    assert await retry.result == "all, late"
    assert "check that its work is complete" in await warnings_of(retry)


def twice(work, **options):
    @workflow(name="cut-off.twice", **options)
    async def calls(ctx: Context) -> list[str]:
        first = await ctx.step(work)
        await ctx.wait_for_approval("Again?")
        return [first, await ctx.step(work)]

    return calls


async def result_after_replay(client, run):
    await client.clock.settle()
    await client.crash()
    async with testing.connect(beside=client) as heir:
        again = await heir.get(run.id)
        await again.approve()
        return await again.result


@connected
async def test_a_call_after_a_reused_late_result_has_its_own_key(client, job):
    run = await job.started(twice(job.step("ignores", timeout=5)))
    await finish_late(client, job)
    await result_after_replay(client, await run.retry())
    assert job.keys == [f"{run.id}:1", f"{run.id}:3"]


async def asking_retry(client, run):
    await client.clock.advance(5)
    retry = await run.retry()
    await client.clock.settle()
    return await retry.refresh()


@pytest.mark.parametrize("how", ["hangs", "ignores", "returns"])
@connected
async def test_a_manual_retry_asks_about_an_at_most_once_step_that_timed_out(client, job, how):
    retry = await asking_retry(client, await job.start(job.step(how, timeout=5, at_most_once=True)))
    assert ([request.payload["reason"] for request in retry.requests], len(job.keys)) == (["interrupted"], 1)


@connected
async def test_it_also_asks_about_a_timeout_that_an_earlier_release_recorded(client, job, monkeypatch):
    monkeypatch.setattr(execute, "CUT_OFF", "unknown")
    retry = await asking_retry(client, await job.start(job.step("hangs", timeout=5, at_most_once=True)))
    assert (len(retry.requests), len(job.keys)) == (1, 1)


@connected
async def test_the_question_outlasts_a_cancel_and_another_retry(client, job):
    retry = await asking_retry(client, await job.start(job.step("hangs", timeout=5, at_most_once=True)))
    await retry.cancel()
    assert (len((await asking_retry(client, retry)).requests), len(job.keys)) == (1, 1)


@pytest.mark.parametrize(("answer", "positions"), [("retry", "113"), ({"action": "skip", "value": "all"}, "13")])
@connected
async def test_the_answer_settles_only_that_call(client, job, answer, positions):
    run = await job.started(twice(job.step("hangs", timeout=5, at_most_once=True)))
    retry = await asking_retry(client, run)
    await retry.respond(answer)
    assert await result_after_replay(client, retry) == ["all", "all"]
    assert job.keys == [f"{run.id}:{position}" for position in positions]


@pytest.mark.parametrize("where", ["child", "gather", "host", "handled", "edited"])
@connected
async def test_it_asks_wherever_the_step_was_called(client, job, where):
    amounts = [100]

    @task(name="cut-off.pay", timeout=5, at_most_once=True)
    async def pay_task() -> None:
        await pay(1)

    @step(timeout=5, at_most_once=True)
    async def pay(amount: int) -> None:
        if job.is_first():
            await asyncio.Event().wait()

    async def paying(ctx):
        await ctx.step(pay, amounts[-1])

    @workflow(name="cut-off.order")
    async def order(ctx: Context) -> None:
        if where == "child":
            await ctx.run(pay_task)
        elif where in ("gather", "host"):
            await getattr(ctx, where)(paying(ctx))
        else:
            try:
                await paying(ctx)
            except StepTimedOutError as error:
                await ctx.step(str, "noted")
                raise ValueError("not paid") from error

    run = await job.started(order)
    amounts += [101] if where == "edited" else []
    retry = await asking_retry(client, run)
    assert (retry.status, len(job.keys)) == ("awaiting", 1)


@connected
async def test_a_manual_retry_repeats_an_at_most_once_step_that_raised_by_itself(client, job):
    @step(at_most_once=True, timeout=5)
    def pay() -> str:
        if job.is_first():
            raise TimeoutError("declined")
        return "paid"

    run = await job.start(pay)
    await run.wait()
    assert await (await run.retry()).result == "paid"


@task(name="cut-off.dying", process=True, at_most_once=True)
def dying() -> None:
    os._exit(1)


@pytest.mark.slow
async def test_a_manual_retry_asks_about_an_at_most_once_step_whose_process_died():
    async with testing.connect(autojump=False) as client:
        run = await dying.start()
        await run.wait()
        assert [request.payload["reason"] for request in (await asking_retry(client, run)).requests] == ["interrupted"]
