"""`Incident`: one operational problem, as the console, ``osp doctor``, notifications and metrics show it.

Incidents are not stored. `rules.py` derives them from the current state each time, and ``docs/on-call.md``
explains each `IncidentKind`.
"""

from dataclasses import dataclass
from datetime import datetime, timedelta
from typing import Final, Literal

from osprotocol.protocol._queues import QueueHealth

IncidentKind = Literal[
    "no-worker", "deadlock", "jammed", "worker", "hung", "retrying", "stopped", "backlog", "limited", "paused",
    "schedule", "failed", "expired", "timed-out", "callback", "unanswerable", "refused", "skipped", "webhook",
    "notification", "cleanup", "growing-log",
]  # fmt: skip
Severity = Literal["critical", "warning", "info"]
"""The most urgent first. ``info`` can be part of a healthy day: it is shown, but sends no message or alert."""
MIN_PROBLEM_DURATION: Final = timedelta(minutes=5)
"""How long a condition must last before it counts as a problem. Anything shorter may be a deploy or a peak."""


@dataclass(frozen=True, slots=True)
class Incident:
    """One reason why work, deliveries or notifications are not happening.

    Attributes:
        subject: the affected workflow, queue, worker, schedule, receiver, webhook or channel, or ``database``.
        count: how many runs, requests, deliveries or addresses are affected.
        since: when the incident began; None if nothing records that.
        summary: a sentence without its period, and without data of a run.
        remedy: what an operator should do, as a clause such as "add workers".
        path: the path of the related page in the console; "" if there is none.
        detail: an error or a reason, not yet redacted.
        workflows: the workflows whose runs are affected.
        run_ids: the stuck runs that the incident explains, if that is not every one of its `workflows`.
        lanes: the statistics behind the incident. A lane is the runs of one workflow in one queue.
        deleted: how many of the counted runs are no longer stored.
        fails_doctor: whether ``osp doctor`` exits with 1. Scripts rely on that, so new kinds never set it.
        effects: the incidents that this one causes, which are not listed separately.
    """

    kind: IncidentKind
    subject: str
    count: int
    since: datetime | None
    severity: Severity
    summary: str
    remedy: str
    path: str
    detail: str = ""
    workflows: tuple[str, ...] = ()
    run_ids: frozenset[str] = frozenset()
    lanes: tuple[QueueHealth, ...] = ()
    deleted: int = 0
    fails_doctor: bool = False
    effects: tuple[Incident, ...] = ()

    @property
    def key(self) -> str:
        """The incident's identity, which stays the same from one check to the next for as long as it lasts."""
        return f"{self.kind} {self.subject}"
