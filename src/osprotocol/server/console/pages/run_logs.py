"""Reads a run's log for the console: filtered and split into pages for the log tab, or whole for the download.

The engine can only return a range of lines, so filtering and paging happen here, in memory. `run_tabs.py` and `run.py`
are the callers.
"""

import math
from collections.abc import AsyncIterator, Sequence
from typing import NamedTuple

from osprotocol._foundation.clock import from_datetime, to_iso
from osprotocol._foundation.invisible import escape_invisible
from osprotocol.engine import Engine
from osprotocol.protocol.events import LogLine
from osprotocol.protocol.run import RunStatus
from osprotocol.protocol.snapshot import RunSnapshot
from osprotocol.server.console.rendering import as_text

LINES_PER_PAGE = 500
LEVELS = ("debug", "info", "warning", "error", "critical")
"""The log levels, from the least to the most severe, which ``_run_logs.html`` repeats.

A line with any other level passes every level filter.
"""


class LogPage(NamedTuple):
    """One page of a log.

    Attributes:
        lines: the lines of the page, oldest first.
        page: the number of the page; page 1 has the newest lines.
        pages: the number of pages.
        found: the number of lines on all pages; left at 0 for an unfiltered log that fits on one page.
        level, text, key: the filter, as in `log_page`. Here, as in `LogLine`, `key` is the position of a step.
        failure: the number of the line on this page that says why the run failed, which gets the anchor ``#failure``;
            0 if none does.
    """

    lines: Sequence[LogLine]
    page: int = 1
    pages: int = 1
    found: int = 0
    level: str = ""
    text: str = ""
    key: str = ""
    failure: int = 0


async def log_page(
    engine: Engine, run: RunSnapshot, *, level: str = "", text: str = "", key: str = "", page: int = 1
) -> LogPage:
    """Return one page of a run's log.

    Args:
        engine: the engine to read from.
        run: the run's current snapshot.
        level: the minimum level; "" or an unknown level keeps all lines.
        text: a substring of the message, the step's name or the fields; case is ignored.
        key: the position of the step whose lines to keep; "" keeps all lines.
        page: the page to return, clamped to those that exist; page 1 has the newest lines.
    """
    levels = LEVELS[LEVELS.index(level) :] if level in LEVELS else ()
    if not (levels or text or key) and page <= 1:
        # A shortcut for short logs. The arguments are the line number after which to read, and the limit. A negative
        # limit reads the newest lines, and one extra line shows whether there is a second page.
        newest = await engine.logs(run.id, 0, -(LINES_PER_PAGE + 1))
        if len(newest) <= LINES_PER_PAGE:
            return LogPage(newest, failure=_failure_line_number(newest, run))
    all_lines = [line async for batch in read_whole_log(engine, run.id) for line in batch]
    matching_lines = [line for line in all_lines if _matches(line, levels=levels, text=text, key=key)]
    pages = max(1, math.ceil(len(matching_lines) / LINES_PER_PAGE))
    page = min(max(page, 1), pages)
    end = len(matching_lines) - (page - 1) * LINES_PER_PAGE
    page_lines = matching_lines[max(0, end - LINES_PER_PAGE) : end]
    return LogPage(
        page_lines,
        page=page,
        pages=pages,
        found=len(matching_lines),
        level=level if levels else "",
        text=text,
        key=key,
        failure=_failure_line_number(page_lines, run),
    )


def _matches(line: LogLine, *, levels: Sequence[str], text: str, key: str) -> bool:
    """Return whether a line passes the filters of `log_page`. An empty filter passes every line."""
    if levels and line.level in LEVELS and line.level not in levels:
        return False
    if key and line.key != key:
        return False
    return text.casefold() in f"{line.message} {line.step or ''} {_format_fields(line)}".casefold()


def _failure_line_number(lines: Sequence[LogLine], run: RunSnapshot) -> int:
    """Return the number of the line among `lines` that best explains a failed run; 0 if there is none.

    That is the last traceback of the step that failed the run, or else the last line with the level ``error``.
    """
    if run.status is not RunStatus.FAILED or run.error is None:
        return 0
    position = run.error.details.get("position")
    step_traceback_numbers = [
        line.number for line in lines if position and line.key == position and "traceback" in line.fields
    ]
    return max(step_traceback_numbers or [line.number for line in lines if line.level == "error"], default=0)


async def read_whole_log(engine: Engine, run_id: str) -> AsyncIterator[list[LogLine]]:
    """Yield every stored log line of a run, in batches."""
    after = 0
    while lines := await engine.logs(run_id, after, 1_000):
        yield lines
        after = lines[-1].number


def _format_fields(line: LogLine) -> str:
    """Format a line's structured fields as ``name=value`` pairs."""
    return " ".join(f"{name}={as_text(value)}" for name, value in line.fields.items())


def format_log_line(line: LogLine) -> str:
    """Format a line for the downloaded file: a single line without control sequences, whatever the message holds."""
    step = f" [{line.step}]" if line.step else ""
    fields = f" {_format_fields(line)}" if line.fields else ""
    plain = f"{to_iso(from_datetime(line.at))} {line.level}{step} {line.message}{fields}"
    # Backslashes are doubled first, so that they cannot be mistaken for the escapes that are added here.
    return escape_invisible(plain.replace("\\", "\\\\"))
