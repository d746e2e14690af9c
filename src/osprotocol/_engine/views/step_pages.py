"""Reads one page of a run's operations without decoding the run's whole journal.

`StepRecords` in `steps.py` builds a *record* for each operation by applying every event in order, which is too slow for
a long run. A page instead has the operations that began in one range of events. `step_page` works in three stages:

1. `_find_range` reads events until they mention enough operations. The number of the last event is the page's cursor.
2. `_current_records` builds the records anew, from the range and only those earlier and later events that can affect
   them. The earlier ones reveal which operations began before the range, and the later ones how the others ended.
3. The checkpoints are added, and on the last page the records that have no events.

`run.chapter` is the number of the first event of the current chapter, and `run.event` that of the run's last event.
"""

from collections.abc import Collection
from contextlib import suppress
from itertools import islice
from typing import Any, NamedTuple

from osprotocol._engine.views.checkpoints import shown_checkpoints, stored_checkpoints
from osprotocol._engine.views.filters import one_of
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
"""Selects a run's events in a range of numbers. The braces take a further condition.

The parameters are the run's key, the number before the range, its last number, those of the condition, and the limit.
"""
_EVENTS_AT_ONCE = 200
"""How many of the events after a page's range are read at a time."""
_EVENTS_THAT_CREATE_OR_REMOVE = frozenset((STEPS_RUNNING, *SET_ASIDE_EVENTS))
"""The types of events that can create or remove the records at other positions than their own.

The first lists the steps that are executing. With the others, a retry or fork *sets aside* what it executes again.
"""


class _PageRange(NamedTuple):
    """The consecutive events in which the operations of a page began.

    Attributes:
        after: the number of the event before the range.
        last: the number of the last event in the range; `after` if the range is empty.
        rows: the events, as rows of `_EVENTS`.
        positions: the operations that the events mention. Some may have begun earlier, and are not on the page.
    """

    after: int
    last: int
    rows: list[tuple[Any, ...]]
    positions: list[str]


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
        event = event_of_row(row)
        count_before = len(self.records)
        with suppress(CorruptDatabaseError):  # the other records are still shown
            self.read(event)
        # A dict keeps its insertion order, so the records that this event has added are the last ones.
        for position in islice(reversed(self.records), max(0, len(self.records) - count_before)):
            self.first_event_by_position[position] = event.number
        return event.number

    def begun_in(self, page_range: _PageRange) -> list[StepRecord]:
        """Return the records of the operations that began in a range of events."""
        return [
            record
            for position, record in self.records.items()
            if page_range.after < self.first_event_by_position[position] <= page_range.last
        ]


def step_page(reader: Reader, run: RunState, after: int, limit: int) -> Page[StepRecord]:
    """Return about `limit` operations that began after the event number `after`, each in its current state.

    Only the current chapter is listed. The last page also has the records of `StepRecords.unrecorded`.
    """
    page_range = _find_range(reader, run, max(after, run.chapter - 1), limit)
    records = _with_their_checkpoints(reader, run, _current_records(reader, run, page_range))
    if page_range.rows and page_range.last < run.event:
        return Page(items=tuple(records), next_cursor=str(page_range.last))
    return Page(items=(*records, *_unrecorded(reader, run)))


def _find_range(reader: Reader, run: RunState, after: int, limit: int) -> _PageRange:
    """Read the events after the number `after`, until they mention `limit` operations or the journal ends."""
    sql = _EVENTS.format("true")
    # The checkpoints are needed later, and share this round trip.
    reader.fetch([(sql, (run.key, after, run.event, limit)), ("checkpoints_of_run", (run.key,))])
    scanned = _NumberedStepRecords()
    rows_in_range: list[tuple[Any, ...]] = []
    last_number = after
    while len(scanned.first_event_by_position) < limit:
        rows = reader.rows_for_display(sql, (run.key, last_number, run.event, limit))
        if not rows:
            break
        for row in rows:
            if len(scanned.first_event_by_position) >= limit:
                break
            last_number = scanned.read_row(row)
            rows_in_range.append(row)
    return _PageRange(after, last_number, rows_in_range, positions=list(scanned.first_event_by_position))


def _current_records(reader: Reader, run: RunState, page_range: _PageRange) -> list[StepRecord]:
    """Build the records of a page from the earlier events that concern them, the range itself, and later events."""
    positions = page_range.positions

    def related_rows(types: Collection[str], start: int, end: int, max_rows: int) -> list[tuple[Any, ...]]:
        # Select the events of the page's operations, and all events of the given types. The start and end of a rollback
        # are always needed, to tell undos from ordinary steps.
        types = (*types, *ROLLBACK_EDGES)
        sql = _EVENTS.format(f"{one_of('position', positions)} OR {one_of('type', types)}")
        return reader.rows_for_display(sql, (run.key, start, end, *positions, *types, max_rows))

    # A record that has ended can only change if a retry or fork sets it aside. That cannot have happened during the
    # first attempt of a run that is itself no retry or fork (it has no `origin`). `attempt_at` is None between
    # attempts.
    may_be_set_aside = run.attempt > 1 or run.attempt_at is None or run.origin is not None
    step_records = _NumberedStepRecords()
    # Begin with the related events before the range, and the range itself. Then read later events in batches, for as
    # long as they can change a record of the page.
    rows = related_rows(_EVENTS_THAT_CREATE_OR_REMOVE, run.chapter - 1, page_range.after, ALL_ROWS) + page_range.rows
    last_read_number = page_range.last
    while rows:
        for row in rows:
            last_read_number = step_records.read_row(row)
        if any(record.ended_at is None for record in step_records.begun_in(page_range)):
            # The events in `STEPS_OVER` interrupt whatever is still running.
            rows = related_rows(
                {*_EVENTS_THAT_CREATE_OR_REMOVE, *STEPS_OVER}, last_read_number, run.event, _EVENTS_AT_ONCE
            )
        elif may_be_set_aside:
            rows = related_rows(SET_ASIDE_EVENTS, last_read_number, run.event, _EVENTS_AT_ONCE)
        else:
            break
    return step_records.begun_in(page_range)


def _with_their_checkpoints(reader: Reader, run: RunState, records: list[StepRecord]) -> list[StepRecord]:
    """Return the records with their checkpoints. Only the checkpoints of steps that have not completed are checked."""
    # A record's `key` is the position of its operation.
    unfinished_positions = {record.key for record in records if record.status != "completed"}
    return (
        with_checkpoints(records, shown_checkpoints(reader, run, unfinished_positions.__contains__))
        if unfinished_positions
        else records
    )


def _unrecorded(reader: Reader, run: RunState) -> list[StepRecord]:
    """Return the extra records at the end of the last page: steps known only from a checkpoint, and skipped undos.

    Finding them takes the whole journal, so that is read only if the run has checkpoints or may have used a saga.
    """
    # A run that has used a saga has at least the format `SAGAS`.
    may_have_some = run.format >= SAGAS or bool(stored_checkpoints(reader, run))
    return read_steps(reader, run).unrecorded() if may_have_some else []
