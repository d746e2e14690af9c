"""Agents that wait for an approval which 0.4.0 did not ask for: under a pattern, or as the node of a graph."""

from langgraph.graph import MessagesState

from osprotocol import Context, workflow
from osprotocol.agents import Allow, Ask
from osprotocol.agents.langgraph import run_graph

from ..fifth_release import sessions
from ..fifth_release.graphs import agent_with, in_sequence, open_ticket, pattern
from ..fourth_release import clerks
from ..fourth_release.stops import AT_REST
from ..scenario import SCENARIOS, asked, scenario

# These need a release that ignores patterns. The other scenarios of their modules are still recorded.
for _flow in (pattern, sessions.two_turns):
    for _stop in AT_REST:
        del SCENARIOS[f"{_flow.name}: {_stop}"]


@workflow
async def asking_by_pattern(ctx: Context, name: str):
    agent = agent_with({"ref*": Ask(), "*": Allow()})
    return (await ctx.host(agent.ainvoke({"messages": [name]})))["messages"][-1].text


@workflow
async def asking_node(ctx: Context, name: str):
    graph = in_sequence(MessagesState, open_ticket, ("clerk", agent_with(clerks.POLICY)))
    return (await run_graph(ctx, graph, {"messages": [name]}))["messages"][-1].text


def _register(name, flow):
    @scenario(clerks.finish, name)
    async def prepare(client):
        return await asked(await flow.start(name))


_register("asking-pattern: waiting", asking_by_pattern)
_register("asking-node: waiting", asking_node)
