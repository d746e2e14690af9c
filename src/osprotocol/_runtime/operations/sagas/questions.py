"""The attention requests with which a saga's rollback asks a person what to do when it cannot continue.

A *rollback* executes a saga's undos in a branch of its own. It asks when an undo has failed or run out of time, or when
work that the undos must wait for has not ended. The answer is ``retry`` or ``skip``. Each request takes the next
position in the rollback's branch, so its answer is replayed like any other outcome.

`Rollback` in `rollback.py` builds a `Question` with an ``about_...`` function, awaits `UndoRequest.ask`, and acts on
the answer.
"""

from collections.abc import Callable
from typing import Any, Literal, NamedTuple

from osprotocol._lifecycle import commands as c
from osprotocol._lifecycle.edits import shown_digest
from osprotocol._lifecycle.saga_records import UNDO
from osprotocol._lifecycle.state import RequestState
from osprotocol._runtime.core.attempt import Attempt
from osprotocol._runtime.core.branches import Branch
from osprotocol._runtime.operations.matching.recorded_calls import replay_outcome
from osprotocol._runtime.operations.requests.wait import RequestWait
from osprotocol._runtime.operations.sagas.unfinished import UnfinishedWork
from osprotocol._store.transaction import Transaction
from osprotocol._values.json import decode, encode

_MAX_ERROR_CHARACTERS = 500
"""How many characters of an undo's error a prompt shows."""
_SKIP_UNDO_HINT = "'skip' to continue without it; then its work stays, and the run cannot be retried."


class Question(NamedTuple):
    """The content of a rollback's attention request.

    Attributes:
        problem: ``failed`` if an undo has no retries left, ``overdue`` if the time limit has cut off an undo, and
            ``running`` if a step or child run has not ended.
        name: the name of that undo or step; ``ctx.run`` for a child run.
        position: the position of that undo, step or child run, and not of the request.
        prompt: the text that the person reads.
    """

    problem: Literal["failed", "overdue", "running"]
    name: str
    position: str
    prompt: str


def about_failed_undo(name: str, position: str, failure: dict[str, Any]) -> Question:
    """Return the question about an undo that has no retries left. `failure` is the record of its last error."""
    error = f"{failure['type']}: {failure['message']}"[:_MAX_ERROR_CHARACTERS]
    retry = "Answer 'retry' to run it again with the same idempotency key"
    return Question("failed", name, position, f"The undo {name!r} failed ({error}). {retry}, or {_SKIP_UNDO_HINT}")


def about_overdue_undo(name: str, position: str) -> Question:
    """Return the question about an undo that the run's own ``graceful_timeout_ms`` has cut off."""
    problem = f"The undo {name!r} did not finish within graceful_timeout_ms, so it may or may not have had its effect"
    retry = "Answer 'retry' to run it again with the same idempotency key and without that limit"
    return Question("overdue", name, position, f"{problem}. {retry}, or {_SKIP_UNDO_HINT}")


def about_unfinished_work(name: str, position: str, description: str) -> Question:
    """Return the question about a step or child run that is still running, and so may still have an effect."""
    prompt = (
        f"The rollback waits for {description}, which has not ended within the cleanup time. "
        "It continues by itself when that work ends or its worker is gone. Answer 'skip' to continue at once; then "
        "what that work does later is not undone, and the run cannot be retried."
    )
    return Question("running", name, position, prompt)


class UndoRequest(RequestWait):
    """An attention request of a rollback. Creating it takes the next position of the rollback's branch.

    `ask` awaits `outcome` of the base class (`requests/wait.py`). That calls `open` in a commit unless the request is
    already stored, suspends the branch on `_wait`, and calls `on_decided` once a person has answered.
    """

    def __init__(self, attempt: Attempt, branch: Branch, question: Question) -> None:
        super().__init__(attempt, branch, branch.next_position())
        self._question = question

    async def ask(self, unfinished_work: UnfinishedWork, is_resolved: Callable[[], bool]) -> str:
        """Return ``retry`` or ``skip``: the recorded answer, or else the answer that a person gives.

        Args:
            unfinished_work: calls `is_resolved` whenever all branches are suspended (`unfinished.py`).
            is_resolved: returns whether the problem has gone away by itself. The request is then withdrawn, and the
                answer is ``retry``.
        """
        attempt = self.attempt
        recorded = attempt.history.recorded.get(self.position)
        # Tell the replay that the code has reached this position. This is unrelated to the worker's claim on the run.
        attempt.cursor.claim(self.position)
        if recorded is not None and recorded.completed is not None:
            replayed = await replay_outcome(attempt, self.branch, self.position, recorded.completed)
            return _action_in(replayed.value)
        # Wait until the replay has caught up. Not `durable`: only an effect has to wait for earlier commits too.
        await attempt.pass_boundary(self.branch, durable=False)
        with unfinished_work.resolve_when(self._wait, lambda: self.is_waiting and is_resolved()):
            # A record without an outcome means that an earlier pass has opened the request.
            action: str | None = await self.outcome(is_opened=recorded is not None)
        # The action is None if `resolve_when` has ended the wait: the problem went away before anyone answered.
        return action or await self._withdraw()

    async def _withdraw(self) -> str:
        """Close the open request, then record and return ``retry`` as if a person had answered."""
        attempt = self.attempt
        await attempt.pass_boundary(self.branch, durable=False)
        attempt.claim.log("info", "the work that the rollback waited for has ended, so the rollback continues")
        attempt.write_buffer.send(c.Withdraw(attempt.claim.epoch, self.position))
        await attempt.journal.record_outcome(self.branch, self._answer_entry("retry"))
        return "retry"

    def _answer_entry(self, action: str) -> c.Entry:
        """Return the journal entry that records an answer."""
        return c.Entry("request.completed", self.position, "attention", value=encode({"action": action}))

    def open(self, transaction: Transaction) -> Any:
        """Store the request in the transaction, and return the command's `Decision`."""
        claim, question = self.attempt.claim, self._question
        # The reason `UNDO` marks the request as a rollback's. The stored field "key" has a position.
        payload = encode({"reason": UNDO, "problem": question.problem, "step": question.name, "key": question.position})
        request_key = transaction.next_request_key()
        digest = shown_digest(question.prompt, payload)
        command = c.OpenRequest(claim.epoch, request_key, "attention", self.position, question.prompt, payload, digest)
        # `claim.key` is the run's key.
        return transaction.apply(claim.key, command)

    def on_decided(self, request: RequestState) -> None:
        """Queue the person's answer for the branch in `ask`. The answer is journaled when the branch receives it."""
        action = _action_in(request.answer)
        self.deliver(request, action, self._answer_entry(action))


def _action_in(answer: str | None) -> str:
    """Return the action in the JSON of an answer, which is either a string or ``{"action": ...}``."""
    value = decode(answer)
    return str(value["action"] if isinstance(value, dict) else value)
