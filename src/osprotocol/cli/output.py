"""The output functions of `osp`: JSON for ``--json``, plain text for pipes, and tables for terminals.

Data goes to standard output through the ``write`` functions, and messages for people go to standard error through
`say`. Both escape control characters and mask passwords in URLs; wrap a text in `Exact` to keep the passwords. Commands
import all their output functions from here, including those re-exported from `_terminal/text.py`, which scripts share.
"""

import codecs
import json
import sys
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from datetime import datetime, timedelta
from typing import Any, TextIO

lazy from rich.console import Console
lazy from rich.table import Table
lazy from rich.text import Text

from osprotocol._foundation.invisible import replace_invisible
from osprotocol._foundation.platform import system
from osprotocol._terminal.text import Exact as Exact
from osprotocol._terminal.text import clean as clean
from osprotocol._terminal.text import duration as duration
from osprotocol._terminal.text import for_terminal as for_terminal
from osprotocol._terminal.text import instant as instant
from osprotocol._terminal.text import is_terminal as is_terminal
from osprotocol._terminal.text import say as say
from osprotocol._terminal.text import short as short
from osprotocol._terminal.text import so_far as so_far
from osprotocol.protocol._wire import Wire
lazy from osprotocol.protocol.large import LargeValue


def to_json(value: Any) -> str:
    """Return a value as one line of JSON, marked as `Exact`. A `Wire` model is written as the HTTP API sends it.

    Invisible characters get JSON escapes. Otherwise `clean` would escape them on output, and break the JSON.
    """
    wire = value.to_wire() if isinstance(value, Wire) else value
    text = json.dumps(wire, ensure_ascii=has_legacy_encoding(sys.stdout, sys.stderr), allow_nan=False)
    return Exact(replace_invisible(text, lambda character: json.dumps(character)[1:-1]))


def has_legacy_encoding(*streams: TextIO | None) -> bool:
    """Return whether any of the streams is not UTF-8, like a pipe on Windows. JSON must then be written as ASCII."""
    encodings = {getattr(stream, "encoding", None) or "utf-8" for stream in streams}
    return any(codecs.lookup(encoding).name != "utf-8" for encoding in encodings)


def pretty(value: Any) -> str:
    """Format a result or payload for people: a string without quotes, and anything else as indented JSON."""
    if isinstance(value, str):
        return clean(value, lines=True)
    return clean(json.dumps(value, ensure_ascii=has_legacy_encoding(sys.stdout), indent=2), lines=True)


def write_value(value: Any) -> None:
    """Print a single value to standard output. In a pipe, passwords are not masked, because a program may need them."""
    write(pretty(value) if is_stdout_terminal() else Exact(pretty(value)))


def write(text: str) -> None:
    """Print a line of data to standard output, and flush it."""
    with writing_output():
        print(for_terminal(text), flush=True)


def write_piece(text: str) -> None:
    """Print data to standard output without ending the line, and flush it."""
    with writing_output():
        print(for_terminal(text), end="", flush=True)


@contextmanager
def writing_output() -> Iterator[None]:
    """Wrap a write to standard output, so that a closed pipe raises `BrokenPipeError` on every operating system."""
    try:
        yield
    except OSError as error:
        if system.is_broken_pipe(error):
            raise BrokenPipeError from None
        raise


def is_stdout_terminal() -> bool:
    """Return whether standard output is a terminal."""
    return is_terminal(sys.stdout)


def write_table(titles: Sequence[str], rows: Sequence[Sequence[object]], empty_message: str) -> None:
    """Print rows as a table in a terminal, and as tab-separated lines without titles in a pipe.

    If there are no rows, a terminal shows `empty_message`, and a pipe gets nothing.
    """
    cells = [[clean("" if cell is None else cell) for cell in row] for row in rows]
    if not is_stdout_terminal():
        for row in cells:
            write("\t".join(row))
        return
    if not cells:
        say(empty_message)
        return
    table = Table(box=None, pad_edge=False, header_style="bold")
    for column_index, title in enumerate(titles):
        table.add_column(title, no_wrap=column_index == 0, overflow="fold")
    for row in cells:
        table.add_row(*(Text(for_terminal(cell)) for cell in row))
    Console().print(table)


def write_facts(facts: dict[str, object], *, name_width: int = 0) -> None:
    """Print an aligned ``name: value`` line for each value that is neither None nor "".

    `name_width` is the minimum width of the names, which lets several calls align with each other.
    """
    width = max(name_width, *map(len, facts)) + 2
    for name, fact in facts.items():
        if fact not in (None, ""):
            write(f"{name + ':':<{width}}{clean(fact)}")


def report_truncation(id: str, name: str, large: LargeValue | None) -> None:
    """Print the command that shows a whole value, if only a preview was shown.

    Args:
        id: the id of the run or request that has the value.
        name: the value's name for ``osp show --value``, such as ``input``, ``result`` or a step's key.
        large: the description of the full value; None if the value was shown whole.
    """
    if large is not None:
        say(f"{name}: the beginning of {large.size:,} bytes; 'osp show {id} --value {name}' prints all of it")


def format_when(moment: datetime | None) -> str:
    """Format a time as ``5m ago`` or ``in 2h`` for a terminal, and as ISO 8601 for a pipe. Return "" for None."""
    if moment is None:
        return ""
    if not is_stdout_terminal():
        return instant(moment)
    elapsed = so_far(moment)
    return f"{duration(elapsed)} ago" if elapsed >= timedelta() else f"in {duration(-elapsed)}"
