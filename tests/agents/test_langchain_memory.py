"""Checkpointers and stores of LangChain agents in workflows, beside other users of them."""

import pytest
from langchain.agents import create_agent
from langchain.agents.middleware import before_model
from langchain_core.messages import AIMessage, ToolMessage
from langgraph.checkpoint.memory import InMemorySaver
from langgraph.store.memory import InMemoryStore

from osprotocol import testing, workflow
from osprotocol.agents import Ask
from osprotocol.agents.langchain import Durable
from tests.agents.langchain_model import Scripted, calls

pytestmark = pytest.mark.agents
THREAD = {"configurable": {"thread_id": "chat"}}


def pay() -> str:
    """Pay."""
    return "paid"


def script(turn, messages):
    if messages[-1].text == "Pay.":
        return calls(("c0", "pay", {}))
    return AIMessage("Done." if isinstance(messages[-1], ToolMessage) else f"{len(messages)} messages")


def agent_with(*before, **options):
    return create_agent(Scripted(script=script), [pay], middleware=[*before, Durable({"pay": Ask()})], **options)


async def say(agent, text):
    return texts(await agent.ainvoke({"messages": [("user", text)]}, THREAD))


def texts(state):
    return [one.text for one in state["messages"]]


async def run(code, meanwhile=None):
    """Run hosted code with a replay at its end. `meanwhile` is awaited while the first request is open."""

    @workflow(name="chat")
    async def flow(ctx):
        found = await ctx.host(code())
        await ctx.wait_for_approval("Once more?")
        return found

    async def decide(request):
        if pending:
            await pending.pop()()
        await request.approve(by="ann")

    pending = [meanwhile] if meanwhile else []
    async with testing.connect(always_park=True):
        execution = await flow.start()
        await execution.attend(decide)
        return await execution.result


async def test_a_later_run_remembers_an_earlier_one():
    agent = agent_with(checkpointer=InMemorySaver())
    await run(lambda: say(agent, "Pay."))
    assert await run(lambda: say(agent, "Hi.")) == ["Pay.", "", "paid", "Done.", "Hi.", "5 messages"]


async def test_a_replay_leaves_a_later_turn_in_the_thread():
    agent = agent_with(checkpointer=InMemorySaver())
    assert await run(lambda: say(agent, "Hi."), lambda: say(agent, "Later.")) == ["Hi.", "1 messages"]
    assert texts(agent.get_state(THREAD).values) == ["Hi.", "1 messages", "Later.", "3 messages"]


async def test_a_waiting_agent_continues_from_where_it_began():
    agent = agent_with(checkpointer=InMemorySaver())
    await say(agent, "Hi.")
    found = await run(lambda: say(agent, "Pay."), lambda: say(agent, "Meanwhile."))
    assert found == texts(agent.get_state(THREAD).values) == ["Hi.", "1 messages", "Pay.", "", "paid", "Done."]


async def test_a_replay_does_not_write_a_deleted_thread():
    agent = agent_with(checkpointer=InMemorySaver())
    await run(lambda: say(agent, "Hi."), lambda: agent.checkpointer.adelete_thread("chat"))
    assert agent.get_state(THREAD).values == {}


async def test_an_emptied_checkpointer_gets_the_turns_of_earlier_runs_back():
    agents = [agent_with(checkpointer=InMemorySaver())]
    await say(agents[0], "Hi.")

    async def restart():
        agents.append(agent_with(checkpointer=InMemorySaver()))

    await run(lambda: say(agents[-1], "Pay."), restart)
    assert texts(agents[1].get_state(THREAD).values) == ["Hi.", "1 messages", "Pay.", "", "paid", "Done."]


async def test_a_stream_that_is_left_early_is_in_the_thread():
    agent = agent_with(checkpointer=InMemorySaver())

    async def talk():
        async for _ in agent.astream({"messages": [("user", "Hi.")]}, THREAD):
            break
        return texts((await agent.aget_state(THREAD)).values)

    assert (await run(talk))[0] == "Hi."
    assert texts(agent.get_state(THREAD).values).count("Hi.") == 1


async def test_middleware_reads_on_replay_what_it_read_from_the_store():
    @before_model(can_jump_to=["end"])
    async def closed(state, runtime):
        if await runtime.store.aget(("shop",), "closed"):
            return {"jump_to": "end"}
        await runtime.store.aput(("shop",), "visited", {"by": "agent"})
        return None

    store = InMemoryStore()

    async def close():
        store.put(("shop",), "closed", {})
        store.put(("shop",), "visited", {"by": "owner"})

    assert await run(lambda: say(agent_with(closed, store=store), "Hi."), close) == ["Hi.", "1 messages"]
    assert store.get(("shop",), "visited").value == {"by": "owner"}


async def test_the_agent_and_its_config_stay_as_they_are():
    agent = agent_with(checkpointer=InMemorySaver(), store=InMemoryStore())
    before = dict(vars(agent))
    await run(lambda: say(agent, "Pay."))
    assert vars(agent) == before
    assert THREAD["configurable"] == {"thread_id": "chat"}
