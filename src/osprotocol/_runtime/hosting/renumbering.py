"""Lets a hosted operation keep its record after a safe edit, such as another duration, text or default field.

Its position derives from its arguments, so the edit moves it. Once no other call can claim the record, the two
positions are swapped, and a marker keeps that for later passes. The call is then checked like any other.
"""

from __future__ import annotations

from collections.abc import Iterable

from osprotocol._lifecycle.positions import group_of
from osprotocol._runtime.calls.compare import is_edit_of
from osprotocol._runtime.calls.describe import OperationCall
from osprotocol._runtime.core.attempt import Attempt
from osprotocol._runtime.replay.records import Recorded
from osprotocol._runtime.stored.markers import Swap


class Renumbered(BaseException):
    """Restarts a hosted operation, which has done nothing yet, at the position of its record."""


class Swaps:
    """The swapped positions of one `ctx.host`."""

    def __init__(self, stored: list[tuple[str, Swap]], host: str) -> None:
        self._current_by_derived: dict[str, str] = {}
        self._derived_by_current: dict[str, str] = {}
        self._count = 0
        own = ((swap.number, swap.other, position) for position, swap in stored if group_of(position) == host)
        for _, other, position in sorted(own):
            self._swap(other, position)

    def prefix_for(self, prefix: str) -> str:
        """Return the prefix of the operation whose arguments give it this one."""
        return self._current_by_derived.get(f"{prefix}1", f"{prefix}1")[:-1]

    def add(self, attempt: Attempt, one: str, other: str) -> None:
        """Swap two positions, for good."""
        attempt.journal.mark(other, Swap(self._count, one))
        self._swap(one, other)

    def _swap(self, one: str, other: str) -> None:
        first, second = (self._derived_by_current.get(at, at) for at in (one, other))
        self._current_by_derived |= {first: other, second: one}
        self._derived_by_current |= {other: first, one: second}
        self._count += 1


def renumber(attempt: Attempt, swaps: Swaps, missing: Recorded) -> bool:
    """Give an unclaimed record to the edited call in the same `ctx.host`. Return whether there is one."""
    history, new_calls, host = attempt.history, attempt.matcher.new_calls, group_of(missing.position)
    if missing.code in attempt.codes_elsewhere() - {attempt.claim.workflow.code}:
        return False
    calls = {one: call for one in attempt.scheduler.branches.values() if (call := new_calls.get(one.position))}
    is_answered = missing.completed is None and history.closed_as(missing) is not None
    if is_answered and any(call.kind in ("step", "child") for call in calls.values()):
        return False  # it may be what the answer was to decide
    for branch, call in calls.items():
        if group_of(branch.position) == host and branch.wait is not None and is_edit_of(call, missing):
            if call.ignores_changes(missing) and _have_other(calls.values(), call, missing):
                continue  # only what is ignored tells them apart
            swaps.add(attempt, branch.position, missing.position)
            del new_calls[branch.position]
            branch.move_to(missing.position)
            attempt.scheduler.throw(branch.wait, Renumbered())
            return True
    return False


def _have_other(calls: Iterable[OperationCall], call: OperationCall, missing: Recorded) -> bool:
    return any(one.digest != call.digest and is_edit_of(one, missing) for one in calls)
