"""How `run_graph` finds the options of `Durable` in the graph of an agent."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from typing import Any, NamedTuple

from langgraph.channels import UntrackedValue
from langgraph.prebuilt import ToolNode
from langgraph.pregel import Pregel

from osprotocol.agents._hosted import StepSettings
from osprotocol.agents.policy import Ask, Policy, rule_for

AGENT_KEY = "_osprotocol_agent"


class DurableAgent(NamedTuple):
    """The options of an agent's `Durable`. `guard` copies its `ToolNode` for one call in hosted code."""

    policy: Policy
    model: StepSettings
    tools: Mapping[str, StepSettings]
    agents: frozenset[str]
    guard: Callable[[ToolNode], ToolNode]

    def always_asks(self, tool: str) -> bool:
        """Whether that is known beforehand. A function is consulted only after the other middleware."""
        return not callable(self.policy) and isinstance(rule_for(self.policy, tool, {}), Ask)

    def may_ask(self, tool: str) -> bool:
        """Whether a call of a tool may need an approval, for itself or for its subagent."""
        return callable(self.policy) or self.always_asks(tool) or tool in self.agents


class AgentChannel(UntrackedValue[Any]):
    """A key of the state that never has a value. Adding one is all that middleware can do to be found in its graph."""

    agent: DurableAgent


def agent_of(graph: Pregel) -> DurableAgent | None:
    """Return the options of a graph's `Durable`, if it has one."""
    channel = graph.channels.get(AGENT_KEY)
    return channel.agent if isinstance(channel, AgentChannel) else None


def tool_node_of(graph: Pregel) -> ToolNode | None:
    """Return the node that runs an agent's tools, unless it has been wrapped."""
    node = graph.nodes.get("tools")
    return node.bound if node is not None and isinstance(node.bound, ToolNode) else None


def may_ask_people(graph: Pregel) -> bool:
    """Whether a graph is an agent whose policy may ask, or has such an agent among its nodes."""
    agent, tools = agent_of(graph), tool_node_of(graph)
    if agent is None:
        return any(may_ask_people(node.bound) for node in graph.nodes.values() if isinstance(node.bound, Pregel))
    return tools is not None and any(map(agent.may_ask, tools.tools_by_name))
