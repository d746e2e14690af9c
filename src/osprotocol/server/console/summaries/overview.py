"""Words the summary at the top of the Today page: what needs attention, most urgent first. Pure.

``pages/today.py`` fills in an `Overview` and calls `sentences`. The first sentence becomes the page's heading. An
*incident* is a current operational problem, such as a backlog (see ``_services/incidents/``). A *lane* is the runs of
one workflow in one queue, which a `QueueHealth` describes.
"""

from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from datetime import datetime

from osprotocol._services.incidents.incident import Incident, IncidentKind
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
        has_more_requests: whether `open_requests` is only a lower bound.
        mine: how many of the open requests the current user can answer.
        oldest: when the oldest request was opened.
        working: the number of runs in progress.
        incidents: the current incidents, in the order in which to mention them.
        queues: the health of each lane.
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
        return not self.workers or any(incident.severity == "critical" for incident in self.incidents)

    @property
    def problems(self) -> list[Incident]:
        """The incidents, except those that only say that runs are waiting behind a limit that works as intended."""
        return [incident for incident in self.incidents if incident.kind != "limited" or incident.severity != "info"]

    def of_kind(self, kind: IncidentKind) -> list[Incident]:
        """Return the problems of one kind."""
        return [incident for incident in self.problems if incident.kind == kind]


def sentences(overview: Overview, now: datetime) -> tuple[str, ...]:
    """Return the sentences that summarize the overview, most urgent first."""
    kinds: list[IncidentKind] = [incident.kind for incident in overview.problems if _is_notable(incident)]
    # Mention the failures of the whole period even without a current incident, because they can still be retried.
    kinds.append("failed")
    lines = []
    if not overview.workers:
        lines.append("No worker is running, so no run continues. Start one with 'osp worker TARGET'.")
    lines += [line for kind in dict.fromkeys(kinds) for line in _incident_sentences(kind, overview)]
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
    """Return whether an incident gets a sentence. Minor ones, such as a stray rejected delivery, only get a row."""
    return incident.severity != "info" or incident.kind not in ("refused", "skipped", "unanswerable", "webhook")


def _incident_sentences(kind: IncidentKind, overview: Overview) -> Iterable[str]:
    """Yield at most one sentence that sums up the incidents of one kind."""
    incidents = list(filter(_is_notable, overview.of_kind(kind)))
    runs = sum(incident.count for incident in incidents)
    lanes = [lane for incident in incidents for lane in incident.lanes]
    if kind == "retrying":
        yield f"{count(runs, 'run is', 'runs are')} retrying after an error."
    elif kind == "stopped":
        yield f"{count(runs, 'run stopped and needs', 'runs stopped and need')} a developer."
    elif kind == "backlog":
        oldest = duration(max(lane.oldest_wait_ms for lane in lanes))
        yield f"{count(runs, 'run is', 'runs are')} waiting for a free worker, the oldest for {oldest}."
    elif kind == "limited":
        yield f"{runs:,} runs of {listed(sorted({lane.workflow for lane in lanes}))} are waiting behind a limit."
    elif kind == "failed":
        yield from _failure_sentences(incidents, overview)
    elif overview.workers or kind != "no-worker":
        # Other kinds bring their own sentence. If no worker is running at all, `sentences` has said so already.
        more = f" (and {len(incidents) - 1} more like it)" if len(incidents) > 1 else ""
        yield f"{incidents[0].summary}{more}."


def _failure_sentences(incidents: Iterable[Incident], overview: Overview) -> Iterable[str]:
    """Yield a sentence about the runs that failed in the overview's period, if any did."""
    # `overview.failed` counts only stored runs. The incidents also count failed runs that were deleted.
    if failed := overview.failed + sum(incident.deleted for incident in incidents):
        same_cause_text = f"{overview.same_cause:,} of them" if overview.same_cause < failed else "all"
        reason = f", {same_cause_text} for one reason" if overview.same_cause > 1 else ""
        yield f"{count(failed, 'run')} failed in {overview.period}{reason}."


def _work_sentences(overview: Overview) -> Iterable[str]:
    """Yield sentences on how many runs the workers are executing, and how many wait for a timer or a child run.

    The second number is not measured. It is what remains of the runs in progress after subtracting those that are
    executing, ready, retrying, or waiting for a step's limit.
    """
    workers, queues = count(overview.workers, "worker"), overview.queues
    if executing := min(overview.working, sum(lane.executing for lane in queues)):
        yield f"{count(executing, 'run is', 'runs are')} in progress on {workers}."
    else:
        yield f"{workers} {'is' if overview.workers == 1 else 'are'} ready."
    accounted = executing + sum(lane.ready + (lane.retrying.runs if lane.retrying else 0) for lane in queues)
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
