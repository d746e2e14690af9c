"""Calls of the tools of the OpenAI Agents SDK, as steps."""

from __future__ import annotations

import asyncio
import copy
import inspect
import json
import math
from collections.abc import Callable
from dataclasses import replace
from functools import partial
from typing import Any

from agents import (
    Agent,
    ApplyPatchOperation,
    ApplyPatchResult,
    ApplyPatchTool,
    ComputerTool,
    CustomTool,
    FunctionTool,
    Handoff,
    ItemHelpers,
    LocalShellTool,
    ModelBehaviorError,
    RunContextWrapper,
    ShellTool,
    Tool,
    ToolOriginType,
    Usage,
    default_tool_error_function,
    handoff,
)
from agents.sandbox import SandboxAgent
from agents.tool import (
    get_function_tool_origin,
    invoke_function_tool,
    maybe_invoke_function_tool_failure_error_function,
    resolve_function_tool_failure_error_function,
    set_function_tool_failure_error_function,
)
from agents.tool_context import ToolContext
from pydantic_core import to_jsonable_python

from osprotocol._runtime.adapters import PastOperation
from osprotocol._values.tagged.objects import UnstorableError, dump_tagged, load_tagged
from osprotocol.agents._decisions import Outcome
from osprotocol.agents._hosted import (
    as_step,
    host_records,
    is_old_journal,
    running_step,
    settings_of,
    step_records,
    warn,
)
from osprotocol.agents._internals import require_internal
from osprotocol.agents._limit_keys import UserCall
from osprotocol.agents._limits import asks_to_pause, refuse_limit
from osprotocol.agents._mcp_sessions import call_on, note_finished_call
from osprotocol.agents._openai.guardrails import as_filtered, earlier_rejection, objection_to
from osprotocol.agents._openai.models import dump_usage, load_usage
from osprotocol.agents._openai.proxies import Proxy, awaited, substitute
from osprotocol.agents._openai.scope import Scope, ToolCall, current_scope, scope
from osprotocol.agents._openai.servers import server_of
from osprotocol.codec import StepCodec
from osprotocol.context import current_context, current_step
from osprotocol.errors import InvalidOptionError

_OUTPUT, _USAGE, _TEXT = "osp:output", "osp:usage", "osp:text"
"""The keys of a result that is more than plain JSON. Plain JSON is stored as it is."""
_Outcome = tuple[Any, dict[str, Any]]
"""The output of a tool, and what it added to the usage."""


def install() -> None:
    """Make calls of tools steps in `run_agent`."""
    given = _closure_of(handoff(Agent("probe"), on_handoff=lambda _: None).on_invoke_handoff)
    require_internal(given.keys() >= {"agent", "on_handoff"}, "openai-agents", "the variables of handoff()")
    require_internal(hasattr(ItemHelpers, "tool_call_output_item"), "openai-agents", "tool_call_output_item")
    substitute(Agent, tools=_checked)
    substitute(FunctionTool, on_invoke_tool=_FunctionInSteps.of, timeout_seconds=_timeout)
    substitute(CustomTool, on_invoke_tool=_CustomInSteps.of)
    substitute(ShellTool, executor=_ShellInSteps.of)
    substitute(LocalShellTool, executor=_ShellInSteps.of)
    substitute(ApplyPatchTool, editor=_EditorInSteps.of)
    substitute(Handoff, on_invoke_handoff=_HandoffInSteps.of)
    ItemHelpers.tool_call_output_item = staticmethod(partial(_output_item, ItemHelpers.tool_call_output_item))


def _output_item(make: Callable[..., Any], /, *args: Any, **options: Any) -> Any:
    """What the model and the session get of an output. Hooks, guardrails and the result see it without a notice."""
    item, current = make(*args, **options), current_scope()
    if current is not None and len(args) > 1:  # now past its guardrails
        current.outputs.setdefault(item["call_id"], args[1])
    if current is not None and (notice := current.notices.pop(item["call_id"], "")):
        first: Any = notice if isinstance(item["output"], str) else [{"type": "input_text", "text": notice}]
        item["output"] = first + item["output"]
    return item


def _timeout(scope: Scope, tool: FunctionTool, seconds: float | None) -> float | None:
    """A step measures the time itself, so that the wait for people does not count and a replay has the same outcome."""
    return None if _agent_of(tool) is None else seconds


def _agent_of(tool: FunctionTool) -> str | None:
    """The name of the agent that the tool is made of."""
    origin = get_function_tool_origin(tool)
    return origin.agent_name if origin is not None and origin.type is ToolOriginType.AGENT_AS_TOOL else None


def _checked(scope: Scope, agent: Agent[Any], tools: list[Tool]) -> list[Tool]:
    if isinstance(agent, SandboxAgent):
        warn(f"the sandbox of agent {agent.name!r} is not durable: a replay starts a new one; run it inside one step")
    for tool in tools:
        if isinstance(tool, ComputerTool):
            problem = "cannot be a step, because a restart loses its screen; run its agent inside one step"
            scope.options.rejections.append(InvalidOptionError(f"tool {tool.name!r}", problem))
            scope.options.raise_rejection()
    return tools


class _Reported(Exception):
    """The last attempt of a tool has failed, and this is what the model is told."""


class _ToolStep(StepCodec[_Outcome]):
    """The step of one call. It keeps the output with its types, and what the tool adds to the usage and the context.

    Attributes:
        report: the last error of the tool that the model is to be told of, and in which words.
    """

    def __init__(
        self, scope: Scope, call: ToolCall, context: RunContextWrapper[Any], function: Callable[..., Any] | None = None
    ) -> None:
        self.name = scope.step_name(call.tool, call.id)
        self.settings = settings_of(scope.options.tools, call.tool, function)
        self.report: tuple[Exception, Any] | None = None
        self._call, self._record, self._context = call.id, scope.record_of(call), context
        self._transcript = scope.transcript
        self._user_call = UserCall(call.tool, function, schema=call.schema, injected={"ctx": context})

    def records(self) -> list[PastOperation]:
        return step_records(self.name, self._call)

    async def run(self, body: Callable[[], Any], arguments: dict[str, Any], *, is_filtered: bool = False) -> Any:
        context, user_call = self._context, self._user_call._replace(kwargs=arguments)

        async def measured() -> _Outcome:
            self._record.keep_key(current_step().idempotency_key)
            if not isinstance(context, ToolContext):
                return await awaited(body()), {}
            # Each call has its own ToolContext, but agents that run beside it add to the same Usage.
            usage, before = context.usage, _copy_of(context.usage)
            context.usage = _copy_of(usage)
            try:
                return await awaited(body()), _added(before, context.usage)
            finally:
                context.usage = usage

        shared = {"context": context.context}
        try:
            output, added = await as_step(
                self.name,
                self._call,
                measured,
                codec=self,
                settings=self.settings,
                raises=(Exception,),
                shared=shared,
                user_call=user_call,
            )
        except _Reported as reported:
            return reported.args[0]
        if self._record.key is None and not is_filtered:
            self._transcript.skip_result(self._call)
        if added:
            entries = context.usage.request_usage_entries[:]
            context.usage.add(more := load_usage(added))
            context.usage.request_usage_entries[:] = entries + more.request_usage_entries  # `add` may make one up
        return output

    def dump(self, value: _Outcome) -> Any:
        output, added = value
        try:
            data = dump_tagged(output)
        except UnstorableError as error:
            data = output = self._as_text(str(output), error)
        if not added and _is_plain(output):
            return output
        stored = {_OUTPUT: data}
        if added:
            stored[_USAGE] = added
        if "<locals>" in json.dumps(data):  # after a restart, a class that the tool defines does not exist
            stored[_TEXT] = str(output)
        return stored

    def load(self, data: Any) -> _Outcome:
        if not (isinstance(data, dict) and _OUTPUT in data):
            return data, {}
        try:
            output = load_tagged(data[_OUTPUT])
        except LookupError as error:
            if _TEXT not in data:
                raise
            output = self._as_text(data[_TEXT], error)
        return output, data.get(_USAGE, {})

    def _as_text(self, text: str, why: Exception) -> str:
        warn(f"the result of step {self.name!r} is kept only as the text that the model gets: {why}")
        return text

    def dump_error(self, error: Exception) -> Any:
        return {_OUTPUT: dump_tagged(self.report[1])} if self.report and self.report[0] is error else None

    def load_error(self, data: Any) -> Exception:
        return _Reported(load_tagged(data[_OUTPUT]))


def _is_plain(value: Any) -> bool:
    if type(value) is dict:
        return all(type(key) is str and key != _OUTPUT and _is_plain(item) for key, item in value.items())
    if type(value) is list:
        return all(map(_is_plain, value))
    return value is None or type(value) in (str, int, bool) or (type(value) is float and math.isfinite(value))


def _copy_of(usage: Usage) -> Usage:
    made = copy.copy(usage)
    made.request_usage_entries = usage.request_usage_entries[:]
    return made


def _added(before: Usage, after: Usage) -> dict[str, Any]:
    """What a tool added to the usage, as JSON data. Empty if nothing."""
    if after == before:
        return {}
    entries = after.request_usage_entries[len(before.request_usage_entries) :]
    old, new = (dump_usage(replace(usage, request_usage_entries=[])) for usage in (before, after))
    return _difference(old, new) | {"request_usage_entries": [dump_usage(entry) for entry in entries]}


def _difference(old: Any, new: Any) -> Any:
    if isinstance(new, dict):
        return {name: _difference((old or {}).get(name), value) for name, value in new.items()}
    return new - (old or 0) if isinstance(new, int) else new


class _FunctionInSteps(Proxy):
    _owner: FunctionTool

    @property
    def __signature__(self) -> inspect.Signature:
        """The SDK gives less than a `ToolContext` to a function that asks for less; `invoke_function_tool` does so."""
        return inspect.Signature()

    async def __call__(self, context: ToolContext[Any], text: str) -> Any:
        if running_step() is not None:  # the SDK has wrapped this proxy, and the call of its wrapper is the step
            return await self._target(context, text)
        tool = self._owner
        call = ToolCall.of_text(tool.name, context.tool_call_id, text, tool)
        agent, record = _agent_of(tool), self._scope.record_of(call)
        if (rejection := earlier_rejection(record)) is not None:
            return await _past_the_schema(tool, context, rejection, is_denied=True)
        step = _ToolStep(self._scope, call, context, getattr(tool, "__wrapped__", None))
        execution = step.records if agent is None else partial(host_records, call.id)
        decision = await self._scope.permit(call, execution)
        if decision.allowed and (objection := objection_to(self._scope, call, execution)) is not None:
            decision = Outcome(False, call.arguments, objection)
        if decision.arguments != call.arguments:
            text, self._scope.notices[call.id] = json.dumps(decision.arguments), decision.notice
        if not decision.allowed:
            output = decision.notice
        elif agent is not None:
            return as_filtered(record, tool, await self._run_agent(agent, context, text, decision))
        else:
            is_filtered = bool(tool.tool_output_guardrails)
            output = await step.run(
                lambda: self._invoke(step, _with_arguments(context, text), text),
                decision.arguments,
                is_filtered=is_filtered,
            )
            note_finished_call(server_of(tool))
        shown = as_filtered(record, tool, output)
        if not tool.tool_output_guardrails:  # or else the model may not be meant to see it
            self._scope.outputs[call.id] = shown
        return await _past_the_schema(tool, context, shown, is_denied=not decision.allowed or shown is not output)

    async def _invoke(self, step: _ToolStep, context: ToolContext[Any], text: str) -> Any:
        tool = _raising(self._owner, step)
        invoke = partial(invoke_function_tool, function_tool=tool, context=context, arguments=text)
        return await call_on(server_of(self._owner), invoke)

    async def _run_agent(self, agent: str, context: ToolContext[Any], text: str, decision: Outcome) -> Any:
        """An agent as a tool is no step, but makes its own."""
        outer, key = self._scope, (self._owner.name, context.tool_call_id)
        refuse_limit(key[0], outer.options.tools.get(key[0], {}).get("limit"), "it runs an agent")
        inner = outer.interrupted.pop(key, None) or Scope(outer.options, agent)
        inner.expect_runner()

        async def run() -> Any:
            scope.set(inner)
            return await self._target(context, text)

        output = await current_context().host(run(), key=context.tool_call_id)
        inner.finish()
        if inner.result is not None and inner.result.interruptions:
            outer.interrupted[key] = inner
            outer.grant(*key, decision)  # the SDK calls the tool again to continue
        elif not self._owner.tool_output_guardrails:
            outer.outputs[context.tool_call_id] = output
        return output


def _with_arguments(context: ToolContext[Any], text: str) -> ToolContext[Any]:
    """A context for the arguments that people approved. The SDK's may hold the model's, already parsed."""
    if text == context.tool_arguments:
        return context
    kept = {
        name: getattr(context, name) for name in ("tool_call", "agent", "tool_name", "tool_namespace", "run_config")
    }
    return ToolContext.from_agent_context(context, context.tool_call_id, tool_arguments=text, **kept)


def _raising(tool: FunctionTool, step: _ToolStep) -> FunctionTool:
    """Copy a tool so that it raises the errors which its step acts on, and notes what the model would be told."""

    async def note(context: RunContextWrapper[Any], error: Exception) -> Any:
        text = await maybe_invoke_function_tool_failure_error_function(function_tool=tool, context=context, error=error)
        if isinstance(error, ModelBehaviorError):
            return text  # only the model can correct its arguments
        if not (step.settings.get("retry") or asks_to_pause(error)):
            return text
        step.report = None if text is None else (error, text)
        return None

    return set_function_tool_failure_error_function(copy.copy(tool), note)


async def _past_the_schema(tool: FunctionTool, context: ToolContext[Any], output: Any, *, is_denied: bool) -> Any:
    """Let an error or a denial reach the model, although it does not fit the schema of the tool's output."""
    if tool.output_json_schema is None or not isinstance(output, str) or output.lstrip().startswith("{"):
        return output
    if is_denied or resolve_function_tool_failure_error_function(tool) is default_tool_error_function:
        # The SDK skips the schema after its default error function has run, which for a cancellation does nothing else.
        default = set_function_tool_failure_error_function(copy.copy(tool))
        error = asyncio.CancelledError()
        await maybe_invoke_function_tool_failure_error_function(function_tool=default, context=context, error=error)
    return output


def _closure_of(invoke: Any) -> dict[str, Any]:
    functions = filter(inspect.isfunction, getattr(invoke, "args", (invoke,)))
    return {name: one for function in functions for name, one in inspect.getclosurevars(function).nonlocals.items()}


class _HandoffInSteps(Proxy):
    """The `on_handoff` of a handoff is a step. A replay needs the agent without it, which only the closure tells."""

    async def __call__(self, context: RunContextWrapper[Any], text: str) -> Any:
        given = _closure_of(self._target)
        if given.get("on_handoff") is None or not isinstance(given.get("agent"), Agent) or is_old_journal():
            return await self._target(context, text)

        async def hand_off() -> None:
            await self._target(context, text)

        name = self._owner.tool_name
        settings, shared = settings_of(self._scope.options.tools, name), {"context": context.context}
        user_call = UserCall(name, kwargs=ToolCall.of_text(name, "", text).arguments)
        await as_step(
            f"{self._scope.agent}.{name}",
            text,
            hand_off,
            settings=settings,
            raises=(Exception,),
            shared=shared,
            user_call=user_call,
        )
        return given["agent"]


class _LocalInSteps(Proxy):
    """A part of a tool that is no function tool. People cannot change its arguments."""

    async def _run(
        self,
        id: str,
        arguments: dict[str, Any],
        context: RunContextWrapper[Any],
        body: Callable[[], Any],
        denied: Callable[[str], Any] = str,
    ) -> Any:
        call = ToolCall(self._owner.name, id, arguments)
        step = _ToolStep(self._scope, call, context)
        decision = await self._scope.permit(call, step.records)
        return await step.run(body, arguments) if decision.allowed else denied(decision.notice)


class _CustomInSteps(_LocalInSteps):
    async def __call__(self, context: ToolContext[Any], text: str) -> Any:
        return await self._run(context.tool_call_id, {"input": text}, context, lambda: self._target(context, text))


class _ShellInSteps(_LocalInSteps):
    async def __call__(self, request: Any) -> Any:
        action = _given(to_jsonable_python(request.data.action))
        return await self._run(request.data.call_id, action, request.ctx_wrapper, lambda: self._target(request))


class _EditorInSteps(_LocalInSteps):
    async def _edit(self, operation: ApplyPatchOperation) -> Any:
        arguments = _given({name: getattr(operation, name) for name in ("type", "path", "diff", "move_to")})
        return await self._run(
            operation.path,
            arguments,
            operation.ctx_wrapper,
            lambda: getattr(self._target, operation.type)(operation),
            lambda reason: ApplyPatchResult("failed", reason),
        )

    create_file = update_file = delete_file = _edit


def _given(arguments: dict[str, Any]) -> dict[str, Any]:
    return {name: value for name, value in arguments.items() if value is not None}
