"""The state of one agent run of the OpenAI Agents SDK in a workflow, and the approval of its tool calls.

`run_agent` creates an `AgentScope`, and so does each agent that runs inside it, for example as a tool. The proxies in
`models.py` and `tools.py` use the scope to name their steps and to find the records of calls.

A tool call is decided in one of two ways. If the tool has ``needs_approval``, the SDK ends its run with
*interruptions*; `run_agent` then calls `AgentScope.decide_interruptions`, and runs the agent again. Every call also
passes `AgentScope.permit` just before it executes. That applies the policy, unless an earlier decision has left a
*grant* for the call.

The policy's *rule* is to allow, deny or ask. The *verdict* is the rule as it was first stored in the call's record
(`agents/_calls.py`), which a replay follows. The *decision* is the final yes or no, after any approval.
"""

import asyncio
import json
from collections.abc import Callable, Iterable, Mapping
from contextvars import ContextVar
from dataclasses import dataclass, field
from typing import Any, NamedTuple

from agents import FunctionTool, ModelProvider, RunResult, RunResultStreaming, RunState
from agents.items import ToolApprovalItem
from agents.tool import get_function_tool_origin
from pydantic_core import to_jsonable_python

from osprotocol._legacy.agents import is_old_journal
from osprotocol._runtime.adapters import PastOperation
from osprotocol.agents._calls import CallRecord, ModelToolCall, ResponseCalls
from osprotocol.agents._decisions import CallDecision, current_rule, decide, may_restrict
from osprotocol.agents._hosted import StepSettings, host_records, is_host_recorded, is_hosted, is_recorded, step_records
from osprotocol.agents._streaming import EVENTS, Stream
from osprotocol.agents._transcript import Transcript
from osprotocol.agents._verdicts import CallHistory, CallVerdict
from osprotocol.agents.policy import Allow, Policy, rule_for


@dataclass(frozen=True)
class AgentOptions:
    """The arguments of one `run_agent` call, and the state that all its scopes share.

    Attributes:
        agent: the name of the outermost agent.
        policy: decides which tool calls are allowed, are denied or need an approval.
        model: the step options for requests to models.
        tools: the step options for tool calls, by tool name.
        streams: the `stream` argument.
        provider: the model provider of the outermost `RunConfig`.
        allowed_ids: the ids of the calls that were allowed. In an old journal, so was any further call with such an id.
        rejections: errors that say why the run cannot be durable. `tools.py` adds them, since the SDK may catch one and
            turn it into a message for the model.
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
    """A tool call in the form that the policy and the approvers see.

    Attributes:
        tool: the name of the tool.
        id: distinguishes the call from others in its scope.
        arguments: the arguments by name. Input that is not a JSON object is under ``input``.
        schema: the JSON Schema of the arguments; None if people may not edit them.
        has_invalid_json: whether the arguments are invalid JSON, which the SDK will report to the model instead of
            running the tool.
    """

    tool: str
    id: str
    arguments: dict[str, Any]
    schema: dict[str, Any] | None = None
    has_invalid_json: bool = False

    @classmethod
    def from_text(cls, name: str, id: str, text: str | None, tool: FunctionTool | None = None) -> ToolCall:
        """Parse a call whose arguments the model wrote as text. `schema` and `has_invalid_json` need the `tool`."""
        try:
            parsed = json.loads(text or "{}")
        except ValueError:
            return cls(name, id, {"input": text}, has_invalid_json=tool is not None and _parses_arguments(tool))
        arguments = parsed if isinstance(parsed, dict) else {"input": parsed}
        return cls(name, id, arguments, None if tool is None else tool.params_json_schema)


def _parses_arguments(tool: FunctionTool) -> bool:
    """Return whether the SDK built the tool, which then requires JSON. A tool built by hand may accept any text."""
    origin = get_function_tool_origin(tool)
    # ``@function_tool`` sets ``__wrapped__``. The other origins are MCP servers and agents used as tools.
    return hasattr(tool, "__wrapped__") or (origin is not None and origin.type != "function")


class _InnerInterruption(NamedTuple):
    """A call at which an agent that is used as a tool has stopped for an approval.

    Attributes:
        identity: the result of `_identity` for the call.
        scope: the scope that the call belongs to.
        outer_call_id: the id of the outer scope's tool call that leads to that scope.
    """

    identity: object
    scope: AgentScope
    outer_call_id: str


@dataclass(eq=False)
class AgentScope:
    """One `Runner.run`, together with the runs that continue it after approvals. Call ids are unique only in a scope.

    Attributes:
        options: shared with all scopes of the same `run_agent` call.
        agent: the name of the agent that the run starts with.
        expects_runner: whether the next `Runner.run` of that agent belongs to this scope; see `runner.py`.
        result: the result of the latest `Runner.run`, or None before there is one.
        interrupted: the scopes of agents used as tools that are waiting for approvals, by tool name and call id.
        notices: the text that will tell the model that a person has edited a call's arguments, by call id.
        response: the output items of the model's latest response.
        outputs: the outputs of that response's finished function calls, by call id.
        turn: the number of model responses so far.
        calls: the records of the latest response's tool calls.
        objections: the message of a guardrail that has rejected a call, by call id. It matters on replay, if the
            guardrail had first allowed the call; see `guardrails.py`.
        proxies: the cache of `Proxy.wrap`, by the ids of the owner and the target.
        transcript: what has been sent to the run's stream. As in the SDK, an inner agent sends nothing unless it has
            ``on_stream``.
        _grants: the decisions that `permit` has yet to use, by tool name and call id.
    """

    options: AgentOptions
    agent: str
    expects_runner: bool = False
    result: RunResult | RunResultStreaming | None = None
    interrupted: dict[tuple[str, str], AgentScope] = field(default_factory=dict)
    notices: dict[str, str] = field(default_factory=dict)
    response: list[Any] = field(default_factory=list)
    outputs: dict[str, Any] = field(default_factory=dict)
    turn: int = 0
    calls: ResponseCalls = field(default_factory=ResponseCalls)
    objections: dict[str, str] = field(default_factory=dict)
    proxies: dict[tuple[int, int], Any] = field(default_factory=dict)
    _grants: dict[tuple[str, str], CallDecision] = field(default_factory=dict)

    def __post_init__(self) -> None:
        self.transcript = Transcript(agent=self.agent)

    def record_of(self, call: ToolCall) -> CallRecord:
        """Return the stored record of a call in the latest response."""
        return self.calls.find(ModelToolCall(call.id, call.tool, call.arguments))

    def send_results(self, items: Iterable[Any]) -> None:
        """Stream the tool results among a conversation's items, unless they have already been sent."""
        if self.transcript.stream == EVENTS:
            result_items = (item for item in items if isinstance(item, dict) and "call_id" in item and "output" in item)
            self.transcript.send_results({item["call_id"]: item["output"] for item in result_items}.items())

    def finish(self) -> None:
        """Stream the remaining tool results if the agent has ended, and has not merely stopped for approvals."""
        if self.transcript.stream == EVENTS and self.result is not None and not self.result.interruptions:
            self.send_results(item.raw_item for item in self.result.new_items)

    def expect_runner(self) -> None:
        """Make the agent's next `Runner.run` belong to this scope."""
        self.expects_runner = True
        self.result = None

    def begin_turn(self, response: list[Any]) -> None:
        """Take the output items of a new response of the model, and forget what concerns the previous one."""
        self.turn += 1
        self.response = response
        self.outputs = {}
        self.objections = {}

    def step_name(self, part: str, call: object) -> str:
        """Return ``<agent>.<part>``, the name for the next step. `part` is ``model`` or a tool's name.

        The outermost agent's name is used instead if the journal has such a step for `call`,
        which identifies the step as in `as_step`.
        """
        outer = f"{self.options.agent}.{part}"
        return outer if self.agent == self.options.agent or is_recorded(outer, call) else f"{self.agent}.{part}"

    def grant(self, tool: str, call_id: str, decision: CallDecision) -> None:
        """Store a decision, so that `permit` returns it once for this call instead of deciding again."""
        self._grants[tool, call_id] = decision

    def is_granted(self, call: ToolCall) -> bool:
        """Return whether a call has an unused grant, which means that it was decided before its guardrails ran."""
        return (call.tool, call.id) in self._grants

    async def permit(self, call: ToolCall, execution: Callable[[], list[PastOperation]]) -> CallDecision:
        """Decide whether a call that the SDK is about to execute may run. This uses up its grant, or may ask people.

        `execution` returns the journal's records of the call's execution, if an earlier pass has begun it.
        """
        policy = self.options.policy
        granted = self._grants.pop((call.tool, call.id), None)
        if granted is not None:
            return granted
        if call.has_invalid_json:
            # There is nothing to approve, because the SDK will only report the invalid arguments to the model.
            return CallDecision(allowed=True, arguments=call.arguments)
        was_unasked = call.id in self.options.allowed_ids and may_restrict(policy, call.tool)
        return await self._decide(
            policy, call, self.record_of(call), execution, is_guarded=False, was_unasked=was_unasked
        )

    async def decide_interruptions(self, state: RunState[Any]) -> None:
        """Decide all calls at which the SDK has stopped for approval, and write the decisions into its `state`."""
        items = state.get_interruptions()
        inner_interruptions = self._inner_interruptions()
        decisions = await asyncio.gather(*(self._decide_interruption(item, inner_interruptions) for item in items))
        for item, decision in zip(items, decisions, strict=True):
            if decision.allowed:
                state.approve(item)
            else:
                state.reject(item, rejection_message=decision.notice)

    def _inner_interruptions(self) -> list[_InnerInterruption]:
        """Return the calls at which agents used as tools have stopped, at any depth.

        The SDK lists these calls among the outer run's interruptions, without saying where they come from.
        """
        entries: list[_InnerInterruption] = []
        for (_, outer_call_id), inner_scope in self.interrupted.items():
            assert inner_scope.result is not None
            inner_entries = inner_scope._inner_interruptions()
            for interruption in inner_scope.result.interruptions:
                owning_scope, _ = _pop_owner(inner_entries, interruption, inner_scope)
                entries.append(_InnerInterruption(_identity(interruption), owning_scope, outer_call_id))
        return entries

    async def _decide_interruption(
        self, item: ToolApprovalItem, inner_interruptions: list[_InnerInterruption]
    ) -> CallDecision:
        """Decide one interruption, and grant an allowed call in its own scope; see `_inner_interruptions`."""
        owning_scope, outer_call_id = _pop_owner(inner_interruptions, item, self)
        call, step_call_ids = _call_of(item)
        # A policy function is not called with invalid arguments. The empty policy applies the default rule.
        policy = {} if call.has_invalid_json and callable(self.options.policy) else self.options.policy

        def execution() -> list[PastOperation]:
            # The call's step is in the nested `ctx.host` that continues the inner agent, so look up that host instead.
            if outer_call_id is not None:
                return host_records(outer_call_id)
            steps = [record for id in step_call_ids for record in step_records(self.step_name(call.tool, id), id)]
            return steps or host_records(call.id)

        # In an old journal, an `Allow` from any key has lifted ``needs_approval``.
        was_unasked = isinstance(rule_for(policy, call.tool, call.arguments), Allow)
        decision = await self._decide(
            policy, call, owning_scope.record_of(call), execution, is_guarded=True, was_unasked=was_unasked
        )
        if decision.allowed:
            for step_call_id in step_call_ids:
                owning_scope.grant(call.tool, step_call_id, decision)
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
    ) -> CallDecision:
        """Apply the policy to a call, or replay the recorded decision, and return the outcome.

        Args:
            policy: the policy to apply.
            call: the call to decide.
            record: the stored record of the call, which keeps the verdict.
            execution: as for `permit`.
            is_guarded: whether the tool itself has ``needs_approval``. Only a rule that names the tool lifts that.
            was_unasked: whether the call may have run without a question in an old journal. If so, it stays allowed.
        """
        host_key = call.id
        if was_unasked and is_old_journal():
            # In an old journal, the plain id may be the key of the `ctx.host` of an agent that is used as a tool.
            host_key = f"{call.id} asked"
            if execution() and not is_host_recorded(host_key):
                self.options.allowed_ids.add(call.id)
                return CallDecision(allowed=True, arguments=call.arguments)

        # What the journal has of the call: its approval, its execution, and the model request that follows it. The
        # arguments are unused, because steps are identified by the call's id here.
        def history(arguments: dict[str, Any]) -> CallHistory:
            return CallHistory(
                consent=host_records(host_key),
                execution=execution(),
                next_turn=step_records(self.step_name("model", None), None),
            )

        rule = current_rule(policy, call.tool, call.arguments, is_guarded=is_guarded)
        verdict = CallVerdict(policy, call.tool, call.arguments, rule, call=call.id, history=history, record=record)
        # If the verdict is to ask, this waits for people in a nested `ctx.host` with the key `host_key`.
        decision = await decide(verdict, host_key, call.schema)
        assert decision is not None  # `decide` returns None only outside a workflow.
        if decision.allowed and (is_guarded or may_restrict(policy, call.tool)):
            self.options.allowed_ids.add(call.id)
        return decision


def _identity(item: ToolApprovalItem) -> object:
    """Return a value by which an interruption is recognized in both an inner and an outer run."""
    return id(item.agent), item.name, item.call_id, item.arguments


def _pop_owner(
    waiting: list[_InnerInterruption], item: ToolApprovalItem, default_scope: AgentScope
) -> tuple[AgentScope, str | None]:
    """Remove an interruption's entry from `waiting`, and return its scope and the id of the call that leads there.

    If there is no entry, the interruption is that of `default_scope` itself, and the id is None.
    """
    for index, (identity, owning_scope, outer_call_id) in enumerate(waiting):
        if identity == _identity(item):
            del waiting[index]
            return owning_scope, outer_call_id
    return default_scope, None


def _call_of(item: ToolApprovalItem) -> tuple[ToolCall, list[str]]:
    """Return the call that people are asked about, and the ids with which `AgentScope.permit` will be called for it."""
    name, id = item.name or "", item.call_id or ""
    raw = to_jsonable_python(item.raw_item, exclude_none=True, fallback=str)
    if raw.get("type") == "shell_call":
        return ToolCall(name, id, raw["action"]), [id]
    # The SDK passes each operation to the editor separately and without the call's id, so its path serves as the id.
    if raw.get("type") == "apply_patch_call":
        operations = raw.get("operations") or [raw["operation"]]
        arguments = operations[0] if len(operations) == 1 else {"operations": operations}
        return ToolCall(name, id, arguments), [operation["path"] for operation in operations]
    if raw.get("type") == "custom_tool_call":
        return ToolCall(name, id, {"input": raw.get("input")}), [id]
    tools = (tool for tool in item.agent.tools if isinstance(tool, FunctionTool))
    tool = next((tool for tool in tools if tool.qualified_name == item.qualified_name), None)
    return ToolCall.from_text(name, id, item.arguments, tool), [id]


scope_variable: ContextVar[AgentScope | None] = ContextVar("osprotocol_openai_scope", default=None)


def current_scope() -> AgentScope | None:
    """Return the scope of the running agent, or None outside `run_agent` and inside steps."""
    active_scope = scope_variable.get()
    return active_scope if active_scope is not None and is_hosted() else None
