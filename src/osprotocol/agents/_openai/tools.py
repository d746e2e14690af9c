"""Turns the tool calls of the OpenAI Agents SDK into steps, after applying the policy to each call.

The SDK has no middleware. Instead, `install` arranges that within `run_agent` the SDK gets a proxy when it reads the
attribute that executes a tool (see `_openai/proxies.py`). There is a proxy class for each kind of tool. In a proxy,
`_owner` is the tool, `_target` is the attribute's real value, and `_scope` is the state of the agent's run
(`_openai/scope.py`). The proxy asks the scope whether the call may run, and then executes it through `_ToolStep`.

A *notice* is text that tells the model that its call was denied, or that an approver edited the arguments. *Guardrails*
are the SDK's checks of a tool's input and output; `_openai/guardrails.py` records their answers.

Start reading at `_FunctionToolProxy.__call__`. A call's *record* (`agents/_calls.py`) holds its idempotency key and
what the policy and the guardrails have decided; the journal's records of its step are separate from that.
"""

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

from osprotocol._legacy.agents import is_old_journal
from osprotocol._runtime.adapters import PastOperation
from osprotocol._values.tagged.objects import UnstorableError, dump_tagged, load_tagged
from osprotocol.agents._calls import CallRecord
from osprotocol.agents._decisions import CallDecision
from osprotocol.agents._hosted import as_step, host_records, running_step, settings_of, step_records, warn
from osprotocol.agents._internals import require_internal
from osprotocol.agents._limit_keys import UserCall
from osprotocol.agents._limits import asks_to_pause, reject_limit
from osprotocol.agents._mcp_sessions import call_checking_session, note_finished_call
from osprotocol.agents._openai.guardrails import as_filtered, earlier_rejection, objection_to
from osprotocol.agents._openai.models import dump_usage, load_usage
from osprotocol.agents._openai.proxies import Proxy, awaited, register_substitutes
from osprotocol.agents._openai.scope import AgentScope, ToolCall, current_scope, scope_variable
from osprotocol.agents._openai.servers import server_of
from osprotocol.codec import StepCodec
from osprotocol.context import current_context, current_step
from osprotocol.errors import InvalidOptionError

_OUTPUT, _USAGE, _TEXT = "osp:output", "osp:usage", "osp:text"
"""The keys of the envelope in which `_ToolStep.dump` stores a result that is more than plain JSON."""
_OutputAndUsage = tuple[Any, dict[str, Any]]
"""The output of a tool, and the token usage that the tool added, as JSON data."""


def install() -> None:
    """Patch the SDK's classes so that tool calls become steps within `run_agent`. Called once, on import."""
    # Fail on import if the SDK has changed the private details that this module relies on.
    closure = _handoff_variables(handoff(Agent("probe"), on_handoff=lambda _: None).on_invoke_handoff)
    require_internal(closure.keys() >= {"agent", "on_handoff"}, "openai-agents", "the variables of handoff()")
    require_internal(hasattr(ItemHelpers, "tool_call_output_item"), "openai-agents", "tool_call_output_item")
    # Each function is called as ``function(scope, owner, real_value)``, and returns what the SDK reads instead.
    register_substitutes(Agent, tools=_check_tools)
    register_substitutes(FunctionTool, on_invoke_tool=_FunctionToolProxy.wrap, timeout_seconds=_runner_timeout)
    register_substitutes(CustomTool, on_invoke_tool=_CustomToolProxy.wrap)
    register_substitutes(ShellTool, executor=_ShellExecutorProxy.wrap)
    register_substitutes(LocalShellTool, executor=_ShellExecutorProxy.wrap)
    register_substitutes(ApplyPatchTool, editor=_PatchEditorProxy.wrap)
    register_substitutes(Handoff, on_invoke_handoff=_HandoffProxy.wrap)
    ItemHelpers.tool_call_output_item = staticmethod(partial(_output_item, ItemHelpers.tool_call_output_item))


def _output_item(make: Callable[..., Any], /, *args: Any, **options: Any) -> Any:
    """Wrap `ItemHelpers.tool_call_output_item` to put a pending notice before a tool's output.

    The SDK calls that method (`make`) with a call and its output, to build the item for the model and the session.
    Hooks, guardrails and the run's result see the output without the notice.
    """
    output_item = make(*args, **options)
    scope = current_scope()
    if scope is None:
        return output_item
    call_id = output_item["call_id"]
    # The output, `args[1]`, has passed its guardrails, so it may be streamed or saved if the run stops.
    if len(args) > 1:
        scope.outputs.setdefault(call_id, args[1])
    if notice := scope.notices.pop(call_id, ""):
        output = output_item["output"]
        prefix: Any = notice if isinstance(output, str) else [{"type": "input_text", "text": notice}]
        output_item["output"] = prefix + output
    return output_item


def _runner_timeout(scope: AgentScope, tool: FunctionTool, seconds: float | None) -> float | None:
    """Return the timeout that the SDK's runner should apply to a tool: None, unless the tool runs an agent.

    Other tools are timed inside their step, by `invoke_function_tool`. That way the wait for an approval does not
    count, and a replay has the same outcome.
    """
    return None if _agent_name_of(tool) is None else seconds


def _agent_name_of(tool: FunctionTool) -> str | None:
    """Return the name of the agent behind a tool made by `Agent.as_tool`, or None for any other tool."""
    origin = get_function_tool_origin(tool)
    return origin.agent_name if origin is not None and origin.type is ToolOriginType.AGENT_AS_TOOL else None


def _check_tools(scope: AgentScope, agent: Agent[Any], tools: list[Tool]) -> list[Tool]:
    """Return an agent's tools unchanged, after rejecting a `ComputerTool` and warning of a sandbox."""
    if isinstance(agent, SandboxAgent):
        warn(f"the sandbox of agent {agent.name!r} is not durable: a replay starts a new one; run it inside one step")
    for tool in tools:
        if isinstance(tool, ComputerTool):
            problem = "cannot be a step, because a restart loses its screen; run its agent inside one step"
            # The SDK may turn the error into text for a model, so keep it for `run_agent` to raise again.
            scope.options.rejections.append(InvalidOptionError(f"tool {tool.name!r}", problem))
            scope.options.raise_rejection()
    return tools


class _Reported(Exception):
    """Carries the text that the model gets after the last try of a tool has failed, as ``args[0]``."""


class _ToolStep(StepCodec[_OutputAndUsage]):
    """The step for one tool call, and the codec of that step.

    The step records the output with its Python types, the token usage that the tool adds, and the tool's changes to the
    user's context object. `function` is the user's function behind the tool, if there is one.

    Attributes:
        name: the name of the step, ``AGENT.TOOL``.
        settings: the options of the step, such as ``retry``.
        reported_error: the tool's latest error and the text that the model should get for it, or None.
            `_with_raised_errors` sets it, and `dump_error` stores the text.
    """

    def __init__(
        self,
        scope: AgentScope,
        call: ToolCall,
        context: RunContextWrapper[Any],
        function: Callable[..., Any] | None = None,
    ) -> None:
        self.name = scope.step_name(call.tool, call.id)
        self.settings = settings_of(scope.options.tools, call.tool, function)
        self.reported_error: tuple[Exception, Any] | None = None
        self._call_id, self._record, self._context = call.id, scope.record_of(call), context
        self._transcript = scope.transcript
        self._user_call = UserCall(call.tool, function, schema=call.schema, injected={"ctx": context})

    def records(self) -> list[PastOperation]:
        """Return the record of this step if the journal has one to replay or reuse, or else an empty list."""
        return step_records(self.name, self._call_id)

    async def run(self, body: Callable[[], Any], arguments: dict[str, Any], *, is_filtered: bool = False) -> Any:
        """Execute or replay the step, and return the tool's output, or the text that reports its failure.

        Args:
            body: calls the tool. It may return an awaitable.
            arguments: the arguments of the call, from which a limit may compute its key.
            is_filtered: whether the tool has output guardrails.
        """
        context, user_call = self._context, self._user_call._replace(kwargs=arguments)

        async def measured() -> _OutputAndUsage:
            # The stored key also tells `guardrails.py` that the call has begun.
            self._record.store_key(current_step().idempotency_key)
            if not isinstance(context, ToolContext):
                return await awaited(body()), {}
            # Each call has its own `ToolContext`, but concurrent calls share one `Usage`. Give this call a private
            # copy, to measure only its own additions. They reach the shared object after the step, on replay too.
            shared_usage = context.usage
            before = _copy_usage(shared_usage)
            context.usage = _copy_usage(shared_usage)
            try:
                return await awaited(body()), _added_usage(before, context.usage)
            finally:
                context.usage = shared_usage

        # This is the user's own object. The step records the changes to it, and a replay repeats them.
        shared = {"context": context.context}
        try:
            output, added_data = await as_step(
                self.name,
                self._call_id,
                measured,
                codec=self,
                settings=self.settings,
                raises=(Exception,),
                shared=shared,
                user_call=user_call,
            )
        except _Reported as reported:
            return reported.args[0]
        # A step that stored no key has streamed its own result.
        if self._record.key is None and not is_filtered:
            self._transcript.skip_result(self._call_id)
        if added_data:
            entries = context.usage.request_usage_entries[:]
            context.usage.add(added_usage := load_usage(added_data))
            # `Usage.add` invents an entry for a single request that has none, so set the exact list afterward.
            context.usage.request_usage_entries[:] = entries + added_usage.request_usage_entries
        return output

    def dump(self, value: _OutputAndUsage) -> Any:
        """Return the output itself if it is plain JSON and no usage was added, or else an envelope.

        The envelope has the output with type tags under `_OUTPUT`, and may have the usage under `_USAGE` and a fallback
        text under `_TEXT`.
        """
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
        # A class that is defined inside a function may not exist after a restart, so also store the output as text.
        if "<locals>" in json.dumps(data):
            stored[_TEXT] = str(output)
        return stored

    def load(self, data: Any) -> _OutputAndUsage:
        if not (isinstance(data, dict) and _OUTPUT in data):
            return data, {}
        try:
            output = load_tagged(data[_OUTPUT])
        except LookupError as error:
            if _TEXT not in data:
                raise
            output = self._as_text(data[_TEXT], error)
        return output, data.get(_USAGE, {})

    def _as_text(self, text: str, cause: Exception) -> str:
        """Warn that an output is kept only as text, and return that text."""
        warn(f"the result of step {self.name!r} is kept only as the text that the model gets: {cause}")
        return text

    def dump_error(self, error: Exception) -> Any:
        """Return the model's text for an error that has one, or None to store the error in the default way."""
        if self.reported_error is None:
            return None
        reported_error, text = self.reported_error
        return {_OUTPUT: dump_tagged(text)} if reported_error is error else None

    def load_error(self, data: Any) -> Exception:
        """Return the stored text of an error as `_Reported`, which `run` catches and returns to the model."""
        return _Reported(load_tagged(data[_OUTPUT]))


def _is_plain(value: Any) -> bool:
    """Return whether a value survives JSON unchanged, and cannot be mistaken for an envelope."""
    if type(value) is dict:
        return all(type(key) is str and key != _OUTPUT and _is_plain(member) for key, member in value.items())
    if type(value) is list:
        return all(map(_is_plain, value))
    return value is None or type(value) in (str, int, bool) or (type(value) is float and math.isfinite(value))


def _copy_usage(usage: Usage) -> Usage:
    copied = copy.copy(usage)
    copied.request_usage_entries = usage.request_usage_entries[:]
    return copied


def _added_usage(before: Usage, after: Usage) -> dict[str, Any]:
    """Return the usage that was added between two snapshots, as JSON data. It is empty if nothing was added."""
    if after == before:
        return {}
    entries = after.request_usage_entries[len(before.request_usage_entries) :]
    old, new = (dump_usage(replace(usage, request_usage_entries=[])) for usage in (before, after))
    return _difference(old, new) | {"request_usage_entries": [dump_usage(entry) for entry in entries]}


def _difference(old: Any, new: Any) -> Any:
    """Subtract the integers in `old` from those in `new`, through nested dicts. Other values come from `new`."""
    if isinstance(new, dict):
        return {name: _difference((old or {}).get(name), value) for name, value in new.items()}
    return new - (old or 0) if isinstance(new, int) else new


class _FunctionToolProxy(Proxy):
    """The proxy for `FunctionTool.on_invoke_tool`. MCP tools and agents used as tools are function tools too."""

    _owner: FunctionTool

    @property
    def __signature__(self) -> inspect.Signature:
        """An empty signature, so that the SDK always passes this proxy the full `ToolContext`.

        The SDK passes a reduced context to a function that is annotated with `RunContextWrapper`. The real function
        still gets that reduced context, from `invoke_function_tool` inside the step.
        """
        return inspect.Signature()

    async def __call__(self, context: ToolContext[Any], text: str) -> Any:
        """Decide whether a call may run, run it, and return its output or the notice of its denial.

        `text` is the call's arguments as the model wrote them, normally JSON.
        """
        # The SDK has wrapped this proxy in another function, whose call is already the step.
        if running_step() is not None:
            return await self._target(context, text)
        tool = self._owner
        call = ToolCall.from_text(tool.name, context.tool_call_id, text, tool)
        agent_name = _agent_name_of(tool)
        record = self._scope.record_of(call)
        # An input guardrail rejected this call in an earlier pass. That stands even if a deploy has removed the
        # guardrail.
        if (rejection := earlier_rejection(record)) is not None:
            return await _exempt_from_schema(tool, context, rejection, is_denied=True)
        # ``__wrapped__`` is the user's function behind a ``@function_tool``.
        step = _ToolStep(self._scope, call, context, getattr(tool, "__wrapped__", None))
        # An agent runs in a `ctx.host` instead of a step.
        find_execution = step.records if agent_name is None else partial(host_records, call.id)
        decision = await self._decide(call, find_execution)
        if decision.arguments != call.arguments:
            # An approver has edited the arguments. `_output_item` passes the notice on to the model.
            text = json.dumps(decision.arguments)
            self._scope.notices[call.id] = decision.notice
        if not decision.allowed:
            return await self._finish(context, record, decision.notice, is_denied=True)
        if agent_name is not None:
            return as_filtered(record, tool, await self._run_agent(agent_name, context, text, decision))
        output = await step.run(
            lambda: self._invoke(step, _with_arguments(context, text), text),
            decision.arguments,
            is_filtered=bool(tool.tool_output_guardrails),
        )
        note_finished_call(server_of(tool))
        return await self._finish(context, record, output, is_denied=False)

    async def _decide(self, call: ToolCall, find_execution: Callable[[], list[PastOperation]]) -> CallDecision:
        """Return whether a call may run, and with which arguments. This waits for people if the policy asks them.

        `find_execution` returns the journal's records of the call, which show whether it has already begun.
        """
        decision = await self._scope.permit(call, find_execution)
        # A guardrail that allowed the call at first may object on replay. That stops the call if it has not begun.
        if decision.allowed and (objection := objection_to(self._scope, call, find_execution)) is not None:
            return CallDecision(allowed=False, arguments=call.arguments, notice=objection)
        return decision

    async def _finish(self, context: ToolContext[Any], record: CallRecord, output: Any, *, is_denied: bool) -> Any:
        """Return what the SDK gets for a call, given the tool's output or, with `is_denied`, the notice of a denial."""
        tool = self._owner
        # If an output guardrail replaced this output and was removed since, use its recorded replacement.
        filtered_output = as_filtered(record, tool, output)
        is_replaced = filtered_output is not output
        # Keep the output in case the run stops, unless guardrails have yet to check it.
        if not tool.tool_output_guardrails:
            self._scope.outputs[context.tool_call_id] = filtered_output
        return await _exempt_from_schema(tool, context, filtered_output, is_denied=is_denied or is_replaced)

    async def _invoke(self, step: _ToolStep, context: ToolContext[Any], text: str) -> Any:
        """Call the real tool, with its timeout and error handling. This is the body of the step."""
        tool = _with_raised_errors(self._owner, step)
        invoke = partial(invoke_function_tool, function_tool=tool, context=context, arguments=text)
        # For an MCP tool, this warns if the session with its server is not the earlier one.
        return await call_checking_session(server_of(self._owner), invoke)

    async def _run_agent(self, agent: str, context: ToolContext[Any], text: str, decision: CallDecision) -> Any:
        """Run an agent that is used as a tool, in a nested `ctx.host` with its own scope, and return its output.

        The call is not a step, because the inner agent makes its own steps. If that agent stops for an approval, the
        SDK calls the tool again after the decision, and the second call continues with the same inner scope.
        """
        outer = self._scope
        tool_name, call_id = self._owner.name, context.tool_call_id
        # Fail the run if the tool has a limit, for which only a step can wait.
        reject_limit(tool_name, outer.options.tools.get(tool_name, {}).get("limit"), "it runs an agent")
        inner = outer.interrupted.pop((tool_name, call_id), None) or AgentScope(outer.options, agent)
        # Tell `runner.py` that the `Runner.run` inside the real tool belongs to this scope.
        inner.expect_runner()

        async def run() -> Any:
            scope_variable.set(inner)
            return await self._target(context, text)

        output = await current_context().host(run(), key=call_id)
        # Stream the inner agent's last tool results.
        inner.finish()
        if inner.result is not None and inner.result.interruptions:
            outer.interrupted[tool_name, call_id] = inner
            outer.grant(tool_name, call_id, decision)  # Let the SDK's second call pass without a new approval.
        elif not self._owner.tool_output_guardrails:
            outer.outputs[call_id] = output
        return output


def _with_arguments(context: ToolContext[Any], text: str) -> ToolContext[Any]:
    """Return a context for the arguments in `text`, which an approver may have edited.

    The SDK's context cannot be reused after an edit, because it may hold the model's arguments in parsed form.
    """
    if text == context.tool_arguments:
        return context
    copied_fields = {
        name: getattr(context, name) for name in ("tool_call", "agent", "tool_name", "tool_namespace", "run_config")
    }
    return ToolContext.from_agent_context(context, context.tool_call_id, tool_arguments=text, **copied_fields)


def _with_raised_errors(tool: FunctionTool, step: _ToolStep) -> FunctionTool:
    """Return a copy of a tool that raises the errors that its step must see, to retry or to pause a limit.

    The SDK passes a tool's error to the tool's failure function. It gives the model the returned text, or raises the
    error if the function returns None. The copy's failure function saves the text in ``step.reported_error`` and
    returns None, so that the model gets the text only after the last try.
    """

    async def note(context: RunContextWrapper[Any], error: Exception) -> Any:
        text = await maybe_invoke_function_tool_failure_error_function(function_tool=tool, context=context, error=error)
        if isinstance(error, ModelBehaviorError):
            return text  # A retry would not help: only the model can correct its arguments.
        if not (step.settings.get("retry") or asks_to_pause(error)):
            return text
        step.reported_error = None if text is None else (error, text)
        return None

    return set_function_tool_failure_error_function(copy.copy(tool), note)


async def _exempt_from_schema(tool: FunctionTool, context: ToolContext[Any], output: Any, *, is_denied: bool) -> Any:
    """Return `output`, after exempting it from the tool's output schema if it is an error text or a denial.

    The SDK validates outputs against ``output_json_schema``, which such a text would fail. Text that does not look like
    a JSON object is taken for an error if the tool uses the SDK's default failure function. `is_denied` says that the
    text comes from the policy, an approver or a guardrail.
    """
    if tool.output_json_schema is None or not isinstance(output, str) or output.lstrip().startswith("{"):
        return output
    if is_denied or resolve_function_tool_failure_error_function(tool) is default_tool_error_function:
        # The SDK skips the validation if its default failure function has marked the context. Call that function with a
        # cancellation, for which it has no other effect.
        # Without a second argument, the copy gets the default failure function.
        default = set_function_tool_failure_error_function(copy.copy(tool))
        error = asyncio.CancelledError()
        await maybe_invoke_function_tool_failure_error_function(function_tool=default, context=context, error=error)
    return output


def _handoff_variables(invoke: Any) -> dict[str, Any]:
    """Return by name the variables of the call of ``handoff()`` that has made an ``on_invoke_handoff``."""
    closure = _closure_of(invoke)
    # In newer releases of the SDK, a second function calls ``on_handoff``.
    return _closure_of(closure.get("invoke_callback")) | closure


def _closure_of(invoke: Any) -> dict[str, Any]:
    """Return by name the closure variables of a function, or of the functions among a partial's arguments."""
    functions = filter(inspect.isfunction, getattr(invoke, "args", (invoke,)))
    return {name: value for function in functions for name, value in inspect.getclosurevars(function).nonlocals.items()}


class _HandoffProxy(Proxy):
    """The proxy for `Handoff.on_invoke_handoff`, which makes the user's ``on_handoff`` callback a step.

    The real function calls ``on_handoff`` and returns the agent that takes over. A replay must return that agent
    without calling the function, so the proxy reads the agent from the function's closure.
    """

    async def __call__(self, context: RunContextWrapper[Any], text: str) -> Any:
        closure = _handoff_variables(self._target)
        # Make no step if there is no callback, if the agent is unknown, or in an old journal.
        if closure.get("on_handoff") is None or not isinstance(closure.get("agent"), Agent) or is_old_journal():
            return await self._target(context, text)

        async def hand_off() -> None:
            await self._target(context, text)

        name = self._owner.tool_name
        settings, shared = settings_of(self._scope.options.tools, name), {"context": context.context}
        user_call = UserCall(name, kwargs=ToolCall.from_text(name, "", text).arguments)
        await as_step(
            f"{self._scope.agent}.{name}",
            text,
            hand_off,
            settings=settings,
            raises=(Exception,),
            shared=shared,
            user_call=user_call,
        )
        return closure["agent"]


class _LocalToolProxy(Proxy):
    """The base of the proxies for custom, shell and patch tools. Approvers cannot edit their arguments."""

    async def _run(
        self,
        call_id: str,
        arguments: dict[str, Any],
        context: RunContextWrapper[Any],
        body: Callable[[], Any],
        denied: Callable[[str], Any] = str,
    ) -> Any:
        """Apply the policy to a call, and run `body` as a step if the call is allowed.

        Otherwise return ``denied(notice)``, which converts the notice to the tool's result type.
        """
        call = ToolCall(self._owner.name, call_id, arguments)
        step = _ToolStep(self._scope, call, context)
        decision = await self._scope.permit(call, step.records)
        return await step.run(body, arguments) if decision.allowed else denied(decision.notice)


class _CustomToolProxy(_LocalToolProxy):
    """The proxy for `CustomTool.on_invoke_tool`, whose input is free text."""

    async def __call__(self, context: ToolContext[Any], text: str) -> Any:
        return await self._run(context.tool_call_id, {"input": text}, context, lambda: self._target(context, text))


class _ShellExecutorProxy(_LocalToolProxy):
    """The proxy for the executor of a `ShellTool` or `LocalShellTool`."""

    async def __call__(self, request: Any) -> Any:
        action = _without_none_values(to_jsonable_python(request.data.action))
        return await self._run(request.data.call_id, action, request.ctx_wrapper, lambda: self._target(request))


class _PatchEditorProxy(_LocalToolProxy):
    """The proxy for the editor of an `ApplyPatchTool`. Each file operation is a step."""

    async def _edit(self, operation: ApplyPatchOperation) -> Any:
        arguments = _without_none_values(
            {name: getattr(operation, name) for name in ("type", "path", "diff", "move_to")}
        )
        return await self._run(
            # The SDK gives an editor no call id, so the path serves as the id.
            operation.path,
            arguments,
            operation.ctx_wrapper,
            lambda: getattr(self._target, operation.type)(operation),
            lambda reason: ApplyPatchResult("failed", reason),
        )

    create_file = update_file = delete_file = _edit


def _without_none_values(arguments: dict[str, Any]) -> dict[str, Any]:
    return {name: value for name, value in arguments.items() if value is not None}
