"""`Incident`: what Today, `osp doctor`, notifications and the metrics show."""

from __future__ import annotations

from dataclasses import dataclass
from datetime import datetime, timedelta
from typing import Final, Literal

from osprotocol.protocol._queues import QueueHealth

Kind = Literal[
    "no-worker", "deadlock", "jammed", "worker", "hung", "retrying", "stopped", "backlog", "limited", "paused",
    "schedule", "failed", "expired", "timed-out", "callback", "unanswerable", "refused", "skipped", "webhook",
    "notification", "cleanup", "growing-log",
]  # fmt: skip
Severity = Literal["critical", "warning", "info"]
"""``info`` can be part of a healthy day: it is shown, and neither sent nor alerted on."""
LASTING: Final = timedelta(minutes=5)
"""Anything shorter may be a deploy or a peak."""


@dataclass(frozen=True, slots=True)
class Incident:
    """One cause of work, deliveries or notifications not happening.

    Attributes:
        subject: the workflow, queue, worker, schedule, receiver, webhook or channel, or ``database``. With `kind`, it
            is the identity.
        count: of the runs, requests, deliveries or addresses that it affects.
        since: None if nothing records when it began.
        summary: a sentence without its full stop, and without data of a run.
        path: of its page in the console; "" if it has none.
        detail: an error or a reason, not yet redacted.
        workflows: whose runs it affects.
        lanes: the figures behind it.
        deleted: how many of its runs are no longer stored.
        fails_doctor: whether `osp doctor` exits with 1. Scripts rely on that, so new kinds never set it.
        effects: the incidents that follow from it, and are not listed by themselves.
    """

    kind: Kind
    subject: str
    count: int
    since: datetime | None
    severity: Severity
    summary: str
    remedy: str
    path: str
    detail: str = ""
    workflows: tuple[str, ...] = ()
    lanes: tuple[QueueHealth, ...] = ()
    deleted: int = 0
    fails_doctor: bool = False
    effects: tuple[Incident, ...] = ()

    @property
    def key(self) -> str:
        """Stays the same for as long as it lasts."""
        return f"{self.kind} {self.subject}"
