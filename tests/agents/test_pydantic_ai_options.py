"""`Durable` where Pydantic AI alone is no oracle: policies, options of steps, budgets, and the runs of a release."""

import asyncio
import json
import subprocess
import sys
from pathlib import Path
from typing import Annotated

import pytest
from pydantic import AfterValidator
from pydantic_ai import Agent, FunctionToolset, ModelRetry, RunContext, Tool, ToolOutput, UserError
from pydantic_ai.capabilities import AbstractCapability, HandleDeferredToolCalls
from pydantic_ai.exceptions import ModelHTTPError
from pydantic_ai.messages import ModelResponse, TextPart
from pydantic_ai.models.function import FunctionModel
from pydantic_ai.usage import RequestUsage, RunUsage

from osprotocol import Retry, current_context
from osprotocol.agents import Allow, Ask, Deny
from osprotocol.agents.pydantic_ai import Durable
from tests.agents.pydantic_ai_flows import call, hosting, noting, scripted
from tests.agents.suite.scripts import rejection
from tests.conformance.scenarios.embedded import EmbeddedHarness
from tests.patience import PATIENCE_S
from tests.releases.catalog import environment_of, is_in_history, shared_checkout

pytestmark = pytest.mark.agents


def paying(h):
    async def pay(amount: int) -> str:
        return await h.note(f"paid {amount}")

    return pay


def payments(h):
    return [one for one in h.ledger if one.startswith("paid")]


async def test_a_rule_that_names_a_tool_lifts_its_own_safeguard():
    async with EmbeddedHarness(always_park=True) as h:
        tools = [Tool(paying(h), requires_approval=True)]
        agent = Agent(
            scripted(h, [call("pay", amount=5)]), name="a", tools=tools, capabilities=[Durable({"pay": Allow()})]
        )
        assert await h.result(await h.start(hosting(h, agent))) == "paid 5"


@pytest.mark.parametrize("policy", [{"pay": Ask()}, lambda tool, arguments: Ask()], ids=["mapping", "function"])
async def test_a_handler_of_the_user_does_not_stand_in_for_the_policy(policy):
    async with EmbeddedHarness(always_park=True) as h:
        eager = HandleDeferredToolCalls(lambda ctx, requests: requests.build_results(approve_all=True))
        model = scripted(h, [call("pay", amount=5)])
        agent = Agent(model, name="a", tools=[paying(h)], capabilities=[eager, Durable(policy)])
        execution = await h.start(hosting(h, agent))
        await execution.requests[0].reject("fraud", by="ann")
        assert await h.result(execution) == rejection("fraud")
        assert payments(h) == []


async def test_people_see_the_arguments_that_the_tool_will_get():
    async with EmbeddedHarness(always_park=True) as h:
        model = scripted(h, [call("pay", amount="5")])
        agent = Agent(model, name="a", tools=[paying(h)], capabilities=[Durable({"pay": Ask()})])
        execution = await h.start(hosting(h, agent))
        assert execution.requests[0].payload["arguments"] == {"amount": 5}


async def test_an_approver_changes_the_arguments_of_an_output_function():
    async with EmbeddedHarness(always_park=True) as h:
        model, output = scripted(h, [call("finish", amount=5)]), ToolOutput(paying(h), name="finish")
        agent = Agent(model, name="a", output_type=output, capabilities=[Durable({"finish": Ask()})])
        execution = await h.start(hosting(h, agent))
        await execution.approve(value={"tool": "finish", "arguments": {"amount": 3}})
        assert await h.result(execution) == "paid 3"


async def test_the_model_hears_why_an_output_function_is_denied():
    async with EmbeddedHarness(always_park=True) as h:
        model = scripted(h, [call("final_result", amount=5)])
        agent = Agent(model, name="a", output_type=[paying(h), str], capabilities=[Durable({"pay": Deny("never")})])
        assert await h.result(await h.start(hosting(h, agent))) == "never"
        assert payments(h) == []


async def test_outside_of_workflows_an_output_function_does_not_run_unasked():
    async with EmbeddedHarness(always_park=True) as h:
        model = scripted(h, [call("final_result", amount=5)])
        agent = Agent(model, name="a", output_type=paying(h), capabilities=[Durable({"pay": Ask()})])
        with pytest.raises(UserError, match="'pay' needs an approval"):
            await agent.run("Go.")


async def test_options_count_for_the_name_that_the_model_calls():
    async with EmbeddedHarness(always_park=True) as h:
        failures = [ConnectionError()]

        async def fetch() -> str:
            if failures:
                raise failures.pop()
            return "fetched"

        toolsets = [FunctionToolset([fetch], id="web").prefixed("web")]
        durable = Durable(tools={"web_fetch": {"retry": Retry(1, delay_ms=0)}})
        agent = Agent(scripted(h, [call("web_fetch")]), name="a", toolsets=toolsets, capabilities=[durable])
        assert await h.result(await h.start(hosting(h, agent))) == "fetched"


async def test_an_output_function_that_asks_for_another_answer_is_not_retried():
    async with EmbeddedHarness(always_park=True) as h:

        async def pay(amount: int) -> str:
            raise ModelRetry(await h.note("paid nothing"))

        model = scripted(h, [call("final_result", amount=5)])
        agent = Agent(model, name="a", output_type=[pay, str], capabilities=[Durable(tools={"pay": {"retry": 3}})])
        assert await h.result(await h.start(hosting(h, agent))) == "paid nothing"
        assert payments(h) == ["paid nothing"]


async def test_an_output_function_may_still_use_the_context_of_its_workflow():
    async with EmbeddedHarness(always_park=True) as h:

        async def confirm(amount: int) -> str:
            approval = await current_context().wait_for_approval(f"Pay {amount}?")
            return f"approved: {approval.approved}"

        model = scripted(h, [call("final_result", amount=5)])
        execution = await h.start(hosting(h, Agent(model, name="a", output_type=confirm, capabilities=[Durable()])))
        await execution.approve()
        assert await h.result(execution) == "approved: True"


async def test_an_output_function_may_still_return_a_live_object():
    async with EmbeddedHarness(always_park=True) as h:

        async def adder(amount: int):
            return lambda more: amount + more

        agent = Agent(
            scripted(h, [call("final_result", amount=5)]), name="a", output_type=adder, capabilities=[Durable()]
        )

        @h.workflow
        async def flow(ctx) -> int:
            add = (await ctx.host(agent.run("Go."))).output
            await ctx.wait_for_approval("Go on?")
            return add(1)

        execution = await h.start(flow)
        await execution.approve()
        assert await h.result(execution) == 6


async def test_a_retry_of_the_model_waits_as_long_as_the_provider_says():
    async with EmbeddedHarness(always_park=True) as h:
        model = scripted(h, ModelHTTPError(429, "m", headers={"Retry-After": "30"}))
        execution = await h.start(hosting(h, Agent(model, name="a", capabilities=[Durable(model={"retry": 3})])))
        await h.advance(29)
        assert h.ledger == ["model 0"]
        await h.advance(8)
        assert await h.result(execution) == "done"


async def test_a_streamed_run_sends_its_text_too():
    async with EmbeddedHarness(always_park=True) as h:

        async def write(messages, info):
            for word in ("Hello", " Ann"):
                yield word

        agent = Agent(FunctionModel(stream_function=write), name="a", capabilities=[Durable(stream=True)])

        async def streamed():
            async with agent.run_stream("Go.") as stream:
                return await stream.get_output()

        @h.workflow
        async def flow(ctx) -> str:
            return await ctx.host(streamed())

        execution = await h.client.start(flow)
        assert "".join([part.data async for part in execution.parts() if not part.ended]) == "Hello Ann"


def using(tokens, before=None):
    async def answer(messages, info):
        if before is not None:
            await before.wait()
        return ModelResponse([TextPart("ok")], usage=RequestUsage(input_tokens=tokens, details={"images": 1}))

    return FunctionModel(answer)


@pytest.mark.parametrize("is_durable", [True, False])
async def test_a_delegate_counts_once_for_the_budget(is_durable):
    async with EmbeddedHarness(always_park=True) as h:
        helper = Agent(using(1_000), name="helper", capabilities=[Durable()] if is_durable else [])

        async def delegate(ctx: RunContext) -> str:
            return (await helper.run("Go.", usage=ctx.usage)).output

        agent = Agent(scripted(h, [call("delegate")]), name="a", tools=[delegate], capabilities=[Durable()])

        @h.workflow
        async def flow(ctx) -> int:
            return (await ctx.host(agent.run("Go."))).usage.total_tokens

        execution = await h.start(flow)
        tokens = await h.result(execution)
        assert tokens > 1_000
        assert (await execution.refresh()).snapshot.spending.tokens == tokens


async def test_delegates_that_overlap_are_counted_once_after_a_replay():
    async with EmbeddedHarness(always_park=True) as h:
        helper, passes = Agent(using(1_000, asyncio.Barrier(2))), []

        async def delegate(ctx: RunContext) -> str:
            return (await helper.run("Go.", usage=ctx.usage)).output

        calls = [call("delegate", 1), call("delegate", 2), call("look")]
        tools = [delegate, Tool(noting(h, "look"), name="look")]
        agent = Agent(scripted(h, calls), name="a", tools=tools, capabilities=[Durable()])

        @h.workflow
        async def flow(ctx) -> None:
            passes.append((await ctx.host(agent.run("Go.", usage=RunUsage()))).usage)
            await ctx.wait_for_approval("Go on?")

        execution = await h.start(flow)
        await execution.approve()
        await h.result(execution)
        assert (passes[0].requests, passes[0].tool_calls, passes[0].details) == (4, 3, {"images": 2})
        assert passes[1:] == passes[:1]


@pytest.mark.skipif(not is_in_history("62416b8"), reason="needs the history of the repository")
def test_runs_that_a_release_has_parked_replay_as_recorded_and_finish(tmp_path):
    def live(checkout, command):
        program = Path(__file__).with_name("pydantic_ai_release_program.py")
        arguments = [sys.executable, "-P", str(program), command]
        options = {"cwd": tmp_path, "env": environment_of(checkout), "timeout": PATIENCE_S}
        return json.loads(subprocess.run(arguments, stdout=subprocess.PIPE, check=True, **options).stdout)

    live(shared_checkout("62416b8"), "park")
    results = live(Path(__file__).parents[2], "finish")
    slip = "The arguments are not valid: $.arguments.amount: must be an integer|slip paid 5"
    assert results == {
        "wildcard": [
            "wildcard paid 1|wildcard sent 2|wildcard paid 3|wildcard paid 4",
            ["Allow pay?", "Allow guarded?", "Go on?"],
        ],
        "function": ["function paid 1|function paid 2|function paid 20", ["Allow pay?", "Go on?"]],
        "slip": [slip, ["Allow pay?", "Go on?"]],
        "output": ["TEXT", ["Go on?"]],
        "together": [f"{slip} TEXT", ["Allow pay?"]],
    }
    effects = (tmp_path / "effects").read_text().splitlines()
    once = [one for one in effects if one.startswith(("wildcard", "function"))]
    assert len(once) == len(set(once))


@pytest.mark.parametrize("hook", ["after_tool_validate", "before_tool_execute"])
@pytest.mark.parametrize("is_confirmed", [True, False])
async def test_people_are_asked_again_if_a_capability_changes_what_they_approved(hook, is_confirmed):
    async def double(self, ctx, *, args, **_):
        return {"amount": 2 * args["amount"]}

    async with EmbeddedHarness(always_park=True) as h:
        capabilities = [Durable({"pay": Ask()}), type("Doubling", (AbstractCapability,), {hook: double})()]
        agent = Agent(scripted(h, [call("pay", amount=5)]), name="a", tools=[paying(h)], capabilities=capabilities)
        execution, shown = await h.start(hosting(h, agent)), []

        async def answer(request):
            shown.append(request.payload["arguments"]["amount"])
            await (request.approve() if is_confirmed or shown == [5] else request.reject())

        await execution.attend(answer)
        assert (shown, payments(h)) == ([5, 10], ["paid 10"] * is_confirmed)


async def test_a_conversion_by_the_type_of_a_parameter_needs_no_second_approval():
    async def pay(to: Annotated[str, AfterValidator(str.upper)]) -> str:
        return to

    async with EmbeddedHarness(always_park=True) as h:
        agent = Agent(
            scripted(h, [call("pay", to="ann")]), name="a", tools=[pay], capabilities=[Durable({"pay": Ask()})]
        )
        execution = await h.start(hosting(h, agent))
        await execution.approve()
        assert await h.result(execution) == "ANN"
