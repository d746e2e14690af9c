"""An agent with one tool and one guard, which a test writes once for all frameworks."""

from collections.abc import Callable
from dataclasses import dataclass, field, replace

import agents
import pydantic_ai
from langchain.agents import create_agent, middleware
from langchain_core.messages import ToolMessage
from langchain_openai import ChatOpenAI
from openai import AsyncOpenAI
from pydantic_ai.capabilities import AbstractCapability

from osprotocol import current_step
from osprotocol.agents import Allow, Ask
from osprotocol.agents import langchain as for_langchain
from osprotocol.agents import pydantic_ai as for_pydantic_ai
from osprotocol.agents.openai import run_agent
from tests.agents.suite.scripts import call


async def _let_through(desk, go):
    return await go()


@dataclass
class Desk:
    """The agent's code, and the world outside its run.

    Attributes:
        guard: gets the desk and a function that makes a try. It returns what that returned, or a text.
        outcome: gets the desk, and ends the tool.
        delegates: the guarded tool runs another agent, which pays.
        answers: how many requests people have answered.
        effects: the amounts paid, each with its idempotency key.
        events: the types of those of the run, once it has ended.
    """

    guard: Callable = _let_through
    outcome: Callable = lambda desk: "paid"
    rule: object = field(default_factory=Ask)
    settings: dict = field(default_factory=dict)
    delegates: bool = False
    ids: tuple = ("c1",)
    answers: int = 0
    retries: int = 0
    effects: list = field(default_factory=list)
    events: list = field(default_factory=list)

    async def pay(self, amount: int):
        """Pay an amount."""
        self.effects.append((amount, current_step().idempotency_key))
        return self.outcome(self)

    def script(self, prompt):
        calls = [replace(call(prompt.tools[0], amount=7), id=one) for one in self.ids]
        return " | ".join(prompt.results)[:200] if prompt.results else calls

    @property
    def options(self):
        return {"policy": {"pay": self.rule, "*": Allow()}, "tools": {"pay": self.settings}}

    def tool(self, run, ctx, is_inner):
        async def task(amount: int):
            """Let another agent pay."""
            return await run(ctx, self, is_inner=True)

        return task if self.delegates and not is_inner else self.pay


async def with_langchain(ctx, desk, is_inner=False):
    @middleware.wrap_tool_call
    async def guard(request, handler):
        def go(**changes):
            return handler(
                request.override(tool_call=request.tool_call | {"args": request.tool_call["args"] | changes})
            )

        answer = await desk.guard(desk, go)
        return ToolMessage(answer, tool_call_id=request.tool_call["id"]) if isinstance(answer, str) else answer

    layers = [*([] if is_inner else [guard]), for_langchain.Durable(**desk.options)]
    agent = create_agent(ChatOpenAI(model="first"), [desk.tool(with_langchain, ctx, is_inner)], middleware=layers)
    return str((await agent.ainvoke({"messages": [("user", "Go.")]}))["messages"][-1].text)


async def with_pydantic_ai(ctx, desk, is_inner=False):
    class Guard(AbstractCapability):
        async def wrap_tool_execute(self, ctx, *, call, tool_def, args, handler):
            return await desk.guard(desk, lambda **changes: handler(args | changes))

    layers = [*([] if is_inner else [Guard()]), for_pydantic_ai.Durable(**desk.options)]
    tool = desk.tool(with_pydantic_ai, ctx, is_inner)
    tools = [tool if tool == desk.pay else pydantic_ai.Tool(tool, durable=False)]
    async with pydantic_ai.Agent("openai-chat:first", name="clerk", tools=tools, capabilities=layers) as agent:
        return (await agent.run("Go.")).output


async def with_openai(ctx, desk):
    async def allow():
        return agents.ToolGuardrailFunctionOutput.allow()

    @agents.tool_input_guardrail
    async def guard(data):
        answer = await desk.guard(desk, allow)
        return agents.ToolGuardrailFunctionOutput.reject_content(answer) if isinstance(answer, str) else answer

    async with AsyncOpenAI() as client:
        model = agents.OpenAIChatCompletionsModel("first", client)
        tool = agents.function_tool(desk.pay, failure_error_function=None)
        if desk.delegates:
            inner = agents.Agent("payer", model=model, tools=[tool])
            tool = inner.as_tool("task", "Let another agent pay.", parameters=_Amount)
        tool.tool_input_guardrails = [guard]
        agent = agents.Agent("clerk", model=model, tools=[tool])
        return (await run_agent(ctx, agent, "Go.", **desk.options)).final_output


@dataclass
class _Amount:
    amount: int


ADAPTERS = {"openai": with_openai, "pydantic-ai": with_pydantic_ai, "langchain": with_langchain}
