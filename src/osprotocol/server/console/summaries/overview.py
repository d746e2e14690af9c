"""The sentences of the Today page: what needs attention, most urgent first. Pure."""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from datetime import datetime

from osprotocol._text.format import count, duration, listed, rough
from osprotocol.protocol._queues import QueueHealth, pauses_in
from osprotocol.protocol.events import WorkerInfo
from osprotocol.protocol.schedule import ScheduleInfo


@dataclass(frozen=True, slots=True)
class Overview:
    """The state of the whole installation.

    Attributes:
        workers: the number of running workers.
        orphans: by workflow, the number of runs that cannot continue because no running worker has that workflow.
        queue_by_orphan: the queues of those of these workflows whose queue has no worker.
        deadlocks: the number of cycles of runs that wait for each other's concurrency slots.
        period: the period that `ended` and `failed` cover, as text: ``24 hours``.
        ended: the number of runs that ended.
        failed: how many of them failed.
        same_cause: how many failed for the most frequent reason.
        stopped: the number of runs that need a developer.
        open_requests: the number of open requests to people.
        has_more_stopped, has_more_requests: whether these two counts are only lower bounds.
        mine: how many of the open requests the current user can answer.
        oldest: when the oldest request was opened.
        working: the number of runs in progress.
        unhealthy: the running workers that execute nothing.
        queues: how each workflow and queue is doing.
        schedules: the schedules that start no runs although they are not paused.
    """

    workers: int = 1
    orphans: Mapping[str, int] = field(default_factory=dict)
    queue_by_orphan: Mapping[str, str] = field(default_factory=dict)
    deadlocks: int = 0
    period: str = "24 hours"
    ended: int = 0
    failed: int = 0
    same_cause: int = 0
    stopped: int = 0
    has_more_stopped: bool = False
    open_requests: int = 0
    has_more_requests: bool = False
    mine: int = 0
    oldest: datetime | None = None
    working: int = 0
    unhealthy: Sequence[WorkerInfo] = ()
    schedules: Sequence[ScheduleInfo] = ()
    queues: Sequence[QueueHealth] = ()

    @property
    def is_down(self) -> bool:
        """Whether something prevents runs from starting or continuing."""
        is_blocked = bool(self.orphans or self.deadlocks or self.unhealthy)
        return not self.workers or is_blocked or any(one.problem for one in self.schedules)


def sentences(overview: Overview, now: datetime) -> tuple[str, ...]:
    """Return the sentences that summarize the overview, most urgent first."""
    lines = [
        *_outage_sentences(overview),
        *_queue_sentences(overview.queues),
        *_schedule_sentences(overview),
        *_failure_sentences(overview),
        *_request_sentences(overview, now),
    ]
    if not lines:
        lines.append("Nothing needs you.")
        if overview.ended:
            lines.append(f"{count(overview.ended, 'run')} ended in {overview.period}, and none failed.")
    if overview.workers and not overview.unhealthy:
        workers = count(overview.workers, "worker")
        is_one = overview.working == 1
        runs = f"{count(overview.working, 'run')} {'is' if is_one else 'are'} in progress on {workers}."
        lines.append(runs if overview.working else f"{workers} {'is' if overview.workers == 1 else 'are'} ready.")
    if limited := sum(one.limited for one in overview.queues if not one.has_limit_backlog):
        lines.append(f"{count(limited, 'run waits', 'runs wait')} behind a limit.")
    return tuple(lines)


def _outage_sentences(overview: Overview) -> Iterable[str]:
    if not overview.workers:
        yield "No worker is running, so no run continues. Start one with 'osp worker TARGET'."
    elif overview.orphans:
        queues = overview.queue_by_orphan
        unknown = [name for name in overview.orphans if name not in queues]
        for verb, noun, workflows in (("serves", "queue", list(queues)), ("has", "workflow", unknown)):
            if workflows:
                names = tuple(dict.fromkeys(queues.get(name, name) for name in workflows))
                runs = count(sum(overview.orphans[name] for name in workflows), "run")
                whose = f"{noun}{'s' * (len(names) > 1)} {listed(names)}"
                yield f"No running worker {verb} {whose}, so {runs} cannot continue."
    if overview.deadlocks:
        yield f"Runs wait for each other's places in {count(overview.deadlocks, 'deadlock')}."
    if len(overview.unhealthy) == 1:
        yield f"Worker {overview.unhealthy[0].name} is blocked."
    elif overview.unhealthy:
        yield f"{count(len(overview.unhealthy), 'worker')} are blocked."


def _queue_sentences(queues: Sequence[QueueHealth]) -> Iterable[str]:
    if retrying := sum(one.retrying.runs for one in queues if one.retrying):
        yield f"{count(retrying, 'run is', 'runs are')} retrying after an error."
    if behind := [one for one in queues if one.has_backlog]:
        runs, oldest_ms = sum(one.ready for one in behind), max(one.oldest_wait_ms for one in behind)
        yield f"{count(runs, 'run waits', 'runs wait')} for a free worker, the oldest for {duration(oldest_ms)}."
    if held := [one for one in queues if one.has_limit_backlog]:
        runs, names = sum(one.limited for one in held), sorted({one.workflow for one in held})
        yield f"{runs:,} runs of {listed(names)} wait behind a limit."
    if paused := [f"{one.kind} {one.name}" for one in pauses_in(queues)]:
        yield f"The {listed(paused)} {'is' if len(paused) == 1 else 'are'} paused."


def _schedule_sentences(overview: Overview) -> Iterable[str]:
    if len(overview.schedules) == 1:
        yield f"Schedule {overview.schedules[0].name} starts no runs."
    elif overview.schedules:
        yield f"{count(len(overview.schedules), 'schedule')} start no runs."


def _failure_sentences(overview: Overview) -> Iterable[str]:
    if overview.failed:
        alike = f"{overview.same_cause:,} of them" if overview.same_cause < overview.failed else "all"
        reason = f", {alike} for one reason" if overview.same_cause > 1 else ""
        yield f"{count(overview.failed, 'run')} failed in {overview.period}{reason}."
    if overview.stopped:
        number = f"{overview.stopped}{'+' if overview.has_more_stopped else ''}"
        yield f"{number} {'run stopped and needs' if number == '1' else 'runs stopped and need'} a developer."


def _request_sentences(overview: Overview, now: datetime) -> Iterable[str]:
    if overview.open_requests:
        number = f"{overview.open_requests}{'+' if overview.has_more_requests else ''}"
        waits = "request waits" if number == "1" else "requests wait"
        whom = "you" if overview.mine == overview.open_requests else "people"
        since = (
            f", the oldest for {rough(now - overview.oldest)}" if overview.oldest and overview.open_requests > 1 else ""
        )
        yield f"{number} {waits} for {whom}{since}."
        if 0 < overview.mine < overview.open_requests:
            yield f"{overview.mine} of them {'is' if overview.mine == 1 else 'are'} for you."
