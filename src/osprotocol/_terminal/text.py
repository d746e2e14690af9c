"""Prints and formats text for a terminal, for both `osp` and scripts.

Text from a run is untrusted: control characters in it could rewrite the screen, and its URLs may contain passwords.
`clean` escapes invisible characters, and `for_terminal` also masks passwords. `say` applies `for_terminal` to all that
it prints, but that keeps newlines, so `clean` any value that must stay within one line.
"""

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

_DEFAULT_MAX_CHARACTERS = 60
_URL_PASSWORD = re.compile(r"""(://[^\s/:?#"<>]{0,200}:)(?!(?:PASSWORD|\*+)@)[^\s/?"<>]+(?=@)""")
"""Matches ``://user:password`` before an ``@``. It skips asterisks and ``PASSWORD``, the placeholder in our own
advice."""

log_line: Callable[[str, int], None] | None = None
"""A hook that `cli/log_output.py` sets while the log is JSON. `say` then passes its text and level to it instead of
printing."""


class Exact(str):
    """A string whose URL passwords are not masked: data for programs, and what a person is asked to approve.

    Concatenating or formatting it returns a plain `str`, so wrap the final text.
    """

    __slots__ = ()


def for_terminal(text: str) -> str:
    """Escape a text's invisible characters, and mask the passwords in its URLs unless the text is `Exact`."""
    return clean(text if isinstance(text, Exact) else _URL_PASSWORD.sub(rf"\1{MASK}", text), lines=True)


def clean(text: object, *, lines: bool = False) -> str:
    r"""Return a text with its invisible characters replaced by escapes such as ``\x1b``, so it cannot harm a terminal.

    Args:
        text: the text, or any object to convert to text.
        lines: whether to keep newlines and tabs, for text that is printed as a block of its own.
    """
    return escape_invisible(text, lines=lines)


def short(text: object, characters: int = _DEFAULT_MAX_CHARACTERS) -> str:
    """Return the first line of a text, made safe for a terminal and truncated to `characters` with an ellipsis."""
    line = for_terminal(clean(str(text).strip().split("\n", 1)[0]))
    return line if len(line) <= characters else line[: characters - 1] + "…"


def say(text: str, level: int = logging.INFO) -> None:
    """Print a message to standard error, since standard output is for data. Only a JSON log shows `level`."""
    if log_line is not None:
        log_line(text, level)
    elif sys.stderr is not None:  # If it is closed, print(file=None) would write to standard output.
        print(for_terminal(text), file=sys.stderr, flush=True)


def is_terminal(stream: TextIO | None) -> bool:
    """Return whether a stream is an open terminal. A standard stream is None if the process was started without it."""
    return stream is not None and not stream.closed and stream.isatty()


def instant(moment: datetime) -> str:
    """Format a time as ISO 8601 in UTC, with milliseconds."""
    return to_iso(from_datetime(moment))


def real_now() -> datetime:
    """Return the current time by the system clock, regardless of any clock that an engine uses."""
    return to_datetime(SystemClock().now())


def so_far(moment: datetime) -> timedelta:
    """Return the time that has elapsed since `moment`; negative for a moment in the future."""
    return real_now() - moment


def duration(length: timedelta) -> str:
    """Format a duration in its two largest units, such as ``420ms`` or ``3h 20m``."""
    if length <= timedelta():
        return "0s"
    parts = duration_parts(length.total_seconds() * 1_000)
    return " ".join(f"{number}{'m' if unit == 'min' else unit}" for number, unit in parts)
