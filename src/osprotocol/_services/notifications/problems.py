"""Problems: what operators are notified of. Those of runs are rows of the outbox; those of schedules are found anew.

A schedule's problem is sent to each destination once. A setting remembers which ones the destination knows of.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final, NamedTuple

from osprotocol._engine.views.schedules import info_of
from osprotocol._foundation.clock import US_PER_S
from osprotocol._lifecycle.schedules import Schedule
from osprotocol._lifecycle.snapshot import reason_in
from osprotocol._lifecycle.state import RunState
from osprotocol._services.notifications.recipients import Destination, Recipients
from osprotocol._services.settings import read_setting
from osprotocol._store.interface import Reader
from osprotocol._store.transaction import Transaction
from osprotocol._values.json import decode_or, encode

OVERDUE_US: Final = 60 * US_PER_S
"""A schedule counts as overdue only after this time, so that a restart of its workers notifies nobody."""


class Problem(NamedTuple):
    """A failed run, a run that needs attention, or a schedule that starts no runs.

    Attributes:
        summary: one line, without a full stop.
        detail: the error or the question; "" if there is none.
        path: of its page in the console.
    """

    summary: str
    detail: str
    path: str


class ScheduleProblem(NamedTuple):
    """The problem of a schedule. `episode` stays the same until the schedule has recovered."""

    episode: str
    workflow: str
    problem: Problem


def failure_of(run: RunState | None, run_id: str, name: str) -> Problem:
    """Return the problem of a failed run. `name` is how the message refers to it."""
    reason = None if run is None else reason_in(run.id, run.workflow, run.error)
    return Problem(f"Run {name} failed", "" if reason is None else f"{reason.type}: {reason.message}", f"runs/{run_id}")


def read_schedule_problems(reader: Reader, now: int) -> list[ScheduleProblem]:
    """Return the schedules that are overdue, cannot start their runs, or keep skipping them."""
    found = []
    for schedule in map(Schedule._make, reader.rows("troubled_schedules", (now - OVERDUE_US,))):
        info = info_of(reader, schedule, now)
        is_overdue = schedule.next_at is not None and schedule.next_at < now - OVERDUE_US
        if info.problem is not None and (is_overdue or schedule.error is not None):
            state, _, detail = info.problem.partition(": ")
        elif info.is_blocked:
            state, detail = "keeps skipping its runs", f"run {schedule.skipped_for} has not ended"
        else:
            continue
        problem = Problem(f"Schedule {schedule.name} {state}", detail, "schedules")
        episode = encode([schedule.name, schedule.created_at, schedule.run])
        found.append(ScheduleProblem(episode, schedule.workflow, problem))
    return found


def unknown_at(
    reader: Reader, destination: Destination, recipients: Recipients, current: Sequence[ScheduleProblem]
) -> list[ScheduleProblem]:
    """Return those of the current problems that a destination may see, and has not been sent."""
    known = decode_or(read_setting(reader.query, _setting_of(destination.id)) or "[]", list, []) if current else []
    return [one for one in current if one.episode not in known and recipients.sees(destination.owner, one.workflow)]


def remember(transaction: Transaction, address: str, episodes: Sequence[str]) -> None:
    """Record that a destination knows of these problems. Earlier ones are forgotten."""
    transaction.execute("put_setting", _setting_of(address), encode(list(episodes)))


def forget(transaction: Transaction, address: str) -> None:
    """Delete what is recorded for a destination that was removed."""
    transaction.execute("forget_setting", _setting_of(address))


def _setting_of(address: str) -> str:
    return f"problems {address}"
