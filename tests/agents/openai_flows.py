"""A scripted model, a server of MCP and a workflow for agents of the OpenAI Agents SDK."""

from typing import Any

import mcp_types
from agents import Agent, set_tracing_disabled
from agents.mcp import MCPServer
from agents.testing import ModelCall, ModelStep, ScriptedModel, assistant_message

from osprotocol import Context, current_step
from osprotocol.agents.openai import run_agent
from tests.agents.openai_program import outputs
from tests.conformance.scenarios.harness import Harness

set_tracing_disabled(True)


def scripted(h: Harness, name: str, *turns: Any) -> ScriptedModel:
    """A model that calls tools, and then tells what they gave. Each request is noted in the ledger."""

    def answer(call: ModelCall) -> Any:
        items: Any = [] if isinstance(call.input, str) else call.input
        turn = sum(item.get("type") == "function_call_output" and item["call_id"].startswith(name) for item in items)
        h.ledger.append(f"{name} {turn}")
        found = next((one for first, one in turns if first == turn), None)
        return found or [assistant_message("|".join(outputs(call)) or "done")]

    return ScriptedModel([ModelStep.respond(answer)] * 20)


def flow_of(h: Harness, agent: Agent[Any], **options: Any) -> Any:
    """A workflow that runs an agent."""

    async def flow(ctx: Context) -> str:
        return str((await run_agent(ctx, agent, "Go.", **options)).final_output)

    return h.define(flow)


class Weather(MCPServer):
    """A server of MCP with one tool, which notes its calls in the ledger."""

    def __init__(self, h: Harness) -> None:
        super().__init__()
        self._h = h

    @property
    def name(self) -> str:
        return "weather"

    async def connect(self) -> None: ...

    async def cleanup(self) -> None: ...

    async def list_tools(self, run_context: Any = None, agent: Any = None) -> list[Any]:
        return [mcp_types.Tool(name="ask", input_schema={"type": "object", "properties": {}})]

    async def call_tool(self, tool_name: str, arguments: Any, meta: Any = None) -> Any:
        text = await self._h.note(f"weather {current_step().attempt}")
        return mcp_types.CallToolResult(content=[mcp_types.TextContent(type="text", text=text)])

    async def list_prompts(self) -> Any: ...

    async def get_prompt(self, name: str, arguments: Any = None) -> Any: ...
