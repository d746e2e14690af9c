"""One run of an agent of the OpenAI Agents SDK in a workflow: the names of its steps, and what people allowed."""

from __future__ import annotations

import asyncio
import json
from collections.abc import Callable, Iterable, Mapping
from contextvars import ContextVar
from dataclasses import dataclass, field
from typing import Any

from agents import FunctionTool, ModelProvider, RunResult, RunResultStreaming, RunState
from agents.items import ToolApprovalItem
from agents.tool import get_function_tool_origin
from pydantic_core import to_jsonable_python

from osprotocol._runtime.adapters import PastOperation
from osprotocol.agents._calls import CallRecord, ModelToolCall, Response
from osprotocol.agents._decisions import Outcome, current_rule, decide, may_hold
from osprotocol.agents._hosted import (
    StepSettings,
    host_records,
    is_hosted,
    is_hosted_recorded,
    is_old_journal,
    is_recorded,
    step_records,
)
from osprotocol.agents._streaming import EVENTS, Stream
from osprotocol.agents._transcript import Transcript
from osprotocol.agents._verdicts import History, Verdict
from osprotocol.agents.policy import Allow, Policy, rule_for


@dataclass(frozen=True)
class Options:
    """What `run_agent` was called with.

    Attributes:
        allowed_ids: of the calls that were allowed. Releases up to 62416b8 allowed any further call with such an id.
        rejections: why the run cannot be durable. The SDK may have made them a text for a model.
    """

    agent: str
    policy: Policy
    model: StepSettings
    tools: Mapping[str, StepSettings]
    streams: Stream
    provider: ModelProvider
    allowed_ids: set[str] = field(default_factory=set)
    rejections: list[Exception] = field(default_factory=list)

    def raise_rejection(self) -> None:
        """Raise the first of the `rejections`, if there is one."""
        if self.rejections:
            raise self.rejections[0]


@dataclass(frozen=True)
class ToolCall:
    """A call of a tool as people see it.

    Attributes:
        id: tells the call from others of its scope.
        schema: of the arguments, if people may change them.
        is_broken: the arguments are no JSON, and the SDK will tell the model so instead of running the tool.
    """

    tool: str
    id: str
    arguments: dict[str, Any]
    schema: dict[str, Any] | None = None
    is_broken: bool = False

    @classmethod
    def of_text(cls, name: str, id: str, text: str | None, tool: FunctionTool | None = None) -> ToolCall:
        """A call whose arguments the model wrote as text."""
        try:
            given = json.loads(text or "{}")
        except ValueError:
            return cls(name, id, {"input": text}, is_broken=tool is not None and _parses_arguments(tool))
        arguments = given if isinstance(given, dict) else {"input": given}
        return cls(name, id, arguments, None if tool is None else tool.params_json_schema)


def _parses_arguments(tool: FunctionTool) -> bool:
    """Whether the SDK made the tool. One that a user made by hand may accept any text."""
    origin = get_function_tool_origin(tool)
    return hasattr(tool, "__wrapped__") or (origin is not None and origin.type != "function")


@dataclass(eq=False)
class Scope:
    """One `Runner.run`, with those that continue it after approvals. Ids of calls are unique only in it.

    Attributes:
        agent: the name of the agent that it starts with.
        awaits_runner: the next `Runner.run` of that agent is this one.
        result: the latest.
        interrupted: the agents as tools that wait for approvals, by their tools and the ids of their calls.
        notices: by the id of an edited call, what the model has yet to be told about it.
        response: the items of the model's latest response.
        outputs: by id, those of its function calls that have ended.
        transcript: what the stream has. As in the SDK, that is nothing for an inner agent without ``on_stream``.
        turn: how many responses there were.
        calls: the records of the latest one's calls.
        objections: by id, what a guardrail says on replay against a call that it had allowed.
    """

    options: Options
    agent: str
    awaits_runner: bool = False
    result: RunResult | RunResultStreaming | None = None
    interrupted: dict[tuple[str, str], Scope] = field(default_factory=dict)
    notices: dict[str, str] = field(default_factory=dict)
    response: list[Any] = field(default_factory=list)
    outputs: dict[str, Any] = field(default_factory=dict)
    turn: int = 0
    calls: Response = field(default_factory=Response)
    objections: dict[str, str] = field(default_factory=dict)
    proxies: dict[tuple[int, int], Any] = field(default_factory=dict)
    _grants: dict[tuple[str, str], Outcome] = field(default_factory=dict)

    def __post_init__(self) -> None:
        self.transcript = Transcript(agent=self.agent)

    def record_of(self, call: ToolCall) -> CallRecord:
        """The record of a call of the latest response."""
        return self.calls.find(ModelToolCall(call.id, call.tool, call.arguments))

    def send_results(self, items: Iterable[Any]) -> None:
        """Send the results that the stream lacks, from the items of a conversation."""
        if self.transcript.stream == EVENTS:
            found = (one for one in items if isinstance(one, dict) and "call_id" in one and "output" in one)
            self.transcript.send_results({one["call_id"]: one["output"] for one in found}.items())

    def finish(self) -> None:
        """Send the results with which the agent has ended, if it has."""
        if self.transcript.stream == EVENTS and self.result is not None and not self.result.interruptions:
            self.send_results(one.raw_item for one in self.result.new_items)

    def expect_runner(self) -> None:
        """Claim the next `Runner.run` of the agent."""
        self.awaits_runner, self.result = True, None

    def step_name(self, part: str, call: object) -> str:
        """The name of the next step. Releases up to 62416b8 named all steps after the outermost agent."""
        outer = f"{self.options.agent}.{part}"
        return outer if self.agent == self.options.agent or is_recorded(outer, call) else f"{self.agent}.{part}"

    def grant(self, tool: str, call: str, decision: Outcome) -> None:
        """Let one call of a tool pass `permit`."""
        self._grants[tool, call] = decision

    def is_granted(self, call: ToolCall) -> bool:
        """Whether a call was decided before its guardrails ran."""
        return (call.tool, call.id) in self._grants

    async def permit(self, call: ToolCall, execution: Callable[[], list[PastOperation]]) -> Outcome:
        """Whether a call that the SDK is about to make may run. `execution` gives what the journal has of it."""
        policy = self.options.policy
        granted = self._grants.pop((call.tool, call.id), None)
        if granted is not None:
            return granted
        if call.is_broken:
            return Outcome(True, call.arguments)
        was_unasked = call.id in self.options.allowed_ids and may_hold(policy, call.tool)
        return await self._decide(
            policy, call, self.record_of(call), execution, is_guarded=False, was_unasked=was_unasked
        )

    async def settle(self, state: RunState[Any]) -> None:
        """Approve or reject all calls at which the SDK has stopped."""
        items = state.get_interruptions()
        waiting = self._waiting()
        decisions = await asyncio.gather(*(self._ask(item, waiting) for item in items))
        for item, decision in zip(items, decisions, strict=True):
            if decision.allowed:
                state.approve(item)
            else:
                state.reject(item, rejection_message=decision.notice)

    def _waiting(self) -> list[tuple[object, Scope, str]]:
        """The calls at which agents as tools have stopped: each with its scope, and the id of the call here."""
        found: list[tuple[object, Scope, str]] = []
        for (_, call), inner in self.interrupted.items():
            assert inner.result is not None
            deeper = inner._waiting()
            found += [(_identity(item), _claim(deeper, item, inner)[0], call) for item in inner.result.interruptions]
        return found

    async def _ask(self, item: ToolApprovalItem, waiting: list[tuple[object, Scope, str]]) -> Outcome:
        owner, outer_call = _claim(waiting, item, self)
        call, step_calls = _call_of(item)
        policy = {} if call.is_broken and callable(self.options.policy) else self.options.policy

        def execution() -> list[PastOperation]:
            if outer_call is not None:  # its step is out of sight, in the continuation of an agent as a tool
                return host_records(outer_call)
            steps = [one for id in step_calls for one in step_records(self.step_name(call.tool, id), id)]
            return steps or host_records(call.id)

        was_unasked = isinstance(rule_for(policy, call.tool, call.arguments), Allow)
        decision = await self._decide(
            policy, call, owner.record_of(call), execution, is_guarded=True, was_unasked=was_unasked
        )
        if decision.allowed:
            for step_call in step_calls:
                owner.grant(call.tool, step_call, decision)
        return decision

    async def _decide(
        self,
        policy: Policy,
        call: ToolCall,
        record: CallRecord,
        execution: Callable[[], list[PastOperation]],
        *,
        is_guarded: bool,
        was_unasked: bool,
    ) -> Outcome:
        """`was_unasked`: releases up to 62416b8 let such a call through. If one did, that stands."""
        key = call.id
        if was_unasked and is_old_journal():
            key = f"{call.id} asked"  # in such a journal, the id may be the key of an agent as a tool
            if execution() and not is_hosted_recorded(key):
                self.options.allowed_ids.add(call.id)
                return Outcome(True, call.arguments)

        def history(arguments: dict[str, Any]) -> History:
            return History(host_records(key), execution(), step_records(self.step_name("model", None), None))

        rule = current_rule(policy, call.tool, call.arguments, is_guarded=is_guarded)
        verdict = Verdict(policy, call.tool, call.arguments, rule, call.id, history, record)
        decision = await decide(verdict, key, call.schema)
        assert decision is not None  # in a workflow, there are people
        if decision.allowed and (is_guarded or may_hold(policy, call.tool)):
            self.options.allowed_ids.add(call.id)
        return decision


def _identity(item: ToolApprovalItem) -> object:
    return id(item.agent), item.name, item.call_id, item.arguments


def _claim(waiting: list[tuple[object, Scope, str]], item: ToolApprovalItem, own: Scope) -> tuple[Scope, str | None]:
    """The scope that an item belongs to, and the call that leads there. Each entry is given once."""
    for index, (identity, owner, call) in enumerate(waiting):
        if identity == _identity(item):
            del waiting[index]
            return owner, call
    return own, None


def _call_of(item: ToolApprovalItem) -> tuple[ToolCall, list[str]]:
    """What people are asked about, and the ids under which `Scope.permit` will hear of it."""
    name, id = item.name or "", item.call_id or ""
    raw = to_jsonable_python(item.raw_item, exclude_none=True, fallback=str)
    if raw.get("type") == "shell_call":
        return ToolCall(name, id, raw["action"]), [id]
    if raw.get("type") == "apply_patch_call":  # an editor is told no id
        operations = raw.get("operations") or [raw["operation"]]
        arguments = operations[0] if len(operations) == 1 else {"operations": operations}
        return ToolCall(name, id, arguments), [one["path"] for one in operations]
    if raw.get("type") == "custom_tool_call":
        return ToolCall(name, id, {"input": raw.get("input")}), [id]
    tools = (tool for tool in item.agent.tools if isinstance(tool, FunctionTool))
    tool = next((tool for tool in tools if tool.qualified_name == item.qualified_name), None)
    return ToolCall.of_text(name, id, item.arguments, tool), [id]


scope: ContextVar[Scope | None] = ContextVar("osprotocol_openai_scope", default=None)


def current_scope() -> Scope | None:
    """The scope of the `run_agent` whose code runs here. None elsewhere, and in steps."""
    found = scope.get()
    return found if found is not None and is_hosted() else None
