"""`ctx.host`: runs code, such as an agent framework, that creates its own tasks and uses the context in them.

Such tasks run in any order, so a replay cannot identify their operations by sequence. Instead, each operation gets a
branch of its own, whose number `numbering.py` derives from the call.
"""

from __future__ import annotations

import asyncio
import contextvars
import sys
from collections.abc import Callable, Coroutine
from contextlib import suppress
from contextvars import ContextVar
from typing import Any, NamedTuple, cast
from weakref import WeakSet

from osprotocol._foundation.clock import monotonic_s
from osprotocol._foundation.tasks import start_task
from osprotocol._introspection.call_sites import CallSite, location_of
from osprotocol._introspection.cleanup import is_in_cleanup
from osprotocol._introspection.foreign_awaits import awaits_other_tasks
from osprotocol._introspection.stacks import application_frames
from osprotocol._runtime.core.accounting import account_for_unread
from osprotocol._runtime.core.attempt import Attempt
from osprotocol._runtime.core.awaitables import discard
from osprotocol._runtime.core.branches import Branch, BranchGroup, Join, Wait, Withdrawn, hosted_code
from osprotocol._runtime.core.cancellation import Straggler
from osprotocol._runtime.core.groups import stop
from osprotocol._runtime.core.pools.running_steps import RunningStep
from osprotocol._runtime.core.start_barrier import QUIET_ROUNDS
from osprotocol._runtime.hosting.lineage import lineage, tracing_tasks
from osprotocol._runtime.hosting.numbering import Numbering, subject_of_next
from osprotocol._runtime.hosting.renumbering import Renumbered, Swaps, renumber
from osprotocol._runtime.replay.records import Recorded
from osprotocol._runtime.signals import BranchStopped, ChapterEnded, Unwind
from osprotocol._runtime.watchers import load_watchers
from osprotocol._store.rows import LogRow
from osprotocol._store.transaction import Transaction
from osprotocol._values.state.snapshots import Snapshot
from osprotocol.errors import ChildFailedError, EngineClosedError, StepFailedError, WrongTaskError
from osprotocol.workflow import running

_QUIET_S = 0.01
_REPLAY_TIMEOUT_S = 60.0
"""How long the code may do something else before it calls the operation that is next in the journal."""
_GRACE_S = 5.0
_SIGNALS = 3
_REJECTIONS = 64
_PAUSE_S = 0.1
_SKIPPED_CLEANUP = (
    "the code in ctx.host ended before one of its tasks, so the rest of that task's cleanup is skipped; check what it "
    "has left behind, and wait for all tasks: pass return_exceptions=True to asyncio.gather, then raise the errors "
    "that it returns"
)


hosting = cast("ContextVar[Hosted | None]", hosted_code)
operation_branches: ContextVar[list[Branch] | None] = ContextVar("osprotocol_operation_branches", default=None)
"""Collects the branches of the operations that are called in this context, except as the cleanup of a cancel."""


class IdleChecks(set["Hosted"]):
    """The hosted code of an attempt that has a pending check of whether it is idle."""


def recent_snapshots() -> dict[str, Snapshot]:
    """Return the `Hosted.snapshots` of the code that runs here. Other code keeps none."""
    hosted = hosting.get()
    return {} if hosted is None else hosted.snapshots


class _StopCause(NamedTuple):
    """Why a group has stopped the branch that waits for hosted code."""

    has_lost_race: bool
    chapter_end: ChapterEnded | None


class Hosted:
    """The code of one `ctx.host`, and the operations that it has called.

    Attributes:
        attempt: whose code called `ctx.host`.
        numbering: assigns positions to its operations.
        tasks: those of its code, outside of steps.
        may_continue: during a replay, its code may call another operation without getting an outcome first.
        snapshots: the newest one of each object that its steps share, by name.
    """

    def __init__(self, attempt: Attempt, branch: Branch) -> None:
        self.attempt, self.claim = attempt, attempt.claim
        self._branch = branch
        self._position = branch.next_position()
        self._task: asyncio.Task[Any] | None = None
        self._wait: Wait | None = None
        self.numbering = Numbering(attempt, self._position)
        self._swaps = Swaps(self.numbering.stored.swaps, self._position)
        self._withdrawn: dict[Branch, Straggler] = {}
        self._open: dict[Branch, BranchGroup] = {}
        self._unclaimed: set[asyncio.Future[Any]] = set()
        self.tasks: WeakSet[asyncio.Task[Any]] = WeakSet()
        self._callers: set[asyncio.Task[Any] | None] = set()
        self.may_continue = True
        self.is_over = False
        self._has_code_ended = self._has_skipped_cleanup = False
        self._activity_count, self._active_at = 0, 0.0
        self._end_activity: Callable[[], None] | None = None
        self._timer: asyncio.Handle | None = None
        self._awaits_replay = self._has_seen_cancel = False
        self._is_behind = True  # its tasks have yet to begin, or to react to an outcome
        self._chapter_end: ChapterEnded | None = None
        self._stop: _StopCause | None = None
        self._rejections = 0
        self._outer = hosting.get()
        self._exposed: set[asyncio.Future[None]] = set()
        self.snapshots: dict[str, Snapshot] = {}

    # ------------------------------------------------------------------ the code

    async def execute(self, coroutine: Coroutine[Any, Any, Any]) -> Any:
        """Run the code, and every operation that it started, to the end."""
        load_watchers(self.claim.warn_once)
        context = contextvars.copy_context()
        context.run(hosting.set, self)
        context.run(lineage.set, self.numbering.root)
        context.run(subject_of_next.set, None)
        self._task = task = start_task(coroutine, context=context)
        task.add_done_callback(self._wake)
        self.tasks.add(task)
        if self._outer is not None:
            self._outer.tasks.discard(task)
        self._branch.host(self)
        self.attempt.expect_end_of(self, self._position)
        self.note_activity()
        try:
            with tracing_tasks(self.attempt.worker.loop):
                if self._branch.is_stopped:
                    self.stop()
                signal = await self._ended(task)
        finally:
            self.is_over = True
            self.snapshots.clear()
            self._branch.host(None)
            if self.attempt.host_ends is not None:
                self.attempt.host_ends.remove(self)
            for outcome in self._unclaimed:
                outcome.cancel()
            self._mark_idle()
            self._disarm()
            if self.attempt.caller.generated_values is not None:
                self.attempt.caller.generated_values.join(self._position)
        if self._stop is not None or isinstance(signal, BranchStopped):
            raise BranchStopped from (None if task.cancelled() else task.exception())
        if signal is not None and not self._has_seen_cancel:  # the code had ended, so its caller gets the cancel
            raise signal from (None if task.cancelled() else task.exception())
        if self._chapter_end is not None and not task.cancelled() and isinstance(task.exception(), BaseExceptionGroup):
            raise self._chapter_end  # a task group has wrapped it
        return task.result()

    async def _ended(self, task: asyncio.Task[Any]) -> BaseException | None:
        """Wait until the code and its operations have ended. Return the signal that ended them, if any."""
        attempt, signal = self.attempt, None
        while True:
            is_finished = self._has_code_ended = task.done() and not self._waits_for_cleanup()
            if is_finished and not self._open:
                return signal
            if is_finished and (signal is not None or self._stop is not None or not self._exposed):
                self._withdraw_all()
            self._wait = Wait()
            try:
                await attempt.scheduler.wait_on(self._branch, self._wait)
            except Unwind:
                await self._leave(task)
                raise
            except (asyncio.CancelledError, BranchStopped) as raised:
                if isinstance(raised, asyncio.CancelledError) and attempt.cancellation.is_delivered:
                    self._cancel_withdrawn()
                signal = raised
                self._cancel(str(raised))

    def _waits_for_cleanup(self) -> bool:
        """Return whether the run's cancel is still unwinding a task. `asyncio.gather` raises after the first."""
        attempt = self.attempt
        if not (self._has_seen_cancel and attempt.cancellation.is_delivered):
            return False
        cancelled = (task for task in self.tasks if task.cancelling() and task not in attempt.scheduler.branches)
        unwinding = [task for task in cancelled if any(application_frames(task))]
        if not unwinding or not attempt.cancellation.lets_others_clean_up():
            return False
        for task in unwinding:
            task.remove_done_callback(self._on_unwound)
            task.add_done_callback(self._on_unwound)
        return True

    def _on_unwound(self, task: asyncio.Task[Any]) -> None:
        if not task.cancelled() and (error := task.exception()) is not None:
            self.attempt.cancellation.note_error(error)  # nothing awaits the task any more
        self._wake()

    def _report_skipped_cleanup(self) -> None:
        """Log it once per run. The line goes with the run's records, since a failed commit drops ordinary lines."""
        state = self.claim.state

        def write(transaction: Transaction) -> None:
            if not transaction.rows("log_with_message", state.key, _SKIPPED_CLEANUP):
                transaction.log(LogRow(state.key, transaction.now, "error", _SKIPPED_CLEANUP, state.attempt))

        is_new = self.attempt.cursor.is_caught_up and not self._has_skipped_cleanup
        if not is_new:
            return
        self._has_skipped_cleanup = True
        with suppress(EngineClosedError):  # the task may have outlived the client too
            self.attempt.write_buffer.transact(write)

    def _withdraw_all(self) -> None:
        if any(is_in_cleanup(application_frames(task)) for task in self._callers if task is not None):
            self._report_skipped_cleanup()
        for branch, group in list(self._open.items()):
            self._withdraw(branch, group)

    def _cancel_withdrawn(self) -> None:
        """No task passes the run's cancel on to withdrawn operations, and it may have closed what they wait for."""
        for branch in list(self._withdrawn):
            if branch.wait is not None and branch.step is None:
                self.attempt.scheduler.cancel_branch(branch)

    def stop(self) -> None:
        """Cancel the code, because a group has stopped its branch."""
        branch = self._branch
        if branch.may_clean_up:
            self._stop = _StopCause(branch.has_lost, branch.ended_chapter)
            self.attempt.cancellation.begin_cleanup(branch)
            self._cancel("its branch was stopped")
        elif self._wait is not None:
            self.attempt.scheduler.throw(self._wait, BranchStopped())

    def _cancel(self, reason: str) -> None:
        """Cancel the code once it has reacted to all outcomes, so that a replay cancels it at the same await."""

        def cancel() -> None:
            assert self._task is not None
            self._has_seen_cancel |= self._task.cancel(reason)
            self.note_activity()
            self.attempt.barrier.let_cancel_spread()

        if self.attempt.cancellation.is_delivered and self.attempt.history.cancel.at is None:
            cancel()  # its steps may be running
        else:
            self.attempt.barrier.let_cancel_spread(cancel)

    def catches_up(self) -> bool:
        """Return whether the code's tasks may not have reached their operations yet, and hold the attempt if so."""
        is_behind, self._is_behind = self._is_behind, False
        if is_behind:
            self.attempt.barrier.let_cancel_spread()
        return is_behind

    async def _leave(self, task: asyncio.Task[Any]) -> None:
        """Cancel the code and wait for it. Code that swallows every cancellation is left running."""
        for _ in range(_SIGNALS):
            if not task.done():
                task.cancel("the run no longer runs here")
                await asyncio.wait((task,), timeout=_GRACE_S)
        if not task.done():
            self.attempt.claim.log("warning", "code in ctx.host ignores its cancellation")
        elif not task.cancelled():
            task.exception()  # retrieve it, or asyncio logs it

    def _wake(self, _: object = None) -> None:
        wait = self._wait
        if wait is not None and not self.is_over:
            self.attempt.scheduler.resolve(wait)

    # ------------------------------------------------------------ its operations

    async def perform(self, call: CallSite, body: Callable[..., Coroutine[Any, Any, Any]], arguments: Any) -> Any:
        """Execute an operation for one of the code's tasks, in a branch of its own.

        Raises:
            CancelledError: the run no longer runs here.
            WrongTaskError: a step has called it.
        """
        attempt, is_request = self.attempt, call[0].startswith("ctx.wait_for")
        if self._rejections >= _REJECTIONS:
            # The code swallows its cancellation. Fewer handlers catch `Unwind`, and the pause lets other tasks run.
            discard(arguments)
            await asyncio.sleep(_PAUSE_S)
            raise Unwind
        try:
            if self._exposed and subject_of_next.get() is None and not isinstance(running.get(), RunningStep):
                await self.wait_for_exposed()  # the caller is not the framework, but the code that reads its stream
            self._check_caller(call)
            prefix, identical_call = self.numbering.prefix_of(call[0], arguments)
            prefix = self._swaps.prefix_for(prefix)
        except BaseException:
            discard(arguments)
            raise
        outcome: asyncio.Future[Any] = attempt.worker.loop.create_future()
        group = BranchGroup(f"{prefix}1", 1, stops=True, is_race=True)
        # The task is created here, so that a step sees the context variables of its caller.
        branch = attempt.spawn(self._execute_operation(call, body, arguments, outcome), prefix, self._branch, group)
        caller = self.numbering.caller
        carried = tuple(caller.unstored)
        branch.add_identical_calls(carried if identical_call is None else (*carried, identical_call))
        self._open[branch] = group
        attempt.cursor.claim(f"{prefix}1")
        self._callers.add(task := asyncio.current_task())
        branch.serve(task)
        _collect(branch, task)
        self.note_activity()
        try:
            value = await outcome
            for one in carried if call[0] == "ctx.step" else ():
                if one in caller.unstored:
                    caller.unstored.remove(one)
            return value
        except asyncio.CancelledError:
            if attempt.claim.is_over and task is not None and not task.cancelling():
                task.cancel()  # otherwise a framework mistakes it for an error of the code that it called
                await asyncio.sleep(0)
            elif branch not in self._open and is_request and not attempt.cancellation.is_delivered:
                with suppress(Unwind):
                    account_for_unread(attempt.journal, branch.position, attempt.stop_for_mismatch)
            raise
        finally:
            self._callers.discard(task)
            branch.serve(None)
            self._unclaimed.discard(outcome)
            if branch in self._open:
                self._withdraw(branch, group)
            self.note_activity()

    def expose(self, ended: asyncio.Future[None]) -> None:
        """Note that the code gets parts, such as tokens, of a step that has not `ended`.

        A replay has them only from the step's record, so the code's own next operation and its end wait for that step.
        """
        self._exposed.add(ended)
        ended.add_done_callback(self._exposed.discard)
        ended.add_done_callback(self._wake)
        if self._outer is not None:
            self._outer.expose(ended)

    async def wait_for_exposed(self) -> None:
        """Wait for the steps of which the code has seen parts."""
        if self._exposed:
            await asyncio.wait(self._exposed)

    async def _execute_operation(
        self,
        call: CallSite,
        body: Callable[..., Coroutine[Any, Any, Any]],
        arguments: Any,
        outcome: asyncio.Future[Any],
    ) -> None:
        attempt = self.attempt
        branch = attempt.scheduler.branch_here()
        assert branch is not None
        subject_of_next.set(None)
        try:
            try:
                attempt.enter(call)
            except BaseException:
                discard(arguments)
                raise
            while True:
                with suppress(Renumbered):
                    value = await body(attempt, branch, *arguments)
                    break
                self.note_activity()
            if not outcome.done():
                outcome.set_result(value)
                self._is_behind = True
        except (BranchStopped, Unwind, asyncio.CancelledError):
            outcome.cancel()
        except (Exception, ChapterEnded) as error:  # noqa: BLE001 - the user's code may raise anything
            if isinstance(error, ChapterEnded):
                self._chapter_end = error
            if outcome.done():
                pass
            elif isinstance(error, StepFailedError | ChildFailedError) and error.error_type == Withdrawn.__name__:
                self._unclaimed.add(outcome)  # its caller withdrew it in an earlier pass, and will do so again
            else:
                outcome.set_exception(error)
                self._is_behind = True
        finally:
            del self._open[branch]
            if branch in self._withdrawn:
                attempt.cancellation.remove(self._withdrawn.pop(branch))
            self.note_activity()
            self._wake()

    def _withdraw(self, branch: Branch, group: BranchGroup) -> None:
        """Stop an operation that is no longer awaited. It is signalled only once: its cleanup may take a while."""
        attempt = self.attempt
        if attempt.claim.is_over or branch in self._withdrawn or branch not in self._open:
            return
        if attempt.cancellation.is_delivered and not branch.is_suspended:
            attempt.worker.loop.call_soon(self._withdraw, branch, group)  # a cancel is raised where it waits next
            return
        self._withdrawn[branch] = attempt.cancellation.add_hosted(f"{branch.prefix}1")
        if attempt.cancellation.is_delivered:
            attempt.scheduler.cancel_branch(branch)
        elif self._chapter_end is not None or self._stop is not None:
            # Running steps finish first. At the end of a chapter, open requests carry over to the next one.
            cause = self._stop or _StopCause(has_lost_race=False, chapter_end=self._chapter_end)
            group.inherit_cause(cause.has_lost_race, cause.chapter_end)
            stop(attempt, group)
        elif branch.step is not None and not branch.is_stopped:
            branch.withdraw_step()
        else:
            stop(attempt, group, None if type(branch.wait) is Join else branch)

    def branch_for(self, call: CallSite, *arguments: Any) -> Branch:
        """Return a branch that supplies the position of an operation that returns its result immediately."""
        self._check_caller(call)
        return Branch(self.numbering.prefix_of_value(call[0], arguments), self._branch, None)

    def renumber(self, missing: Recorded) -> bool:
        """Give an unclaimed record to the edited call among its operations. Return whether there is one."""
        return renumber(self.attempt, self._swaps, missing)

    def _check_caller(self, call: CallSite) -> None:
        here = running.get()
        if isinstance(here, RunningStep):
            raise WrongTaskError(call[0], location_of(call), here.name)
        if self.is_over or self.attempt.claim.is_over or self._branch.is_stopped:
            self._rejections += 1
            is_cleaning_up = isinstance(sys.exception(), asyncio.CancelledError)
            if self._has_code_ended and is_cleaning_up:  # and not because the run is parked
                self._report_skipped_cleanup()
            raise asyncio.CancelledError("the run no longer runs here")

    # ------------------------------------------------------------ idle detection

    async def settle(self) -> None:
        """Yield until the code's other tasks have done all that they can do without waiting."""
        for _ in range(QUIET_ROUNDS):
            self.note_activity()
            await asyncio.sleep(0)

    def note_activity(self) -> None:
        """Keep the attempt busy, so that the run is not parked before the code has called all that it can."""
        if self.is_over:
            return
        self._activity_count += 1
        self._active_at, self.may_continue = monotonic_s(), True
        self._end_activity = self._end_activity or self.attempt.scheduler.expect(is_busy=True, for_outcome=False)
        if self._awaits_replay:
            self._disarm()
        if self._timer is None:
            self._schedule_check(_QUIET_S, self._activity_count, 0)

    def _schedule_check(self, after_s: float, activity_count: int, rounds: int) -> None:
        self.attempt.local(IdleChecks).add(self)
        self._timer = self.attempt.worker.loop.call_later(after_s, self._check_idle, activity_count, rounds)

    def _disarm(self) -> None:
        if self._timer is not None:
            self._timer.cancel()
            self._timer, self._awaits_replay = None, False
            self.attempt.local(IdleChecks).remove(self)

    def _check_idle(self, activity_count: int, rounds: int) -> None:
        attempt = self.attempt
        self._disarm()
        if attempt.claim.is_over or not self._open or self._unclaimed:
            return  # the code is busy outside the context; its next operation schedules another check
        if activity_count != self._activity_count:
            self._schedule_check(_QUIET_S, self._activity_count, 0)
        elif rounds < QUIET_ROUNDS:
            self._schedule_check(0, activity_count, rounds + 1)
        elif attempt.cursor.is_caught_up:
            self._mark_idle()
            attempt.pump()
        else:
            self.may_continue = monotonic_s() - self._active_at < _REPLAY_TIMEOUT_S and not self._is_blocked()
            self._awaits_replay = True
            self._schedule_check(_PAUSE_S, activity_count, rounds)
            attempt.pump()

    def _mark_idle(self) -> None:
        if self._end_activity is not None:
            self._end_activity()
            self._end_activity = None

    def _is_blocked(self) -> bool:
        """Return whether nothing but the outcome of an operation can move the code."""
        history, branches = self.attempt.history, self.attempt.scheduler.branches
        records = [history.recorded.get(branch.position) for branch in self._open if branch.hosted is None]
        for one in records:  # an asyncio timer may have ended such a wait in an earlier pass, and will do so again
            if one is not None and one.completed is None:
                is_withdrawn = history.closed_as(one) == "cancelled"
                if is_withdrawn or (one.kind != "request" and None not in records):
                    return False
        others = (task for task in self.tasks if task not in self._callers and task not in branches)
        return all(task.done() or awaits_other_tasks(task) for task in others)


def _collect(branch: Branch, caller: asyncio.Task[Any] | None) -> None:
    collected = operation_branches.get()
    is_cleanup = caller is not None and caller.cancelling() > 0
    if collected is not None and not is_cleanup:
        collected.append(branch)


async def host(attempt: Attempt, branch: Branch, coroutine: Coroutine[Any, Any, Any], key: str | None) -> Any:
    """Run code that creates its own tasks, at the next position of a branch."""
    return await Hosted(attempt, branch).execute(coroutine)
