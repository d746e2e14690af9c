"""Converts the rows of runs, events and log lines, which both databases store and read in the same form.

Each event is stored with a checksum, so that a damaged journal is reported instead of being replayed. The store's
transaction calls `checksum` when it writes an event; code that reads a journal calls it again and compares.
"""

import zlib
from collections.abc import Sequence
from typing import Any, NamedTuple

from osprotocol._lifecycle.state import MUTABLE_COLUMNS, RUN_COLUMNS, Event, RunState, column_getter, new_named_tuple
from osprotocol.errors import CorruptDatabaseError
from osprotocol.protocol.run import RunStatus

RUN_KEY = RUN_COLUMNS.index("key")
"""The key's position in a row of ``runs``, for code that must not pay for building a `RunState`."""
STATUS_BY_TEXT = {status.value: status for status in RunStatus}
"""The statuses by their stored text."""
changed_row_of = column_getter((*MUTABLE_COLUMNS, "key"))
"""Returns the arguments of the query ``update_run``: the mutable columns of a run, followed by its key."""


class LogRow(NamedTuple):
    """A line of a run's log that is about to be stored.

    Attributes:
        run: the run's key.
        at: when the line was logged.
        attempt: the number of the run's attempt.
        step, position: the name and position of the step that logged the line, if a step did.
        fields: JSON of the line's extra fields, if it has any.
    """

    run: int
    at: int
    level: str
    message: str
    attempt: int
    step: str | None = None
    fields: str | None = None
    position: str | None = None


def checksum(run: int, event: Sequence[Any]) -> int:
    """Return the checksum of an event of the run with the key `run`. It omits `started_at` and `title`.

    Checksums are stored, so the formula must not change. To verify one, pass the row's raw columns, because
    `event_of_row` turns a damaged status into None.
    """
    number, at, type, status, position, name, digest, _, value, _ = event
    text = f"{run}|{number}|{at}|{type}|{status!s}|{position!s}|{name!s}|{digest!s}|{value}"
    return zlib.crc32(text.encode("utf-8", "surrogatepass"))


def run_of_row(row: tuple[object, ...]) -> RunState:
    """Return the state in a row of ``runs``, without its requests.

    Raises:
        CorruptDatabaseError: the run's status or event number is damaged.
    """
    state = RunState(*row)  # type: ignore[arg-type]
    # So far `state.status` is the column's text. It is replaced by the enum member below.
    status = STATUS_BY_TEXT.get(state.status)
    if status is None:
        raise CorruptDatabaseError(f"run {state.id}", f"it has the unknown status {state.status!r}")
    if type(state.event) is not int:
        raise CorruptDatabaseError(f"run {state.id}", "the event numbers of its journal are damaged")
    state.status = status
    return state


def event_of_row(row: Sequence[Any]) -> Event:
    """Return the event in the columns ``number`` to ``title`` of a row of ``journal``."""
    number, at, type, status, position, name, digest, started_at, value, title = row
    # This is a faster `Event(...)`. The status is None for an event that has none.
    return new_named_tuple(
        Event, (number, at, type, STATUS_BY_TEXT.get(status), position, name, digest, started_at, value, title)
    )


def event_in_journal_row(row: Sequence[Any]) -> Event:
    """Return the event in a row of the query ``events_of_run``, without verifying its checksum."""
    _id, _run, *columns, _checksum = row
    return event_of_row(columns)
