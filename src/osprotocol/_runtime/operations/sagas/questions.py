"""The attention requests of a rollback. Each has a position of its own, and the answers ``retry`` and ``skip``."""

from __future__ import annotations

from typing import Any, Literal, NamedTuple

from osprotocol._lifecycle import commands as c
from osprotocol._lifecycle.edits import shown_digest
from osprotocol._lifecycle.saga_records import UNDO
from osprotocol._lifecycle.state import RequestState
from osprotocol._runtime.core.attempt import Attempt
from osprotocol._runtime.core.branches import Branch
from osprotocol._runtime.operations.matching import replay_outcome
from osprotocol._runtime.operations.request_wait import RequestWait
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
        "Answer 'retry' to check again: the rollback continues if it has ended by then. Or answer 'skip' to continue "
        "anyway; then what it does later is not undone, and the run cannot be retried."
    )
    return Question("running", name, position, prompt)


class UndoRequest(RequestWait):
    """A question at the next position of a rollback."""

    def __init__(self, attempt: Attempt, branch: Branch, question: Question) -> None:
        super().__init__(attempt, branch, branch.next_position())
        self._question = question

    async def ask(self) -> str:
        """Return the recorded answer, or wait for one."""
        attempt = self.attempt
        recorded = attempt.history.recorded.get(self.position)
        attempt.cursor.claim(self.position)
        if recorded is not None and recorded.completed is not None:
            replayed = await replay_outcome(attempt, self.branch, self.position, recorded.completed)
            return _action_in(replayed.value)
        await attempt.pass_boundary(self.branch, durable=False)
        return str(await self.outcome(is_opened=recorded is not None))

    def open(self, transaction: Transaction) -> Any:
        claim, question = self.attempt.claim, self._question
        payload = encode({"reason": UNDO, "problem": question.problem, "step": question.name, "key": question.position})
        key = transaction.next_request_key()
        digest = shown_digest(question.prompt, payload)
        command = c.OpenRequest(claim.epoch, key, "attention", self.position, question.prompt, payload, digest)
        return transaction.apply(claim.key, command)

    def on_decided(self, request: RequestState) -> None:
        action = _action_in(request.answer)
        entry = c.Entry("request.completed", self.position, "attention", value=encode({"action": action}))
        self.deliver(request, action, entry)


def _action_in(answer: str | None) -> str:
    value = decode(answer)
    return str(value["action"] if isinstance(value, dict) else value)
