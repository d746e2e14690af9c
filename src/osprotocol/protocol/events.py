"""The wire models for a run's history: events, log lines, streamed parts and step records.

The module also has the models for workflows, workers, the results of bulk operations and pages of lists. In the models
of the history, `key` is an operation's position in the run, such as ``3.2.1``.
"""

from collections.abc import Iterator
from typing import Annotated, Any, Final, Literal

from pydantic import Field, SkipValidation

from osprotocol.protocol._wire import Instant, Wire
from osprotocol.protocol.large import LargeValue
from osprotocol.protocol.run import RunStatus
from osprotocol.protocol.snapshot import ErrorInfo, ExecutionProgress

EventType = Literal[
    "run.started", "run.claimed", "run.progress", "run.status", "run.parked", "run.woken", "run.recovered",
    "run.waits-in-line", "run.placed", "run.paused", "run.pause-settled", "run.resumed", "run.timed-out",
    "run.retrying", "run.cancel-asked", "run.cancel-vetoed", "run.cancelling", "cancel.delivered", "run.mismatched",
    "run.near-limit", "run.completed", "run.failed", "run.cancelled", "run.retried", "run.forked", "run.offered",
    "run.successor-deleted", "runs.deleted", "run.continued", "request.carried", "request.reused", "run.limit-changed",
    "run.joined", "run.format-raised", "run.draining", "run.delay-skipped",
    "step.started", "step.postponed", "step.retrying", "step.completed", "step.failed", "step.spent", "steps.running",
    "step.queued", "step.woken", "attempt.late-result", "sleep.started", "sleep.completed", "value.recorded",
    "child.started", "child.moving", "child.waiting", "child.held", "child.spent", "child.ended", "child.completed",
    "request.opened", "request.changed", "request.voted", "request.delegated", "request.escalated", "request.closed",
    "request.reopened", "request.completed",
    "saga.started", "saga.undo-registered", "saga.completed", "saga.rolling-back", "saga.rolled-back",
    "saga.thread-abandoned", "saga.thread-ended",
    "record.accepted", "patch.taken", "callback.error", "state.published", "call.answered",
]  # fmt: skip
"""The types of events. A newer server may send others, so `Event.type` is not validated."""
STEPS_RUNNING: Final = "steps.running"
"""The type of the event in which a worker lists the steps that have been running for a while. A replay does not treat
it as an operation."""
STEPS_OVER = frozenset(
    ("run.claimed", "run.parked", "run.recovered", "run.retrying", "run.completed", "run.failed", "run.cancelled")
)
"""The types of events after which no step that was running is still running."""


class Event(Wire):
    """Something that happened to a run.

    Attributes:
        number: number of the event in the run, from 1, without gaps.
        cursor: position among the events of all runs.
        status: the new status of the run; None if it did not change.
        key: position in the code, for events of steps, sleeps, requests and child runs.
        large: set if `data` has a value over 64 KiB. Over 1 MiB, it has only a preview.
    """

    run_id: str
    number: int
    cursor: int
    type: Annotated[EventType, SkipValidation]
    at: Instant
    status: RunStatus | None = None
    key: str | None = None
    name: str | None = None
    data: Any = None
    large: LargeValue | None = None


class LogLine(Wire):
    """One line of a run's log.

    Attributes:
        number: an increasing number, for `read_logs(after=...)`.
        step: the step that wrote the line; None for workflow code.
        key: position of that step in the code.
    """

    number: int
    at: Instant
    level: str
    message: str
    attempt: int = 1
    step: str | None = None
    key: str | None = None
    fields: dict[str, Any] = Field(default_factory=dict)


class Part(Wire):
    """Data that a running step sent with `current_step().send`.

    Attributes:
        number: a number that increases within the run.
        step: the name of the step.
        key: position of the step in the code.
        attempt: the attempt of the step that sent it.
        data: what the step sent.
        missed: how many earlier parts of this attempt you missed. Only the newest ones are kept.
        ended: true, without data, when the attempt has ended. Drop its parts: the result of the step replaces them, or
            the step runs again.
    """

    number: int
    step: str
    key: str
    attempt: int
    data: Any = None
    missed: int = 0
    ended: bool = False


class StepRecord(Wire):
    """A step, sleep, request or child run of a run.

    Attributes:
        key: position in the code.
        kind: ``step``, ``sleep``, ``request``, ``child``, or ``undo`` for a step of a saga's rollback.
        title: the description from `@step(title=...)`, if any.
        status: ``running``, ``completed``, ``failed`` or ``interrupted``. An interrupted step runs again when the run
            continues.
        attempts: number of attempts so far. Each skipped undo has a ``failed`` record with 0, after all others.
        progress: the progress that a running step reported.
        arguments: the arguments of a failed step, with secrets redacted. Long values are truncated.
        large: set if the result is over 64 KiB. Over 1 MiB, `result` is only a preview.
        checkpoint: the stored checkpoint from which an unfinished step would continue, with secrets redacted. For the
            step of an agent, that of each tool call by its idempotency key. A list has at most the 100 newest.
    """

    key: str
    kind: str
    name: str
    title: str | None = None
    status: Literal["running", "completed", "failed", "interrupted"]
    attempts: int = 1
    started_at: Instant | None = None
    ended_at: Instant | None = None
    result: Any = None
    large: LargeValue | None = None
    error: ErrorInfo | None = None
    arguments: dict[str, Any] | None = None
    progress: ExecutionProgress | None = None
    checkpoint: Any = None


class WorkflowInfo(Wire):
    """A workflow, with its queue and the JSON Schemas of its input and output."""

    name: str
    version: str | None = None
    queue: str = "default"
    description: str | None = None
    input_schema: dict[str, Any] | None = None
    output_schema: dict[str, Any] = Field(default_factory=dict)


class WorkerInfo(Wire):
    """A worker: a process that executes runs.

    Attributes:
        queues: the queues of the workflows that it executes.
        workflows: the workflows whose runs it executes.
        child_workflows: the workflows that it executes only as child runs of those runs.
        abandoned_threads: number of threads still executing a step that timed out or was cancelled.
        blocked_since: when its event loop became blocked, if it has been blocked for too long.
        problem: why it executes nothing although it is alive, and what to do.
    """

    id: str
    name: str
    status: Literal["alive", "dead", "evicted", "stopped"]
    started_at: Instant
    seen_at: Instant
    runs: int = 0
    queues: tuple[str, ...] = ()
    workflows: tuple[str, ...] = ()
    child_workflows: tuple[str, ...] = ()
    abandoned_threads: int = 0
    blocked_since: Instant | None = None
    problem: str | None = None


CANCELLING = "cancelling; its cleanup is running or waiting for a worker"
"""The `BulkResult.message`, and the terminal's text, for a run whose cancel has begun but not finished."""


class BulkResult(Wire):
    """The result of a bulk operation for one run.

    Attributes:
        ok: whether the operation succeeded for this run.
        status: the status of the run afterward; None if the operation failed.
        code: the error code, if the operation failed.
        message: why the operation failed, or details of the result.
    """

    run_id: str
    ok: bool
    status: RunStatus | None = None
    code: str | None = None
    message: str | None = None


class Page[T](Wire):
    """One page of a list; you can loop over it. `next_cursor` fetches the next page, and is None on the last one."""

    items: tuple[T, ...]
    next_cursor: str | None = None

    # A pydantic model normally iterates over its fields, so this override has another type.
    def __iter__(self) -> Iterator[T]:  # type: ignore[override]
        return iter(self.items)

    def __len__(self) -> int:
        return len(self.items)

    def __getitem__(self, index: int) -> T:
        return self.items[index]
