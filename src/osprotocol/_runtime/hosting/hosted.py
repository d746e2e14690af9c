"""Runs the code of a `ctx.host`, such as an agent framework, which creates its own asyncio tasks.

The runtime normally drives every coroutine of a workflow itself, and counts operations to get their positions. It can
do neither for *hosted* tasks, which run in any order. So:

1. `Hosted.execute` starts *the code*, the coroutine passed to `ctx.host`, in a plain task. The *calling branch*, which
   has called `ctx.host`, waits in `join`.
2. When a hosted task awaits an operation, `ContextOperation` calls `perform`. The operation runs in a branch of its own
   (`_execute_operation`), at a position that `numbering.py` derives from the call. The task waits on a future.
3. `execute` returns once the code and all its operations have ended.

A `Hosted` is a scope (`core/scopes.py`), and four things end its work early:

    term        what has happened                                     what follows
    withdrawn   a task no longer waits for its operation, as after    `_withdraw` ends that operation
                an ``asyncio.timeout``
    stopped     a sibling of the calling branch has failed or won     `take_over_stop` cancels the code
    cancelled   the run's cancel has reached the calling branch       `_cancel` cancels the code's task
    unwound     the run leaves this worker                            `_cancel_and_wait` cancels it repeatedly

The runtime cannot see whether hosted tasks are about to call something, which it must know before it parks the run or
reports a record as unclaimed. So it guesses: the code is *idle* if it waits for an operation, and has called none for a
short time and several iterations of the event loop. For example, a task may be in ``asyncio.sleep(5)`` while another
waits for an approval. The code then counts as idle, and the run may be parked before the sleep ends. In a replay, where
a wrong guess would report a mismatch, such a task gets up to `_REPLAY_TIMEOUT_S`.
"""

import asyncio
import contextvars
import sys
from collections.abc import Callable, Coroutine, Iterable
from contextlib import suppress
from contextvars import ContextVar
from typing import Any, cast
from weakref import WeakSet

from osprotocol._foundation.clock import monotonic_s
from osprotocol._foundation.tasks import start_task
from osprotocol._introspection.call_sites import CallSite, location_of
from osprotocol._introspection.cleanup import is_in_cleanup
from osprotocol._introspection.foreign_awaits import awaits_other_tasks
from osprotocol._introspection.stacks import application_frames
from osprotocol._runtime.core.accounting import record_unread_answer
from osprotocol._runtime.core.attempt import Attempt
from osprotocol._runtime.core.awaitables import discard
from osprotocol._runtime.core.branches import Branch, BranchGroup, Join, Withdrawn, hosted_code
from osprotocol._runtime.core.groups import stop_group
from osprotocol._runtime.core.pools.running_steps import RunningStep
from osprotocol._runtime.core.scopes import Reason, Scope, Stop
from osprotocol._runtime.core.start_barrier import SETTLE_ITERATIONS
from osprotocol._runtime.core.stragglers import Straggler
from osprotocol._runtime.core.waits import Wait
from osprotocol._runtime.hosting.lineage import lineage, tracking_lineage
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
"""How long the code must have been without activity before it can count as idle."""
_REPLAY_TIMEOUT_S = 60.0
"""How long replayed code may do something else before it calls the operation that is next in the journal."""
_GRACE_S = 5.0
"""How long to wait for the code to end after each cancel, when the run leaves this worker."""
_MAX_CANCELS = 3
"""How many of those cancels are sent before the code is left running."""
_MAX_REJECTIONS = 64
"""After this many operations were rejected with `CancelledError`, the code is assumed to swallow that error."""
_PAUSE_S = 0.1
"""The delay before each further rejection, and between the idle checks of a replay."""
_SKIPPED_CLEANUP = (
    "the code in ctx.host ended before one of its tasks, so the rest of that task's cleanup is skipped; check what it "
    "has left behind, and wait for all tasks: pass return_exceptions=True to asyncio.gather, then raise the errors "
    "that it returns"
)
_STOPPED_CLEANUP = (
    "another branch has finished first or failed while code in ctx.host was in a `finally` or `async with` block, so "
    "the rest of that cleanup is skipped; check what it has left behind"
)


hosting = cast("ContextVar[Hosted | None]", hosted_code)
"""The `Hosted` whose code runs in this task, if any. It is `hosted_code` with a more exact type."""
operation_branches: ContextVar[list[Branch] | None] = ContextVar("osprotocol_operation_branches", default=None)
"""A list to which each operation that is called in this context adds its branch, for `ParallelCalls`. The operations of
a task that is being cancelled are left out."""


class IdleChecks(set["Hosted"]):
    """The `Hosted` objects of an attempt that have an idle check scheduled. The test tools wait until it is empty."""


def recent_snapshots() -> dict[str, Snapshot]:
    """Return the `Hosted.snapshots` of the current `ctx.host`; outside one, an empty dict that is not kept."""
    hosted = hosting.get()
    return {} if hosted is None else hosted.snapshots


class Hosted(Scope):
    """One call of `ctx.host`: the code's tasks, and the operations that they have called.

    The interpreter knows this class only as the protocol `HostedCode` (`core/branches.py`). The scope is cancelled
    with `main_task`, and ends when `ctx.host` returns or raises. Tasks that outlive it can call no operation.

    Attributes:
        attempt: the attempt whose code called `ctx.host`.
        position: the position of that call.
        main_task: the task that runs the code's coroutine.
        numbering: assigns positions to the operations.
        tasks: the code's asyncio tasks, except those inside steps.
        may_continue: whether replayed code may still call an operation without getting an outcome first.
        snapshots: the newest snapshot of each object that the code's steps share, by name; for `shared_state.py`.
        _branch: the calling branch.
        _swaps: the positions that `renumbering.py` has exchanged after an edit.
        _wait: what `_branch` waits on until something ends.
        _open_operations: the branch of each unfinished operation, with the group through which it can be stopped.
        _withdrawn: the withdrawn operations that have not ended. Each has a `Straggler` (`core/stragglers.py`), which
            keeps later work from beginning until it is removed.
        _withheld_outcomes: the futures of replayed operations that were withdrawn in an earlier pass. They get no
            result.
        _callers: the tasks that are waiting for an operation.
        _exposed: futures for the end of each running step whose early parts, such as tokens, the code has seen.
        _has_code_ended: whether `main_task` has ended, and no cleanup of other tasks is awaited.
        _is_interrupted: whether a cancel or stop has reached `_branch`, even after `main_task` had ended.
        _has_skipped_cleanup: whether `_report_skipped_cleanup` has logged its line.
        _is_behind: whether the code's tasks have yet to begin, or to react to an outcome; see `catches_up`.
        _chapter_end: the signal with which one of the operations has ended the chapter.
        _rejections: how many operations were rejected because the code should have ended.
        _outer: the `ctx.host` around this one, if any.
        _activity_count, _active_at: the number of calls of `note_activity`, and the time of the last one.
        _end_busy: ends the attempt's busy state; None while the code is idle.
        _idle_timer: the next idle check.
        _awaits_replay: whether that check is one of the slow ones of a replay, which activity cuts short.
    """

    def __init__(self, attempt: Attempt, branch: Branch) -> None:
        self.attempt, self.claim = attempt, attempt.claim
        self._branch = branch
        self.position = branch.next_position()
        self.numbering = Numbering(attempt, self.position)
        self._swaps = Swaps(self.numbering.stored.swaps, self.position)
        self._outer = hosting.get()
        self.snapshots: dict[str, Snapshot] = {}

        # The code.
        self.tasks: WeakSet[asyncio.Task[Any]] = WeakSet()
        self.main_task: asyncio.Task[Any] | None = None
        self._wait: Wait | None = None
        self._has_code_ended = False
        self._is_interrupted = False
        self._has_skipped_cleanup = False
        self._is_behind = True
        self._chapter_end: ChapterEnded | None = None

        # Its operations.
        self._open_operations: dict[Branch, BranchGroup] = {}
        self._withdrawn: dict[Branch, Straggler] = {}
        self._withheld_outcomes: set[asyncio.Future[Any]] = set()
        self._callers: set[asyncio.Task[Any] | None] = set()
        self._exposed: set[asyncio.Future[None]] = set()
        self._rejections = 0

        # Idle detection.
        self.may_continue = True
        self._activity_count = 0
        self._active_at = 0.0
        self._end_busy: Callable[[], None] | None = None
        self._idle_timer: asyncio.Handle | None = None
        self._awaits_replay = False

    # ------------------------------------------------------------------ the code

    async def execute(self, coroutine: Coroutine[Any, Any, Any]) -> Any:
        """Run the code and every operation that it starts to their end, and return the code's result.

        Raises:
            BranchStopped: a group has stopped the calling branch, whatever the code did after its cancel.
        """
        load_watchers(self.claim.warn_once)
        context = contextvars.copy_context()
        context.run(hosting.set, self)
        context.run(lineage.set, self.numbering.root)
        # A subject that was declared for this `ctx.host` itself must not apply to the operations inside it.
        context.run(subject_of_next.set, None)
        self.main_task = task = start_task(coroutine, context=context)
        task.add_done_callback(self._wake)
        self.tasks.add(task)
        # The task factory has counted the new task as one of the enclosing host's.
        if self._outer is not None:
            self._outer.tasks.discard(task)
        self._branch.set_hosted(self)
        self.attempt.expect_end_of(self, self.position)
        self.note_activity()
        try:
            with tracking_lineage(self.attempt.worker.loop):
                if self._branch.is_stopped:
                    self.take_over_stop()
                signal = await self._join_code(task)
        finally:
            was_cancelled = self.is_cancelled
            self.move("end")
            self.snapshots.clear()
            self._branch.set_hosted(None)
            if self.attempt.host_ends is not None:
                self.attempt.host_ends.remove(self)
            for outcome in self._withheld_outcomes:
                outcome.cancel()
            self._mark_idle()
            self._cancel_idle_check()
            if self.attempt.caller.generated_values is not None:
                # The code after `ctx.host` may use the UUIDs and random numbers that were generated inside it.
                self.attempt.caller.generated_values.join(self.position)
        # A stop overrides whatever the code has returned or raised. `take_over_stop` has its two forms.
        if self.stopped_by is not None or isinstance(signal, BranchStopped):
            raise BranchStopped from (None if task.cancelled() else task.exception())
        # The cancel came after the code had ended, so the caller of `ctx.host` gets it.
        if signal is not None and not was_cancelled:
            raise signal from (None if task.cancelled() else task.exception())
        if self._chapter_end is not None and not task.cancelled() and isinstance(task.exception(), BaseExceptionGroup):
            raise self._chapter_end  # A task group has wrapped the signal in an exception group.
        return task.result()

    async def _join_code(self, task: asyncio.Task[Any]) -> BaseException | None:
        try:
            return await self.join(self.attempt.scheduler, self._branch)
        except Unwind:
            await self._cancel_and_wait(task)
            raise

    @property
    def operations(self) -> Iterable[Branch]:
        return self._open_operations

    def next_wait(self, branch: Branch) -> Wait | None:
        """Return a wait for the end of the code or of one of its operations."""
        assert self.main_task is not None
        self._has_code_ended = self.main_task.done() and not self._watch_unwinding_tasks()
        if self._has_code_ended and not self._open_operations:
            return None
        # Once the code has ended, nobody waits for the remaining operations. But a step that the code has seen parts of
        # must finish, unless the code was cancelled or stopped.
        if self._has_code_ended and (self._is_interrupted or self.is_stopped or not self._exposed):
            self._withdraw_all()
        self._wait = Wait()
        return self._wait

    def pass_on(self, signal: BaseException, wait: Wait) -> None:
        """Cancel the code."""
        self._is_interrupted = True
        # The run's cancel is not the only one; an ``asyncio.timeout`` raises the same error.
        if isinstance(signal, asyncio.CancelledError) and self.attempt.scope.is_cancelled:
            self._cancel_withdrawn()
        self._cancel(str(signal))

    def _watch_unwinding_tasks(self) -> bool:
        """Arrange to be woken by the tasks that still clean up after the run's cancel. Return whether any do.

        The main task may end first, because `asyncio.gather` raises as soon as one of its tasks does.
        """
        attempt = self.attempt
        if not (self.is_cancelled and attempt.scope.is_cancelled):
            return False
        cancelled = (task for task in self.tasks if task.cancelling() and task not in attempt.scheduler.branches)
        unwinding = [task for task in cancelled if any(application_frames(task))]
        if not unwinding or not attempt.scope.lets_others_clean_up():
            return False
        for task in unwinding:
            # This method runs repeatedly, and the callback must be registered only once.
            task.remove_done_callback(self._on_unwound)
            task.add_done_callback(self._on_unwound)
        return True

    def _on_unwound(self, task: asyncio.Task[Any]) -> None:
        if not task.cancelled() and (error := task.exception()) is not None:
            self.attempt.scope.note_error(error)  # Nothing awaits the task, so the error would be lost.
        self._wake()

    @property
    def _is_any_caller_in_cleanup(self) -> bool:
        return any(is_in_cleanup(application_frames(task)) for task in self._callers if task is not None)

    def _report_skipped_cleanup(self, message: str) -> None:
        """Log, once for each run, that the code ended or was stopped while one of its tasks was still cleaning up.

        The line is written together with the run's records, because a failed commit drops ordinary log lines.
        """
        state = self.claim.state

        def write(transaction: Transaction) -> None:
            if not transaction.rows("log_with_message", state.key, message):
                transaction.log(LogRow(state.key, transaction.now, "error", message, state.attempt))

        is_new = self.attempt.cursor.is_caught_up and not self._has_skipped_cleanup
        if not is_new:
            return
        self._has_skipped_cleanup = True
        with suppress(EngineClosedError):  # The task may have outlived the client too.
            self.attempt.write_buffer.transact(write)

    def _withdraw_all(self) -> None:
        """Withdraw all unfinished operations, because the code has ended."""
        if self._is_any_caller_in_cleanup:
            self._report_skipped_cleanup(_SKIPPED_CLEANUP)
        for branch, group in list(self._open_operations.items()):
            self._withdraw(branch, group)

    def _cancel_withdrawn(self) -> None:
        """Pass the run's cancel on to the withdrawn operations that are waiting.

        They have no task that would pass it on, and the cancel may have closed what they wait for.
        """
        for branch in list(self._withdrawn):
            if branch.wait is not None and branch.step is None:
                self.attempt.scheduler.cancel_branch(branch)

    def take_over_stop(self) -> None:
        """Cancel the code, because a group has stopped the branch that called `ctx.host`."""
        branch = self._branch
        if branch.may_clean_up:
            self.stop(Stop(Reason.LOST_RACE if branch.has_lost else Reason.FAILURE, branch.ended_chapter))
            self.attempt.scope.begin_cleanup(branch)
            self._cancel("its branch was stopped")
        elif self._wait is not None:
            self.attempt.scheduler.throw(self._wait, BranchStopped())

    def _cancel(self, reason: str) -> None:
        """Cancel the code once it has reacted to all outcomes, so that a replay cancels it at the same await."""

        def cancel() -> None:
            assert self.main_task is not None
            # A stop lets a branch finish its cleanup, but asyncio raises a cancel wherever a task waits.
            if self.stopped_by is not None and self._is_any_caller_in_cleanup:
                self._report_skipped_cleanup(_STOPPED_CLEANUP)
            if self.main_task.cancel(reason):
                self.move("cancel")
            self.note_activity()
            self.attempt.barrier.let_hosted_tasks_settle()

        # `history.cancel.at` is None unless this pass replays a recorded cancel.
        is_new_cancel_of_run = self.attempt.scope.is_cancelled and self.attempt.history.cancel.at is None
        if is_new_cancel_of_run:
            cancel()  # A new cancel of the run must not wait, because the code's steps may be running.
        else:
            self.attempt.barrier.let_hosted_tasks_settle(cancel)

    def catches_up(self) -> bool:
        """Return whether the code's tasks may not have reached their next operations yet, and give them time if so.

        The attempt is then held for a few iterations of the event loop. The result is True once after each outcome.
        """
        is_behind = self._is_behind
        self._is_behind = False
        if is_behind:
            self.attempt.barrier.let_hosted_tasks_settle()
        return is_behind

    async def _cancel_and_wait(self, task: asyncio.Task[Any]) -> None:
        """Cancel the code and wait for it, because the run leaves this worker.

        Code that swallows every cancellation is left running, with a warning.
        """
        for _ in range(_MAX_CANCELS):
            if not task.done():
                task.cancel("the run no longer runs here")
                await asyncio.wait((task,), timeout=_GRACE_S)
        if not task.done():
            self.attempt.claim.log("warning", "code in ctx.host ignores its cancellation")
        elif not task.cancelled():
            task.exception()  # Retrieve the exception, or asyncio would log it.

    def _wake(self, _: object = None) -> None:
        """Make `join` check again whether everything has ended."""
        wait = self._wait
        if wait is not None and not self.has_ended:
            self.attempt.scheduler.resolve(wait)

    # ------------------------------------------------------------ its operations

    async def perform(self, call: CallSite, body: Callable[..., Coroutine[Any, Any, Any]], arguments: Any) -> Any:
        """Execute an operation for one of the code's tasks in a branch of its own, and return its result.

        Args:
            call: the name of the operation, such as ``ctx.step``, and where it was called.
            body: implements the operation. It is called with the attempt, the new branch and the arguments.
            arguments: the arguments of the operation.

        Raises:
            CancelledError: the `ctx.host` has ended or was stopped, or the run has left this worker.
            WrongTaskError: the operation was called inside a step.
        """
        attempt = self.attempt
        name, _, _ = call
        is_request = name.startswith("ctx.wait_for")
        if self._rejections >= _MAX_REJECTIONS:
            # The code swallows its cancellation. Fewer handlers catch `Unwind`, and the pause lets other tasks run.
            discard(arguments)
            await asyncio.sleep(_PAUSE_S)
            raise Unwind
        try:
            if self._exposed and subject_of_next.get() is None and not isinstance(running.get(), RunningStep):
                # The caller has declared no subject, so it is not the framework but the code that reads its stream.
                await self.wait_for_exposed()
            self._check_caller(call)
            # `identical_call` supplies the label that tells this call from equal ones; None if no label must be stored.
            prefix, identical_call = self.numbering.prefix_of(name, arguments)
            prefix = self._swaps.prefix_for(prefix)
        except BaseException:
            discard(arguments)
            raise
        outcome: asyncio.Future[Any] = attempt.worker.loop.create_future()
        # The operation is the first of its branch. A group with only that branch lets `_withdraw` stop it.
        position = f"{prefix}1"
        group = BranchGroup(position, 1, stops=True, is_race=False)
        # The task is created here, so that a step sees the context variables of its caller.
        branch = attempt.spawn(self._execute_operation(call, body, arguments, outcome), prefix, self._branch, group)
        caller_lineage = self.numbering.caller
        # The records of this operation also store the labels of the task's earlier operations that have no record.
        unstored_calls = tuple(caller_lineage.unstored_calls)
        branch.add_identical_calls(unstored_calls if identical_call is None else (*unstored_calls, identical_call))
        self._open_operations[branch] = group
        # If the journal has an open operation here, the replay need no longer wait for the code to call it.
        attempt.cursor.claim(position)
        task = asyncio.current_task()
        self._callers.add(task)
        branch.set_calling_task(task)
        _collect_branch(branch, task)
        self.note_activity()
        try:
            value = await outcome
            # Only a step is sure to have stored those labels.
            if name == "ctx.step":
                for stored_call in unstored_calls:
                    if stored_call in caller_lineage.unstored_calls:
                        caller_lineage.unstored_calls.remove(stored_call)
            return value
        except asyncio.CancelledError:
            if attempt.claim.is_over and task is not None and not task.cancelling():
                # The run has left this worker, but the task itself was not cancelled. Cancel it, or a framework would
                # take the `CancelledError` for an error of the code that it called.
                task.cancel()
                await asyncio.sleep(0)
            elif branch not in self._open_operations and is_request and not attempt.scope.is_cancelled:
                # The request has ended, but its caller was cancelled before it could read the answer.
                with suppress(Unwind):
                    record_unread_answer(attempt.journal, branch.position, attempt.stop_for_mismatch)
            raise
        finally:
            self._callers.discard(task)
            branch.set_calling_task(None)
            self._withheld_outcomes.discard(outcome)
            # The operation outlasts its caller's wait.
            if branch in self._open_operations:
                self._withdraw(branch, group)
            self.note_activity()

    def expose(self, ended: asyncio.Future[None]) -> None:
        """Note that the code is getting early parts of a step, such as tokens. `ended` resolves when the step ends.

        A replay has those parts only if the step has a record. So the code's next operation of its own, and the end of
        the `ctx.host`, wait for that step.
        """
        self._exposed.add(ended)
        ended.add_done_callback(self._exposed.discard)
        ended.add_done_callback(self._wake)
        if self._outer is not None:
            self._outer.expose(ended)

    async def wait_for_exposed(self) -> None:
        """Wait until the steps have ended whose early parts the code has seen."""
        if self._exposed:
            await asyncio.wait(self._exposed)

    async def _execute_operation(
        self,
        call: CallSite,
        body: Callable[..., Coroutine[Any, Any, Any]],
        arguments: Any,
        outcome: asyncio.Future[Any],
    ) -> None:
        """Run an operation in its branch, and pass its result or error to the calling task through `outcome`."""
        attempt = self.attempt
        branch = attempt.scheduler.current_branch()
        assert branch is not None
        # The subject was for this operation, and not for those nested in it.
        subject_of_next.set(None)
        try:
            try:
                attempt.enter(call)
            except BaseException:
                discard(arguments)
                raise
            while True:
                # `renumbering.py` may move the branch to the position of a record. The operation then starts over.
                with suppress(Renumbered):
                    value = await body(attempt, branch, *arguments)
                    break
                self.note_activity()
            if not outcome.done():
                outcome.set_result(value)
                self._is_behind = True
        except BranchStopped, Unwind, asyncio.CancelledError:
            outcome.cancel()
        except (Exception, ChapterEnded) as error:  # noqa: BLE001 - the user's code may raise anything
            if isinstance(error, ChapterEnded):
                self._chapter_end = error
            if outcome.done():
                pass  # The caller has stopped waiting.
            elif isinstance(error, StepFailedError | ChildFailedError) and error.error_type == Withdrawn.__name__:
                # The caller withdrew the operation in an earlier pass, and never saw this error. It keeps waiting, so
                # that it withdraws the operation again.
                self._withheld_outcomes.add(outcome)
            else:
                outcome.set_exception(error)
                self._is_behind = True
        finally:
            del self._open_operations[branch]
            if branch in self._withdrawn:
                attempt.scope.remove(self._withdrawn.pop(branch))
            self.note_activity()
            self._wake()

    def _withdraw(self, branch: Branch, group: BranchGroup) -> None:
        """End an operation that no task waits for. It is signalled only once, because its cleanup may take a while.

        The first case that applies decides how:

        1. After the run's cancel, the operation gets that cancel.
        2. If the chapter has ended or the calling branch is stopped, its group stops for the same cause.
        3. An executing step is cancelled, and fails with `Withdrawn`.
        4. Otherwise its group stops like a lost race, which withdraws a request or a child run.
        """
        attempt = self.attempt
        if attempt.claim.is_over or branch in self._withdrawn or branch not in self._open_operations:
            return
        if attempt.scope.is_cancelled and not branch.is_suspended:
            # A cancel is raised where the branch waits, so try again until it does.
            attempt.worker.loop.call_soon(self._withdraw, branch, group)
            return
        self._withdrawn[branch] = attempt.scope.add_hosted(f"{branch.prefix}1")
        if attempt.scope.is_cancelled:
            attempt.scheduler.cancel_branch(branch)
        elif self._chapter_end is not None or self.stopped_by is not None:
            # Running steps finish first. At the end of a chapter, open requests carry over to the next one.
            stop_group(attempt, group, self.stopped_by or Stop(Reason.FAILURE, self._chapter_end))
        elif branch.step is not None and not branch.is_stopped:
            branch.withdraw_step()
        else:
            # Passing the branch saves a search for nested branches, which it has only if it waits on a `Join`.
            stop_group(attempt, group, Stop(Reason.WITHDRAWAL), None if type(branch.wait) is Join else branch)

    def branch_for(self, call: CallSite, *arguments: Any) -> Branch:
        """Return a branch that only supplies the position of an operation that returns at once, like `ctx.now()`."""
        self._check_caller(call)
        name, _, _ = call
        # The branch has no group and no task.
        return Branch(self.numbering.prefix_of_value(name, arguments), self._branch, None)

    def renumber(self, missing: Recorded) -> bool:
        """Give an unclaimed record to a waiting call that is an edit of it. Return whether there was such a call."""
        return renumber(self.attempt, self._swaps, missing)

    def _check_caller(self, call: CallSite) -> None:
        """Raise as `perform` describes if the current task may not call an operation."""
        running_code = running.get()
        if isinstance(running_code, RunningStep):
            name, _, _ = call
            raise WrongTaskError(name, location_of(call), running_code.name)
        if self.has_ended or self.attempt.claim.is_over or self._branch.is_stopped:
            self._rejections += 1
            is_cleaning_up = isinstance(sys.exception(), asyncio.CancelledError)
            # Parking also cancels tasks, but skips no cleanup, so the code must have ended by itself.
            if self._has_code_ended and is_cleaning_up:
                self._report_skipped_cleanup(_SKIPPED_CLEANUP)
            raise asyncio.CancelledError("the run no longer runs here")

    # ------------------------------------------------------------ idle detection
    #
    # Activity marks the attempt as busy, and returns to stage 1. `_check_idle` goes through the stages:
    #
    # 1. Wait until there has been no activity for `_QUIET_S`.
    # 2. Wait for `SETTLE_ITERATIONS` iterations of the event loop.
    # 3. If the pass has caught up with the journal, the code is idle, and the attempt is no longer busy.
    # 4. Otherwise stay busy, and update `may_continue` every `_PAUSE_S`. `_awaits_replay` is set in this stage.

    async def settle(self) -> None:
        """Yield until the code's other tasks have done all that they can do without waiting."""
        for _ in range(SETTLE_ITERATIONS):
            self.note_activity()
            await asyncio.sleep(0)

    def note_activity(self) -> None:
        """Mark the attempt as busy and restart the idle check, so that the run is not parked while its code works."""
        if self.has_ended:
            return
        self._activity_count += 1
        self._active_at = monotonic_s()
        self.may_continue = True
        if self._end_busy is None:
            # This keeps the run from being parked, but holds back no outcome.
            self._end_busy = self.attempt.scheduler.track_work(is_busy=True, for_outcome=False)
        if self._awaits_replay:
            self._cancel_idle_check()
        # A check that is already scheduled sees the new count, and starts over.
        if self._idle_timer is None:
            self._schedule_check(_QUIET_S, self._activity_count, rounds=0)

    def _schedule_check(self, after_s: float, activity_count: int, rounds: int) -> None:
        self.attempt.local(IdleChecks).add(self)
        self._idle_timer = self.attempt.worker.loop.call_later(after_s, self._check_idle, activity_count, rounds)

    def _cancel_idle_check(self) -> None:
        """Cancel the scheduled idle check, if there is one."""
        if self._idle_timer is not None:
            self._idle_timer.cancel()
            self._idle_timer, self._awaits_replay = None, False
            self.attempt.local(IdleChecks).remove(self)

    def _check_idle(self, activity_count: int, iterations: int) -> None:
        """Mark the code as idle if nothing has happened for long enough, and otherwise schedule the next check.

        During a replay, the attempt stays busy, and only `may_continue` is updated.

        Args:
            activity_count: `_activity_count` when the quiet time began.
            iterations: how many iterations of the event loop have passed since `_QUIET_S` ended. Time alone proves
                nothing, because a busy loop may not have run the code's tasks.
        """
        attempt = self.attempt
        self._cancel_idle_check()
        if attempt.claim.is_over or not self._open_operations or self._withheld_outcomes:
            # The code waits for no operation, or for one that it has yet to withdraw, so it stays busy. Its next
            # activity schedules another check.
            return
        if activity_count != self._activity_count:
            self._schedule_check(_QUIET_S, self._activity_count, rounds=0)
        elif iterations < SETTLE_ITERATIONS:
            self._schedule_check(0, activity_count, iterations + 1)
        elif attempt.cursor.is_caught_up:
            self._mark_idle()
            attempt.pump()
        else:
            self.may_continue = monotonic_s() - self._active_at < _REPLAY_TIMEOUT_S and not self._is_blocked()
            self._awaits_replay = True
            self._schedule_check(_PAUSE_S, activity_count, iterations)
            attempt.pump()

    def _mark_idle(self) -> None:
        if self._end_busy is not None:
            self._end_busy()
            self._end_busy = None

    def _is_blocked(self) -> bool:
        """Guess whether nothing but the outcome of an operation can make the replayed code continue.

        That is so if each task waits for an operation or for other tasks. A wrong True reports a mismatch although the
        code would still make the recorded call. A wrong False delays the report by `_REPLAY_TIMEOUT_S`.
        """
        history, branches = self.attempt.history, self.attempt.scheduler.branches
        records = [history.recorded.get(branch.position) for branch in self._open_operations if branch.hosted is None]
        has_new_operation = None in records
        # An operation without a recorded outcome may have been ended by an asyncio timer, which will fire again. That
        # is assumed of a request only if it was withdrawn, and of other operations only while no new one is waiting.
        for record in records:
            if record is not None and record.completed is None:
                is_withdrawn = history.closing_outcome_of(record) == "cancelled"
                if is_withdrawn or (record.kind != "request" and not has_new_operation):
                    return False
        others = (task for task in self.tasks if task not in self._callers and task not in branches)
        return all(task.done() or awaits_other_tasks(task) for task in others)


def _collect_branch(branch: Branch, caller: asyncio.Task[Any] | None) -> None:
    """Add an operation's branch to `operation_branches`, unless the calling task is cleaning up after a cancel."""
    collected = operation_branches.get()
    is_cleanup = caller is not None and caller.cancelling() > 0
    if collected is not None and not is_cleanup:
        collected.append(branch)


async def host(attempt: Attempt, branch: Branch, coroutine: Coroutine[Any, Any, Any], key: str | None) -> Any:
    """Run code that creates its own tasks, at the next position of a branch.

    `key` is not used here. It identifies a nested `ctx.host` in `numbering.py`, which reads the call's arguments.
    """
    return await Hosted(attempt, branch).execute(coroutine)
