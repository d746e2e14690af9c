"""The attention requests of a rollback. Each has a position of its own, and the answers ``retry`` and ``skip``."""

from __future__ import annotations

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

_ERROR_CHARACTERS = 500
_SKIP_UNDO = "'skip' to continue without it; then its work stays, and the run cannot be retried."


class Question(NamedTuple):
    """What a person is asked, and about which step or child run."""

    problem: Literal["failed", "overdue", "running"]
    name: str
    position: str
    prompt: str


def after_failure(name: str, position: str, failure: dict[str, Any]) -> Question:
    """Ask about an undo that has no retries left."""
    error = f"{failure['type']}: {failure['message']}"[:_ERROR_CHARACTERS]
    retry = "Answer 'retry' to run it again with the same idempotency key"
    return Question("failed", name, position, f"The undo {name!r} failed ({error}). {retry}, or {_SKIP_UNDO}")


def after_time_limit(name: str, position: str) -> Question:
    """Ask about an undo that the program's own time for cleanup has cut off."""
    problem = f"The undo {name!r} did not finish within graceful_timeout_ms, so it may or may not have had its effect"
    retry = "Answer 'retry' to run it again with the same idempotency key and without that limit"
    return Question("overdue", name, position, f"{problem}. {retry}, or {_SKIP_UNDO}")


def about_unfinished(name: str, position: str, description: str) -> Question:
    """Ask about work that may still have an effect."""
    prompt = (
        f"The rollback waits for {description}, which has not ended within the cleanup time. "
        "It continues by itself when that work ends or its worker is gone. Answer 'skip' to continue at once; then "
        "what that work does later is not undone, and the run cannot be retried."
    )
    return Question("running", name, position, prompt)


class UndoRequest(RequestWait):
    """A question at the next position of a rollback."""

    def __init__(self, attempt: Attempt, branch: Branch, question: Question) -> None:
        super().__init__(attempt, branch, branch.next_position())
        self._question = question

    async def ask(self, work: UnfinishedWork, is_over: Callable[[], bool]) -> str:
        """Return the recorded answer, or wait for one. Once the problem `is_over`, the answer is ``retry``."""
        attempt = self.attempt
        recorded = attempt.history.recorded.get(self.position)
        attempt.cursor.claim(self.position)
        if recorded is not None and recorded.completed is not None:
            replayed = await replay_outcome(attempt, self.branch, self.position, recorded.completed)
            return _action_in(replayed.value)
        await attempt.pass_boundary(self.branch, durable=False)
        with work.resolving(self._wait, lambda: self.is_waiting and is_over()):
            action: str | None = await self.outcome(is_opened=recorded is not None)
        return action or await self._withdraw()

    async def _withdraw(self) -> str:
        """Close the request, and record the answer that a person would have given."""
        attempt = self.attempt
        await attempt.pass_boundary(self.branch, durable=False)
        attempt.claim.log("info", "the work that the rollback waited for has ended, so the rollback continues")
        attempt.write_buffer.send(c.Withdraw(attempt.claim.epoch, self.position))
        await attempt.journal.conclude(self.branch, self._entry("retry"))
        return "retry"

    def _entry(self, action: str) -> c.Entry:
        return c.Entry("request.completed", self.position, "attention", value=encode({"action": action}))

    def open(self, transaction: Transaction) -> Any:
        claim, question = self.attempt.claim, self._question
        payload = encode({"reason": UNDO, "problem": question.problem, "step": question.name, "key": question.position})
        key = transaction.next_request_key()
        digest = shown_digest(question.prompt, payload)
        command = c.OpenRequest(claim.epoch, key, "attention", self.position, question.prompt, payload, digest)
        return transaction.apply(claim.key, command)

    def on_decided(self, request: RequestState) -> None:
        action = _action_in(request.answer)
        self.deliver(request, action, self._entry(action))


def _action_in(answer: str | None) -> str:
    value = decode(answer)
    return str(value["action"] if isinstance(value, dict) else value)
