"""Detects whether suspended code has cleanup to do: it may hold a lock, a connection or a file until it is unwound."""

from __future__ import annotations

import asyncio
import contextlib
import dis
import gc
import os
import sys
import traceback
from collections.abc import Iterable, Iterator
from functools import lru_cache
from itertools import takewhile
from types import AsyncGeneratorType, CellType, CodeType, CoroutineType, FrameType, GeneratorType, MethodType
from typing import Any, NamedTuple

from osprotocol._foundation.packages import is_infrastructure
from osprotocol.context import Context

_RUNTIME = os.path.dirname(os.path.dirname(__file__)) + os.sep
_HOSTING = os.path.join(_RUNTIME, "hosting", "hosted.py")
_DRIVER = f"{__package__}.driver"
_PREFIXES = {CoroutineType: ("cr", "await"), GeneratorType: ("gi", "yieldfrom"), AsyncGeneratorType: ("ag", "await")}
_WRAPPERS, _ZIPPED = 4, 16
"""How deep iterators are searched for generators, and how many they may combine."""
_CANCEL_CLASSES = ("BaseException", "CancelledError")
_SKIPPED_OPCODES = ("NOP", "EXTENDED_ARG")
_IDLE_EXITS = (contextlib.suppress.__exit__, contextlib.nullcontext.__exit__, contextlib.nullcontext.__aexit__)
_ASYNCIO_EXITS = (asyncio.Lock.__aexit__, asyncio.Timeout.__aexit__, contextlib.nullcontext.__aexit__)
"""These call no operation. Semaphores and conditions share the first."""
_OPERATIONS = ("step", "run", "gather", "map", "first", "sleep", "log")
"""The first of these operations ends a `finally` block during unwinding."""


class _Cleanup(NamedTuple):
    """What unwinding executes in one frame.

    Attributes:
        managers: how many context managers are exited.
        contexts: variables on which a `finally` block begins with an operation.
        has_other: any other block is executed.
        async_managers: how many of the managers are exited with an await.
        handles_cancel: a block catches a cancel, or is a `finally` block.
    """

    managers: int
    contexts: tuple[str, ...]
    has_other: bool
    async_managers: int
    handles_cancel: bool


class _Handler(NamedTuple):
    """A `finally` block, or all `except` clauses of a statement.

    Attributes:
        is_finally: it runs after any exception.
        awaits: those of its `lines` that await.
        guarded: the lines from which an exception leads to it.
    """

    offset: int
    is_finally: bool
    catches_cancel: bool
    lines: set[int | None]
    awaits: set[int | None]
    guarded: set[int | None]


def has_cleanup(awaitable: Any) -> bool:
    """Return whether unwinding an awaitable would execute more than context operations, which fail then anyway.

    Code in `ctx.host` always counts, because its tasks may hold anything. So does a partly consumed generator that has
    cleanup to do.
    """
    pending, seen = [awaitable], set[FrameType]()
    while pending:
        for holder, frame in _frames(pending.pop()):
            file = frame.f_code.co_filename
            if file == _HOSTING:
                return True
            if file.startswith(_RUNTIME) or frame in seen:
                continue
            seen.add(frame)
            managers, contexts, has_other, *_ = _cleanup_at(frame.f_code, frame.f_lasti)
            if has_other or (managers and managers > _count_managers(holder, _IDLE_EXITS)):
                return True
            if not all(isinstance(frame.f_locals.get(name), Context) for name in contexts):
                return True
            pending += _generators_of(holder, _WRAPPERS)
    return False


def waits_with_timer(coroutine: Any) -> bool:
    """Return whether suspended code waits inside `asyncio.timeout` or `asyncio.wait_for`."""
    return any(_has_timer(*one) for one in _frames(coroutine))


def _has_timer(holder: Any, frame: FrameType) -> bool:
    if frame.f_code is asyncio.wait_for.__code__:
        return frame.f_locals["timeout"] is not None
    if frame.f_code.co_filename.startswith(_RUNTIME):
        return False
    held = (one.__self__ if type(one) is MethodType else one for one in gc.get_referents(holder))
    timers = (one for one in held if type(one) is asyncio.Timeout and one.when() is not None)
    return any(timers) and _cleanup_at(frame.f_code, frame.f_lasti).managers > 0


def frames_of_branch() -> Iterator[FrameType]:
    """Yield the frames of the code that the current branch runs, from the innermost."""
    frame: FrameType | None = sys._getframe(1)
    while frame is not None and frame.f_globals.get("__name__") != _DRIVER:
        if not frame.f_code.co_filename.startswith(_RUNTIME):
            yield frame
        frame = frame.f_back


def frames_of(coroutine: Any) -> Iterator[FrameType]:
    """Yield the frames of suspended code, down to the operation that it awaits."""
    return takewhile(
        lambda one: not one.f_code.co_filename.startswith(_RUNTIME), (one for _, one in _frames(coroutine))
    )


def frames_of_workflow(coroutine: Any) -> Iterator[FrameType]:
    """As `frames_of`, for our coroutine that calls the workflow's function."""
    return frames_of(getattr(coroutine, "cr_await", None))


def application_frames(task: asyncio.Task[Any]) -> Iterator[FrameType]:
    """Yield the user's frames in a task of hosted code. Frameworks do ordinary work when a context manager exits."""
    return (frame for frame in frames_of(task.get_coro()) if not is_infrastructure(frame.f_globals.get("__name__", "")))


def is_in_cleanup(frames: Iterable[FrameType]) -> bool:
    """Return whether code awaits in a `finally` block, or in the exit of a context manager."""
    return any(
        frame.f_code.co_name == "__aexit__"
        or any(frame.f_lineno in block.awaits for block in _finally_blocks(frame.f_code))
        for frame in frames
    )


def is_before_finally(frames: Iterable[FrameType]) -> bool:
    """Return whether code awaits in a `try` statement whose `finally` block is still to come."""
    return any(frame.f_lineno in block.guarded for frame in frames for block in _finally_blocks(frame.f_code))


def is_in_handler(frames: Iterable[FrameType]) -> bool:
    """Return whether code awaits while it handles an exception."""
    return any(frame.f_lineno in handler.awaits for frame in frames for handler in _handlers_in(frame.f_code))


def is_in_cancel_handler(frames: Iterable[FrameType]) -> bool:
    """Return whether code awaits while it handles an exception in a `try` statement that would also catch a cancel."""
    return any(
        handler.catches_cancel and frame.f_lineno in handler.awaits
        for frame in frames
        for handler in _handlers_in(frame.f_code)
    )


def was_raised_in_cleanup(error: BaseException) -> bool:
    """Return whether an error comes from a block that `is_in_cleanup`, or from an operation in an `except` block."""
    for frame, line in traceback.walk_tb(error.__traceback__):
        if frame.f_code.co_filename.startswith(_RUNTIME):
            continue
        around = [handler for handler in _handlers_in(frame.f_code) if line in handler.lines]
        if frame.f_code.co_name == "__aexit__" or any(
            handler.is_finally or line in handler.awaits for handler in around
        ):
            return True
    return False


def handles_cancel(coroutine: Any) -> bool:
    """Return whether suspended code would catch a cancel, or could call an operation on its way out."""
    for holder, frame in _frames(coroutine):
        if frame.f_code.co_filename.startswith(_RUNTIME):
            break  # what follows is the operation, and the function of its step
        found = _cleanup_at(frame.f_code, frame.f_lasti)
        if found.handles_cancel or found.async_managers > _count_managers(holder, _ASYNCIO_EXITS):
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


@lru_cache(maxsize=1_024)
def _cleanup_at(code: CodeType, offset: int) -> _Cleanup:
    """Follow an exception that no `except` clause names from an instruction, through the handlers around it."""
    bytecode = dis.Bytecode(code)
    instructions = [one for one in bytecode if one.opname not in _SKIPPED_OPCODES]
    table: list[Any] = bytecode.exception_entries  # type: ignore[attr-defined]
    managers, contexts, visited = 0, list[str](), set[int]()
    has_other, async_managers, handles_cancel = False, 0, False
    while (entry := next((one for one in table if one.start <= offset < one.end), None)) and offset not in visited:
        visited.add(offset)
        first, *handler = (one for one in instructions if one.offset >= entry.target)
        if first.opname != "PUSH_EXC_INFO":  # a handler that the compiler added, which re-raises
            offset = first.offset
            continue
        offset = handler[0].offset
        if handler[0].opname == "WITH_EXCEPT_START":
            managers += 1
            async_managers += handler[1].opname == "GET_AWAITABLE"
            continue
        handles_cancel |= _may_catch(handler, *_CANCEL_CLASSES)
        if handler[0].opname.startswith(("LOAD_FAST", "LOAD_DEREF")) and handler[1].argval in _OPERATIONS:
            contexts.append(handler[0].argval)
        elif _may_catch(handler, "BaseException"):
            has_other = True
    return _Cleanup(managers, tuple(contexts), has_other, async_managers, handles_cancel)


def _finally_blocks(code: CodeType) -> list[_Handler]:
    return [handler for handler in _handlers_in(code) if handler.is_finally]


@lru_cache(maxsize=1_024)
def _handlers_in(code: CodeType) -> list[_Handler]:
    """Return the `finally` blocks of a function, and the `except` clauses of each `try` statement."""
    bytecode = dis.Bytecode(code)
    instructions = [instruction for instruction in bytecode if instruction.opname not in _SKIPPED_OPCODES]
    table: list[Any] = bytecode.exception_entries  # type: ignore[attr-defined]
    target_by_offset = {offset: entry.target for entry in table for offset in range(entry.start, entry.end)}
    # The compiler protects the body of each handler with another one.
    handler_by_protector = {target_by_offset[handler.offset]: handler for handler in _empty_handlers(instructions)}
    for instruction in instructions:
        line = instruction.positions.lineno if instruction.positions else None
        for source, target in _jumps_of_exception(instruction.offset, target_by_offset):
            handler = handler_by_protector.get(target)
            if handler is None:
                continue
            if source == handler.offset:  # the exception has only just entered it
                handler.guarded.add(line)
                continue
            handler.lines.add(line)
            if instruction.opname == "YIELD_VALUE":
                handler.awaits.add(line)
    return list(handler_by_protector.values())


def _jumps_of_exception(offset: int, target_by_offset: dict[int, int]) -> Iterator[tuple[int, int]]:
    """Yield the jumps from an instruction through the exception table, if every handler raised at once."""
    visited = set[int]()
    while offset in target_by_offset and offset not in visited:
        visited.add(offset)
        yield offset, target_by_offset[offset]
        offset = target_by_offset[offset]


def _empty_handlers(instructions: list[dis.Instruction]) -> Iterator[_Handler]:
    for index, first in enumerate(instructions, 1):
        if first.opname == "PUSH_EXC_INFO" and instructions[index].opname != "WITH_EXCEPT_START":
            body = instructions[index:]
            yield _Handler(first.offset, _may_catch(body), _may_catch(body, *_CANCEL_CLASSES), set(), set(), set())


def _may_catch(handler: list[dis.Instruction], *names: str) -> bool:
    """Return False if a handler consists of `except` clauses, none of which is bare or has one of these names."""
    while True:
        test = list(takewhile(lambda one: one.opname.startswith(("LOAD_", "BUILD_TUPLE")), handler))
        rest = handler[len(test) :]
        if rest[0].opname != "CHECK_EXC_MATCH" or any(one.argval in names for one in test):
            return True
        otherwise = next(one.argval for one in rest if one.opname.startswith("POP_JUMP"))
        handler = [one for one in handler if one.offset >= otherwise]
        if handler[0].opname == "RERAISE":
            return False
