"""What `osp` prints: the wire form, plain text for pipes, tables for people.

Commands import all their output functions from here, including those that they share with scripts.
"""

from __future__ import annotations

import codecs
import json
import sys
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from datetime import datetime, timedelta
from typing import TYPE_CHECKING, Any, TextIO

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

if TYPE_CHECKING:
    from osprotocol.protocol.large import LargeValue


def to_json(value: Any) -> str:
    """One line of JSON. What `clean` escapes is escaped here too, in JSON's own way, so it stays the same JSON."""
    wire = value.to_wire() if isinstance(value, Wire) else value
    text = json.dumps(wire, ensure_ascii=has_legacy_encoding(sys.stdout, sys.stderr), allow_nan=False)
    return Exact(replace_invisible(text, lambda character: json.dumps(character)[1:-1]))


def has_legacy_encoding(*streams: TextIO | None) -> bool:
    """Whether one of them is not UTF-8, like a pipe on Windows. JSON then survives only as ASCII."""
    encodings = {getattr(stream, "encoding", None) or "utf-8" for stream in streams}
    return any(codecs.lookup(encoding).name != "utf-8" for encoding in encodings)


def pretty(value: Any) -> str:
    """A result or payload for people: text as it is, anything else as indented JSON."""
    if isinstance(value, str):
        return clean(value, lines=True)
    return clean(json.dumps(value, ensure_ascii=has_legacy_encoding(sys.stdout), indent=2), lines=True)


def write_value(value: Any) -> None:
    """A value alone, on standard output. A pipe gets it exactly, because a program may read it."""
    write(pretty(value) if on_terminal() else Exact(pretty(value)))


def write(text: str) -> None:
    """A line of data, on standard output, at once."""
    with writing_output():
        print(for_terminal(text), flush=True)


def write_piece(text: str) -> None:
    """Data that goes on in the same line, on standard output, at once."""
    with writing_output():
        print(for_terminal(text), end="", flush=True)


@contextmanager
def writing_output() -> Iterator[None]:
    """Around a write to standard output: raises `BrokenPipeError` on every system if the reader is gone."""
    try:
        yield
    except OSError as error:
        if system.is_broken_pipe(error):
            raise BrokenPipeError from None
        raise


def on_terminal() -> bool:
    """Whether standard output is a terminal."""
    return is_terminal(sys.stdout)


def write_table(titles: Sequence[str], rows: Sequence[Sequence[object]], nothing: str) -> None:
    """Rows as a table in a terminal; in a pipe one line each, columns parted by tabs, without titles."""
    cells = [[clean("" if cell is None else cell) for cell in row] for row in rows]
    if not on_terminal():
        for row in cells:
            write("\t".join(row))
        return
    if not cells:
        say(nothing)
        return
    from rich.console import Console
    from rich.table import Table
    from rich.text import Text

    table = Table(box=None, pad_edge=False, header_style="bold")
    for number, title in enumerate(titles):
        table.add_column(title, no_wrap=number == 0, overflow="fold")
    for row in cells:
        table.add_row(*(Text(for_terminal(cell)) for cell in row))
    Console().print(table)


def write_facts(facts: dict[str, object], *, name_width: int = 0) -> None:
    """Print one aligned ``name: value`` line for each fact that is not empty. Names get at least `name_width`."""
    width = max(name_width, *map(len, facts)) + 2
    for name, fact in facts.items():
        if fact not in (None, ""):
            write(f"{name + ':':<{width}}{clean(fact)}")


def report_truncation(id: str, name: str, large: LargeValue | None) -> None:
    """Print how to get the full value, if only its beginning was shown."""
    if large is not None:
        say(f"{name}: the beginning of {large.size:,} bytes; 'osp show {id} --value {name}' prints all of it")


def when(moment: datetime | None) -> str:
    """How long ago, or in how long, for a terminal; the instant itself in a pipe."""
    if moment is None:
        return ""
    if not on_terminal():
        return instant(moment)
    passed = so_far(moment)
    return f"{duration(passed)} ago" if passed >= timedelta() else f"in {duration(-passed)}"
