"""`RunScope`, the outermost scope: it delivers the run's cancel, is halted, and owns the stragglers.

`scopes.py` says what each stop does. Once `RunState.cancel` is ``cancelling``, `update` makes the cancel due.
`Attempt.pump` then calls `hold_back_for_cleanup`, and if the code is in no cleanup or has finished it, `deliver`.

Operations add the work that outlasts a stop with `add_thread`, `add_child` and `add_hosted`. The operations that follow
it, its *successors*, join this scope in `Attempt.pass_boundary`.
"""

import asyncio
from collections.abc import Mapping
from contextlib import suppress
from functools import partial
from typing import Any, NoReturn, Protocol

from osprotocol._foundation.clock import US_PER_S
from osprotocol._introspection.cleanup import was_raised_in_cleanup
from osprotocol._legacy.stops import cancel_spared_cleanups
from osprotocol._lifecycle import commands as c
from osprotocol._lifecycle.holds import is_cancelled_by_timeout
from osprotocol._lifecycle.policy import cleanup_limit_us, parse_policy
from osprotocol._lifecycle.positions import group_of, host_of, next_position
from osprotocol._lifecycle.state import RunState
from osprotocol._runtime.core.branches import Branch, StopWait
from osprotocol._runtime.core.claim import StepRef
from osprotocol._runtime.core.journal import Journal
from osprotocol._runtime.core.scopes import Reason, Scope, State, Stop
from osprotocol._runtime.core.shield import Shield, interrupted_cleanup
from osprotocol._runtime.core.start_barrier import StartBarrier
from osprotocol._runtime.core.stragglers import Straggler, Stragglers
from osprotocol._runtime.core.waits import Wait
from osprotocol._runtime.failures import summary_of
from osprotocol._runtime.signals import BranchStopped, Unwind
from osprotocol._runtime.stored.events import CANCEL
from osprotocol._runtime.stored.markers import Cleanup, FinishingStep
from osprotocol._store.operations import Operation

BRANCH_STOPPED_MESSAGE = "another branch has finished first or failed"
"""The message of the `CancelledError` that a branch receives when its group is stopped."""
_PATIENCE_US = 10 * US_PER_S
_NO_STRAGGLERS = Stragglers()
"""Shared by the attempts that have never had one."""


class Draining(Protocol):
    """An operation that continues by itself, such as a child run, and is awaited even after its branch is stopped."""

    def withdraw(self) -> None:
        """End the operation, because its outcome is no longer needed."""


class RunScope(Scope):
    """The scope of an attempt. It `is_cancelled` once its code has the run's cancel, and `is_stopped` if halted.

    Attributes:
        cleanup_began_at: when a time limit for the cleanup last started over; 0 if it has not.
        stragglers: the work that was stopped and has not ended.
        draining: by position, the operations that the stop of a group does not interrupt.
        threads: for each step that executes in a thread, the future of its end. It is filled only if the run may be
            under a concurrency limit.
        unfinished_cleanup: why the run's cleanup is incomplete; None if nothing has gone wrong. A replay determines it
            again.
    """

    unfinished_cleanup: c.UnfinishedCleanup | None = None
    cleanup_began_at = 0
    _stored_step: str | None = None
    _has_code_ended = False

    def __init__(self, journal: Journal, barrier: StartBarrier) -> None:
        self._journal, self._claim = journal, journal.claim
        self._barrier, self._scheduler = barrier, barrier.scheduler
        self.stragglers = _NO_STRAGGLERS
        self.draining: dict[str, Draining] = {}
        self.threads: dict[asyncio.Future[Any], StepRef] = {}
        if journal.claim.state.cancel != "none":
            self.update()

    @property
    def patience_us(self) -> int:
        """How long to wait for stopped work, other than in a cleanup.

        After that, hosted code continues beside a thread that it has withdrawn, a race continues beside a losing child
        run that needs attention, and a rollback asks a person.
        """
        limit_us = cleanup_limit_us(self._claim.state)
        return _PATIENCE_US if limit_us is None else limit_us

    @property
    def is_cancel_held_back(self) -> bool:
        """Whether the cancel waits for a cleanup. This stays true if the code ends in that cleanup."""
        return self.state is State.CANCEL_HELD_BACK

    @property
    def is_cleaning_up(self) -> bool:
        """Whether the run is cancelled, and whatever its code begins now is cleanup."""
        return self.is_cancelled or self.is_cancel_held_back

    # ------------------------------------------------------------- the run's cancel

    def update(self) -> None:
        """Follow the run's stored state, which may have a new cancel."""
        if self._claim.state.cancel == "cancelling":
            self.move("cancel_due")
            self._update_holds()

    def halt(self, reason: Reason) -> None:
        """Let only the undos of sagas start anything for the rest of the attempt."""
        self.stop(Stop(reason))
        self._update_holds()

    def _update_holds(self) -> None:
        self._barrier.hold("cancel", self.state in (State.CANCEL_DUE, State.CANCEL_HELD_BACK))
        if self._barrier.shield is not None and not self.is_cancel_held_back:
            self._barrier.stop_holding_back_cancel()
        if self.is_stopped:
            self._barrier.halt()

    def on_verdict_committed(self, operation: Operation) -> None:
        """Continue after the worker's write of whether the user's ``before_cancel`` accepts the cancel has finished."""
        self._journal.eviction.set_verdict_pending("cancel", False)
        if operation.error is not None:
            self._claim.lose(operation.error)
        # A mismatch has stopped the attempt meanwhile, and kept the claim only for this verdict.
        elif "mismatch" in self._barrier.holds:
            self._claim.release()
        else:
            self._scheduler.pump()

    def hold_back_for_cleanup(self) -> bool:
        """Hold the pending cancel back if the code is in a cleanup that can finish, and return whether it is held."""
        shield = Shield(self._scheduler, self._journal.history, self.draining)
        if not shield.is_needed(is_holding=False):
            return False
        self.move("hold_back")
        self._barrier.hold_back_cancel(shield)
        return True

    def unshielded_steps(self) -> list[Branch]:
        """Return the branches whose steps have to stop even though the cancel is held back.

        These are the executing steps outside of any cleanup. Steps in a `ctx.host` are left to the hosted code.
        """
        shield = self._barrier.shield
        assert shield is not None
        executing = (branch for branch in self._scheduler.branches.values() if branch.step is not None)
        return [branch for branch in executing if not (shield.covers(branch) or host_of(branch.position))]

    def let_hosted_code_catch_up(self) -> bool:
        """Give the tasks of a `ctx.host` time to react to their last outcome, and return whether any need it.

        If the result is True, the attempt is pumped again after those tasks have run.
        """
        return any(branch.hosted.catches_up() for branch in self._scheduler.branches.values() if branch.hosted)

    def deliver(self, *, live: bool) -> bool:
        """Raise the run's cancel in the workflow's code, and return True.

        Return False instead if hosted code first has to react to an outcome. A `live` cancel is new, and is recorded in
        the journal; any other is being replayed.
        """
        if self.let_hosted_code_catch_up():
            return False
        # If the cancel is about to interrupt a cleanup after all, keep the reason for the run's outcome.
        if self.unfinished_cleanup is None and (problem := interrupted_cleanup(self._scheduler)) is not None:
            self.unfinished_cleanup = c.UnfinishedCleanup(problem)
        if self.is_cancel_held_back:
            self._store_wait(is_over=True)
        self.move("cancel")
        self._update_holds()
        if live:
            # `record` raises `Unwind` if the attempt is over.
            with suppress(Unwind):
                self._journal.record(c.Entry(CANCEL))
                self._journal.eviction.activate()
        if any(branch.hosted for branch in self._scheduler.branches.values()):
            # Deliver nothing for a few loop iterations, while the hosted tasks pass the cancel on to each other.
            self._barrier.let_hosted_tasks_settle()
        assert self._scheduler.root is not None
        self._scheduler.cancel_branch(self._scheduler.root)
        return True

    async def wait_for_stop(self, branch: Branch) -> NoReturn:
        """Suspend a branch whose step has ended on its stop signal, until the timeout or the cancel reaches it.

        The *stop signal* asks a running step to end early. It can precede the delivery of the cancel or the timeout.

        Raises:
            BranchStopped: the branch's group is stopped while the run's cancel is held back.
        """
        # With this marker, a replay executes the step again even though its group is stopped; see `groups.py`.
        is_awaited_in_replay = self._journal.history.markers.has(branch.position, FinishingStep())
        is_held_back = self.is_cancel_held_back
        if branch.is_stopped and is_held_back and not is_awaited_in_replay:
            raise BranchStopped  # A replay would not begin the step again either.
        # The cancel or the timeout is normally imminent. Behind a cleanup or undos it may take long, and the attempt
        # must be able to become idle meanwhile.
        may_take_long = is_held_back or self.is_stopped
        # A busy wait keeps the run from being parked.
        await self._scheduler.wait_on(branch, StopWait(), is_busy=not may_take_long)
        raise AssertionError("only an exception ends this wait")

    def lets_others_clean_up(self) -> bool:
        """Return whether a branch or task that ends after the run's cancel lets the others finish their cleanups."""
        return self.is_cancelled and cancel_spared_cleanups(self._journal.history)

    def note_error(self, error: BaseException) -> bool:
        """Note an error that has ended some code, and return whether it means that the run's cleanup has failed.

        The first such failure is stored in `unfinished_cleanup`.
        """
        if self._claim.state.cancel != "cancelling" or not isinstance(error, Exception):
            return False
        has_failed = self.is_cancelled or was_raised_in_cleanup(error)
        if has_failed and self.unfinished_cleanup is None:
            self.unfinished_cleanup = c.UnfinishedCleanup(f"it raised {summary_of(error)}", type(error).__name__)
        return has_failed

    # ------------------------------------------- stopped branches, and stragglers

    def set_draining(self, position: str, operation: Draining | None) -> None:
        """Register the `Draining` operation that a branch waits for at a position. None removes it."""
        if operation is None:
            self.draining.pop(position, None)
        else:
            self.draining[position] = operation

    def watch_thread(self, ended: asyncio.Future[Any], step: StepRef) -> None:
        """Track a step that executes in a thread until `ended` is done, because a timeout may have to wait for it."""
        self.threads[ended] = step
        ended.add_done_callback(self.threads.pop)

    def begin_cleanup(self, branch: Branch) -> None:
        """Note that a stopped branch gets its cancel now, and let it call operations again.

        A `Cleanup` marker in the journal tells a replay that the group's branches ran their cleanup.
        """
        branch.note_cancel_at(branch.position)
        # One marker is enough for a group. Its other branches record theirs in `Attempt.enter`, if they call another
        # operation.
        if branch.hosted is not None or not self._journal.history.markers.has_cleanup_in(group_of(branch.position)):
            self._journal.mark(branch.position, Cleanup())

    def cancel_foreign_await(self, branch: Branch) -> None:
        """Cancel a stopped branch that awaits something other than a context operation.

        It may be waiting for a queue, for example, that its stopped siblings will never fill.
        """
        if branch.may_clean_up:
            self.begin_cleanup(branch)
        elif self._journal.history.has_passed(next_position(branch.position)):
            return  # In an earlier pass, this await ended by itself and the branch continued.
        assert branch.task is not None
        branch.task.cancel(BRANCH_STOPPED_MESSAGE)

    def has_concurrency_limit(self) -> bool:
        """Return whether the run or one of its ancestors holds a slot that other runs may be waiting for."""
        state: RunState | None = self._claim.state
        with suppress(Unwind):  # If the read fails, the attempt is over and the result does not matter.
            while state is not None:
                # `line` is the queue of the run's limit. That limit may also be a mere rate, without `runs`.
                quota = None if state.line is None else parse_policy(state.policy).quota
                if quota is not None and quota.runs is not None:
                    return True
                load = self._claim.owner.store.loop_reader.load
                state = None if state.parent is None else self._journal.read(load, state.parent)
        return False

    def threads_keep_slot(self) -> bool:
        """Return whether the run has threads, which cannot be stopped, and a slot that it must keep until they end."""
        return bool(self.threads) and self.has_concurrency_limit()

    def add_thread(self, position: str, step_name: str, ended: asyncio.Future[Any]) -> None:
        """Add the thread of a stopped step as a straggler, until `ended` is done.

        Successors wait for as long as the thread takes if the run is cancelled or under a concurrency limit.
        """
        # Only this process can detect the end of the thread, so it counts as busy work, which keeps the run from being
        # parked. It produces no outcome. `track_work` returns the function that ends the count.
        on_end = self._scheduler.track_work(is_busy=True, for_outcome=False)
        straggler = Straggler(position, step_name, ended, keeps_slot=self.has_concurrency_limit(), on_end=on_end)
        if not straggler.keeps_slot and self._claim.state.cancel != "cancelling":
            clock, give_up = self._claim.owner.clock, partial(self._give_up, straggler)
            on_clock = clock.call_at(clock.now() + self.patience_us, give_up)
            # Also set a timer in real time, because a test's virtual clock stands still while the attempt is busy.
            in_real_time = self._scheduler.loop.call_later(self.patience_us / US_PER_S, give_up)
            ended.add_done_callback(lambda _: on_clock.cancel())
            ended.add_done_callback(lambda _: in_real_time.cancel())
        self._add(straggler)
        ended.add_done_callback(lambda _: self.remove(straggler))
        self._store_wait()

    def add_threads(self, step_by_thread: Mapping[asyncio.Future[Any], StepRef]) -> None:
        """Add those of these threads that are no stragglers yet."""
        known = {straggler.ended for straggler in self.stragglers.threads}
        for ended, (name, position) in step_by_thread.items():
            if ended not in known and not ended.done():
                self.add_thread(position, name, ended)

    def add_child(self, position: str) -> None:
        """Add a child run that was cancelled with this run as a straggler, unless it has already ended."""
        state = self._claim.state
        unfinished_children = state.children_moving + state.children_waiting
        has_ended = self._journal.history.has_child_ended
        if not unfinished_children or has_ended(position):
            return
        straggler = Straggler(position, is_child=True)
        self._add(straggler)
        # The handler is also called when the child's cleanup needs attention, so it checks that the child has ended.
        self._scheduler.listen(position, lambda _: self.remove(straggler) if has_ended(position) else None)

    def remove_ended_children(self) -> None:
        """Remove the child runs whose end no event reports, such as one that could not start, once none is left."""
        if not (self._claim.state.children_moving or self._claim.state.children_waiting):
            for child in [straggler for straggler in self.stragglers if straggler.is_child]:
                self.remove(child)

    def add_hosted(self, position: str) -> Straggler:
        """Add and return a straggler for an operation that hosted code has withdrawn. The caller must `remove` it."""
        straggler = Straggler(position)
        self._add(straggler)
        return straggler

    def _add(self, straggler: Straggler) -> None:
        if self.stragglers is _NO_STRAGGLERS:
            self.stragglers = Stragglers()
        self.stragglers.add(straggler)

    def remove(self, straggler: Straggler) -> None:
        """Remove a straggler, and let its successors begin. Removing it again does nothing."""
        if straggler not in self.stragglers or self._claim.is_over:
            return
        self.stragglers.remove(straggler)
        straggler.on_end()
        self._store_wait(is_over=bool(straggler.waits) and self.is_cleaning_up and not self.stragglers)
        for wait in straggler.waits:
            self._journal.eviction.activate()
            self._scheduler.resolve(wait)
        self._scheduler.pump()

    def _give_up(self, straggler: Straggler) -> None:
        """Stop waiting for a thread, unless the run has been cancelled meanwhile. Warn if a successor was waiting."""
        if self._claim.state.cancel == "cancelling":
            return
        if straggler in self.stragglers and straggler.waits and not self._claim.is_over:
            text = f"step {straggler.step} was stopped, but its thread has not ended within the cleanup time"
            advice = "allow more time with Cancel(graceful_timeout_ms=...)"
            self._claim.warn_once(f"{text}, so it may outlast its cleanup; {advice}")
        self.remove(straggler)

    def predecessor_of(self, branch: Branch) -> Straggler | None:
        """Return a straggler that a branch's current operation has to wait for; None if there is none."""
        # A rollback has its own wait for the work of its block, which may be on other workers.
        return None if branch.rolls_back else self.stragglers.predecessor_of(branch.position)

    def _awaited_before_end(self) -> Straggler | None:
        """Return a straggler whose successor is in another run: the next under a concurrency limit, or the parent."""
        if self.is_cleaning_up and self.stragglers and (self._is_awaited_by_parent() or self.has_concurrency_limit()):
            return next(iter(self.stragglers), None)
        return next((thread for thread in self.stragglers.threads if thread.keeps_slot), None)

    def _is_awaited_by_parent(self) -> bool:
        key = None if is_cancelled_by_timeout(self._claim.state) else self._claim.state.parent
        parent = None if key is None else self._journal.read(self._claim.owner.store.loop_reader.load, key)
        return parent is not None and not parent.is_final

    def on_parent_ended(self) -> None:
        """Let `join_before_end` check again what it has to wait for."""
        root = self._scheduler.root
        if self._has_code_ended and root is not None and root.wait is not None:
            self._journal.eviction.activate()
            self._scheduler.resolve(root.wait)

    async def join_before_end(self, root: Branch) -> None:
        """Wait for the stragglers that must not outlast the run, after the workflow's function has ended."""
        self._has_code_ended = True
        await self.join(self._scheduler, root)

    def next_wait(self, branch: Branch) -> Wait | None:
        """Return a wait for the next straggler before the branch's operation, or before the end of the run."""
        if self._has_code_ended:
            straggler = self._awaited_before_end()
        else:  # A blocked branch returns to the barrier, which comes first.
            straggler = None if self._barrier.is_blocked(branch) else self.predecessor_of(branch)
        if straggler is None:
            return None
        straggler.waits.append(wait := Wait())
        self._store_wait()
        return wait

    def pass_on(self, signal: BaseException, wait: Wait) -> None:
        """Interrupt the successor, which has not begun. Only the wait before the end outlasts the run's cancel."""
        if not (self._has_code_ended and self.is_cancelled) or self._claim.is_over:
            raise signal

    async def wait_for_threads_after_timeout(self) -> None:
        """Record the timeout of a run under a concurrency limit, and wait for the run's threads to end.

        The recorded timeout keeps the code from starting anything more. The run must not fail before its threads have
        ended, because that would free its slot while they are still executing.
        """
        if not self._claim.state.timed_out:
            self._journal.write_buffer.send(c.RecordTimeout(self._claim.epoch))
        self.add_threads(self.threads)
        root_task = None if self._scheduler.root is None else self._scheduler.root.task
        while self.threads and root_task is not None and not root_task.done():
            await asyncio.wait((*self.threads, root_task), return_when=asyncio.FIRST_COMPLETED)

    def _store_wait(self, *, is_over: bool = False) -> None:
        """Store the thread that the run waits for without a deadline. With `is_over`, a time limit starts over."""
        has_limit = cleanup_limit_us(self._claim.state) is not None
        is_unlimited = self.is_cleaning_up and not has_limit
        awaited = (one for one in self.stragglers.threads if one.keeps_slot or (is_unlimited and one.waits))
        step = next((straggler.step for straggler in awaited), None)
        if step != self._stored_step or (is_over and has_limit):
            self._stored_step, self.cleanup_began_at = step, self._claim.owner.clock.now()
            self._journal.write_buffer.send(c.Drain(self._claim.epoch, step))
