"""Reads the facts about schedules that the console shows in addition to `ScheduleInfo`.

They are each schedule's last run, and what would happen if someone *triggered* the schedule, which starts a run by
hand. Reading them takes three queries, however many schedules there are.
"""

from collections import defaultdict
from typing import NamedTuple

from osprotocol._lifecycle.labels import RunLabels
from osprotocol._lifecycle.schedules import SCHEDULE_LABEL, Schedule, UnfinishedRun, overlapped_runs, ticks_for_trigger
from osprotocol._lifecycle.snapshot import damaged_run, snapshot_of
from osprotocol._lifecycle.state import RunState
from osprotocol._store.interface import Reader
from osprotocol._store.rows import run_of_row
from osprotocol._values.json import encode
from osprotocol.errors import CorruptDatabaseError
from osprotocol.protocol.snapshot import RunSnapshot
from osprotocol.workflow import known_workflows


class ScheduleDetails(NamedTuple):
    """The last run of a schedule, and what a trigger would do at present.

    Attributes:
        last_run: a snapshot made from the run's row alone, so without its requests and children. It is None if the
            schedule has started no run, or that run was deleted.
        overlapped_run: the id of the unfinished run that would prevent a trigger (if the overlap policy is ``skip``),
            or that a trigger would cancel; None if there is no such run.
        is_startable: whether this process has the workflow's code, and can compute the schedule's times.
    """

    last_run: RunSnapshot | None
    overlapped_run: str | None
    is_startable: bool


def read_schedule_details(reader: Reader, now: int) -> dict[str, ScheduleDetails]:
    """Return the details of all schedules, by name."""
    # This only prefetches the next two queries, in one round trip.
    reader.fetch([("all_schedules", ()), ("all_unfinished_scheduled_runs", ())])
    schedules = [Schedule._make(row) for row in reader.rows("all_schedules")]
    unfinished_by_schedule = defaultdict[str | None, list[UnfinishedRun]](list)
    for run in map(UnfinishedRun._make, reader.rows("all_unfinished_scheduled_runs")):
        # A scheduled run has the name of its schedule in a label.
        unfinished_by_schedule[RunLabels.parse_or_empty(run.labels).user.get(SCHEDULE_LABEL)].append(run)
    # `schedule.run` is the id of the schedule's last run.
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
    """Return a run's snapshot without further queries; for a damaged run, a snapshot of what is readable."""
    try:
        return snapshot_of(state)
    except CorruptDatabaseError:
        return damaged_run(state)


def _is_startable(schedule: Schedule, now: int) -> bool:
    """Return whether a trigger would work here: it needs an instant for its run, and the workflow's code."""
    try:
        next(ticks_for_trigger(schedule, now))
    except Exception:  # noqa: BLE001 - a rule that cannot be computed here is reported as the schedule's problem
        return False
    return schedule.workflow in known_workflows()
