"""Workflows around graphs, the places in a graph where code can interrupt, and answers that finish a run."""

import asyncio
from concurrent.futures import ThreadPoolExecutor, wait

from langchain.agents import create_agent
from langchain.agents.middleware import before_agent
from langchain_core.messages import AIMessage
from langgraph.checkpoint.memory import InMemorySaver
from langgraph.func import entrypoint, task
from langgraph.types import Command

from osprotocol import testing, workflow
from osprotocol.agents.langchain import Durable
from osprotocol.agents.langgraph import run_graph
from tests.agents.langchain_model import Scripted, calls
from tests.agents.suite.langgraph_programs import THREAD, Log, chain


def flow_of(graph, given=None, budget=None, **options):
    @workflow(name="graph", budget=budget)
    async def flow(ctx):
        return repr(await run_graph(ctx, graph, given or {}, **options))

    return flow


def says(text):
    return lambda _: {"log": [text]}


GO = {"messages": "Go."}


def agent_with(code, *middleware, **options):
    def offer() -> None:
        """Offer."""
        code({})

    model = Scripted(script=lambda turn, _: AIMessage("done") if turn else calls(("a", "offer", {})))
    return create_agent(model, [offer], middleware=middleware, **options)


def hosted(agent, config=None):
    @workflow(name="asking-agent")
    async def flow(ctx):
        output = await ctx.host(agent.ainvoke(GO, config))
        while asked := output.get("__interrupt__"):
            output = await ctx.host(agent.ainvoke(Command(resume=await ctx.wait_for_input(asked[0].value)), config))

    return flow


IN_STEPS = {
    "node": lambda code: flow_of(chain(Log, code)),
    "node with a checkpointer": lambda code: flow_of(chain(Log, code, checkpointer=InMemorySaver()), config=THREAD),
    "subgraph": lambda code: flow_of(chain(Log, ("inner", chain(Log, code)))),
    "graph in a node": lambda code: flow_of(chain(Log, ("outer", lambda _: chain(Log, code).invoke({})))),
    "task": lambda code: flow_of(entrypoint()(lambda _: task(code)({}).result())),
    "tool": lambda code: hosted(agent_with(code, Durable())),
    "tool with a checkpointer": lambda code: hosted(agent_with(code, Durable(), checkpointer=InMemorySaver()), THREAD),
}
REPLAYED = {
    "entrypoint": lambda code: flow_of(entrypoint()(code)),
    "middleware": lambda code: hosted(agent_with(len, before_agent(lambda state, _: code(state)), Durable())),
}


def yes(request):
    return request.respond(True, by="ann")


async def finish(flow):
    async with testing.connect(always_park=True):
        execution = await flow.start()
        await execution.attend(yes)
        await execution.result
        return [one.message for one in await execution.read_logs()]


def end_threads_before_they_are_awaited():
    """That happens on a busy machine. Such an await does not yield, so it overtakes what the thread has queued."""

    class Executor(ThreadPoolExecutor):
        def submit(self, *args):
            wait([future := super().submit(*args)])
            return future

    asyncio.get_running_loop().set_default_executor(Executor())
