"""Stops a node or tool that is executed again after an answer, but no longer asks the question.

LangGraph resumes an ``interrupt()`` by executing the node again from its start. If a deploy has removed the call in the
meantime, the node would ignore the person's answer, and might for example make a payment that was rejected.

The node is a single step, so only two signs show that it has passed the point where it asked: it has more *effects*
(calls of tools and reads of idempotency keys) than when it was interrupted, or it ends. The run then needs attention,
and a person decides whether it continues.
"""

import re
from collections.abc import Callable
from typing import Any

from osprotocol._runtime.adapters import PastOperation
from osprotocol.agents._hosted import warn

_REJECTION = re.compile(r"\b(no|false|reject\w*|den(y|ied)|declined?)\b", re.IGNORECASE)
"""Matches an answer that looks like a rejection, such as ``False`` or ``{"type": "reject"}``."""


class AnswerGuard:
    """Watches all executions of one node or tool for an ignored answer. Their `Visit` (`keys.py`) owns the guard.

    During an execution, `note_effect` is called before each effect, and `dump` at the end. `load` then gets the step's
    result, also on replay.

    Attributes:
        unused_answers: returns a list with the newest answer if the running execution has not used it, or else an empty
            list. The code that executes the step sets it.
        _asking_record: the journal's record of the previous execution, which asked the question. It is None, and
            nothing is checked, unless that execution was replayed.
        _effect_count: the number of effects in the running execution.
        _effect_count_at_interrupt: the number of effects before the previous execution's interrupt; None if it is
            unknown.
    """

    def __init__(self) -> None:
        self._asking_record: PastOperation | None = None
        self._effect_count = 0
        self._effect_count_at_interrupt: int | None = None
        # Calling `list` returns the empty list.
        self.unused_answers: Callable[[], list[Any]] = list

    def note_effect(self) -> None:
        """Count an effect before it happens, in any thread, and stop the run if the answer was skipped."""
        self._effect_count += 1
        if self._effect_count_at_interrupt is None:
            return
        has_passed_question = self._effect_count > self._effect_count_at_interrupt
        if has_passed_question and self._is_skipping():
            self._stop("It was stopped before its next tool call or idempotency key. Restore the question")

    def dump(self, *, is_interrupted: bool) -> dict[str, Any]:
        """Return the fields to store in the result of an execution, which `load` reads.

        They are ``effects_so_far`` after an interrupt, and ``skipped`` if the execution ended and ignored its answer.
        """
        if is_interrupted:
            return {"effects_so_far": self._effect_count}
        return {"skipped": True} if self._is_skipping() else {}

    def load(self, fields: dict[str, Any], record: PastOperation | None) -> None:
        """Read the result of an execution, and stop the run if it ended without using the answer.

        `record` is the execution's record in the journal if it was replayed, and None if it was just executed.
        """
        # `may_skip_answer` is True once a person has accepted that the answer is ignored.
        if fields.get("skipped") and self._asking_record is not None and not self._asking_record.may_skip_answer:
            self._stop("It has run, so check its effects; nothing after it has. Cancel the run")
        self.unused_answers = list  # The old function would keep the execution's state in memory.
        # Prepare for the next execution. A record does not count if a retry of the run has freed its position.
        is_kept = record is not None and record.is_position_kept
        self._asking_record = record if is_kept else None
        self._effect_count = 0
        self._effect_count_at_interrupt = fields.get("effects_so_far")

    def _is_skipping(self) -> bool:
        """Return whether the running execution has ignored an answer in a way that must stop the run.

        Unchanged code may rightly stop asking, for example once a missing file exists. So unless the code has changed,
        only an answer that looks like a rejection stops the run, and any other causes a warning.
        """
        asking = self._asking_record
        answers = self.unused_answers()
        if asking is None or not answers or asking.may_skip_answer:
            return False
        if asking.is_from_other_code or _REJECTION.search(repr(answers)):
            return True
        warn(f"{asking.name!r} ran again, and went on without the answer to its interrupt()", in_steps=True)
        return False

    def _stop(self, advice: str) -> None:
        """Stop the run until a person accepts the skipped answer, and raise `CancelledError`."""
        asking = self._asking_record
        assert asking is not None
        text = (
            f"{asking.name!r} no longer calls the interrupt() that a person has answered. {advice}, "
            f"or answer 'accept' to continue without that answer."
        )
        # The first argument tells people what the code does in place of asking.
        asking.stop_for_skipped_answer("no interrupt()", text)
