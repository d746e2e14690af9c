"""`run_agent` for the OpenAI Agents SDK: what its agents keep over crashes, and how people decide about their tools."""

import asyncio
import subprocess
import sys
import threading
from contextlib import closing
from getpass import getuser
from pathlib import Path
from typing import Any

import httpx2
import pytest
from agents import (
    Agent,
    ModelRetrySettings,
    ModelSettings,
    OpenAIConversationsSession,
    RetryDecision,
    RunContextWrapper,
    Runner,
    ShellTool,
    SQLiteSession,
    ToolOutputImage,
    Usage,
    function_tool,
    get_current_trace,
    handoff,
)
from agents.exceptions import MaxTurnsExceeded
from agents.testing import ModelCall, ModelStep, ScriptedModel, assistant_message, function_call
from agents.tracing.provider import DefaultTraceProvider
from openai import AsyncOpenAI, InternalServerError

from osprotocol import ApprovalConfig, Budget, Context, Retry, current_step
from osprotocol.agents import Allow, Ask, Deny
from osprotocol.agents.openai import run_agent
from osprotocol.errors import RunFailedError
from osprotocol.protocol.run import RunOptions, RunStatus
from tests.agents import killing
from tests.agents.openai_flows import Weather, flow_of, scripted
from tests.agents.openai_program import LABELS, RESULT, outputs
from tests.agents.suite.scripts import edit_notice, rejection
from tests.conformance.scenarios.embedded import EmbeddedHarness
from tests.conformance.scenarios.harness import Harness, Latch
from tests.patience import PATIENCE_S

pytestmark = pytest.mark.agents
everywhere = pytest.mark.parametrize("always_park", [False, True], ids=["in-memory", "parked"])
"""A run that waits stays in memory, or leaves it at each wait."""


def noting(h: Harness, name: str) -> Any:
    """A tool that leaves its name in the ledger."""

    async def note() -> str:
        return await h.note(name)

    return note


def test_a_death_at_any_commit_repeats_nothing_that_is_stored() -> None:
    """A process is killed before and after each commit; the next one finishes the run."""
    lives = killing.lives_of("tests.agents.openai_program")
    assert len(lives) > 10
    for one in lives:
        killing.check(one, RESULT, LABELS)


@everywhere
async def test_people_decide_about_several_calls_at_the_same_time(always_park: bool) -> None:
    """Each call is a request of its own, with its approvers, who may change its arguments."""
    async with EmbeddedHarness(always_park=always_park) as h:
        calls = [function_call("pay", {"to": to}, call_id=f"clerk-{to}") for to in ("a", "b")]

        @function_tool(needs_approval=True)
        async def pay(to: str) -> str:
            return await h.note(f"paid {to}")

        agent = Agent(name="clerk", model=scripted(h, "clerk", (0, calls)), tools=[pay])
        policy = {"pay": Ask(ApprovalConfig(approvers=["ann", "bob"]))}
        execution = await h.start(flow_of(h, agent, policy=policy))
        one, other = execution.requests
        assert one.approvers == ("ann", "bob")
        await other.reject("fraud", by="ann")
        await h.settle()
        await one.approve(by="bob", value={**one.payload, "arguments": {"to": "z"}})
        assert await h.result(execution) == f"{edit_notice({'to': 'z'}, 'bob')}paid z|{rejection('fraud')}"
        assert h.ledger == ["clerk 0", "paid z", "clerk 2"]


@everywhere
async def test_a_policy_counts_for_tools_that_do_not_ask_themselves(always_park: bool) -> None:
    """A tool that the policy names is not called without it."""
    async with EmbeddedHarness(always_park=always_park) as h:
        names = ("pay", "drop", "look", "other")
        tools = [function_tool(noting(h, name), name_override=name) for name in names]
        calls = [function_call(name, {}, call_id=f"clerk-{name}") for name in names]
        agent = Agent(name="clerk", model=scripted(h, "clerk", (0, calls)), tools=[*tools])
        policy = {"pay": Ask(), "drop": Deny("never"), "look": Allow()}
        execution = await h.start(flow_of(h, agent, policy=policy))
        assert sorted(h.ledger) == ["clerk 0", "look"]  # the policy does not name the other one
        for request in execution.requests:
            await (request.reject("no") if request.payload["tool"] == "pay" else request.approve())
        assert await h.result(execution) == f"{rejection('no', getuser())}|never|look|other"
        assert sorted(h.ledger) == ["clerk 0", "clerk 4", "look", "other"]


@everywhere
async def test_agents_that_agents_call_are_durable_too(always_park: bool) -> None:
    """Agents as tools run at the same time, ask people, and hand over; nothing of that happens twice."""
    async with EmbeddedHarness(always_park=always_park) as h:

        @function_tool(needs_approval=True)
        async def book(city: str) -> str:
            return await h.note(f"booked {city}")

        def traveler(name: str) -> Agent[Any]:
            turns = (0, [function_call("book", {"city": name}, call_id=f"{name}-0")])
            return Agent(name=name, model=scripted(h, name, turns), tools=[book])

        closer = Agent(name="closer", model=scripted(h, "closer"))
        calls = [function_call(name, {"input": "Go."}, call_id=f"clerk-{name}") for name in ("rome", "oslo")]
        turns = (0, calls), (2, [function_call("transfer_to_closer", {}, call_id="handoff")])
        agent = Agent(
            name="clerk",
            model=scripted(h, "clerk", *turns),
            tools=[traveler(name).as_tool(name, "Travel.") for name in ("rome", "oslo")],
            handoffs=[handoff(closer)],
        )
        execution = await h.start(flow_of(h, agent))
        for request in execution.requests[::-1]:
            await request.approve(by="ann")
            await h.settle()
        assert "booked rome|booked oslo" in await h.result(execution)
        assert sorted(h.ledger) == sorted(
            ["booked oslo", "booked rome", "clerk 0", "clerk 2", "closer 0", "oslo 0", "oslo 1", "rome 0", "rome 1"]
        )


async def test_tools_of_mcp_servers_are_steps_too() -> None:
    """After a restart, the server is not called again."""
    async with EmbeddedHarness(always_park=True) as h:
        turns = (0, [function_call("ask", {}, call_id="clerk-0")])
        agent = Agent(name="clerk", model=scripted(h, "clerk", turns), mcp_servers=[Weather(h)])

        @h.workflow
        async def flow(ctx: Context) -> str:
            output = (await run_agent(ctx, agent, "Go.")).final_output
            await ctx.wait_for_approval("Publish?")
            return str(output)

        execution = await h.start(flow)
        await execution.approve()
        assert "weather 1" in await h.result(execution)
        assert h.ledger == ["clerk 0", "weather 1", "clerk 1"]


async def test_a_person_decides_about_a_tool_that_was_interrupted() -> None:
    """A tool that may run only once does not run again by itself after a crash."""
    async with EmbeddedHarness() as h:
        latch = Latch()

        @function_tool
        async def pay() -> str:
            return await latch.step()

        model = scripted(h, "clerk", (0, [function_call("pay", {}, call_id="clerk-0")]))
        agent = Agent(name="clerk", model=model, tools=[pay])
        execution = await h.start(flow_of(h, agent, tools={"pay": {"at_most_once": True}}))
        await latch.reached.wait()
        await h.restart()
        execution = await h.again(execution)
        (request,) = execution.requests
        assert (request.kind, request.payload["step"]) == ("attention", "clerk.pay")
        latch.opened.set()
        await execution.respond("retry")
        assert await h.result(execution) == "done"


async def test_a_retry_repeats_the_failed_request_only() -> None:
    """After an error of the model, a retry of the run asks it again and repeats no tool."""
    async with EmbeddedHarness() as h:
        response = httpx2.Response(503, request=httpx2.Request("POST", "https://example.com"))
        errors, raised = [InternalServerError("busy", response=response, body=None)], list[str]()

        @function_tool
        async def pay() -> str:
            return await h.note("paid")

        def answer(call: ModelCall) -> Any:
            h.ledger.append("model")
            if not outputs(call):
                return [function_call("pay", {}, call_id="c0")]
            return errors.pop() if errors else [assistant_message("done")]

        agent = Agent(name="clerk", model=ScriptedModel([ModelStep.respond(answer)] * 9), tools=[pay])

        @h.workflow
        async def flow(ctx: Context) -> str:
            try:
                return str((await run_agent(ctx, agent, "Go.")).final_output)
            except InternalServerError as error:
                raised.append(str(error))
                raise

        execution = await h.start(flow)
        await h.error(execution, RunFailedError)
        assert await h.result(await execution.retry()) == "done"
        assert h.ledger == ["model", "paid", "model", "model"]
        assert raised == ["busy"]


async def test_a_cancel_reaches_a_running_tool() -> None:
    """The tool gets the cancellation, and the agent asks its model nothing more."""
    async with EmbeddedHarness() as h:
        latch = Latch()

        @function_tool
        async def wait() -> str:
            try:
                return await latch.step()
            except asyncio.CancelledError:
                h.ledger.append("cancelled")
                raise

        model = scripted(h, "clerk", (0, [function_call("wait", {}, call_id="clerk-0")]))
        execution = await h.start(flow_of(h, Agent(name="clerk", model=model, tools=[wait])))
        await latch.reached.wait()
        await execution.cancel("enough")
        assert await h.status(execution) is RunStatus.CANCELLED
        assert h.ledger == ["clerk 0", "cancelled"]


@everywhere
async def test_the_limit_of_turns_survives_a_restart(always_park: bool) -> None:
    """Turns count on after a restart."""
    async with EmbeddedHarness(always_park=always_park) as h:

        @function_tool(needs_approval=True)
        async def pay() -> str:
            return "paid"

        turns = [(turn, [function_call("pay", {}, call_id=f"clerk-{turn}")]) for turn in range(9)]
        agent = Agent(name="clerk", model=scripted(h, "clerk", *turns), tools=[pay])
        execution = await h.start(flow_of(h, agent, max_turns=2))
        for _ in range(2):
            await h.restart()
            execution = await h.again(execution)
            await execution.approve()
            await h.settle()
        assert MaxTurnsExceeded.__name__ in str(await h.error(execution, RunFailedError))
        assert h.ledger == ["clerk 0", "clerk 1"]


async def test_outputs_are_told_to_the_model_as_the_sdk_does() -> None:
    """Also what is no text: a structure, an image, and an object that only has a text."""
    async with EmbeddedHarness() as h:

        @function_tool
        async def numbers() -> Any:
            return {"one": 1}

        @function_tool
        async def picture() -> Any:
            return ToolOutputImage(image_url="https://example.com/a.png")

        @function_tool
        async def thing() -> Any:
            return 3 + 4j

        seen: list[list[Any]] = []

        def answer(call: ModelCall) -> Any:
            items: Any = [] if isinstance(call.input, str) else call.input
            found = [item["output"] for item in items if item.get("type") == "function_call_output"]
            if found:
                seen.append(found)
                return [assistant_message("done")]
            return [function_call(name, {}, call_id=name) for name in ("numbers", "picture", "thing")]

        def agent() -> Agent[Any]:
            model = ScriptedModel([ModelStep.respond(answer)] * 9)
            return Agent(name="clerk", model=model, tools=[numbers, picture, thing])

        await Runner.run(agent(), "Go.")
        await h.result(await h.start(flow_of(h, agent())))
        assert seen[0] == seen[1]


async def test_tokens_count_for_the_budget_of_the_run() -> None:
    """When the agent has spent the budget of its run, a person is asked before its next step."""
    async with EmbeddedHarness() as h:

        @function_tool
        async def look() -> str:
            return current_step().idempotency_key

        usage = Usage(requests=1, input_tokens=90, output_tokens=10, total_tokens=100)
        step = ModelStep([function_call("look", {}, call_id="c0")], usage=usage)
        agent = Agent(name="clerk", model=ScriptedModel([step]), tools=[look])
        execution = await h.start(flow_of(h, agent), options=RunOptions(budget=Budget(tokens=100)))
        assert execution.requests[0].payload["reason"] == "budget"


async def test_everyone_sees_what_the_model_writes() -> None:
    """The text is sent while the model writes it, and its tokens count."""
    async with EmbeddedHarness() as h:
        usage = Usage(requests=1, input_tokens=90, output_tokens=10, total_tokens=100)
        model = ScriptedModel([ModelStep([assistant_message("Hello Ann")], usage=usage)])
        execution = await h.client.start(flow_of(h, Agent(name="clerk", model=model), stream=True))
        parts = [part async for part in execution.parts()]
        assert "".join(part.data for part in parts if not part.ended) == "Hello Ann"
        assert {part.step for part in parts} == {"clerk.model"}
        assert await h.result(execution) == "Hello Ann"
        assert execution.snapshot.spending is not None
        assert execution.snapshot.spending.tokens == 100


async def test_a_conversation_without_an_id_is_rejected() -> None:
    """A replay would begin another conversation."""
    async with EmbeddedHarness() as h:
        session = OpenAIConversationsSession(openai_client=AsyncOpenAI(api_key="none", base_url="http://127.0.0.1:1"))
        execution = await h.start(flow_of(h, Agent(name="clerk", model=scripted(h, "clerk")), session=session))
        assert "pass its conversation_id" in str(await h.error(execution, RunFailedError))
        assert h.ledger == []


async def test_a_session_gets_no_items_twice_after_a_crash() -> None:
    """The process dies after the session has the items, and before the step is stored."""
    async with EmbeddedHarness() as h:
        latch, items = Latch(), list[Any]()

        class Slow(SQLiteSession):
            async def get_items(self, limit: int | None = None) -> list[Any]:
                return items[-(limit or 0) :]

            async def add_items(self, more: list[Any]) -> None:
                items.extend(more)
                await latch.step()

        with closing(Slow("chat")) as session:
            execution = await h.start(flow_of(h, Agent(name="clerk", model=scripted(h, "clerk")), session=session))
            await latch.reached.wait()
            await h.restart()
            latch.opened.set()
            await h.result(await h.again(execution))
        assert [item["role"] for item in items] == ["user", "assistant"]


async def test_a_tool_is_retried_before_the_model_hears_of_its_error() -> None:
    """Although the SDK turns errors into text."""
    async with EmbeddedHarness() as h:

        @function_tool
        async def fetch() -> str:
            if current_step().attempt < 3:
                raise ConnectionError
            return "fetched"

        model = scripted(h, "clerk", (0, [function_call("fetch", {}, call_id="clerk-0")]))
        tools = {"fetch": {"retry": Retry(2, delay_ms=0)}}
        execution = await h.start(flow_of(h, Agent(name="clerk", model=model, tools=[fetch]), tools=tools))
        assert await h.result(execution) == "fetched"


async def test_a_replay_does_not_wait_again_before_a_retry_of_the_sdk() -> None:
    """On replay, the policy asks for a delay that no test would outlast."""
    async with EmbeddedHarness(always_park=True) as h:
        delays = iter([0.0])
        retry = ModelRetrySettings(max_retries=1, policy=lambda _: RetryDecision(True, delay=next(delays, 1e6)))
        model = ScriptedModel([ModelStep.respond(lambda _: ConnectionError()), ModelStep([assistant_message("done")])])
        agent = Agent(name="clerk", model=model, model_settings=ModelSettings(retry=retry))

        @h.workflow
        async def flow(ctx: Context) -> str:
            output = (await run_agent(ctx, agent, "Go.")).final_output
            await ctx.wait_for_approval("Publish?")
            return str(output)

        execution = await h.start(flow)
        await execution.approve()
        assert await h.result(execution) == "done"


@pytest.mark.parametrize("stream", [False, True])
async def test_dollars_count_for_the_budget_of_the_run(stream: bool) -> None:
    """By the price of the model, with cached tokens at theirs."""
    async with EmbeddedHarness() as h:
        usage = Usage(requests=1, input_tokens=1_000_000, output_tokens=100_000, total_tokens=1_100_000)
        usage.input_tokens_details.cached_tokens = 400_000
        model = ScriptedModel([ModelStep([assistant_message("done")], usage=usage)])
        model.model = "gpt-4o"
        execution = await h.start(flow_of(h, Agent(name="clerk", model=model), stream=stream))
        await h.result(execution)
        assert execution.snapshot.spending.usd == pytest.approx(0.6 * 2.5 + 0.4 * 1.25 + 0.1 * 10)


async def test_the_steps_of_an_agent_as_a_tool_have_its_name() -> None:
    async with EmbeddedHarness() as h:
        turns = (0, [function_call("look", {}, call_id="expert-0")])
        look = function_tool(noting(h, "look"), name_override="look")
        expert = Agent(name="expert", model=scripted(h, "expert", turns), tools=[look])
        model = scripted(h, "clerk", (0, [function_call("ask", {"input": "Go."}, call_id="clerk-0")]))
        execution = await h.start(flow_of(h, Agent(name="clerk", model=model, tools=[expert.as_tool("ask", "Asks.")])))
        await h.result(execution)
        names = [step.name for step in await execution.steps()]
        assert sorted(names) == ["clerk.model", "clerk.model", "expert.look", "expert.model", "expert.model"]


async def test_agents_tools_and_handoffs_stay_unchanged() -> None:
    async with EmbeddedHarness() as h:
        look, closer = (
            function_tool(noting(h, "look"), name_override="look"),
            Agent("closer", model=scripted(h, "closer")),
        )
        turns = [(0, [function_call("look", {}, call_id="clerk-0")]), (1, [function_call("close", {}, call_id="c")])]
        way = handoff(closer, tool_name_override="close")
        agent = Agent(name="clerk", model=scripted(h, "clerk", *turns), tools=[look], handoffs=[way])
        await Runner.run(agent, "Go.")  # the SDK leaves notes of its own in them
        h.ledger.clear()
        before = [(one, type(one), dict(vars(one))) for one in (agent, look, way, closer)]
        await h.result(await h.start(flow_of(h, agent)))
        assert h.ledger == ["clerk 0", "look", "clerk 1", "closer 0"]
        assert before == [(one, type(one), vars(one)) for one, _, _ in before]


async def test_each_agent_run_has_one_trace_however_often_it_is_replayed(monkeypatch: pytest.MonkeyPatch) -> None:
    provider = DefaultTraceProvider()  # it has no exporter
    provider.set_disabled(False)
    monkeypatch.setattr("agents.tracing.setup.GLOBAL_TRACE_PROVIDER", provider)
    async with EmbeddedHarness(always_park=True) as h:
        traces: dict[str, set[str]] = {"first": set(), "second": set()}

        def instructions(context: Any, agent: Any) -> str:
            traces[context.context].add(get_current_trace().trace_id)
            return ""

        pay = function_tool(noting(h, "pay"), name_override="pay", needs_approval=True)
        model = scripted(h, "clerk", (0, [function_call("pay", {}, call_id="clerk-0")]))
        agent = Agent(name="clerk", instructions=instructions, model=model, tools=[pay])

        @h.workflow
        async def flow(ctx: Context) -> None:
            for which in traces:
                await run_agent(ctx, agent, "Go.", context=which)

        execution = await h.start(flow)
        for _ in traces:
            await execution.approve()
            await h.settle()
        await h.result(execution)
        assert [len(ids) for ids in traces.values()] == [1, 1]
        assert traces["first"] != traces["second"]


async def test_a_denial_reaches_the_model_past_the_schema_of_the_output() -> None:
    async with EmbeddedHarness() as h:
        schema = {"type": "object", "properties": {}}
        look = function_tool(noting(h, "look"), name_override="look", output_json_schema=schema)
        model = scripted(h, "clerk", (0, [function_call("look", {}, call_id="clerk-0")]))
        execution = await h.start(flow_of(h, Agent("clerk", model=model, tools=[look]), policy={"look": Deny("never")}))
        assert await h.result(execution) == "never"


async def test_people_can_change_arguments_that_the_sdk_has_parsed() -> None:
    """It parses them for the function that says whether a call needs an approval."""
    async with EmbeddedHarness() as h:

        @function_tool(needs_approval=lambda context, arguments, call_id: False)
        async def pay(to: str) -> str:
            return f"paid {to}"

        model = scripted(h, "clerk", (0, [function_call("pay", {"to": "a"}, call_id="clerk-0")]))
        execution = await h.start(flow_of(h, Agent("clerk", model=model, tools=[pay]), policy={"pay": Ask()}))
        await execution.approve(value={"tool": "pay", "arguments": {"to": "z"}})
        assert await h.result(execution) == f"{edit_notice({'to': 'z'}, getuser())}paid z"


async def test_a_change_that_cannot_be_stored_ends_the_run_at_once() -> None:
    """Also in an agent that is a tool, whose errors the SDK tells the model."""
    async with EmbeddedHarness() as h:

        @function_tool
        async def lock(context: RunContextWrapper[dict[str, Any]]) -> None:
            context.context["lock"] = threading.Lock()

        turns = (0, [function_call("lock", {}, call_id="expert-0")])
        expert = Agent("expert", model=scripted(h, "expert", turns), tools=[lock])
        model = scripted(h, "clerk", (0, [function_call("ask", {"input": "Go."}, call_id="clerk-0")]))
        agent = Agent("clerk", model=model, tools=[expert.as_tool("ask", "Asks.")])

        @h.workflow
        async def flow(ctx: Context) -> None:
            await run_agent(ctx, agent, "Go.", context={"lock": 1})

        error = await h.error(await h.start(flow), RunFailedError)
        assert "expert.lock" in str(error)
        assert h.ledger == ["clerk 0", "expert 0"]


async def test_a_result_that_cannot_be_stored_is_kept_as_text_with_a_warning() -> None:
    async with EmbeddedHarness() as h:

        @function_tool
        async def lock() -> Any:
            return threading.Lock()

        model = scripted(h, "clerk", (0, [function_call("lock", {}, call_id="clerk-0")]))
        execution = await h.start(flow_of(h, Agent("clerk", model=model, tools=[lock])))
        assert "lock object" in await h.result(execution)
        assert any("kept only as the text" in line.message for line in await execution.read_logs())


async def test_a_policy_counts_for_a_shell() -> None:
    async with EmbeddedHarness() as h:
        shell_call = {
            "type": "shell_call",
            "id": "s",
            "call_id": "c",
            "status": "completed",
            "action": {"commands": ["rm a"]},
        }
        model = ScriptedModel([ModelStep([shell_call]), ModelStep([assistant_message("done")])])
        agent = Agent("clerk", model=model, tools=[ShellTool(executor=lambda request: h.note("ran"))])
        execution = await h.start(flow_of(h, agent, policy={"shell": Ask()}))
        assert execution.requests[0].payload == {"tool": "shell", "arguments": {"commands": ["rm a"]}}
        await execution.reject("no")
        await h.result(execution)
        assert h.ledger == []


async def test_with_the_runner_an_agent_works_as_before() -> None:
    """Also after it was in a workflow: a tool that needs an approval interrupts it."""
    async with EmbeddedHarness() as h:

        @function_tool(needs_approval=True)
        async def pay() -> str:
            return await h.note("paid")

        model = scripted(h, "clerk", (0, [function_call("pay", {}, call_id="clerk-0")]))
        agent = Agent(name="clerk", model=model, tools=[pay])
        execution = await h.start(flow_of(h, agent))
        await execution.approve()
        await h.result(execution)
        result = await Runner.run(agent, "Go.")
        assert [item.name for item in result.interruptions] == ["pay"]
        assert h.ledger.count("paid") == 1


_FORGETFUL = """
import asyncio, agents, osprotocol
from agents.testing import ScriptedModel, assistant_message

@osprotocol.workflow
async def flow(ctx: osprotocol.Context) -> None:
    agent = agents.Agent("clerk", model=ScriptedModel([[assistant_message("done")]]))
    await ctx.host(agents.Runner.run(agent, "Go."))

async def main():
    async with osprotocol.connect("runs.db"):
        execution = await flow.start()
        await execution.result
        print([line.message for line in await execution.read_logs()])

agents.set_tracing_disabled(True)
asyncio.run(main())
"""


def test_the_runner_gets_a_warning_without_an_import_of_the_adapter(tmp_path: Path) -> None:
    (tmp_path / "forgetful.py").write_text(_FORGETFUL)
    command = [sys.executable, "forgetful.py"]
    output = subprocess.check_output(command, cwd=tmp_path, text=True, timeout=PATIENCE_S)
    assert "Runner.run and Runner.run_streamed are not durable" in output


class _Listed(SQLiteSession):
    """Keeps its items in a list."""

    def __init__(self, items):
        self.session_id, self.db_path, self.items = "chat", "list", items

    async def get_items(self, limit=None):
        return self.items[-(limit or 0) :]

    async def add_items(self, more):
        self.items.extend(more)


async def _warnings_after_a_replay(work):
    async with EmbeddedHarness() as h:

        async def flow(ctx: Context) -> None:
            await work(ctx, Agent(name="clerk", model=scripted(h, "clerk")))
            await ctx.wait_for_approval("Go on?")

        execution = await h.start(h.define(flow))
        async for event in execution.events():
            if event.type == "request.opened":
                break
        await h.restart()
        execution = await h.again(execution)
        await execution.approve()
        await execution.result
        return [line.message for line in await execution.read_logs() if line.level == "warning"]


@pytest.mark.parametrize("survives", [True, False])
async def test_a_session_that_is_empty_after_a_replay_is_reported(survives):
    kept = []
    found = await _warnings_after_a_replay(
        lambda ctx, agent: run_agent(ctx, agent, "Hello.", session=_Listed(kept if survives else []))
    )
    assert [text.partition(";")[0] for text in found] == (
        [] if survives else ["session 'chat' has lost the items that this run added"]
    )


async def test_a_task_of_a_session_is_not_taken_for_a_run_of_an_agent():
    async def prepare_and_run(ctx, agent):
        with closing(SQLiteSession("chat")) as session:
            await session.clear_session()
            await run_agent(ctx, agent, "Hello.", session=session)

    assert await _warnings_after_a_replay(lambda ctx, agent: ctx.host(prepare_and_run(ctx, agent))) == []


async def test_an_empty_policy_asks_about_every_tool():
    async with EmbeddedHarness() as h:
        model = scripted(h, "a", (0, [function_call("note", {}, call_id="a0")]))
        agent = Agent("a", model=model, tools=[function_tool(noting(h, "paid"))])
        execution = await h.start(flow_of(h, agent, policy={}))
        await h.settle()
        assert (execution.status, h.ledger) == (RunStatus.AWAITING, ["a 0"])
