"""`Cancellation`: delivers cancels, and waits for stopped work: threads, child runs and hosted operations.

The code gets its cancel or its timeout at once, as it does in a replay. Only the start of its next operation waits.
The exception is code that is already in a cleanup: then the cancel is held back, and the `StartBarrier` says so meanwhile.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from dataclasses import dataclass, field
from functools import cached_property, partial
from typing import Any, NoReturn, Protocol

from osprotocol._foundation.clock import US_PER_S
from osprotocol._introspection.cleanup import was_raised_in_cleanup
from osprotocol._lifecycle import commands as c
from osprotocol._lifecycle.formats import STABLE_REPLAY, STOPPED_WORK
from osprotocol._lifecycle.policy import parse_policy
from osprotocol._lifecycle.positions import after, group_of, groups_around, host_of, is_beside
from osprotocol._lifecycle.state import RunState
from osprotocol._runtime.core.branches import Branch, StopWait, Wait
from osprotocol._runtime.core.claim import StepRef
from osprotocol._runtime.core.cleanup_clock import CleanupClock
from osprotocol._runtime.core.journal import Journal
from osprotocol._runtime.core.outcome_queue import OutcomeQueue
from osprotocol._runtime.core.shield import Shield, interrupted_cleanup
from osprotocol._runtime.core.start_barrier import StartBarrier
from osprotocol._runtime.failures import summary_of
from osprotocol._runtime.signals import BranchStopped, Unwind
from osprotocol._runtime.stored.events import CANCEL
from osprotocol._runtime.stored.markers import Cleanup, FinishingStep
from osprotocol._store.transaction import Operation

STOPPED = "another branch has finished first or failed"


@dataclass(eq=False, slots=True)
class Straggler:
    """One operation that was stopped and has not ended.

    Attributes:
        what: the operation in words; for one that keeps a slot, the name of its step.
        until: when its successors begin anyway; None for never.
        keeps_slot: it is a thread of a run with a concurrency limit.
        read_until: returns `until` anew, which may be later by now.
    """

    position: str
    what: str
    until: int | None = None
    is_thread: bool = False
    keeps_slot: bool = False
    on_end: Callable[[], None] = lambda: None
    read_until: Callable[[], int] = lambda: 0
    waits: list[Wait] = field(default_factory=list)


class Draining(Protocol):
    """An operation that continues by itself, and is awaited even after its branch was stopped."""

    def withdraw(self) -> None:
        """End the operation, whose outcome is no longer needed."""


class Cancellation:
    """The cancel of a run, and the work that was stopped and has not ended.

    Attributes:
        is_delivered: the code has received the run's cancel, so whatever it does now is cleanup.
        draining: by position, the operations that a stop does not interrupt.
        threads: the calls that execute in threads, if the run may be under a concurrency limit.
        unfinished: why the run's cleanup is incomplete, if it is. A replay finds that out again.
    """

    unfinished: c.UnfinishedCleanup | None = None

    def __init__(self, journal: Journal, barrier: StartBarrier) -> None:
        self._journal, self._claim, self._barrier, self._scheduler = journal, journal.claim, barrier, barrier.scheduler
        self.is_delivered, self._awaited_until = False, 0
        self.stragglers: dict[Straggler, None] = {}
        self.draining: dict[str, Draining] = {}
        self.threads: dict[asyncio.Future[Any], StepRef] = {}
        if journal.claim.state.cancel != "none":
            self.update()

    @cached_property
    def clock(self) -> CleanupClock:
        """The time for the run's cleanup."""
        return CleanupClock(self._scheduler, self._journal.write_buffer)

    @property
    def is_cleaning_up(self) -> bool:
        """Whether the run is cancelled, and whatever its code begins now is cleanup."""
        return self.is_delivered or self._barrier.is_cancel_held_back

    def update(self) -> None:
        """Hold the attempt for as long as its code has yet to receive a cancel."""
        self._barrier.hold("cancel", self._claim.state.cancel == "cancelling" and not self.is_delivered)

    def judged(self, operation: Operation) -> None:
        """Continue after the verdict of `before_cancel` was committed."""
        self._journal.eviction.set_judging("cancel", False)
        if operation.error is not None:
            self._claim.lose(operation.error)
        elif "mismatch" in self._barrier.holds:
            self._claim.release()
        else:
            self._scheduler.pump()

    def hold_back_for_cleanup(self) -> bool:
        """Hold the pending cancel back if the code is in a cleanup that can finish. Return whether it is held back."""
        shield = Shield(self._scheduler, self._journal.history, self.clock, self.draining)
        if not shield.is_needed():
            return False
        self._barrier.hold_back_cancel(shield)
        self.clock.begin_shield()
        self._record_wait()
        for until in shield.retry_delays():
            self.clock.exclude_retry_delay(until)
        return True

    def exposed_steps(self) -> list[Branch]:
        """Return the branches whose steps stop although the cancel is held back. Hosted code stops its own."""
        shield = self._barrier.shield
        assert shield is not None
        executing = (branch for branch in self._scheduler.branches.values() if branch.step is not None)
        return [branch for branch in executing if not (shield.covers(branch) or host_of(branch.position))]

    def let_hosted_code_catch_up(self) -> bool:
        """Give the tasks of each `ctx.host` time to react to their last outcome. Return whether any need that time."""
        return any(branch.hosted.catches_up() for branch in self._scheduler.branches.values() if branch.hosted)

    def deliver(self, *, live: bool) -> bool:
        """Cancel the workflow's code. Return False instead if hosted code must first react to an outcome."""
        if self.let_hosted_code_catch_up():
            return False
        if self.unfinished is None and (problem := interrupted_cleanup(self._scheduler)) is not None:
            self.unfinished = c.UnfinishedCleanup(problem)
        if self._barrier.is_cancel_held_back:
            self._barrier.stop_holding_back_cancel()
            self.clock.end_shield()
            self._record_wait()  # the handlers get a period of their own
        self.is_delivered = True
        self.update()
        if live:
            with suppress(Unwind):
                self._journal.record(c.Entry(CANCEL))
                self._journal.eviction.activate()
        if any(branch.hosted for branch in self._scheduler.branches.values()):
            self._barrier.let_cancel_spread()
        assert self._scheduler.root is not None
        self._scheduler.cancel_branch(self._scheduler.root)
        return True

    async def wait_for_stop(self, branch: Branch) -> NoReturn:
        """Suspend a branch whose step was told to stop, until the timeout or the cancel reaches its code."""
        is_awaited_in_replay = self._journal.history.markers.has(branch.position, FinishingStep())
        is_held_back = self._barrier.is_cancel_held_back
        if branch.is_stopped and is_held_back and not is_awaited_in_replay:
            raise BranchStopped  # as in a replay, where the step does not begin again
        await self._scheduler.wait_on(branch, StopWait(), is_busy=not (is_held_back or self._barrier.is_halted))
        raise AssertionError("only an exception ends this wait")

    def lets_others_clean_up(self) -> bool:
        """Return whether a branch or task that ends after the run's cancel leaves the others to their own cleanups.

        Releases up to 0.4.0 stopped them. Ask only if that makes a difference: it keeps their workers from the run.
        """
        if not self.is_delivered or self._journal.history.cancel.format < STOPPED_WORK:
            return False
        self._journal.write_buffer.require_format(STOPPED_WORK)
        return True

    def note_error(self, error: BaseException) -> bool:
        """Note an error with which code ends, and return whether it means that the run's cleanup has failed."""
        if self._claim.state.cancel != "cancelling" or not isinstance(error, Exception):
            return False
        has_failed = self.is_delivered or was_raised_in_cleanup(error)
        if has_failed and self.unfinished is None:
            self.unfinished = c.UnfinishedCleanup(f"it raised {summary_of(error)}", type(error).__name__)
        return has_failed

    def set_draining(self, position: str, operation: Draining | None) -> None:
        """Note that a branch begins or stops waiting for such an operation."""
        if operation is None:
            self.draining.pop(position, None)
        else:
            self.draining[position] = operation

    def watch_thread(self, ended: asyncio.Future[Any], step: StepRef) -> None:
        """Note a call that executes in a thread, which a timeout may have to wait for."""
        self.threads[ended] = step
        ended.add_done_callback(self.threads.pop)

    def begin_cleanup(self, branch: Branch) -> None:
        """Note that a stopped branch gets its cancel now, and let it call operations again."""
        branch.note_cancel()
        # One patch does for a group. Its other branches record theirs if they use the context again.
        if branch.hosted is not None or not self._journal.history.markers.has_cleanup_in(group_of(branch.position)):
            self._journal.mark(branch.position, Cleanup())

    def cancel_foreign_await(self, branch: Branch) -> None:
        """Cancel a stopped branch that awaits something like a queue, which may never be filled now."""
        if branch.may_clean_up:
            self.begin_cleanup(branch)
        elif self._journal.history.has_passed(after(branch.position)):
            return  # the await has ended by itself before
        assert branch.task is not None
        branch.task.cancel(STOPPED)

    # ---------------------------------------------------------------- stopped work

    def has_concurrency_limit(self) -> bool:
        """Return whether the run, or a run above it, holds a slot that other runs may wait for."""
        state: RunState | None = self._claim.state
        with suppress(Unwind):  # the store has failed, so the run is no longer ours
            while state is not None:
                quota = None if state.line is None else parse_policy(state.policy).quota
                if quota is not None and quota.runs is not None:
                    return True
                load = self._claim.owner.store.loop_reader.load
                state = None if state.parent is None else self._journal.read(load, state.parent)
        return False

    def add_thread(self, position: str, step: str, ended: asyncio.Future[Any]) -> None:
        """Wait for the thread of a step: until it ends under a concurrency limit, and else for the cleanup time."""
        if self.has_concurrency_limit():
            straggler = Straggler(position, step, is_thread=True, keeps_slot=True)
        else:
            time_us = self.clock.period_us
            straggler = Straggler(position, f"step {step}", self._claim.owner.clock.now() + time_us, is_thread=True)
            # A virtual clock stands still while the attempt is busy.
            timer = self._scheduler.loop.call_later(time_us / US_PER_S, self._give_up, straggler)
            ended.add_done_callback(lambda _: timer.cancel())
        self.stragglers[straggler] = None
        straggler.on_end = self._scheduler.expect(is_busy=True, for_outcome=False)  # only this process can tell
        ended.add_done_callback(lambda _: self.remove(straggler))
        if straggler.keeps_slot:
            self._record_wait()

    def add_child(self, position: str, name: str, run_id: str) -> None:
        """Wait for a child run that was cancelled with its parent, for the cleanup time."""
        state = self._claim.state
        if state.children_moving + state.children_waiting == 0 or position in self._journal.history.answered:
            return
        since = self._journal.history.cancel.at or self._claim.owner.clock.now()
        straggler = Straggler(position, f"child run {name}", since + self.clock.period_us)
        straggler.read_until = partial(self._end_of_wait_for, run_id, since)
        self.stragglers[straggler] = None
        # It is also called when the child's cleanup is held.
        answered = self._journal.history.answered
        self._scheduler.listen(position, lambda _: self.remove(straggler) if position in answered else None)

    def _end_of_wait_for(self, run_id: str, since: int) -> int:
        child = self._journal.read(self._claim.owner.store.loop_reader.find, run_id)
        return 0 if child is None else self.clock.end_of_wait_for(child, since)

    def add_hosted(self, position: str) -> Straggler:
        """Wait for an operation that hosted code has withdrawn, until it is removed."""
        self.stragglers[straggler := Straggler(position, "a hosted operation")] = None
        return straggler

    def remove(self, straggler: Straggler) -> None:
        """Let the successors of a straggler begin."""
        if straggler not in self.stragglers or self._claim.is_over:
            return
        del self.stragglers[straggler]
        straggler.on_end()
        if straggler.keeps_slot or (straggler.waits and self.is_cleaning_up and not self.stragglers):
            self._record_wait()
        for wait in straggler.waits:
            self._journal.eviction.activate()
            self._scheduler.resolve(wait)
        self._scheduler.pump()

    def _give_up(self, straggler: Straggler) -> None:
        if straggler in self.stragglers and straggler.waits and not self._claim.is_over:
            text = f"{straggler.what} was stopped, but has not ended within the cleanup time"
            advice = "allow more time with Cancel(graceful_timeout_ms=...)"
            self._claim.warn_once(f"{text}, so it may outlast its cleanup; {advice}")
        self.remove(straggler)

    def _record_wait(self) -> None:
        step = next((one.what for one in self.stragglers if one.keeps_slot), None)
        until = max((one.until or 0 for one in self.stragglers), default=0)
        self.clock.restart(until, step)

    @contextmanager
    def cleanup_clock_stopped(self, *, is_alone: bool) -> Iterator[None]:
        """Keep the wait for a thread or process that other runs have from using up the time for a cleanup."""
        stops = self.is_cleaning_up and is_alone and not self.stragglers
        if stops:
            self.clock.stop()
        try:
            yield
        finally:
            if stops and not self._claim.is_over:
                self._record_wait()

    @contextmanager
    def waiting_for_limit(self, branch: Branch) -> Iterator[None]:
        """Note that a branch waits for the limit of its step, which may be a cleanup, or become one.

        A cleanup gets its whole time after the wait, even if the run's own steps have held the slots meanwhile.
        """
        has_turn = False
        try:
            with self._scheduler.waiting_for_limit(branch):
                yield
            has_turn = not self._barrier.is_blocked(branch)
        finally:
            if self.is_cleaning_up and (has_turn or self.clock.is_stopped) and not self._claim.is_over:
                self._record_wait()

    def rest(self) -> None:
        """Let an attempt rest in which nothing executes. Its cleanup has all the time that it waits for a limit."""
        queued_branches = self._scheduler.queued_for_limits
        if queued_branches and self.is_cleaning_up:
            is_cleanup_queued = not all(map(self._barrier.is_blocked, queued_branches))
            if is_cleanup_queued and not self.clock.is_stopped:
                self.clock.stop()
        self._journal.eviction.rest()

    def predecessor_of(self, branch: Branch) -> Straggler | None:
        """Return a straggler that the next operation of a branch has to wait for."""
        if branch.rolls_back:
            return None  # it waits for the work of its block, and never gives up by itself
        position, stragglers = branch.position, self.stragglers
        # The cleanup inside a straggler waits only for what is inside it too, or two would wait for each other.
        stopped = {one.position for one in stragglers} if "." in position else ()
        scope = next((f"{group}." for group in groups_around(position) if group in stopped), "")
        found = (one for one in stragglers if one.position.startswith(scope) and not is_beside(position, one.position))
        return next((one for one in found if one.is_thread or one.position != position), None)

    async def wait_for(self, branch: Branch, straggler: Straggler, outcome_queue: OutcomeQueue) -> None:
        """Suspend a branch until a straggler has ended, or its time is up."""
        wait, until = Wait(), straggler.until
        straggler.waits.append(wait)
        if until is not None:
            outcome_queue.add_timer(until, self._claim.state.paused_us, self._claim.seen + 1, branch, wait)
            if self.is_cleaning_up and until > self._awaited_until:
                self._awaited_until = max(one.until or 0 for one in self.stragglers)
                self._record_wait()
        await self._scheduler.wait_on(branch, wait)
        if straggler in self.stragglers and (later := straggler.read_until()) > self._claim.owner.clock.now():
            straggler.until = later  # the caller finds it again
        else:
            self._give_up(straggler)

    async def wait_before_end(self, root: Branch, outcome_queue: OutcomeQueue) -> None:
        """Wait for the stragglers whose successor is in another run: the next in line, or the parent's cleanup."""
        is_awaited = self.is_cleaning_up and (self._claim.state.parent is not None or self.has_concurrency_limit())
        while straggler := next((one for one in self.stragglers if one.keeps_slot or is_awaited), None):
            try:
                await self.wait_for(root, straggler, outcome_queue)
            except asyncio.CancelledError:
                if self._claim.is_over or not self.is_delivered:
                    raise

    async def outlast_threads(self) -> None:
        """Before a run under a concurrency limit times out, start nothing more, and wait for its threads."""
        self._journal.write_buffer.require_format(STABLE_REPLAY)
        self._journal.write_buffer.send(c.PassTimeout(self._claim.epoch))
        known = {one.position for one in self.stragglers}
        for ended, (name, position) in self.threads.items():
            if position not in known:
                self.add_thread(position, name, ended)
        root = None if self._scheduler.root is None else self._scheduler.root.task
        while self.threads and root is not None and not root.done():
            await asyncio.wait((*self.threads, root), return_when=asyncio.FIRST_COMPLETED)
