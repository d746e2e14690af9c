"""Pages of a run's log: the newest lines, optionally filtered by level, text or step."""

from __future__ import annotations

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


class LogPage(NamedTuple):
    """One page of a log.

    Attributes:
        lines: oldest first.
        page, pages: counted from 1; page 1 has the newest lines.
        found: the number of lines that match the filter.
        level, text, key: the filter.
        failure: the number of the line that says why the run failed; 0 if none does.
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
    """Return a page of a run's log.

    Args:
        engine: holds the log.
        run: its current snapshot.
        level: the minimum level; "" for all.
        text: a substring of the message, the step or the fields; case is ignored.
        key: of the step that wrote the lines; "" for all.
        page: counted from 1; page 1 has the newest lines.
    """
    levels = LEVELS[LEVELS.index(level) :] if level in LEVELS else ()
    if not (levels or text or key) and page <= 1:
        newest = await engine.logs(run.id, 0, -(LINES_PER_PAGE + 1))
        if len(newest) <= LINES_PER_PAGE:
            return LogPage(newest, failure=_failure_line(newest, run))
    all_lines = [line async for batch in whole_log(engine, run.id) for line in batch]
    lines = [
        line
        for line in all_lines
        if (not levels or line.level in levels or line.level not in LEVELS)
        and (not key or line.key == key)
        and text.casefold() in f"{line.message} {line.step or ''} {_fields(line)}".casefold()
    ]
    pages = max(1, -(-len(lines) // LINES_PER_PAGE))
    page = min(max(page, 1), pages)
    end = len(lines) - (page - 1) * LINES_PER_PAGE
    shown = lines[max(0, end - LINES_PER_PAGE) : end]
    return LogPage(shown, page, pages, len(lines), level if levels else "", text, key, _failure_line(shown, run))


def _failure_line(lines: Sequence[LogLine], run: RunSnapshot) -> int:
    """Return the line number of the last failure of the step that ended the run, else of the last error, else 0."""
    if run.status is not RunStatus.FAILED or run.error is None:
        return 0
    position = run.error.details.get("position")
    of_step = [line.number for line in lines if position and line.key == position and "traceback" in line.fields]
    return max(of_step or [line.number for line in lines if line.level == "error"], default=0)


async def whole_log(engine: Engine, run_id: str) -> AsyncIterator[list[LogLine]]:
    """Yield every stored log line of a run, in batches."""
    after = 0
    while lines := await engine.logs(run_id, after, 1_000):
        yield lines
        after = lines[-1].number


def _fields(line: LogLine) -> str:
    return " ".join(f"{name}={as_text(value)}" for name, value in line.fields.items())


def log_text(line: LogLine) -> str:
    """Format a line for the downloaded file: a single line without control sequences, whatever the message holds."""
    step = f" [{line.step}]" if line.step else ""
    fields = f" {_fields(line)}" if line.fields else ""
    plain = f"{to_iso(from_datetime(line.at))} {line.level}{step} {line.message}{fields}"
    return escape_invisible(plain.replace("\\", "\\\\"))
