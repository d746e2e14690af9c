"""Text that cannot harm a terminal or show a password, and `say`, which prints it for people."""

from __future__ import annotations

import logging
import re
import sys
from collections.abc import Callable
from datetime import datetime, timedelta
from typing import TextIO

from osprotocol._foundation.clock import SystemClock, from_datetime, to_datetime, to_iso
from osprotocol._foundation.invisible import escape_invisible
from osprotocol._text.format import duration_parts
from osprotocol._values.redaction import MASK

_SHORT = 60
_URL_PASSWORD = re.compile(r"""(://[^\s/:?#"<>]{0,200}:)(?!(?:PASSWORD|\*+)@)[^\s/?"<>]+(?=@)""")
"""``PASSWORD`` is the placeholder in our own advice."""

log_line: Callable[[str, int], None] | None = None
"""Set while the log is JSON: writes a message with a level."""


class Exact(str):
    """Output that keeps the passwords in its URLs: data for programs, and what a person is asked to approve."""

    __slots__ = ()


def for_terminal(text: str) -> str:
    """What is printed of a text: `clean` lines, without the passwords in URLs unless it is `Exact`."""
    return clean(text if isinstance(text, Exact) else _URL_PASSWORD.sub(rf"\1{MASK}", text), lines=True)


def clean(text: object, *, lines: bool = False) -> str:
    r"""Text of a run that cannot harm a terminal: invisible characters become ``\x1b``-like escapes.

    Args:
        text: anything that has a text.
        lines: True keeps line feeds and tabs, for text that stands alone.
    """
    return escape_invisible(text, lines=lines)


def short(text: object, characters: int = _SHORT) -> str:
    """The first line of a text, cleaned and cut."""
    line = for_terminal(clean(str(text).strip().split("\n", 1)[0]))
    return line if len(line) <= characters else line[: characters - 1] + "…"


def say(text: str, level: int = logging.INFO) -> None:
    """A line for people, on standard error: standard output belongs to data. Only a JSON log shows the level."""
    if log_line is not None:
        log_line(text, level)
    elif sys.stderr is not None:  # closed: print(file=None) would write it among the data
        print(for_terminal(text), file=sys.stderr, flush=True)


def is_terminal(stream: TextIO | None) -> bool:
    """Whether a stream is open (Python has None for a closed one) and a terminal."""
    return stream is not None and not stream.closed and stream.isatty()


def instant(moment: datetime) -> str:
    """ISO 8601 in UTC with milliseconds."""
    return to_iso(from_datetime(moment))


def real_now() -> datetime:
    """Return the time of this machine."""
    return to_datetime(SystemClock().now())


def so_far(moment: datetime) -> timedelta:
    """How long it is since then."""
    return real_now() - moment


def duration(length: timedelta) -> str:
    """A length of time in its two largest units, such as ``420ms`` or ``3h 20m``."""
    if length <= timedelta():
        return "0s"
    parts = duration_parts(length.total_seconds() * 1_000)
    return " ".join(f"{number}{'m' if unit == 'min' else unit}" for number, unit in parts)
