"""Reads one page of a run's operations without decoding the run's whole journal.

`steps.py` builds a *record* for each operation by applying every event in order, which is too slow for a long run. A
page instead has the operations that began in one range of events. Their records are built from that range, and from
only those earlier and later events that can affect them. The cursor of a page is the number of the last event in its
range.
"""

from __future__ import annotations

from collections.abc import Collection
from contextlib import suppress
from itertools import islice
from typing import Any

from osprotocol._engine.views.checkpoints import shown_checkpoints, stored_checkpoints
from osprotocol._engine.views.lists import one_of
from osprotocol._engine.views.steps import StepRecords, read_steps, with_checkpoints
from osprotocol._lifecycle.formats import SAGAS
from osprotocol._lifecycle.state import RunState
from osprotocol._lifecycle.undos import ROLLBACK_EDGES
from osprotocol._runtime.stored.events import SET_ASIDE_EVENTS
from osprotocol._store.interface import Reader
from osprotocol._store.queries import ALL_ROWS
from osprotocol._store.rows import event_of_row
from osprotocol.errors import CorruptDatabaseError
from osprotocol.protocol.events import STEPS_OVER, STEPS_RUNNING, Page, StepRecord

_EVENTS = (
    "SELECT number, at, type, status, position, name, digest, started_at, value, title FROM journal "
    "WHERE run = ? AND number > ? AND number <= ? AND ({}) ORDER BY number LIMIT ?"
)
"""Selects a run's events in a range of numbers. The braces take a further condition."""
_EVENTS_AT_ONCE = 200
"""How many of the events after a page's range are read at a time."""


class _NumberedStepRecords(StepRecords):
    """A `StepRecords` that also tracks with which event each record began.

    Attributes:
        first_event_by_position: the number of that event, by the position of the operation.
    """

    def __init__(self) -> None:
        super().__init__()
        self.first_event_by_position: dict[str, int] = {}

    def read_row(self, row: tuple[Any, ...]) -> int:
        """Apply the event in a row of `_EVENTS`, and return the event's number."""
        event, count_before = event_of_row(row), len(self.records)
        with suppress(CorruptDatabaseError):  # the other records are still shown
            self.read(event)
        # A dict keeps its insertion order, so the records that this event has added are the last ones.
        for position in islice(reversed(self.records), max(0, len(self.records) - count_before)):
            self.first_event_by_position[position] = event.number
        return event.number


def step_page(reader: Reader, run: RunState, after: int, limit: int) -> Page[StepRecord]:
    """Return about `limit` operations that began after the event number `after`, each in its current state.

    Only the current chapter is listed. The last page also has the records of `StepRecords.unrecorded`.
    """
    after = last_number = max(after, run.chapter - 1)
    first_query = _EVENTS.format("true"), (run.key, last_number, run.event, limit)
    reader.fetch([first_query, ("checkpoints_of_run", (run.key,))])
    # First find the page's range: read events until they mention `limit` operations. Some of those may have begun
    # before the range, and `on_page` drops them later.
    scanned, rows_in_range = _NumberedStepRecords(), list[tuple[Any, ...]]()
    while len(scanned.first_event_by_position) < limit and (
        rows := reader.rows_for_display(_EVENTS.format("true"), (run.key, last_number, run.event, limit))
    ):
        for row in rows:
            if len(scanned.first_event_by_position) < limit:
                last_number = scanned.read_row(row)
                rows_in_range.append(row)
    positions, rebuilt = [*scanned.first_event_by_position], _NumberedStepRecords()

    def related_rows(types: Collection[str], start: int, end: int, max_rows: int) -> list[tuple[Any, ...]]:
        # Select the events of the page's operations, and all events of the given types. The start and end of a rollback
        # are always needed, to tell undos from ordinary steps.
        types = (*types, *ROLLBACK_EDGES)
        sql = _EVENTS.format(f"{one_of('position', positions)} OR {one_of('type', types)}")
        return reader.rows_for_display(sql, (run.key, start, end, *positions, *types, max_rows))

    def on_page() -> list[StepRecord]:
        return [
            record
            for position, record in rebuilt.records.items()
            if after < rebuilt.first_event_by_position[position] <= last_number
        ]

    # Then build the records from the earlier events that concern them, the range itself, and later events.
    rows, read_through = (
        related_rows({STEPS_RUNNING, *SET_ASIDE_EVENTS}, run.chapter - 1, after, ALL_ROWS) + rows_in_range,
        last_number,
    )
    # A record that has ended can only change if a retry or fork sets it aside. That cannot have happened while a run
    # without an origin is in its first attempt.
    may_be_set_aside = run.attempt > 1 or run.attempt_at is None or run.origin is not None
    while rows:
        for row in rows:
            read_through = rebuilt.read_row(row)
        if any(record.ended_at is None for record in on_page()):
            rows = related_rows(
                {STEPS_RUNNING, *STEPS_OVER, *SET_ASIDE_EVENTS}, read_through, run.event, _EVENTS_AT_ONCE
            )
        else:
            rows = related_rows(SET_ASIDE_EVENTS, read_through, run.event, _EVENTS_AT_ONCE) if may_be_set_aside else []
    records = _with_their_checkpoints(reader, run, on_page())
    if rows_in_range and last_number < run.event:
        return Page(items=tuple(records), next_cursor=str(last_number))
    return Page(items=(*records, *_unrecorded(reader, run)))


def _with_their_checkpoints(reader: Reader, run: RunState, records: list[StepRecord]) -> list[StepRecord]:
    """Return the records with their checkpoints. Only the checkpoints of steps that have not completed are checked."""
    unfinished = {record.key for record in records if record.status != "completed"}
    return with_checkpoints(records, shown_checkpoints(reader, run, unfinished.__contains__)) if unfinished else records


def _unrecorded(reader: Reader, run: RunState) -> list[StepRecord]:
    """Return the extra records at the end of the last page: steps known only from a checkpoint, and skipped undos.

    Finding them takes the whole journal, so that is read only if the run has checkpoints or may have used a saga.
    """
    may_have_some = run.format >= SAGAS or bool(stored_checkpoints(reader, run))
    return read_steps(reader, run).unrecorded() if may_have_some else []
