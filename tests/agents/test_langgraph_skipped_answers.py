"""A graph whose node no longer asks a question that a person has answered."""

import pytest
from langgraph.graph import END, START, StateGraph
from langgraph.types import Command, interrupt

from osprotocol import Context, current_step, testing, workflow
from osprotocol.agents.langgraph import run_graph
from tests.agents.decisions import question_of
from tests.agents.langgraph_flows import end_threads_before_they_are_awaited

pytestmark = pytest.mark.agents


class Shop:
    def __init__(self, pays_in):
        self.asks, self.paid = True, []

        def pay(state):
            self.paid.append(current_step().idempotency_key)

        def review(state):
            if self.asks and not interrupt("Pay?"):
                return Command(goto=END)
            return pay(state) if pays_in == "review" else Command(goto="pay")

        self.graph = StateGraph(dict).add_node(review).add_node(pay).add_edge(START, "review").compile()

    def deploy(self, version):
        @workflow(name="graph-shop", version=version)
        async def flow(ctx: Context) -> None:
            await run_graph(ctx, self.graph, {})

        return flow

    async def answered(self, answer, version):
        execution = await self.deploy("1").start()
        request = await question_of(execution)
        self.asks = False
        self.deploy(version)
        await request.respond(answer)
        return execution


@pytest.mark.parametrize("pays_in", ["review", "pay"])
@pytest.mark.parametrize(("answer", "version"), [(False, "1"), (False, "2"), (True, "2")])
async def test_nothing_is_paid_until_an_operator_accepts(pays_in, answer, version):
    shop = Shop(pays_in)
    async with testing.connect(always_park=True):
        execution = await shop.answered(answer, version)
        request = await question_of(execution)
        assert (request.kind, shop.paid) == ("attention", [])
        await request.respond("accept")
        assert (await question_of(execution), len(shop.paid)) == (None, 1)


async def test_an_operator_can_accept_even_if_the_thread_of_the_node_ends_before_the_loop_awaits_it():
    shop = Shop("review")
    async with testing.connect(always_park=True):
        end_threads_before_they_are_awaited()
        execution = await shop.answered(False, "1")
        await (await question_of(execution)).respond("accept")
        assert (await question_of(execution), len(shop.paid)) == (None, 1)


async def test_the_restored_question_gets_its_answer():
    shop = Shop("review")
    async with testing.connect(always_park=True):
        execution = await shop.answered(False, "1")
        request = await question_of(execution)
        shop.asks = True
        await request.respond("retry")
        assert (await execution.wait(), shop.paid) == ("completed", [])


async def test_unchanged_code_may_ask_only_until_something_is_repaired():
    shop = Shop("pay")
    async with testing.connect(always_park=True):
        execution = await shop.answered("I have signed in.", "1")
        assert (await question_of(execution), len(shop.paid)) == (None, 1)
