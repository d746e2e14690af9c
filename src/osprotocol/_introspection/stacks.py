"""Lists the frames of running code, by walking up its stack, and of suspended code, by following what it awaits.

README.md in this folder has a row for each guess, with its safe default and what happens if it is wrong.
"""

import asyncio
import gc
import inspect
import sys
import traceback
from collections.abc import Container, Iterator
from itertools import takewhile
from types import AsyncGeneratorType, CodeType, CoroutineType, FrameType, GeneratorType
from typing import Any, NamedTuple

from osprotocol._foundation.packages import INSTRUMENTATION, is_infrastructure, module_of, package_of

# The runtime's frames are recognized by the names of their modules, so these must follow when a module moves.
_RUNTIME_PACKAGES = ("osprotocol._runtime.", "osprotocol._introspection.")
_DRIVER_MODULE = "osprotocol._runtime.core.driver"
"""The module that resumes the coroutine of each branch. On a stack, its frame marks where the branch's code begins."""
_HOSTING_MODULE = "osprotocol._runtime.hosting.hosted"
_ASYNC_FLAGS = inspect.CO_COROUTINE | inspect.CO_ASYNC_GENERATOR


class SourceLine(NamedTuple):
    """A line of a function."""

    code: CodeType
    number: int

    @property
    def location(self) -> str:
        """The line as ``file:number``."""
        return f"{self.code.co_filename}:{self.number}"


class StackEntry(NamedTuple):
    """A function on the stack. `is_async` is true of coroutines and asynchronous generators."""

    module: str
    function: str
    is_async: bool


class Suspended(NamedTuple):
    """A frame that waits, and its `owner`: the coroutine or generator that holds its variables."""

    owner: Any
    frame: FrameType


class _Attributes(NamedTuple):
    """The names under which a kind of coroutine or generator has its frame, and what it waits for."""

    frame: str
    awaited: str


_ATTRIBUTES_BY_TYPE = {
    CoroutineType: _Attributes("cr_frame", "cr_await"),
    GeneratorType: _Attributes("gi_frame", "gi_yieldfrom"),
    AsyncGeneratorType: _Attributes("ag_frame", "ag_await"),
}

# ------------------------------------------------------------------- one frame


def current_line(frame: FrameType) -> SourceLine:
    """Return the line that a frame executes, or at which it waits."""
    return SourceLine(frame.f_code, frame.f_lineno)


def is_runtime_frame(frame: FrameType) -> bool:
    """Return whether a frame belongs to the runtime, which implements the operations of the context."""
    return module_of(frame).startswith(_RUNTIME_PACKAGES)


def is_hosting_frame(frame: FrameType) -> bool:
    """Return whether a frame belongs to the implementation of `ctx.host`."""
    return module_of(frame) == _HOSTING_MODULE


def _module_name(frame: FrameType) -> str:
    """Return the name of a frame's module; ``"None"`` if it has none, as `str` makes of a function's `__module__`."""
    return str(frame.f_globals.get("__name__"))


# ---------------------------------------------------------------- running code


def frames_of_branch() -> Iterator[FrameType]:
    """Yield the frames of the code that the current branch runs, from the innermost, without those of the runtime."""
    frame: FrameType | None = sys._getframe(1)
    while frame is not None and module_of(frame) != _DRIVER_MODULE:
        if not is_runtime_frame(frame):
            yield frame
        frame = frame.f_back


def calling_line() -> SourceLine:
    """Return the current line of the branch's innermost coroutine.

    If that coroutine calls the runtime through a plain helper function, this is the line that calls the helper.
    """
    return current_line(next(frame for frame in frames_of_branch() if frame.f_code.co_flags & _ASYNC_FLAGS))


def callers() -> Iterator[StackEntry]:
    """Return the stack without the function that calls `callers`: first that function's caller, then outward."""
    return _entries_from(sys._getframe(2))


def _entries_from(frame: FrameType | None) -> Iterator[StackEntry]:
    while frame is not None:
        yield StackEntry(_module_name(frame), frame.f_code.co_name, bool(frame.f_code.co_flags & _ASYNC_FLAGS))
        frame = frame.f_back


def calling_module(skipped_packages: Container[str]) -> str:
    """Return the name of the nearest module on the stack, not counting the function that calls `calling_module`.

    Args:
        skipped_packages: the packages that only pass calls on. If the stack has no others, its outermost module is
            returned.
    """
    frame = sys._getframe(2)
    while package_of(module := _module_name(frame)) in skipped_packages and frame.f_back is not None:
        frame = frame.f_back
    return module


def location_of_thread(thread_id: int) -> str | None:
    """Return the ``file:line`` that a thread executes; None if the thread has ended."""
    frame = sys._current_frames().get(thread_id)
    if frame is None:
        return None
    innermost = traceback.extract_stack(frame)[-1]
    return f"{innermost.filename}:{innermost.lineno}"


# -------------------------------------------------------------- suspended code


def await_chain(awaitable: Any) -> Iterator[Suspended]:
    """Yield the coroutines and generators that await each other, from the outermost. The chain ends at a future."""
    while awaitable is not None:
        attributes = _ATTRIBUTES_BY_TYPE.get(type(awaitable))
        if attributes is None:  # such as the wrapper that `__await__` returns, which has no attribute for what it wraps
            awaitable = next((held for held in gc.get_referents(awaitable) if type(held) in _ATTRIBUTES_BY_TYPE), None)
            continue
        frame = getattr(awaitable, attributes.frame)
        if frame is None:  # it has finished
            return
        yield Suspended(awaitable, frame)
        awaitable = getattr(awaitable, attributes.awaited)


def frames_of(coroutine: Any) -> Iterator[FrameType]:
    """Yield the frames of suspended code, from the outermost down to the context operation that it awaits."""
    frames = (suspended.frame for suspended in await_chain(coroutine))
    return takewhile(lambda frame: not is_runtime_frame(frame), frames)


def frames_of_workflow(coroutine: Any) -> Iterator[FrameType]:
    """Yield the frames of a suspended workflow, given the runtime's coroutine that has called its function."""
    return frames_of(code_of_workflow(coroutine))


def code_of_workflow(coroutine: Any) -> Any:
    """Return what the runtime's coroutine awaits: the coroutine of the workflow's function, until that has ended."""
    return getattr(coroutine, "cr_await", None)


def application_frames(task: asyncio.Task[Any]) -> Iterator[FrameType]:
    """Yield the user's frames in a suspended task of hosted code.

    Callers look for cleanup code in these frames. The frames of frameworks are left out, because frameworks do ordinary
    work when a context manager exits.
    """
    return (frame for frame in frames_of(task.get_coro()) if not is_infrastructure(module_of(frame)))


def is_instrumentation(coroutine: CoroutineType[Any, Any, Any]) -> bool:
    """Return whether an unfinished coroutine belongs to a package that wraps the coroutines of others to trace them."""
    return coroutine.cr_frame is not None and package_of(_module_name(coroutine.cr_frame)) in INSTRUMENTATION
