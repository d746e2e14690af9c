"""What the console shows of schedules beyond their wire form, in three queries however many there are."""

from __future__ import annotations

from collections import defaultdict
from typing import NamedTuple

from osprotocol._lifecycle.labels import RunLabels
from osprotocol._lifecycle.schedules import LABEL, Schedule, UnfinishedRun, overlapped_runs, ticks_for_trigger
from osprotocol._lifecycle.snapshot import damaged_run, snapshot_of
from osprotocol._lifecycle.state import RunState
from osprotocol._store.interface import Reader
from osprotocol._store.rows import run_of_row
from osprotocol._values.json import encode
from osprotocol.errors import CorruptDatabaseError
from osprotocol.protocol.snapshot import RunSnapshot
from osprotocol.workflow import known_workflows


class ScheduleDetails(NamedTuple):
    """The last run of a schedule, and what a trigger would do now.

    Attributes:
        last_run: as its own row describes it, so without its requests and children.
        overlapped_run: the id of the run that would prevent a trigger (``skip``), or that a trigger would cancel.
        is_startable: whether this process has the workflow's code, and can compute the schedule's times.
    """

    last_run: RunSnapshot | None
    overlapped_run: str | None
    is_startable: bool


def read_schedule_details(reader: Reader, now: int) -> dict[str, ScheduleDetails]:
    """Return the details of all schedules, by name."""
    reader.fetch([("all_schedules", ()), ("all_unfinished_scheduled_runs", ())])
    schedules = [Schedule._make(row) for row in reader.rows("all_schedules")]
    unfinished_by_schedule = defaultdict[str | None, list[UnfinishedRun]](list)
    for run in map(UnfinishedRun._make, reader.rows("all_unfinished_scheduled_runs")):
        unfinished_by_schedule[RunLabels.parse_or_empty(run.labels).user.get(LABEL)].append(run)
    last_ids = [schedule.run for schedule in schedules if schedule.run is not None]
    last_states = map(run_of_row, reader.rows_for_display("runs_among", (encode(last_ids),)))
    run_by_id = {state.id: _snapshot(state) for state in last_states}

    details_by_schedule = {}
    for schedule in schedules:
        overlapped = next(overlapped_runs(schedule, unfinished_by_schedule[schedule.name]), None)
        details_by_schedule[schedule.name] = ScheduleDetails(
            last_run=None if schedule.run is None else run_by_id.get(schedule.run),
            overlapped_run=None if overlapped is None else overlapped.id,
            is_startable=_is_startable(schedule, now),
        )
    return details_by_schedule


def _snapshot(state: RunState) -> RunSnapshot:
    try:
        return snapshot_of(state)
    except CorruptDatabaseError:
        return damaged_run(state)


def _is_startable(schedule: Schedule, now: int) -> bool:
    try:
        next(ticks_for_trigger(schedule, now))
    except Exception:  # noqa: BLE001 - a rule that cannot be computed here is reported as the schedule's problem
        return False
    return schedule.workflow in known_workflows()
