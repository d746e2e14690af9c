"""The timeouts of `Durable` in an agent that is a node of `run_graph`."""

import asyncio
import subprocess
import sys
import threading
from pathlib import Path

import pytest
from langchain.agents.middleware import (
    ModelFallbackMiddleware,
    ModelRetryMiddleware,
    ToolRetryMiddleware,
    wrap_tool_call,
)
from langchain_core.messages import AIMessage, AIMessageChunk
from langchain_core.outputs import ChatGenerationChunk

from osprotocol import Retry, current_step, testing, workflow
from osprotocol.agents.langchain import Durable
from osprotocol.agents.langgraph import run_graph
from osprotocol.errors import StepTimedOutError
from tests.agents.decisions import question_of
from tests.agents.langchain_model import Scripted
from tests.agents.langgraph_nodes import GO, errors_as_text, flow_of, graph_of, paying
from tests.patience import PATIENCE_S
from tests.releases.catalog import ROOT, environment_of, is_in_history, shared_checkout

pytestmark = pytest.mark.agents
TIMEOUT = {"timeout": 5}
AT_ONCE = {"initial_delay": 0, "jitter": False}


class Service:
    """A model and a tool. The first call of either hangs."""

    def __init__(self):
        self.calls, self.begun = 0, threading.Event()

    async def pay(self) -> str:
        """Pay."""
        self.calls += 1
        if self.calls == 1:
            self.begun.set()
            await asyncio.Event().wait()
        return "paid"

    def model(self):
        pay = self.pay

        class Slow(Scripted):
            async def _agenerate(self, messages, *args, **kwargs):
                await pay()
                return self._generate(messages)

            async def _astream(self, *args, **kwargs):
                yield ChatGenerationChunk(message=AIMessageChunk("Well, "))
                yield ChatGenerationChunk(message=AIMessageChunk(await pay()))

        return Slow(script=lambda *_: AIMessage("primary"))

    async def time_out(self, client, flow):
        """Start a run, and let the timeout of its first call pass."""
        execution = await flow.start()
        assert await asyncio.to_thread(self.begun.wait, PATIENCE_S)
        await client.clock.advance(5)
        return execution


@pytest.fixture
def service():
    return Service()


def fallback():
    return ModelFallbackMiddleware(Scripted(script=lambda *_: AIMessage("fallback")))


@pytest.mark.parametrize(
    ("middleware", "answer"), [(fallback(), "fallback"), (ModelRetryMiddleware(**AT_ONCE), "primary")]
)
async def test_the_timeout_of_the_model_reaches_middleware(service, middleware, answer):
    flow = flow_of(graph_of(service.model(), [], middleware, Durable(model=TIMEOUT)))
    async with testing.connect() as client:
        assert await (await service.time_out(client, flow)).result == answer


async def test_the_timeout_of_a_tool_reaches_middleware(service):
    flow = paying(service.pay, ToolRetryMiddleware(**AT_ONCE), Durable(tools={"pay": TIMEOUT}))
    async with testing.connect() as client:
        assert await (await service.time_out(client, flow)).result == "paid"


@pytest.mark.parametrize("option_of", ["run_graph", "Durable"])
async def test_the_stream_drops_the_text_of_a_model_that_timed_out(service, option_of):
    graph = graph_of(service.model(), [], fallback(), Durable(model=TIMEOUT, stream=option_of == "Durable"))

    @workflow(name="graph-timeouts.streams", keep_stream=True)
    async def flow(ctx) -> None:
        await run_graph(ctx, graph, GO, stream=option_of == "run_graph")

    async with testing.connect() as client:
        await (execution := await service.time_out(client, flow)).result
        items = [item.data if item.kind == "part" else item.kind async for item in execution.stream()]
    assert [item for item in items if item != "event"] == ["Well, ", "discard", "fallback", "end"]


async def test_a_timeout_that_no_middleware_catches_reaches_the_workflow_on_replay_too(service):
    graph, caught = graph_of(service.model(), [], Durable(model=TIMEOUT)), []

    @workflow(name="graph-timeouts.catches")
    async def flow(ctx) -> None:
        try:
            await run_graph(ctx, graph, GO)
        except StepTimedOutError as error:
            caught.append((error.step, error.timeout_ms))
        await ctx.wait_for_approval("Go on?")

    async with testing.connect(always_park=True) as client:
        await (await question_of(execution := await service.time_out(client, flow))).approve(by="ann")
        await execution.result
    assert caught == [("clerk.model", 5_000)] * 2


async def test_the_retry_of_durable_covers_its_timeout(service):
    flow = paying(service.pay, Durable(tools={"pay": {**TIMEOUT, "retry": Retry(1, delay_ms=0)}}))
    async with testing.connect() as client:
        assert await (await service.time_out(client, flow)).result == "paid"


@wrap_tool_call
async def renamed_errors(request, handler):
    try:
        return await handler(request)
    except TimeoutError as error:
        raise ConnectionError from error


@pytest.mark.parametrize("middleware", [[], [renamed_errors]], ids=["as it is", "as another error"])
async def test_a_retry_asks_about_an_at_most_once_tool_that_timed_out(service, middleware):
    flow = paying(service.pay, *middleware, Durable(tools={"pay": {**TIMEOUT, "at_most_once": True}}))
    async with testing.connect(always_park=True) as client:
        await (execution := await service.time_out(client, flow)).wait()
        request = await question_of(await execution.retry())
        assert (request.payload["reason"], service.calls) == ("interrupted", 1)


async def test_only_the_thread_of_the_call_that_timed_out_is_told_to_stop(service):
    is_repeated, has_ended, was_told = threading.Event(), threading.Event(), {}

    def pay() -> None:
        """Pay."""
        if service.begun.is_set():
            was_told["second"] = current_step().cancelled.is_set()
            is_repeated.set()
            return
        service.begun.set()
        is_repeated.wait(PATIENCE_S)
        was_told["first"] = current_step().cancelled.is_set()
        has_ended.set()

    flow = paying(pay, ToolRetryMiddleware(**AT_ONCE), Durable(tools={"pay": TIMEOUT}))
    async with testing.connect() as client:
        await (await service.time_out(client, flow)).result
        await asyncio.to_thread(has_ended.wait, PATIENCE_S)
    assert was_told == {"first": True, "second": False}


async def test_a_cancel_still_reaches_the_thread_of_a_call_with_a_timeout(service):
    was_told = threading.Event()

    def pay() -> None:
        """Pay."""
        service.begun.set()
        if current_step().cancelled.wait(PATIENCE_S):
            was_told.set()

    async with testing.connect():
        execution = await paying(pay, Durable(tools={"pay": TIMEOUT})).start()
        await asyncio.to_thread(service.begun.wait, PATIENCE_S)
        await execution.cancel()
        assert await asyncio.to_thread(was_told.wait, PATIENCE_S)


async def test_a_tools_own_timeout_error_stays_as_it_is():
    async def pay() -> None:
        """Pay."""
        raise TimeoutError("the bank is slow")

    async with testing.connect():
        execution = await paying(pay, errors_as_text, Durable(tools={"pay": TIMEOUT})).start()
        assert await execution.result == "the bank is slow"


def test_runs_in_which_release_0_5_0_timed_the_whole_node_finish(tmp_path):
    if not is_in_history("519f41e5"):
        pytest.skip("git lacks the release")
    for checkout, stage in ((shared_checkout("519f41e5"), "begin"), (ROOT, "finish")):
        done = subprocess.run(
            [sys.executable, "-P", Path(__file__).with_name("langgraph_old_timeouts.py"), stage],
            cwd=tmp_path, env=environment_of(checkout), capture_output=True, text=True, check=False, timeout=PATIENCE_S,
        )  # fmt: skip
        assert done.returncode == 0, done.stderr
    assert done.stdout.splitlines() == ["answers: answered", "catches: clerk.model timed out", "fails: answered"]
