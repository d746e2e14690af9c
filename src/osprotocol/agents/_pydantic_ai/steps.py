"""What an agent of Pydantic AI does, as steps and messages of a run."""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Mapping
from contextvars import ContextVar
from dataclasses import dataclass, replace
from datetime import timedelta
from functools import partial
from itertools import count
from typing import Any

from pydantic import JsonValue
from pydantic_ai.durable_exec import (
    CallableOperationBackend,
    DurableOperationId,
    ExternalEventError,
    ExternalEventWaiter,
    JournalOperationNamer,
    ModelRequestId,
    RoleBasedOperationConfig,
    ToolsetCallToolId,
    WorkspaceCall,
    durable_unit_scope,
    record_durable_unit,
)
from pydantic_ai.exceptions import (
    ApprovalRequired,
    CallDeferred,
    ModelRetry,
    SkipToolExecution,
    ToolFailed,
    ToolFailedError,
    ToolRetryError,
    UserError,
)
from pydantic_ai.tools import RunContext, ToolDefinition
from pydantic_ai.toolsets import ToolsetTool, WrapperToolset
from pydantic_core import to_jsonable_python

from osprotocol._values.tagged.objects import UnstorableError, dump_tagged, load_tagged
from osprotocol.agents._calls import BLOCKED, CallRecord
from osprotocol.agents._guards import Guards, warn_of_objection
from osprotocol.agents._hosted import (
    StepSettings,
    as_step,
    name_without_suffix,
    record_of,
    settings_of,
    step_records,
    warn,
    with_declared,
)
from osprotocol.agents._internals import require_internal
from osprotocol.agents._limit_keys import UserCall
from osprotocol.agents._limits import refuse_limit
from osprotocol.agents._mcp_sessions import call_on, note_finished_call
from osprotocol.agents._pydantic_ai.context import ContextChanges
from osprotocol.agents._pydantic_ai.run import AgentRun, current_run, run_of
from osprotocol.agents._pydantic_ai.servers import server_of
from osprotocol.agents._pydantic_ai.values import AsJson
from osprotocol.context import current_context, current_step
from osprotocol.errors import InputExpiredError, NoClientError, WrongTaskError

_FORMAT = "osprotocol_format"
"""In the answers of a model. Releases up to 62416b8 did not write it, and made fewer steps after an answer."""
_NOT_REQUESTS = ("cancel_suspended_response", "compact_messages", "count_tokens")
"""What follows ``AGENT.model.`` in the names of the other operations of a model."""
_SIGNALS: dict[str, type[Exception]] = {
    signal.__name__: signal for signal in (ApprovalRequired, CallDeferred, ModelRetry, ToolFailed)
}
"""What a function raises to steer the agent. Its step has not failed."""
_RETURNS = ("tool_return", "tool_content_result")

called_tool: ContextVar[str] = ContextVar("osprotocol_called_tool", default="")
"""The name by which the model calls the tool that runs here. Its toolset may know it by another."""
_asking_delegates: ContextVar[list[str] | None] = ContextVar("osprotocol_asking_delegates", default=None)


class Steps(CallableOperationBackend[StepSettings]):
    """Makes each operation of an agent a step: ``AGENT.model``, ``AGENT.TOOL``, or named after what else it is."""

    def __init__(self, agent: str, model: StepSettings, tools: Mapping[str, StepSettings]) -> None:
        config = RoleBasedOperationConfig[StepSettings](
            model=model, event={}, capability={}, tool={}, resolve_tool=lambda _, tool, name: self._settings(name)
        )
        super().__init__(namer=_Names(agent), config=config)
        self._agent, self._tools = agent, tools

    def _settings(self, tool: str) -> StepSettings:
        return settings_of(self._tools, called_tool.get() if tool and called_tool.get() in self._tools else tool)

    async def execute(
        self,
        *,
        operation_id: DurableOperationId,
        name: str,
        body: Callable[[], Awaitable[object]],
        cache_key: tuple[object, ...],
        config: StepSettings,
    ) -> object:
        ctx = _part_of(cache_key, RunContext)
        run = (current_run.get() or AgentRun()) if ctx is None else run_of(ctx)
        call = _identity_of(cache_key, run)
        if isinstance(operation_id, ModelRequestId | ToolsetCallToolId):
            require_internal(ctx is not None, "pydantic-ai-slim", "the RunContext in the key of an operation")
        if hasattr(operation_id, "model_id"):  # a deploy may change the model
            plain = name.removesuffix(f".{operation_id.model_id}")
            name = name_without_suffix(plain, name[len(plain) :], call, _NOT_REQUESTS)
        if isinstance(operation_id, ModelRequestId):
            require_internal(hasattr(operation_id, "model_id"), "pydantic-ai-slim", "ModelRequestId.model_id")

            async def ask() -> object:
                answer: Any = await body()
                return answer | {_FORMAT: 1}

            deps = run.deps if operation_id.streaming else None  # a handler of its events runs in the step
            recorded = record_of(name, call) if run.transcript.stream else None
            drafts = run.transcript.unsettled[:]
            answer = dict(await _step(name, call, ask, config, deps))
            if recorded is not None and run.transcript.unsettled == drafts:
                run.transcript.replayed(recorded)
            run.model_step, run.is_from_release = name, answer.pop(_FORMAT, None) is None
            return answer
        # Pydantic AI itself stores the usage of a capability's operation.
        if ctx is None or not isinstance(operation_id, ToolsetCallToolId):
            config = _settings_of_other(operation_id, config)
            return await _step(name, call, body, config, run.deps, content=run.label if ctx is None else None)
        tool = _part_of(cache_key, ToolsetTool, ToolDefinition)
        server = server_of(tool, operation_id.toolset_id)
        body = partial(call_on, server, body)
        arguments = _part_of(cache_key, dict)
        user_call = _user_call(ctx, tool, arguments)
        settings = with_declared(config, user_call.function)
        stored = await _tool_step(ctx, name, call, body, settings, ContextChanges(ctx), arguments, user_call)
        note_finished_call(server)
        return stored

    async def call_function(
        self,
        ctx: RunContext[Any],
        name: str,
        body: Callable[[], Awaitable[Any]],
        settings: StepSettings | None,
        user_call: UserCall,
        arguments: Any = None,
    ) -> Any:
        """Make a step of a function for which Pydantic AI has no durable operation.

        Such a function cannot opt out with ``durable=False``. If it turns out that it cannot be a step, its step says
        so, and it runs as code of the workflow in each pass.
        """
        run = run_of(ctx)
        step, call = f"{self._agent}.{name}", [[run.label, ctx.tool_call_id]]
        if run.ran_without_step(step, call):
            warn(f"{step} runs again at each replay of this run, because an earlier release did not store its result")
            return await body()
        attempt, changes = _FunctionCall(body), ContextChanges(ctx, with_messages=True)
        settings = with_declared(settings or self._settings(name), user_call.function)
        stored = await _tool_step(ctx, step, call, attempt.outcome, settings, changes, arguments, user_call)
        if "signal" in stored:
            raise _SIGNALS[stored["signal"]](**load_tagged(stored["arguments"]))
        if "result" in stored:
            return load_tagged(stored["result"])
        refuse_limit(name, settings.get("limit"), stored["not_a_step"])
        warn(f"{step} runs again at each replay, because {stored['not_a_step']}; put its effects in a tool")
        if attempt.unstorable:
            return attempt.unstorable[0]

        async def again() -> Any:
            return await body()

        return await current_context().host(again(), key=f"{run.label} {ctx.tool_call_id} {step}")

    def execution_attempt(self) -> int:
        return current_step().attempt


def _part_of(key: tuple[object, ...], *kinds: type) -> Any:
    return next((part for part in key if isinstance(part, kinds)), None)


def _identity_of(key: tuple[object, ...], run: AgentRun) -> list[list[Any]]:
    """Return what identifies an operation. The rest of its key has messages, whose times are others on replay."""
    return [
        [run.label, part.tool_call_id] if isinstance(part, RunContext) else [part.method, part.path]
        for part in key
        if isinstance(part, RunContext | WorkspaceCall)
    ]


def _settings_of_other(operation_id: DurableOperationId, settings: StepSettings) -> StepSettings:
    """Return the options of another operation. Listing tools and validating arguments do not count for a limit."""
    own = StepSettings(**settings)
    if not hasattr(operation_id, "model_id"):
        own.pop("limit", None)
    return own


def _user_call(
    ctx: RunContext[Any], tool: ToolsetTool[Any] | ToolDefinition | None, arguments: dict[str, Any] | None
) -> UserCall:
    """Describe the call of a tool. Pydantic AI has validated the arguments of a function, but not of an MCP tool."""
    definition: Any = getattr(tool, "tool_def", tool)
    function_schema = getattr(getattr(tool, "call_func", None), "__self__", None)
    function = getattr(function_schema, "function", None)
    schema = getattr(definition, "parameters_json_schema", None) if function is None else None
    return UserCall(called_tool.get() or ctx.tool_name or "tool", function, (), arguments or {}, schema, {"ctx": ctx})


class ToolGuards(Guards):
    """The capabilities and wrapping toolsets around a call.

    Attributes:
        ctx: of the call.
    """

    signals = (*_SIGNALS.values(), SkipToolExecution, ToolFailedError, ToolRetryError)

    def __init__(self, record: CallRecord, ctx: RunContext[Any], args: dict[str, Any]) -> None:
        super().__init__(record, ctx.tool_name or "", "approved" * ctx.tool_call_approved)
        self.ctx, self._args = ctx, args
        self._checked: tuple[Any, int] = None, 0

    def repeats(self, arguments: Any) -> bool:
        """Whether the policy has just allowed a try with these arguments. Release 0.3.0 asked about each."""
        (earlier, tries), self._checked = self._checked, (arguments, len(self._tries))
        return earlier == arguments and tries < len(self._tries) and not self.record.is_asked_again

    async def replay(self, label: str, answer: Any) -> None:
        async def block() -> None:  # for an interrupted step that a person retries
            warn_of_objection(self.tool)
            raise ToolFailed(BLOCKED)

        ctx = self.ctx
        if label == "hosted" and self._end is not None and ctx.tool_manager is not None:  # all its steps have ended
            tool, key = (ctx.tool_manager.tools or {})[self.tool], f"{run_of(ctx).label} {ctx.tool_call_id}"
            run = partial(ctx.tool_manager.toolset.call_tool, self.tool, self._args, ctx, tool)
            await self.make_try(label, lambda: current_context().host(run(), key=key), self.dump)
            ctx.usage.tool_calls += 1
        elif step_records(label, call := [[run_of(ctx).label, ctx.tool_call_id]]):
            stored = await _tool_step(ctx, label, call, block, {}, ContextChanges(ctx))
            ctx.usage.tool_calls += "result" in stored


tool_guards: ContextVar[ToolGuards | None] = ContextVar("osprotocol_pydantic_ai_guards", default=None)


def guards_of(ctx: RunContext[Any]) -> ToolGuards | None:
    """Those of the call that a context belongs to."""
    found = tool_guards.get()
    is_own = found is not None and (found.ctx.run_id, found.ctx.tool_call_id) == (ctx.run_id, ctx.tool_call_id)
    return found if is_own else None


async def _tool_step(
    ctx: RunContext[Any],
    name: str,
    call: object,
    body: Callable[[], Awaitable[Any]],
    settings: StepSettings,
    changes: ContextChanges,
    arguments: Any = None,
    user_call: UserCall | None = None,
) -> Any:
    """One try of a call."""
    run, guards = run_of(ctx), guards_of(ctx)
    if guards is None:
        return await _step(name, call, body, settings, run.deps, changes, user_call=user_call)
    enter = guards.next_key(name, to_jsonable_python(arguments, serialize_unknown=True, bytes_mode="base64"))

    async def keyed() -> Any:
        enter()
        return await body()

    step = partial(_step, name, call, keyed, settings, run.deps, changes, user_call=user_call)
    stored = await guards.make_try(name, step, lambda one: one.get("result", one) if isinstance(one, dict) else one)
    if guards.record.key is None and isinstance(stored, dict) and stored.get("kind") in _RETURNS:
        run.transcript.skip_result(ctx.tool_call_id)
    return stored


class _FunctionCall:
    """What the step of `Steps.call_function` does.

    Attributes:
        unstorable: has the result, if that cannot be stored.
    """

    def __init__(self, body: Callable[[], Awaitable[Any]]) -> None:
        self._body = body
        self.unstorable: list[Any] = []

    async def outcome(self) -> dict[str, Any]:
        """What is stored."""
        result: Any = None
        delegates: list[str] = []
        _asking_delegates.set(delegates)
        try:
            with durable_unit_scope():
                result = await self._body()
        except (WrongTaskError, NoClientError):
            return {"not_a_step": "it uses the context of the workflow"}
        except Exception as error:
            signal = error.__cause__ if isinstance(error, ToolRetryError) else error  # wrapped for text output
            if not delegates and isinstance(signal, tuple(_SIGNALS.values())):
                return _dump_signal(signal)
            if not delegates:
                raise
        if delegates:
            return {"not_a_step": f"it runs agent {delegates[0]!r}, which may ask people"}
        try:
            return {"result": dump_tagged(result)}
        except UnstorableError as error:
            self.unstorable.append(result)
            return {"not_a_step": f"its result cannot be stored: {error}"}


def leave_function_step(agent: str) -> None:
    """An agent may have to ask people, which it cannot in a step.

    Raises:
        UserError: it runs in a step of `Steps.call_function`, which takes this as its cue.
    """
    if (delegates := _asking_delegates.get()) is not None:
        delegates.append(agent)
        raise UserError(f"Agent {agent!r} may need approvals, so it cannot run in a step.")


def _dump_signal(signal: object) -> dict[str, Any]:
    name = next(name for name, kind in _SIGNALS.items() if isinstance(signal, kind))
    arguments = {key: value for key, value in vars(signal).items() if key in ("message", "metadata", "kind")}
    return {"signal": name, "arguments": dump_tagged(arguments)}


async def _step(
    name: str,
    call: object,
    body: Callable[[], Awaitable[Any]],
    settings: StepSettings,
    deps: Any,
    changes: ContextChanges | None = None,
    content: object = None,
    user_call: UserCall | None = None,
) -> Any:
    """A step whose changes to `deps`, and to the rest of a tool's context, are there after a replay too."""
    is_new = False

    async def make() -> object:
        nonlocal is_new
        is_new = True
        return await (body() if changes is None else changes.record(body))

    shared = None if deps is None else {"deps": deps}
    step = as_step(
        name,
        call,
        make,
        codec=AsJson(),
        settings=settings,
        raises=(Exception,),
        shared=shared,
        content=content,
        user_call=user_call,
    )
    try:
        return await (step if changes is None else changes.restore(step))
    finally:
        record_durable_unit(executed=is_new)


@dataclass
class InSteps(WrapperToolset[Any]):
    """A toolset that Pydantic AI does not make durable: one of the user's own class, or one given to a single run."""

    steps: Steps

    async def call_tool(
        self, name: str, tool_args: dict[str, Any], ctx: RunContext[Any], tool: ToolsetTool[Any]
    ) -> Any:
        if tool.tool_def.durable is False:
            return await self.wrapped.call_tool(name, tool_args, ctx, tool)
        server = server_of(tool, self.wrapped.id)
        body = partial(call_on, server, lambda: self.wrapped.call_tool(name, tool_args, ctx, tool))
        result = await self.steps.call_function(ctx, name, body, None, _user_call(ctx, tool, tool_args), tool_args)
        note_finished_call(server)
        return result


class _Names(JournalOperationNamer):
    """Names that people read in lists of steps."""

    def __init__(self, agent: str) -> None:
        super().__init__(agent)
        self._agent = agent

    def invocation_name(self, operation_id: DurableOperationId, *, label: str | None) -> Any:
        named = super().invocation_name(operation_id, label=label)
        name = named.operation_name.removeprefix(f"{self._agent}__")
        if isinstance(operation_id, ToolsetCallToolId) and label is not None:
            name = label
        elif isinstance(operation_id, ModelRequestId):
            name = name.replace("model.request_stream", "model").replace("model.request", "model")
        return replace(named, operation_name=f"{self._agent}.{name}")


class Messages(ExternalEventWaiter):
    """Waits for answers from outside, which come as messages: ``await client.send(NAME, answer, key=TOKEN)``."""

    def __init__(self, agent: str, run: str) -> None:
        self._agent = agent
        self._run = run
        self._numbers = count(1)

    async def wait(
        self, name: str, *, ask: Callable[[str], Awaitable[JsonValue]], timeout: timedelta | None
    ) -> JsonValue:
        token = f"{self._run}-{next(self._numbers)}"
        answer: JsonValue = await as_step(f"{self._agent}.{name}", token, lambda: ask(token), raises=(Exception,))
        if answer is None:
            try:
                answer = await current_context().wait_for_message(name, key=token, timeout=timeout)
            except InputExpiredError as error:
                raise ExternalEventError(str(error)) from None
        return answer
