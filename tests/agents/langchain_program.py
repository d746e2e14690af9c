"""An agent of LangChain that looks something up, and makes two payments at the same time, which a person decides."""

from langchain.agents import create_agent
from langchain_core.messages import AIMessage, BaseMessage, ToolMessage
from langchain_core.tools import tool

from osprotocol import Context, Request, connect, workflow
from osprotocol.agents.langchain import Durable
from osprotocol.agents.policy import Allow, Ask
from tests.agents.killing import DATABASE, effect
from tests.agents.langchain_model import Scripted, calls

LABELS = ["model 0", "look_up", "model 1", "pay ann", "model 2"]
RESULT = ["order 7", "paid ann", "bob rejected the call. It was not executed. Reason: fraud"]


def _script(turn: int, messages: list[BaseMessage]) -> AIMessage:
    effect(f"model {turn}")
    if turn == 0:
        return calls(("c0", "look_up", {"order": 7}))
    if turn == 1:
        return calls(("c1", "pay", {"to": "ann"}), ("c2", "pay", {"to": "eve"}))
    return AIMessage(" | ".join(str(one.content) for one in messages if isinstance(one, ToolMessage)))


@tool
async def look_up(order: int) -> str:
    """Look up an order."""
    effect("look_up")
    return f"order {order}"


@tool
def pay(to: str) -> str:
    """Pay somebody."""
    effect(f"pay {to}")
    return f"paid {to}"


agent = create_agent(Scripted(script=_script), [look_up, pay], middleware=[Durable({"pay": Ask(), "*": Allow()})])


@workflow(name="clerk")
async def flow(ctx: Context, complaint: str) -> list[str]:
    state = await ctx.host(agent.ainvoke({"messages": [("user", complaint)]}))
    return str(state["messages"][-1].content).split(" | ")


async def decide(request: Request) -> None:
    """Approve payments to everybody but Eve."""
    if request.payload["arguments"]["to"] == "eve":
        await request.reject("fraud", by="bob")
    else:
        await request.approve(by="bob")


async def main() -> list[str]:
    async with connect(DATABASE):
        execution = await flow.with_options(key="one").start("It never came.")
        await execution.attend(decide)
        return await execution.result
