"""Writes the audit export: NDJSON for programs, or CSV for spreadsheets.

Each `Decision` is a request with its votes. Its texts come from users, and a spreadsheet executes a cell that begins
with a character such as "=" as a formula (CSV injection). Most of this module prevents that. In
a text, ``=1+1`` becomes ``'=1+1``. In a JSON string, where an apostrophe would change the value, the sign becomes a
JSON escape.
"""

import csv
import io
import json
import re
from collections.abc import AsyncIterable, AsyncIterator, Iterable, Iterator
from contextlib import suppress
from datetime import UTC, date, datetime, time, timedelta, tzinfo
from typing import Any, Final

from osprotocol._foundation.invisible import mark_invisible, replace_invisible
from osprotocol.errors import InvalidOptionError
from osprotocol.protocol.audit import Decision, DecisionVote

DELIMITERS: Final = (",", ";")
COLUMNS: Final = (
    "time", "request", "run", "workflow", "kind", "question", "status", "approved", "payload_asked", "payload_decided",
    "answer", "voter", "on_behalf_of", "vote", "reason", "voted_at", "counted", "changes", "via", "asked_at",
    "started_by", "approvers", "digest", "record", "deleted",
)  # fmt: skip
_BYTE_ORDER_MARK: Final = "\ufeff"
"""Without it, Excel does not read the file as UTF-8."""
_MAX_CELL_UNITS: Final = 32_000
"""Cells are truncated to this many UTF-16 code units. A cell of Excel holds 32,767."""
_TRUNCATION_NOTE: Final = " … [cut; the NDJSON export has all of it]"
_FORMULA_SIGNS: Final = "=+\\-@\uff1d\uff0b\uff0d\uff20\ufe66\ufe62\ufe63\ufe6b\u2212"
"""The characters that begin a formula, including their full-width and small forms."""
_JSON_STRING: Final = re.compile(r'"(?:[^"\\]|\\.)*+"')
"""Matches one string in JSON text, with its quotes."""


def parse_period_bound(text: str, option: str, zone: tzinfo | None, *, is_end: bool = False) -> datetime:
    """Parse the inclusive start or exclusive end of a period. A date as the end includes that whole day.

    Args:
        text: an ISO 8601 date or time.
        option: the option's name, for errors.
        zone: the default time zone; None for the local one.
        is_end: whether this is the end of the period.

    Raises:
        InvalidOptionError: the text is neither a date nor a time.
    """
    try:
        moment = datetime.fromisoformat(text.strip().upper())
        # If the text is only a date, use its midnight, or the following midnight for the end.
        with suppress(ValueError):
            moment = datetime.combine(date.fromisoformat(text.strip()) + timedelta(days=1 if is_end else 0), time())
        if moment.tzinfo is None and zone is not None:
            moment = moment.replace(tzinfo=zone)
        return moment.astimezone(UTC)
    except ValueError, OverflowError, OSError:
        problem = f"{text[:40]!r} is not valid; use a date or time such as 2026-03-31 or 2026-03-31T18:00+02:00"
        raise InvalidOptionError(option, problem) from None


async def as_ndjson(decisions: AsyncIterable[Decision]) -> AsyncIterator[bytes]:
    """Yield a line for each request."""
    async for decision in decisions:
        yield f"{_json(decision.to_wire())}\n".encode()


async def as_csv(decisions: AsyncIterable[Decision], delimiter: str, zone: tzinfo | None) -> AsyncIterator[bytes]:
    """Yield a row for each vote, and for each request without votes. Times are in `zone`; None is the local one."""
    writer = _CsvWriter(delimiter, zone)
    yield (_BYTE_ORDER_MARK + writer.line(COLUMNS)).encode()
    async for decision in decisions:
        yield "".join(map(writer.line, writer.rows(decision))).encode()


class _CsvWriter:
    """Writes cells that a spreadsheet never interprets as formulas.

    A spreadsheet that expects another delimiter ignores the quotes: for it, a cell also begins after that delimiter,
    and after each line break and tab in a text. Those positions are escaped too.
    """

    def __init__(self, delimiter: str, zone: tzinfo | None) -> None:
        self._delimiter = delimiter
        self._zone = zone
        other_delimiters = "".join(candidate for candidate in DELIMITERS if candidate != delimiter)
        self._formula_in_text = re.compile(rf'(?:\A|[{other_delimiters}\n\t])(?=(?:[^\S\n\t]|")*+[{_FORMULA_SIGNS}])')
        """Matches each place in a text where a cell could begin with a formula, possibly after spaces or quotes."""
        self._formula_in_json = re.compile(rf"([{other_delimiters}]\s*+)([{_FORMULA_SIGNS}])")
        """Matches the other delimiter (group 1) and a formula character after it (group 2), in a JSON string."""

    def line(self, cells: Iterable[str]) -> str:
        """Return the cells as one line of CSV, each in quotes."""
        text = io.StringIO()
        csv.writer(text, delimiter=self._delimiter, quoting=csv.QUOTE_ALL).writerow(cells)
        return text.getvalue()

    def rows(self, decision: Decision) -> Iterator[list[str]]:
        """Yield a row for each vote, repeating the request's cells; one row if the request has no votes."""
        request_cells = {
            "time": self._text_cell(decision.at),
            "request": self._text_cell(decision.request_id),
            "run": self._text_cell(decision.run_id),
            "started_by": self._text_cell(", ".join(decision.started_by)),
            "approvers": self._text_cell(", ".join(decision.approvers)),
        }
        for name in ("workflow", "kind", "question", "status", "approved", "asked_at", "digest", "deleted"):
            request_cells[name] = self._text_cell(getattr(decision, name))
        for name in ("payload_asked", "payload_decided", "answer"):
            request_cells[name] = self._json_cell(getattr(decision, name))
        for vote_cells in [self._vote_cells(vote) for vote in decision.votes] or [{}]:
            cells = request_cells | vote_cells
            yield [cells.get(name, "") for name in COLUMNS]

    def _vote_cells(self, vote: DecisionVote) -> dict[str, str]:
        names = ("on_behalf_of", "vote", "reason", "counted", "via", "record")
        cells = {"voter": self._text_cell(vote.by), "voted_at": self._text_cell(vote.at)}
        return (
            cells
            | {name: self._text_cell(getattr(vote, name)) for name in names}
            | {"changes": self._json_cell(vote.changes or None)}
        )

    def _text_cell(self, value: object) -> str:
        """Return a text cell, with an apostrophe before anything that could begin a formula."""
        if isinstance(value, datetime):
            return value.astimezone(self._zone).isoformat(" ", "seconds")
        if value is None or isinstance(value, bool):
            return {None: "", True: "yes", False: "no"}[value]
        # Show invisible characters as marks such as ``[U+202E]``. Line feeds and tabs are kept.
        text = mark_invisible(str(value).replace("\r\n", "\n"))
        # Put an apostrophe after each match. A leading tab or line feed can also begin a formula, so it gets one in
        # front.
        escaped = self._formula_in_text.sub(r"\g<0>'", text)
        return _truncate(f"'{escaped}" if escaped.startswith(("\t", "\n")) else escaped)

    def _json_cell(self, value: Any) -> str:
        """Return a JSON cell. Formula characters in its strings become JSON escapes, so the value stays the same."""
        if value is None:
            return ""

        def escape_formulas(string: re.Match[str]) -> str:
            return self._formula_in_json.sub(lambda match: f"{match[1]}\\u{ord(match[2]):04x}", string[0])

        text = _JSON_STRING.sub(escape_formulas, _json(value))
        # Of all JSON values, only a negative number begins with a formula character.
        return _truncate(f"'{text}" if text.startswith("-") else text)


def _json(value: Any) -> str:
    """Return a value as JSON in which only the invisible characters are escaped."""
    # ``[1:-1]`` takes the character's escape without the quotes around it.
    return replace_invisible(json.dumps(value, ensure_ascii=False), lambda character: json.dumps(character)[1:-1])


def _truncate(text: str) -> str:
    """Return a text that fits into a cell of Excel, with a note if it had to be cut."""
    encoded = text.encode("utf-16-le")
    max_bytes = 2 * _MAX_CELL_UNITS  # a code unit has two bytes
    if len(encoded) <= max_bytes:
        return text
    # "ignore" drops a character that the cut has split.
    return encoded[:max_bytes].decode("utf-16-le", "ignore") + _TRUNCATION_NOTE
