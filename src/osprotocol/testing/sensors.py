"""Notices workflow code that asks for the time or for chance, or has an effect outside of the process."""

from __future__ import annotations

import cProfile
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

_TIME = "use ctx.now(), or move it into a step"
_CHANCE = "use ctx.random() or ctx.uuid(), or move it into a step"
_EFFECT = "move it into a step"
_FUNCTIONS: dict[Any, tuple[str, str]] = {
    time.time: ("calls time.time()", _TIME),
    time.time_ns: ("calls time.time_ns()", _TIME),
    os.urandom: ("calls os.urandom()", _CHANCE),
    print: ("calls print()", "use ctx.log(), or move it into a step"),
}
_GENERATOR = random.random.__self__  # type: ignore[attr-defined]
_WRITING = os.O_WRONLY | os.O_RDWR | os.O_APPEND | os.O_CREAT
_EFFECTS = frozenset((
    "os.chmod", "os.link", "os.mkdir", "os.posix_spawn", "os.remove", "os.rename", "os.rmdir", "os.symlink",
    "os.system", "os.truncate", "socket.connect", "socket.sendto", "sqlite3.connect", "subprocess.Popen",
))  # fmt: skip
_HARMLESS = (
    *(PYTHON + name for name in ("logging", "warnings", "_py_warnings", "asyncio", "importlib")),
    "<frozen importlib",
)
_LOGGERS = ("loguru", "structlog", "opentelemetry", "logfire", "sentry_sdk")
_CONVERTING = tuple(OURS + name for name in ("_values", f"_definition{os.sep}parameters", f"_text{os.sep}titles"))
"""Validators and defaults of the user's types are called from there."""

_found: ContextVar[list[str] | None] = ContextVar("osprotocol_sensed", default=None)
_thread = threading.local()


@contextmanager
def sensing() -> Iterator[list[str]]:
    """What the workflow code of a client that opens in this block does and must not, as sentences."""
    _listen()
    found: list[str] = []
    token = _found.set(found)
    _thread.blocks = getattr(_thread, "blocks", 0) + 1
    if _thread.blocks == 1:
        _thread.before = sys.getprofile()
        sys.setprofile(_on_call)
    try:
        yield found
    finally:
        _thread.blocks -= 1
        if not _thread.blocks:
            if isinstance(_thread.before, cProfile.Profile):  # before Python 3.12; it cannot be called
                _thread.before.enable()
            else:
                sys.setprofile(_thread.before)
        _found.reset(token)


@cache
def _listen() -> None:
    sys.addaudithook(_on_audit)  # cannot be removed, so there is only one


def _on_call(frame: FrameType, event: str, function: Any) -> None:
    if event == "c_call" and type(running.get()) is OwnCode:
        owner, name = getattr(function, "__self__", None), function.__name__
        if isinstance(owner, ModuleType):
            if function in _FUNCTIONS:
                _note(frame, *_FUNCTIONS[function])
        elif name in ("now", "utcnow", "today") and isinstance(owner, type) and issubclass(owner, date):
            _note(frame, f"calls {owner.__name__}.{name}()", _TIME)
        elif owner is _GENERATOR or (
            name == "seed" and isinstance(owner, random.Random) and frame.f_locals.get("a", 0) is None
        ):
            _note(frame, f"calls random.{name}()", _CHANCE)
        elif name in ("write", "writelines") and isinstance(owner, io.TextIOWrapper | io.BufferedWriter | io.FileIO):
            _note(frame, "writes to a file", _EFFECT, is_effect=True)


def _on_audit(event: str, arguments: tuple[Any, ...]) -> None:
    if event == "open":
        if isinstance(arguments[2], int) and arguments[2] & _WRITING and type(running.get()) is OwnCode:
            _note(sys._getframe(1), f"writes to the file {arguments[0]}", _EFFECT, is_effect=True)
    elif event in _EFFECTS and type(running.get()) is OwnCode:
        _note(sys._getframe(1), f"has an effect ({event})", _EFFECT, is_effect=True)


def _note(frame: FrameType | None, what: str, advice: str, *, is_effect: bool = False) -> None:
    """Note it for the user's line that led to it. A library may ask for time and chance for reasons of its own."""
    found, place = _found.get(), None
    if found is None or hosting.get() is not None:
        return
    while frame is not None:
        file, module = frame.f_code.co_filename, str(frame.f_globals.get("__name__"))
        owner = owner_of(file)
        if file.startswith(_HARMLESS) or file.startswith(_CONVERTING) or module.partition(".")[0] in _LOGGERS:
            return
        if owner == "ours":
            break
        if place is None and is_written_by_user(frame.f_code):
            place = f"{file}:{frame.f_lineno}"
        elif place is None and owner == "library" and not is_effect:
            return
        elif place is None and owner == "python" and not is_effect:
            what = f"calls {module}.{frame.f_code.co_name}()"
        frame = frame.f_back
    if place is not None:
        again = "Every replay does that again" if advice not in (_TIME, _CHANCE) else "A replay gets another value"
        found.append(f"{place}: workflow code {what}. {again}; {advice}.")
