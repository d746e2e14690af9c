"""Stops a node or tool that runs again after an answer, and no longer asks the question.

Its code is one step, so only two things show that it has passed its ``interrupt()``: it gets further than before in
calling tools and reading idempotency keys, or it ends.
"""

from __future__ import annotations

import re
from collections.abc import Callable
from typing import Any

from osprotocol._runtime.adapters import PastOperation
from osprotocol.agents._hosted import warn

_REFUSAL = re.compile(r"\b(no|false|reject\w*|den(y|ied)|declined?)\b", re.IGNORECASE)


class AnswerGuard:
    """Watches the executions of one visit.

    Attributes:
        unused: returns the newest answer, in a list, if the running execution has not used it.
    """

    def __init__(self) -> None:
        self._asking: PastOperation | None = None
        self._effects = 0
        self._effects_before: int | None = None
        self.unused: Callable[[], list[Any]] = list

    def note_effect(self) -> None:
        """Call this, in any thread, before what may be an effect."""
        self._effects += 1
        if self._effects_before is not None and self._effects > self._effects_before and self._is_skipping():
            self._stop("It was stopped before its next tool call or idempotency key. Restore the question")

    def dump(self, *, is_interrupted: bool) -> dict[str, Any]:
        """Return the fields for the record of an execution."""
        if is_interrupted:
            return {"effects_so_far": self._effects}
        return {"skipped": True} if self._is_skipping() else {}

    def load(self, fields: dict[str, Any], record: PastOperation | None) -> None:
        """Take in the outcome of an execution. It has a `record` if it was replayed, perhaps by other code."""
        if fields.get("skipped") and self._asking is not None and not self._asking.may_skip_answer:
            self._stop("It has run, so check its effects; nothing after it has. Cancel the run")
        self.unused = list  # it would keep the state of each execution in memory
        is_kept = record is not None and record.is_position_kept
        self._asking, self._effects, self._effects_before = record if is_kept else None, 0, fields.get("effects_so_far")

    def _is_skipping(self) -> bool:
        """Unchanged code may ask only until something is repaired, so there it takes a refusal to stop the run."""
        asking, answers = self._asking, self.unused()
        if asking is None or not answers or asking.may_skip_answer:
            return False
        if asking.is_from_other_code or _REFUSAL.search(repr(answers)):
            return True
        warn(f"{asking.name!r} ran again, and went on without the answer to its interrupt()", in_steps=True)
        return False

    def _stop(self, advice: str) -> None:
        asking = self._asking
        assert asking is not None
        text = (
            f"{asking.name!r} no longer calls the interrupt() that a person has answered. {advice}, "
            f"or answer 'accept' to continue without that answer."
        )
        asking.stop_for_skipped_answer("no interrupt()", text)
