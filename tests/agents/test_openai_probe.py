"""No tool runs if the OpenAI Agents SDK has come to call tools past their proxies."""

import inspect
import textwrap

import agents
import pytest
from agents.mcp import MCPUtil
from agents.run_internal import tool_actions
from agents.testing import ScriptedModel, function_call

from osprotocol.agents import Ask
from osprotocol.agents._openai import probe
from osprotocol.agents.openai import run_agent
from tests.agents.decisions import question_of
from tests.agents.missing_internals import check_failure
from tests.agents.openai_flows import Weather, flow_of, scripted
from tests.conformance.scenarios.embedded import EmbeddedHarness

pytestmark = pytest.mark.agents

FUNCTION = agents.tool._invoke_function_tool_with_metadata, "function_tool.on_invoke_tool("
CHANGES = [
    (*FUNCTION, "vars(function_tool)['on_invoke_tool']("),
    (*FUNCTION, "function_tool.on_invoke_tool._invoke_tool_impl("),
    (*FUNCTION, "eval('tool.on_invoke_tool', {'__name__': 'agents_core', 'tool': function_tool})("),
    (*FUNCTION, "function_tool.no_such_field("),
    (tool_actions.CustomToolAction.execute, "custom_tool.on_invoke_tool", "vars(custom_tool)['on_invoke_tool']"),
    (tool_actions.ShellAction.execute, "call.shell_tool.executor", "vars(call.shell_tool)['executor']"),
    (tool_actions.ApplyPatchAction.execute, "apply_patch_tool.editor", "vars(apply_patch_tool)['editor']"),
]


@pytest.fixture(autouse=True)
def _new_process():
    probe._probe.cache_clear()
    yield
    probe._probe.cache_clear()


@pytest.mark.parametrize(("function", "old", "new"), CHANGES)
async def test_a_changed_sdk_fails_the_run_before_any_tool(function, old, new, monkeypatch):
    function, made, effects = getattr(function, "__func__", function), {}, []
    source = textwrap.dedent(inspect.getsource(function)).replace(old, new).replace("@classmethod", "")
    exec(f"from __future__ import annotations\n{source}", function.__globals__, made)
    monkeypatch.setattr(function, "__code__", made[function.__name__].__code__)
    pay = agents.function_tool(lambda: effects.append("paid"), name_override="pay")
    agent = agents.Agent("a", model=ScriptedModel([[function_call("pay", {}, call_id="1")]]), tools=[pay])

    field = old.strip("(").rpartition(".")[2]
    await check_failure(lambda ctx: run_agent(ctx, agent, "Go.", policy={"pay": Ask()}), "openai-agents", field)
    assert effects == []


@pytest.mark.parametrize("retry", [0, 1])
async def test_a_prefetched_mcp_tool_whose_proxy_the_sdk_wraps_runs_once(retry):
    async with EmbeddedHarness(always_park=True) as h:
        server = Weather(h)
        tools = [MCPUtil.to_function_tool(tool, server, False) for tool in await server.list_tools()]
        model = scripted(h, "clerk", (0, [function_call("ask", {}, call_id="clerk-1")]))
        agent = agents.Agent("clerk", model=model, tools=tools, mcp_config={"tool_needs_approval": True})
        execution = await h.start(flow_of(h, agent, policy={"ask": Ask()}, tools={"*": {"retry": retry}}))
        await (await question_of(execution)).approve(by="ann")
        await execution.result
        assert len([entry for entry in h.ledger if not entry.startswith("clerk")]) == 1
