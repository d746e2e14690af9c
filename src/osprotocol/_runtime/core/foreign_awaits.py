"""Reports awaits of anything but context operations: a warning with file and line, or an error in a strict workflow."""

from __future__ import annotations

import asyncio
import types
import warnings
from typing import TYPE_CHECKING, Any

from osprotocol._runtime.failures import is_users
from osprotocol.errors import ForeignAwaitError

if TYPE_CHECKING:
    from osprotocol._runtime.core.attempt import Attempt


def foreign_await(attempt: Attempt, coroutine: Any, awaited: Any) -> Exception | None:
    """Warn of a foreign await, once for each location. For a strict workflow, return the error instead."""
    if attempt.unwinding:
        return None
    location, what = await_location(coroutine), name_of(awaited)
    error = ForeignAwaitError(attempt.workflow.name, location, what)
    if attempt.workflow.strict:
        return error
    if location not in attempt.warned_locations:
        attempt.warned_locations |= {location}
        warnings.warn(str(error), RuntimeWarning, stacklevel=2)
        attempt.worker.log(attempt, "warning", str(error), None, {})
    return None


def name_of(awaited: Any) -> str:
    if awaited is None:
        return "a bare yield (asyncio.sleep(0))"
    if isinstance(awaited, asyncio.Future) and awaited.cancelled():
        return "something that is cancelled from outside (asyncio.timeout, asyncio.TaskGroup, ...)"
    return f"a {type(awaited).__name__} that is not from its context (asyncio.sleep, asyncio.gather, a socket, ...)"


def await_location(coroutine: Any) -> str:
    """Return the file and line at which the user's code in a suspended coroutine waits."""
    location = "unknown"
    while coroutine is not None:
        frame = getattr(coroutine, "cr_frame", None) or getattr(coroutine, "gi_frame", None)
        if frame is None:
            break
        if is_users(frame.f_code.co_filename):
            location = f"{frame.f_code.co_filename}:{frame.f_lineno}"
        following = getattr(coroutine, "cr_await", None) or getattr(coroutine, "gi_yieldfrom", None)
        coroutine = following if isinstance(following, types.CoroutineType | types.GeneratorType) else None
    return location
