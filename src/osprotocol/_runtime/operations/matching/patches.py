"""`ctx.patched`: records at which positions a run has taken new code."""

from __future__ import annotations

from collections import defaultdict
from enum import Enum, auto
from typing import NoReturn

from osprotocol._introspection.stacks import SourceLine, calling_line
from osprotocol._lifecycle import commands as c
from osprotocol._lifecycle.formats import SAFE_RECOVERY
from osprotocol._runtime.calls.compare import Difference
from osprotocol._runtime.core.attempt import Attempt
from osprotocol._runtime.core.branches import Branch
from osprotocol._runtime.signals import Unwind
from osprotocol._runtime.stored.events import PATCH
from osprotocol._runtime.stored.markers import DeclinedPatch, OldCode


class _Evidence(Enum):
    """What the history says about a patch at one position."""

    NEW_CODE = auto()
    OLD_CODE = auto()
    NONE = auto()


class Patch:
    """The answers of `ctx.patched` for one name, in one pass through the code.

    The first line with the name answers anew each time, as in a loop. Other lines repeat what it has answered since
    they last asked: in their own branch, else in a branch around it, else in any.
    """

    def __init__(self, name: str) -> None:
        self._name = name
        self._first: SourceLine | None = None
        self._answers: defaultdict[str | None, list[bool]] = defaultdict(list)
        self._read: dict[tuple[SourceLine, str | None], int] = {}

    def answer(self, attempt: Attempt, branch: Branch) -> bool:
        """Return whether a branch takes the new code before its next operation.

        Raises:
            Unwind: the lines cannot agree, and the run was stopped.
        """
        position = f"{branch.prefix}{branch.count + 1}"
        line = calling_line()
        evidence = self._evidence_at(attempt, position)
        answer = evidence is not _Evidence.OLD_CODE or self._name in attempt.assumed
        if not answer:
            attempt.cursor.decline(self._name, position)
        if self._leads(line):
            if evidence is _Evidence.NONE and self._may_have_passed_before_retry(attempt):
                attempt.journal.mark(position, DeclinedPatch(self._name))
                answer = False
            self._remember(line, branch, answer)
        elif (earlier := self._unread(line, branch)) != {answer}:
            return self._follow_first_line(attempt, position, line, earlier)
        if answer and evidence is not _Evidence.NEW_CODE:
            attempt.history.note_patch(position, self._name)
            attempt.journal.record(c.Entry(PATCH, position, self._name))
        return answer

    def _evidence_at(self, attempt: Attempt, position: str) -> _Evidence:
        """Return which code the run has taken. Where a crashed worker may have begun the old code, record that."""
        history = attempt.history
        if (position, self._name) in history.patches:
            return _Evidence.NEW_CODE
        if history.crashes and attempt.crashes_at(position):
            attempt.write_buffer.require_format(SAFE_RECOVERY)
            attempt.journal.mark(position, OldCode(self._name))
        if history.markers.has(position, OldCode(self._name)) or history.has_passed(position):
            return _Evidence.OLD_CODE
        if attempt.sagas is not None and attempt.sagas.is_being_undone(position):
            return _Evidence.OLD_CODE  # which has left its block without a further record
        return _Evidence.NONE

    def _leads(self, line: SourceLine) -> bool:
        """Return whether a line is the first that has asked, or precedes it in the same function."""
        first = self._first or line
        return line.code is first.code and line.number <= first.number

    def _remember(self, line: SourceLine, branch: Branch, answer: bool) -> None:
        self._first = line
        for prefix in (branch.own_prefix, None):
            self._answers[prefix].append(answer)

    def _follow_first_line(self, attempt: Attempt, position: str, line: SourceLine, earlier: set[bool]) -> bool:
        """Answer for a later line, whose position alone would give another answer than the first line got."""
        declined = DeclinedPatch(self._name)
        # The next iteration may have taken the patch at the position at which this line declined it.
        is_recorded = (position, self._name) in attempt.history.patches
        if is_recorded and not attempt.history.markers.has(position, declined):
            return True  # as a release up to 0.2.0 has answered
        if True in earlier:
            self._stop(attempt, position, self._first or line, line)
        attempt.journal.mark(position, declined)
        return False

    def _may_have_passed_before_retry(self, attempt: Attempt) -> bool:
        """Return whether code without this patch got beyond the failure, and completed calls that are still ahead."""
        history = attempt.history
        if self._name in history.earlier_patches or not (
            attempt.journal.has_new_outcome or attempt.cursor.is_past_retry
        ):
            return False
        calls = (one for one in history.reusable if one.kind in ("step", "child") and one.completed is not None)
        return any(one.code != attempt.claim.workflow.code for one in calls)

    def _unread(self, line: SourceLine, branch: Branch | None) -> set[bool]:
        """Return the answers that another line has to agree with."""
        while branch is not None and branch.own_prefix not in self._answers:
            branch = branch.parent
        prefix = None if branch is None else branch.own_prefix
        answers, read = self._answers[prefix], self._read.get((line, prefix), 0)
        self._read[line, prefix] = len(answers)
        return set(answers[read:] or answers[-1:])

    def _stop(self, attempt: Attempt, position: str, first: SourceLine, line: SourceLine) -> NoReturn:
        call = f"ctx.patched({self._name!r})"
        there, here = first.location, line.location
        text = (
            f"At position {position}, {call} at {here} cannot agree with the one at {there}, because the run has taken "
            f"both the old and the new code. Keep the first answer in a variable, or give each change its own name"
        )
        attempt.stop_for_mismatch(Difference(position, "the old and the new code", call, text, {}))
        raise Unwind
