"""Describes awaits of anything but context operations: what suspended code waits for, and at which line."""

from __future__ import annotations

import asyncio
import types
from collections.abc import Iterable, Iterator
from typing import Any

from osprotocol._introspection.user_code import is_users_frame
from osprotocol.errors import ForeignAwaitError

_STARTS = frozenset(("Workflow.start", "Run.start", "Client.start", "Client.start_many"))


def name_of_awaited(coroutine: Any, awaited: Any) -> str:
    """Return in words what a suspended coroutine waits for."""
    if _is_starting_a_run(coroutine):
        return ForeignAwaitError._START
    if awaited is None:
        return "a bare yield (asyncio.sleep(0))"
    if isinstance(awaited, asyncio.Future) and awaited.cancelled():
        return "something that is cancelled from outside (asyncio.timeout, asyncio.TaskGroup, ...)"
    return f"a {type(awaited).__name__} that is not from its context (asyncio.sleep, asyncio.gather, a socket, ...)"


def await_location(coroutine: Any) -> str:
    """Return the file and line at which the user's code in a suspended coroutine waits."""
    places = [f"{frame.f_code.co_filename}:{frame.f_lineno}" for frame in _frames(coroutine) if is_users_frame(frame)]
    return places[-1] if places else "unknown"


def awaits_other_tasks(task: asyncio.Task[Any]) -> bool:
    """Return whether a task only waits for other tasks. False if that cannot be told, which just delays a report."""
    awaited = getattr(task, "_fut_waiter", None)
    if awaited is None or awaited.done():
        return False
    if _are_tasks(getattr(awaited, "_children", (awaited,))):
        return True
    return any(
        one.f_code is asyncio.TaskGroup.__aexit__.__code__
        or (one.f_code is asyncio.wait.__code__ and one.f_locals["timeout"] is None and _are_tasks(one.f_locals["fs"]))
        for one in _frames(task.get_coro())
    )


def _are_tasks(futures: Iterable[object]) -> bool:
    return all(isinstance(one, asyncio.Task) for one in futures)


def _is_starting_a_run(coroutine: Any) -> bool:
    return any(frame.f_code.co_qualname in _STARTS and not is_users_frame(frame) for frame in _frames(coroutine))


def _frames(coroutine: Any) -> Iterator[types.FrameType]:
    """Yield the frames of a suspended coroutine, from the outermost."""
    while coroutine is not None:
        frame = getattr(coroutine, "cr_frame", None) or getattr(coroutine, "gi_frame", None)
        if frame is None:
            break
        yield frame
        following = getattr(coroutine, "cr_await", None) or getattr(coroutine, "gi_yieldfrom", None)
        coroutine = following if isinstance(following, types.CoroutineType | types.GeneratorType) else None
