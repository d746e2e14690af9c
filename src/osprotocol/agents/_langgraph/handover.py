"""The tool calls of an agent with `Durable` in `run_graph`.

Its nodes are steps like any other, but a step cannot wait for people. So the step of a tool call that needs them ends
before the tool runs, and the call is handed over to `Durable`, which treats it as it does in `ctx.host`. The handover
is the step's outcome, so a replay takes the same path whatever the policy is by then.

A call with a limit is handed over too, so that each of its tries is a step, whatever middleware repeats it.
"""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable
from contextlib import AbstractContextManager, nullcontext, suppress
from contextvars import ContextVar
from dataclasses import dataclass, replace
from functools import partial
from typing import Any, NamedTuple

from langchain_core.callbacks import BaseCallbackHandler
from langchain_core.messages import ToolMessage
from langchain_core.runnables import RunnableConfig
from langchain_core.tracers.context import register_configure_hook
from langgraph.errors import GraphInterrupt
from langgraph.prebuilt import ToolNode
from langgraph.pregel import Pregel
from langgraph.types import Command

from osprotocol._lifecycle.formats import STOPPED_WORK
from osprotocol.agents._calls import CallRecord, whole_key
from osprotocol.agents._hosted import key_prefix, record_of, setting, settings_of, step_name, this_run
from osprotocol.agents._langgraph.answers import Answers
from osprotocol.agents._langgraph.config import observing
from osprotocol.agents._langgraph.durable_agents import DurableAgent, agent_of, may_ask_people
from osprotocol.agents._langgraph.functions import function_of
from osprotocol.agents._langgraph.keys import caller
from osprotocol.agents._langgraph.sending import Sender
from osprotocol.agents._langgraph.steps import GraphRun, above, place_of
from osprotocol.agents._langgraph.tools import node_tools
from osprotocol.agents.policy import Allow, Ask, Deny, rule_for
from osprotocol.context import current_context
from osprotocol.errors import WorkflowDefinitionError
from osprotocol.protocol.approval import ApprovalConfig

_HANDOVER = "$handover"


class Handover(NamedTuple):
    """A call that `Durable` handles, with what `run_graph` asks of it.

    Attributes:
        node: runs it.
        rules: the approvers and the timeout of the graph's requests.
        at_most_once: its node is named in that option.
        key: that of the step which has handed it over.
        question: what a policy function has said there. Asked again, it must not simply allow the call.
    """

    node: ToolNode
    rules: ApprovalConfig
    at_most_once: bool
    key: str
    question: Ask | None

    def completed(self, rule: Allow | Ask | Deny) -> Allow | Ask | Deny:
        """Return the rule to apply, with the graph's approvers and timeout where it has none of its own."""
        if isinstance(rule, Allow) and self.question is not None:
            rule = self.question
        if not isinstance(rule, Ask):
            return rule
        approvers = rule.config.approvers or self.rules.approvers
        timeout_ms = self.rules.timeout_ms if rule.config.timeout_ms is None else rule.config.timeout_ms
        return replace(rule, config=replace(rule.config, approvers=approvers, timeout_ms=timeout_ms))


@dataclass
class _Task:
    """One call in one pass, across its interrupts. `is_from_release`: a release up to 0.4.0 has begun its step."""

    tool: str
    is_from_release: bool
    question: Ask | None = None
    handover: Handover | None = None


class _Tasks(dict[str, _Task]):
    """By their namespaces."""


class _NeedsPeople(BaseException):
    """Ends a step. Middleware would make a message of an `Exception`."""


handover: ContextVar[Handover | None] = ContextVar("osprotocol_langgraph_handover", default=None)
_task_in_step: ContextVar[_Task | None] = ContextVar("osprotocol_langgraph_task_in_step", default=None)


def hand_over(question: Ask) -> None:
    """End the step of the call that runs here, so that people can be asked. Return if there is none."""
    task = _task_in_step.get()
    if task is not None and not caller():  # or else this is a call of an agent in its tool
        task.question = question
        raise _NeedsPeople


@dataclass
class AgentTools:
    """The node that runs the tools of an agent with `Durable`. Each call is a task of its own.

    Attributes:
        run: that it is a part of.
        name: of its steps.
        agent: its options.
        node: the user's.
        as_step: runs a function as the node's step.
        with_subagents: given a tool's name, lets the graphs that it calls run as their copies.
    """

    run: GraphRun
    name: str
    agent: DurableAgent
    node: ToolNode
    as_step: Callable[..., Awaitable[Any]]
    with_subagents: Callable[[str], AbstractContextManager[None]]

    async def invoke(self, given: Any, config: RunnableConfig) -> Any:
        """Run one call."""
        if (call := _call_in(given)) is None:
            return await self.as_step(self._call_tools, given, config)
        task = self._task_of(call["name"], config)
        if task.handover is None:
            settings = settings_of(self.agent.tools, task.tool, function_of(self.node.tools_by_name.get(task.tool)))
            has_limit = settings.pop("limit", None) is not None
            try_in_step = partial(self._try_in_step, task, has_limit=has_limit)
            update = await self.as_step(try_in_step, given, config, settings)
            if not (isinstance(update, dict) and _HANDOVER in update):
                return _as_result(update, call) if settings.get("at_most_once") else update
            task.handover = self._handover(task, **update[_HANDOVER])
        return await self._outside_step(task.tool, task.handover, given, config)

    def _task_of(self, tool: str, config: RunnableConfig) -> _Task:
        recorded = record_of(self.name, place_of(config))
        task = _Task(tool, is_from_release=recorded is not None and recorded.format < STOPPED_WORK)
        return this_run().local(_Tasks).setdefault(config["configurable"]["checkpoint_ns"], task)

    async def _call_tools(self, given: Any, config: RunnableConfig) -> Any:
        return await node_tools.get().invoke(self.node, given, config)

    async def _try_in_step(self, task: _Task, given: Any, config: RunnableConfig, *, has_limit: bool) -> Any:
        visit = node_tools.get().calls.visit
        if not (has_limit or self.agent.always_asks(task.tool)):
            notice = partial(self._begin_subagent, task, visit.record("subagent"))
            with suppress(_NeedsPeople), setting(_task_in_step, task), self._observing(task.tool, notice):
                return await self._call_tools(given, config)
        this_run().require_format(STOPPED_WORK)
        key = str(visit.key).removeprefix(key_prefix())  # a fork has other keys
        return {_HANDOVER: {"key": key, "has_question": task.question is not None}}

    def _observing(self, tool: str, notice: Callable[[Pregel], None]) -> AbstractContextManager[None]:
        return observing(notice) if tool in self.agent.agents else nullcontext()

    def _begin_subagent(self, task: _Task, record: CallRecord, subagent: Pregel) -> None:
        """Leave the step before a subagent that may ask. Once one has begun, its calls keep their keys only here."""
        has_begun = task.is_from_release or record.fields
        if not has_begun and may_ask_people(subagent):
            raise _NeedsPeople
        if not record.fields:
            record.update(has_begun=True)
        self._guard_subagent(subagent)

    def _guard_subagent(self, subagent: Pregel) -> None:
        _bypass.set(_Bypass(self.agent, self.node) if agent_of(subagent) is None else None)  # in its tool's context

    def _handover(self, task: _Task, *, key: str, has_question: bool) -> Handover:
        return Handover(
            node=self.agent.guard(self.node),
            rules=self.run.rules,
            at_most_once=self.name in self.run.at_most_once,
            key=whole_key(key, key_prefix()),
            question=(task.question or Ask()) if has_question else None,
        )

    async def _outside_step(self, tool: str, handed: Handover, given: Any, config: RunnableConfig) -> Any:
        place = place_of(config)

        async def call() -> Any:
            with (
                setting(handover, handed),
                setting(above, place),
                Answers(config).matching() as own,
                self.with_subagents(tool) if tool in self.agent.agents else nullcontext(),
                self._observing(tool, self._guard_subagent),
            ):
                return await handed.node.ainvoke(given, own)

        try:
            update = await current_context().host(call(), key=f"{self.name} {place}")
        except GraphInterrupt as stop:
            for raised in stop.args[0]:
                self.run.places.setdefault(raised.id, place)  # a subagent's node has noted its own
            raise
        except Exception:
            if running := self.run.running_beside(self.name):  # the error would cut them off
                await asyncio.wait(running)
            raise
        if self.run.transcript.stream:
            Sender(self.run.transcript).settle(update, (step_name(self.name), place))
        return update


def _call_in(given: Any) -> dict[str, Any] | None:
    """Return the call of a task; None if a `Command` has sent it the whole state."""
    match given:
        case [{"type": "tool_call"} as call] | {"tool_call": call}:  # the latter in older releases of LangChain
            return dict(call)
        case _:
            return None


def _as_result(update: Any, call: dict[str, Any]) -> Any:
    """After a crash, a person may have said what the tool gave, instead of what its node did."""
    is_update = isinstance(update, dict) and "messages" in update
    has_commands = isinstance(update, list) and any(isinstance(part, Command) for part in update)
    if is_update or has_commands:
        return update
    return {"messages": [ToolMessage(str(update), tool_call_id=call["id"], name=call["name"])]}


class _Bypass(BaseCallbackHandler):
    """Stops a subagent without `Durable` from calling a tool of its agent that the policy restricts."""

    raise_error = run_inline = ignore_chain = ignore_llm = ignore_chat_model = True

    def __init__(self, agent: DurableAgent, node: ToolNode) -> None:
        self._policy, self._tools = agent.policy, node.tools_by_name

    def on_tool_start(self, serialized: Any, input_str: str, **kwargs: Any) -> None:
        name = serialized["name"]
        if name in self._tools and not isinstance(rule_for(self._policy, name, kwargs.get("inputs") or {}), Allow):
            this_run().fail(without_durable(name))  # middleware makes texts of errors


def without_durable(name: str) -> WorkflowDefinitionError:
    """Return the error for a call by such a subagent."""
    advice = "add Durable to the middleware of each subagent, also of 'general-purpose'"
    return WorkflowDefinitionError(name, f"was called by an agent without Durable; {advice}")


_bypass: ContextVar[_Bypass | None] = ContextVar("osprotocol_langgraph_bypass", default=None)
register_configure_hook(_bypass, inheritable=False)
