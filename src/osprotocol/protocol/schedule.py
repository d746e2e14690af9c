"""The wire model for the state of a schedule, which starts runs at given times. Each such time is a *tick*."""

from typing import Any, Literal

from osprotocol.protocol._wire import Instant, Wire

Overlap = Literal["skip", "allow", "cancel"]
EVERY = "every "
"""The prefix of a rule that is an interval in seconds, such as ``every 90``, and not a cron expression."""
_UNITS = (("d", 86_400), ("h", 3_600), ("m", 60), ("s", 1))
"""The suffix of each unit and its length in seconds, largest first."""


class ScheduleInfo(Wire):
    """The state of a schedule.

    Attributes:
        workflow: the workflow that it starts.
        rule: a five-field cron expression, a name such as ``@daily``, or ``every N`` with a number of seconds.
        zone: the time zone of the rule.
        input: the input of the runs.
        overlap: what happens when the previous run has not ended: ``skip`` the new run, ``allow`` both, or ``cancel``
            the previous one.
        next_ticks: the next start times, at most five; empty while it is paused.
        last_run: id of the newest run.
        skipped: number of runs that were skipped because the previous run had not ended.
        skipped_for: id of the run that caused the last skip.
        skipped_in_a_row: number of consecutive runs that were skipped since the last one that started.
        missed: number of runs that did not start because no worker could start them.
        overdue_since: the oldest start time that passed more than five seconds ago and that no worker has handled.
        problem: why it starts no runs, as the rest of a sentence that begins with its name; None if nothing is wrong.
        is_blocked: whether it skipped two or more runs in a row, and the run `skipped_for` has still not ended.
        is_declared: whether it comes from ``schedule=`` in the decorator of its workflow.
        paused_at: when it was paused; None if it is not paused.
        paused_by: who paused it.
    """

    name: str
    workflow: str
    rule: str
    zone: str = "UTC"
    input: Any = None
    overlap: Overlap = "skip"
    next_ticks: tuple[Instant, ...] = ()
    last_run: str | None = None
    skipped: int = 0
    skipped_for: str | None = None
    skipped_in_a_row: int = 0
    missed: int = 0
    overdue_since: Instant | None = None
    problem: str | None = None
    is_blocked: bool = False
    is_declared: bool = False
    paused_at: Instant | None = None
    paused_by: str | None = None
    created_at: Instant

    @property
    def warning(self) -> str | None:
        """Why the schedule starts no runs, as the rest of a sentence that begins with its name; None if it does."""
        if self.is_blocked:
            return f"skipped {self.skipped_in_a_row:,} runs in a row, because run {self.skipped_for} has not ended"
        return self.problem

    @property
    def rule_text(self) -> str:
        """The rule for display. An interval is shown in its largest whole unit, such as ``every 90m``."""
        if not self.rule.startswith(EVERY):
            return self.rule
        seconds = int(self.rule.removeprefix(EVERY))
        return next(f"{EVERY}{seconds // size}{unit}" for unit, size in _UNITS if seconds % size == 0)
