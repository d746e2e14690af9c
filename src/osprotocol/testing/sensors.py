"""Detects workflow code that reads the time, uses randomness, or has an effect outside the process.

Such code behaves differently in a replay, or repeats its effect, so `verify` (`verification.py`) runs its first trial
inside `sensing`. Two hooks observe the code without patching anything. A profile function (`sys.setprofile`) sees calls
of C functions such as `time.time`, and an audit hook (`sys.addaudithook`) sees file, socket and process operations.
Both act only while `running` holds an `OwnCode`, which means a workflow's own code outside its steps.
"""

import io
import os
import random
import sys
import threading
import time
from collections.abc import Iterator
from contextlib import contextmanager
from contextvars import ContextVar
from datetime import date
from functools import cache
from types import FrameType, ModuleType
from typing import Any

from osprotocol._foundation.packages import PYTHON
from osprotocol._runtime.hosting.hosted import hosting
from osprotocol.testing.places import OURS, is_written_by_user, owner_of
from osprotocol.workflow import OwnCode, running

_TIME_ADVICE = "use ctx.now(), or move it into a step"
_RANDOM_ADVICE = "use ctx.random() or ctx.uuid(), or move it into a step"
_EFFECT_ADVICE = "move it into a step"
_FORBIDDEN_FUNCTIONS: dict[Any, tuple[str, str]] = {
    time.time: ("calls time.time()", _TIME_ADVICE),
    time.time_ns: ("calls time.time_ns()", _TIME_ADVICE),
    os.urandom: ("calls os.urandom()", _RANDOM_ADVICE),
    print: ("calls print()", "use ctx.log(), or move it into a step"),
}
"""For each forbidden C function, the description of the call and the advice for the message."""
_GENERATOR = random.random.__self__  # type: ignore[attr-defined]
"""The hidden `Random` instance behind the functions of the module `random`."""
_WRITE_FLAGS = os.O_WRONLY | os.O_RDWR | os.O_APPEND | os.O_CREAT
_EFFECT_AUDIT_EVENTS = frozenset((
    "os.chmod", "os.link", "os.mkdir", "os.posix_spawn", "os.remove", "os.rename", "os.rmdir", "os.symlink",
    "os.system", "os.truncate", "socket.connect", "socket.sendto", "sqlite3.connect", "subprocess.Popen",
))  # fmt: skip
"""The audit events that stand for an effect outside the process."""
_HARMLESS_PATHS = (
    *(PYTHON + name for name in ("logging", "warnings", "_py_warnings", "asyncio", "importlib")),
    "<frozen importlib",
)
"""Path prefixes of the standard modules that may read the time or write files on behalf of workflow code."""
_LOGGING_PACKAGES = ("loguru", "structlog", "opentelemetry", "logfire", "sentry_sdk")
"""The logging and tracing packages, whose calls are not reported either."""
_CONVERSION_PATHS = tuple(OURS + name for name in ("_values", f"_definition{os.sep}parameters", f"_text{os.sep}titles"))
"""Path prefixes of the osprotocol code that calls validators and default factories of the user's types.

What those functions do is not reported.
"""

_violations: ContextVar[list[str] | None] = ContextVar("osprotocol_sensed", default=None)
"""The list of the enclosing `sensing` block; None outside such a block."""
_thread_state = threading.local()
"""Per thread: `blocks` counts the active `sensing` blocks, and `before` is the profile function to restore."""


@contextmanager
def sensing() -> Iterator[list[str]]:
    """Yield a list that collects a message for each forbidden action of workflow code.

    Only the runs of clients that are opened inside the ``with`` block are observed.
    """
    _install_audit_hook()
    violations: list[str] = []
    token = _violations.set(violations)
    _thread_state.blocks = getattr(_thread_state, "blocks", 0) + 1
    if _thread_state.blocks == 1:
        _thread_state.before = sys.getprofile()
        sys.setprofile(_on_call)
    try:
        yield violations
    finally:
        _thread_state.blocks -= 1
        if not _thread_state.blocks:
            sys.setprofile(_thread_state.before)
        _violations.reset(token)


@cache
def _install_audit_hook() -> None:
    sys.addaudithook(_on_audit)  # An audit hook cannot be removed, so `cache` ensures that it is added only once.


def _on_call(frame: FrameType, event: str, function: Any) -> None:
    """Report a forbidden call of a C function. Python calls this profile function with the caller's frame."""
    if event == "c_call" and type(running.get()) is OwnCode:
        # A C function is bound to its module, a class method to its class, and a method to its object.
        bound_to, name = getattr(function, "__self__", None), function.__name__
        if isinstance(bound_to, ModuleType):
            if function in _FORBIDDEN_FUNCTIONS:
                _report(frame, *_FORBIDDEN_FUNCTIONS[function])
        elif name in ("now", "utcnow", "today") and isinstance(bound_to, type) and issubclass(bound_to, date):
            _report(frame, f"calls {bound_to.__name__}.{name}()", _TIME_ADVICE)
        elif bound_to is _GENERATOR or _seeds_from_system(frame, bound_to, name):
            _report(frame, f"calls random.{name}()", _RANDOM_ADVICE)
        elif name in ("write", "writelines") and isinstance(bound_to, io.TextIOWrapper | io.BufferedWriter | io.FileIO):
            _report(frame, "writes to a file", _EFFECT_ADVICE, is_effect=True)


def _seeds_from_system(frame: FrameType, owner: object, name: str) -> bool:
    """Return whether a call of the C method `name` of `owner` comes from ``Random()`` without a seed."""
    # The calling frame is then that of `Random.seed(a=None)`.
    return name == "seed" and isinstance(owner, random.Random) and frame.f_locals.get("a", 0) is None


def _on_audit(event: str, arguments: tuple[Any, ...]) -> None:
    """Report an audit event that is an effect of workflow code."""
    if event == "open":
        # The arguments of "open" are the path, the mode and the flags.
        if isinstance(arguments[2], int) and arguments[2] & _WRITE_FLAGS and type(running.get()) is OwnCode:
            _report(sys._getframe(1), f"writes to the file {arguments[0]}", _EFFECT_ADVICE, is_effect=True)
    elif event in _EFFECT_AUDIT_EVENTS and type(running.get()) is OwnCode:
        _report(sys._getframe(1), f"has an effect ({event})", _EFFECT_ADVICE, is_effect=True)


def _report(frame: FrameType | None, action: str, advice: str, *, is_effect: bool = False) -> None:
    """Report an action at the innermost line of the user's code that led to it, unless the action is allowed.

    An action is allowed in hosted code, and below logging, imports, asyncio or the conversion of values. A library may
    also read the time or use randomness for its own purposes, but its effects are reported.

    Args:
        frame: the innermost frame. The stack is searched outward from it, up to osprotocol's own code.
        action: what the code does, such as ``calls time.time()``.
        advice: what to do instead.
        is_effect: whether the action is an effect outside the process.
    """
    violations, location = _violations.get(), None
    if violations is None or hosting.get() is not None:
        return
    while frame is not None:
        file, module = frame.f_code.co_filename, str(frame.f_globals.get("__name__"))
        code_owner = owner_of(file)
        if _is_harmless(file, module):
            return
        # This is osprotocol's frame, which called the workflow. The search goes on until here even after a line is
        # found, because an outer frame may still allow the action.
        if code_owner == "ours":
            break
        if location is None and is_written_by_user(frame.f_code):
            location = f"{file}:{frame.f_lineno}"
        elif location is None and code_owner == "library" and not is_effect:
            return
        elif location is None and code_owner == "python" and not is_effect:
            # Name the standard function that the user called, such as `uuid.uuid4()`, instead of the C function below
            # it.
            action = f"calls {module}.{frame.f_code.co_name}()"
        frame = frame.f_back
    # Without a line of the user's, the action was osprotocol's own or a library's.
    if location is not None:
        violations.append(_violation_text(location, action, advice))


def _is_harmless(file: str, module: str) -> bool:
    """Return whether code belongs to logging, imports, asyncio or the conversion of values, where all is allowed."""
    is_logging = module.partition(".")[0] in _LOGGING_PACKAGES
    return is_logging or file.startswith(_HARMLESS_PATHS) or file.startswith(_CONVERSION_PATHS)


def _violation_text(location: str, action: str, advice: str) -> str:
    """Return the message that says where workflow code did what, why that harms a replay, and what to do instead."""
    reads_value = advice in (_TIME_ADVICE, _RANDOM_ADVICE)
    consequence = "A replay gets another value" if reads_value else "Every replay does that again"
    return f"{location}: workflow code {action}. {consequence}; {advice}."
