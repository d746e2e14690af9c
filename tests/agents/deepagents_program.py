"""A deep agent that writes a file and lets a subagent make a payment, both at the same time."""

from deepagents import create_deep_agent
from deepagents.middleware.subagents import GENERAL_PURPOSE_SUBAGENT
from langchain_core.messages import AIMessage, BaseMessage, HumanMessage
from langchain_core.tools import tool

from osprotocol import Context, connect, workflow
from osprotocol.agents.langchain import Durable, durable_model
from osprotocol.agents.policy import Allow, Ask
from tests.agents.killing import DATABASE, effect
from tests.agents.langchain_model import Scripted, calls
from tests.agents.langchain_program import decide

LABELS = ["main 0", "main 1", "main 2", "sub 0", "pay ann", "sub 1"]
RESULT = ["True", "The payment was made.", "call Ann"]


def _script(turn: int, messages: list[BaseMessage]) -> AIMessage:
    is_sub = any(isinstance(message, HumanMessage) and message.text == "Pay Ann." for message in messages)
    effect(f"{'sub' if is_sub else 'main'} {turn}")
    if is_sub:
        return calls(("s0", "pay", {"to": "ann"})) if turn == 0 else AIMessage("The payment was made.")
    if turn == 0:
        task = {"description": "Pay Ann.", "subagent_type": "general-purpose"}
        return calls(("c0", "write_file", {"file_path": "/todo", "content": "call Ann"}), ("c1", "task", task))
    if turn == 1:
        return calls(("c2", "read_file", {"file_path": "/todo"}))
    return AIMessage(f"{'call Ann' in messages[-1].text} | {messages[-3].content}")


@tool
async def pay(to: str) -> str:
    """Pay somebody."""
    effect(f"pay {to}")
    return f"paid {to}"


durable = Durable({"pay": Ask(), "*": Allow()})
agent = create_deep_agent(
    durable_model(Scripted(script=_script)),
    [pay],
    middleware=[durable],
    subagents=[{**GENERAL_PURPOSE_SUBAGENT, "middleware": [durable]}],
)


@workflow(name="assistant")
async def flow(ctx: Context, prompt: str) -> list[str]:
    state = await ctx.host(agent.ainvoke({"messages": [("user", prompt)]}))
    return [*str(state["messages"][-1].content).split(" | "), state["files"]["/todo"]["content"]]


async def main() -> list[str]:
    async with connect(DATABASE):
        execution = await flow.with_options(key="one").start("Help.")
        await execution.attend(decide)
        return await execution.result
