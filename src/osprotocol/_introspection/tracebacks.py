"""Reads the user's frames from a traceback, and builds a traceback that shows them without their variables.

Only `is_user_frame` is a guess here; README.md in this folder says what happens if it is wrong.
"""

from collections.abc import Iterator, Sequence
from traceback import walk_tb
from types import FunctionType, TracebackType
from typing import NamedTuple

from osprotocol._introspection.user_code import is_user_frame


class TracebackEntry(NamedTuple):
    """What a traceback shows of a frame. The module is unknown if the entry was parsed from a text."""

    file: str
    line: int
    function: str
    module: str | None = None


def user_entries_in(traceback: TracebackType | None) -> list[TracebackEntry]:
    """Return the entries of a traceback that are in the user's code, from the outermost."""
    return [
        TracebackEntry(frame.f_code.co_filename, line or 0, frame.f_code.co_name, frame.f_globals.get("__name__"))
        for frame, line in walk_tb(traceback)
        if is_user_frame(frame)
    ]


def build_traceback(entries: Sequence[TracebackEntry]) -> TracebackType | None:
    """Return a traceback with these entries, whose frames have no variables; None if there are no entries."""
    traceback = None
    for entry in reversed(entries):
        code = _never_started.__code__.replace(
            co_filename=entry.file, co_name=entry.function, co_qualname=entry.function, co_firstlineno=entry.line
        )
        generator = FunctionType(code, {"__name__": entry.module})()  # the only way to a frame that never runs
        # The arguments are the next inner entry, the frame, the offset of its instruction (-1 for none) and the line.
        traceback = TracebackType(traceback, generator.gi_frame, -1, entry.line)
    return traceback


def _never_started() -> Iterator[None]:
    """Serve as the template for the code of each frame in `build_traceback`."""
    yield
