"""The wire models for the health of queues: how many runs of a workflow are waiting, retrying or stopped, and why.

There is one `QueueHealth` for each pair of a workflow and a queue. The console shows them, and the server's incident
rules read them. Runs are *unserved* if no running worker can execute them.
"""

from collections.abc import Iterable
from typing import Literal

from osprotocol.protocol._pauses import PauseInfo
from osprotocol.protocol._wire import Instant, Wire
from osprotocol.protocol.snapshot import Retrying

_BACKLOG_RUNS = 100
"""From this many waiting runs on, a queue has a backlog."""
_BACKLOG_MS = 30_000
"""A queue also has a backlog once a ready run has waited this long for a worker."""


class Retries(Wire):
    """The runs that are retrying.

    Attributes:
        since: the first failure among them.
        longest_ms: the longest time for which one has been failing, up to the start of a try that is due.
        next_at: when the first of them tries again.
        run_id: the run that failed last.
        last: its failure.
    """

    runs: int
    since: Instant
    longest_ms: int
    next_at: Instant
    run_id: str
    last: Retrying


class Stopped(Wire):
    """The runs that have stopped for attention, for example after a deploy.

    Attributes:
        since: when the first of them stopped.
        run_id: the run that stopped last.
        reason: why it did.
    """

    runs: int
    since: Instant
    run_id: str
    reason: str


class LimitedSteps(Wire):
    """The steps that wait for one limit for the same reason, under any of its keys.

    Attributes:
        limit: the name of the limit.
        reason: all its slots are in use (``concurrency``), its ``rate`` is used up, or a ``pause`` applies.
        steps: how many are in its queues. Of a large fan-out, only the next ones are.
        oldest_wait_ms: how long the oldest of them has waited.
        until: for a pause, when it ends; with several keys, when the last does.
    """

    limit: str
    reason: Literal["concurrency", "rate", "pause"]
    steps: int
    oldest_wait_ms: int
    until: Instant | None = None


class QueueHealth(Wire):
    """The runs of one workflow in one queue.

    Attributes:
        workflow: empty for a paused queue without any.
        ready: runs that wait only for a worker, including due timers and schedules, and those of a dead worker.
        oldest_wait_ms: how long the oldest of these has waited.
        limited: runs that wait for a slot under their limit, or under that of a step.
        oldest_limited_ms: how long the oldest of these has waited since its last change, or its step has.
        limited_steps: the limits that steps wait for, and why.
        executing: runs that a worker holds.
        pauses: of the workflow and of the queue. Their runs count as ready.
        workers: ids of the workers that take these runs.
        unserved: pending and in-progress runs that no running worker can execute.
        is_queue_unserved: the reason for that is the queue, and not an unknown workflow.
        completed_last_hour: runs that completed in the last hour.
        failed_last_hour: runs that failed in the last hour.
        median_ms: median time from start to end of the newest runs that completed in the last hour.
    """

    workflow: str
    queue: str
    ready: int = 0
    oldest_wait_ms: int = 0
    limited: int = 0
    oldest_limited_ms: int = 0
    limited_steps: tuple[LimitedSteps, ...] = ()
    executing: int = 0
    retrying: Retries | None = None
    stopped: Stopped | None = None
    pauses: tuple[PauseInfo, ...] = ()
    workers: tuple[str, ...] = ()
    unserved: int = 0
    is_queue_unserved: bool = False
    completed_last_hour: int = 0
    failed_last_hour: int = 0
    median_ms: int | None = None

    @property
    def has_backlog(self) -> bool:
        """Whether the workers are falling behind: many runs are ready, or the oldest has waited for a long time."""
        is_long = self.ready >= _BACKLOG_RUNS or self.oldest_wait_ms >= _BACKLOG_MS
        # Runs that wait because of a pause, or because no worker serves them, are a different problem.
        return is_long and self.ready > self.unserved and not self.pauses

    @property
    def has_limit_backlog(self) -> bool:
        """Whether many runs are waiting for a limit. A few waiting runs are normal, however long they wait."""
        return self.limited >= _BACKLOG_RUNS and not self.unserved and not self.pauses

    @property
    def troubled_runs(self) -> int:
        """The number of runs that the queue's largest problem affects; 0 if there is no problem."""
        failing_counts = (group.runs for group in (self.retrying, self.stopped) if group)
        # Multiplying by the flags counts waiting runs only if they amount to a backlog.
        return max(self.unserved, self.ready * self.has_backlog, self.limited * self.has_limit_backlog, *failing_counts)


def pauses_in(queues: Iterable[QueueHealth]) -> list[PauseInfo]:
    """Return the pauses that apply to any of the queues, without duplicates."""
    return list(dict.fromkeys(pause for queue in queues for pause in queue.pauses))
