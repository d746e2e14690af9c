"""Converts stored schedules to their public form, `ScheduleInfo`, and says why a schedule does not start its runs.

A *tick* is an instant at which a schedule is due. Under the overlap policy ``skip``, a tick is *skipped* while an
earlier run of the schedule is unfinished. A schedule that is not paused can be in trouble in three ways:

- It is *overdue*: no worker has handled its next tick in time. `ScheduleInfo.problem` says why.
- It has an *error*: its runs cannot be started, or its rule cannot be computed. That is a `problem` too.
- It is *blocked*: it has skipped several ticks in a row for a run that has still not ended. `ScheduleInfo.is_blocked`
  reports that only if there is no `problem`.

`Schedule` in `_lifecycle/schedules.py` explains the stored fields.
"""

from collections.abc import Collection, Sequence
from itertools import islice
from typing import cast

from osprotocol._engine.views.outlines import outlines_of
from osprotocol._foundation.clock import US_PER_S, to_datetime
from osprotocol._lifecycle.schedules import DECLARED, Schedule
from osprotocol._runtime.peers import Peer, codes_in
from osprotocol._store.reader import Reader
from osprotocol._tracing.error_log import describe
from osprotocol._values.json import decode
from osprotocol.protocol.schedule import Overlap, ScheduleInfo

_NEXT_TICKS = 5
"""How many upcoming ticks are listed."""
_OVERDUE_US = 5 * US_PER_S
"""How long after its tick a schedule counts as overdue."""
_REPEATED_SKIPS = 2
"""How many ticks in a row must have been skipped before a schedule counts as blocked."""


def all_schedules(reader: Reader, now: int) -> list[ScheduleInfo]:
    """Return every schedule, ordered by name."""
    return _infos_of(reader, [Schedule._make(row) for row in reader.rows("all_schedules")], now)


def schedule_info(reader: Reader, schedule: Schedule, now: int) -> ScheduleInfo:
    """Return a schedule in its wire form."""
    return _infos_of(reader, [schedule], now)[0]


def _infos_of(reader: Reader, schedules: Sequence[Schedule], now: int) -> list[ScheduleInfo]:
    """Return schedules in their wire form. Explaining their problems takes at most two queries for all of them."""
    served_workflows: set[str] = set()
    if any(_overdue_at(schedule, now) is not None for schedule in schedules):
        for peer in map(Peer._make, reader.rows_for_display("living_workers")):
            # A peer is a worker's row. `codes_in` returns a dict whose keys are the names of the workflows that the
            # worker executes.
            served_workflows.update(codes_in(peer.workflows))
    blocking_ids = [run_id for run_id in map(_repeatedly_skipped_for, schedules) if run_id is not None]
    # An outline has the basic facts of a run. A deleted run has none, and so blocks nothing.
    outlines = outlines_of(reader, blocking_ids) if blocking_ids else []
    unfinished_ids = {outline.id for outline in outlines if not outline.has_ended}
    return [
        _info(schedule, now, served_workflows, _repeatedly_skipped_for(schedule) in unfinished_ids)
        for schedule in schedules
    ]


def _info(schedule: Schedule, now: int, served_workflows: Collection[str], has_blocking_run: bool) -> ScheduleInfo:
    """Build the wire form of one schedule.

    Args:
        schedule: the stored schedule.
        now: the current instant.
        served_workflows: the workflows that live workers have selected. It is needed only if the schedule is overdue.
        has_blocking_run: whether the run for which it has repeatedly skipped ticks is still unfinished.
    """
    ticks: list[int] = []
    error = schedule.error
    overdue_at = _overdue_at(schedule, now)
    if schedule.next_at is not None:
        try:
            # The ticks up to `settled_at` have been handled already.
            ticks = list(islice(schedule.timing.ticks_after(max(now, schedule.settled_at)), _NEXT_TICKS))
        except Exception as raised:  # noqa: BLE001 - one schedule must not hide the others
            error = describe(raised)
    problem = None if schedule.paused_at else _problem(schedule, error, overdue_at is not None, served_workflows)
    # `_with_type_metadata_of`, at the end, attaches the type metadata of the input, which `decode` drops.
    return ScheduleInfo(
        name=schedule.name,
        workflow=schedule.workflow,
        rule=schedule.rule,
        zone=schedule.zone,
        input=decode(schedule.input),
        overlap=cast(Overlap, schedule.overlap),
        next_ticks=tuple(map(to_datetime, ticks)),
        last_run=schedule.run,
        skipped=schedule.skipped,
        skipped_for=schedule.skipped_for,
        skipped_in_a_row=0 if schedule.paused_at else schedule.skipped_in_a_row,
        missed=schedule.missed,
        overdue_since=None if overdue_at is None else to_datetime(overdue_at),
        problem=problem,
        is_blocked=problem is None and not schedule.paused_at and has_blocking_run,
        # A declared schedule comes from a workflow's ``schedule=``, and not from a person.
        is_declared=schedule.set_by == DECLARED,
        paused_at=None if schedule.paused_at is None else to_datetime(schedule.paused_at),
        paused_by=schedule.paused_by,
        created_at=to_datetime(schedule.created_at),
    )._with_type_metadata_of(schedule.input)


def split_schedule_problem(problem: str) -> tuple[str, str]:
    """Split the `problem` of a schedule into its state, such as ``is overdue``, and its cause.

    This parses the texts of `_problem`, for `_services/incidents/rules.py`, which has only the wire form.
    """
    state, _, cause = problem.partition(": ")
    return state, cause


def _problem(schedule: Schedule, error: str | None, is_overdue: bool, served_workflows: Collection[str]) -> str | None:
    """Describe why a schedule does not start its runs; None if it has no problem.

    Each text must have the form ``state: cause``, on which `split_schedule_problem` relies.
    """
    if not is_overdue:
        return None if error is None else f"cannot start its runs: {error}"
    if schedule.workflow not in served_workflows:
        return f"is overdue: no running worker has workflow {schedule.workflow}; start one, or delete the schedule"
    return f"is overdue: {error or 'its workers do not start it; see their logs'}"


def _overdue_at(schedule: Schedule, now: int) -> int | None:
    """Return the tick for which a schedule is overdue; None if it is not. A paused schedule has no `next_at`."""
    return schedule.next_at if schedule.next_at is not None and schedule.next_at < now - _OVERDUE_US else None


def _repeatedly_skipped_for(schedule: Schedule) -> str | None:
    """Return the id of the run because of which a schedule has skipped several ticks in a row; otherwise None."""
    return schedule.skipped_for if schedule.skipped_in_a_row >= _REPEATED_SKIPS else None


def read_skipping_since(reader: Reader) -> dict[str, int]:
    """Return by name, for each schedule whose latest ticks were skipped, the instant of the first of those ticks.

    `_services/diagnostics.py` reads this for incidents.
    """
    schedules = map(Schedule._make, reader.rows("all_schedules"))
    return {
        schedule.name: tick for schedule in schedules if (tick := _first_skipped_tick(reader, schedule)) is not None
    }


def _first_skipped_tick(reader: Reader, schedule: Schedule) -> int | None:
    """Return the first tick of a schedule's current series of skipped ticks.

    That instant is not stored, so it is computed as the first tick after the schedule's last run was created. The
    result is None if the schedule is not skipping, is paused, or has an error.
    """
    if not schedule.skipped_in_a_row or schedule.paused_at is not None or schedule.error is not None:
        return None
    # Either id may be missing, and either run may have been deleted.
    run = reader.find(schedule.run or "") or reader.find(schedule.skipped_for or "")
    # `since` is the instant from which the schedule's interval counts.
    after = schedule.since if run is None else max(schedule.since, run.created_at)
    try:
        # `settled_at` is the instant up to which ticks have been handled, so no skipped tick is later.
        return min(next(iter(schedule.timing.ticks_after(after))), schedule.settled_at)
    except Exception:  # noqa: BLE001 - a rule that cannot be computed here is reported as the schedule's problem
        return None
