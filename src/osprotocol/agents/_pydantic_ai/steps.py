"""Executes the model requests, tool calls and other operations of a Pydantic AI agent as steps.

Pydantic AI passes each *durable operation* to a backend, here `StepBackend`, which `Durable` in `agents/pydantic_ai.py`
creates. It has no such operation for output functions, or for the tools of some toolsets (see `InSteps`). So there are
two entries, and every path ends in `_step`:

- `StepBackend.execute` calls `_model_step` for a model request, and `_toolset_step` for a tool call.
- `StepBackend.call_function` runs a function without an operation as a `_FunctionCall`.

Tools and functions both pass through `_tool_step`.

`run` is the `AgentRun` of one ``agent.run``, and its `label` is an id that is the same in every pass. A step's *call
value*, `call`, distinguishes it from other steps of the same name. It is usually ``[[run.label, tool_call_id]]``, with
None as the id for a model request. *Guards* are the user's capabilities and wrapping toolsets around a tool call; each
time that they let it through is a *try*. `ContextChanges` stores what a step changes in the `RunContext`, such as its
usage, and repeats that on replay.
"""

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

from osprotocol._legacy.agents import name_without_suffix
from osprotocol._legacy.pydantic_ai import ran_without_step
from osprotocol._values.tagged.objects import UnstorableError, dump_tagged, load_tagged
from osprotocol.agents._calls import BLOCKED, CallRecord
from osprotocol.agents._guards import Guards, warn_of_objection
from osprotocol.agents._hosted import (
    StepSettings,
    as_step,
    record_of,
    settings_of,
    step_records,
    warn,
    with_declared_options,
)
from osprotocol.agents._internals import require_internal
from osprotocol.agents._limit_keys import UserCall
from osprotocol.agents._limits import reject_limit
from osprotocol.agents._mcp_sessions import call_checking_session, note_finished_call
from osprotocol.agents._pydantic_ai.context import ContextChanges
from osprotocol.agents._pydantic_ai.run import AgentRun, current_run, run_of
from osprotocol.agents._pydantic_ai.servers import server_of
from osprotocol.agents._pydantic_ai.values import OperationCodec
from osprotocol.context import current_context, current_step
from osprotocol.errors import InputExpiredError, NoClientError, WrongTaskError

_FORMAT_KEY = "osprotocol_format"
"""A key that is added to each stored model response. Without it, `_legacy/pydantic_ai.py` applies."""
_OTHER_MODEL_OPERATIONS = ("cancel_suspended_response", "compact_messages", "count_tokens")
"""The suffixes after ``AGENT.model.`` that name a model's other operations, as opposed to a model id."""
_SIGNALS: dict[str, type[Exception]] = {
    signal.__name__: signal for signal in (ApprovalRequired, CallDeferred, ModelRetry, ToolFailed)
}
"""By name, the exceptions with which a function controls the agent. They are stored as results, not as failures."""
_RETURN_KINDS = ("tool_return", "tool_content_result")
"""The values of ``kind`` in a stored tool result which mean that the tool returned normally."""

called_tool: ContextVar[str] = ContextVar("osprotocol_called_tool", default="")
"""The name by which the model called the current tool. Its toolset may use another name, such as one without a
prefix."""
_asking_delegates: ContextVar[list[str] | None] = ContextVar("osprotocol_asking_delegates", default=None)
"""In the step of `StepBackend.call_function`, the names of the inner agents that may need approvals. None elsewhere."""


class StepBackend(CallableOperationBackend[StepSettings]):
    """The backend that runs each durable operation of an agent as a step, such as ``AGENT.model`` or ``AGENT.TOOL``.

    Args:
        agent: the name of the agent.
        model: the options for the model's steps.
        tools: the options for the tools' steps, by tool name.
    """

    def __init__(self, agent: str, model: StepSettings, tools: Mapping[str, StepSettings]) -> None:
        config = RoleBasedOperationConfig[StepSettings](
            model=model, event={}, capability={}, tool={}, resolve_tool=lambda _, tool, name: self._settings(name)
        )
        super().__init__(namer=_StepNamer(agent), config=config)
        self._agent, self._tools = agent, tools

    def _settings(self, tool: str) -> StepSettings:
        """Return the step options for a tool. An entry under the name that the model used takes precedence."""
        if tool and called_tool.get() in self._tools:
            return settings_of(self._tools, called_tool.get())
        return settings_of(self._tools, tool)

    async def execute(
        self,
        *,
        operation_id: DurableOperationId,
        name: str,
        body: Callable[[], Awaitable[object]],
        cache_key: tuple[object, ...],
        config: StepSettings,
    ) -> object:
        """Execute or replay one operation for Pydantic AI, and return its result as JSON data.

        There are three cases: a model request, a tool call, and any other operation, such as listing tools. `cache_key`
        holds the operation's inputs, from which the `RunContext`, the tool and its arguments are picked by type.
        """
        ctx = _first_of_type(cache_key, RunContext)
        run = (current_run.get() or AgentRun()) if ctx is None else run_of(ctx)
        call = _identity_of(cache_key, run)
        if isinstance(operation_id, ModelRequestId | ToolsetCallToolId):
            # This raises an error if the installed Pydantic AI lacks the detail that the last argument describes.
            require_internal(ctx is not None, "pydantic-ai-slim", "the RunContext in the key of an operation")
        # Pydantic AI appends the model's id to the name. Drop it, because a deploy may change the model. The name keeps
        # an id only to match a recorded step.
        if hasattr(operation_id, "model_id"):
            base_name = name.removesuffix(f".{operation_id.model_id}")
            name = name_without_suffix(base_name, call, _OTHER_MODEL_OPERATIONS)
        if isinstance(operation_id, ModelRequestId):
            require_internal(hasattr(operation_id, "model_id"), "pydantic-ai-slim", "ModelRequestId.model_id")
            return await _model_step(run, name, call, body, config, is_streaming=operation_id.streaming)
        if ctx is not None and isinstance(operation_id, ToolsetCallToolId):
            return await _toolset_step(ctx, name, call, body, config, cache_key, operation_id.toolset_id)
        # Other operations need no `ContextChanges`: Pydantic AI itself stores the usage of a capability's operation.
        settings = _settings_of_other(operation_id, config)
        return await _step(name, call, body, settings, run.deps, content=run.label if ctx is None else None)

    async def call_function(
        self,
        ctx: RunContext[Any],
        name: str,
        body: Callable[[], Awaitable[Any]],
        settings: StepSettings | None,
        user_call: UserCall,
        arguments: Any = None,
    ) -> Any:
        """Call a function for which Pydantic AI has no durable operation as a step, and return its result.

        Such a function cannot opt out with ``durable=False``, so it may turn out to be unfit for a step: it uses the
        workflow's context, runs an agent that may need approvals, or returns something that cannot be stored. The step
        then records that fact, and the function runs as hosted code in every pass, with a warning.

        Args:
            ctx: the context of the call.
            name: the name of the tool or output function.
            body: makes the call.
            settings: the step's options, or None to look them up by `name`.
            user_call: describes the call, for the key of a limit.
            arguments: the tool's arguments. A further try with other arguments may get another idempotency key.
        """
        run = run_of(ctx)
        step, call = f"{self._agent}.{name}", [[run.label, ctx.tool_call_id]]
        if ran_without_step(run, step, call):
            warn(f"{step} runs again at each replay of this run, because an earlier release did not store its result")
            return await body()
        function_call, changes = _FunctionCall(body), ContextChanges(ctx, with_messages=True)
        settings = with_declared_options(settings or self._settings(name), user_call.function)
        stored = await _tool_step(ctx, step, call, function_call.outcome, settings, changes, arguments, user_call)
        if "signal" in stored:
            raise _SIGNALS[stored["signal"]](**load_tagged(stored["arguments"]))
        if "result" in stored:
            return load_tagged(stored["result"])
        # The function is not a step. Only a step can wait for a limit, so fail the run if the function has one.
        reject_limit(name, settings.get("limit"), stored["not_a_step"])
        warn(f"{step} runs again at each replay, because {stored['not_a_step']}; put its effects in a tool")
        # The function has just returned in this pass, so do not call it a second time.
        if function_call.unstorable:
            return function_call.unstorable[0]

        async def again() -> Any:
            return await body()

        return await current_context().host(again(), key=f"{run.label} {ctx.tool_call_id} {step}")

    def execution_attempt(self) -> int:
        return current_step().attempt


async def _model_step(
    run: AgentRun,
    name: str,
    call: object,
    body: Callable[[], Awaitable[object]],
    settings: StepSettings,
    *,
    is_streaming: bool,
) -> object:
    """Execute or replay a model request, note it in `run`, and return the response as JSON data."""

    async def ask() -> object:
        answer: Any = await body()
        return answer | {_FORMAT_KEY: 1}

    # In a streaming request, the user's event handler runs inside the step, and may change `deps`.
    deps = run.deps if is_streaming else None
    # This is the step's record from an earlier pass, if there is one.
    recorded = record_of(name, call) if run.transcript.stream else None
    # A draft is a streamed response. `AskedInStep` in `_pydantic_ai/model.py` adds one when it calls the model.
    drafts_before = run.transcript.unsettled[:]
    answer = dict(await _step(name, call, ask, settings, deps))
    # If no draft was added, the step was replayed, and the transcript needs a draft for what the earlier pass streamed.
    if recorded is not None and run.transcript.unsettled == drafts_before:
        run.transcript.replayed(recorded)
    run.model_step = name
    run.is_from_old_release = answer.pop(_FORMAT_KEY, None) is None
    return answer


async def _toolset_step(
    ctx: RunContext[Any],
    name: str,
    call: object,
    body: Callable[[], Awaitable[object]],
    settings: StepSettings,
    cache_key: tuple[object, ...],
    toolset_id: str | None,
) -> object:
    """Execute or replay the call of a tool whose toolset Pydantic AI has made durable, and return the stored result."""
    tool = _first_of_type(cache_key, ToolsetTool, ToolDefinition)
    # `server` is None unless this is an MCP tool. It serves only to warn if the run continues on a new session.
    server = server_of(tool, toolset_id)
    body = partial(call_checking_session, server, body)
    arguments = _first_of_type(cache_key, dict)
    user_call = _user_call(ctx, tool, arguments)
    # Add the options of the tool's function, if that is a `@step` with a limit.
    settings = with_declared_options(settings, user_call.function)
    stored = await _tool_step(ctx, name, call, body, settings, ContextChanges(ctx), arguments, user_call)
    note_finished_call(server)
    return stored


def _first_of_type(cache_key: tuple[object, ...], *kinds: type) -> Any:
    """Return the first item of an operation's cache key that has one of the given types, or None."""
    return next((part for part in cache_key if isinstance(part, kinds)), None)


def _identity_of(cache_key: tuple[object, ...], run: AgentRun) -> list[list[Any]]:
    """Return the call value that identifies an operation's step.

    The rest of the cache key is omitted because it contains messages, whose timestamps differ on replay.
    """
    return [
        [run.label, part.tool_call_id] if isinstance(part, RunContext) else [part.method, part.path]
        for part in cache_key
        if isinstance(part, RunContext | WorkspaceCall)
    ]


def _settings_of_other(operation_id: DurableOperationId, settings: StepSettings) -> StepSettings:
    """Return the step options for an operation that is neither a model request nor a tool call.

    Only a model's operations keep their limit. Listing tools or validating arguments must not count toward a tool's
    limit.
    """
    adjusted = StepSettings(**settings)
    if not hasattr(operation_id, "model_id"):
        adjusted.pop("limit", None)
    return adjusted


def _user_call(
    ctx: RunContext[Any], tool: ToolsetTool[Any] | ToolDefinition | None, arguments: dict[str, Any] | None
) -> UserCall:
    """Describe a tool call, so that a limit can compute its key from the arguments.

    Pydantic AI has already validated the arguments of a Python function. For other tools, such as MCP tools, it has
    not, so the description includes their schema.
    """
    definition: Any = getattr(tool, "tool_def", tool)
    # For a Python tool, `call_func` is a bound method of an object that has the user's `function`.
    function_schema = getattr(getattr(tool, "call_func", None), "__self__", None)
    function = getattr(function_schema, "function", None)
    schema = getattr(definition, "parameters_json_schema", None) if function is None else None
    # The empty tuple is the positional arguments, of which a tool call has none.
    return UserCall(called_tool.get() or ctx.tool_name or "tool", function, (), arguments or {}, schema, {"ctx": ctx})


class ToolGuards(Guards):
    """One passage of a tool call through the capabilities and wrapping toolsets around it.

    `Outermost` in `_pydantic_ai/outermost.py` creates it around all guards, and `_tool_step` calls `make_try` for each
    step that they let through. The base class in `agents/_guards.py` records those tries and the guards' answer, and
    calls `replay` for a recorded try that the guards skip. After an approval, the call makes a second passage, which is
    recorded under the stage ``approved``.

    Attributes:
        ctx: the context of the call.
        answer_errors: the exceptions that count as regular answers of the guards, and not as failures.
    """

    answer_errors = (*_SIGNALS.values(), SkipToolExecution, ToolFailedError, ToolRetryError)

    def __init__(self, record: CallRecord, ctx: RunContext[Any], args: dict[str, Any]) -> None:
        super().__init__(record, ctx.tool_name or "", stage="approved" if ctx.tool_call_approved else "")
        self.ctx, self._args = ctx, args
        self._checked_arguments: Any = None
        """The arguments at the previous call of `note_check`."""
        self._tries_before_check = 0
        """The number of tries that had been made by then."""

    def note_check(self, arguments: Any) -> bool:
        """Note that the policy is about to check a try, and return whether that repeats a try that it has allowed.

        That is so if the previous check had the same arguments and was followed by a try. The result is False for
        a try that may have an approval of its own.
        """
        has_same_arguments = self._checked_arguments == arguments
        # `_try_labels` has an item for each try in this pass.
        was_tried = self._tries_before_check < len(self._try_labels)
        self._checked_arguments = arguments
        self._tries_before_check = len(self._try_labels)
        return has_same_arguments and was_tried and not self.record.may_have_own_approval

    async def replay(self, label: str, answer: Any) -> None:
        """Replay a recorded try that the guards did not make in this pass, without executing the tool.

        `label` is the name of the try's step, or ``hosted`` for a tool with ``durable=False``. Such a tool is called
        again, but only if its passage had ended, so that all its steps are replayed.
        """

        # This body runs only if the recorded step has no outcome, as when a person retries an interrupted step.
        async def block() -> None:
            warn_of_objection(self.tool)
            raise ToolFailed(BLOCKED)

        ctx = self.ctx
        # `_recorded_end` is the recorded end of the passage. If it exists, all steps inside the tool have ended.
        if label == "hosted" and self._recorded_end is not None and ctx.tool_manager is not None:
            tool = (ctx.tool_manager.tools or {})[self.tool]
            host_key = f"{run_of(ctx).label} {ctx.tool_call_id}"
            call_tool = partial(ctx.tool_manager.toolset.call_tool, self.tool, self._args, ctx, tool)
            await self.make_try(label, lambda: current_context().host(call_tool(), key=host_key), self.dump)
            # Pydantic AI does not see this try, so count it as the first pass did.
            ctx.usage.tool_calls += 1
        elif step_records(label, call := [[run_of(ctx).label, ctx.tool_call_id]]):
            stored = await _tool_step(ctx, label, call, block, {}, ContextChanges(ctx))
            if "result" in stored:
                ctx.usage.tool_calls += 1


tool_guards: ContextVar[ToolGuards | None] = ContextVar("osprotocol_pydantic_ai_guards", default=None)
"""The guards of the current tool call, which `Outermost` sets. Read it through `guards_of`."""


def guards_of(ctx: RunContext[Any]) -> ToolGuards | None:
    """Return the guards of the tool call that a context belongs to, or None if `Outermost` has created none."""
    guards = tool_guards.get()
    # A nested call, such as one by an inner agent, inherits the outer call's variable.
    is_own = guards is not None and (guards.ctx.run_id, guards.ctx.tool_call_id) == (ctx.run_id, ctx.tool_call_id)
    return guards if is_own else None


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
    """Execute or replay one try of a tool call as a step, and return the stored result.

    If the call has guards, the try is noted in the call's record, and shares the idempotency key of earlier tries.
    """
    run, guards = run_of(ctx), guards_of(ctx)
    if guards is None:
        return await _step(name, call, body, settings, run.deps, changes, user_call=user_call)
    # This counts the try, and returns a function that sets the idempotency key from inside the step.
    assign_key = guards.next_key(name, to_jsonable_python(arguments, serialize_unknown=True, bytes_mode="base64"))

    async def keyed() -> Any:
        assign_key()
        return await body()

    run_step = partial(_step, name, call, keyed, settings, run.deps, changes, user_call=user_call)
    stored = await guards.make_try(name, run_step, dump=_result_in)
    # A step that stored no key has streamed its own result.
    if guards.record.key is None and isinstance(stored, dict) and stored.get("kind") in _RETURN_KINDS:
        run.transcript.skip_result(ctx.tool_call_id)
    return stored


def _result_in(stored: Any) -> Any:
    """Return the tool's own result from what its step has stored, to be compared with the guards' answer."""
    return stored.get("result", stored) if isinstance(stored, dict) else stored


class _FunctionCall:
    """The body of the step that `StepBackend.call_function` makes.

    Attributes:
        unstorable: holds the function's result if it could not be stored. A list, since the result may be any value.
    """

    def __init__(self, body: Callable[[], Awaitable[Any]]) -> None:
        self._body = body
        self.unstorable: list[Any] = []

    async def outcome(self) -> dict[str, Any]:
        """Call the function, and return the JSON data for the step to store.

        The data has one of three forms:

        - ``{"result": ...}``: the function returned.
        - ``{"signal": ..., "arguments": ...}``: it raised one of `_SIGNALS`.
        - ``{"not_a_step": reason}``: it cannot be a step.
        """
        result: Any = None
        delegates: list[str] = []
        _asking_delegates.set(delegates)
        try:
            # This scope makes Pydantic AI run nested durable operations directly, instead of as further steps.
            with durable_unit_scope():
                result = await self._body()
        except WrongTaskError, NoClientError:
            return {"not_a_step": "it uses the context of the workflow"}
        except Exception as error:
            if not delegates:
                # For a text output, Pydantic AI wraps the signal in a `ToolRetryError`.
                signal = error.__cause__ if isinstance(error, ToolRetryError) else error
                if isinstance(signal, tuple(_SIGNALS.values())):
                    return _dump_signal(signal)
                raise
        # An inner agent has called `leave_function_step`. That counts even if the function has caught the error.
        if delegates:
            return {"not_a_step": f"it runs agent {delegates[0]!r}, which may ask people"}
        try:
            return {"result": dump_tagged(result)}
        except UnstorableError as error:
            self.unstorable.append(result)
            return {"not_a_step": f"its result cannot be stored: {error}"}


def leave_function_step(agent: str) -> None:
    """Abort the enclosing step of `StepBackend.call_function`, if there is one, because `agent` may need approvals.

    A step cannot wait for people. The function is then run again outside a step.

    Raises:
        UserError: the agent runs in such a step.
    """
    if (delegates := _asking_delegates.get()) is not None:
        delegates.append(agent)
        raise UserError(f"Agent {agent!r} may need approvals, so it cannot run in a step.")


def _dump_signal(signal: object) -> dict[str, Any]:
    """Return one of `_SIGNALS` as JSON data, from which `StepBackend.call_function` raises it again."""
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
    """Execute or replay `body` as a step, and return its result. Any error of `body` is raised with its own type.

    Args:
        name: the name of the step.
        call: the call value.
        body: does the step's work.
        settings: the step's options, such as `retry`.
        deps: the agent's dependencies, whose changes are repeated on replay; None to track none.
        changes: does the same for the rest of the `RunContext`; None to track nothing there.
        content: data that tells apart concurrent steps with the same `name` and `call`.
        user_call: describes a tool call, for the key of a limit.
    """
    was_executed = False

    async def make() -> object:
        nonlocal was_executed
        was_executed = True
        return await (body() if changes is None else changes.record(body))

    shared = None if deps is None else {"deps": deps}
    step = as_step(
        name,
        call,
        make,
        codec=OperationCodec(),
        settings=settings,
        raises=(Exception,),
        shared=shared,
        content=content,
        user_call=user_call,
    )
    try:
        return await (step if changes is None else changes.restore(step))
    finally:
        # Pydantic AI uses this to keep replayed work out of its traces and metrics.
        record_durable_unit(executed=was_executed)


@dataclass
class InSteps(WrapperToolset[Any]):
    """Makes steps of the tool calls of a toolset that Pydantic AI does not make durable itself.

    That applies to a user's own toolset class, and to a toolset that is passed to a single run.
    """

    steps: StepBackend

    async def call_tool(
        self, name: str, tool_args: dict[str, Any], ctx: RunContext[Any], tool: ToolsetTool[Any]
    ) -> Any:
        if tool.tool_def.durable is False:
            return await self.wrapped.call_tool(name, tool_args, ctx, tool)
        server = server_of(tool, self.wrapped.id)
        body = partial(call_checking_session, server, lambda: self.wrapped.call_tool(name, tool_args, ctx, tool))
        result = await self.steps.call_function(ctx, name, body, None, _user_call(ctx, tool, tool_args), tool_args)
        note_finished_call(server)
        return result


class _StepNamer(JournalOperationNamer):
    """Shortens Pydantic AI's operation names to readable step names, such as ``AGENT.model`` and ``AGENT.TOOL``."""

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


class MessageWaiter(ExternalEventWaiter):
    """Implements Pydantic AI's waits for external events with messages: ``await client.send(NAME, answer, key=TOKEN)``.

    `run` is the label of the agent's run, which makes the tokens unique and the same in every pass.
    """

    def __init__(self, agent: str, run: str) -> None:
        self._agent = agent
        self._run = run
        self._numbers = count(1)

    async def wait(
        self, name: str, *, ask: Callable[[str], Awaitable[JsonValue]], timeout: timedelta | None
    ) -> JsonValue:
        """Pass a new token to `ask` in a step, and return its answer. If that is None, wait for a message instead."""
        token = f"{self._run}-{next(self._numbers)}"
        answer: JsonValue = await as_step(f"{self._agent}.{name}", token, lambda: ask(token), raises=(Exception,))
        if answer is None:
            try:
                answer = await current_context().wait_for_message(name, key=token, timeout=timeout)
            except InputExpiredError as error:
                raise ExternalEventError(str(error)) from None
        return answer
