"""A page of a run's operations, without decoding the rest of its journal."""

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
from osprotocol._runtime.stored.events import SETTING_ASIDE
from osprotocol._store.interface import Reader
from osprotocol._store.queries import ALL_ROWS
from osprotocol._store.rows import event_of_row
from osprotocol.errors import CorruptDatabaseError
from osprotocol.protocol.events import STEPS_OVER, STEPS_RUNNING, Page, StepRecord

_EVENTS = (
    "SELECT number, at, type, status, position, name, digest, started_at, value, title FROM journal "
    "WHERE run = ? AND number > ? AND number <= ? AND ({}) ORDER BY number LIMIT ?"
)
_AT_ONCE = 200


class _Numbered(StepRecords):
    """Also knows with which event each record began."""

    def __init__(self) -> None:
        super().__init__()
        self.first_by_key: dict[str, int] = {}

    def read_row(self, row: tuple[Any, ...]) -> int:
        event, known = event_of_row(row), len(self.records)
        with suppress(CorruptDatabaseError):  # the other records are still shown
            self.read(event)
        for key in islice(reversed(self.records), max(0, len(self.records) - known)):
            self.first_by_key[key] = event.number
        return event.number


def step_page(reader: Reader, run: RunState, after: int, limit: int) -> Page[StepRecord]:
    """Return about `limit` operations that began after an event, each as it stands now."""
    after = last = max(after, run.chapter - 1)
    first_events = _EVENTS.format("true"), (run.key, last, run.event, limit)
    reader.fetch([first_events, ("checkpoints_of_run", (run.key,))])
    seen, own = _Numbered(), list[tuple[Any, ...]]()
    while len(seen.first_by_key) < limit and (
        rows := reader.rows_for_display(_EVENTS.format("true"), (run.key, last, run.event, limit))
    ):
        for row in rows:
            if len(seen.first_by_key) < limit:
                last = seen.read_row(row)
                own.append(row)
    keys, found = [*seen.first_by_key], _Numbered()

    def about_them(types: Collection[str], start: int, end: int, most: int) -> list[tuple[Any, ...]]:
        types = (*types, *ROLLBACK_EDGES)
        sql = _EVENTS.format(f"{one_of('position', keys)} OR {one_of('type', types)}")
        return reader.rows_for_display(sql, (run.key, start, end, *keys, *types, most))

    def on_page() -> list[StepRecord]:
        return [one for key, one in found.records.items() if after < found.first_by_key[key] <= last]

    rows, at = about_them({STEPS_RUNNING, *SETTING_ASIDE}, run.chapter - 1, after, ALL_ROWS) + own, last
    may_be_set_aside = run.attempt > 1 or run.attempt_at is None or run.origin is not None
    while rows:
        for row in rows:
            at = found.read_row(row)
        if any(one.ended_at is None for one in on_page()):
            rows = about_them({STEPS_RUNNING, *STEPS_OVER, *SETTING_ASIDE}, at, run.event, _AT_ONCE)
        else:
            rows = about_them(SETTING_ASIDE, at, run.event, _AT_ONCE) if may_be_set_aside else []
    records = _with_their_checkpoints(reader, run, on_page())
    if own and last < run.event:
        return Page(items=tuple(records), next_cursor=str(last))
    return Page(items=(*records, *_unrecorded(reader, run)))


def _with_their_checkpoints(reader: Reader, run: RunState, records: list[StepRecord]) -> list[StepRecord]:
    unfinished = {record.key for record in records if record.status != "completed"}
    return with_checkpoints(records, shown_checkpoints(reader, run, unfinished.__contains__)) if unfinished else records


def _unrecorded(reader: Reader, run: RunState) -> list[StepRecord]:
    """Return the records that end the last page. Only the whole journal shows them."""
    may_have_some = run.format >= SAGAS or bool(stored_checkpoints(reader, run))
    return read_steps(reader, run).unrecorded() if may_have_some else []
