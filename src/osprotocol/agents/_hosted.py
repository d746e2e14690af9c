"""What the adapters share: a call that an agent framework makes, in whichever of its tasks, becomes a step."""

from __future__ import annotations

import hashlib
import inspect
import re
from collections.abc import Awaitable, Callable, Iterator, Mapping
from contextlib import AbstractContextManager, contextmanager, suppress
from contextvars import ContextVar
from datetime import timedelta
from functools import partial, wraps
from typing import Any, TypedDict, cast

from osprotocol._foundation import limits
from osprotocol._lifecycle.formats import STABLE_REPLAY
from osprotocol._runtime.adapters import (
    AgentHost,
    AgentStep,
    NextCall,
    PastOperation,
    WorkflowRun,
    as_agent_step,
    call_as_step,
    current_host,
    is_stopped_turn_name,
    workflow_run,
)
from osprotocol.agents._limit_keys import UserCall
from osprotocol.agents._limits import LimitGuard, limit_of_step
from osprotocol.codec import StepCodec
from osprotocol.context import Context, CurrentStep
from osprotocol.errors import WorkflowDefinitionError
from osprotocol.protocol.limit import Limit
from osprotocol.protocol.retry import Retry, RetryDict
from osprotocol.protocol.timeout import Timeout, TimeoutDict
from osprotocol.workflow import OwnCode, StepDefinition, Workflow, running

_NOT_IN_A_NAME = re.compile(r"^[.:-]|[^A-Za-z0-9_.:-]+")
_DIGEST = 8
_WARNS = "_osprotocol_warns"
INTERRUPTED = "interrupted, outcome unknown"
"""The result of a tool call that had not ended when its turn was stopped."""


class StepSettings(TypedDict, total=False):
    """Options for the steps of an agent, as in `@step`.

    Attributes:
        retry: a `Retry`, or the number of retries.
        timeout: of each attempt: a `Timeout`, a timedelta or seconds.
        at_most_once: after a crash, a person decides whether the call runs again.
        limit: a `Limit` on the tries of all runs. For a tool, its name defaults to the tool's, and its `key` gets the
            tool's arguments. For a model, `key` gets none.
    """

    retry: Retry | RetryDict | int
    timeout: Timeout | TimeoutDict | timedelta | float
    at_most_once: bool
    limit: Limit


def settings_of(tools: Mapping[str, StepSettings], name: str, function: object = None) -> StepSettings:
    """Return the options for the steps of a tool. They override those of its function, and ``*`` is for all others."""
    return with_declared(tools.get(name, tools.get("*", StepSettings())), function)


def with_declared(settings: StepSettings, function: object) -> StepSettings:
    """Return a copy of some options, added to those of a tool's or node's function if that is a `@step` with a limit.

    Any other `@step` is a plain function to an agent, as in earlier releases, whose programs must not begin to retry.
    """
    definition = _definition_of(function)
    if definition is None or definition.options.limit is None:
        return StepSettings(**settings)
    options = {name: getattr(definition.options, name) for name in StepSettings.__annotations__}
    return cast(StepSettings, {name: value for name, value in options.items() if value} | dict(settings))


def _definition_of(function: object) -> StepDefinition | None:
    """Return the definition of a step or task. A callable object's `__getattr__` is not asked."""
    if isinstance(function, Workflow):
        return function._step
    is_function = inspect.isfunction(function) or inspect.ismethod(function)
    return getattr(function, "__osp_step__", None) if is_function else None


def workflow_context() -> Context | None:
    """The context of the workflow that runs an agent here. None elsewhere and in steps: there, agents run as always.

    Raises:
        WorkflowDefinitionError: the workflow runs the agent without ``ctx.host``.
    """
    here = running.get()
    if not isinstance(here, OwnCode):
        return None
    if current_host() is None:
        advice = "write 'await ctx.host(...)' around its call"
        raise here.misused(WorkflowDefinitionError("agent", f"runs in a workflow without ctx.host; {advice}"))
    return here.context


def running_step() -> CurrentStep | None:
    """The step that runs here; None elsewhere."""
    here = running.get()
    return here if isinstance(here, CurrentStep) else None


def agent_step() -> AgentStep:
    """Likewise, in the body of an `as_step`."""
    step = as_agent_step(running_step())
    assert step is not None
    return step


def this_run() -> WorkflowRun:
    """The current run, for code that only a run executes."""
    run = workflow_run()
    assert run is not None
    return run


def key_prefix() -> str:
    """What the idempotency keys of the current run begin with; empty outside a run."""
    run = workflow_run()
    return "" if run is None else run.key_prefix


def _host() -> AgentHost | None:
    """The `ctx.host` whose own code runs here; None in its steps."""
    return current_host() if isinstance(running.get(), OwnCode) else None


def is_hosted() -> bool:
    """Whether code runs here that a workflow gave to ``ctx.host``, and that is no step."""
    return _host() is not None


def warn(text: str, *, in_steps: bool = False) -> None:
    """Add a warning to the log of the run whose workflow's own code runs here, or its step, unless the log has it."""
    run = workflow_run()
    if run is not None and (in_steps or isinstance(running.get(), OwnCode)):
        run.warn(text)


def warn_of_calls(owner: Any, name: str, text: str) -> None:
    """Warn whenever a workflow's own code calls a method of an object or class. The method does what it did."""
    method = getattr(owner, name, None)
    if not inspect.isroutine(method) or hasattr(method, _WARNS):
        return

    def call(*args: Any, **options: Any) -> Any:
        warn(text)
        return method(*args, **options)

    async def async_call(*args: Any, **options: Any) -> Any:
        return await call(*args, **options)

    warning = wraps(method)(async_call if inspect.iscoroutinefunction(method) else call)
    vars(warning)[_WARNS] = method
    with suppress(AttributeError, ValueError):  # the object is frozen
        setattr(owner, name, warning)


def without_warning(method: Any) -> Any:
    """The method as it was before `warn_of_calls`."""
    return getattr(method, _WARNS, method)


@contextmanager
def setting(variable: ContextVar[Any], value: Any) -> Iterator[None]:
    """Give a context variable a value in the block."""
    token = variable.set(value)
    try:
        yield
    finally:
        variable.reset(token)


def exposing() -> AbstractContextManager[Callable[[], None]]:
    """Around a step whose parts may reach the code while it executes. It calls the function first, in any thread."""
    host = _host()
    assert host is not None
    return host.exposing()


async def wait_for_exposed() -> None:
    """Wait for those steps, before a stream that the code has left is closed and cancels them."""
    if (host := _host()) is not None:
        await host.wait_for_exposed()


def label_of(kind: str, content: Any, proposed: str) -> str:
    """The label that the same thing had in earlier passes, such as the id of an agent's run; else `proposed`.

    It is stored with the next step of this task, and must have no ``,`` and no ``@``.
    """
    host = _host()
    return proposed if host is None else host.label(kind, content, proposed)


def remembered(name: str, call: object, make: Callable[[], Any]) -> Any:
    """What a function gave when hosted code first came here, for callers that cannot await a step. Must be JSON."""
    host = _host()
    assert host is not None
    return host.remember(name, call, make)


def is_replaying() -> bool:
    """Whether the journal has operations that the code has yet to ask for, or to get the outcome of."""
    host = _host()
    return host is not None and host.is_replaying


def is_old_journal() -> bool:
    """Whether a release up to 62416b8 began the outermost `ctx.host` here. The answer is the same in every pass."""
    host = _host()
    return host is not None and host.has_old_steps


def is_recorded(name: str, call: object, content: Any = None) -> bool:
    """Whether the journal has the step that `as_step` would make now."""
    host = _host()
    return host is not None and host.has_record(NextCall.of_step(step_name(name), call, content))


def record_of(name: str, call: object, content: Any = None) -> PastOperation | None:
    """The record of that step, even if a retry has undone it; None if the journal does not have it."""
    host = _host()
    if host is None or not host.past_names:
        return None
    return host.find(NextCall.of_step(step_name(name), call, content))


def takes_new_path(place: Any, *, is_recorded: bool = False) -> bool:
    """Whether hosted code may differ from release 0.2.0 at a place, because no worker of that release came there."""
    host = _host()
    return host is None or host.takes_new_path(place, is_recorded=is_recorded)


def keeps_stopped_turn(name: str, call: object) -> bool:
    """Whether code that got a `CancelledError` makes this step. Releases up to 0.2.0 went on without it."""
    host = _host()
    if host is None or host.run.is_gone:
        return False
    if is_replaying() and not (is_recorded(name, call) or takes_new_path([name, call])):
        return False
    host.run.require_format(STABLE_REPLAY)
    return True


def name_without_suffix(name: str, suffix: str, call: object, others: tuple[str, ...]) -> str:
    """The name for a step to which releases up to 0.2.0 added a suffix: that of its next record, or else `name`.

    Args:
        name: without a suffix.
        suffix: what those releases would add today. The journal may have another one.
        call: see `as_step`.
        others: the beginnings of suffixes that make it the name of another step.
    """
    host, prefix = _host(), _NOT_IN_A_NAME.sub("_", f"{name}.")
    if host is None:
        return name
    known = host.past_names
    old = [one for one in known if one.startswith(prefix) and not one.removeprefix(prefix).startswith(others)]
    name_by_event = {
        record.event_number: one
        for one in ((*old, step_name(name)) if old else ())
        if (record := host.find(NextCall.of_step(one, call)))
    }
    if suffix and not name_by_event:
        host.run.require_format(STABLE_REPLAY)
    return name_by_event[min(name_by_event)] if name_by_event else name


def is_hosted_recorded(key: str | None) -> bool:
    """Whether the journal has something of the `ctx.host` with this key that would begin now."""
    host = _host()
    return host is not None and host.has_record(NextCall.of_host(key))


def step_records(name: str, call: object, content: Any = None) -> list[PastOperation]:
    """The record of the step that `as_step` would make now, if it would replay or reuse one."""
    host = _host()
    if host is None or not host.past_names:
        return []
    return host.find_replayable(NextCall.of_step(step_name(name), call, content))


def host_records(key: str, content: Any = None) -> list[PastOperation]:
    """Likewise, the records in the `ctx.host` with this key that would begin now."""
    host = _host()
    return [] if host is None else host.find_replayable(NextCall.of_host(key, content))


def has_steps(suffixes: tuple[str, ...]) -> bool:
    """Whether the journal has a step, anywhere, whose name has one of these endings."""
    run = workflow_run()
    return run is not None and any(operation.name.endswith(suffixes) for operation in run.past_operations())


def step_name(name: str) -> str:
    """A name that a step can have. What is too long or has other characters ends in a digest of the whole."""
    plain = name if is_stopped_turn_name(name) else _NOT_IN_A_NAME.sub("_", name)
    if plain == name and len(name) <= limits.NAME_CHARACTERS:
        return name
    digest = hashlib.sha256(name.encode()).hexdigest()[:_DIGEST]
    return f"{plain[: limits.NAME_CHARACTERS - _DIGEST - 1]}-{digest}"


async def as_step(
    name: str,
    call: object,
    body: Callable[[], Awaitable[Any]],
    *,
    codec: StepCodec[Any] | None = None,
    settings: StepSettings | None = None,
    raises: tuple[type[Exception], ...] = (),
    shared: Mapping[str, Any] | None = None,
    content: Any = None,
    user_call: UserCall | None = None,
) -> Any:
    """Make a call as a step of the workflow whose code asks for it, in code that `ctx.host` runs.

    Args:
        name: what people see: ``AGENT.model`` for a model, ``AGENT.TOOL`` for a tool.
        call: tells this call from others of that name, and must be the same on replay. For example, the id of a tool
            call, or nothing if such calls follow one after another. Must be JSON.
        body: makes the call. `current_step()` works in it.
        codec: stores the result and errors. Default: JSON.
        settings: options of the step.
        raises: exception types that are raised as themselves.
        shared: live objects by name. What the step changes in their data is changed on replay too.
        content: what the call is about, such as its prompt. It tells apart calls with the same `name` and `call` that
            are made side by side, and need not be the same on replay.
        user_call: the call of a tool or node that it makes, for its limit.

    Raises:
        WrongTaskError: the agent does not run in ``ctx.host``.
    """
    options: dict[str, Any] = dict(settings or {})
    given_limit = options.get("limit")
    if given_limit is not None:
        user_call = user_call or UserCall(name)
        options["limit"] = limit_of_step(given_limit, step_name(user_call.name), user_call)
    guarded = partial(LimitGuard(given_limit, getattr(options.get("limit"), "name", None)).run, body)
    return await call_as_step(
        step_name(name), call, guarded, codec=codec, shared=shared, content=content, raises=raises, **options
    )
