"""The wire models for the counts of runs and requests, in total and for each workflow.

A failed run *continues as another run* if it has been retried or forked.
"""

from pydantic import Field

from osprotocol.protocol._wire import Instant, Wire


class WorkflowStatistics(Wire):
    """Counts of the runs of one workflow.

    Attributes:
        runs: number of runs by status.
        continued: number of failed runs that continue as another run.
        median_ms: median time in milliseconds from start to end of the newest completed runs; None without such runs.
        median_wait_ms: median time in milliseconds until people answered the newest requests; None without requests.
    """

    workflow: str
    runs: dict[str, int] = Field(default_factory=dict)
    continued: int = 0
    median_ms: int | None = None
    median_wait_ms: int | None = None

    @property
    def failures(self) -> int:
        """The number of failed runs that do not continue as another run."""
        return self.runs.get("failed", 0) - self.continued


class Statistics(Wire):
    """Counts of all runs and requests at the time `at`, which can be a few seconds ago.

    Attributes:
        runs: number of runs by status.
        failed_last_day: number of runs that failed in the last 24 hours and do not continue as another run.
        open_requests: number of open requests.
        oldest_request_at: when the oldest open request was opened.
        expiring_within_hour: number of requests that expire within an hour.
        median_ms: median time in milliseconds from start to end of the newest completed runs; None without such runs.
        median_wait_ms: median time in milliseconds until people answered the newest requests; None without requests.
        workflows: the counts for each workflow.
    """

    at: Instant
    runs: dict[str, int]
    failed_last_day: int = 0
    open_requests: int = 0
    oldest_request_at: Instant | None = None
    expiring_within_hour: int = 0
    median_ms: int | None = None
    median_wait_ms: int | None = None
    workflows: tuple[WorkflowStatistics, ...] = ()
