"""Releases the local variables that an exception keeps alive through its traceback, such as buffers and locks.

A failed step may hold a lock that its retry needs. A stopped branch may hold operations that it never awaited, which
would be reported as a missing ``await`` if they were freed later.
"""

from collections.abc import Iterator
from contextlib import suppress
from traceback import walk_tb
from types import FrameType


def clear_finished_frames(error: BaseException, *, spared: BaseException | None = None) -> None:
    """Clear the finished frames of an exception, its causes and its members. Attributes and tracebacks stay.

    A suspended coroutine keeps its variables. A traceback can have one: a connection's reader task catches an error,
    hands it to the step that waits, and goes on reading.

    Args:
        error: an exception that nobody will inspect further.
        spared: an exception that outer code is still handling, and which is therefore the context of `error`.
    """
    seen: set[FrameType] = set()
    for raised in _linked_errors(error, spared):
        for listed_frame, _ in walk_tb(raised.__traceback__):
            frame: FrameType | None = listed_frame
            # The frame that caught a cause keeps its callers alive, although no traceback lists them.
            while frame is not None and frame not in seen:
                seen.add(frame)
                frame = frame.f_back if _clear_if_finished(frame) else None


def _linked_errors(error: BaseException, spared: BaseException | None) -> Iterator[BaseException]:
    """Yield an exception and all that it links to, even a context that ``from None`` hides."""
    pending: list[BaseException | None] = [error]
    seen = {id(None), id(spared)}
    while pending:
        linked = pending.pop()
        if linked is not None and id(linked) not in seen:
            seen.add(id(linked))
            yield linked
            pending += [linked.__cause__, linked.__context__]
            pending += linked.exceptions if isinstance(linked, BaseExceptionGroup) else ()


def _clear_if_finished(frame: FrameType) -> bool:
    """Delete the variables of a frame whose code has ended, and return whether it has."""
    with suppress(RuntimeError):  # it is executing or suspended
        frame.clear()
        return True
    return False
