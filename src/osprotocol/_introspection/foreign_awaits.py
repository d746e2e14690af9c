"""Reads what suspended code waits for, and at which line.

A *foreign await* is an await in workflow code of anything but a context operation, which a replay cannot reproduce.
`name_of_awaited` and `await_location` describe it for the `ForeignAwaitError`. `awaits_other_tasks` serves `ctx.host`.

README.md in this folder has a row for each guess, with its safe default and what happens if it is wrong.
"""

import asyncio
from collections.abc import Iterable, Iterator
from types import CoroutineType, FrameType, GeneratorType
from typing import Any

from osprotocol._introspection.stacks import current_line
from osprotocol._introspection.user_code import is_user_frame
from osprotocol.errors import ForeignAwaitError

_STARTING_METHODS = frozenset(("Workflow.start", "Run.start", "Client.start", "Client.start_many"))
"""The qualified names of our methods that start a run. Update them when such a method is renamed."""


def name_of_awaited(coroutine: Any, awaited: Any) -> str:
    """Return in words what a suspended coroutine waits for.

    Args:
        coroutine: the suspended code.
        awaited: what it has yielded to the event loop, usually a future.
    """
    if _is_starting_a_run(coroutine):
        # The error recognizes this phrase, "the start of a run", and then advises `ctx.start`.
        return ForeignAwaitError._START
    if awaited is None:
        return "a bare yield (asyncio.sleep(0))"
    if isinstance(awaited, asyncio.Future) and awaited.cancelled():
        return "something that is cancelled from outside (asyncio.timeout, asyncio.TaskGroup, ...)"
    return f"a {type(awaited).__name__} that is not from its context (asyncio.sleep, asyncio.gather, a socket, ...)"


def _is_starting_a_run(coroutine: Any) -> bool:
    frames = _directly_awaited_frames(coroutine)
    return any(frame.f_code.co_qualname in _STARTING_METHODS and not is_user_frame(frame) for frame in frames)


def await_location(coroutine: Any) -> str:
    """Return the ``file:line`` at which the user's innermost code in a suspended coroutine waits, or "unknown"."""
    user_frames = [frame for frame in _directly_awaited_frames(coroutine) if is_user_frame(frame)]
    return current_line(user_frames[-1]).location if user_frames else "unknown"


def awaits_other_tasks(task: asyncio.Task[Any]) -> bool:
    """Return whether a task only waits for other tasks; False if that cannot be told.

    `_runtime/hosting/hosted.py` asks, to learn whether replayed code is blocked and so will never make a recorded call.
    A wrong False only delays its report of that mismatch.
    """
    # This private attribute of asyncio is the future for which the task waits.
    awaited = getattr(task, "_fut_waiter", None)
    if awaited is None or awaited.done():
        return False
    futures = getattr(awaited, "_children", (awaited,))  # the future of `asyncio.gather` has children
    return _are_tasks(futures) or any(map(_joins_tasks, _directly_awaited_frames(task.get_coro())))


def _joins_tasks(frame: FrameType) -> bool:
    """Return whether a frame is the end of a `TaskGroup`, or an `asyncio.wait` for tasks without a timeout."""
    if frame.f_code is asyncio.wait.__code__:
        return frame.f_locals["timeout"] is None and _are_tasks(frame.f_locals["fs"])
    return frame.f_code is asyncio.TaskGroup.__aexit__.__code__


def _are_tasks(futures: Iterable[object]) -> bool:
    return all(isinstance(future, asyncio.Task) for future in futures)


def _directly_awaited_frames(coroutine: Any) -> Iterator[FrameType]:
    """Yield the frames of a suspended coroutine, from the outermost.

    Unlike `await_chain` in `stacks.py`, this stops at a wrapper such as that of a context operation, and at an
    asynchronous generator.
    """
    while coroutine is not None:
        frame = getattr(coroutine, "cr_frame", None) or getattr(coroutine, "gi_frame", None)
        if frame is None:
            break
        yield frame
        awaited = getattr(coroutine, "cr_await", None) or getattr(coroutine, "gi_yieldfrom", None)
        coroutine = awaited if isinstance(awaited, CoroutineType | GeneratorType) else None
