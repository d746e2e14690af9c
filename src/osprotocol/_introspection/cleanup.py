"""Detects whether suspended code has cleanup to do: it may hold a lock, a connection or a file until it is unwound."""

from __future__ import annotations

import asyncio
import contextlib
import gc
import sys
import traceback
from collections.abc import Container, Iterable, Iterator, Sequence
from itertools import takewhile
from types import AsyncGeneratorType, CellType, CoroutineType, FrameType, GeneratorType, MethodType
from typing import Any

from osprotocol._foundation.packages import is_infrastructure, module_of
from osprotocol._introspection.bytecode import last_before, line_of, reachable_after
from osprotocol._introspection.handlers import finally_blocks, handlers_in, unwinding_at

_RUNTIME = ("osprotocol._runtime.", "osprotocol._introspection.")
_HOSTING = "osprotocol._runtime.hosting.hosted"
_DRIVER = "osprotocol._runtime.core.driver"
_PREFIXES = {CoroutineType: ("cr", "await"), GeneratorType: ("gi", "yieldfrom"), AsyncGeneratorType: ("ag", "await")}
_WRAPPERS, _ZIPPED = 4, 16
"""How deep iterators are searched for generators, and how many they may combine."""
_IDLE_EXITS = (contextlib.suppress.__exit__, contextlib.nullcontext.__exit__, contextlib.nullcontext.__aexit__)
_ASYNCIO_EXITS = (asyncio.Lock.__aexit__, asyncio.Timeout.__aexit__, contextlib.nullcontext.__aexit__)
"""These call no operation. Semaphores and conditions share the first."""
_OF_AEXIT = 2
"""The argument of ``GET_AWAITABLE`` at the end of an `async with` block."""


def _is_runtime(frame: FrameType) -> bool:
    return module_of(frame).startswith(_RUNTIME)


def has_cleanup(awaitable: Any, context_class: type) -> bool:
    """Return whether unwinding an awaitable would execute more than context operations, which fail then anyway.

    Code in `ctx.host` always counts, because its tasks may hold anything. So does a partly consumed generator that has
    cleanup to do.
    """
    pending, seen = [awaitable], set[FrameType]()
    while pending:
        for holder, frame in _frames(pending.pop()):
            if module_of(frame) == _HOSTING:
                return True
            if _is_runtime(frame) or frame in seen:
                continue
            seen.add(frame)
            if _runs_code_when_unwound(holder, frame, context_class):
                return True
            pending += _generators_of(holder, _WRAPPERS)
    return False


def _runs_code_when_unwound(holder: Any, frame: FrameType, context_class: type) -> bool:
    unwinding = unwinding_at(frame.f_code, frame.f_lasti)
    if any(clauses.catch(BaseException, frame) for clauses in unwinding.others):
        return True
    if unwinding.managers and unwinding.managers > _count_managers(holder, _IDLE_EXITS):
        return True
    return not all(isinstance(frame.f_locals.get(name), context_class) for name in unwinding.contexts)


def waits_with_timer(coroutine: Any) -> bool:
    """Return whether suspended code waits inside `asyncio.timeout` or `asyncio.wait_for`."""
    return any(_has_timer(*one) for one in _frames(coroutine))


def _has_timer(holder: Any, frame: FrameType) -> bool:
    if frame.f_code is asyncio.wait_for.__code__:
        return frame.f_locals["timeout"] is not None
    if _is_runtime(frame):
        return False
    held = (one.__self__ if type(one) is MethodType else one for one in gc.get_referents(holder))
    timers = (one for one in held if type(one) is asyncio.Timeout and one.when() is not None)
    return any(timers) and unwinding_at(frame.f_code, frame.f_lasti).managers > 0


def frames_of_branch() -> Iterator[FrameType]:
    """Yield the frames of the code that the current branch runs, from the innermost."""
    frame: FrameType | None = sys._getframe(1)
    while frame is not None and module_of(frame) != _DRIVER:
        if not _is_runtime(frame):
            yield frame
        frame = frame.f_back


def frames_of(coroutine: Any) -> Iterator[FrameType]:
    """Yield the frames of suspended code, down to the operation that it awaits."""
    return takewhile(lambda frame: not _is_runtime(frame), (frame for _, frame in _frames(coroutine)))


def frames_of_workflow(coroutine: Any) -> Iterator[FrameType]:
    """As `frames_of`, for our coroutine that calls the workflow's function."""
    return frames_of(getattr(coroutine, "cr_await", None))


def application_frames(task: asyncio.Task[Any]) -> Iterator[FrameType]:
    """Yield the user's frames in a task of hosted code. Frameworks do ordinary work when a context manager exits."""
    return (frame for frame in frames_of(task.get_coro()) if not is_infrastructure(module_of(frame)))


def is_in_cleanup(frames: Iterable[FrameType]) -> bool:
    """Return whether code awaits in a `finally` block, or in the exit of a context manager."""
    return any(
        frame.f_code.co_name == "__aexit__"
        or any(frame.f_lineno in block.awaits for block in finally_blocks(frame.f_code))
        for frame in frames
    )


def is_before_finally(frames: Iterable[FrameType], *, by_spelling: bool) -> bool:
    """Return whether code awaits in a `try` statement whose `finally` block is still to come."""
    return any(
        frame.f_lineno in block.guarded and block.clauses.count_as_finally(None if by_spelling else frame)
        for frame in frames
        for block in finally_blocks(frame.f_code)
    )


def is_before_handler(frames: Iterable[FrameType]) -> bool:
    """Return whether code awaits in a `try` statement that has a handler with an await."""
    return any(
        frame.f_lineno in handler.guarded for frame in frames for handler in handlers_in(frame.f_code) if handler.awaits
    )


def is_in_handler(frames: Iterable[FrameType]) -> bool:
    """Return whether code awaits while it handles an exception."""
    return any(frame.f_lineno in handler.awaits for frame in frames for handler in handlers_in(frame.f_code))


def has_more_to_handle(frame: FrameType, called: Sequence[FrameType]) -> bool:
    """Return whether a frame awaits in an `except` block that has another await to come.

    That await may be in the frames that the block has `called`. A block that only sleeps before the next round of a
    loop has none.
    """
    around = [handler.offsets for handler in handlers_in(frame.f_code) if frame.f_lasti in handler.offsets]
    if not around:
        return False
    if _awaits_again(frame, set().union(*around)):
        return True
    return any(_awaits_again(inner, range(len(inner.f_code.co_code))) for inner in called)


def _awaits_again(frame: FrameType, within: Container[int]) -> bool:
    """Return whether a suspended frame can reach another await, which a cancel would skip."""
    code = frame.f_code
    current = last_before(code, frame.f_lasti, "GET_AWAITABLE")
    lines_of_finally = {line for block in finally_blocks(code) for line in block.awaits}
    return any(
        instruction.opname == "GET_AWAITABLE" and instruction.arg != _OF_AEXIT
        for instruction in reachable_after(code, frame.f_lasti, within)
        if instruction != current and line_of(instruction) not in lines_of_finally
    )


def is_in_cancel_handler(frames: Iterable[FrameType]) -> bool:
    """Return whether code awaits while it handles an exception in a `try` statement that would also catch a cancel."""
    return any(
        frame.f_lineno in handler.awaits and handler.clauses.catch(asyncio.CancelledError, frame)
        for frame in frames
        for handler in handlers_in(frame.f_code)
    )


def was_raised_in_cleanup(error: BaseException) -> bool:
    """Return whether an error comes from a block that `is_in_cleanup`, or from an operation in an `except` block."""
    for frame, line in traceback.walk_tb(error.__traceback__):
        if _is_runtime(frame):
            continue
        around = [handler for handler in handlers_in(frame.f_code) if line in handler.lines]
        if frame.f_code.co_name == "__aexit__" or any(
            handler.is_finally or line in handler.awaits for handler in around
        ):
            return True
    return False


def handles_cancel(coroutine: Any, *, by_spelling: bool) -> bool:
    """Return whether suspended code would catch a cancel, or could call an operation on its way out.

    With `by_spelling`, the names in `except` clauses are not resolved, as in the releases up to 0.5.0.
    """
    for holder, frame in _frames(coroutine):
        if _is_runtime(frame):
            break  # what follows is the operation, and the function of its step
        unwinding = unwinding_at(frame.f_code, frame.f_lasti)
        handlers = (*unwinding.with_operation, *unwinding.others)
        if any(clauses.catch(asyncio.CancelledError, None if by_spelling else frame) for clauses in handlers):
            return True
        if unwinding.async_managers > _count_managers(holder, _ASYNCIO_EXITS):
            return True
    return False


def _generators_of(holder: Any, depth: int) -> Iterator[Any]:
    """Yield the generators in a frame's variables and loops, also inside iterators such as `enumerate` and `zip`."""
    for held in gc.get_referents(holder):
        kind = type(held)
        if kind is GeneratorType or kind is AsyncGeneratorType:
            yield held
        elif depth and (kind is CellType or (kind is tuple and len(held) <= _ZIPPED) or _is_iterator(kind)):
            yield from _generators_of(held, depth - 1)


def _is_iterator(kind: type) -> bool:
    return hasattr(kind, "__next__") or hasattr(kind, "__anext__")


def _frames(awaitable: Any) -> Iterator[tuple[Any, FrameType]]:
    """Yield the chain of coroutines and generators that await each other, outermost first, each with its frame."""
    while awaitable is not None:
        names = _PREFIXES.get(type(awaitable))
        if names is None:  # such as the wrapper that `__await__` returns, which has no attribute for what it wraps
            awaitable = next((one for one in gc.get_referents(awaitable) if type(one) in _PREFIXES), None)
            continue
        frame = getattr(awaitable, f"{names[0]}_frame")
        if frame is None:
            return
        yield awaitable, frame
        awaitable = getattr(awaitable, "_".join(names))


def _count_managers(holder: Any, exits: tuple[Any, ...]) -> int:
    """Count the context managers that a coroutine has entered and that have one of these exit methods."""
    held = (one.__func__ if type(one) is MethodType else one for one in gc.get_referents(holder))
    return sum(one is known for one in held for known in exits)
