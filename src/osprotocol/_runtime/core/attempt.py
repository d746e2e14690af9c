"""One attempt of a run in this process: it composes the parts of the interpreter, and decides what happens next.

The rule that makes replay exact: an outcome is delivered only while all branches are suspended, one outcome at a time,
in the order in which the outcomes entered the journal. Live and replayed outcomes take the same path.
"""

from __future__ import annotations

import contextvars
from collections.abc import Callable, Coroutine, Iterable, Mapping
from contextlib import suppress
from contextvars import ContextVar
from functools import cached_property
from typing import Any, ClassVar, Protocol, TypeVar, cast

from osprotocol._foundation.ids import Ids
from osprotocol._introspection.call_sites import CallSite, location_of
from osprotocol._lifecycle import commands as c
from osprotocol._lifecycle.holds import is_overdue
from osprotocol._lifecycle.saga_records import STARTED
from osprotocol._lifecycle.state import RunState
from osprotocol._lifecycle.step_limits import LimitedCall, StepSlot
from osprotocol._runtime.calls.compare import Difference, Matcher, accepted_edits, after_crash
from osprotocol._runtime.calls.describe import Caller
from osprotocol._runtime.core.accounting import is_stuck, not_claimed, open_records
from osprotocol._runtime.core.attention import stop_for, untried_codes
from osprotocol._runtime.core.branches import Branch, HostedCode, hosted_code
from osprotocol._runtime.core.cancellation import Cancellation
from osprotocol._runtime.core.claim import Claim, Owner
from osprotocol._runtime.core.diagnostics import Diagnostics
from osprotocol._runtime.core.driver import Stall, abandoned, drive
from osprotocol._runtime.core.eviction import Eviction
from osprotocol._runtime.core.host_ends import HostEnds
from osprotocol._runtime.core.journal import Journal
from osprotocol._runtime.core.outcome_queue import OutcomeQueue
from osprotocol._runtime.core.pending_work import PendingWork
from osprotocol._runtime.core.phases import Phase
from osprotocol._runtime.core.pools.process_pool import StepProcesses
from osprotocol._runtime.core.pools.running_steps import RunningStep, RunningSteps
from osprotocol._runtime.core.pools.threads import StepThreads
from osprotocol._runtime.core.scheduler import Scheduler
from osprotocol._runtime.core.start_barrier import CancelShield, StartBarrier
from osprotocol._runtime.core.write_buffer import WriteBuffer
from osprotocol._runtime.replay.cursor import ReplayCursor
from osprotocol._runtime.replay.history import History
from osprotocol._runtime.replay.interruptions import EXCUSED, Crash
from osprotocol._runtime.replay.records import Previous, Recorded
from osprotocol._runtime.signals import BranchStopped, Unwind
from osprotocol._runtime.stored.events import CANCEL
from osprotocol._runtime.stored.markers import Cleanup, OldCode
from osprotocol._store.interface import Liveness
from osprotocol._store.reader_pool import ReaderPool
from osprotocol._store.transaction import Change, Transaction
from osprotocol.errors import WrongTaskError
from osprotocol.protocol.run import RunOptions
from osprotocol.workflow import StepDefinition, Workflow

T = TypeVar("T")

executing_attempt: ContextVar[Attempt | None] = ContextVar("osprotocol_attempt", default=None)
"""The attempt whose code or step runs in this context."""


class Limits(Protocol):
    """The limits of steps, which all workers share; see `_engine/worker/step_limits.py`."""

    def ask(self, write_buffer: WriteBuffer, wanted: LimitedCall, on_answer: Callable[[bool], None]) -> StepSlot:
        """Take a slot, or join the queue. The slot must be released unless the answer is False."""

    def release(self, slot: StepSlot, pause_ms: int = 0) -> None:
        """Free a slot, and let no try of its limit begin for a while."""

    def step_aside(self, write_buffer: WriteBuffer, position: str) -> None:
        """Pass on the room that is kept for a woken step, which cannot use it now."""

    def leave(self, write_buffer: WriteBuffer, position: str, *, has_lost_limit: bool = False) -> None:
        """Take a step out of its queue, if it is in one. A deploy may have removed its limit."""


class Host(Owner, Protocol):
    """Executes attempts: the worker of this process."""

    readers: ReaderPool
    ids: Ids
    liveness: Liveness
    stall: Stall
    running: RunningSteps
    threads: StepThreads
    processes: StepProcesses
    attempts: dict[int, Attempt]
    accepts: bool
    queues: frozenset[str] | None
    variables: contextvars.Context

    @property
    def step_limits(self) -> Limits: ...

    def attempt_ended(self, attempt: Attempt, error: BaseException | None, result: Any) -> None:
        """Finish an attempt whose code returned or raised."""

    def fail_attempt(self, attempt: Attempt, error: Exception) -> None:
        """Unwind the code of an attempt, and end the attempt with an error."""

    def end_halted(self, attempt: Attempt) -> None:
        """End an attempt that is out of time, now that the undos of its sagas have run."""

    def diagnose(self, attempt: Attempt, difference: Difference) -> None:
        """Rehearse the run of an attempt that has met a difference, and then release or stop it."""

    def judge_cancel(self, attempt: Attempt) -> None:
        """Call `before_cancel`, and apply its verdict to the run."""

    async def call_back(self, key: int, name: str, function: Callable[..., Any], *args: Any) -> Any:
        """Call a user's function. If it raises, the result is None, and the run is not affected."""

    def start_command(self, workflow: Workflow[..., Any], data: bytes, options: RunOptions | None) -> c.Start:
        """Return the command that starts a run."""

    def start_child(
        self, transaction: Transaction, start: c.Start, parent: RunState, position: str, before: Previous | None
    ) -> RunState:
        """Start a child run, which may continue the run `before`."""

    def start_detached(
        self, transaction: Transaction, workflow: Workflow[..., Any], start: c.Start, starter: RunState
    ) -> tuple[str, bool]:
        """Start a run without a parent for the code of `starter`. Return its id, and whether it is new."""

    def check_options(self, workflow: Workflow[..., Any], options: RunOptions) -> None:
        """Reject the functions in a start's options that only a worker of another queue could call."""

    def remember_options(self, run_id: str, options: RunOptions | None) -> None:
        """Keep options with functions for as long as this process lives."""


class Sagas(Protocol):
    """The open blocks of `ctx.saga`; see `operations/sagas/supervisor.py`."""

    @property
    def has_open_block(self) -> bool: ...

    def is_in_block(self, position: str) -> bool: ...

    def is_being_undone(self, position: str) -> bool:
        """Return whether the rollback of a block around a position has begun, in this pass or an earlier one."""

    def advance(self) -> bool:
        """Do what is due after the replay, and return whether that resumes a branch or ends the attempt."""

    def replay_halt(self) -> bool:
        """If halted code will not get to the next record, start its rollback or pass over it, and return True."""

    def can_abandon(self, position: str) -> bool:
        """Return whether a position is in a block whose recorded rollback can finish without its code."""

    def abandon_around(self, position: str) -> bool:
        """Halt that code, unless another worker has the code that began the rollback. Return whether it is halted."""

    async def close_leftovers(self, root: Branch) -> None: ...


class Attempt:
    """The execution of a claimed run. It lives on the event loop, and writes only through the writer.

    Its parts own the state. Its methods are the rules that need several of them.

    Attributes:
        intercept: for `testing.verify`: returns the definition to execute for a step.
        assumed: the patches that a rehearsal takes without a record.
        task_result: the JSON and the value that a task's step returned, if its run can store the same JSON.
        sagas: None until its code calls `ctx.saga`.
        host_ends: None until it replays a `ctx.host` of a run with sagas.
    """

    intercept: Callable[[StepDefinition], StepDefinition] | None = None
    assumed: frozenset[str] = frozenset()
    task_result: tuple[bytes, Any] | None = None
    host_ends: HostEnds | None = None
    _claim: ClassVar[type[Claim]] = Claim
    _buffer: ClassVar[type[WriteBuffer]] = WriteBuffer

    def __init__(self, worker: Host, workflow: Workflow[..., Any], state: RunState, history: History) -> None:
        self.worker, self.history = worker, history
        self.cursor = cursor = ReplayCursor(history)
        self.claim = self._claim(worker, workflow, state)
        self.scheduler = Scheduler(self.claim, self.pump)
        self.barrier = StartBarrier(self.scheduler, cursor)
        self.write_buffer = self._buffer(self.scheduler, cursor)
        self.pending_work = PendingWork(self.barrier, cursor)
        self.eviction = Eviction(self.barrier, self.write_buffer, cursor, self.pending_work)
        self.journal = Journal(cursor, self.barrier, self.write_buffer, self.eviction)
        self.cancellation = Cancellation(self.journal, self.barrier)
        self.diagnostics = Diagnostics(self.scheduler)
        self.caller = Caller(workflow, state.id, history, cursor, self.write_buffer, worker.variables, hosted_code)
        self.sagas: Sagas | None = None
        self._outcome_queue: OutcomeQueue | None = None
        self._locals: dict[type, Any] = {}

    @property
    def outcome_queue(self) -> OutcomeQueue:
        """The outcomes and timers that its code waits for."""
        if self._outcome_queue is None:
            self._outcome_queue = OutcomeQueue(self.journal, self.barrier)
        return self._outcome_queue

    @cached_property
    def matcher(self) -> Matcher:
        """Compares the calls of its code with the records."""
        return Matcher(self.caller)

    def keep_task_result(self, definition: StepDefinition, outcome: tuple[bytes, Any]) -> None:
        """Spare a task's run the checks that its step's result has passed. No user code comes between the two."""
        if definition.result.annotation == self.claim.workflow.output.annotation:
            self.task_result = outcome

    def begin_sagas(self, sagas: Sagas) -> None:
        """Set `sagas`."""
        self.sagas = sagas

    def local(self, kind: type[T]) -> T:
        """Return this attempt's instance of a class in which an operation or an adapter keeps its own state."""
        return cast(T, self._locals[kind] if kind in self._locals else self._locals.setdefault(kind, kind()))

    # ----------------------------------------------------------------- branches

    def start(self, code: Coroutine[Any, Any, Any]) -> None:
        """Start the workflow's code."""
        history, workflow = self.history, self.claim.workflow
        if history.interrupted and not workflow._is_task:
            history.admit_interrupted(self.caller.has_written)
        if history.recorded:
            self.cursor.expect(open_records(self.caller))
        self.spawn(code, "", None, None)

    def spawn(self, coroutine: Coroutine[Any, Any, Any], prefix: str, parent: Branch | None, group: Any) -> Branch:
        """Start a branch whose operations have positions that begin with `prefix`."""
        branch = Branch(prefix, parent, group, () if parent is None else parent.identical_calls)
        self.scheduler.add(branch, self._execute(coroutine, branch))
        return branch

    async def _execute(self, coroutine: Coroutine[Any, Any, Any], branch: Branch) -> None:
        result, error, stall = None, None, self.worker.stall
        branch.begin(coroutine)
        try:
            result = await drive(coroutine, branch, stall, self.eviction, self.cancellation, self.diagnostics)
        except BaseException as raised:  # noqa: BLE001 - whatever the user's code raises ends its attempt
            error = raised
        finally:
            if coroutine not in abandoned:
                coroutine.close()
            self.scheduler.remove(branch)
        if branch.group is None:
            # Not in a callback of the task: what the code returned shares a commit with its last step.
            self.has_ended(error, result)
        if isinstance(error, Unwind):
            error.__traceback__ = None  # its frames reference the wait that references it
        del error

    def has_ended(self, error: BaseException | None, result: Any) -> None:
        """Notify the worker that the workflow's function returned or raised."""
        self.worker.attempt_ended(self, error, result)
        if self.barrier.is_cancel_held_back:
            self.cancellation.clock.end_shield()
        if self._outcome_queue is not None:
            self._outcome_queue.close()
            # Without cycles, all that the attempt holds is freed at once, and not by the garbage collector.
            self.pending_work.watch(None)
            self._outcome_queue = None

    # --------------------------------------------------------------- operations

    def enter(self, call: CallSite) -> Branch:
        """Return the branch that starts a context operation now.

        Raises:
            WrongTaskError: the calling task is not this run's, or executes a step.
            UsageError: its code misused the context before.
        """
        name, _, _ = call
        branch = self.scheduler.branch_here()
        if branch is None:
            hosted = hosted_code.get()
            if hosted is None or hosted.claim is not self.claim:
                raise self.diagnostics.record(WrongTaskError(name, location_of(call)))
            branch = hosted.branch_for(call)
        if branch.step is not None:
            step_name, _ = branch.step
            raise WrongTaskError(name, location_of(call), step_name)
        if self.claim.is_over or self.diagnostics.error is not None:
            self.diagnostics.reject_operation()
        if branch.cancelled_at:
            self.journal.mark(branch.cancelled_at, Cleanup())
        branch.note_operation(name)
        return branch

    async def pass_boundary(self, branch: Branch, *, durable: bool, waits_if_held: bool = True) -> None:
        """Wait until something new may start: replay is over, and nothing holds the run or may stop the branch.

        With `durable`, also wait until all that the code has seen is committed and the run is still this worker's.
        Records of sibling branches that no code has seen need not be committed.

        Raises:
            Unwind: the run leaves memory. BranchStopped: another branch failed.
        """
        cancellation, write_buffer, is_confirmed = self.cancellation, self.write_buffer, False
        while True:
            if self.claim.is_over:
                raise Unwind
            if branch.group is not None and branch.is_stopped:
                raise BranchStopped
            if self.barrier.is_blocked(branch):
                if not waits_if_held:
                    return
                await self.scheduler.wait_on(branch, self.barrier.enqueue(branch))
            elif cancellation.stragglers and (straggler := cancellation.predecessor_of(branch)):
                await cancellation.wait_for(branch, straggler, self.outcome_queue)
            elif not durable:
                return
            else:
                self.eviction.activate()
                if write_buffer.durable < write_buffer.seen:
                    await self.scheduler.wait_on(branch, write_buffer.when_synced(), is_busy=True)
                elif is_confirmed or not self.worker.liveness.is_late:
                    return
                else:
                    write_buffer.send(
                        c.Activate(self.claim.epoch, self.claim.seen)
                    )  # rejected if another worker has the run
                    is_confirmed = True

    def may_begin(self, branch: Branch) -> bool:
        """Return whether `pass_boundary` with `durable` would return immediately."""
        if self.barrier.is_blocked(branch):
            return False
        self.eviction.activate()
        return not (
            self.write_buffer.durable < self.write_buffer.seen
            or self.worker.liveness.is_late
            or self.cancellation.stragglers
        )

    def begin_step(self, branch: Branch, step: RunningStep) -> None:
        """Let the other branches continue while one executes a step."""
        scheduler = self.scheduler
        self.worker.running.begin(step)
        scheduler.set_step(branch, step.ref)
        if scheduler.runnable == 0 and (
            scheduler.deliveries or self.barrier.waiting or self._outcome_queue or self.sagas
        ):
            scheduler.loop.call_soon(self.pump)

    def end_step(self, branch: Branch, step: RunningStep, *, has_failed: bool = False) -> None:
        """Count a branch as runnable again after its step has ended, whatever the outcome."""
        self.scheduler.set_step(branch, None)
        step.end(has_failed=has_failed)

    async def await_turn(self, branch: Branch, outcome: c.Entry) -> None:
        """Before the outcome of a step is recorded, let earlier ones of its `ctx.first` enter the journal."""
        if self._outcome_queue is not None and (race := branch.race) is not None:
            await self._outcome_queue.await_turn(branch, race, outcome)

    # ----------------------------------------------------------------- delivery

    def on_change(self, changes: Mapping[int, Change]) -> None:
        """Apply a committed change of this run, made by any process. `changes` may include other runs."""
        claim, (state, events) = self.claim, changes[self.claim.key]
        if not claim.update(state):
            self.eviction.fence()
            return
        if claim.phase is Phase.LOADING:
            self.journal.keep_unread(events)
            return
        if state.executing and claim.phase is Phase.AWAITING:
            self.eviction.activate(is_stored=True)
        self.barrier.update()
        if state.cancel != "none":
            self.cancellation.update()
        if self.journal.apply(changes) and self._outcome_queue is not None:
            self._outcome_queue.shift()
        if state.cancel == "asked" and "cancel" not in self.eviction.verdicts:
            self.worker.judge_cancel(self)
        if self.scheduler.runnable == 0:
            self.pump()

    def pump(self) -> None:
        """Deliver what is next, if all branches are suspended."""
        claim, scheduler, barrier = self.claim, self.scheduler, self.barrier
        # The first two conditions are `PendingWork.is_code_running`, inlined because every step gets here.
        if scheduler.runnable or "spreading" in barrier.holds or claim.is_over or claim.phase is Phase.WARM:
            return
        if not self.cursor.is_caught_up:
            self._replay_next()
        elif self.sagas is not None and self.sagas.advance():
            return
        elif scheduler.busy and not (scheduler.deliveries or barrier.waiting or self._outcome_queue or barrier.holds):
            return  # it only waits for a step or a commit
        elif self.diagnostics.error is not None and not self._owes_undos:
            self._on_idle()
        else:
            self._deliver_new()

    @property
    def _owes_undos(self) -> bool:
        """Whether a misuse must not end the attempt yet. The code gets it at its next operation, and rolls back."""
        return self.sagas is not None and self.sagas.has_open_block

    def _deliver_new(self) -> None:
        scheduler, barrier = self.scheduler, self.barrier
        # A recorded outcome precedes the cancel even in a paused run, since a replay delivers in that order.
        if scheduler.deliveries and (not barrier.is_paused or barrier.is_cancel_pending):
            wait, value = scheduler.deliveries.popleft()
            if wait.done():
                self.pump()
                return
            self.eviction.activate()
            scheduler.resolve(wait, value)
        elif barrier.waiting and barrier.is_open:
            self.matcher.forget_new_calls()
            barrier.admit()
            self.pump()  # in case no branch was waiting any more
        elif self._outcome_queue is not None and self._outcome_queue.deliver_next():
            self.pump()
        elif barrier.is_cancel_pending:
            self._handle_new_cancel()
        else:
            self._on_idle()

    def expect_end_of(self, hosted: HostedCode, position: str) -> None:
        """Keep the replay of a run with sagas from overtaking the end of hosted code."""
        if self.history.counts[STARTED] and not self.cursor.is_over:
            self.host_ends = self.host_ends or HostEnds(self.cursor)
            self.host_ends.add(hosted, position)

    def _replay_next(self) -> None:
        if self.host_ends is not None and (self.host_ends.is_any_late or self.host_ends.let_catch_up()):
            return
        cursor, scheduler = self.cursor, self.scheduler
        position = cursor.next_position
        if position == CANCEL:
            self._deliver_cancel(live=False)
        elif position in scheduler.waits:
            cursor.advance()
            scheduler.resolve(scheduler.waits[position], self.history.recorded[position].completed)
        elif self.sagas is None or not self.sagas.replay_halt():
            with suppress(Unwind):  # the store has failed
                if is_stuck(cursor, scheduler, self.pending_work):
                    self._on_stuck()

    def _on_stuck(self) -> None:
        missing = self.cursor.expected
        assert missing is not None
        self._stop_or_abandon(self._unclaimed(missing, "it is waiting for something else"), missing.position)

    def _handle_new_cancel(self) -> None:
        """Deliver the cancel, unless the code is in a `finally` block that can still finish."""
        cancellation, shield = self.cancellation, self.barrier.shield
        if shield is not None:
            self._handle_held_back_cancel(shield)
        elif cancellation.let_hosted_code_catch_up():
            return  # the barrier pumps again when those tasks have had their turns
        elif cancellation.hold_back_for_cleanup():
            self.stop_steps(cancellation.exposed_steps())  # their code gets the cancel after the cleanup
            self.pump()
        else:
            self._deliver_cancel(live=True)

    def _handle_held_back_cancel(self, shield: CancelShield) -> None:
        """Deliver the cancel once the cleanup has ended, or can get no further in its time."""
        if not shield.is_needed():
            self._deliver_cancel(live=True)
        elif not self.pending_work.has_work_in_flight:
            self.cancellation.rest()

    def stop_steps(self, branches: Iterable[Branch]) -> None:
        """Stop the steps that these branches execute, ahead of the run's cancel or timeout."""
        step_by_ref = {step.ref: step for step in self.worker.running.of(self.claim.key)}
        self.worker.running.record_now(step_by_ref.values())
        for branch in branches:
            assert branch.step is not None
            step_by_ref[branch.step].stop()
            self.scheduler.cancel_branch(branch)

    def _deliver_cancel(self, *, live: bool) -> None:
        if live:
            self.worker.running.record_now(self.worker.running.of(self.claim.key) if self.scheduler.busy else ())
            self.history.note_outcome(CANCEL)
        if self.cancellation.deliver(live=live):
            if not live:
                self.cursor.advance()
            self.diagnostics.unawaited.clear()  # the cancel may keep the code from ever awaiting them

    def _on_idle(self) -> None:
        is_cancelling = self.barrier.is_cancel_pending or "cancel" in self.eviction.verdicts
        is_timing_out = is_overdue(self.claim.state) and not self.barrier.is_halted
        if self.pending_work.has_work_in_flight or is_cancelling or is_timing_out:
            return
        if self.diagnostics.error is not None and not (self.barrier.is_paused or self._owes_undos):
            self.worker.fail_attempt(self, self.diagnostics.error)
        else:
            self.cancellation.rest()

    # --------------------------------------------------------------- mismatches

    def codes_elsewhere(self, *, for_input: bool = False) -> set[str]:
        """Return the code versions that other workers have for this run, except those that mismatched."""
        return self.journal.read(untried_codes, self.claim, self.history, for_input)

    def stop_for_mismatch(self, difference: Difference) -> None:
        """Stop the attempt because its code and its journal disagree, unless that code no longer matters."""
        branch = self.scheduler.branch_here()
        is_calling = branch is not None and branch.wait is None  # and has not merely suspended last
        if branch is not None and is_calling and not (branch.rolls_back or difference.may_replace):
            self._stop_or_abandon(difference, branch.position)
        else:
            self._stop_for(difference)

    def _stop_or_abandon(self, difference: Difference, position: str) -> None:
        if self.sagas is None or not self.sagas.can_abandon(position):
            self._stop_for(difference)
        elif not self.sagas.abandon_around(position):
            self._stop_for(difference._replace(may_replace=True))  # nobody is asked, even if that worker is gone by now

    def _stop_for(self, difference: Difference) -> None:
        self.barrier.hold("mismatch")
        if self.cursor.declined or (difference.edit and difference.accept):
            self.eviction.leave(None)
            self.worker.diagnose(self, difference)
        else:
            stop_for(self.write_buffer, self.eviction, self.history, difference)

    def may_have_late_patch(self) -> bool:
        """Return whether a patch was false for want of a record, and no rehearsal has confirmed that."""
        declined = self.cursor.declined.items()
        return not all(self.history.markers.has(position, OldCode(name)) for name, position in declined)

    def passes_over(self, difference: Difference) -> bool:
        """Return whether a person has accepted the same edit of this code at every position."""
        if difference.edit is None:
            return False
        accepted = accepted_edits(self.history.accepts, self.claim.workflow._source_version)
        return any(edit.covers(difference.edit) for edit in accepted)

    @property
    def crashes(self) -> list[Crash]:
        """The crashes of other code than this. A task has one step, whose key is never in doubt."""
        crashes = () if self.claim.workflow._is_task else self.history.crashes
        return [one for one in crashes if not any(map(self.caller.is_source_version, one.source_versions))]

    def crashes_at(self, position: str) -> list[Crash]:
        """Return the crashes in which other code may have begun a step at a position, and left no record."""
        return found if (found := self.crashes) and not self.history.has_passed(position) else []

    def stop_if_crashed(self, position: str, asked: str) -> bool:
        """Stop the run if no patch guards a position against such a crash, and return whether it has."""
        if self.sagas is not None and self.sagas.is_being_undone(position):
            return False  # no step of a block that rolls back begins any more, so none can get the key of another
        unguarded = [crash for crash in self.crashes_at(position) if not crash.is_patched(position)]
        is_in_doubt = not all(crash.is_excused(self.claim.workflow) for crash in unguarded)
        if is_in_doubt:
            self.stop_for_mismatch(after_crash(position, asked, self.caller))
        elif unguarded:
            self.claim.warn_once(EXCUSED)
        return is_in_doubt

    def stop_before_failure(self) -> bool:
        """Likewise before the run fails: its retry may take another path, and give that step another key."""
        root = self.scheduler.root
        return root is not None and self.stop_if_crashed(str(root.count + 1), "an exception")

    def stop_if_unclaimed(self, how: str) -> bool:
        """Stop the run if a record is unclaimed, and return whether one is. `how` says what the code did instead."""
        if (missing := self.cursor.expected) is not None:
            self.stop_for_mismatch(self._unclaimed(missing, how))
        return missing is not None

    def _unclaimed(self, missing: Recorded, how: str) -> Difference:
        return not_claimed(missing, how)._replace(edit=self.matcher.hosted_edit_of(missing))
