"""`RunSnapshot`, the public view of a run's state at one moment, and the wire models that it consists of.

`_lifecycle/snapshot.py` builds a snapshot from the stored `RunState`. Clients and the HTTP API return it.
"""

from typing import Any, Literal

from pydantic import Field

from osprotocol.protocol._wire import Instant, Wire
from osprotocol.protocol.budget import spent_text
from osprotocol.protocol.failures import reason_of
from osprotocol.protocol.run import RunStatus


class ExecutionProgress(Wire):
    """The progress that a run or step reported.

    Attributes:
        current: how much is done.
        total: how much there is to do; 0 if unknown.
        message: what is happening. While a run executes undos, ``rolling back its saga``.
    """

    current: int = 0
    total: int = 0
    message: str | None = None


class Waiting(Wire):
    """Something that a run is waiting for.

    Attributes:
        kind: what the run is waiting for. ``place`` is a slot under its limit, or under that of a step.
        since: when the wait began.
        who: names of the people who may act. Empty means everyone who may answer requests.
        until: the deadline, if any; for a paused limit, the end of the pause.
        request_id: the open request, if any.
        settled: for a pause: False while running steps are still finishing.
        prompt: the question, the reason for the pause, or a description of the wait for a slot.
        run_id: the child run that is waiting, or the run that holds the slot; None for this run.
        key: for a message: its key. Its name is the prompt.
        limit: the name of the limit, if steps wait for it. A run has one entry for each such limit.
        step: one of those steps: the one that is retrying, or else the one that has waited longest.
        reason: why it waits: all slots are in use (``concurrency``), the ``rate`` is used up, or a ``pause`` applies.
    """

    kind: Literal["approval", "input", "message", "paused", "attention", "place"]
    since: Instant
    who: tuple[str, ...] = ()
    until: Instant | None = None
    request_id: str | None = None
    settled: bool = True
    prompt: str | None = None
    run_id: str | None = None
    key: str | None = None
    limit: str | None = None
    step: str | None = None
    reason: Literal["concurrency", "rate", "pause"] | None = None


class ErrorInfo(Wire):
    """The error of a failed run or step.

    Attributes:
        type: the class name of the exception.
        message: the text of the exception.
        code: the stable code, for errors of osprotocol.
        details: more facts, for errors of osprotocol.
        traceback: the Python traceback; None in lists.
    """

    type: str
    message: str
    code: str | None = None
    details: dict[str, Any] = Field(default_factory=dict)
    traceback: str | None = None


class Retrying(Wire):
    """The last failed attempt of a run that keeps trying.

    Attributes:
        step: the step that failed; None if an attempt of the whole run did.
        failures: how often it has failed.
        error: the last error.
        since: when the failures began.
        next_at: when the next attempt is due. It is past while that attempt executes, or waits for a worker or a limit.
    """

    step: str | None = None
    failures: int
    error: ErrorInfo
    since: Instant
    next_at: Instant


class Origin(Wire):
    """The run that a retry or fork came from."""

    kind: Literal["retry", "fork"]
    run_id: str
    after_step: str | None = None


class Spending(Wire):
    """What a run and its child runs have spent, and may spend.

    Attributes:
        usd: US dollars spent.
        tokens: tokens spent.
        budget_usd: US dollars that they may spend, with what people added; None without such a budget.
        budget_tokens: the same for tokens.
    """

    usd: float = 0
    tokens: int = 0
    budget_usd: float | None = None
    budget_tokens: int | None = None

    def __str__(self) -> str:
        return spent_text(self.usd, self.tokens, self.budget_usd, self.budget_tokens)


def in_words(name: str) -> str:
    """Return a workflow's name as a title: ``renew_subscription`` becomes ``Renew subscription``."""
    words = name.replace("_", " ").strip()
    return words[:1].upper() + words[1:] or name


class RunSnapshot(Wire):
    """The state of a run at one moment.

    Attributes:
        title: what the run is about, from `@workflow(title=...)`; otherwise the name of its workflow in words.
        event: number of the last event that is included.
        start_at: the planned start, if the run has not started.
        attempt: number of the current attempt, from 1; 0 before the first.
        chapter_event: number of the event with which the current chapter began; 1 in the first chapter.
        cancelling: whether the run is being cancelled.
        origin: the run that it was retried or forked from.
        successor: id of the newest run that was retried or forked from it.
        queue: the queue that its start chose; None for the queue of its workflow.
        worker: name of the worker that executes it.
        timeout_at: when the attempt times out; None without a timeout or while its clock is stopped.
        timeout_left_ms: milliseconds until the timeout, while its clock is stopped.
        spending: what the run has spent and may spend; None if it has no budget and has spent nothing.
        stuck: why the run does not continue, for example because no running worker has its workflow.
        retrying: the last error and the next attempt, while the run or one of its steps retries.
        error: why the run failed, or why the cleanup of a cancelled run did not finish.
        damaged: a description of the damage if the stored record is damaged, else None.
        excerpt: in a list of runs, the beginning of its arguments in one line, without secrets.
    """

    id: str
    workflow: str
    # Pydantic passes the factory the fields that it has validated so far, so `workflow` must come first.
    title: str = Field(default_factory=lambda fields: in_words(fields.get("workflow", "")))
    version: str | None = None
    status: RunStatus
    progress: ExecutionProgress = Field(default_factory=ExecutionProgress)
    attempt: int = 0
    event: int = 0
    chapter_event: int = 1
    waiting_on: tuple[Waiting, ...] = ()
    cancelling: bool = False
    cancel_reason: str | None = None
    cancelled_by: str | None = None
    labels: dict[str, str] = Field(default_factory=dict)
    idempotency_key: str | None = None
    parent_id: str | None = None
    origin: Origin | None = None
    successor: str | None = None
    queue: str | None = None
    worker: str | None = None
    timeout_at: Instant | None = None
    timeout_left_ms: int | None = None
    spending: Spending | None = None
    stuck: str | None = None
    retrying: Retrying | None = None
    created_at: Instant
    start_at: Instant | None = None
    started_at: Instant | None = None
    updated_at: Instant
    ended_at: Instant | None = None
    error: ErrorInfo | None = None
    damaged: str | None = None
    excerpt: str | None = None

    def __eq__(self, other: object) -> bool:
        """Ignore the excerpt, so that a run in a list equals the same run read alone."""
        if not isinstance(other, RunSnapshot):
            return NotImplemented
        return type(self) is type(other) and vars(self) | {"excerpt": other.excerpt} == vars(other)

    @property
    def failure(self) -> str | None:
        """The id of the reason why the run failed, as in `client.failures()`; None if it did not fail."""
        if self.status is not RunStatus.FAILED or self.error is None:
            return None
        return reason_of(self.id, self.workflow, self.error.type, self.error.message).id
