"""Guesses what code would do if it were unwound, and whether it is cleaning up already.

Each public function answers one question, independently of the others. The runtime asks them when it parks a run, stops
a branch or delivers a cancel. README.md in this folder has a row for each, with its safe default. The terms:

- *Cleanup* is what runs while an exception leaves a function: `finally` blocks, `except` clauses and the exits of
  context managers. Until that has run, suspended code may hold a lock, a connection or a file.
- A *handler* is a `finally` block, or all `except` clauses of one `try` statement; see `Handler` in `handlers.py`.
- A *`finally` block* here is any handler that may run after every exception, so a bare `except` is one too.
- An *operation* is a call of `ctx`, and a *group* is a `ctx.gather`, `ctx.map` or `ctx.first`.
- A `Suspended` is a waiting frame with its `owner`, the coroutine or generator that holds the frame's variables.

An answer that decides which operations run must be the same in a replay. That applies to `handles_cancel`,
`is_before_finally` and the `is_in_*` functions. To change one, keep the old answer for old journals, as the option
`by_spelling` does. The other answers decide only warnings, reports and whether a run stays warm.

Most questions compare lines, not offsets. The compiler copies a `finally` block for each way out of its `try`
statement, and only the copy for exceptions is in the exception table. All copies have the same lines.
"""

import asyncio
import contextlib
import gc
import traceback
from collections.abc import Container, Iterable, Iterator, Sequence
from itertools import takewhile
from types import AsyncGeneratorType, CellType, FrameType, GeneratorType, MethodType
from typing import Any

from osprotocol._foundation.packages import is_infrastructure, module_of
from osprotocol._introspection.bytecode import last_before, line_of, reachable_after
from osprotocol._introspection.handlers import finally_blocks, handlers_in, unwinding_at
from osprotocol._introspection.stacks import Suspended, await_chain, is_hosting_frame, is_runtime_frame

_MAX_ITERATOR_DEPTH = 4
"""How deep iterators inside iterators are searched for generators."""
_MAX_ZIPPED_ITERATORS = 16
"""A longer tuple is taken for data, and not for the iterators that a `zip` combines."""
_IDLE_EXITS = (contextlib.suppress.__exit__, contextlib.nullcontext.__exit__, contextlib.nullcontext.__aexit__)
"""The exits of context managers that release nothing."""
_ASYNCIO_EXITS = (asyncio.Lock.__aexit__, asyncio.Timeout.__aexit__, contextlib.nullcontext.__aexit__)
"""The asynchronous exits that call no operation. Semaphores and conditions share the first."""
_AWAITS_AEXIT = 2
"""The argument of ``GET_AWAITABLE`` at the end of an `async with` block."""

# ------------------------------------------------------ what unwinding would do


def has_cleanup(awaitable: Any, context_class: type) -> bool:
    """Return whether unwinding an awaitable would execute any cleanup. If so, its parked run must not stay warm.

    A handler that begins with an operation does not count, because operations fail at once during unwinding. Code in
    `ctx.host` always counts, because its tasks may hold anything. So does a partly consumed generator that has cleanup
    to do. In doubt the answer is True, which only costs a replay.

    Args:
        awaitable: the suspended code.
        context_class: `Context`, which is in a layer above this package.
    """
    pending = [awaitable]
    seen: set[FrameType] = set()
    while pending:
        for suspended in await_chain(pending.pop()):
            if is_hosting_frame(suspended.frame):
                return True
            if is_runtime_frame(suspended.frame) or suspended.frame in seen:
                continue
            seen.add(suspended.frame)
            if _runs_code_when_unwound(suspended, context_class):
                return True
            pending += _generators_in(suspended.owner, _MAX_ITERATOR_DEPTH)
    return False


def _runs_code_when_unwound(suspended: Suspended, context_class: type) -> bool:
    """Return whether a `BaseException` would run any cleanup on its way out of one frame."""
    frame = suspended.frame
    unwinding = unwinding_at(frame.f_code, frame.f_lasti)
    # `unwinding` has what an exception passes on its way out: the number of context managers, and the handlers, split
    # by whether they begin with an operation. `catch` only tests whether an exception would enter a handler.
    if any(clauses.catch(BaseException, frame) for clauses in unwinding.without_operation):
        return True
    # Some entered context manager is not known to be harmless.
    if unwinding.managers and unwinding.managers > _count_managers(suspended, _IDLE_EXITS):
        return True
    # The bytecode of `await ctx.step(...)` looks like that of `await robot.step(...)`, so check what the variable is.
    return not all(isinstance(frame.f_locals.get(variable), context_class) for variable in unwinding.ctx_variables)


def handles_cancel(coroutine: Any, *, by_spelling: bool) -> bool:
    """Return whether suspended code would catch a cancel, or could call an operation on its way out.

    A group asks this when it stops a branch. With a wrong False, the branch's handler does not get the cancel.

    Args:
        coroutine: the suspended code.
        by_spelling: do not resolve the names in `except` clauses. See `_legacy/stops.py`.
    """
    return any(_handles_cancel(suspended, by_spelling=by_spelling) for suspended in _down_to_operation(coroutine))


def application_handles_cancel(coroutine: Any) -> bool:
    """Return what `handles_cancel` does, but for the user's frames alone, and not those of an agent's framework.

    A timeout that ends a run asks this. With a wrong False, it skips the handler.
    """
    own = (
        suspended for suspended in _down_to_operation(coroutine) if not is_infrastructure(module_of(suspended.frame))
    )
    return any(_handles_cancel(suspended, by_spelling=False) for suspended in own)


def _down_to_operation(coroutine: Any) -> Iterator[Suspended]:
    return takewhile(lambda suspended: not is_runtime_frame(suspended.frame), await_chain(coroutine))


def _handles_cancel(suspended: Suspended, *, by_spelling: bool) -> bool:
    frame = suspended.frame
    unwinding = unwinding_at(frame.f_code, frame.f_lasti)
    handlers = (*unwinding.with_operation, *unwinding.without_operation)
    if any(clauses.catch(asyncio.CancelledError, None if by_spelling else frame) for clauses in handlers):
        return True
    # Any `async with` block that is not known to be harmless may call an operation when it exits.
    return unwinding.async_managers > _count_managers(suspended, _ASYNCIO_EXITS)


def waits_with_timer(coroutine: Any) -> bool:
    """Return whether suspended code waits inside `asyncio.timeout` or `asyncio.wait_for`, with a deadline.

    The answer only causes a warning at parking, and paces the virtual time of tests.
    """
    return any(map(_has_timer, await_chain(coroutine)))


def _has_timer(suspended: Suspended) -> bool:
    frame = suspended.frame
    if frame.f_code is asyncio.wait_for.__code__:
        return frame.f_locals["timeout"] is not None
    if is_runtime_frame(frame):
        return False
    # An open ``async with`` block keeps its manager's bound exit method, which only the garbage collector can list.
    objects = (held.__self__ if type(held) is MethodType else held for held in gc.get_referents(suspended.owner))
    has_deadline = any(type(held) is asyncio.Timeout and held.when() is not None for held in objects)
    # A variable may still hold the timeout of a block that has ended.
    return has_deadline and unwinding_at(frame.f_code, frame.f_lasti).managers > 0


def _count_managers(suspended: Suspended, exits: tuple[Any, ...]) -> int:
    """Count the context managers that a frame has entered and that have one of these exit methods.

    A `with` block keeps the exit method on the frame's value stack, which only the garbage collector can list.
    """
    functions = (held.__func__ if type(held) is MethodType else held for held in gc.get_referents(suspended.owner))
    return sum(function is exit_method for function in functions for exit_method in exits)


def _generators_in(holder: Any, depth: int) -> Iterator[Any]:
    """Yield the generators in a coroutine's variables and loops, also inside iterators such as `enumerate` or `zip`."""
    for held in gc.get_referents(holder):
        if type(held) is GeneratorType or type(held) is AsyncGeneratorType:
            yield held
        elif depth and _may_wrap_generator(held):
            yield from _generators_in(held, depth - 1)


def _may_wrap_generator(value: Any) -> bool:
    """Return whether a value may hold a generator: an iterator, a closure's cell or a short tuple."""
    cls = type(value)
    if cls is tuple:
        return len(value) <= _MAX_ZIPPED_ITERATORS
    return cls is CellType or hasattr(cls, "__next__") or hasattr(cls, "__anext__")


# ------------------------------------------------------------ where code awaits
# `Handler.awaits` are the lines in a handler that await, and `Handler.guarded` the lines from which an exception leads
# to the handler. So code is *in* a handler on the former, and *before* it on the latter.


def is_in_cleanup(frames: Iterable[FrameType]) -> bool:
    """Return whether any of the frames awaits in a `finally` block, or in the exit of a context manager.

    A stop or cancel lets such code finish. With a wrong False, it interrupts the cleanup.
    """
    return any(
        _is_async_exit(frame) or any(frame.f_lineno in block.awaits for block in finally_blocks(frame.f_code))
        for frame in frames
    )


def is_before_finally(frames: Iterable[FrameType], *, by_spelling: bool) -> bool:
    """Return whether any of the frames awaits in a `try` statement whose `finally` block is still to come.

    A group asks this when it stops a branch, to decide whether the branch is shielded from the cancel.

    Args:
        frames: the frames of the suspended code.
        by_spelling: do not resolve the names in `except` clauses. See `_legacy/stops.py`.
    """
    # `finally_blocks` goes by spelling, and includes `except (*ERRORS, OSError)`. With the frame, such a clause may
    # turn out to name ordinary classes.
    return any(
        frame.f_lineno in block.guarded and block.clauses.count_as_finally(None if by_spelling else frame)
        for frame in frames
        for block in finally_blocks(frame.f_code)
    )


def is_before_handler(frames: Iterable[FrameType]) -> bool:
    """Return whether any of the frames awaits in a `try` statement that has a handler with an await.

    The answer only decides a warning, that the handler of a failed hosted step may have run.
    """
    return any(
        frame.f_lineno in handler.guarded for frame in frames for handler in handlers_in(frame.f_code) if handler.awaits
    )


def is_in_handler(frames: Iterable[FrameType]) -> bool:
    """Return whether any of the frames awaits in an `except` or `finally` block.

    Such code may be compensating for a failure. With a wrong False, the compensating step is stopped.
    """
    return any(frame.f_lineno in handler.awaits for frame in frames for handler in handlers_in(frame.f_code))


def is_in_cancel_handler(frames: Iterable[FrameType]) -> bool:
    """Return whether any of the frames awaits in a handler of a `try` statement that has a clause for a cancel.

    This narrows `is_in_handler`. Another exception may have entered the handler, but a cancel would have been caught
    by the same statement.
    """
    return any(
        frame.f_lineno in handler.awaits and handler.clauses.catch(asyncio.CancelledError, frame)
        for frame in frames
        for handler in handlers_in(frame.f_code)
    )


def has_more_to_handle(frame: FrameType, called: Sequence[FrameType]) -> bool:
    """Return whether a frame awaits in an `except` block that has another await to come.

    If so, a cancel cuts the block short, which is reported as unfinished cleanup. A block that only sleeps before the
    next round of a loop has no such await.

    Args:
        frame: a suspended frame.
        called: the frames that it waits for. The other await may be in those.
    """
    # `f_lasti` is the offset of the instruction at which the frame is suspended.
    blocks = [handler.offsets for handler in handlers_in(frame.f_code) if frame.f_lasti in handler.offsets]
    if not blocks:
        return False
    if _awaits_again(frame, within=set().union(*blocks)):
        return True
    return any(_awaits_again(inner, within=range(len(inner.f_code.co_code))) for inner in called)


def _awaits_again(frame: FrameType, within: Container[int]) -> bool:
    """Return whether a suspended frame can reach another await, which a cancel would skip, `within` some offsets."""
    code = frame.f_code
    current_await = last_before(code, frame.f_lasti, "GET_AWAITABLE")
    # A cancel skips neither `finally` blocks nor the exits of context managers.
    lines_of_finally = {line for block in finally_blocks(code) for line in block.awaits}
    return any(
        instruction.opname == "GET_AWAITABLE" and instruction.arg != _AWAITS_AEXIT
        for instruction in reachable_after(code, frame.f_lasti, within)
        if instruction != current_await and line_of(instruction) not in lines_of_finally
    )


def was_raised_in_cleanup(error: BaseException) -> bool:
    """Return whether an error comes from a `finally` block, an `__aexit__`, or an await in an `except` block.

    If so, an error of a cancelling run is reported as unfinished cleanup.
    """
    for frame, line in traceback.walk_tb(error.__traceback__):
        if is_runtime_frame(frame):
            continue
        if _is_async_exit(frame):
            return True
        handlers = (handler for handler in handlers_in(frame.f_code) if line in handler.lines)
        if any(handler.is_finally or line in handler.awaits for handler in handlers):
            return True
    return False


def _is_async_exit(frame: FrameType) -> bool:
    return frame.f_code.co_name == "__aexit__"
