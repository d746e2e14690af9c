"""Who answers an interrupt, until when, and for which question the answer counts."""

import asyncio
from itertools import count

import pytest
from langchain.agents.middleware import HumanInTheLoopMiddleware
from langgraph.checkpoint.memory import InMemorySaver
from langgraph.graph import START, MessagesState, StateGraph
from langgraph.prebuilt import ToolNode
from langgraph.types import Send, interrupt

from osprotocol import current_context, testing
from osprotocol.errors import OSProtocolError, RunFailedError
from tests.agents.langchain_model import calls
from tests.agents.langgraph_flows import GO, IN_STEPS, REPLAYED, agent_with, flow_of, says
from tests.agents.suite.langgraph_programs import THREAD, Log, chain

pytestmark = pytest.mark.agents


async def echo(execution):
    """Answers each question with its text, and returns the texts."""
    shown = []

    def answer(request):
        shown.append(request.prompt)
        return request.respond(request.prompt, by="ann")

    await execution.attend(answer)
    return shown


@pytest.mark.parametrize("place", IN_STEPS)
async def test_a_changed_question_is_asked_again(place):
    drafts, got = iter(["10%"]), []

    def code(state):
        got.append([interrupt("Who?"), interrupt(next(drafts, "90%")), *map(interrupt, ["More?"] * 3)])

    async with testing.connect(always_park=True):
        execution = await IN_STEPS[place](code).start()
        assert await echo(execution) == ["Who?", "10%", "90%", *["More?"] * 3]
        assert any("asked another question" in one.message for one in await execution.read_logs())
    assert got == [["Who?", "90%", *["More?"] * 3]]


@pytest.mark.parametrize("place", REPLAYED)
async def test_a_changed_question_outside_of_steps_is_asked_again(place):
    executions, got = [], []

    def code(state):
        executions.append(current_context())
        got.append(interrupt("10%" if executions.count(current_context()) == 1 else "90%"))

    async with testing.connect(always_park=True):
        assert await echo(await REPLAYED[place](code).start()) == ["10%", "90%"]
    assert got == ["90%"]


@pytest.mark.parametrize("place", ["node", "graph in a node", "tool"])
async def test_a_question_that_always_changes_fails_the_run_until_the_code_is_repaired(place):
    drafts, got = count(), []

    def code(state):
        got.append(interrupt(f"Draft {next(drafts, 'final')}"))

    async with testing.connect(always_park=True):
        execution = await IN_STEPS[place](code).start()
        assert len(await echo(execution)) == 3
        with pytest.raises(RunFailedError, match="asks another question each time"):
            await execution.result
        drafts = iter(())
        shown = await echo(retried := await execution.retry())
        await retried.result
    assert shown == got == ["Draft final"]


@pytest.mark.parametrize("question", ["Refund {}?", "Sure?"])
async def test_parallel_tools_keep_their_own_answers_in_whatever_order_they_ask(question):
    got, turns, numbers = set(), count(), count()

    async def refund(order: int) -> None:
        """Refund."""
        for _ in range(next(turns) * 5 % 7 * 20):
            await asyncio.sleep(0)
        got.add((order, *interrupt(question.format(order))))

    given = {"messages": [calls(*((str(order), "refund", {"order": order}) for order in range(5)))]}
    async with testing.connect(always_park=True):
        execution = await flow_of(chain(MessagesState, ToolNode([refund])), given).start()
        await execution.attend(lambda request: request.respond([request.prompt, next(numbers)], by="ann"))
        assert not await execution.read_logs()
    assert [one[:2] for one in sorted(got)] == [(order, question.format(order)) for order in range(5)]
    assert next(numbers) == 5


def asking(kind, effects, **options):
    def pay(state):
        effects.append(kind != "interrupt" or interrupt("Sure?"))

    if kind == "middleware":
        return flow_of(agent_with(pay, HumanInTheLoopMiddleware({"offer": True})), GO, **options)
    return flow_of(chain(Log, pay, interrupt_before=["pay"] * (kind == "breakpoint")), **options)


@pytest.mark.parametrize("kind", ["interrupt", "breakpoint", "middleware"])
async def test_only_the_approvers_may_answer(kind):
    async def answer(request):
        reply = request.respond if kind == "interrupt" else request.approve
        with pytest.raises(OSProtocolError, match="bob"):
            await reply("yes", by="bob")
        await reply("yes", by="ann")

    async with testing.connect():
        await (await asking(kind, effects := [], approvers=["ann"]).start()).attend(answer)
    assert len(effects) == 1


async def expire(client, execution):
    async for event in execution.events():
        if event.type == "run.parked":
            await client.clock.advance(61)
    return await execution.result


@pytest.mark.parametrize("kind", ["breakpoint", "middleware"])
async def test_an_expired_approval_counts_as_rejected(kind):
    async with testing.connect(always_park=True) as client:
        await expire(client, await asking(kind, effects := [], timeout=60).start())
    assert effects == []


@pytest.mark.parametrize("saver", [lambda: None, InMemorySaver])
async def test_expired_interrupts_fail_the_run_and_a_retry_asks_again(saver):
    builder = StateGraph(Log).add_node("ask", lambda text: {"log": [interrupt(text)]})
    builder.add_conditional_edges(START, lambda _: [Send("ask", "a"), Send("ask", "b")])
    async with testing.connect(always_park=True) as client:
        execution = await flow_of(builder.compile(saver()), config=THREAD, timeout=60).start()
        with pytest.raises(RunFailedError, match="InputExpiredError"):
            await expire(client, execution)
        assert sorted(await echo(retried := await execution.retry())) == ["a", "b"]
        assert await retried.result == "{'log': ['a', 'b']}"


@pytest.mark.parametrize("saver", [lambda: None, InMemorySaver])
async def test_a_fork_asks_again_after_a_wrong_answer(saver):
    graph = chain(Log, ("a", says("a")), ("ask", lambda _: {"log": [int(interrupt("7"))]}), checkpointer=saver())
    async with testing.connect():
        execution = await flow_of(graph, config=THREAD).start()
        await execution.attend(lambda request: request.respond("yes", by="ann"))
        await echo(forked := await execution.fork("a"))
        assert await forked.result == "{'log': ['a', 7]}"
