"""A policy covers the tools that a toolset hides from the model and calls itself, as code mode does."""

from dataclasses import replace

import pytest
from pydantic_ai import Agent
from pydantic_ai.capabilities import AbstractCapability
from pydantic_ai.messages import ToolCallPart
from pydantic_ai.models import test as scripted
from pydantic_ai.tool_manager import ToolManager
from pydantic_ai.toolsets import WrapperToolset

from osprotocol import testing, workflow
from osprotocol.agents import Allow, Ask
from osprotocol.agents.pydantic_ai import Durable

pytestmark = pytest.mark.agents


class Sandbox(WrapperToolset):
    async def get_tools(self, ctx):
        tool = (await self.wrapped.get_tools(ctx))["pay"]
        return {"run_code": replace(tool, tool_def=replace(tool.tool_def, name="run_code"))}

    async def call_tool(self, name, tool_args, ctx, tool):
        tools = await self.wrapped.get_tools(ctx)
        inner = ToolManager(self.wrapped, root_capability=ctx.tool_manager.root_capability, ctx=ctx, tools=tools)
        for amount in (1, 100):
            await inner.handle_call(ToolCallPart("pay", {"amount": amount}, f"{ctx.tool_call_id}__{amount}"))
        return "Done."


class CodeMode(AbstractCapability):
    def get_wrapper_toolset(self, toolset):
        return Sandbox(toolset)


@pytest.mark.parametrize(("verb", "expected"), [("approve", [1, 100]), ("reject", [1])])
async def test_people_decide_about_a_hidden_tool(verb, expected):
    paid = []

    def pay(amount: int) -> None:
        paid.append(amount)

    durable = Durable(lambda _, arguments: Ask() if arguments["amount"] == 100 else Allow())
    agent = Agent(scripted.TestModel(), name="coder", tools=[pay], capabilities=[CodeMode(), durable])

    @workflow(name="code-mode")
    async def flow(ctx):
        await ctx.host(agent.run("Go."))

    async with testing.connect(always_park=True):
        execution = await flow.start()
        await execution.attend(lambda request: getattr(request, verb)(by="ann"))
        await execution.result
    assert paid == expected
