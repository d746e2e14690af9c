"""Computes the rows of the Schedules page: which schedules need attention, and what *Run now* would do. Pure.

*Run now* triggers a schedule by hand. If an earlier run of the schedule is unfinished, the schedule's overlap policy
applies: ``skip`` rejects the trigger, and ``cancel`` cancels the earlier run.
"""

from collections.abc import Sequence
from dataclasses import dataclass

from osprotocol._engine.views.schedule_details import ScheduleDetails
from osprotocol.protocol.run import RunStatus
from osprotocol.protocol.schedule import ScheduleInfo


@dataclass(frozen=True, slots=True)
class ScheduleRow:
    """A schedule as the console shows it."""

    info: ScheduleInfo
    details: ScheduleDetails

    @property
    def trouble(self) -> str | None:
        """Why the schedule is not starting runs: ``overdue``, ``skipping`` or ``failing``; None if it is healthy."""
        if self.info.warning is None:
            return None
        if self.info.overdue_since is not None:
            return "overdue"
        return "skipping" if self.info.is_blocked else "failing"

    @property
    def has_failed(self) -> bool:
        """Whether the last run has failed, and nobody has retried it."""
        run = self.details.last_run
        return run is not None and run.status is RunStatus.FAILED and run.successor is None

    @property
    def blocking_run(self) -> str | None:
        """The id of the unfinished run that would cause a trigger to be rejected; None if there is none."""
        return self.details.overlapped_run if self.info.overlap == "skip" else None

    @property
    def replaced_run(self) -> str | None:
        """The id of the unfinished run that a trigger would cancel; None if there is none."""
        return self.details.overlapped_run if self.info.overlap == "cancel" else None

    @property
    def group(self) -> str:
        """The key in `TITLE_BY_GROUP` under which the list shows the schedule."""
        if self.info.paused_at is not None:
            return "paused"
        if self.trouble is not None:
            return "not-starting"
        return "failed" if self.has_failed else "on-time"


TITLE_BY_GROUP = {
    "not-starting": "Not starting runs",
    "failed": "Last run failed",
    "paused": "Paused",
    "on-time": "On time",
}
"""The groups of the list, the most urgent first."""


def grouped(rows: Sequence[ScheduleRow]) -> dict[str, list[ScheduleRow]]:
    """Return the rows of each group that has any, in the order of `TITLE_BY_GROUP`."""
    rows_by_group = {group: [row for row in rows if row.group == group] for group in TITLE_BY_GROUP}
    return {group: members for group, members in rows_by_group.items() if members}
