"""Replays a run without any effect, to find out what changed code would do. Workers and `osp check` share it.

A run without the record of a patch took the old code, unless the new code was first deployed without `ctx.patched`.
Rehearsing both ways shows which.
"""

from __future__ import annotations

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
from osprotocol._runtime.failures import summary_of
from osprotocol._runtime.operations.context import execute
from osprotocol._runtime.replay.history import History
from osprotocol._runtime.replay.reader import JournalReader
from osprotocol._runtime.signals import ChapterEnded
from osprotocol.errors import ApprovalRejectedError
from osprotocol.workflow import Workflow

_PASSES = 64
"""At most so many sets of patches are tried."""


class Distance(NamedTuple):
    """How badly code fits a journal. Distances are compared field by field, and the smaller fits better."""

    has_differences: bool  # code and records differ
    unclaimed: int  # how many records the code does not claim as they are


class _Priority(NamedTuple):
    """The rank of a set of patches that is yet to be tried. The smallest is tried first."""

    distance: Distance  # of the pass that suggested the set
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
    """An attempt that unwinds where it would do something new."""

    _buffer, _claim = _DiscardingBuffer, _QuietClaim

    def __init__(self, worker: Host, workflow: Workflow[..., Any], state: RunState, events: list[Event]) -> None:
        history = History()
        JournalReader(history, workflow._source_version_by_former).read(events)
        super().__init__(worker, workflow, state, history)
        self.barrier.hold("check")
        self.differences: list[Difference] = []
        self.problem: str | None = None
        self._ended = asyncio.Event()

    @property
    def difference(self) -> Difference | None:
        """Where the run would stop."""
        return self.differences[0] if self.differences else None

    async def finish(self) -> None:
        """Replay the code. Then `problem` says why the run would not continue, if it would not."""
        self.worker.variables.copy().run(self.start, execute(self))
        try:
            async with asyncio.timeout(limits.REHEARSAL_MS / 1_000):
                await self._ended.wait()
        except TimeoutError:
            how = f"awaited something that is not from its context for over {limits.REHEARSAL_MS} ms"
            if not self.stop_if_unclaimed(f"it {how}"):
                self.eviction.leave(None)
                self.problem = f"Its code {how}"
        if self.difference is not None:
            self.problem = self.difference.text

    def pump(self) -> None:
        """Deliver the next outcome. When all are delivered and every branch is suspended, the run has passed."""
        if self.pending_work.is_code_running or self.claim.is_over:
            return
        if not self.cursor.is_caught_up:
            self._replay_next()
        elif self.history.crashes and self.scheduler.busy:
            return  # hosted code is on its way to the call that may be in doubt
        elif all(branch.wait is not None for branch in self.scheduler.branches.values()):
            self.eviction.leave(None)

    def codes_elsewhere(self, *, for_input: bool = False) -> set[str]:
        """Return no versions: a check is about this code alone."""
        return set()

    def may_have_late_patch(self) -> bool:
        return False

    def _stop_for(self, difference: Difference) -> None:
        self.differences.append(difference)
        self.eviction.leave(None)

    def has_ended(self, error: BaseException | None, result: Any) -> None:
        if not self.claim.is_over:
            self.claim.move("end")
            self._judge(error)
        self._ended.set()

    def _judge(self, error: BaseException | None) -> None:
        error = self.diagnostics.verdict(error)
        if isinstance(error, ChapterEnded):
            error = None  # it continues in the next chapter
        how = "it returned" if error is None else f"it raised {summary_of(error)}"
        if self.cancellation.is_delivered or self.stop_if_unclaimed(how) or (error and self.stop_before_failure()):
            return
        is_cancel = isinstance(error, ApprovalRejectedError)
        if error is not None and not is_cancel and not causes_of(error):
            # Not for a failure in the journal: such a run fails with the old code as well.
            self.problem = f"It would fail: {how}"


class ReplayTrial(ReplayCheck):
    """A check that takes the `assumed` patches, and goes on wherever a person could accept a difference."""

    def passes_over(self, difference: Difference) -> bool:
        if super().passes_over(difference):
            return True
        if difference.edit is None or host_of(difference.key):
            return False
        self.differences.append(difference)
        return True

    async def finish_with(self, assumed: frozenset[str]) -> ReplayTrial:
        """Replay the code, and withdraw the offers to accept a record whose own call came later."""
        self.assumed = assumed
        await self.finish()
        edits = {one.edit[:2] for one in self.differences if one.edit and one.key in self.matcher.recalled}
        for index, one in enumerate(self.differences):
            if one.edit is not None and one.edit[:2] in edits:
                self.differences[index] = one._replace(accept=None, edit=None)
        return self

    @property
    def distance(self) -> Distance:
        """How badly the code fits the journal."""
        left = self.cursor.remaining + len(self.matcher.replaced)
        differences = sum("interrupted" not in one.values for one in self.differences)  # a crash proves no patch
        return Distance(differences > 0, left + differences + self.matcher.loose)


async def check_replay(worker: Host, workflow: Workflow[..., Any], state: RunState, events: list[Event]) -> ReplayTrial:
    """Return the rehearsal that fits a journal best, with the fewest assumed patches."""
    best = last = await ReplayTrial(worker, workflow, state, events).finish_with(frozenset())
    seen: set[Hashable] = set()
    tried: set[frozenset[str]] = set()
    untried: dict[frozenset[str], _Priority] = {}
    while any(best.distance) and len(tried) < _PASSES:
        # Only a patch that has changed something, and for no worse, is combined with others.
        outcome = last.distance, tuple((one.text, one.accept) for one in last.differences), *last.matcher.new_calls
        is_promising = last.distance <= best.distance and outcome not in seen
        seen.add(outcome)
        for assumed in (last.assumed | {name} for name in reversed(last.cursor.declined) if is_promising):
            if assumed not in tried:
                untried.setdefault(assumed, _Priority(last.distance, len(assumed)))
        if not untried:
            break
        tried.add(assumed := min(untried, key=untried.__getitem__))
        del untried[assumed]
        last = await ReplayTrial(worker, workflow, state, events).finish_with(assumed)
        best = min(best, last, key=lambda one: one.distance)
    return best
