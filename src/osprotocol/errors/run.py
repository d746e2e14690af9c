"""Errors about one run, or about one of its requests.

`code` names an error in JSON. Its message is `_text`, formatted with the error's attributes, unless the class has its
own `__str__`. `rest` follows a truncated message, and says where to find all of it. A constructor passes all its
arguments on in order, because the error is rebuilt from `args`. The first line of each class's docstring is the title
of its HTTP error response. `errors/root.py` explains `_addition`, and how to add an error.

Take care when you reword an error that workflow code can catch, such as `StepFailedError`. The code may pass the
message to a step, and a replay must then see the same text. `_wording` has the parts of messages that other code
parses, and `_consequences` the warnings about suggested remedies.
"""

from dataclasses import dataclass
from typing import Any

from osprotocol.errors import _consequences, _wording
from osprotocol.errors.root import OSProtocolError

_MAX_LISTED_ITEMS = 3
"""How many failed items the message of a `PartialFailureError` lists."""


class RunError(OSProtocolError):
    """An error about one run."""

    code = "run"
    http_status = 409

    def __init__(self, run_id: str, *facts: Any) -> None:
        # `facts` are the other arguments of a subclass. They belong in `args`, from which the error is rebuilt.
        super().__init__(run_id, *facts)
        self.run_id = run_id


class RunNotFoundError(RunError):
    """No run has that id."""

    code = "run-not-found"
    http_status = 404
    _text = "run {run_id!r} does not exist; 'osp list' lists all runs"


class ValueNotFoundError(RunError):
    """The run has no large value with that digest."""

    code = "value-not-found"
    http_status = 404
    _text = "run {run_id} has no large value {digest!r}; 'osp show {run_id}' shows what it has"

    def __init__(self, run_id: str, digest: str) -> None:
        super().__init__(run_id, digest)
        self.digest = digest


class UncommittedRunError(RunError):
    """The run was started in a database transaction that is not committed.

    Until Django's ``atomic()`` block commits, the handle has only ``id`` and ``status``. With ``when_full="join"``, the
    start may join another run, so read the ID after the commit.
    """

    code = "uncommitted-run"
    _text = "run {run_id}: its transaction is not committed, or was rolled back; commit it before you await the run"


class AmbiguousRunIdError(RunError):
    """The shortened id matches several runs."""

    code = "ambiguous-run-id"

    def __init__(self, run_id: str, matches: tuple[str, ...]) -> None:
        super().__init__(run_id, matches)
        self.matches = matches

    def __str__(self) -> str:
        return f"run id {self.run_id!r} matches several runs: {', '.join(self.matches)}; type more characters"


class InvalidTransitionError(RunError):
    """The status of the run does not allow the command.

    Attributes:
        command: what was attempted, as a verb such as ``delete``.
        status: the status or condition of the run that prevents the command.
        advice: an explanation that follows "because" in the message, in place of the status. May be empty.
    """

    code = "invalid-transition"

    def __init__(self, run_id: str, command: str, status: str, advice: str = "") -> None:
        super().__init__(run_id, command, status, advice)
        self.command, self.status, self.advice = command, status, advice

    def __str__(self) -> str:
        return f"run {self.run_id}: cannot {self.command} because {self.advice or f'it is {self.status}'}"


class AlreadyRetriedError(RunError):
    """The run already continues as another run, `successor`."""

    code = "already-retried"
    _text = (
        "run {run_id} already continues as run {successor}; if that run failed too, retry it instead. "
        "To retry run {run_id} anyway, use retry(again=True) or 'osp retry {run_id} --again'"
    )
    _addition = f"; {_consequences.RETRY_AGAIN}"

    def __init__(self, run_id: str, successor: str) -> None:
        super().__init__(run_id, successor)
        self.successor = successor


class IdempotencyConflictError(RunError):
    """The idempotency key was already used with another input.

    `problem` is set if the stored input no longer fits the workflow's types, and says why.
    """

    code = "idempotency-conflict"
    _addition = f" ({_consequences.ANOTHER_KEY})"

    def __init__(self, run_id: str, workflow: str, key: str, problem: str = "") -> None:
        super().__init__(run_id, workflow, key, problem)
        self.workflow, self.key, self.problem = workflow, key, problem

    def __str__(self) -> str:
        if self.problem:
            return (
                f"idempotency key {self.key!r} of workflow {self.workflow!r} was already used for run {self.run_id}, "
                f"whose input no longer fits the workflow ({self.problem}); use another key"
            )
        return (
            f"idempotency key {self.key!r} of workflow {self.workflow!r} was already used for run {self.run_id} "
            f"with another input; use the same input or another key"
        )


class RunFailedError(RunError):
    """The run failed. `error_type` and `message` describe the exception that its code raised."""

    code = "run-failed"
    rest = "the rest: osp logs {run_id}"

    def __init__(self, run_id: str, error_type: str, message: str, attempts: int = 1) -> None:
        super().__init__(run_id, error_type, message, attempts)
        self.error_type, self.message, self.attempts = error_type, message, attempts

    def __str__(self) -> str:
        tries = f" after {self.attempts} attempts" if self.attempts > 1 else ""
        message = _wording.without_run_suffix(self.message, self.run_id)  # A step's error names the run too.
        return f"run {self.run_id} failed{tries}: {self.error_type}: {message}"


class RunTimedOutError(RunFailedError):
    """The run failed because an attempt ran longer than its timeout."""

    code = "run-timed-out"

    def __init__(self, run_id: str, timeout_ms: int, attempts: int = 1) -> None:
        # Skip the constructor of `RunFailedError`, so that `args` matches this constructor.
        RunError.__init__(self, run_id, timeout_ms, attempts)
        self.timeout_ms, self.attempts = timeout_ms, attempts
        self.error_type, self.message = "RunTimedOutError", f"ran longer than {timeout_ms} ms"

    def __str__(self) -> str:
        return f"run {self.run_id} timed out: an attempt ran longer than {self.timeout_ms} ms"


class RunCancelledError(RunError):
    """The run was cancelled. Unlike `asyncio.CancelledError`, this error does not cancel the caller."""

    code = "run-cancelled"

    def __init__(self, run_id: str, reason: str | None = None, cancelled_by: str | None = None) -> None:
        super().__init__(run_id, reason, cancelled_by)
        self.reason, self.cancelled_by = reason, cancelled_by

    def __str__(self) -> str:
        by = f" by {self.cancelled_by}" if self.cancelled_by else ""
        return f"run {self.run_id} was cancelled{by}: {self.reason or 'no reason given'}"


class StepFailedError(RunError):
    """A step failed on every attempt. A replay raises the same error.

    Attributes:
        step: the name of the step.
        error_type: the class name of the last exception that the step raised.
        message: the text of that exception.
        attempts: how many times the step was tried.
        key: the position of the step in the run, such as ``3.2.1``.
    """

    code = "step-failed"
    rest = "the rest: osp logs {run_id}"

    def __init__(self, run_id: str, step: str, error_type: str, message: str, attempts: int, key: str = "") -> None:
        super().__init__(run_id, step, error_type, message, attempts, key)
        self.step, self.error_type, self.message, self.attempts, self.key = step, error_type, message, attempts, key

    def __str__(self) -> str:
        failure = _wording.format_step_failure(self.step, self.attempts, self.error_type, self.message)
        return failure + _wording.RUN_SUFFIX.format(run_id=self.run_id)


class StepTimedOutError(RunError, TimeoutError):
    """An attempt of a step ran longer than the step's `timeout`, or showed no progress within its `idle_timeout`."""

    code = "step-timed-out"
    _is_idle = False
    """Whether the limit that was exceeded is `idle_timeout`, and not `timeout`."""

    def __init__(self, run_id: str, step: str, timeout_ms: int) -> None:
        super().__init__(run_id, step, timeout_ms)
        # `TimeoutError` is an `OSError`, which takes a third argument for a file name.
        self.args = (run_id, step, timeout_ms)
        self.step, self.timeout_ms = step, timeout_ms

    @classmethod
    def _idle(cls, run_id: str, step: str, timeout_ms: int) -> StepTimedOutError:
        """Return the error for a step that has exceeded its `idle_timeout`."""
        error = cls(run_id, step, timeout_ms)
        error._is_idle = True
        return error

    def __str__(self) -> str:
        problem = "saved no checkpoint and reported no progress for" if self._is_idle else "ran longer than"
        return f"step {self.step!r} {problem} {self.timeout_ms} ms{_wording.RUN_SUFFIX.format_map(vars(self))}"


class StepCrashedError(RunError):
    """The process of a step with ``process=True`` died during an attempt, for example of a segmentation fault."""

    code = "step-crashed"
    _text = "the process of step {step!r} {reason}" + _wording.RUN_SUFFIX

    def __init__(self, run_id: str, step: str, reason: str) -> None:
        super().__init__(run_id, step, reason)
        self.step, self.reason = step, reason


class ChildFailedError(RunError):
    """A child run did not complete; `run_id` is the child's.

    Attributes:
        workflow: the name of the child's workflow.
        status: how the child ended: ``failed`` or ``cancelled``.
        error_type: the class name of the child's exception; empty if there was none.
        message: the text of that exception.
        key: the position in the parent run at which the child was called.
    """

    code = "child-failed"
    _cancel_reason: str | None = None
    """Why the child was cancelled, for the list of failed items of `ctx.map`; None if the record has no reason."""
    rest = "the rest: osp logs {run_id}"

    def __init__(
        self, run_id: str, workflow: str, status: str, error_type: str = "", message: str = "", key: str = ""
    ) -> None:
        super().__init__(run_id, workflow, status, error_type, message, key)
        self.workflow, self.status, self.error_type, self.message, self.key = (
            workflow, status, error_type, message, key
        )  # fmt: skip

    def __str__(self) -> str:
        cause = f": {self.error_type}: {self.message}" if self.error_type else ""
        ended = "was cancelled" if self.status == "cancelled" else self.status
        return _wording.format_child_failure(self.run_id, self.workflow, f"{ended}{cause}")


@dataclass(frozen=True, slots=True)
class FailedItem:
    """A failed item of `ctx.map`: its index from 0, its shortened text, and the error."""

    index: int
    item: str
    error: str


class PartialFailureError(RunError):
    """Some items of `ctx.map(..., finish=True)` failed. A retry of the run runs only these items again.

    `results` has one entry for each item, in order: its result, or its exception if it failed. `__cause__` contains
    the first exceptions.
    """

    code = "partial-failure"

    def __init__(self, run_id: str, total: int, failures: tuple[tuple[int, str, str], ...]) -> None:
        super().__init__(run_id, total, failures)
        self.total, self.failures = total, tuple(FailedItem(*failure) for failure in failures)
        # The results are not in `args`, so a rebuilt error does not have them.
        self.results: list[Any] = []

    def __str__(self) -> str:
        shown, others = self.failures[:_MAX_LISTED_ITEMS], self.failures[_MAX_LISTED_ITEMS:]
        listed = [f"[{failure.index}] {failure.item}: {failure.error}" for failure in shown]
        if others:
            listed.append(f"and {len(others)} more")
        run_suffix = _wording.RUN_SUFFIX.format(run_id=self.run_id)
        return f"{len(self.failures)} of {self.total} items failed{run_suffix}: {'; '.join(listed)}"


class InputExpiredError(RunError):
    """An input request expired without an answer."""

    code = "input-expired"
    _text = "run {run_id}: no answer to {prompt!r} within {timeout_ms} ms"

    def __init__(self, run_id: str, prompt: str, timeout_ms: int | None = None) -> None:
        super().__init__(run_id, prompt, timeout_ms)
        self.prompt, self.timeout_ms = prompt, timeout_ms


class CallError(RunError):
    """A call to a run got no reply.

    Attributes:
        outcome: ``rejected``, ``invalid`` for a value of the wrong type, ``timeout`` or ``ended``.
        reason: what the run said, or what happened.
        was_read: the run has received the call, and may act on it. If false, it never will: you can call again.
    """

    code = "call-failed"

    def __init__(self, run_id: str, name: str, outcome: str, reason: str, was_read: bool) -> None:
        super().__init__(run_id, name, outcome, reason, was_read)
        self.name, self.outcome, self.reason, self.was_read = name, outcome, reason, was_read

    def __str__(self) -> str:
        outcome_text = {"rejected": "was rejected", "invalid": "has an invalid value"}.get(self.outcome, "got no reply")
        read_text = "the run has read it" if self.was_read else "the run has not read it, and will not"
        return f"call {self.name!r} to run {self.run_id} {outcome_text} ({read_text}): {self.reason}"


class BudgetExceededError(RunError):
    """A step was not started, because the budget of `run_id` is spent and a person did not raise it.

    Attributes:
        step: the name of the step.
        spent: the spending and the budget in words, such as ``$5.02 of $5.00``.
    """

    code = "budget-exceeded"
    _text = "step {step!r} was not started, because run {run_id} has spent its budget: {spent}"

    def __init__(self, run_id: str, step: str, spent: str) -> None:
        super().__init__(run_id, step, spent)
        self.step, self.spent = step, spent


class ApprovalRejectedError(RunError):
    """A rejected or expired approval was required, tested or discarded. If not caught, it cancels the run."""

    code = "approval-rejected"

    def __init__(self, run_id: str, outcome: str, reason: str | None = None) -> None:
        super().__init__(run_id, outcome, reason)
        self.outcome, self.reason = outcome, reason

    def __str__(self) -> str:
        return f"run {self.run_id}: approval {self.outcome}: {self.reason or 'no reason given'}"


class CancelVetoedError(RunError):
    """`before_cancel` returned False, so the run was not cancelled."""

    code = "cancel-vetoed"
    _text = "run {run_id}: not cancelled, because its before_cancel returned False"


class FencedError(RunError):
    """This worker no longer owns the run, so its write was rejected."""

    code = "fenced"
    _text = "run {run_id}: write rejected, because another worker picked up the run or it ended"


class RequestError(RunError):
    """An error about one request of a run."""

    code = "request"

    def __init__(self, run_id: str, request_id: str, *facts: Any) -> None:
        super().__init__(run_id, request_id, *facts)
        self.request_id = request_id


class RequestNotFoundError(RequestError):
    """The request does not exist, or the run has no open request of that kind.

    Attributes:
        run_id: empty if the run is not known.
        request_id: empty if the caller asked for any open request of `kind`.
        kind: the kind that the caller asked for, such as ``approval``; ``request`` for any kind.
        other_kind: the actual kind, if the request exists but is not of `kind`; otherwise empty.
    """

    code = "request-not-found"
    http_status = 404

    def __init__(self, run_id: str, request_id: str, kind: str = "request", other_kind: str = "") -> None:
        super().__init__(run_id, request_id, kind, other_kind)
        self.kind, self.other_kind = kind, other_kind

    def __str__(self) -> str:
        if not self.run_id:
            return f"request {self.request_id!r} does not exist; 'osp inbox' lists the open requests"
        if self.other_kind:
            verb = {"approval": "approve or reject", "message": "send"}.get(self.other_kind, "respond")
            return f"request {self.request_id} is of kind {self.other_kind}, not {self.kind}; answer it with {verb}"
        if self.request_id:
            return (
                f"run {self.run_id} has no {self.kind} {self.request_id!r}; 'osp show {self.run_id}' lists its requests"
            )
        return f"run {self.run_id} has no open {self.kind}"


class AttachmentNotFoundError(RequestError):
    """The request has no file with that name or digest, or its payload has only the description of one."""

    code = "attachment-not-found"
    http_status = 404
    _text = "request {request_id} has no file {file!r}; 'osp show {request_id}' shows its payload"

    def __init__(self, run_id: str, request_id: str, file: str) -> None:
        super().__init__(run_id, request_id, file)
        self.file = file


class AmbiguousRequestError(RequestError):
    """The run has several open requests of that kind, and the call does not say which."""

    code = "ambiguous-request"

    def __init__(self, run_id: str, request_id: str, kind: str, open_ids: tuple[str, ...]) -> None:
        # `request_id` is empty, since the caller has named no request.
        super().__init__(run_id, request_id, kind, open_ids)
        self.kind, self.open_ids = kind, open_ids

    def __str__(self) -> str:
        candidates = f"{len(self.open_ids)} open requests of kind {self.kind}: {', '.join(self.open_ids)}"
        return f"run {self.run_id} has {candidates}; choose one with request_id"


class RequestClosedError(RequestError):
    """The request is already closed; `outcome` says how."""

    code = "request-closed"

    def __init__(self, run_id: str, request_id: str, outcome: str, closed_by: str | None = None) -> None:
        super().__init__(run_id, request_id, outcome, closed_by)
        self.outcome, self.closed_by = outcome, closed_by

    def __str__(self) -> str:
        by = f" by {self.closed_by}" if self.closed_by else ""
        return f"request {self.request_id}: already {self.outcome}{by}; this answer has no effect"


class StaleRequestError(RequestError):
    """The request changed after the person saw it.

    Attributes:
        seen: the version that the answer was for, as ``REVISION:DIGEST``. See `Request.seen`.
        current: the current version, in the same form.
    """

    code = "stale-request"
    _text = (
        "request {request_id}: changed from {seen} to {current} since you saw it; "
        "read it again, then answer with its new 'seen'"
    )

    def __init__(self, run_id: str, request_id: str, seen: str, current: str) -> None:
        super().__init__(run_id, request_id, seen, current)
        self.seen, self.current = seen, current


class NotAnApproverError(RequestError):
    """The person is not an approver of this request, or is excluded from it.

    Attributes:
        by: the name of the person.
        approvers: the people and groups who may answer.
        why: the reason, as the rest of a sentence that begins with the name. If empty, the message lists the approvers.
    """

    code = "not-an-approver"
    http_status = 403

    def __init__(self, run_id: str, request_id: str, by: str, approvers: tuple[str, ...], why: str = "") -> None:
        super().__init__(run_id, request_id, by, approvers, why)
        self.by, self.approvers, self.why = by, approvers, why

    def __str__(self) -> str:
        why = self.why or f"is not an approver; approvers are {', '.join(self.approvers)}"
        return f"request {self.request_id}: {self.by} {why}"


class ChannelNotAllowedError(RequestError):
    """The request does not allow votes through this channel. A person must vote in another way."""

    code = "channel-not-allowed"
    http_status = 403
    _text = "request {request_id}: votes over {channel} do not count; vote in the console or a terminal"

    def __init__(self, run_id: str, request_id: str, channel: str) -> None:
        super().__init__(run_id, request_id, channel)
        self.channel = channel


class VoteConflictError(RequestError):
    """The person already voted differently. A vote cannot be changed."""

    code = "vote-conflict"
    _text = "request {request_id}: {by} already voted {vote!r}; a vote cannot be changed"

    def __init__(self, run_id: str, request_id: str, by: str, vote: str) -> None:
        super().__init__(run_id, request_id, by, vote)
        self.by, self.vote = by, vote


class InvalidAnswerError(RequestError):
    """The answer does not fit the request's schema. The request stays open.

    Attributes:
        problems: (path, message) pairs, as in `InvalidValueError`.
    """

    code = "invalid-answer"
    http_status = 422

    def __init__(self, run_id: str, request_id: str, problems: tuple[tuple[str, str], ...]) -> None:
        super().__init__(run_id, request_id, problems)
        self.problems = problems

    def __str__(self) -> str:
        return f"request {self.request_id}: the answer is not valid: {_wording.format_problems(self.problems)}"
