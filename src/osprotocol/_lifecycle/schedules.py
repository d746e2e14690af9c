"""What happens to a schedule: `settle` says which run is due, the rest is how people change one. All of it is pure."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from datetime import datetime
from functools import lru_cache
from itertools import count
from typing import NamedTuple

from osprotocol._compat import NEWER_OPTIONS
from osprotocol._foundation.clock import US_PER_MS, from_datetime
from osprotocol._foundation.ids import derived_id
from osprotocol._lifecycle.formats import FIRST_FORMAT, STABLE_REPLAY
from osprotocol._lifecycle.labels import RunLabels
from osprotocol._lifecycle.ticks import Rule
from osprotocol._lifecycle.value_formats import format_of
from osprotocol._values.json import decode, decode_or

MISSED = 1_000
"""Ticks that nobody could start are counted as far as this."""
LABEL, TICK = "schedule", "scheduled-at"
"""The labels of a schedule's runs: its name, and the tick in ISO 8601 with milliseconds."""
DECLARED = "schedule:declared"
"""Who has set a schedule that a workflow declares. Setting it by hand makes it that person's."""
NEWER = " "
"""Follows the stored workflow of a schedule once for each format after the first, so older workers leave its ticks."""


class Tick(NamedTuple):
    """A time at which a schedule is due, in microseconds."""

    schedule: str
    at: int

    @property
    def run_id(self) -> str:
        """The id of its run, which is the same whoever starts it."""
        return derived_id(LABEL, self.schedule, str(self.at))


@lru_cache(maxsize=1_024)
def tick_of(seed: str, labels: str) -> Tick | None:
    """The tick of a run, from its columns of these names; None if no schedule started it.

    Anybody can set labels, so they count only if they lead to the seed, which retries and forks inherit.
    """
    if TICK not in labels:
        return None
    try:
        by_name = RunLabels(decode(labels)).user
        name, at = str(by_name[LABEL]), from_datetime(datetime.fromisoformat(by_name[TICK]))
    except (AttributeError, KeyError, TypeError, ValueError):
        return None
    # The ticks of an interval have microseconds, which the label lacks.
    candidates = (Tick(name, at + microseconds) for microseconds in range(US_PER_MS))
    return next((tick for tick in candidates if tick.run_id == seed), None)


class Schedule(NamedTuple):
    """One schedule, as it is stored. Instants are microseconds.

    Attributes:
        input, options: what its runs are started with, as JSON.
        overlap: what happens when the last run has not ended: ``skip``, ``allow`` or ``cancel``.
        since: from when a rule that is an interval counts.
        settled_at: how far its ticks are dealt with.
        next_at: the next tick; None while it is paused.
        run: the last that it started.
        skipped, skipped_for: how many ticks started nothing since then, because of which run.
        missed: how many ticks passed while nobody could start them.
        set_by: who set it last, and so starts its runs.
        skipped_in_a_row: how many of the newest ticks were skipped.
        error: why the newest tick could not be computed or started.
        has_own_cleanup_timeout: as for a run. Among the `options`, releases up to 0.5.0 would reject it.
    """

    name: str
    workflow: str
    rule: str
    zone: str
    input: str
    options: str
    overlap: str
    since: int
    settled_at: int
    next_at: int | None
    run: str | None = None
    skipped: int = 0
    skipped_for: str | None = None
    missed: int = 0
    paused_at: int | None = None
    paused_by: str | None = None
    created_at: int = 0
    set_by: str | None = None
    skipped_in_a_row: int = 0
    error: str | None = None
    has_own_cleanup_timeout: bool | None = None

    @property
    def timing(self) -> Rule:
        """When it is due."""
        return Rule(self.rule, self.zone, self.since)

    @property
    def row(self) -> Schedule:
        """As it is written. Queries remove the mark again."""
        is_newer = decode_or(self.options, dict, {}).keys() & NEWER_OPTIONS.values()
        format = max(format_of(self.input), STABLE_REPLAY if is_newer else FIRST_FORMAT)
        return self._replace(workflow=self.workflow + NEWER * (format - FIRST_FORMAT))

    def settled(self, now: int) -> Schedule:
        """As it is when everything until now is dealt with."""
        next_at = None if self.paused_at is not None else self.timing.next(now)
        return self._replace(settled_at=now, next_at=next_at)


class UnfinishedRun(NamedTuple):
    """A run that has not ended, and whose labels name a schedule."""

    key: int
    id: str
    seed: str
    labels: str


def overlapped_runs(schedule: Schedule, unfinished: Iterable[UnfinishedRun]) -> Iterator[UnfinishedRun]:
    """Yield the runs to which the overlap rule applies when a new run is due.

    With ``skip``, each run of the schedule prevents the new one, including retries and forks. With ``cancel``, the new
    one cancels the last run, with its retries and forks.
    """
    if schedule.overlap == "allow":
        return
    for run in unfinished:
        tick = tick_of(run.seed, run.labels)
        is_own = tick is not None and tick.schedule == schedule.name
        if is_own and (schedule.overlap == "skip" or run.seed == schedule.run):
            yield run


def ticks_for_trigger(schedule: Schedule, now: int) -> Iterator[Tick]:
    """Yield the ticks that a run can have which a person starts now: each millisecond from now on.

    A tick has at most one run, so the times at which the rule is due are left to the rule.
    """
    for at in count(now - now % US_PER_MS, US_PER_MS):  # labels and HTTP have milliseconds
        if schedule.timing.next(at - 1) != at:
            yield Tick(schedule.name, at)


def replace(known: Schedule | None, new: Schedule, now: int) -> Schedule:
    """Set a schedule. One of that name keeps its pause and what it has counted; a new rule counts from now on."""
    if known is None:
        return new._replace(created_at=now).settled(now)
    kept = new._replace(
        run=known.run,
        skipped=known.skipped,
        skipped_for=known.skipped_for,
        skipped_in_a_row=known.skipped_in_a_row if new.overlap == "skip" else 0,
        missed=known.missed,
        paused_at=known.paused_at,
        paused_by=known.paused_by,
        created_at=known.created_at,
    )
    if (known.rule, known.zone) != (new.rule, new.zone):
        return kept.settled(now)
    is_same = (known.workflow, known.input, known.options) == (new.workflow, new.input, new.options)
    error = known.error if is_same else None
    return kept._replace(since=known.since, settled_at=known.settled_at, next_at=known.next_at, error=error)


def pause(schedule: Schedule, by: str, now: int) -> Schedule:
    """Start nothing any more."""
    return schedule if schedule.paused_at else schedule._replace(paused_at=now, paused_by=by, next_at=None)


def resume(schedule: Schedule, now: int) -> Schedule:
    """Start runs again, from the next tick on: those during the pause are not made up."""
    return schedule._replace(paused_at=None, paused_by=None).settled(now) if schedule.paused_at else schedule


def settle(schedule: Schedule, now: int) -> tuple[Schedule, int | None]:
    """The schedule with its ticks until now dealt with, and the one to start; None if there is none.

    Of those that nobody could start, the newest starts late; the others are missed.
    """
    if schedule.next_at is None or schedule.next_at > now:
        return schedule, None
    timing = schedule.timing
    tick = timing.newest(schedule.settled_at, now)
    if tick is None:  # zones change their laws
        return schedule.settled(now), None
    missed = timing.passed(schedule.settled_at, tick, MISSED)
    return schedule._replace(missed=schedule.missed + missed).settled(now), tick
