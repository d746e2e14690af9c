"""Keeps the calls, names and module paths of earlier releases working.

A waiting run replays the code that it was started with, so these *old forms* are never removed. Each keeps its original
meaning, and emits a `DeprecationWarning` that names the current form. Type checkers see none of them. The rest of the
package uses this module in five ways:

- `@also_accepts(old_form)` adds an old signature to a function. The old form's first parameter, `today`, is the current
  function.
- Functions such as `duration_of` and `start_arguments` translate old arguments when called explicitly.
- `@with_members(OldX)` adds removed methods and properties to a class.
- `@methods_moved_from(module, class_name)` keeps the names of methods that have moved to a base class.
- `forward_old_names`, `forward_moved_names` and `_MovedModules` resolve names and modules that have moved.

Every layer has old forms, so this module is below them all. It cannot import those layers, so it looks up what it needs
by name with `_find`, and its types are `Any`. The old forms are independent of each other: read only the one you need.
"""

import asyncio
import copy
import functools
import inspect
import json
import sys
import warnings
from collections.abc import Callable, Mapping
from dataclasses import replace
from datetime import datetime, timedelta
from importlib import import_module
from importlib.machinery import ModuleSpec
from typing import Any, TypeVar, cast

from osprotocol import errors
from osprotocol._foundation.clock import to_datetime, to_ms
from osprotocol._foundation.packages import module_of, package_of

T = TypeVar("T")
F = TypeVar("F", bound=Callable[..., Any])
Today = Callable[..., Any]

MISSING: Any = object()
"""The default of a parameter for which "not passed" has to be distinguished from None."""
RETRY_DEFAULTS: Mapping[str, Any] = {"backoff": "none", "max_delay_ms": None, "jitter": 0.0}
"""The defaults of `Retry` in early 0.1 (commit 376b92e), where they differ from the current ones."""
NEWER_OPTIONS: Mapping[str, str] = {"inherited_labels": "inheritedLabels", "queue": "queue", "expires": "expires"}
"""The fields of `RunOptions` that release 0.2.0 rejects, with their names in JSON."""
_IMPORTING = "<frozen importlib._bootstrap"


def warn(message: str, category: type[Warning]) -> None:
    """Emit a warning that points at the line of user code that called into osprotocol."""
    frame, level = sys._getframe(), 1
    while frame.f_back is not None:
        if package_of(module_of(frame)) == "osprotocol":
            level += 1
        elif not frame.f_code.co_filename.startswith(_IMPORTING):  # `warnings` does not count those frames
            break
        frame = frame.f_back
    warnings.warn(message, category, stacklevel=level)


def _deprecated(old: str, today: str) -> None:
    """Warn that the old form `old` is deprecated. Here `today` is a text: the form to use instead."""
    warn(f"{old} is deprecated; use {today}", DeprecationWarning)


def _find(path: str) -> Any:
    """Import and return an object by its dotted path below ``osprotocol``. Update the paths when things move."""
    module, _, name = path.rpartition(".")
    return getattr(import_module(f"osprotocol.{module}"), name)


# ------------------------------------------------------------------ arguments


def also_accepts(old_form: Callable[..., Any]) -> Callable[[F], F]:
    """Return a decorator that passes the calls that do not fit a function's signature to `old_form`.

    `old_form` gets the decorated function as its first argument, followed by the arguments of the call.
    """

    def decorate(today: F) -> F:
        def call(*args: Any, **kwargs: Any) -> Any:
            try:
                return today(*args, **kwargs)
            except TypeError as error:
                # If the traceback goes deeper than this frame, the signature did fit and the body raised the error.
                was_entered = error.__traceback__ is not None and error.__traceback__.tb_next is not None
                if was_entered or not _fits(old_form, today, *args, **kwargs):
                    raise
            return old_form(today, *args, **kwargs)

        async def call_async(*args: Any, **kwargs: Any) -> Any:
            return await call(*args, **kwargs)

        wrapper: Any = functools.wraps(today)(call_async if inspect.iscoroutinefunction(today) else call)
        # `tests/releases/surface.py` reads this, to check that released signatures still work.
        wrapper.__old_form__ = functools.partial(old_form, today)
        return cast(F, wrapper)

    return decorate


def _fits(function: Callable[..., Any], /, *args: Any, **kwargs: Any) -> bool:
    """Return whether a function's signature accepts these arguments."""
    try:
        inspect.signature(function).bind(*args, **kwargs)
    except TypeError:
        return False
    return True


def positional_options(today: Today, self: Any, first: Any, /, *rest: Any, **named: Any) -> None:
    """Accept the fields of `Retry`, `Timeout`, `Cancel`, `ApprovalConfig` or `RunOptions` by position.

    `today` is the class's ``__init__``. A `Retry` that is written this way also gets the old defaults.
    """
    class_name, values = today.__qualname__.partition(".")[0], (first, *rest)
    _find("protocol._options.reject_dict")(first, class_name, f"argument of {class_name}")
    # The number of fields that each class accepted by position.
    max_positional = {"Retry": 7, "Timeout": 4, "Cancel": 5, "ApprovalConfig": 5, "RunOptions": 8}[class_name]
    # The slice skips `self`.
    positional_by_name = dict(
        zip(list(inspect.signature(today).parameters)[1 : max_positional + 1], values, strict=False)
    )
    if len(values) > max_positional:
        raise TypeError(f"{class_name}() got too many positional arguments; pass them by name")
    defaults = RETRY_DEFAULTS if class_name == "Retry" else {}
    implied = {name: value for name, value in defaults.items() if name not in positional_by_name | named}
    today(self, **positional_by_name, **named, **implied)
    shown = [f"{name}=..." for name in positional_by_name | named] + [
        f"{name}={value!r}" for name, value in implied.items()
    ]
    _deprecated(f"{class_name}() with positional arguments", f"{class_name}({', '.join(shown)})")


def approval_arguments(positional: tuple[Any, ...], config: Any, payload: Any) -> tuple[Any, Any]:
    """Return the config and payload of ``wait_for_approval(message, config, payload)``."""
    first, *rest = positional
    is_config = first is None or isinstance(first, _find("protocol.approval.ApprovalConfig"))
    # After the config, one more positional argument is allowed, unless the payload was passed by name. So `payload is
    # None` serves as the count, 1 or 0.
    if not is_config or config is not None or len(rest) > (payload is None):
        raise TypeError("wait_for_approval() takes only the message by position; pass the other arguments by name")
    _deprecated("wait_for_approval(message, config, payload)", "wait_for_approval(message, config=..., payload=...)")
    return first, rest[0] if rest else payload


def approval_gate(today: Today, self: Any, message: str, first: Any, /, *rest: Any, **named: Any) -> Any:
    """Accept ``execution.wait_for_approval(message, config, payload)``."""
    config, payload = approval_arguments((first, *rest), named.pop("config", None), named.pop("payload", None))
    return today(self, message, config=config, payload=payload, **named)


def input_timeout(timeout_ms: Any, timeout: Any = None) -> timedelta | None:
    """Return the timeout of ``wait_for_input(prompt, type, timeout_ms)``."""
    if timeout is not None:
        raise errors.InvalidOptionError("wait_for_input", "got both timeout and timeout_ms; use only timeout")
    _deprecated("wait_for_input(timeout_ms=...)", "wait_for_input(timeout=...) with seconds or a timedelta")
    return None if timeout_ms is None else _milliseconds(timeout_ms, "timeout_ms", least=1)


def input_gate(today: Today, self: Any, prompt: str, type: Any = str, timeout_ms: Any = None) -> Any:
    """Accept ``execution.wait_for_input(prompt, type, timeout_ms)``."""
    return today(self, prompt, type, timeout=input_timeout(timeout_ms))


def duration_of(call: str, duration: Any, ms: Any) -> Any:
    """Return the duration of ``ctx.sleep(ms=...)`` or ``clock.advance(ms=...)``."""
    if duration is MISSING and ms is None:
        raise TypeError(f"{call}() needs a duration: seconds or a timedelta")
    if ms is None:
        return duration
    if duration not in (MISSING, None):
        raise errors.InvalidOptionError(call, "got both a duration and ms; use only the duration")
    _deprecated(f"{call}(ms=...)", f"{call}(duration) with seconds or a timedelta")
    return _milliseconds(ms, call)


def advance(today: Today, self: Any, duration: Any = MISSING, *, ms: Any = None) -> Any:
    """Accept ``clock.advance(ms=...)``."""
    return today(self, duration_of("clock.advance", duration, ms))


def _milliseconds(value: Any, option: str, least: int = 0) -> timedelta:
    return timedelta(milliseconds=_find("protocol._options.duration_ms")(value, option, least=least))


def pop_first(call: str, name: str, named: dict[str, Any]) -> Any:
    """Remove and return the keyword argument `name`, for a first parameter that has become positional-only."""
    if name not in named:
        raise TypeError(f"{call}() missing 1 required positional argument: {name!r}")
    _deprecated(f"{call}({name}=...)", f"{call}({name}, ...) with the {name} by position")
    return named.pop(name)


def first_by_name(today: Today, /, *instance: Any, **named: Any) -> Any:
    """Accept ``run(workflow=...)``, ``client.create_run(workflow=...)`` and ``flow(ctx=...)``.

    `instance` holds ``self`` for a method, and is empty for a function.
    """
    name = list(inspect.signature(today).parameters)[len(instance)]
    return today(*instance, pop_first(today.__qualname__, name, named), **named)


def default_for_none(value: T | None, default: T, call: str, name: str) -> T:
    """Return `value`, or `default` with a warning if it is None, for an option whose old default was None."""
    if value is not None:
        return value
    _deprecated(f"{call}({name}=None)", f"{call}() without {name}")
    return default


def connect_hooks(today: Today, url: Any = None, **settings: Any) -> Any:
    """Accept ``connect(clock=..., ids=..., linger_ms=...)``."""
    hooks = {name: settings.pop(name, None) for name in ("clock", "ids", "linger_ms")}
    if not _fits(today, url, **settings):
        return today(url, **settings)  # raises Python's own TypeError
    _deprecated("connect() with clock, ids or linger_ms", "osprotocol.testing.connect() with clock, seed or linger_ms")
    settings |= {name: value for name, value in hooks.items() if value is not None}
    return _find("connect.connect_hooked")(url, **settings)


def testing_url(today: Today, **settings: Any) -> Any:
    """Accept ``testing.connect(url=None)``. Any other URL was for the removed Restate engine, and is rejected."""
    if settings.pop("url", None) is not None:
        raise errors.InvalidOptionError("url", "was for the Restate engine, which is gone; leave it out, or use path=")
    client = today(**settings)
    _deprecated("testing.connect(url=None)", "testing.connect() without url")
    return client


# --------------------------------------------------------------------- starts


def start_arguments(
    workflow: Any, args: tuple[Any, ...], kwargs: dict[str, Any]
) -> tuple[Any, tuple[Any, ...], dict[str, Any]]:
    """Return ``(run options, args, kwargs)`` for a start that may have the old form ``start(input, options)``.

    In that form, a workflow has at most one parameter. Any other call is returned unchanged, with the workflow's own
    options, so that it is validated as usual.
    """
    unchanged = workflow.run_options, args, kwargs
    parameters = workflow.parameters
    # `_has_old_forms` is False for tasks, which never had this form.
    old_arguments = _bind_old_start(parameters, args, kwargs) if workflow._has_old_forms else None
    if old_arguments is None:
        return unchanged
    options = old_arguments.get("options")
    if options is not None:
        if not isinstance(options, type(workflow.run_options)):
            return unchanged
        # A workflow has the shared object of `no_options` unless `with_options` was used.
        if workflow.run_options is not _find("protocol.run.no_options")():
            problem = "cannot be combined with with_options(); pass all of them there"
            raise errors.InvalidOptionError("options", problem)
    positional = _old_input(parameters, old_arguments)
    if positional is None:
        return unchanged
    _warn_of_old_start(workflow, old_arguments, positional)
    return options or workflow.run_options, positional, {}


def _bind_old_start(parameters: Any, args: tuple[Any, ...], kwargs: dict[str, Any]) -> dict[str, Any] | None:
    """Return the arguments of ``(input, options)`` by name; None if the call does not have that form."""
    old_names = ("input", "options")
    # A keyword is allowed only for an old parameter that `args` has not filled.
    has_other_arguments = len(args) > len(old_names) or kwargs.keys() - old_names[len(args) :]
    if len(parameters._names) > 1 or has_other_arguments:
        return None
    # A call that is also valid in the current form keeps its current meaning.
    if not args:
        is_valid_today = tuple(kwargs) == parameters._names or (not kwargs and parameters._defaults)
        if is_valid_today:
            return None
    return dict(zip(old_names, args, strict=False)) | kwargs


def _old_input(parameters: Any, old_arguments: dict[str, Any]) -> tuple[Any, ...] | None:
    """Return the positional arguments that correspond to the old `input`; None if the workflow cannot take it.

    `input` defaulted to None, which passed None to a required parameter and left an optional one at its default.
    """
    is_required = bool((parameters.schema or {}).get("required"))
    if not old_arguments:
        return (None,) if is_required and _accepts_none(parameters) else None
    if old_arguments.get("input") is None:
        return (None,) if is_required else ()
    return (old_arguments["input"],) if parameters._names else None


def _warn_of_old_start(workflow: Any, old_arguments: dict[str, Any], args: tuple[Any, ...]) -> None:
    form = f"with ({', '.join(old_arguments)})" if old_arguments else "without its argument"
    flow = workflow.name if old_arguments.get("options") is None else f"{workflow.name}.with_options(options)"
    shown = ["None" if value is None else workflow.parameters._names[0] for value in args]
    _deprecated(
        f"starting {workflow.name!r} {form}",
        f"{flow}.start({''.join(shown)}), ctx.run({', '.join([flow, *shown])}) and so on",
    )


def _accepts_none(parameters: Any) -> bool:
    """Return whether the only parameter accepts None, by its schema, which is all that a remote workflow has."""
    return not _find("_lifecycle.schema.problems_in")({parameters._names[0]: None}, parameters.schema)


def child_arguments(
    workflow: Any, args: tuple[Any, ...], kwargs: dict[str, Any]
) -> tuple[Any, tuple[Any, ...], dict[str, Any]]:
    """Return the workflow and arguments of a call that may have the form ``ctx.run(workflow, input, options)``."""
    options, args, kwargs = start_arguments(workflow, args, kwargs)
    if options is workflow.run_options:
        return workflow, args, kwargs
    if options.idempotency_key is not None:
        _deprecated("an idempotency key for a child run", "options without one: a parent starts each child only once")
    return workflow.with_options(replace(options, idempotency_key=None)), args, kwargs


def pop_connect_settings(workflow: Any, args: tuple[Any, ...], kwargs: dict[str, Any]) -> dict[str, Any]:
    """Take the settings of ``run(workflow, input, options, **settings)`` out of the keyword arguments."""
    if not workflow._has_old_forms:
        return {}
    parameter_names = workflow.parameters._names
    # A keyword such as `url` is the workflow's own argument if its parameter has that name and is not yet filled.
    unfilled = () if args or "input" in kwargs else parameter_names
    setting_names = ("url", "worker", "concurrency", "durability", "log_level", "clock", "ids", "linger_ms", "token")
    passed_settings = [
        name for name in setting_names if name in kwargs and name not in unfilled and len(parameter_names) <= 1
    ]
    if passed_settings:
        _deprecated(
            f"run(workflow, {passed_settings[0]}=...)", "OSP_URL, or 'async with connect(...)' and workflow.start(...)"
        )
    return {name: kwargs.pop(name) for name in passed_settings}


# -------------------------------------------------------------------- members


def methods_moved_from(module: str, class_name: str) -> Callable[[T], T]:
    """Return a class decorator that lets the class's methods report the module and class where they were released.

    A method can be a step, or the argument of one, and the stored digests of such calls cover both names.
    """

    def decorate(cls: T) -> T:
        for method in filter(inspect.isfunction, vars(cls).values()):
            for function in (method, inspect.unwrap(method)):
                function.__module__, function.__qualname__ = module, f"{class_name}.{method.__name__}"
        return cls

    return decorate


def with_members(old: type) -> Callable[[T], T]:
    """Return a class decorator that adds the public members of `old`, such as `OldClient`, to a class."""

    def decorate(today: T) -> T:
        for name, member in vars(old).items():
            if not name.startswith("_"):
                setattr(today, name, member)
        return today

    return decorate


class OldClient:
    """The removed members of `Client`."""

    async def list(self: Any, **filter: Any) -> Any:
        _deprecated("client.list()", "client.runs()")
        return await self.runs(**filter)


class OldListing:
    """Gives `Listing` the methods of a coroutine, because ``client.requests()`` returned one in earlier releases.

    Old code can thus still pass the result to `asyncio.create_task`. There is no warning, because `asyncio.gather`
    calls these methods for current code too.
    """

    def send(self: Any, value: Any) -> Any:
        return _drive(self, "send", value)

    def throw(self: Any, *error: Any) -> Any:
        return _drive(self, "throw", *error)

    def close(self: Any) -> None:
        for reading in vars(self).pop("_reading_by_task", {}).values():
            reading.close()


def _drive(listing: Any, method: str, *arguments: Any) -> Any:
    """Call ``send`` or ``throw`` on the generator with which the current task awaits a listing."""
    # A listing can be awaited many times, even concurrently, so each task has its own generator. That is put back only
    # if it yields; once it has finished, the call raises and the entry stays removed.
    generator_by_task, task = vars(listing).setdefault("_reading_by_task", {}), asyncio.current_task()
    generator = generator_by_task.pop(task, None) or listing.__await__()
    awaited = getattr(generator, method)(*arguments)
    generator_by_task[task] = generator
    return awaited


class OldClock:
    """The removed members of `VirtualClock`."""

    @property
    def next_timer(self: Any) -> datetime | None:
        _deprecated("clock.next_timer", "clock.advance(), or autojump=True")
        self._drop_cancelled()
        # `_timers` is a heap of tuples that begin with the time at which they are due.
        return to_datetime(self._timers[0][0]) if self._timers else None


class OldWorkflow:
    """The removed members of `Workflow`, which assume that a workflow has at most one parameter."""

    @property
    def has_input(self: Any) -> bool:
        _deprecated("Workflow.has_input", "workflow.info.input_schema")
        return bool(self.parameters._names)

    @property
    def default(self: Any) -> Any:
        _deprecated("Workflow.default", "inspect.signature(workflow.function)")
        return next(iter(self.parameters._defaults.values()), inspect.Parameter.empty)

    @property
    def input(self: Any) -> Any:
        _deprecated("Workflow.input", "workflow.info.input_schema")
        return _input_codec(self)

    def dump_input(self: Any, value: Any = None) -> Any:
        _deprecated("Workflow.dump_input()", "workflow.create_run(...) to check arguments")
        if value is not None and not self.parameters._names:
            raise errors.WorkflowDefinitionError(self.name, f"it takes no input, but was given {value!r:.60}")
        default = next(iter(self.parameters._defaults.values()), None)
        return _input_codec(self).dump(default if value is None else value)[0]

    def load_input(self: Any, data: str | None) -> tuple[Any, ...]:
        _deprecated("Workflow.load_input()", "pydantic.TypeAdapter(...).validate_json()")
        return (_input_codec(self).load(data),) if self.parameters._names and data is not None else ()


def _input_codec(workflow: Any) -> Any:
    """Return a codec for the value of a workflow's first parameter."""
    names = workflow.parameters._names
    kind = workflow._annotations.resolve(names[0], workflow.name) if names else None
    return _find("_values.serialization.codec.Codec")(kind, f"input of workflow {workflow.name!r}")


class OldOptions:
    """The removed members of `Options`, whose subclasses were pydantic models in earlier releases."""

    @classmethod
    def from_wire(cls: Any, data: Any) -> Any:
        _deprecated(f"{cls.__name__}.from_wire() or model_validate()", f"{cls.__name__}.from_json(text)")
        return cls._validate(_old_wire(data, is_retry=cls.__name__ == "Retry"), strict=False)

    model_validate = from_wire

    @classmethod
    def model_validate_json(cls: Any, json_data: str | bytes) -> Any:
        return cls.from_wire(json.loads(json_data))

    def model_dump(self: Any, **how: Any) -> Any:
        _deprecated(f"{type(self).__name__}.model_dump()", "to_wire() or dataclasses.asdict()")
        return self._adapter().dump_python(self, **how)

    def model_dump_json(self: Any, **how: Any) -> Any:
        _deprecated(f"{type(self).__name__}.model_dump_json()", "json.dumps(options.to_wire())")
        return self._adapter().dump_json(self, **how).decode()

    def model_copy(self: Any, *, update: Mapping[str, Any] | None = None, deep: bool = False) -> Any:
        _deprecated(f"{type(self).__name__}.model_copy()", "dataclasses.replace()")
        return replace(copy.deepcopy(self) if deep else self, **(update or {}))


def _old_wire(data: Any, *, is_retry: bool) -> Any:
    """Convert old option data recursively: timedeltas become milliseconds, and a retry gets `RETRY_DEFAULTS`."""
    if not isinstance(data, dict):
        return to_ms(data) if isinstance(data, timedelta) else data
    data = {name: _old_wire(value, is_retry=name == "retry") for name, value in data.items()}
    to_camel = _find("protocol._camel.to_camel")
    return {name: value for name, value in RETRY_DEFAULTS.items() if is_retry and to_camel(name) not in data} | data


# ---------------------------------------------------------------------- names


class JournalMismatchError(errors.RunError):
    """Never raised: a run whose code differs from its journal opens an attention request."""

    code = "journal-mismatch"
    _text = "run {run_id}: at position {key} the journal holds {recorded} but the code asks for {asked}"

    def __init__(self, run_id: str, key: str, recorded: str, asked: str) -> None:
        super().__init__(run_id, key, recorded, asked)
        self.key, self.recorded, self.asked = key, recorded, asked


class LedgerUnreachableError(errors.StoreError):
    """Never raised: it belonged to the Restate engine."""

    code = "ledger-unreachable"
    retryable = True


class RequestClosedError(errors.RequestClosedError, errors.InvalidTransitionError):
    """The request is already closed, and its run has ended."""

    def __init__(self, run_id: str, request_id: str, outcome: str, closed_by: str | None = None) -> None:
        errors.RunError.__init__(self, run_id, request_id, outcome, closed_by)
        self.request_id, self.outcome, self.closed_by = request_id, outcome, closed_by


async def raise_if_run_ended(error: errors.RequestClosedError, kind: str, engine: Any) -> None:
    """If the run has ended, raise the error for a late answer in a form that is also an `InvalidTransitionError`.

    Old code may catch that class. If this function returns, the caller raises the original `error`. `kind` is the kind
    of the request.
    """
    try:
        status = (await engine.get(error.run_id)).status
    except errors.OSProtocolError:
        return  # the caller raises the original error, which matters more than this one
    if status.is_final:
        # This is the class above. Give it the fields of `InvalidTransitionError`, and the text added to the message.
        combined = RequestClosedError(*error.args)
        combined.command, combined.status, combined.advice = f"answer its {kind}", status.value, ""
        combined._addition = error._addition
        raise combined from None


_MISMATCH = {"JournalMismatchError": ("_compat", "client.requests(kind='attention'); this error is never raised")}
_LEDGER = {"LedgerUnreachableError": ("_compat", "StoreError")}
_OLD_NAMES: dict[str, Mapping[str, tuple[str, str | None]]] = {
    "client": {"current_client": ("_client.current", "the client that connect() returns")},
    "connect": {"start": ("_blocking", "osprotocol.start")},
    "errors": _MISMATCH | _LEDGER,
    "errors.engine": _LEDGER,
    "errors.run": _MISMATCH,
    "protocol.approval": dict.fromkeys(("Approval", "ApprovalOutcome", "Response"), ("protocol.request", None)),
    "protocol.run": dict.fromkeys(
        ("ErrorInfo", "ExecutionProgress", "Origin", "RunSnapshot", "Waiting"), ("protocol.snapshot", None)
    ),
}
"""For each module, its old names. A value is the module that has the name at present, and what the warning recommends;
None recommends the name in that module."""


class _Starred(str):
    """A name in a computed ``__all__``, which suppresses the deprecation warning.

    ``import *`` passes these same string objects to the module's ``__getattr__``, which can thus tell it from a direct
    use. The program may never use such a name.
    """


def forward_old_names(module: str) -> None:
    """Give a module a ``__getattr__`` that resolves its entries in `_OLD_NAMES`, with a warning."""
    old_names, namespace = _OLD_NAMES[module.removeprefix("osprotocol.")], vars(sys.modules[module])

    def resolve(name: str) -> Any:
        if name == "__all__":
            return [
                *(global_name for global_name in namespace if not global_name.startswith("_")),
                *map(_Starred, old_names),
            ]
        if name not in old_names:
            raise AttributeError(f"module {module!r} has no attribute {name!r}")
        current_module, advice = old_names[name]
        if not isinstance(name, _Starred):
            _deprecated(f"{module}.{name}", advice or f"osprotocol.{current_module}.{name}")
        return _find(f"{current_module}.{name}")

    namespace["__getattr__"] = resolve


def forward_moved_names(module: str) -> None:
    """Give a module a ``__getattr__`` that resolves its entries in `moved.NAMES`, with a warning."""
    namespace = vars(sys.modules[module])

    def resolve(name: str) -> Any:
        relative_module = module.removeprefix("osprotocol.")
        if name == "__all__":
            old_names = _find("_compat.moved.NAMES").get(relative_module, {})
            return [
                *(global_name for global_name in namespace if not global_name.startswith("_")),
                *map(_Starred, old_names),
            ]
        new_name = None if name.startswith("_") else _find("_compat.moved.NAMES").get(relative_module, {}).get(name)
        if new_name is None:
            raise AttributeError(f"module {module!r} has no attribute {name!r}")
        path = new_name if "." in new_name else f"{relative_module}.{new_name}"
        if not isinstance(name, _Starred):
            _deprecated(f"{module}.{name}", f"osprotocol.{path}")
        return _find(path)

    namespace.setdefault("__getattr__", resolve)


class _MovedModules:
    """An import finder and loader for the old paths in `moved.MODULES`.

    It is last in `sys.meta_path`, so Python asks it only for a module that does not exist.
    """

    def find_spec(self, name: str, path: object = None, target: object = None) -> ModuleSpec | None:
        if not name.startswith(("osprotocol.server.", "osprotocol.cli.", "osprotocol._engine.")):
            return None
        new_path = _find("_compat.moved.MODULES").get(name.removeprefix("osprotocol."))
        return None if new_path is None else ModuleSpec(name, cast(Any, self), loader_state=f"osprotocol.{new_path}")

    def create_module(self, spec: ModuleSpec) -> None:
        """Use Python's default: a placeholder, which `exec_module` replaces."""

    def exec_module(self, placeholder: Any) -> None:
        old_path, new_path = placeholder.__name__, placeholder.__spec__.loader_state
        module = import_module(new_path)
        forward_moved_names(new_path)
        _deprecated(old_path, new_path)
        sys.modules[old_path] = module  # the same object, so that patches and `isinstance` work under both paths


sys.meta_path.append(_MovedModules())

for _module in (errors, errors.engine, errors.run):  # these are below this module, and cannot call it
    forward_old_names(_module.__name__)
