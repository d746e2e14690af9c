"""Schedules in their wire form, with any problem that keeps one from starting its runs."""

from __future__ import annotations

from collections.abc import Collection, Sequence
from itertools import islice
from typing import cast

from osprotocol._engine.views.outlines import outlines_of
from osprotocol._foundation.clock import US_PER_S, to_datetime
from osprotocol._lifecycle.schedules import DECLARED, Schedule
from osprotocol._runtime.versions import Peer, codes_in
from osprotocol._store.reader import Reader
from osprotocol._tracing.error_log import describe
from osprotocol._values.json import decode
from osprotocol.protocol.schedule import Overlap, ScheduleInfo

_NEXT_TICKS = 5
_OVERDUE_US = 5 * US_PER_S
_REPEATED_SKIPS = 2


def all_schedules(reader: Reader, now: int) -> list[ScheduleInfo]:
    """Return every schedule, ordered by name."""
    return _infos_of(reader, [Schedule._make(row) for row in reader.rows("all_schedules")], now)


def info_of(reader: Reader, schedule: Schedule, now: int) -> ScheduleInfo:
    """Return a schedule in its wire form."""
    return _infos_of(reader, [schedule], now)[0]


def _infos_of(reader: Reader, schedules: Sequence[Schedule], now: int) -> list[ScheduleInfo]:
    """Return schedules in their wire form. Explaining their problems takes at most two queries for all of them."""
    served: set[str] = set()
    if any(_overdue_at(schedule, now) is not None for schedule in schedules):
        for peer in map(Peer._make, reader.rows_for_display("living_workers")):
            served.update(codes_in(peer.workflows))
    skipped_for = [run_id for run_id in map(_repeatedly_skipped_for, schedules) if run_id is not None]
    outlines = outlines_of(reader, skipped_for) if skipped_for else []
    unfinished = {outline.id for outline in outlines if not outline.has_ended}
    return [_info(schedule, now, served, _repeatedly_skipped_for(schedule) in unfinished) for schedule in schedules]


def _info(schedule: Schedule, now: int, served: Collection[str], is_blocked: bool) -> ScheduleInfo:
    ticks, error = list[int](), schedule.error
    overdue_at = _overdue_at(schedule, now)
    if schedule.next_at is not None:
        try:
            ticks = list(islice(schedule.timing.after(max(now, schedule.settled_at)), _NEXT_TICKS))
        except Exception as raised:  # noqa: BLE001 - one schedule must not hide the others
            error = describe(raised)
    problem = None if schedule.paused_at else _problem(schedule, error, overdue_at is not None, served)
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
        is_blocked=problem is None and not schedule.paused_at and is_blocked,
        is_declared=schedule.set_by == DECLARED,
        paused_at=None if schedule.paused_at is None else to_datetime(schedule.paused_at),
        paused_by=schedule.paused_by,
        created_at=to_datetime(schedule.created_at),
    )._with_annex_of(schedule.input)


def split_schedule_problem(problem: str) -> tuple[str, str]:
    """Return the state in the `problem` of a schedule, such as ``is overdue``, and its cause."""
    state, _, cause = problem.partition(": ")
    return state, cause


def _problem(schedule: Schedule, error: str | None, is_overdue: bool, served: Collection[str]) -> str | None:
    if not is_overdue:
        return None if error is None else f"cannot start its runs: {error}"
    if schedule.workflow not in served:
        return f"is overdue: no running worker has workflow {schedule.workflow}; start one, or delete the schedule"
    return f"is overdue: {error or 'its workers do not start it; see their logs'}"


def _overdue_at(schedule: Schedule, now: int) -> int | None:
    return schedule.next_at if schedule.next_at is not None and schedule.next_at < now - _OVERDUE_US else None


def _repeatedly_skipped_for(schedule: Schedule) -> str | None:
    return schedule.skipped_for if schedule.skipped_in_a_row >= _REPEATED_SKIPS else None


def skipping_since(reader: Reader) -> dict[str, int]:
    """Return, by schedule, the first of its newest ticks if these were skipped."""
    schedules = map(Schedule._make, reader.rows("all_schedules"))
    return {one.name: tick for one in schedules if (tick := _first_skipped(reader, one)) is not None}


def _first_skipped(reader: Reader, schedule: Schedule) -> int | None:
    """Return the first of a schedule's newest ticks that were all skipped."""
    if not schedule.skipped_in_a_row or schedule.paused_at is not None or schedule.error is not None:
        return None
    run = reader.find(schedule.run or "") or reader.find(schedule.skipped_for or "")
    after = schedule.since if run is None else max(schedule.since, run.created_at)
    try:
        return min(next(iter(schedule.timing.after(after))), schedule.settled_at)
    except Exception:  # noqa: BLE001 - a rule that cannot be computed here is reported as the schedule's problem
        return None
