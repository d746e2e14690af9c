"""The sentences of the Today page: what needs attention, most urgent first. Pure."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from datetime import datetime

from osprotocol._services.incidents.incident import Incident, Kind
from osprotocol._text.format import count, duration, listed, rough
from osprotocol.protocol._queues import QueueHealth


@dataclass(frozen=True, slots=True)
class Overview:
    """The state of the whole installation.

    Attributes:
        workers: the number of running workers.
        period: the period that `ended` and `failed` cover, as text: ``24 hours``.
        ended: the number of stored runs that ended.
        failed: how many of them failed.
        same_cause: how many failed for the most frequent reason.
        open_requests: the number of open requests to people.
        has_more_requests: whether that is only a lower bound.
        mine: how many of the open requests the current user can answer.
        oldest: when the oldest request was opened.
        working: the number of runs in progress.
        queues: how each workflow and queue is doing.
    """

    workers: int = 1
    period: str = "24 hours"
    ended: int = 0
    failed: int = 0
    same_cause: int = 0
    open_requests: int = 0
    has_more_requests: bool = False
    mine: int = 0
    oldest: datetime | None = None
    working: int = 0
    incidents: Sequence[Incident] = ()
    queues: Sequence[QueueHealth] = ()

    @property
    def is_down(self) -> bool:
        """Whether something prevents runs from starting or continuing."""
        return not self.workers or any(one.severity == "critical" for one in self.incidents)

    @property
    def problems(self) -> list[Incident]:
        """The incidents, without the limits that let their runs through as they should."""
        return [incident for incident in self.incidents if incident.kind != "limited" or incident.severity != "info"]

    def of_kind(self, kind: Kind) -> list[Incident]:
        """Return the problems of one kind."""
        return [incident for incident in self.problems if incident.kind == kind]


def sentences(overview: Overview, now: datetime) -> tuple[str, ...]:
    """Return the sentences that summarize the overview, most urgent first."""
    kinds: list[Kind] = [incident.kind for incident in overview.problems if _is_notable(incident)]
    kinds.append("failed")  # those of the whole period can be retried
    lines = (
        [] if overview.workers else ["No worker is running, so no run continues. Start one with 'osp worker TARGET'."]
    )
    lines += [line for kind in dict.fromkeys(kinds) for line in _sentences_on(kind, overview)]
    lines += _request_sentences(overview, now)
    if not lines:
        lines.append("Nothing needs you.")
        if overview.ended:
            lines.append(f"{count(overview.ended, 'run')} ended in {overview.period}.")
    if overview.workers and not overview.of_kind("worker"):
        lines += _work_sentences(overview)
    if limited := _healthy_limited_runs(overview):
        lines.append(f"{count(limited, 'run is', 'runs are')} waiting behind a limit.")
    return tuple(lines)


def _healthy_limited_runs(overview: Overview) -> int:
    """Return how many runs are waiting behind a limit that is neither a problem nor the effect of one."""
    reported = [incident for problem in overview.problems for incident in (problem, *problem.effects)]
    in_trouble = sum(incident.count for incident in reported if incident.kind == "limited")
    return max(0, sum(lane.limited for lane in overview.queues) - in_trouble)


def _is_notable(incident: Incident) -> bool:
    """A stray request, for example, gets a row and no sentence."""
    return incident.severity != "info" or incident.kind not in ("refused", "skipped", "unanswerable", "webhook")


def _sentences_on(kind: Kind, overview: Overview) -> Iterable[str]:
    """Sum up the incidents of one kind."""
    own = list(filter(_is_notable, overview.of_kind(kind)))
    runs, lanes = sum(one.count for one in own), [lane for one in own for lane in one.lanes]
    if kind == "retrying":
        yield f"{count(runs, 'run is', 'runs are')} retrying after an error."
    elif kind == "stopped":
        yield f"{count(runs, 'run stopped and needs', 'runs stopped and need')} a developer."
    elif kind == "backlog":
        oldest = duration(max(one.oldest_wait_ms for one in lanes))
        yield f"{count(runs, 'run is', 'runs are')} waiting for a free worker, the oldest for {oldest}."
    elif kind == "limited":
        yield f"{runs:,} runs of {listed(sorted({one.workflow for one in lanes}))} are waiting behind a limit."
    elif kind == "failed":
        if failed := overview.failed + sum(one.deleted for one in own):
            alike = f"{overview.same_cause:,} of them" if overview.same_cause < failed else "all"
            reason = f", {alike} for one reason" if overview.same_cause > 1 else ""
            yield f"{count(failed, 'run')} failed in {overview.period}{reason}."
    elif overview.workers or kind != "no-worker":
        more = f" (and {len(own) - 1} more like it)" if len(own) > 1 else ""
        yield f"{own[0].summary}{more}."


def _work_sentences(overview: Overview) -> Iterable[str]:
    workers, queues = count(overview.workers, "worker"), overview.queues
    if executing := min(overview.working, sum(one.executing for one in queues)):
        yield f"{count(executing, 'run is', 'runs are')} in progress on {workers}."
    else:
        yield f"{workers} {'is' if overview.workers == 1 else 'are'} ready."
    accounted = executing + sum(one.ready + (one.retrying.runs if one.retrying else 0) for one in queues)
    # Unlike the other runs behind a limit, those whose steps wait are in progress. Each has at least one such step.
    accounted += sum(min(lane.limited, sum(waiting.steps for waiting in lane.limited_steps)) for lane in queues)
    if overview.working > accounted:
        yield f"{count(overview.working - accounted, 'run is', 'runs are')} waiting for a timer or a child run."


def _request_sentences(overview: Overview, now: datetime) -> Iterable[str]:
    if overview.open_requests:
        number = f"{overview.open_requests}{'+' if overview.has_more_requests else ''}"
        requests_are = "request is" if number == "1" else "requests are"
        whom = "you" if overview.mine == overview.open_requests else "people"
        since = (
            f", the oldest for {rough(now - overview.oldest)}" if overview.oldest and overview.open_requests > 1 else ""
        )
        yield f"{number} {requests_are} waiting for {whom}{since}."
        if 0 < overview.mine < overview.open_requests:
            yield f"{overview.mine} of them {'is' if overview.mine == 1 else 'are'} for you."
