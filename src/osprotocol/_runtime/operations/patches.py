"""`ctx.patched`: records at which positions a run has taken new code."""

from __future__ import annotations

from collections import defaultdict
from inspect import CO_ASYNC_GENERATOR, CO_COROUTINE
from types import CodeType
from typing import NoReturn, TypeAlias

from osprotocol._lifecycle import commands as c
from osprotocol._lifecycle.formats import SAFE_RECOVERY
from osprotocol._runtime.calls.compare import Difference
from osprotocol._runtime.core.attempt import Attempt
from osprotocol._runtime.core.branches import Branch
from osprotocol._runtime.core.cleanup import frames_of_branch
from osprotocol._runtime.replay import OLD_CODE, PATCH
from osprotocol._runtime.signals import Unwind

_Line: TypeAlias = tuple[CodeType, int]


class Patch:
    """The answers of `ctx.patched` for one name, in one pass through the code.

    The first line with the name answers anew each time, as in a loop. Other lines repeat what it has answered since
    they last asked: in their own branch, else in a branch around it, else in any.
    """

    def __init__(self, name: str) -> None:
        self._name = name
        self._first: _Line | None = None
        self._answers: defaultdict[str | None, list[bool]] = defaultdict(list)
        self._read: dict[tuple[_Line, str | None], int] = {}

    def answer(self, attempt: Attempt, branch: Branch) -> bool:
        """Return whether a branch takes the new code before its next operation.

        Raises:
            Unwind: the lines cannot agree, and the run was stopped.
        """
        replay, position, line = attempt.replay, f"{branch.prefix}{branch.count + 1}", _calling_line()
        is_recorded = (position, self._name) in replay.patches
        if replay.crashes and not is_recorded and attempt.crashes_at(position):
            attempt.out.require_format(SAFE_RECOVERY)
            attempt.journal.take_patch(position, OLD_CODE + self._name)
        is_old = (position, OLD_CODE + self._name) in replay.patches or replay.has_passed(position)
        answer = is_recorded or not is_old or self._name in attempt.assumed
        if not answer:
            replay.declined.setdefault(self._name, position)
        first, declined = self._first or line, (position, f"osprotocol declined {self._name}")
        if line[0] is first[0] and line[1] <= first[1]:
            self._first = line
            if answer and not (is_recorded or is_old) and self._may_have_passed_before_retry(attempt):
                attempt.journal.take_patch(*declined)
                answer = False
            for prefix in (branch.prefix, None):
                self._answers[prefix].append(answer)
        elif (earlier := self._unread(line, branch)) != {answer}:
            # The next iteration may have taken the patch at the position at which this line declined it.
            if is_recorded and declined not in replay.patches:
                return True  # as a release up to 0.2.0 has answered
            if True in earlier:
                self._stop(attempt, position, first, line)
            attempt.journal.take_patch(*declined)
            return False
        if answer and not is_recorded:
            replay.note_patch(position, self._name)
            attempt.journal.record(c.Entry(PATCH, position, self._name))
        return answer

    def _may_have_passed_before_retry(self, attempt: Attempt) -> bool:
        """Return whether code without this patch got beyond the failure, and completed calls that are still ahead."""
        replay = attempt.replay
        if self._name in replay.earlier_patches or not (attempt.journal.has_new_outcome or replay.is_past_retry):
            return False
        calls = (one for one in replay.reusable if one.kind in ("step", "child") and one.completed is not None)
        return any(one.code != attempt.claim.workflow.code for one in calls)

    def _unread(self, line: _Line, branch: Branch | None) -> set[bool]:
        """Return the answers that another line has to agree with."""
        while branch is not None and branch.prefix not in self._answers:
            branch = branch.parent
        prefix = None if branch is None else branch.prefix
        answers, read = self._answers[prefix], self._read.get((line, prefix), 0)
        self._read[line, prefix] = len(answers)
        return set(answers[read:] or answers[-1:])

    def _stop(self, attempt: Attempt, position: str, first: _Line, line: _Line) -> NoReturn:
        call = f"ctx.patched({self._name!r})"
        there, here = (f"{code.co_filename}:{number}" for code, number in (first, line))
        text = (
            f"At position {position}, {call} at {here} cannot agree with the one at {there}, because the run has taken "
            f"both the old and the new code. Keep the first answer in a variable, or give each change its own name"
        )
        attempt.stop_for_mismatch(Difference(position, "the old and the new code", call, text, {}))
        raise Unwind


def _calling_line() -> _Line:
    """Return the line of the coroutine that asks, directly or through a plain function."""
    frame = next(one for one in frames_of_branch() if one.f_code.co_flags & (CO_COROUTINE | CO_ASYNC_GENERATOR))
    return frame.f_code, frame.f_lineno
