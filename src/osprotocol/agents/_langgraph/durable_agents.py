"""Lets `run_graph` find the options of the `Durable` middleware in an agent's compiled graph.

LangChain compiles an agent to a graph with the nodes ``model`` and ``tools``. Middleware can add keys to that graph's
state, and each key becomes a *channel* of the graph. So `Durable` (`agents/langchain.py`) adds the key `AGENT_KEY`,
whose channel carries its options. `nodes.py` and `handover.py` read them from there.
"""

from collections.abc import Callable, Mapping
from typing import Any, NamedTuple

from langgraph.channels import UntrackedValue
from langgraph.prebuilt import ToolNode
from langgraph.pregel import Pregel

from osprotocol.agents._hosted import StepSettings
from osprotocol.agents.policy import Ask, Policy, rule_for

AGENT_KEY = "_osprotocol_agent"


class DurableAgent(NamedTuple):
    """The options of an agent's `Durable` middleware.

    Attributes:
        policy: decides which tool calls are allowed, are denied or need an approval.
        model: the step options for calls of the model.
        tools: the step options for tool calls, by tool name.
        agents: the names of the tools that run a subagent.
        guard: `with_guards` of `_langchain/agents.py`. It copies the agent's `ToolNode` for a call that runs outside
            the node's step (`handover.py`), so that what middleware does with the call is recorded.
    """

    policy: Policy
    model: StepSettings
    tools: Mapping[str, StepSettings]
    agents: frozenset[str]
    guard: Callable[[ToolNode], ToolNode]

    def always_asks(self, tool: str) -> bool:
        """Return whether the policy requires an approval for every call of a tool, whatever its arguments.

        This is False for a policy that is a function, which needs the arguments as middleware has left them.
        """
        return not callable(self.policy) and isinstance(rule_for(self.policy, tool, {}), Ask)

    def may_ask(self, tool: str) -> bool:
        """Return whether a call of a tool may need an approval, either for itself or for a call by its subagent."""
        return callable(self.policy) or self.always_asks(tool) or tool in self.agents


class AgentChannel(UntrackedValue[Any]):
    """A channel that never has a value. `Durable` sets `agent` to its options, which thus reach the compiled graph."""

    agent: DurableAgent


def agent_of(graph: Pregel) -> DurableAgent | None:
    """Return the options of a graph's `Durable` middleware, or None if the graph has none."""
    channel = graph.channels.get(AGENT_KEY)
    return channel.agent if isinstance(channel, AgentChannel) else None


def tool_node_of(graph: Pregel) -> ToolNode | None:
    """Return the node that runs an agent's tools, or None if there is none or it is wrapped in another runnable.

    Do not unwrap here: `nodes.py` takes None as the sign that `_langchain/graphs.py` has already prepared the agent.
    """
    node = graph.nodes.get("tools")
    return node.bound if node is not None and isinstance(node.bound, ToolNode) else None


def may_ask_people(graph: Pregel) -> bool:
    """Return whether a graph is an agent whose policy may ask for an approval, or has such an agent as a subgraph."""
    agent, tools = agent_of(graph), tool_node_of(graph)
    if agent is None:
        # `bound` is the runnable that a node executes.
        return any(may_ask_people(node.bound) for node in graph.nodes.values() if isinstance(node.bound, Pregel))
    return tools is not None and any(map(agent.may_ask, tools.tools_by_name))
