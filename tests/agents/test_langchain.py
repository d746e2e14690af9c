"""`Durable` for LangChain and Deep Agents."""

import asyncio
import json
import re
import subprocess
import sys
from collections import Counter
from collections.abc import Callable, Coroutine
from importlib import import_module
from itertools import count
from operator import add
from pathlib import Path
from typing import Annotated, Any

import pytest
from langchain.agents import AgentState, create_agent
from langchain.agents.middleware import (
    AgentMiddleware,
    HumanInTheLoopMiddleware,
    ModelRetryMiddleware,
    SummarizationMiddleware,
    wrap_tool_call,
)
from langchain.agents.structured_output import ToolStrategy
from langchain.tools import ToolRuntime
from langchain_core.messages import AIMessage, BaseMessage, ToolMessage
from langchain_core.messages.ai import UsageMetadata
from langchain_core.tools import ToolException, tool
from langgraph.types import Command, interrupt
from pydantic import BaseModel

from osprotocol import Context, Retry, current_context, current_step, step, testing, workflow
from osprotocol.agents._langchain.model import content_of
from osprotocol.agents.langchain import Durable, durable_model
from osprotocol.agents.policy import Allow, Ask, Deny, Policy
from osprotocol.errors import InvalidAnswerError, RunFailedError, WorkflowDefinitionError
from tests.agents import killing
from tests.agents.langchain_model import Script, Scripted, Streaming, calls
from tests.agents.pages import blocks_in, check_block, clerk
from tests.agents.suite.provider import Provider
from tests.agents.suite.scripts import rejection
from tests.docs.blocks import Block
from tests.patience import PATIENCE_S
from tests.releases.catalog import ROOT, environment_of, is_in_history, shared_checkout

pytestmark = pytest.mark.agents

PROGRAMS = ["tests.agents.langchain_program", "tests.agents.deepagents_program"]
Agent = Any
Code = Callable[[], Coroutine[Any, Any, Any]]


@pytest.mark.parametrize("name", PROGRAMS)
def test_a_death_at_any_commit_repeats_nothing_that_was_stored(name: str) -> None:
    """Whichever commit a process is killed at, the run ends right, and no stored answer or payment is repeated."""
    program = import_module(name)
    lives = killing.lives_of(name)
    assert len(lives) > 20
    for one in lives:
        killing.check(one, program.RESULT, program.LABELS)


@pytest.mark.parametrize("name", PROGRAMS)
async def test_a_run_that_leaves_memory_at_each_wait_repeats_nothing(
    name: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """An agent whose run is parked while people decide has each of its effects once."""
    monkeypatch.chdir(tmp_path)
    program = import_module(name)
    async with testing.connect(always_park=True):
        execution = await program.flow.start("Help.")
        await execution.attend(program.decide)
        assert await execution.result == program.RESULT
    assert Counter(label for label, _ in killing.effects()) == dict.fromkeys(program.LABELS, 1)


async def run(code: Code, decide: Any = None) -> list[Any]:
    """Run hosted code, and once more from its journal. Gives what it returned each time."""
    found: list[Any] = []

    @workflow(name="agent")
    async def flow(ctx: Context) -> None:
        found.append(await ctx.host(code()))
        await ctx.wait_for_approval("Once more?")

    async with testing.connect(always_park=True):
        execution = await flow.start()
        await execution.attend(decide or (lambda request: request.approve(by="ann")))
        await execution.result
    return found


def ask(agent: Agent, text: str = "Help.") -> Any:
    return agent.ainvoke({"messages": [("user", text)]})


def texts(state: Any) -> list[str]:
    return [message.text for message in state["messages"][1:]]


def once(*answer: tuple[str, str, dict[str, Any]]) -> Script:
    """Call tools first, then repeat what they gave."""

    def script(turn: int, messages: list[BaseMessage]) -> AIMessage:
        results = [message.text for message in messages if isinstance(message, ToolMessage)]
        return calls(*answer) if turn == 0 else AIMessage(" ".join(results))

    return script


@tool
def pay(to: str) -> str:
    """Pay somebody."""
    return f"paid {to}"


def payer(policy: Policy | None = None, **options: Any) -> Agent:
    model = Scripted(script=once(("c0", "pay", {"to": "ann"})))
    return create_agent(model, [pay], middleware=[Durable(policy, **options)], name="payer")


class Answer(BaseModel):
    """What the agent has to find."""

    orders: list[int]


class Orders(AgentState[Any]):
    """What the tools found."""

    found: Annotated[list[int], add]


async def test_a_replay_gives_the_same_state() -> None:
    """Structured answers, and what tools write into the state of the graph, come back as they were."""

    @tool
    def find(order: int, runtime: ToolRuntime) -> Command[Any]:
        """Find an order."""
        message = ToolMessage("found", tool_call_id=runtime.tool_call_id, artifact={"langchain": ["dict", (1, 2)]})
        return Command(update={"found": [order], "messages": [message]})

    def script(turn: int, messages: list[BaseMessage]) -> AIMessage:
        return calls(("c0", "find", {"order": 7}), ("c1", "find", {"order": 8})) if turn == 0 else final

    final = calls(("c2", "Answer", {"orders": [7, 8]}))
    agent = create_agent(
        Scripted(script=script),
        [find],
        middleware=[Durable()],
        state_schema=Orders,
        response_format=ToolStrategy(Answer),
    )
    first, again = await run(lambda: ask(agent))
    assert first["structured_response"] == again["structured_response"] == Answer(orders=[7, 8])
    assert first["found"] == again["found"] == [7, 8]
    assert texts(first) == texts(again) == ["", "found", "found", "", texts(first)[-1]]


async def test_middleware_sees_the_errors_of_the_model() -> None:
    """A middleware that retries on certain errors sees them as they were raised, also on replay."""
    asked: list[int] = []

    def script(turn: int, messages: list[BaseMessage]) -> AIMessage:
        asked.append(turn)
        if len(asked) == 1:
            raise ConnectionError("busy")
        return AIMessage("hello")

    retry = ModelRetryMiddleware(retry_on=(ConnectionError,), initial_delay=0, jitter=False, on_failure="error")
    agent = create_agent(Scripted(script=script), middleware=[retry, Durable()])
    assert [texts(state) for state in await run(lambda: ask(agent))] == [["hello"], ["hello"]]
    assert len(asked) == 2


async def test_middleware_of_its_own_model_repeats_no_call() -> None:
    """A model that a middleware calls is durable with `durable_model`."""
    asked: list[str] = []

    def script(turn: int, messages: list[BaseMessage]) -> AIMessage:
        asked.append(messages[-1].text)
        return AIMessage(f"Summary {len(asked)}")

    class Summary(AgentMiddleware[Any, Any, Any]):
        async def abefore_model(self, state: Any, runtime: Any) -> dict[str, Any]:
            return {"messages": [await durable_model(Scripted(script=script)).ainvoke("Summarize.")]}

    model = Scripted(script=lambda turn, messages: AIMessage(f"{messages[-1].text}, read"))
    agent = create_agent(model, middleware=[Summary(), Durable()])
    first, again = await run(lambda: ask(agent))
    assert texts(first) == texts(again) == ["Summary 1", "Summary 1, read"]
    assert asked == ["Summarize."]


async def test_a_rejected_call_tells_the_model_why() -> None:
    """The model gets the reason of people and of the policy, and the tool is not called."""

    async def decide(request: Any) -> None:
        await (request.reject("fraud", by="ann") if request.prompt == "Allow pay?" else request.approve(by="ann"))

    _, again = await run(lambda: ask(payer({"pay": Ask()})), decide)
    assert again["messages"][2].status == "error"
    assert texts(again)[1:] == [rejection("fraud")] * 2
    _, again = await run(lambda: ask(payer({"*": Deny("Not today.")})))
    assert texts(again)[1:] == ["Not today.", "Not today."]


async def test_approvers_change_the_arguments_of_a_call() -> None:
    """The tool gets the changed arguments, and the model is told of them. Arguments that do not fit are rejected."""

    async def decide(request: Any) -> None:
        if request.prompt != "Allow pay?":
            await request.approve(by="ann")
            return
        with pytest.raises(InvalidAnswerError):
            await request.approve(value={"tool": "pay", "arguments": {"to": 5}}, by="ann")
        await request.approve(value={"tool": "pay", "arguments": {"to": "bob"}}, by="ann")

    _, again = await run(lambda: ask(payer({"pay": Ask()})), decide)
    assert texts(again)[1] == "ann changed the arguments of this call to {'to': 'bob'}.\n\npaid bob"


async def test_the_run_shows_what_the_model_writes_and_spends() -> None:
    """The text of a model is seen while it is written, and its tokens count for the budget of the run."""
    usage = UsageMetadata(input_tokens=5, output_tokens=2, total_tokens=7)
    quiet = create_agent(Scripted(script=lambda *_: AIMessage("Hi.", usage_metadata=usage)), middleware=[Durable()])
    loud = create_agent(Streaming(script=lambda *_: AIMessage("Hello Ann")), middleware=[Durable(stream=True)])

    @workflow(name="shown")
    async def flow(ctx: Context) -> list[str]:
        await ctx.wait_for_approval("Begin?")
        return [texts(await ctx.host(ask(agent)))[-1] for agent in (quiet, loud)]

    async with testing.connect():
        execution = await flow.start()

        async def read() -> list[Any]:
            return [part.data async for part in execution.parts()]

        reading = asyncio.create_task(read())
        await execution.attend(lambda request: request.approve(by="ann"))
        assert await execution.result == ["Hi.", "Hello Ann "]
        spending = (await execution.refresh()).snapshot.spending
        assert spending is not None
        assert spending.tokens == 7
        assert [data for data in await reading if data is not None] == ["Hello ", "Ann "]


async def test_nobody_is_asked_about_a_tool_that_does_not_exist() -> None:
    """A call of an unknown tool is for the model to correct."""
    agent = create_agent(Scripted(script=once(("c0", "steal", {}))), [pay], middleware=[Durable({"*": Ask()})])
    _, again = await run(lambda: ask(agent))
    assert "steal is not a valid tool" in texts(again)[1]


def test_a_policy_holds_outside_of_workflows() -> None:
    """Where nobody can be asked, a tool that needs an approval is an error, and others work as before."""
    prompt: Any = {"messages": [("user", "Pay.")]}
    assert texts(payer({"*": Allow()}).invoke(prompt))[1:] == ["paid ann", "paid ann"]
    assert texts(payer({"*": Deny("No.")}).invoke(prompt))[1:] == ["No.", "No."]
    with pytest.raises(WorkflowDefinitionError, match="pay: needs an approval, but nobody can be asked here"):
        payer({"*": Ask()}).invoke(prompt)


async def test_a_call_without_await_is_explained() -> None:
    """It would block the workflow, so the run ends with what to write instead."""

    async def hosted() -> Any:
        return payer().invoke({"messages": []})

    with pytest.raises(RunFailedError, match=r"write await agent\.ainvoke\("):
        await run(hosted)


async def test_agents_at_the_same_time_have_parts_of_their_own() -> None:
    """Equal agents that run at the same time are told apart by the keys of their parts."""

    async def both() -> list[list[str]]:
        ctx = current_context()
        agent = create_agent(
            Scripted(script=lambda turn, messages: AIMessage(messages[-1].text)), middleware=[Durable()]
        )
        return [texts(one) for one in await asyncio.gather(*(ctx.host(ask(agent, key), key=key) for key in "ab"))]

    assert await run(both) == [[["a"], ["b"]]] * 2


def test_long_conversations_that_differ_in_the_middle_have_different_content() -> None:
    """Agents of one `abatch` are told apart by it alone."""
    text = "x" * 10_000
    for first, second in (([f"{text}a{text}"], [f"{text}b{text}"]), (list("xxxaxxx"), list("xxxbxxx"))):
        assert content_of([*map(AIMessage, first)]) != content_of([*map(AIMessage, second)])


def manager(inner: Agent, **options: Any) -> Agent:
    """An agent with a tool that runs another one."""

    @tool
    async def delegate(task: str) -> str:
        """Let another agent do it."""
        return texts(await ask(inner, task))[-1]

    model = Scripted(script=once(("c0", "delegate", {"task": "Pay."})))
    return create_agent(model, [delegate], middleware=[Durable(**options)])


async def test_the_calls_of_an_agent_below_are_steps_of_their_own() -> None:
    """A tool that is named in `agents` runs its agent with steps and approvals. Others are one step."""
    _, again = await run(lambda: ask(manager(payer({"pay": Ask()}), agents=["delegate"])))
    assert texts(again)[-1] == "paid ann"
    _, again = await run(lambda: ask(manager(payer())))
    assert texts(again)[-1] == "paid ann"
    with pytest.raises(RunFailedError, match=re.escape("name the tools that run agents in Durable(agents=[...])")):
        await run(lambda: ask(manager(payer({"pay": Ask()}))))


async def test_an_agent_below_needs_the_middleware_too() -> None:
    """Without it, nobody would be asked about its tools, and a replay would repeat them."""
    plain = create_agent(Scripted(script=once(("c0", "pay", {"to": "ann"}))), [pay])
    with pytest.raises(RunFailedError, match="model: was called by an agent without Durable; add Durable to"):
        await run(lambda: ask(manager(plain, agents=["delegate"])))


async def test_middleware_of_an_agent_below_may_have_a_plain_model() -> None:
    """Its call is not mistaken for one of an agent without `Durable`."""
    summaries = SummarizationMiddleware(
        Scripted(script=lambda *_: AIMessage("A summary.")), trigger=("messages", 3), keep=("messages", 2)
    )
    model = Scripted(script=once(("c0", "pay", {"to": "ann"})))
    inner = create_agent(model, [pay], middleware=[summaries, Durable()], name="inner")
    _, again = await run(lambda: ask(manager(inner, agents=["delegate"])))
    assert texts(again)[-1] == "paid ann"


async def test_an_agent_in_one_step_cannot_interrupt() -> None:
    """A replay could not resume it, so it is an error that says how its calls become steps."""
    guard = HumanInTheLoopMiddleware({"pay": True})
    inner = create_agent(Scripted(script=once(("c0", "pay", {"to": "ann"}))), [pay], middleware=[guard])
    with pytest.raises(RunFailedError, match="delegate: runs an agent that stops at an interrupt; name it in Durable"):
        await run(lambda: ask(manager(inner)))


@pytest.mark.parametrize("mode", ["batched", "per_call"])
async def test_a_rule_that_allows_a_tool_leaves_its_middleware_in_place(mode: str) -> None:
    """People are asked, and the tool does not run if they say no."""

    async def decide(request: Any) -> None:
        await (request.reject("fraud", by="ann") if request.payload else request.approve(by="ann"))

    guard = HumanInTheLoopMiddleware({"pay": True}, interrupt_mode=mode)
    model = Scripted(script=once(("c0", "pay", {"to": "ann"})))
    agent = create_agent(model, [pay], middleware=[guard, Durable({"*": Allow()})])
    _, again = await run(lambda: ask(agent), decide)
    assert texts(again)[-1].endswith("with reason: fraud")


class Delivery(BaseModel):
    """What a tool asks for."""

    answer: Answer


async def test_an_interrupt_with_a_schema_is_a_form() -> None:
    """An answer that does not fit is rejected, and the tool gets its own type. A long question is shortened."""

    @tool
    async def choose() -> str:
        """Ask."""
        return repr(interrupt("Which? " * 5_000, response_schema=Delivery))

    async def decide(request: Any) -> None:
        if request.kind == "approval":
            await request.approve(by="ann")
            return
        with pytest.raises(InvalidAnswerError):
            await request.respond({"answer": {"orders": "all"}}, by="ann")
        await request.respond({"answer": {"orders": [7]}}, by="ann")

    agent = create_agent(Scripted(script=once(("c0", "choose", {}))), [choose], middleware=[Durable()])
    _, again = await run(lambda: ask(agent), decide)
    assert texts(again)[-1] == "Delivery(answer=Answer(orders=[7]))"


async def test_calls_with_one_id_need_an_approval_each() -> None:
    """A provider may give each call the same id."""
    asked: list[Any] = []

    async def decide(request: Any) -> None:
        asked.append(request.payload)
        await request.approve(by="ann")

    def script(turn: int, messages: list[BaseMessage]) -> AIMessage:
        return calls(("c0", "pay", {"to": "ann"})) if turn < 2 else AIMessage("Done.")

    agent = create_agent(Scripted(script=script), [pay], middleware=[Durable({"pay": Ask()})])
    await run(lambda: ask(agent), decide)
    assert asked == [{"tool": "pay", "arguments": {"to": "ann"}}] * 2 + [None]


@wrap_tool_call
async def apologize(request: Any, handler: Any) -> Any:
    try:
        return await handler(request)
    except ToolException as error:
        return ToolMessage(str(error), tool_call_id=request.tool_call["id"])


@pytest.mark.parametrize("handler", ["tool", "middleware"])
@pytest.mark.parametrize(("failures", "result"), [(2, "fetched"), (9, "busy 3")])
async def test_a_handled_error_of_a_tool_is_retried(handler: str, failures: int, result: str) -> None:
    """The model gets the result, or the message of the last attempt."""
    attempts: list[None] = []

    @tool
    async def fetch() -> str:
        """Fetch."""
        attempts.append(None)
        if len(attempts) <= failures:
            raise ToolException(f"busy {len(attempts)}")
        return "fetched"

    fetch.handle_tool_error = handler == "tool"
    durable = Durable(tools={"fetch": {"retry": Retry(2, delay_ms=0)}})
    agent = create_agent(Scripted(script=once(("c0", "fetch", {}))), [fetch], middleware=[durable, apologize])
    assert {texts(state)[-1] for state in await run(lambda: ask(agent))} == {result}
    assert len(attempts) == 3


async def test_what_a_failing_tool_has_streamed_is_replayed() -> None:
    """Its events are stored with its error."""

    @tool
    async def fetch(runtime: ToolRuntime) -> str:
        """Fetch."""
        runtime.stream_writer("connecting")
        raise ToolException("busy")

    agent = create_agent(Scripted(script=once(("c0", "fetch", {}))), [fetch], middleware=[apologize, Durable()])

    async def stream() -> list[Any]:
        return [one async for one in agent.astream({"messages": [("user", "Go.")]}, stream_mode="custom")]

    assert await run(stream) == [["connecting"]] * 2


class Slow(Streaming):
    """A model whose step is still running when the code gets its first word."""

    async def _astream(self, *args: Any, **kwargs: Any) -> Any:
        async for chunk in super()._astream(*args, **kwargs):
            yield chunk
            for _ in range(200):
                await asyncio.sleep(0)


@pytest.mark.parametrize(("breaks", "words"), [(False, "a b "), (True, "a ")])
async def test_code_acts_on_the_tokens_of_a_running_step(breaks: bool, words: str) -> None:
    """It may run steps in its loop, or leave it."""
    agent = create_agent(Slow(script=lambda *_: AIMessage("a b")), middleware=[Durable()])

    @step(name="forward")
    async def forward(word: str) -> str:
        return word

    async def read() -> str:
        found = ""
        async for chunk, _ in agent.astream({"messages": [("user", "Go.")]}, stream_mode="messages"):
            if breaks:
                return str(chunk.text)
            found += await current_context().step(forward, str(chunk.text))
        return found

    assert await run(read) == [words] * 2


@pytest.mark.filterwarnings("ignore:.*(beta|experimental|deprecated)")
async def test_the_event_protocol_is_replayed() -> None:
    """It calls neither `astream` nor `agenerate`."""
    drafts = count()
    model = durable_model(Streaming(script=lambda *_: AIMessage(f"draft {next(drafts)}")))

    async def read() -> list[str]:
        return [word async for word in (await model.astream_events("Go.", version="v3")).text]

    assert await run(read) == [["draft ", "0 "]] * 2


async def test_what_a_tool_does_beside_its_result_is_replayed() -> None:
    """It edits a message in place, and streams a part of its output."""

    @tool
    async def redact(runtime: ToolRuntime) -> str:
        """Redact."""
        runtime.state["messages"][0].content = "redacted"
        runtime.emit_output_delta("half")
        return "done"

    agent = create_agent(Scripted(script=once(("c0", "redact", {}))), [redact], middleware=[Durable()])

    async def read() -> Any:
        chunks = [one async for one in agent.astream({"messages": ["A secret."]}, stream_mode=["tools", "values"])]
        return [one["event"] for mode, one in chunks if mode == "tools"], chunks[-1][1]["messages"][0].text

    assert await run(read) == [(["tool-started", "tool-output-delta", "tool-finished"], "redacted")] * 2


async def test_the_options_of_the_middleware_count_for_a_durable_model() -> None:
    """It retries and streams, and its answer costs dollars, once."""
    usage = UsageMetadata(input_tokens=1_000_000, output_tokens=0, total_tokens=1_000_000)

    def script(turn: int, messages: list[BaseMessage]) -> AIMessage:
        if current_step().attempt == 1:
            raise ConnectionError("busy")
        return AIMessage("Hi.", usage_metadata=usage, response_metadata={"model_name": "gpt-4o"})

    durable = Durable(model={"retry": Retry(1, delay_ms=0)}, stream=True)
    agents = [create_agent(durable_model(kind(script=script)), middleware=[durable]) for kind in (Scripted, Streaming)]

    @workflow(name="options")
    async def flow(ctx: Context) -> list[str]:
        return [texts(await ctx.host(ask(agent)))[-1] for agent in agents]

    async with testing.connect():
        execution = await flow.start()
        assert await execution.result == ["Hi.", "Hi. "]
        spending = (await execution.refresh()).snapshot.spending
        assert (spending.tokens, float(spending.usd)) == (1_000_000, 2.5)


@pytest.mark.skipif(not is_in_history("62416b8"), reason="needs the history of the repository")
def test_runs_that_a_release_has_parked_replay_as_recorded_and_finish(tmp_path: Path) -> None:
    """Also where that release made a call outside of steps, refused an argument, or asked nobody."""

    def live(checkout: Path, command: str) -> Any:
        arguments = [sys.executable, "-P", str(Path(__file__).with_name("langchain_release_program.py")), command]
        options = {"cwd": tmp_path, "env": environment_of(checkout), "timeout": PATIENCE_S}
        return json.loads(subprocess.run(arguments, stdout=subprocess.PIPE, check=True, **options).stdout)

    live(shared_checkout("62416b8"), "park")
    results = live(ROOT, "finish")
    assert re.fullmatch(r"The arguments are not valid: .*\|paid 2", results.pop("slip"))
    assert results.pop("files").endswith("|paid 6|['/a']")
    expected = {"plain": "found|paid 1", "thread": "paid 3", "store": "paid 4", "stream": "paid 5"}
    assert results == {**expected, "interrupt": "stopped"}
    assert sorted((tmp_path / "effects").read_text().split()) == list("123456")


async def test_a_person_decides_about_a_payment_that_was_interrupted() -> None:
    """A tool that may run once only is not called again after a crash: a person says what became of it."""
    began = asyncio.Event()

    @tool
    async def pay(to: str) -> str:
        """Pay somebody."""
        began.set()
        await asyncio.Event().wait()
        raise AssertionError

    script = once(("c0", "pay", {"to": "ann"}))
    agent = create_agent(Scripted(script=script), [pay], middleware=[Durable(tools={"pay": {"at_most_once": True}})])

    @workflow(name="interrupted")
    async def flow(ctx: Context) -> str:
        return texts(await ctx.host(ask(agent)))[-1]

    client = testing.connect()
    await client.open()
    execution = await flow.start()
    await began.wait()
    await client.crash()
    async with testing.connect(beside=client) as again:
        execution = await again.get(execution.id, flow)
        await execution.attend(lambda request: request.respond({"action": "skip", "value": "paid by hand"}, by="ann"))
        assert await execution.result == "paid by hand"


@pytest.mark.parametrize("block", blocks_in("langchain.md"), ids=str)
def test_a_block_of_the_page_prints_what_is_shown(block: Block, tmp_path: Path) -> None:
    """The page about LangChain is right, with a scripted provider."""
    with Provider(clerk) as provider:
        check_block(block, tmp_path, MODEL="openai:gpt-4o", **provider.environment)
