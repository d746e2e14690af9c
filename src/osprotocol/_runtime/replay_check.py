"""Replays a run without any effect, to find out whether it would continue with changed code.

The entry is `check_replay`, for workers (`_engine/worker/mismatches.py`) and `osp check` (`_sqlite/replay_check.py`).
It runs one or more `ReplayTrial`s. Their base class `ReplayCheck` replays a journal once, and stops where the run would
do something new.

A *patch* is a name that the code passes to `ctx.patched` to choose between its old and new path. A run without the
record of a patch normally took the old path. But it took the new one if that code was first deployed without
`ctx.patched`. So each *trial* replays the run with another set of patches *assumed* to be true.

The code *claims* a record by making the call that it belongs to; this is unrelated to a worker's `Claim` on a run. A
*mismatch* between code and records is described by a `Difference`, whose `key` is its position. Its `edit` is set if it
looks like an edited call, for which a person could *accept* the old record.
"""

import asyncio
from collections.abc import Hashable
from typing import Any, NamedTuple

from osprotocol._foundation import limits
from osprotocol._lifecycle.positions import host_of
from osprotocol._lifecycle.state import Event, RunState
from osprotocol._runtime.calls.compare import Difference
from osprotocol._runtime.core.attempt import Attempt, Host
from osprotocol._runtime.core.branches import causes_of
from osprotocol._runtime.core.claim import Claim, StepRef
from osprotocol._runtime.core.write_buffer import Write, WriteBuffer
from osprotocol._runtime.operations.context import execute_workflow
from osprotocol._runtime.operations.requests.denials import ending_with
from osprotocol._runtime.replay.history import History
from osprotocol._runtime.replay.reader import JournalReader
from osprotocol._runtime.signals import ChapterEnded
from osprotocol.errors import ApprovalRejectedError
from osprotocol.workflow import Workflow

_MAX_TRIALS = 64
"""The maximum number of nonempty sets of patches that `check_replay` tries."""


class Distance(NamedTuple):
    """How badly code fits a journal. Distances are compared field by field, and the smaller fits better."""

    has_differences: bool  # code and records differ
    unclaimed: int  # how many records the code does not claim as they are


_PERFECT_FIT = Distance(has_differences=False, unclaimed=0)


class _Priority(NamedTuple):
    """The rank of a set of patches that is yet to be tried. The smallest is tried first."""

    distance: Distance  # of the trial that the set extends
    patches: int  # how many the set assumes


class _DiscardingBuffer(WriteBuffer):
    """A write buffer that discards everything."""

    def _put(self, operation: Write, *, critical: bool = True, is_seen: bool = True) -> None:
        pass


class _QuietClaim(Claim):
    """A claim that logs nothing."""

    def log(self, level: str, message: str, step: StepRef | None = None, fields: dict[str, Any] | None = None) -> None:
        pass

    def warn_once(self, message: str) -> None:
        pass


class ReplayCheck(Attempt):
    """An attempt that only replays: it writes nothing, logs nothing, and unwinds where it would do something new.

    Call `finish`, and then read the attributes. The methods from `pump` to `has_ended` override those of `Attempt`
    (`_runtime/core/attempt.py`), and the interpreter calls them. `eviction.leave(None)` ends the check: it unwinds the
    code without storing a command, which leads to `has_ended`.

    Attributes:
        differences: the mismatches between the code and the journal, in the order in which they were found.
        problem: why the run would not continue with this code; None if it would.
    """

    _write_buffer_class, _claim_class = _DiscardingBuffer, _QuietClaim

    def __init__(self, worker: Host, workflow: Workflow[..., Any], state: RunState, events: list[Event]) -> None:
        history = History()
        JournalReader(history, workflow._source_version_by_former).read(events)
        super().__init__(worker, workflow, state, history)
        # This hold is never released, so no new operation can start.
        self.barrier.hold("check")
        self.differences: list[Difference] = []
        self.problem: str | None = None
        self._ended = asyncio.Event()

    @property
    def difference(self) -> Difference | None:
        """The first mismatch, at which the run would stop; None if there is none."""
        return self.differences[0] if self.differences else None

    async def finish(self) -> None:
        """Replay the code to the end of the journal, and set `problem` if the run would not continue."""
        # Start the workflow's function with a copy of the worker's context variables, as a real attempt does.
        self.worker.variables.copy().run(self.start, execute_workflow(self))
        try:
            async with asyncio.timeout(limits.REHEARSAL_MS / 1_000):
                await self._ended.wait()
        except TimeoutError:
            behavior = f"awaited something that is not from its context for over {limits.REHEARSAL_MS} ms"
            # If records are left unclaimed, this notes a mismatch, which explains the problem better.
            if not self.stop_if_unclaimed(f"it {behavior}"):
                self.eviction.leave(None)
                self.problem = f"Its code {behavior}"
        if self.difference is not None:
            self.problem = self.difference.text

    def pump(self) -> None:
        """Deliver the next recorded outcome. Once all are delivered and every branch is waiting, end the check."""
        if self.pending_work.is_code_running or self.claim.is_over:
            return
        if not self.cursor.is_caught_up:
            self._replay_next()
        # `busy` counts the work in this process whose end the scheduler awaits.
        elif self.history.crashes and self.scheduler.busy:
            return  # Hosted code may still be on its way to a call that a crash interrupted, which must be checked too.
        elif all(branch.wait is not None for branch in self.scheduler.branches.values()):
            self.eviction.leave(None)

    def codes_elsewhere(self, *, for_input: bool = False) -> set[str]:
        """Return no versions of other workers, because a check is about this code alone."""
        return set()

    def may_have_late_patch(self) -> bool:
        """Return False, because a check must not start another check to confirm its patches."""
        return False

    def _stop_for(self, difference: Difference) -> None:
        """Note a mismatch and unwind the code, instead of asking a person."""
        self.differences.append(difference)
        self.eviction.leave(None)

    def has_ended(self, error: BaseException | None, result: Any) -> None:
        """Handle the end of the workflow's function, and wake `finish`. Unwound code has no ending to check."""
        if not self.claim.is_over:
            self.claim.move("end")
            self._check_ending(error)
        self._ended.set()

    def _check_ending(self, error: BaseException | None) -> None:
        """Check how the workflow's function has ended.

        Note a mismatch if it ended before it had replayed all records, or set `problem` if it failed in a new way.
        """
        # A misuse of the context, such as an unawaited operation, takes the place of the code's own ending.
        error = self.diagnostics.final_error(error)
        if isinstance(error, ChapterEnded):
            error = None  # it continues in the next chapter
        ending = "it returned" if error is None else ending_with(self, error)
        if self.scope.is_cancelled:
            return  # A cancelled run ends as cancelled, however its code ends.
        # Each of these two calls notes a mismatch if it returns True: the first for a record that is left unclaimed,
        # the second for a step that a crash may have interrupted here.
        if self.stop_if_unclaimed(ending):
            return
        if error and self.stop_before_failure():
            return
        # An error that a rejection or a recorded failure has caused is no problem, because such a run fails with the
        # old code as well.
        is_rejection = isinstance(error, ApprovalRejectedError)
        if error is not None and not is_rejection and not causes_of(error):
            self.problem = f"It would fail: {ending}"


class ReplayTrial(ReplayCheck):
    """A replay check that treats the `assumed` patches as true.

    It continues past mismatches that a person could accept, so that `distance` measures how well the whole journal
    fits.
    """

    def passes_over(self, difference: Difference) -> bool:
        """Return whether to continue past a mismatch: an accepted one, or an edited call outside `ctx.host`.

        The edited call is also added to `differences`.
        """
        if super().passes_over(difference):
            return True
        if difference.edit is None or host_of(difference.key):
            return False
        self.differences.append(difference)
        return True

    async def finish_with(self, assumed: frozenset[str]) -> ReplayTrial:
        """Replay the code with these patches assumed, and return this trial.

        A mismatch may look like an edited call, although the code makes the recorded call later on. Accepting the
        record for the other call would then be wrong, so that offer is removed from every mismatch with the same old
        and new name.
        """
        # `ctx.patched` reads this attribute of the attempt (`_runtime/operations/matching/patches.py`).
        self.assumed = assumed
        await self.finish()
        disproved_edits = {
            (difference.edit.old, difference.edit.new)
            for difference in self.differences
            if difference.edit and difference.key in self.matcher.wrongly_matched_positions
        }
        for index, difference in enumerate(self.differences):
            if difference.edit is not None and (difference.edit.old, difference.edit.new) in disproved_edits:
                self.differences[index] = difference._replace(accept=None, edit=None)
        return self

    @property
    def distance(self) -> Distance:
        """How badly the code fits the journal.

        It counts the mismatches, and the records that were left over, *replaced* (other code took the position of a
        started operation) or *loosely matched* (an ignored argument or a sleep's duration has changed).
        """
        unmatched_count = self.cursor.remaining + len(self.matcher.replaced)
        # A step that a crash may have interrupted is no evidence for or against a patch.
        difference_count = sum("interrupted" not in difference.values for difference in self.differences)
        return Distance(difference_count > 0, unmatched_count + difference_count + self.matcher.loose_match_count)


async def check_replay(worker: Host, workflow: Workflow[..., Any], state: RunState, events: list[Event]) -> ReplayTrial:
    """Return the trial that fits a journal best, preferring fewer assumed patches.

    This is a best-first search. It starts without patches, and extends each promising set by one of the patches that
    its trial found to be false. It ends at a perfect fit, when no set is left, or after `_MAX_TRIALS` sets.
    """
    best = latest = await ReplayTrial(worker, workflow, state, events).finish_with(frozenset())
    seen_outcomes: set[Hashable] = set()
    tried: set[frozenset[str]] = set()
    # The priority of a set of patches is the distance of the trial that it extends, and then its size.
    priority_by_untried: dict[frozenset[str], _Priority] = {}
    while best.distance != _PERFECT_FIT and len(tried) < _MAX_TRIALS:
        # A set is extended only if it has led to a new outcome, and fits no worse than the best so far.
        # `declined_patches` are those for which `ctx.patched` returned False, in order.
        outcome = _outcome_of(latest)
        if latest.distance <= best.distance and outcome not in seen_outcomes:
            # Among sets of equal priority, the first is tried first: the one with the patch that was declined last.
            for name in reversed(latest.cursor.declined_patches):
                extended = latest.assumed | {name}
                if extended not in tried:
                    priority_by_untried.setdefault(extended, _Priority(latest.distance, len(extended)))
        seen_outcomes.add(outcome)
        if not priority_by_untried:
            break
        assumed = min(priority_by_untried, key=priority_by_untried.__getitem__)
        tried.add(assumed)
        del priority_by_untried[assumed]
        latest = await ReplayTrial(worker, workflow, state, events).finish_with(assumed)
        if latest.distance < best.distance:
            best = latest
    return best


def _outcome_of(trial: ReplayTrial) -> Hashable:
    """Return a value that is equal for two trials if their different patches have had no visible effect."""
    differences = tuple((difference.text, difference.accept) for difference in trial.differences)
    return (trial.distance, differences, *trial.matcher.new_calls)
