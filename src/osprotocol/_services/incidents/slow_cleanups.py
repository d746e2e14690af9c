"""Finds the runs that have been cancelling for a minute, for a cause that no other incident reports."""

from collections.abc import Collection, Sequence
from contextlib import suppress
from datetime import datetime
from typing import NamedTuple

from osprotocol._engine.runs.deadlocks import blocking_cycle
from osprotocol._engine.views.slow_cleanups import SLOW_CLEANUP_US, describe_slow_cleanup
from osprotocol._foundation.clock import to_datetime
from osprotocol._lifecycle.retries import current_retry_of
from osprotocol._lifecycle.state import RunState
from osprotocol._services.incidents.incident import MIN_PROBLEM_DURATION, Incident
from osprotocol._store.interface import Reader
from osprotocol._store.reader import Need
from osprotocol._text.format import count, duration
from osprotocol._text.status import split_stuck
from osprotocol.errors import CorruptDatabaseError


class SlowCleanup(NamedTuple):
    """A run that has been cancelling `since` an instant, with its `stuck` text."""

    run_id: str
    workflow: str
    since: int
    stuck: str


def slow_cleanups_query(now: int) -> Need:
    return "slow_cleanups", (now - SLOW_CLEANUP_US,)


def read_slow_cleanups(reader: Reader, now: int, responsive_workers: Collection[int]) -> list[SlowCleanup]:
    """Return the slow cleanups. One that waits for the slow cleanup of a child is left to that child."""
    rows = reader.rows_for_display(*slow_cleanups_query(now))
    parents = {parent for _, parent, _ in rows}

    def read(row: tuple[int, int | None, int]) -> SlowCleanup | None:
        key, _, since = row
        with suppress(CorruptDatabaseError):  # A damaged run must not hide the others.
            run = reader.load(key)
            if run is None or _has_other_incident(reader, run, now, responsive_workers):
                return None
            if stuck := describe_slow_cleanup(reader, run, now):
                return SlowCleanup(run.id, run.workflow, since, stuck)
        return None

    return [*filter(None, reader.read_all(read, [row for row in rows if row[0] not in parents]))]


def _has_other_incident(reader: Reader, run: RunState, now: int, responsive_workers: Collection[int]) -> bool:
    if run.owner is None:
        lacks_worker = run.ready_at is not None or (run.due_at is not None and run.due_at <= now)
    else:
        lacks_worker = run.owner not in responsive_workers
    if lacks_worker or current_retry_of(run) is not None:
        return True
    has_stopped_child = run.children_waiting and reader.rows_for_display("attention_below", (run.key,))
    return bool(has_stopped_child or blocking_cycle(reader, run))


def incident_of_cleanups(cleanups: Sequence[SlowCleanup], at: datetime) -> Incident:
    """Return the incident for the slow cleanups of one workflow."""
    oldest = min(cleanups, key=lambda cleanup: (cleanup.since, cleanup.run_id))
    workflow, since = oldest.workflow, to_datetime(oldest.since)
    elapsed = at - since
    cause, remedy = split_stuck(oldest.stuck)
    return Incident(
        kind="hung",
        subject=f"cleanup of {workflow}",
        count=len(cleanups),
        since=since,
        severity="warning" if elapsed >= MIN_PROBLEM_DURATION else "info",
        summary=f"{count(len(cleanups), 'run')} of {workflow} still cleaning up after {duration(elapsed)}",
        remedy=remedy,
        path=f"runs/{oldest.run_id}",
        detail=f"run {oldest.run_id}: {cause}",
        workflows=(workflow,),
        run_ids=frozenset(cleanup.run_id for cleanup in cleanups),
    )
