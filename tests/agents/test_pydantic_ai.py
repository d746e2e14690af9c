"""`Durable` for Pydantic AI: what its agents keep over crashes, and how people decide about their tools."""

import asyncio
from collections.abc import AsyncIterator
from datetime import timedelta
from getpass import getuser
from typing import Any

import pytest
from pydantic_ai import Agent, CallDeferred, RunContext
from pydantic_ai.capabilities import HandleDeferredToolCalls, RetryOnModelErrors
from pydantic_ai.exceptions import ModelHTTPError, ModelUnavailableError, UsageLimitExceeded
from pydantic_ai.messages import ModelMessage
from pydantic_ai.models.function import AgentInfo, FunctionModel
from pydantic_ai.tools import DeferredToolRequests
from pydantic_ai.usage import UsageLimits

from osprotocol import ApprovalConfig, Budget, Context, current_step, step
from osprotocol.agents import Allow, Ask, Deny
from osprotocol.agents._hosted import StepSettings
from osprotocol.agents.pydantic_ai import Durable
from osprotocol.errors import RunFailedError
from osprotocol.protocol.run import RunOptions, RunStatus
from tests.agents import killing
from tests.agents.pydantic_ai_flows import call, hosting, noting, scripted
from tests.agents.pydantic_ai_program import LABELS, RESULT
from tests.agents.suite.scripts import edit_notice, rejection
from tests.conformance.scenarios.embedded import EmbeddedHarness
from tests.conformance.scenarios.harness import Latch

pytestmark = pytest.mark.agents
everywhere = pytest.mark.parametrize("always_park", [False, True], ids=["in-memory", "parked"])
"""A run that waits stays in memory, or leaves it at each wait."""


def test_a_death_at_any_commit_repeats_nothing_that_is_stored() -> None:
    """A process is killed before and after each commit; the next one finishes the run."""
    lives = killing.lives_of("tests.agents.pydantic_ai_program")
    assert len(lives) > 10
    for one in lives:
        killing.check(one, RESULT, LABELS)


@everywhere
async def test_people_decide_about_several_calls_at_the_same_time(always_park: bool) -> None:
    """Each call is a request of its own, with its approvers; the answers find their calls in any order."""
    async with EmbeddedHarness(always_park=always_park) as h:
        policy = {"pay": Ask(ApprovalConfig(approvers=["ann", "bob"], timeout_ms=timedelta(days=2)))}
        model = scripted(h, [call("pay", 1, to="a"), call("pay", 2, to="b"), call("pay", 3, to="c")])
        agent = Agent(model, name="clerk", capabilities=[Durable(policy)])

        @agent.tool_plain(requires_approval=True)
        async def pay(to: str) -> str:
            return await h.note(f"paid {to}")

        execution = await h.start(hosting(h, agent))
        by_payee = {request.payload["arguments"]["to"]: request for request in execution.requests}
        assert {request.approvers for request in by_payee.values()} == {("ann", "bob")}
        await by_payee["c"].approve(by="ann")
        await h.settle()
        await by_payee["a"].approve(by="bob", value={**by_payee["a"].payload, "arguments": {"to": "z"}})
        await h.settle()
        assert "paid" not in "".join(h.ledger)
        await h.advance(timedelta(days=2))
        assert (
            await h.result(execution)
            == f"{edit_notice({'to': 'z'}, 'bob')}paid z|Nobody approved the call in time.|paid c"
        )
        assert sorted(h.ledger) == ["model 0", "model 1", "paid c", "paid z"]


async def test_a_policy_counts_for_tools_that_do_not_ask_themselves() -> None:
    """A tool that the policy names is not called without it, in a workflow or elsewhere."""
    async with EmbeddedHarness() as h:
        policy = {"pay": Ask(), "drop": Deny("never"), "look": Allow()}
        calls = [call("pay"), call("drop"), call("look"), call("other")]
        agent: Agent[None, Any] = Agent(
            scripted(h, calls), name="clerk", output_type=[str, DeferredToolRequests], capabilities=[Durable(policy)]
        )
        for name in ("pay", "drop", "look", "other"):
            agent.tool_plain(name=name)(noting(h, name))
        deferred = (await agent.run("Go.")).output
        assert [one.tool_name for one in deferred.approvals] == ["pay", "other"]  # which the policy does not name
        assert sorted(h.ledger) == ["look", "model 0"]
        execution = await h.start(hosting(h, agent))
        assert "pay" not in h.ledger
        assert "other" not in h.ledger
        for request in execution.requests:
            await (request.reject("no") if request.payload["tool"] == "pay" else request.approve())
        assert await h.result(execution) == f"{rejection('no', getuser())}|never|look|other"


@everywhere
async def test_parallel_tools_keep_their_own_results(always_park: bool) -> None:
    """Tools that run at the same time get their results again, whichever of them was first."""
    async with EmbeddedHarness(always_park=always_park) as h:
        slow = asyncio.Event()
        agent = Agent(scripted(h, [call("look", 1), call("look", 2)]), name="clerk", capabilities=[Durable()])

        @agent.tool
        async def look(ctx: RunContext[object]) -> str:
            if ctx.tool_call_id == "look-1":
                await slow.wait()
            return await h.note(f"{ctx.tool_call_id} {current_step().attempt}")

        @h.workflow
        async def flow(ctx: Context) -> str:
            output = (await ctx.host(agent.run("Go."))).output
            await ctx.wait_for_approval("Publish?")
            return output

        execution = await h.start(flow)
        slow.set()
        await h.settle()
        await h.restart()
        execution = await h.again(execution)
        await execution.approve()
        assert await h.result(execution) == "look-1 1|look-2 1"
        assert h.ledger == ["model 0", "look-2 1", "look-1 1", "model 1"]


@everywhere
async def test_agents_in_tools_are_durable_too(always_park: bool) -> None:
    """Agents that tools run at the same time make steps of their own and ask people, if the tools are no steps."""
    async with EmbeddedHarness(always_park=always_park) as h:
        traveler = Agent(scripted(h, [call("book")]), name="traveler", capabilities=[Durable()])
        calls = [call("travel", number, city=city) for number, city in enumerate(("rome", "oslo"))]
        agent = Agent(scripted(h, calls), name="clerk", capabilities=[Durable()])

        @traveler.tool_plain(requires_approval=True)
        async def book() -> str:
            return await h.note(f"booked {current_step().idempotency_key}")

        @agent.tool_plain(durable=False)
        async def travel(city: str) -> str:
            return f"{city} {(await traveler.run(city)).output}"

        execution = await h.start(hosting(h, agent))
        for request in execution.requests[::-1]:
            await request.approve(by="ann")
            await h.settle()
        rome, oslo = (await h.result(execution)).split("|")
        assert (rome[:11], oslo[:11]) == ("rome booked", "oslo booked")
        assert sorted({rome[5:], oslo[5:]}) == sorted(one for one in h.ledger if one.startswith("booked"))
        assert sorted(one for one in h.ledger if one.startswith("model")) == ["model 0"] * 3 + ["model 1"] * 3


async def test_a_person_decides_about_a_tool_that_was_interrupted() -> None:
    """A tool that may run only once does not run again by itself after a crash."""
    async with EmbeddedHarness() as h:
        latch = Latch()
        tools: dict[str, StepSettings] = {"pay": {"at_most_once": True}, "*": {"retry": 3}}
        agent = Agent(scripted(h, [call("pay")]), name="clerk", capabilities=[Durable(tools=tools)])

        @agent.tool_plain
        async def pay() -> str:
            return await latch.step()

        execution = await h.start(hosting(h, agent))
        await latch.reached.wait()
        await h.restart()
        execution = await h.again(execution)
        (request,) = execution.requests
        assert (request.kind, request.payload["step"]) == ("attention", "clerk.pay")
        latch.opened.set()
        await execution.respond("retry")
        assert await h.result(execution) == "done"
        assert h.ledger == ["model 0", "model 1"]


async def test_a_retry_repeats_the_failed_request_only() -> None:
    """After an error of the model, a retry of the run asks it again and repeats no tool."""
    async with EmbeddedHarness() as h:
        raised: list[Any] = []
        model = scripted(h, [call("pay")], ModelHTTPError(503, "m", {"error": "busy"}))
        agent = Agent(model, name="clerk", capabilities=[Durable()])

        @agent.tool_plain
        async def pay() -> str:
            return await h.note("paid")

        @h.workflow
        async def flow(ctx: Context) -> str:
            try:
                return (await ctx.host(agent.run("Go."))).output
            except ModelHTTPError as error:
                raised.append((error.status_code, error.body, error.headers))
                raise

        execution = await h.start(flow)
        error = await h.error(execution, RunFailedError)
        assert "503" in str(error)
        assert await h.result(await execution.retry()) == "paid"
        assert h.ledger == ["model 0", "paid", "model 1", "model 1"]
        assert raised == [(503, {"error": "busy"}, None)]


@everywhere
async def test_errors_of_the_model_reach_other_capabilities(always_park: bool) -> None:
    """`RetryOnModelErrors` knows the error, and its delay is one of the run."""
    async with EmbeddedHarness(always_park=always_park) as h:
        busy = ModelHTTPError.for_category(
            ModelUnavailableError, status_code=503, model_name="m", headers={"retry-after": "25"}
        )
        agent = Agent(scripted(h, busy), name="clerk", capabilities=[RetryOnModelErrors(), Durable()])
        execution = await h.start(hosting(h, agent))
        assert h.ledger == ["model 0"]
        await h.advance(26)
        assert await h.result(execution) == "done"
        assert h.ledger == ["model 0", "model 0"]


async def test_a_cancel_reaches_a_running_tool() -> None:
    """The tool gets the cancellation, and the agent asks its model nothing more."""
    async with EmbeddedHarness() as h:
        latch = Latch()
        agent = Agent(scripted(h, [call("wait")]), name="clerk", capabilities=[Durable()])

        @agent.tool_plain
        async def wait() -> str:
            try:
                return await latch.step()
            except asyncio.CancelledError:
                h.ledger.append("cancelled")
                raise

        execution = await h.start(hosting(h, agent))
        await latch.reached.wait()
        await execution.cancel("enough")
        assert await h.status(execution) is RunStatus.CANCELLED
        assert h.ledger == ["model 0", "cancelled"]


@everywhere
async def test_usage_limits_survive_a_restart(always_park: bool) -> None:
    """Requests and tokens count on after a restart."""
    async with EmbeddedHarness(always_park=always_park) as h:
        agent = Agent(scripted(h, [call("pay")], [call("pay")]), name="clerk", capabilities=[Durable()])

        @agent.tool_plain(requires_approval=True)
        async def pay() -> str:
            return "paid"

        limits = UsageLimits(request_limit=2, total_tokens_limit=250)
        execution = await h.start(hosting(h, agent, usage_limits=limits))
        for _ in range(2):
            await h.restart()
            execution = await h.again(execution)
            await execution.approve()
            await h.settle()
        error = await h.error(execution, RunFailedError)
        assert UsageLimitExceeded.__name__ in str(error)
        assert h.ledger == ["model 0", "model 1"]


@everywhere
async def test_an_answer_from_outside_is_a_message(always_park: bool) -> None:
    """What `HandleDeferredToolCalls` waits for comes as a message with the token as its key."""
    async with EmbeddedHarness(always_park=always_park) as h:
        tokens: list[str] = []

        async def tell(ctx: RunContext[object], requests: DeferredToolRequests, token: str) -> None:
            tokens.append(token)

        handler = HandleDeferredToolCalls(tell, name="price")
        agent = Agent(scripted(h, [call("price", 7)]), name="clerk", capabilities=[handler, Durable()])

        @agent.tool_plain
        async def price() -> str:
            raise CallDeferred

        execution = await h.start(hosting(h, agent))
        await h.client.send("price", {"calls": {"price-7": "40 EUR"}}, key=tokens[0])
        assert await h.result(execution) == "40 EUR"
        assert (len(tokens), h.ledger) == (1, ["model 0", "model 1"])


async def test_tokens_count_for_the_budget_of_the_run() -> None:
    """When the agent has spent the budget of its run, a person is asked before the next request to the model."""
    async with EmbeddedHarness() as h:
        agent = Agent(scripted(h, [call("look")], [call("look")]), name="clerk", capabilities=[Durable()])

        @agent.tool_plain
        async def look() -> str:
            return "seen"

        execution = await h.start(hosting(h, agent), options=RunOptions(budget=Budget(tokens=200)))
        assert h.ledger == ["model 0", "model 1"]
        assert execution.requests[0].payload["reason"] == "budget"


async def test_a_time_limit_counts_on_after_a_restart() -> None:
    """The time when an agent began is part of its run."""
    async with EmbeddedHarness(always_park=True) as h:
        agent = Agent(scripted(h, [call("pay")]), name="clerk", capabilities=[Durable({"pay": Ask()})])
        agent.tool_plain(name="pay")(noting(h, "paid"))
        execution = await h.start(hosting(h, agent, timeout=3_600))
        await execution.approve()
        assert await h.result(execution) == "paid"
        assert [one.name for one in await execution.steps()].count("clerk.started") == 1


async def test_everyone_sees_what_the_model_writes() -> None:
    """The text is sent while the model writes it, also in a request that is not streamed for the agent."""
    async with EmbeddedHarness() as h:

        async def write(messages: list[ModelMessage], info: AgentInfo) -> AsyncIterator[str]:
            for word in ("Hello", " ", "Ann"):
                yield word

        agent = Agent(FunctionModel(stream_function=write), name="clerk", capabilities=[Durable(stream=True)])
        execution = await h.client.start(hosting(h, agent))
        parts = [part async for part in execution.parts()]
        assert "".join(part.data for part in parts if not part.ended) == "Hello Ann"
        assert {part.step for part in parts} == {"clerk.model"}
        assert await h.result(execution) == "Hello Ann"


async def test_outside_of_workflows_an_agent_works_as_always() -> None:
    """It makes no steps, and a tool that needs an approval ends the run, as Pydantic AI does it."""
    async with EmbeddedHarness() as h:
        agent = Agent(scripted(h, [call("pay")]), name="clerk", capabilities=[Durable()])
        asking: Agent[None, Any] = Agent(
            scripted(h, [call("pay")]), name="asking", output_type=[str, DeferredToolRequests], capabilities=[Durable()]
        )

        async def pay() -> str:
            return await h.note("paid")

        agent.tool_plain(pay)
        asking.tool_plain(requires_approval=True)(pay)
        assert (await agent.run("Go.")).output == "paid"
        assert isinstance((await asking.run("Go.")).output, DeferredToolRequests)

        @step
        async def run() -> str:
            return (await agent.run("Go.")).output

        @h.workflow
        async def flow(ctx: Context) -> str:
            return await ctx.step(run)

        execution = await h.start(flow)
        assert await h.result(execution) == "paid"
        assert [one.name for one in await execution.steps()] == ["run"]


async def test_a_workflow_may_build_its_agent() -> None:
    """An agent that is made in the workflow itself is durable too."""
    async with EmbeddedHarness(always_park=True) as h:

        @h.workflow
        async def flow(ctx: Context, name: str) -> str:
            agent = Agent(scripted(h), name=name, capabilities=[Durable()])
            output = (await ctx.host(agent.run("Go."))).output
            await ctx.wait_for_approval("Publish?")
            return output

        execution = await h.start(flow, "clerk")
        await execution.approve()
        assert await h.result(execution) == "done"
        assert h.ledger == ["model 0"]


async def test_an_agent_needs_ctx_host() -> None:
    """An agent that a workflow runs without it is an error that says so."""
    async with EmbeddedHarness() as h:
        agent = Agent(scripted(h), name="clerk", capabilities=[Durable()])

        @h.workflow
        async def flow(ctx: Context) -> str:
            return (await agent.run("Go.")).output

        error = await h.error(await h.start(flow), RunFailedError)
        assert "agent: runs in a workflow without ctx.host; write 'await ctx.host(...)'" in str(error)
        assert h.ledger == []


async def test_steps_have_names_that_people_know() -> None:
    """A step is named after the agent and its tool."""
    async with EmbeddedHarness() as h:
        agent = Agent(scripted(h, [call("look_up")]), name="Ann's clerk", capabilities=[Durable()])

        @agent.tool_plain
        def look_up() -> str:
            return "seen"

        execution = await h.start(hosting(h, agent))
        await h.result(execution)
        names = [one.name.rpartition("-")[0] for one in await execution.steps()]
        assert names == ["Ann_s_clerk.model", "Ann_s_clerk.look_up", "Ann_s_clerk.model"]


async def test_an_empty_policy_asks_about_every_tool():
    async with EmbeddedHarness() as h:
        agent = Agent(scripted(h, [call("note")]), name="a", tools=[noting(h, "paid")], capabilities=[Durable({})])
        execution = await h.start(hosting(h, agent))
        await h.settle()
        assert (execution.status, h.ledger) == (RunStatus.AWAITING, ["model 0"])
