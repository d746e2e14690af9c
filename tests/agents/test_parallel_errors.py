"""A tool's error waits for the running steps of the other tools in its turn, and for nothing else."""

import asyncio
import subprocess
import sys

import pydantic_ai
import pytest
from langchain.agents.middleware import ToolRetryMiddleware, wrap_tool_call
from pydantic_ai.messages import ModelResponse, ToolCallPart
from pydantic_ai.models.function import FunctionModel

from osprotocol import Context, Retry, testing, workflow
from osprotocol.agents import Allow, Ask
from osprotocol.agents.langgraph import run_graph
from osprotocol.agents.pydantic_ai import Durable
from tests.agents import parallel_program as program
from tests.agents.parallel_program import Shop, langchain_agent, pydantic_agent, serving, support, until_event
from tests.patience import PATIENCE_S
from tests.processes.waiting import until
from tests.releases.catalog import ROOT, environment_of, is_in_history, shared_checkout

pytestmark = pytest.mark.agents

RELEASE = "519f41e5"
BOTH_RESULTS = ["look_up done", "pay done"]
QUESTION = {"messages": [("user", "Where is it?")]}


@pytest.fixture(params=program.ADAPTERS)
def adapter(request):
    return request.param


async def start_until_error(client, flow=support):
    """Start a run, and return it once the error of the look-up is held, or has ended the run."""
    run = await flow.start()
    await until_held(client, run)
    return run


async def until_held(client, run):
    attempts = client._engine.worker.attempts
    await until(
        lambda: run.status.is_final or any(attempt.barrier._waits_by_predicate for attempt in attempts.values())
    )


async def failed_after_payment(client, shop, flow=support):
    run = await start_until_error(client, flow)
    shop.may_pay.set()
    assert await run.wait() == "failed"
    return run


def hosting(talk):
    @workflow(name="parallel.hosting")
    async def flow(ctx: Context) -> None:
        await ctx.host(talk(ctx))

    return flow


@pytest.mark.parametrize("is_sync", [False, True], ids=["async", "sync"])
async def test_a_manual_retry_reuses_the_payment(adapter, is_sync):
    async with serving(shop := Shop(adapter, is_sync=is_sync)) as client:
        retry = await (await failed_after_payment(client, shop)).retry()
        assert (await retry.result, shop.calls.count("pay")) == (BOTH_RESULTS, 1)


@pytest.mark.parametrize("is_sync", [False, True], ids=["async", "sync"])
async def test_an_automatic_retry_reuses_the_payment(adapter, is_sync):
    async with serving(shop := Shop(adapter, is_sync=is_sync)) as client:
        run = await start_until_error(client, support.with_options(retry=Retry(1, delay_ms=0)))
        shop.may_pay.set()
        assert (await run.result, shop.calls.count("pay")) == (BOTH_RESULTS, 1)


def failing_twice(adapter):
    shop = Shop(adapter)
    shop.errors["pay"] = ValueError("the bank is down")
    return shop


async def test_the_first_of_two_errors_fails_the_run(adapter):
    async with serving(shop := failing_twice(adapter)) as client:
        run = await failed_after_payment(client, shop)
        assert "the carrier is down" in run.snapshot.error.message


async def test_one_retry_repeats_both_failed_tools(adapter):
    async with serving(shop := failing_twice(adapter)) as client:
        retry = await (await failed_after_payment(client, shop)).retry()
        assert await retry.result == BOTH_RESULTS


async def test_the_error_does_not_wait_for_an_approval(adapter):
    shop = Shop(adapter, {"policy": {"pay": Ask(), "*": Allow()}}, fails_during_payment=False)
    async with serving(shop, always_park=True):
        assert (await (await support.start()).wait(), shop.calls) == ("failed", ["look_up"])


@pytest.mark.parametrize("always_park", [False, True])
async def test_the_error_does_not_wait_for_a_retry_delay(adapter, always_park):
    shop = failing_twice(adapter)
    shop.options = {"tools": {"pay": {"retry": Retry(3, delay_ms=3_600_000)}}}
    async with serving(shop, always_park=always_park) as client:
        await failed_after_payment(client, shop)


async def test_no_further_try_begins_after_the_error(adapter):
    shop = failing_twice(adapter)
    shop.options = {"tools": {"pay": {"retry": Retry(3, delay_ms=0)}}}
    async with serving(shop) as client:
        await failed_after_payment(client, shop)
        assert shop.calls.count("pay") == 1


async def test_a_call_that_waits_for_a_concurrency_limit_does_not_begin():
    shop = Shop("pydantic-ai")

    async def mail() -> None:
        shop.calls.append("mail")

    agent = pydantic_agent([*shop.tools(), mail], {}, max_tool_concurrency=2)
    async with serving(shop) as client:
        await failed_after_payment(client, shop, hosting(lambda ctx: agent.run("Where is it?")))
        assert "mail" not in shop.calls


# ---------------------------------------------------------------------- replay


@pytest.mark.parametrize("always_park", [False, True])
async def test_code_that_handles_the_error_sees_the_payment_in_every_pass(adapter, always_park):
    async with serving(shop := Shop(adapter, handles_error=True), always_park=always_park) as client:
        run = await start_until_error(client)
        shop.may_pay.set()
        await until_event(client, "request.opened")
        await client.clock.settle()
        await run.approve()
        assert await run.result == ["ConnectionError", "pay done"]


def slow_for(tool):
    """Return middleware that is much slower to pass on the outcome of one tool than that of the other."""

    @wrap_tool_call
    async def audit(request, handler):
        try:
            return await handler(request)
        finally:
            for _ in range(20 * (request.tool_call["name"] == tool)):
                await asyncio.to_thread(str)

    return audit


@pytest.mark.parametrize("slow_tool", ["pay", "look_up"])
@pytest.mark.parametrize("payment_fails", [False, True])
async def test_slow_middleware_does_not_change_what_a_replay_sees(slow_tool, payment_fails):
    shop = failing_twice("langchain") if payment_fails else Shop("langchain")
    shop.handles_error, shop.middleware = True, [slow_for(slow_tool)]
    async with serving(shop, always_park=True) as client:
        run = await start_until_error(client)
        shop.may_pay.set()
        await until_event(client, "run.parked")
        await run.approve()
        assert await run.result == ["ConnectionError", *([] if payment_fails else ["pay done"])]


async def test_a_replay_raises_the_handled_error_before_a_later_cancel(adapter):
    async with serving(shop := Shop(adapter, handles_error=True), always_park=True) as client:
        run = await start_until_error(client)
        shop.may_pay.set()
        await until_event(client, "run.parked")
        await run.cancel()
        assert await run.wait() == "cancelled"


async def test_a_run_that_crashes_while_its_error_is_held_fails_and_can_be_retried(adapter):
    async with serving(shop := Shop(adapter)) as client:
        run = await start_until_error(client)
        await client.crash()
        shop.may_pay.set()
        async with testing.connect(beside=client) as heir:
            run = await heir.get(run.id)
            assert await run.wait() == "failed"
            assert (await (await run.retry()).result, shop.calls.count("pay")) == (BOTH_RESULTS, 2)


async def test_a_run_that_is_paused_while_its_error_is_held_parks_and_fails_later(adapter):
    async with serving(shop := Shop(adapter), always_park=True) as client:
        run = await start_until_error(client)
        await run.pause()
        shop.may_pay.set()
        await until_event(client, "run.parked")
        await run.resume()
        assert await run.wait() == "failed"
        assert (await (await run.retry()).result, shop.calls.count("pay")) == (BOTH_RESULTS, 1)


@pytest.fixture(scope="module")
def released_runs(tmp_path_factory):
    if not is_in_history(RELEASE):
        pytest.skip("git lacks the release")
    folder = tmp_path_factory.mktemp("runs")
    files = [folder / f"{adapter},{end}.db" for adapter in program.ADAPTERS for end in ("failed", "handled")]
    environment = environment_of(shared_checkout(RELEASE))
    command = [sys.executable, "-m", program.__name__, *files]
    subprocess.run(command, cwd=ROOT, env=environment, check=True, timeout=PATIENCE_S)
    return folder


@pytest.mark.slow
async def test_an_error_that_a_release_did_not_hold_replays_as_recorded(adapter, released_runs):
    shop = Shop(adapter, handles_error=True)
    async with serving(shop, path=released_runs / f"{adapter},handled.db", seed=1) as client:
        run = await client.get((await client.runs()).items[0].id)
        await run.approve()
        assert (await run.result, shop.calls) == (["ConnectionError"], [])


@pytest.mark.slow
async def test_a_run_whose_payment_a_release_has_cut_off_can_be_retried(adapter, released_runs):
    shop = Shop(adapter, errors={})
    shop.may_pay.set()
    async with serving(shop, path=released_runs / f"{adapter},failed.db", seed=1) as client:
        run = await client.get((await client.runs()).items[0].id)
        assert await (await run.retry()).result == BOTH_RESULTS


# --------------------------------------------------------- cancels and timeouts


async def test_a_cancel_does_not_wait_for_the_payment(adapter):
    async with serving(Shop(adapter)) as client:
        run = await start_until_error(client)
        await run.cancel()
        assert await run.wait() == "cancelled"


async def test_the_timeout_of_the_run_does_not_wait_for_the_payment(adapter):
    async with serving(Shop(adapter)) as client:
        run = await start_until_error(client, support.with_options(timeout=60))
        await client.clock.advance(60)
        assert (await run.wait(), run.snapshot.error.type) == ("failed", "RunTimedOutError")


async def test_a_replay_of_a_cancel_does_not_raise_the_held_error(adapter):
    shop, endings = Shop(adapter), []

    async def talk(ctx):
        try:
            await program.talk(ctx, shop)
        except (ConnectionError, asyncio.CancelledError) as error:
            endings.append(type(error))
        await ctx.sleep(1)

    async with serving(shop, always_park=True) as client:
        run = await start_until_error(client, hosting(talk))
        await run.cancel()
        await until_event(client, "sleep.started")
        await client.crash()
        async with testing.connect(beside=client) as heir:
            await heir.clock.advance(1)
            await (await heir.get(run.id)).wait()
        assert (len(endings) > 1, set(endings)) == (True, {asyncio.CancelledError})


async def test_a_replay_ends_the_hold_with_the_same_asyncio_timeout(adapter):
    async with serving(shop := Shop(adapter, handles_error=True), always_park=True) as client:
        run = await start_until_error(client)
        shop.timeout.reschedule(0)
        await until_event(client, "run.parked")
        await run.approve()
        await until_held(client, run)
        shop.timeout.reschedule(0)
        assert await run.result == ["TimeoutError"]


# ----------------------------------------------- errors that the agent handles


async def test_a_model_retry_does_not_keep_another_call_from_trying_again():
    shop = Shop("pydantic-ai", {"tools": {"pay": {"retry": Retry(1, delay_ms=0)}}})
    shop.errors = {"look_up": pydantic_ai.ModelRetry("name the parcel"), "pay": ValueError("the bank is down")}
    async with serving(shop) as client:
        run = await support.start()
        await asyncio.to_thread(shop.is_paying.wait, PATIENCE_S)
        await client.clock.settle()
        shop.may_pay.set()
        assert "pay done" in await run.result


async def test_retry_middleware_gets_the_error_while_the_payment_runs():
    shop = Shop("langchain")
    agent = langchain_agent(shop.tools(), {}, [ToolRetryMiddleware(initial_delay=0, jitter=False)])
    async with serving(shop) as client:
        run = await hosting(lambda ctx: agent.ainvoke(QUESTION)).start()
        async for event in client.events():
            if event.type == "step.completed" and event.name.endswith("look_up"):
                break
        shop.may_pay.set()
        assert await run.wait() == "completed"


# ---------------------------------------------------------------- other shapes


def delegating(shop):
    """Return the code of an agent whose payment is made by another agent."""
    look_up, pay = shop.tools()
    if shop.adapter == "langchain":
        cashier = langchain_agent([pay], {}, name="cashier")

        async def task() -> str:
            """Have the refund paid."""
            return (await cashier.ainvoke(QUESTION))["messages"][-1].text

        return lambda ctx: langchain_agent([look_up, task], {}).ainvoke(QUESTION)

    async def delegate() -> str:
        return (await pydantic_agent([pay], {}, "cashier").run("Pay.")).output

    tool = pydantic_ai.Tool(delegate, durable=False)
    tool.__name__ = "delegate"
    return lambda ctx: pydantic_agent([look_up, tool], {}).run("Where is it?")


async def test_a_retry_reuses_the_payment_of_a_nested_agent(adapter):
    async with serving(shop := Shop(adapter)) as client:
        retry = await (await failed_after_payment(client, shop, hosting(delegating(shop)))).retry()
        assert (await retry.wait(), shop.calls.count("pay")) == ("completed", 1)


async def test_a_nested_agent_starts_nothing_after_the_error(adapter):
    async with serving(shop := Shop(adapter)) as client:
        run = await failed_after_payment(client, shop, hosting(delegating(shop)))
        assert [step.name for step in await run.steps()].count("cashier.model") == 1


async def test_the_error_does_not_wait_for_work_beside_the_agent(adapter):
    shop = Shop(adapter, {"policy": {"pay": Ask(), "*": Allow()}}, fails_during_payment=False, handles_error=True)

    async def talk(ctx):
        await asyncio.gather(program.talk(ctx, shop), ctx.step(shop.may_pay.wait, PATIENCE_S))

    async with serving(shop) as client:
        await hosting(talk).start()
        async for event in client.events():
            if event.type == "request.opened" and event.data["prompt"] == "Close?":
                break
        shop.may_pay.set()


async def test_the_error_of_an_output_function_waits_too():
    shop = Shop("pydantic-ai")
    look_up, pay = shop.tools()
    model = FunctionModel(
        lambda *_: ModelResponse([ToolCallPart("final_result", {}, "1"), ToolCallPart("pay", {}, "2")])
    )
    options = {"output_type": look_up, "end_strategy": "exhaustive"}
    agent = pydantic_ai.Agent(model, name="clerk", tools=[pay], capabilities=[Durable()], **options)
    async with serving(shop) as client:
        retry = await (await failed_after_payment(client, shop, hosting(lambda ctx: agent.run("Where?")))).retry()
        assert (await retry.wait(), shop.calls.count("pay")) == ("completed", 1)


async def test_a_retry_reuses_the_payment_in_run_graph():
    shop = Shop("langchain")
    agent = langchain_agent(shop.tools(), {})

    @workflow(name="parallel.graph")
    async def flow(ctx: Context) -> None:
        await run_graph(ctx, agent, QUESTION)

    async with serving(shop) as client:
        run = await flow.start()
        await asyncio.to_thread(shop.is_paying.wait, PATIENCE_S)
        await client.clock.settle()
        shop.may_pay.set()
        await run.wait()
        retry = await run.retry()
        assert (await retry.wait(), shop.calls.count("pay")) == ("completed", 1)
