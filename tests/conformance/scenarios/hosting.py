"""Code such as an agent framework, which makes tasks of its own and uses the context in them."""

import asyncio
import contextlib
from collections.abc import Awaitable
from contextvars import ContextVar
from functools import partial
from unittest.mock import patch

from osprotocol import current_context
from osprotocol._runtime.hosting import hosted as hosting
from osprotocol.context import Context
from osprotocol.errors import NoClientError, RunFailedError, StepFailedError, WrongTaskError
from osprotocol.execution import Execution
from osprotocol.protocol.run import RunStatus
from osprotocol.workflow import step
from tests.conformance.scenarios.harness import CLOCK, CRASH, Harness, Latch, Shaky
from tests.conformance.scenarios.scenario import scenario

told: ContextVar[str] = ContextVar("told", default="nothing")


@scenario(2, CRASH)
async def tasks_of_hosted_code_replay_what_each_of_them_did(h: Harness) -> None:
    """Tasks of hosted code run steps at the same time, and after a crash each gets its own results again."""
    slow = asyncio.Event()

    async def wait_and_note(what: str) -> str:
        if what.startswith("slow"):
            await slow.wait()
        return await h.note(what)

    async def work(name: str) -> list[str]:
        ctx = current_context()
        return [await ctx.step(wait_and_note, f"{name} {number}") for number in range(2)]

    async def agent() -> list[list[str]]:
        return list(await asyncio.gather(work("slow"), work("quick")))

    @h.workflow
    async def flow(ctx: Context) -> list[list[str]]:
        found = await ctx.host(agent())
        await ctx.wait_for_approval("Publish?")
        return found

    execution = await h.start(flow)
    slow.set()
    await h.settle()
    assert h.ledger == ["quick 0", "quick 1", "slow 0", "slow 1"]
    await h.restart()
    await (await h.again(execution)).approve()
    assert await h.result(await h.again(execution)) == [["slow 0", "slow 1"], ["quick 0", "quick 1"]]
    assert len(h.ledger) == 4


@scenario(2)
async def hosted_code_waits_for_people_without_a_process(h: Harness) -> None:
    """Tasks of hosted code ask people at the same time; each answer finds its task, in whichever order they come."""

    async def ask(who: str) -> str:
        ctx = current_context()
        answer = await ctx.wait_for_input(f"Which color, {who}?")
        return await ctx.step(h.note, f"{who}: {answer}")

    async def agent() -> list[str]:
        return list(await asyncio.gather(ask("ann"), ask("bob")))

    @h.workflow
    async def flow(ctx: Context) -> list[str]:
        return await ctx.host(agent())

    execution = await h.start(flow)
    assert await h.status(execution) is RunStatus.AWAITING
    by_prompt = {request.prompt: request for request in execution.requests}
    await execution.respond("blue", request_id=by_prompt["Which color, bob?"].id)
    await h.settle()
    assert h.ledger == ["bob: blue"]
    await execution.respond("red", request_id=by_prompt["Which color, ann?"].id)
    assert await h.result(execution) == ["ann: red", "bob: blue"]
    assert h.ledger == ["bob: blue", "ann: red"]


@scenario(2)
async def equal_calls_of_hosted_code_are_told_apart_by_their_key(h: Harness) -> None:
    """Two parts of hosted code that ask for the same are told apart by the key that each has in `ctx.host`."""

    async def pay() -> str:
        ctx = current_context()
        approval = await ctx.wait_for_approval("Pay 5?")
        return await ctx.step(h.note, "paid") if approval.approved else "rejected"

    async def agent(order: list[str]) -> list[str]:
        parts = {key: current_context().host(pay(), key=key) for key in order}
        found = dict(zip(order, await asyncio.gather(*parts.values()), strict=True))
        return [found["first"], found["second"]]

    orders = [["first", "second"], ["second", "first"]] * 5

    @h.workflow
    async def flow(ctx: Context) -> list[str]:
        # A replay need not come by in the same order.
        return await ctx.host(agent(orders.pop(0)))

    execution = await h.start(flow)
    await h.settle()
    one, other = execution.requests
    await execution.approve(request_id=one.id)
    await h.settle()
    await execution.reject(request_id=other.id)
    result = await h.result(execution)
    assert sorted(result) == ["paid", "rejected"]
    assert h.ledger == ["paid"]


@scenario(5)
async def a_cancel_reaches_the_tasks_of_hosted_code(h: Harness) -> None:
    """A cancel is raised in hosted code and in its running step, and its cleanup may run steps."""
    latch = Latch()

    async def agent() -> None:
        ctx = current_context()
        try:
            await ctx.step(latch.step)
        finally:
            await ctx.step(h.note, "cleaned up")

    @h.workflow
    async def flow(ctx: Context) -> None:
        await ctx.host(agent())

    execution = await h.start(flow)
    await latch.reached.wait()
    await execution.cancel("enough")
    assert await h.status(execution) is RunStatus.CANCELLED
    assert latch.passes == 0
    assert h.ledger == ["cleaned up"]


@scenario(7)
async def a_retry_of_hosted_code_repeats_the_failed_step_only(h: Harness) -> None:
    """A retry of a run whose hosted code failed repeats the step that failed, and none that completed."""
    shaky = Shaky(h, 1)

    async def agent() -> list[str]:
        ctx = current_context()
        return [await ctx.step(h.note, "asked"), await ctx.step(shaky.step, "paid"), await ctx.step(h.note, "told")]

    @h.workflow
    async def flow(ctx: Context) -> list[str]:
        return await ctx.host(agent())

    execution = await h.start(flow)
    await h.error(execution, RunFailedError)
    assert h.ledger == ["asked", "paid"]
    assert await h.result(await execution.retry()) == ["asked", "paid", "told"]
    assert h.ledger == ["asked", "paid", "paid", "told"]


@scenario(7, CLOCK)
async def a_retry_keeps_failures_that_hosted_code_went_on_from(h: Harness) -> None:
    """A failure that hosted code has seen and continued from is not repeated by a retry for another reason."""
    shaky = Shaky(h, 1)

    async def agent() -> str:
        ctx = current_context()
        with contextlib.suppress(StepFailedError):
            await ctx.step(h.fail, "tool")
        await ctx.sleep(1)
        return await ctx.step(shaky.step, "model")

    @h.workflow
    async def flow(ctx: Context) -> str:
        return await ctx.host(agent())

    execution = await h.start(flow)
    await h.advance(2)
    await h.error(execution, RunFailedError)
    assert await h.result(await execution.retry()) == "model"
    assert h.ledger == ["tool", "model", "model"]


@scenario(4)
async def a_pause_holds_hosted_code_at_its_next_operation(h: Harness) -> None:
    """While a run is paused, its hosted code begins no step; afterwards it continues."""
    latch = Latch()

    async def agent() -> str:
        ctx = current_context()
        await ctx.step(latch.step)
        return await ctx.step(h.note, "after")

    @h.workflow
    async def flow(ctx: Context) -> str:
        return await ctx.host(agent())

    execution = await h.start(flow)
    await latch.reached.wait()
    await execution.pause()
    latch.opened.set()
    assert await h.status(execution) is RunStatus.AWAITING
    assert h.ledger == []
    await execution.resume()
    assert await h.result(execution) == "after"
    assert latch.passes == 1


@scenario(2)
async def a_step_that_hosted_code_gave_up_stays_given_up(h: Harness) -> None:
    """A step that hosted code stopped waiting for is cancelled, and a replay gives its result to nobody."""
    latch = Latch()

    async def agent() -> str:
        ctx = current_context()
        try:
            await asyncio.wait_for(ctx.step(latch.step), 0.01)
        except TimeoutError:
            return await ctx.step(h.note, "too slow")
        return "in time"

    @h.workflow
    async def flow(ctx: Context) -> str:
        found = await ctx.host(agent())
        await ctx.wait_for_approval("Publish?")
        return found

    execution = await h.start(flow)
    await h.until(lambda: h.ledger)
    await h.settle()
    latch.opened.set()
    await execution.approve()
    assert await h.result(execution) == "too slow"
    assert (h.ledger, latch.passes) == (["too slow"], 0)


@scenario(2)
async def hosted_code_that_changes_its_arguments_repeats_nothing(h: Harness) -> None:
    """Hosted code that asks for something else than before stops the run with a question instead of a new effect."""
    passes: list[int] = []

    async def agent() -> None:
        ctx = current_context()
        passes.append(len(passes))
        await ctx.step(h.note, f"pay {len(passes)}")
        await ctx.wait_for_approval("Continue?")
        await ctx.step(h.note, "shipped")

    @h.workflow
    async def flow(ctx: Context) -> None:
        await ctx.host(agent())

    with patch.object(hosting, "_REPLAY_TIMEOUT_S", 0.05):
        execution = await h.start(flow)
        await h.settle()
        await execution.pause()
        await h.settle()
        await execution.approve()
        await execution.resume()
        await h.settle()
        if len(passes) > 1:  # the run had left memory
            [request] = execution.requests
            assert request.kind == "attention", request
            assert "step note" in request.prompt
            assert h.ledger == ["pay 1"]


@scenario(2)
async def a_step_sees_the_context_variables_of_the_task_that_asked(h: Harness) -> None:
    """A step of hosted code sees the context variables of the task that asked for it."""

    async def look() -> str:
        return told.get()

    async def agent() -> str:
        told.set("hello")
        return await current_context().step(look)

    @h.workflow
    async def flow(ctx: Context) -> str:
        return await ctx.host(agent())

    assert await h.result(await h.start(flow)) == "hello"


@scenario(2)
async def a_step_of_hosted_code_has_no_context(h: Harness) -> None:
    """Inside a step, the context is out of reach, also for tasks that the step makes."""
    raised: list[type] = []

    async def reach(ctx: Context) -> None:
        for operation in (current_context, lambda: asyncio.create_task(ctx.sleep(0))):
            try:
                found = operation()
                if isinstance(found, asyncio.Task):
                    await found
            except (NoClientError, WrongTaskError) as error:
                raised.append(type(error))

    async def agent() -> None:
        ctx = current_context()
        await ctx.step(reach, ctx)

    @h.workflow
    async def flow(ctx: Context) -> None:
        await ctx.host(agent())

    await h.result(await h.start(flow))
    assert raised == [NoClientError, WrongTaskError]


@scenario(2)
async def what_hosted_code_leaves_behind_ends_with_it(h: Harness) -> None:
    """When hosted code returns, the questions of its forgotten tasks are withdrawn."""

    async def agent() -> str:
        ctx = current_context()
        kept.append(asyncio.create_task(ctx.wait_for_approval("Forgotten?")))
        return await ctx.step(h.note, "done")

    kept: list[asyncio.Task[object]] = []

    @h.workflow
    async def flow(ctx: Context) -> str:
        return await ctx.host(agent())

    execution = await h.start(flow)
    assert await h.result(execution) == "done"
    assert not execution.requests
    assert [task.cancelled() for task in kept] == [True] * len(kept)


@scenario(2, CRASH)
async def nobody_waits_for_what_hosted_code_gave_up(h: Harness) -> None:
    """A run waits for people after its hosted code gave up a step, whatever that step makes of its cancellation."""

    async def stubborn() -> str:
        try:
            await asyncio.Event().wait()
        except asyncio.CancelledError:
            return "partly"
        return "all"

    @step(raises=(Exception,))
    async def telling() -> None:
        await asyncio.Event().wait()

    @step(retry=3)
    async def translating() -> None:
        try:
            await asyncio.Event().wait()
        except asyncio.CancelledError:
            raise ConnectionError("closed") from None

    @h.workflow
    async def child(ctx: Context) -> None:
        await ctx.wait_for_approval("Continue?")

    async def agent() -> list[str]:
        ctx, found = current_context(), list[str]()
        steps = [partial(ctx.step, one) for one in (stubborn, telling, translating)]
        for begin in (*steps, partial(ctx.run, child)):
            try:
                found.append(str(await asyncio.wait_for(begin(), 0.01)))
            except TimeoutError:
                found.append("too slow")
        await ctx.wait_for_approval("Publish?")
        return found

    @h.workflow
    async def flow(ctx: Context) -> list[str]:
        return await ctx.host(agent())

    execution = await h.start(flow)
    await h.until(lambda: execution.requests)
    assert await h.status(execution) is RunStatus.AWAITING
    await h.restart()
    execution = await h.again(execution)
    await execution.approve()
    assert await h.result(execution) == ["too slow"] * 4


@scenario(2)
async def a_forgotten_task_begins_nothing(h: Harness) -> None:
    """What a task of hosted code begins after that code has returned does not happen, and changes nothing else."""
    returned, kept = asyncio.Event(), list[asyncio.Task[object]]()

    async def forgotten() -> None:
        ctx = current_context()
        await returned.wait()
        await ctx.gather(ctx.step(h.note, "late"), ctx.step(h.note, "later"))

    async def agent() -> None:
        kept.append(asyncio.create_task(forgotten()))
        await current_context().step(h.note, "in time")

    async def wait_for_it() -> None:
        returned.set()
        await asyncio.wait(kept)

    @h.workflow
    async def flow(ctx: Context) -> str:
        await ctx.host(agent())
        await ctx.step(wait_for_it)
        return await ctx.step(h.note, "done")

    assert await h.result(await h.start(flow)) == "done"
    assert h.ledger == ["in time", "done"]


@scenario(5)
async def the_cleanup_of_a_hosted_step_is_not_interrupted(h: Harness) -> None:
    """A cancel is raised once in a step of hosted code: its cleanup may await."""
    reached = asyncio.Event()

    async def careful() -> None:
        try:
            reached.set()
            await asyncio.Event().wait()
        finally:
            for _ in range(20):
                await asyncio.sleep(0)
            h.ledger.append("cleaned up")

    async def agent() -> None:
        await asyncio.gather(current_context().step(careful), current_context().step(careful))

    @h.workflow
    async def flow(ctx: Context) -> None:
        await ctx.host(agent())

    execution = await h.start(flow)
    await reached.wait()
    await execution.cancel()
    assert await h.status(execution) is RunStatus.CANCELLED
    assert h.ledger == ["cleaned up", "cleaned up"]


@scenario(2)
async def groups_of_hosted_code_are_told_apart_by_what_is_in_them(h: Harness) -> None:
    """Tasks of hosted code may gather steps in another order when the code runs again."""
    orders = [["a", "b"], ["b", "a"]] * 5

    async def work(name: str) -> tuple[str, str]:
        ctx = current_context()
        return await ctx.gather(ctx.step(h.note, f"{name} 1"), ctx.step(h.note, f"{name} 2"))

    async def agent(order: list[str]) -> list[tuple[str, str]]:
        found = dict(zip(order, await asyncio.gather(*map(work, order)), strict=True))
        await current_context().wait_for_approval("Publish?")
        return [found["a"], found["b"]]

    @h.workflow
    async def flow(ctx: Context) -> list[tuple[str, str]]:
        return await ctx.host(agent(orders.pop(0)))

    execution = await h.start(flow)
    await h.settle()
    await execution.pause()
    await h.settle()
    await execution.approve()
    await execution.resume()
    assert await h.result(execution) == [("a 1", "a 2"), ("b 1", "b 2")]
    assert len(h.ledger) == 4


@scenario(2, CRASH)
async def the_cleanup_of_hosted_code_that_leaves_memory_ends(h: Harness) -> None:
    """Where hosted code leaves memory, what its cleanup asks of the context is cancelled like everything else."""
    begun, ended = list[int](), list[int]()

    async def agent() -> None:
        ctx = current_context()
        begun.append(1)
        try:
            await ctx.wait_for_approval("Publish?")
        finally:
            for use in (partial(ctx.log, "leaving"), ctx.now, ctx.uuid):
                with contextlib.suppress(asyncio.CancelledError):
                    use()
            ended.append(1)

    @h.workflow
    async def flow(ctx: Context) -> None:
        await ctx.host(agent())

    execution = await h.start(flow)
    await h.restart()
    execution = await h.again(execution)
    await execution.approve()
    await h.result(execution)
    assert ended == begun != [1]


@scenario(5)
async def a_cancel_comes_before_what_an_answer_would_begin(h: Harness) -> None:
    """A task of hosted code whose answer came while the run was paused begins nothing if a cancel follows."""

    async def pay(who: str) -> None:
        ctx = current_context()
        await ctx.wait_for_approval(f"Pay {who}?")
        await ctx.step(h.note, f"paid {who}")

    async def agent() -> None:
        async with asyncio.TaskGroup() as tasks:
            tasks.create_task(pay("ann"))
            tasks.create_task(pay("bob"))

    @h.workflow
    async def flow(ctx: Context) -> None:
        await ctx.host(agent())

    execution = await h.start(flow)
    await h.settle()
    await execution.pause()
    await execution.approve(request_id=execution.requests[0].id)
    await execution.cancel()
    assert await h.status(execution) is RunStatus.CANCELLED
    assert h.ledger == []


@scenario(2)
async def groups_of_hosted_code_may_have_tasks_of_their_own(h: Harness) -> None:
    """What hosted code gives to `ctx.gather` is hosted too: its own tasks use the context and wait for people."""

    async def ask(who: str) -> list[str]:
        ctx = current_context()
        return list(await asyncio.gather(ctx.step(h.note, who), ctx.wait_for_input(f"Which color, {who}?")))

    async def agent() -> tuple[list[str], list[str]]:
        return await current_context().gather(ask("ann"), ask("bob"))

    async def flow(ctx: Context) -> list[list[str]]:
        return list(await ctx.host(agent()))

    execution = await h.start(h.define(flow, strict=True))
    assert await h.status(execution) is RunStatus.AWAITING
    for request in execution.requests:
        await execution.respond(request.prompt[-4:-1], request_id=request.id)
    assert await h.result(execution) == [["ann", "ann"], ["bob", "bob"]]
    assert sorted(h.ledger) == ["ann", "bob"]


@scenario(2, CRASH)
async def hosted_code_that_swallows_its_cancellation_leaves_memory(h: Harness) -> None:
    """Hosted code that asks again whenever it is cancelled keeps neither its run nor the others from continuing."""

    async def agent() -> str:
        while True:
            with contextlib.suppress(asyncio.CancelledError):
                return await current_context().wait_for_input("Which color?")

    @h.workflow
    async def flow(ctx: Context) -> str:
        return await ctx.host(agent())

    execution = await h.start(flow)
    await h.restart()
    execution = await h.again(execution)
    await execution.respond("blue")
    assert await h.result(execution) == "blue"


async def _cancelled_after_a_crash(h: Harness, cleanup: Latch) -> Execution[None]:
    """Cancel a run whose worker died in the first step of a task, in nested hosted code, and start another worker."""
    locking = Latch()

    async def work(ctx: Context) -> None:
        try:
            await ctx.step(locking.step)
        finally:
            await ctx.step(h.note, "unlock")

    async def framework(inner: Awaitable[None]) -> None:
        await asyncio.gather(inner)

    async def agent(ctx: Context) -> None:
        await ctx.host(framework(work(ctx)))

    @h.workflow
    async def flow(ctx: Context) -> None:
        try:
            await ctx.host(framework(agent(ctx)))
        finally:
            await ctx.step(cleanup.step)

    execution = await h.start(flow)
    await h.until(locking.reached.is_set)
    await h.crash(h.client)
    h.client = await h.connect(worker=False)
    await (await h.again(execution)).cancel()
    await h.client.close()
    h.client = await h.connect()
    await h.until(cleanup.reached.is_set)
    return execution


@scenario(2, CRASH)
async def a_cancel_after_a_crash_lets_hosted_tasks_reach_their_steps(h: Harness) -> None:
    """A step that the crash interrupted has left no record, but may have had its effect."""
    cleanup = Latch()
    cleanup.opened.set()
    execution = await h.again(await _cancelled_after_a_crash(h, cleanup))
    await h.until(lambda: execution.status.is_final)
    assert (execution.status, h.ledger) == ("cancelled", ["unlock"])


@scenario(2, CRASH)
async def a_replay_repeats_a_cancel_at_the_start_of_hosted_code(h: Harness) -> None:
    """It finds the tasks' cleanup steps in the journal, and continues behind them."""
    cleanup = Latch()
    execution = await _cancelled_after_a_crash(h, cleanup)
    await h.restart()
    cleanup.opened.set()
    execution = await h.again(execution)
    await h.until(lambda: execution.status.is_final)
    assert (execution.status, h.ledger, cleanup.passes) == ("cancelled", ["unlock"], 1)
