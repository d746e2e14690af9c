"""An agent of the OpenAI Agents SDK that looks something up, and makes two payments at the same time."""

from typing import Any

from agents import Agent, function_tool, set_tracing_disabled
from agents.testing import ModelCall, ModelStep, ScriptedModel, assistant_message, function_call

from osprotocol import Context, Request, connect, workflow
from osprotocol.agents.openai import run_agent
from tests.agents.killing import DATABASE, effect

LABELS = ["look_up", "model 0", "model 1", "model 2", "pay ann"]
RESULT = ["order 7", "paid ann", "bob rejected the call. It was not executed. Reason: fraud"]
set_tracing_disabled(True)


def outputs(call: ModelCall) -> list[str]:
    """What the tools have given so far."""
    items: Any = [] if isinstance(call.input, str) else call.input
    return [str(item["output"]) for item in items if item.get("type") == "function_call_output"]


def _script(call: ModelCall) -> Any:
    turn = min(len(outputs(call)), 2)
    effect(f"model {turn}")
    if turn == 0:
        return [function_call("look_up", {"order": 7}, call_id="c0")]
    if turn == 1:
        return [function_call("pay", {"to": "ann"}, call_id="c1"), function_call("pay", {"to": "eve"}, call_id="c2")]
    return [assistant_message("|".join(outputs(call)))]


@function_tool
async def look_up(order: int) -> str:
    """Look up an order."""
    effect("look_up")
    return f"order {order}"


@function_tool(needs_approval=True)
async def pay(to: str) -> str:
    """Pay somebody."""
    effect(f"pay {to}")
    return f"paid {to}"


agent = Agent(name="clerk", model=ScriptedModel([ModelStep.respond(_script)] * 9), tools=[look_up, pay])


@workflow(name="clerk.openai")
async def clerk(ctx: Context, complaint: str) -> list[str]:
    result = await run_agent(ctx, agent, complaint)
    return str(result.final_output).split("|")


async def decide(request: Request) -> None:
    """Approve payments to everybody but Eve."""
    if request.payload["arguments"]["to"] == "eve":
        await request.reject("fraud", by="bob")
    else:
        await request.approve(by="bob")


async def main() -> list[str]:
    async with connect(DATABASE):
        execution = await clerk.with_options(key="one").start("It never came.")
        await execution.attend(decide)
        return await execution.result
