"""For ``killing.py``: a guard that thaws blocks one payment, and `ToolRetryMiddleware` repeats an approved one."""

from langchain.agents import create_agent, middleware
from langchain_core.messages import AIMessage, ToolMessage

from osprotocol import connect, workflow
from osprotocol.agents import Ask
from osprotocol.agents.langchain import Durable
from tests.agents.killing import DATABASE, effect, effects
from tests.agents.langchain_model import Scripted, calls


def _script(turn, messages):
    if turn == 0:
        return calls(("c1", "pay", {"to": "eve"}), ("c2", "pay", {"to": "ann"}))
    return AIMessage(" | ".join(one.text for one in messages if isinstance(one, ToolMessage)))


async def pay(to: str) -> str:
    """Pay somebody."""
    effect(to)
    if len(effects()) == 1:
        raise TimeoutError("no reply")
    return "paid"


@middleware.wrap_tool_call
async def guard(request, handler):
    if request.tool_call["args"]["to"] == "eve" and not effects():
        return ToolMessage("Frozen.", tool_call_id=request.tool_call["id"])
    return await handler(request)


_layers = [guard, middleware.ToolRetryMiddleware(initial_delay=0), Durable({"pay": Ask()})]
agent = create_agent(Scripted(script=_script), [pay], middleware=_layers)


@workflow(name="guarded-clerk")
async def flow(ctx):
    return str((await ctx.host(agent.ainvoke({"messages": [("user", "Go.")]})))["messages"][-1].text)


async def main():
    async with connect(DATABASE):
        execution = await flow.with_options(key="one").start()
        await execution.attend(lambda request: request.approve())
        return await execution.result
