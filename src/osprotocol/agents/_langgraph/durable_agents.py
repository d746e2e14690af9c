"""An agent with `Durable` in `run_graph`.

Its nodes are steps like any other, but a step cannot wait for people, nor have steps within it. So a tool call that may
need either is handed over to `Durable`, which treats it as it does in `ctx.host`. Each call is a task of its own.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from contextlib import AbstractContextManager
from contextvars import ContextVar
from dataclasses import dataclass, replace
from typing import Any, NamedTuple

from langchain_core.runnables import RunnableConfig
from langgraph.channels import UntrackedValue
from langgraph.errors import GraphInterrupt
from langgraph.prebuilt import ToolNode
from langgraph.pregel import Pregel

from osprotocol._lifecycle.formats import STOPPED_WORK
from osprotocol.agents._calls import CallRecord
from osprotocol.agents._decisions import may_hold
from osprotocol.agents._hosted import StepSettings, record_of, setting, settings_of, step_name, step_records, this_run
from osprotocol.agents._langgraph.answers import Answers
from osprotocol.agents._langgraph.sending import Sender
from osprotocol.agents._langgraph.steps import GraphRun, Invoke, above, place_of
from osprotocol.agents.policy import Allow, Ask, Deny, Policy, rule_for
from osprotocol.context import current_context
from osprotocol.protocol.approval import ApprovalConfig

AGENT_KEY = "_osprotocol_agent"


class DurableAgent(NamedTuple):
    """The options of an agent's `Durable`. `guard` copies its `ToolNode` for one call in hosted code."""

    policy: Policy
    model: StepSettings
    tools: Mapping[str, StepSettings]
    agents: frozenset[str]
    guard: Callable[[ToolNode], ToolNode]

    def may_ask(self, tool: str) -> bool:
        """Whether a call of a tool may need an approval. A function is consulted only after the other middleware."""
        return callable(self.policy) or isinstance(rule_for(self.policy, tool, {}), Ask)

    def is_bypassed_by(self, subagent: Pregel) -> bool:
        """Whether a subagent without `Durable` has a tool that the policy restricts."""
        tools = tool_node_of(subagent)
        if tools is None or agent_of(subagent) is not None:
            return False
        return any(may_hold(self.policy, name) for name in tools.tools_by_name)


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


@dataclass
class Handover:
    """A call that `Durable` handles, with what `run_graph` asks of it.

    Attributes:
        node: runs it.
        rules: the approvers and the timeout of the graph's requests.
        at_most_once: its node is named in that option.
        key: that of the step in which it has failed before; None if there is none.
    """

    node: ToolNode
    rules: ApprovalConfig
    at_most_once: bool
    key: str | None

    def completed(self, rule: Allow | Ask | Deny) -> Allow | Ask | Deny:
        """Return a rule with the graph's approvers and timeout, where it has none of its own."""
        if not isinstance(rule, Ask):
            return rule
        approvers = rule.config.approvers or self.rules.approvers
        timeout_ms = self.rules.timeout_ms if rule.config.timeout_ms is None else rule.config.timeout_ms
        return replace(rule, config=replace(rule.config, approvers=approvers, timeout_ms=timeout_ms))


handover: ContextVar[Handover | None] = ContextVar("osprotocol_langgraph_handover", default=None)


class AgentTools:
    """The node that runs the tools of an agent with `Durable`.

    Args:
        run: that it is a part of.
        name: of its steps.
        agent: its options.
        node: the user's.
        as_step: runs it as a step.
        with_subagents: given a tool's name, lets the graphs that it calls run as their copies.
    """

    def __init__(
        self,
        run: GraphRun,
        name: str,
        agent: DurableAgent,
        node: ToolNode,
        as_step: Invoke,
        with_subagents: Callable[[str], AbstractContextManager[None]],
    ) -> None:
        self._run, self._name, self._agent, self._node = run, name, agent, node
        self._as_step, self._with_subagents = as_step, with_subagents
        self._handovers = this_run().local(_Handovers)

    async def invoke(self, given: Any, config: RunnableConfig) -> Any:
        """Run one call. After an interrupt, it takes the same path."""
        task, place, tool = config["configurable"]["checkpoint_ns"], place_of(config), _tool_in(given)
        if tool is None:
            return await self._as_step(given, config)
        if task not in self._handovers:
            self._handovers[task] = self._choose(place, tool)
        if (chosen := self._handovers[task]) is None:
            return await self._as_step(given, config)
        try:
            update = await current_context().host(
                self._hand_over(chosen, tool, given, config), key=f"{self._name} {place}"
            )
        except GraphInterrupt as stop:
            for raised in stop.args[0]:
                self._run.places.setdefault(raised.id, place)  # a subagent's node has noted its own
            raise
        if self._run.transcript.stream:
            Sender(self._run.transcript).settle(update, (step_name(self._name), place))
        return update

    def _choose(self, place: str, tool: str) -> Handover | None:
        """Return None for a call that is a step. A replay makes the same choice, whatever the options are by then."""
        choice = CallRecord.in_code(self._name, place, tool, None)
        if not choice.fields:
            if not self._needs_handover(place, tool):
                return None
            failed = record_of(self._name, place)
            this_run().require_format(STOPPED_WORK)
            choice.update(is_handed_over=True)
            if failed is not None:
                choice.keep_key(failed.idempotency_key)
        is_at_most_once = self._name in self._run.at_most_once
        return Handover(self._agent.guard(self._node), self._run.rules, is_at_most_once, choice.key)

    def _needs_handover(self, place: str, tool: str) -> bool:
        if step_records(self._name, place):
            return False
        agent = self._agent
        if tool in agent.agents:  # its subagent's calls keep their keys only in the step that has begun them
            return record_of(self._name, place) is None
        return agent.may_ask(tool) or bool(settings_of(agent.tools, tool))

    async def _hand_over(self, chosen: Handover, tool: str, given: Any, config: RunnableConfig) -> Any:
        with (
            setting(handover, chosen),
            setting(above, place_of(config)),
            Answers(config).matching() as own,
            self._with_subagents(tool),
        ):
            return await chosen.node.ainvoke(given, own)


class _Handovers(dict[str, Handover | None]):
    """The choice for each task of this pass."""


def _tool_in(given: Any) -> str | None:
    """Return the name of the tool that a task calls; None if a `Command` has sent it the whole state."""
    match given:
        case [{"type": "tool_call", "name": name}] | {"tool_call": {"name": name}}:  # the latter in older LangChain
            return str(name)
        case _:
            return None
