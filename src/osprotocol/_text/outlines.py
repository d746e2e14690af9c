"""Summarizes a child run for the page of its parent: a title, and one word for what the run is doing. Pure.

That word is the run's *activity*, which is more specific than its status. For example, a run that is ``awaiting`` may
be ``waiting`` or ``paused``.
"""

from collections import Counter
from collections.abc import Iterable
from datetime import datetime
from typing import Final, NamedTuple

UNFINISHED: Final = "unfinished"
"""The activity of a child run of which only the parent's journal is known."""
STATUS_BY_ACTIVITY: Final = {
    "failed": "failed",
    "waiting": "awaiting",
    "paused": "awaiting",
    "retrying": "in-progress",
    "cancelling": "in-progress",
    "running": "in-progress",
    "queued": "pending",
    "scheduled": "pending",
    UNFINISHED: "pending",
    "cancelled": "cancelled",
    "completed": "completed",
}
"""The status in whose style each activity is shown. The most urgent activity is first."""
ACTIVITY_BY_STATUS: Final = {"pending": "queued", "in-progress": "running", "awaiting": "waiting"}
"""The usual activity of an unfinished run. That of an ended run is its status."""


class Outline(NamedTuple):
    """What a parent needs to show a run. `title` is empty if the run has none of its own."""

    id: str
    workflow: str
    title: str
    status: str
    started_at: datetime | None
    is_cancelling: bool
    is_paused: bool
    is_retrying: bool
    is_scheduled: bool
    waits_for_step_limit: bool = False

    @property
    def has_ended(self) -> bool:
        """Whether its status is final."""
        return self.status not in ACTIVITY_BY_STATUS

    @property
    def activity(self) -> str:
        """The run's activity: a key of `STATUS_BY_ACTIVITY`.

        A ``queued`` run is waiting for a worker, or for a slot under its own limit or that of a step.
        """
        if self.has_ended:
            return self.status
        if self.is_cancelling:
            return "cancelling"
        if self.is_paused:
            return "paused"
        if self.is_scheduled:
            return "scheduled"
        if self.is_retrying and self.status != "awaiting":
            return "retrying"
        if self.waits_for_step_limit and self.status != "awaiting":
            return "queued"
        return ACTIVITY_BY_STATUS[self.status]


def count_activities(activities: Iterable[str]) -> dict[str, int]:
    """Return how often each activity occurs, the most urgent first."""
    counts = Counter(activities)
    return {activity: counts[activity] for activity in STATUS_BY_ACTIVITY if counts[activity]}
