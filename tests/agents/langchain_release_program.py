"""Runs of LangChain agents that a release parks (``park``), and that today's code finishes (``finish``)."""

import asyncio
import json
import sys

from deepagents import create_deep_agent
from langchain.agents import create_agent
from langchain.agents.middleware import HumanInTheLoopMiddleware, before_model
from langchain_core.language_models import BaseChatModel
from langchain_core.messages import AIMessage, AIMessageChunk, ToolMessage
from langchain_core.outputs import ChatGeneration, ChatGenerationChunk, ChatResult
from langgraph.checkpoint.memory import InMemorySaver
from langgraph.store.memory import InMemoryStore

from osprotocol import connect, workflow
from osprotocol.agents import Allow, Ask
from osprotocol.agents.langchain import Durable, durable_model


class Model(BaseChatModel):
    """Makes its calls one after another, and then repeats their results."""

    calls: list[tuple[str, dict]]

    @property
    def _llm_type(self):
        return "scripted"

    def bind_tools(self, tools, **options):
        return self

    def _generate(self, messages, *args, **options):
        results = [one.text for one in messages if isinstance(one, ToolMessage)]
        calls = [{"name": name, "args": given, "id": f"c{len(results)}"} for name, given in self.calls[len(results) :]]
        answer = AIMessage("", tool_calls=calls[:1]) if calls else AIMessage("|".join(results))
        return ChatResult(generations=[ChatGeneration(message=answer)])

    async def _astream(self, messages, *args, **options):
        yield ChatGenerationChunk(message=AIMessageChunk("draft"))


def pay(amount: int) -> str:
    """Pay."""
    with open("effects", "a", encoding="utf-8") as file:
        file.write(f"{amount}\n")
    return f"paid {amount}"


def look_up() -> str:
    """Look up."""
    return "found"


@before_model
async def note(state, runtime):
    await runtime.store.aput(("notes",), "last", {"messages": len(state["messages"])})


def agent_of(*calls, before=(), **options):
    return create_agent(Model(calls=calls), [pay, look_up], middleware=[*before, DURABLE], name="clerk", **options)


DURABLE = Durable({"pay": Ask(), "*": Allow()})
FILES = [("write_file", {"file_path": "/a", "content": "tea"}), ("pay", {"amount": 6}), ("ls", {"path": "/"})]
AGENTS = {
    "plain": agent_of(("look_up", {}), ("pay", {"amount": 1})),
    "slip": agent_of(("pay", {"amount": "2"}), ("pay", {"amount": 2})),
    "thread": agent_of(("pay", {"amount": 3}), checkpointer=InMemorySaver()),
    "store": agent_of(("pay", {"amount": 4}), before=[note], store=InMemoryStore()),
    "stream": agent_of(("pay", {"amount": 5})),
    "files": create_deep_agent(durable_model(Model(calls=FILES)), [pay], middleware=[DURABLE]),
    "interrupt": agent_of(("look_up", {}), before=[HumanInTheLoopMiddleware({"look_up": True})]),
}


async def draft():
    model = durable_model(Model(calls=[]))
    assert [one.text async for one in model.astream("Go.")] == ["draft", ""]
    await model.agenerate([[AIMessage("Go.")]])


async def work(name):
    if name == "stream":
        await draft()
    config = {"configurable": {"thread_id": "chat"}} if name == "thread" else None
    state = await AGENTS[name].ainvoke({"messages": [("user", "Go.")]}, config)
    return "stopped" if "__interrupt__" in state else state["messages"][-1].text


@workflow(name="agent")
async def flow(ctx, name: str) -> str:
    if name == "stream":
        await ctx.host(draft())
    output = await ctx.host(work(name))
    await ctx.wait_for_approval("Go on?")
    return output


async def run(name, is_parked):
    execution = await flow.with_options(key=name).start(name)
    if is_parked:
        return await anext(event.type async for event in execution.events() if event.type == "run.parked")
    await execution.attend(lambda request: request.approve(by="ann"))
    return await execution.result


async def main(is_parked):
    async with connect("runs.db"):
        results = await asyncio.gather(*(run(name, is_parked) for name in AGENTS))
    json.dump(dict(zip(AGENTS, results, strict=True)), sys.stdout)


if __name__ == "__main__":
    asyncio.run(main(sys.argv[1] == "park"))
