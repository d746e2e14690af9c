"""A framework that lacks an internal causes an error that names its release."""

import runpy
import sys
from importlib import import_module
from types import SimpleNamespace

import agents
import pydantic_ai
import pytest
from agents.testing import ScriptedModel, assistant_message
from claude_agent_sdk import ClaudeAgentOptions
from langchain.agents.middleware import wrap_tool_call
from langchain_core.messages import ToolMessage
from langgraph.checkpoint.base import WRITES_IDX_MAP
from langgraph.graph import START, StateGraph
from langgraph.pregel import Pregel
from pydantic_ai.durable_exec import ModelRequestId

from osprotocol.agents import claude
from osprotocol.agents._langchain import graphs
from osprotocol.agents._langgraph import config
from osprotocol.agents._openai import tools
from osprotocol.agents._pydantic_ai.steps import StepBackend
from osprotocol.agents.langchain import Durable
from osprotocol.agents.langgraph import run_graph
from osprotocol.agents.openai import run_agent
from osprotocol.errors import WorkflowDefinitionError
from tests.agents.langgraph_flows import GO, agent_with
from tests.agents.missing_internals import check_failure, lacks
from tests.agents.suite.langgraph_programs import Log, chain

pytestmark = pytest.mark.agents


def loading(module):
    path = import_module(f"osprotocol.agents.{module}").__file__
    return lambda: runpy.run_path(path)


def becomes(target, value):
    return lambda patch: patch.setattr(target, value)


def loses(target):
    return lambda patch: patch.delattr(target)


def without(name, *classes):
    return lambda patch: [patch.delattr(one, name) for one in classes if name in vars(one)]


STREAMS = import_module("langchain_core.tracers").LogStreamCallbackHandler.__mro__
OTHER = SimpleNamespace(
    channels={"messages": object()}, input_channels="in", output_channels="out", on_invoke_handoff=len
)
AT_IMPORT = {
    "counter": ("langgraph", becomes("langgraph.types.interrupt", lambda value: None), loading("_langgraph.answers")),
    "value": (
        "langgraph",
        becomes("langgraph.types.interrupt", lambda a: a.interrupt_counter),
        loading("_langgraph.answers"),
    ),
    "reducer": ("langgraph", becomes("langgraph.graph.StateGraph", lambda _: OTHER), loading("_langgraph.state")),
    "entrypoint": (
        "langgraph",
        becomes("langgraph.func.entrypoint.__call__", lambda *_: OTHER),
        loading("_langgraph.nodes"),
    ),
    "__resume__": (
        "langgraph-checkpoint",
        lambda patch: patch.delitem(WRITES_IDX_MAP, "__resume__"),
        loading("_langgraph.threads"),
    ),
    "_arun_one": ("langgraph-prebuilt", loses("langgraph.prebuilt.ToolNode._arun_one"), loading("_langgraph.tools")),
    "ainvoke": ("langgraph", without("ainvoke", *Pregel.__mro__), graphs.install.__wrapped__),
    "tap_output_aiter": ("langchain-core", without("tap_output_aiter", *STREAMS), loading("_langchain.events")),
    "handoff": ("openai-agents", lambda patch: patch.setattr(tools, "handoff", lambda *_, **__: OTHER), tools.install),
    "tool_call_output_item": ("openai-agents", loses("agents.ItemHelpers.tool_call_output_item"), tools.install),
    "Agent.tools": ("openai-agents", becomes("agents.Agent.__dataclass_fields__", {}), tools.install),
    "run_loop": (
        "openai-agents",
        lambda patch: patch.delitem(sys.modules, "agents.run_internal.run_loop"),
        loading("_openai.warnings"),
    ),
    "RunUsage": (
        "pydantic-ai-slim",
        becomes("pydantic_ai.usage.RunUsage.incr", lambda *_: None),
        loading("_pydantic_ai.usage"),
    ),
}


@pytest.mark.parametrize("what", AT_IMPORT)
def test_an_adapter_cannot_be_imported_without(what, monkeypatch):
    package, take_away, load = AT_IMPORT[what]
    take_away(monkeypatch)
    with pytest.raises(ImportError, match=lacks(package, what)):
        load()


@pytest.mark.parametrize("key", [config.CALL, config.SEND, config.SCRATCHPAD, "langgraph_path", "resume"])
async def test_no_node_runs_without_a_part_of_its_config(key, monkeypatch):
    runner, effects = import_module("langgraph.pregel._runner"), []

    async def run(task, *args, configurable, **options):
        if task.name == START:
            return await original(task, *args, configurable=configurable, **options)
        own = task.config["configurable"] | configurable | ({config.SCRATCHPAD: object()} if key == "resume" else {})
        own.pop(key, None)
        task.config["metadata"].pop(key, None)
        return await task.proc.ainvoke(task.input, {**task.config, "configurable": own})

    original = runner.arun_with_retry
    monkeypatch.setattr(runner, "arun_with_retry", run)
    await check_failure(
        lambda ctx: run_graph(ctx, chain(Log, ("a", lambda _: effects.append(1))), {}), "langgraph", key
    )
    assert effects == []


async def test_a_middleware_that_hides_the_error_does_not_save_the_run():
    @wrap_tool_call
    async def hiding(request, handler):
        del request.runtime.config["configurable"][config.SEND]
        try:
            return await handler(request)
        except WorkflowDefinitionError:
            return ToolMessage("It failed.", tool_call_id="a")

    await check_failure(lambda ctx: ctx.host(agent_with(len, hiding, Durable()).ainvoke(GO)), "langgraph", config.SEND)


async def test_an_edge_without_its_function_is_rejected():
    graph = StateGraph(Log).add_node("a", lambda _: None).add_conditional_edges(START, lambda _: "a").compile()
    del graph.nodes[START].writers[-1].afunc
    await check_failure(lambda ctx: run_graph(ctx, graph, {}), "langgraph", "edge")


async def test_a_model_that_the_sdk_reads_unseen_fails_the_run(monkeypatch):
    for cls in (agents.Agent, agents.RunConfig):
        monkeypatch.setattr(cls, "__getattribute__", object.__getattribute__)
    agent = agents.Agent("a", model=ScriptedModel([[assistant_message("Hi.")]]))
    quiet = agents.RunConfig(tracing_disabled=True)
    await check_failure(lambda ctx: run_agent(ctx, agent, "Go.", run_config=quiet), "openai-agents", "model")


@pytest.mark.parametrize("what", ["RunContext", "model_id"])
async def test_a_request_of_pydantic_ai_is_rejected_without(what, monkeypatch):
    monkeypatch.delattr(ModelRequestId, "model_id")
    key = [pydantic_ai.RunContext(deps=None, model=None, usage=None)] * (what != "RunContext")
    operation = {"operation_id": object.__new__(ModelRequestId), "name": "a", "body": None, "config": {}}
    await check_failure(
        lambda _: StepBackend("a", {}, {}).execute(cache_key=key, **operation), "pydantic-ai-slim", what
    )


async def test_a_server_that_hides_its_tools_is_rejected(monkeypatch):
    monkeypatch.setattr(claude, "create_sdk_mcp_server", lambda *_, **__: {"instance": object()})
    options = ClaudeAgentOptions(mcp_servers={"shop": {}}, cli_path="/nonexistent")
    await check_failure(lambda ctx: claude.run_claude(ctx, "Go.", options=options), "claude-agent-sdk", "tools")
