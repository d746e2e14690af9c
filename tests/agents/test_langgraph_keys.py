"""Each tool call has its own idempotency key, which stays the same when its node runs again."""

import asyncio
import json
import subprocess
import sys
from pathlib import Path
from uuid import uuid4

import pytest
from langchain.agents import create_agent
from langchain_core.messages import AIMessage
from langchain_core.tools import tool
from langgraph.func import entrypoint, task
from langgraph.graph import END, START, StateGraph
from langgraph.prebuilt import ToolNode
from langgraph.types import Command, RetryPolicy, Send, interrupt

from osprotocol import current_step, testing, workflow
from osprotocol.agents.langchain import Durable
from tests.agents.langchain_model import Scripted, calls
from tests.agents.langgraph_flows import finish, flow_of, yes
from tests.agents.suite.langgraph_programs import Log, chain
from tests.patience import PATIENCE_S
from tests.releases.catalog import ROOT, environment_of, is_in_history, shared_checkout

pytestmark = pytest.mark.agents
ORDERS = [7, 7, 8]


class Bank(dict):
    """Ignores a key that it has seen."""

    def pay(self, order: int) -> str:
        """Pay."""
        self.setdefault(current_step().idempotency_key, order)
        return "ok"

    @property
    def paid(self):
        return sorted(self.values())


def asks_for(orders, id=None):
    return calls(*((uuid4().hex if id is None else id, "pay", {"order": order}) for order in orders))


def in_turn(turn, messages):
    return asks_for([ORDERS[turn]]) if turn < len(ORDERS) else AIMessage("done")


async def one_by_one(pay):
    for order in ORDERS:
        await pay.ainvoke({"order": order})


WAYS = {
    "new ids": lambda pay: ToolNode([pay]).ainvoke([asks_for(ORDERS)]),
    "one id, in threads": lambda pay: asyncio.to_thread(ToolNode([pay]).invoke, [asks_for(ORDERS, "same")]),
    "no ids": one_by_one,
    "sync loop": lambda pay: asyncio.to_thread(lambda: [pay.invoke(one) for one in asks_for(ORDERS).tool_calls]),
    "inner agent": lambda pay: create_agent(Scripted(script=in_turn), [pay]).ainvoke({"messages": "Go."}),
    "tasks": lambda pay: asyncio.gather(*map(task(name="pay")(lambda order: pay.func(order)), ORDERS)),
}


@pytest.mark.parametrize("event", ["kill", "retry", "policy", "interrupt"])
@pytest.mark.parametrize("way", WAYS)
async def test_each_call_is_paid_once_although_its_node_runs_again(way, event):
    bank, keys, has_paid = Bank(), [], asyncio.Event()

    async def node(state):
        await WAYS[way](tool(bank.pay))
        keys.append(current_step().idempotency_key)
        has_paid.set()
        if event == "interrupt":
            interrupt("Sure?")
        elif len(keys) == 1:
            await asyncio.Event().wait() if event == "kill" else None
            raise ConnectionError

    policy = RetryPolicy(initial_interval=100) if event == "policy" else None
    graph = StateGraph(Log).add_node(node, retry_policy=policy).add_edge(START, "node").compile()
    async with testing.connect(always_park=True) as client:
        execution = await flow_of(graph).start()
        if event == "kill":
            await has_paid.wait()
            await client.crash()
            async with testing.connect(beside=client) as second:
                await (await second.get(execution.id)).result
        else:
            await execution.attend(yes)
            await (await execution.retry() if event == "retry" else execution).result
    assert (bank.paid, keys) == (ORDERS, [keys[0]] * 2)
    assert keys[0] not in bank


def as_sends(node):
    builder = StateGraph(Log).add_node("inner", chain(Log, node))
    return builder.add_conditional_edges(START, lambda _: [Send("inner", {}), Send("inner", {})]).compile()


def as_loop(node):
    def again(state):
        node(state)
        return Command(update={"log": [1]}, goto=END if state["log"] else "again")

    return chain(Log, again)


def as_tasks(node):
    @entrypoint()
    async def main(given):
        await asyncio.gather(task(node)({}), task(node)({}))

    return main


def as_called_graphs(node):
    @entrypoint()
    async def main(given):
        await asyncio.gather(chain(Log, node).ainvoke({}), chain(Log, node).ainvoke({}))

    return main


@pytest.mark.parametrize("twice", [as_sends, as_loop, as_tasks, as_called_graphs])
async def test_each_visit_of_a_node_has_one_key(twice):
    bank = Bank()

    def node(state):
        for question in ("Sure?", "Really?"):
            bank.pay(7)
            interrupt(question)

    await finish(flow_of(twice(node)))
    assert bank.paid == [7, 7]


@pytest.mark.parametrize("is_hosted", [False, True], ids=["in a node", "with Durable"])
async def test_the_tools_of_an_agent_keep_their_keys_across_their_interrupts(is_hosted):
    bank = Bank()

    def pay(order: int) -> str:
        """Pay."""
        return f"{bank.pay(order)} {interrupt('Sure?')} {bank.pay(order)}"

    agent = create_agent(Scripted(script=in_turn), [pay], middleware=[Durable()] * is_hosted)

    async def ask(state):
        await agent.ainvoke({"messages": "Go."})

    @workflow(name="paying-agent")
    async def hosted(ctx):
        await ctx.host(ask({}))

    await finish(hosted if is_hosted else flow_of(chain(Log, ask)))
    assert bank.paid == ORDERS


async def test_a_call_that_repeats_a_failed_one_has_its_key():
    keys = []

    @tool
    def pay() -> None:
        """Pay."""
        keys.append(current_step().idempotency_key)
        if len(keys) == 1:
            raise ConnectionError

    await finish(flow_of(chain(Log, ("node", lambda _: pay.with_retry(wait_exponential_jitter=False).invoke({})))))
    assert keys == [keys[0]] * 2


async def test_an_interrupt_in_a_node_that_runs_at_most_once_warns():
    logs = await finish(flow_of(chain(Log, ("pay", lambda _: {"log": [interrupt("Sure?")]})), at_most_once=["pay"]))
    assert ["before an interrupt() is repeated" in one for one in logs] == [True]


@pytest.mark.parametrize(("orders", "uses_key", "warnings"), [(ORDERS, False, 1), (ORDERS, True, 1), ([7], False, 0)])
async def test_a_finished_tool_that_the_function_of_a_node_calls_again_warns(orders, uses_key, warnings):
    @tool
    async def pay(order: int) -> str:
        """Pay."""
        interrupt(f"Pay {order}?")
        interrupt("Sure?")
        return current_step().idempotency_key if uses_key else "ok"

    async def node(state):
        await ToolNode([pay]).ainvoke([asks_for(orders)])

    logs = await finish(flow_of(chain(Log, node)))
    assert ["had finished, but runs again" in one for one in logs] == [True] * warnings


@pytest.mark.skipif(not is_in_history("762eaf45"), reason="git lacks the release")
def test_runs_of_0_2_0_keep_their_keys_and_their_later_nodes_get_one_for_each_call(tmp_path):
    for checkout, stage in ((shared_checkout("762eaf45"), "begin"), (ROOT, "finish")):
        done = subprocess.run(
            [sys.executable, "-P", Path(__file__).with_name("langgraph_old_runs.py"), stage],
            cwd=tmp_path, env=environment_of(checkout), capture_output=True, text=True, check=False, timeout=PATIENCE_S,
        )  # fmt: skip
        assert done.returncode == 0, done.stderr
    paid = dict(map(json.loads, (tmp_path / "bank").read_text().splitlines()))
    names = ["fails", "is killed", "waits", "answered, fails", "answered, is killed", "answered, waits"]
    assert sorted(paid.values()) == sorted([name, order] for name in names for order in (1, 2, 3))
