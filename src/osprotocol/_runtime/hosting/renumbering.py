"""Lets an operation in `ctx.host` keep its record after a safe edit of its arguments.

A hosted position derives from the call's arguments, so even a harmless edit moves the call: a longer sleep, a reworded
question, or a new field with a default. Suppose that ``ctx.sleep(60)`` was recorded at ``2.17.1``, and has become
``ctx.sleep(90)``, which leads to ``2.48.1``:

1. The call finds no record at ``2.48.1``, and waits. The record at ``2.17.1`` stays *unclaimed*: no call has matched
   it.
2. Once no other call can claim the record, `core/accounting.py` has `renumber` called. That swaps the two positions,
   and journals a `PositionSwap` marker, from which `Swaps` repeats the swap in later passes.
3. `hosted.py` catches `Renumbered` and starts the call again at ``2.17.1``, where it is compared with the record like
   any other.

If no call fits, the run stops with a mismatch. A wrong swap would give a call the outcome of another, so ambiguous
cases are left to that mismatch too.
"""

from collections.abc import Iterable

from osprotocol._lifecycle.positions import group_of
from osprotocol._runtime.calls.compare import is_edit_of
from osprotocol._runtime.calls.describe import OperationCall
from osprotocol._runtime.core.attempt import Attempt
from osprotocol._runtime.replay.records import Recorded
from osprotocol._runtime.stored.markers import PositionSwap


class Renumbered(BaseException):
    """Raised in a hosted operation that has done nothing yet, to restart it at the position of its record."""


class Swaps:
    """The swapped positions of one `ctx.host`.

    A *derived* position is the one that a call's arguments lead to, and a *current* one is where the swaps have put it.

    Args:
        stored: the run's `PositionSwap` markers, each with its position.
        host: the position of the `ctx.host`.
    """

    def __init__(self, stored: list[tuple[str, PositionSwap]], host: str) -> None:
        self._current_by_derived: dict[str, str] = {}
        self._derived_by_current: dict[str, str] = {}
        # The number of swaps so far. Each marker stores its number, because the order of the swaps matters.
        self._count = 0
        # A marker is stored at one of its two positions, and names the other. `group_of` gives the enclosing host.
        host_swaps = ((swap.number, swap.other, position) for position, swap in stored if group_of(position) == host)
        for _, other, position in sorted(host_swaps):
            self._swap(other, position)

    def prefix_for(self, prefix: str) -> str:
        """Return the current prefix for a derived one: ``2.17.`` for ``2.48.`` in the module's example."""
        # A hosted operation is the first in its branch, so its position is the prefix followed by "1".
        derived = f"{prefix}1"
        return self._current_by_derived.get(derived, derived)[:-1]

    def add(self, attempt: Attempt, position: str, other: str) -> None:
        """Swap two positions, and record that in the journal for later passes."""
        attempt.journal.mark(other, PositionSwap(self._count, position))
        self._swap(position, other)

    def _swap(self, position: str, other: str) -> None:
        """Exchange two current positions, either of which may have been swapped before."""
        derived = self._derived_by_current.get(position, position)
        other_derived = self._derived_by_current.get(other, other)
        self._current_by_derived |= {derived: other, other_derived: position}
        self._derived_by_current |= {other: derived, position: other_derived}
        self._count += 1


def renumber(attempt: Attempt, swaps: Swaps, missing: Recorded) -> bool:
    """Give the unclaimed record `missing` to a waiting call in the same `ctx.host` that is an edit of it.

    Returns whether there was such a call. `is_edit_of` in `calls/compare.py` says which edits are safe.
    """
    # `new_calls` has the calls that found no record and now wait, by position.
    history, new_calls = attempt.history, attempt.matcher.new_calls
    host = group_of(missing.position)
    # `code` is a code version. If another worker still has the version that wrote the record, it can continue the run
    # without a swap.
    if missing.code in attempt.codes_elsewhere() - {attempt.claim.workflow.code}:
        return False
    call_by_branch = {
        branch: call for branch in attempt.scheduler.branches.values() if (call := new_calls.get(branch.position))
    }
    # The record is a request that has closed, but whose outcome the code has not received.
    is_answered = missing.completed is None and history.closing_outcome_of(missing) is not None
    if is_answered and any(call.kind in ("step", "child") for call in call_by_branch.values()):
        # The answer may have been meant to decide about that new step or child run.
        return False
    for branch, call in call_by_branch.items():
        if group_of(branch.position) == host and branch.wait is not None and is_edit_of(call, missing):
            if call.ignores_changes(missing) and _has_other_candidate(call_by_branch.values(), call, missing):
                # Several calls differ only in ignored arguments, so it is unknown which of them the record belongs to.
                continue
            swaps.add(attempt, branch.position, missing.position)
            del new_calls[branch.position]
            branch.move_to(missing.position)
            attempt.scheduler.throw(branch.wait, Renumbered())
            return True
    return False


def _has_other_candidate(calls: Iterable[OperationCall], call: OperationCall, missing: Recorded) -> bool:
    """Return whether a call with another digest than `call` could also be an edit of the `missing` record."""
    return any(other.digest != call.digest and is_edit_of(other, missing) for other in calls)
