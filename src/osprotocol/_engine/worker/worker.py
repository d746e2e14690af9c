"""`Worker`, which executes the claimed runs of one process and is the `Host` of their attempts.

Every embedded engine has a `Worker`, but it claims runs only once `Membership` (`membership.py`) has registered it. A
run passes through it in this order:

1. `Claimer` (`claimer.py`) claims the run. After the commit, the engine calls `start_attempts`.
2. `_start_attempt` creates the `Attempt`, and `start_code` calls the workflow's function once the journal is read.
3. `on_changes` passes each later commit of the run to the attempt.
4. The attempt calls `attempt_ended`, and `Completer` (`completer.py`) records how the run ends.

An attempt takes one of the worker's `concurrency` *slots* while it executes. An attempt that only waits *lingers*: it
stays in memory for `linger_s` without a slot, and then parks its run. A *warm* attempt stays in memory even after that;
`WarmRuns` keeps it, and it is not in `attempts`.

To *unwind* an attempt is to end its code with the exception `Unwind`, which records nothing. `attempt.eviction` does
that, with `leave`, or with `fence` if the claim is lost. The *eviction of a worker* is unrelated: the worker's
registration was ended, so it loses all its runs and registers again. A *hold* (`attempt.barrier.hold`) keeps an attempt
from starting anything new.
"""

import asyncio
import contextlib
from collections.abc import Callable
from functools import partial
from typing import Any

from osprotocol._engine.runs.paused_runs import refill_queues
from osprotocol._engine.runs.start import (
    StartCommands,
    accept,
    start_child,
    with_inherited_labels,
    with_inherited_starters,
)
from osprotocol._engine.worker.callbacks import Callbacks, reject_functions
from osprotocol._engine.worker.claimer import Claimer
from osprotocol._engine.worker.completer import Completer
from osprotocol._engine.worker.journal_loader import catch_up
from osprotocol._engine.worker.logs import RunLogs
from osprotocol._engine.worker.parent_clocks import ParentClocks
from osprotocol._engine.worker.step_limits import StepLimits
from osprotocol._engine.worker.tasks import BackgroundTasks
from osprotocol._engine.worker.timeouts import Timeouts
from osprotocol._engine.worker.warm_runs import WarmRuns
from osprotocol._foundation import limits
from osprotocol._foundation.clock import Clock
from osprotocol._foundation.ids import Ids
from osprotocol._lifecycle import commands as c
from osprotocol._lifecycle.active_clock import may_count_downtime
from osprotocol._lifecycle.holds import is_overdue
from osprotocol._lifecycle.state import Event, RunState
from osprotocol._lifecycle.transition import timeout_at
from osprotocol._runtime.calls.compare import Difference
from osprotocol._runtime.calls.describe import uses_patches
from osprotocol._runtime.core.attempt import Attempt
from osprotocol._runtime.core.claim import Claim
from osprotocol._runtime.core.driver import LoopUsage
from osprotocol._runtime.core.eviction import Eviction
from osprotocol._runtime.core.phases import PARKED
from osprotocol._runtime.core.pools.process_pool import StepProcesses
from osprotocol._runtime.core.pools.running_steps import RunningSteps
from osprotocol._runtime.core.pools.threads import StepThreads
from osprotocol._runtime.replay.history import History
from osprotocol._runtime.signals import Unwind
from osprotocol._store.interface import Store
from osprotocol._store.operations import FunctionOperation, Operation
from osprotocol._store.reader_pool import ReaderPool
from osprotocol._store.transaction import Change, Transaction
from osprotocol._store.writer import Writer
from osprotocol._tracing.error_log import describe
from osprotocol.errors import StoreError, UnknownWorkflowError
from osprotocol.protocol.run import RunOptions
from osprotocol.workflow import Workflow, find_workflow

# Clients that execute no runs do not need these. `Backend.start_monitoring` imports them when a worker starts.
lazy from osprotocol._engine.worker.mismatches import find_earlier_patches, resolve_mismatch
lazy from osprotocol._engine.worker.reactions import check_reactions, needs_check
lazy from osprotocol._runtime.operations.context import execute_workflow

_RETRY_S = 0.2
"""The delay before a write is tried again after a failure of the store."""


class Worker:
    """Executes runs of the workflows that this process defines. Except for `on_loop`, use it on the event loop.

    Many parts share this object, and a few of its attributes are assigned from outside, as noted below. `Host` in
    `_runtime/core/attempt.py` declares what attempts may use, so a change to those methods has to be made there too.

    Args:
        concurrency: how many runs execute at once. Runs that wait for people or timers do not count.
        threads: how many sync steps execute at once; None for the default.
        linger_s: how long a waiting run stays in memory. Tests use 0, to park at every wait.
        queues: the queues whose runs the worker executes; None for all.

    Attributes:
        key: the key of the worker's row in the table ``workers``; None until it has registered. `Membership` assigns
            it, and a new one after each eviction.
        accepts_runs: whether the worker claims runs. `Membership` sets it after each registration. It is cleared by
            `Claimer` when it notices an eviction, by `Membership.start_over`, and by `Shutdown`.
        attempts: the attempts that execute or linger, by run key.
        running: the steps that are executing.
        stall: which branch is executing on the event loop, and since when. `Watchdog` reads it.
        variables: the context variables of which each attempt gets a copy.
        stores_schedules: whether the worker stores the schedules that workflows declare. `connect.py` sets it.
        replay_checks_in_progress: how many replay checks that `start_replay_check` started are in progress. Their runs
            are claimed, but have no attempt.
        skipped_event_by_run: the runs that this worker leaves to others, as the number of each run's last event by run
            key. They match only other workers' code, or an ancestor's queue is paused. `Claimer` and `Claim` add the
            entries. One is removed when its run has a newer event, and all when the workers or the pauses change.
        make_attempt: creates an attempt. `EarlierRunsWarning` and the testing tools replace it to observe attempts.
        on_joined: called when the worker has registered, or has new workflows or schedules. The engine assigns a
            function that looks for due timers.
        errors_by_run: the exceptions of the failures that are being committed, for their alerts.
    """

    def __init__(
        self,
        store: Store,
        readers: ReaderPool,
        writer: Writer,
        clock: Clock,
        ids: Ids,
        logs: RunLogs,
        *,
        concurrency: int,
        threads: int | None = None,
        linger_s: float,
        queues: frozenset[str] | None = None,
    ) -> None:
        self.store, self.liveness = store, store.liveness
        self.readers = readers
        self.writer = writer
        self.clock = clock
        self.ids = ids
        self.logs = logs
        self.errors = writer.errors
        self.loop = asyncio.get_running_loop()
        self.tasks = BackgroundTasks(writer.errors)
        self.variables = self.tasks.variables
        self.linger_s = linger_s
        self.concurrency = concurrency
        self.stall = LoopUsage()
        self.running = RunningSteps(writer, clock)
        self.attempts: dict[int, Attempt] = {}
        self.warm = WarmRuns(self.tasks.spawn)
        self.key: int | None = None
        self.accepts_runs = False
        self._is_interrupted = False
        """Whether `set_interrupted` currently holds all attempts."""
        self.queues = queues
        self.stores_schedules = False
        self.replay_checks_in_progress = 0
        self.skipped_event_by_run: dict[int, int] = {}
        self.starts = StartCommands(writer, clock, ids)
        self.callbacks: Callbacks = Callbacks(self, self.tasks, self.serves)
        # Other objects implement these methods of `Host`. Binding them here saves a forwarding call.
        self.start_command = self.starts.build
        self.start_child = start_child
        self.call_back = self.callbacks.call_back
        self.remember_options = self.callbacks.remember_options
        self.claimer = Claimer(self, self.warm, concurrency)
        self.threads = StepThreads(concurrency, self.claimer.on_ready, threads)
        self.processes = StepProcesses()
        self.step_limits: StepLimits = StepLimits(writer, clock)
        self.parent_clocks = ParentClocks(self)
        self.log = logs.add
        self.warn_once = logs.warn_once
        self.kill_steps = self.processes.kill_steps
        self.store_last_checkpoints = self.running.leave
        self.claimer.capacity.watch(concurrency)
        self.make_attempt: Callable[..., Attempt] = Attempt
        self.on_joined: Callable[[], None] = lambda: None
        self._completer = Completer(self, logs, self.callbacks, self.tasks)
        self._timeouts = Timeouts(self, logs, self.callbacks, self._completer)
        self.errors_by_run = self._completer.errors_by_run
        self._lingering: dict[Claim, Eviction] = {}
        """The attempts that only wait, and so have no slot. The one that has waited longest is first."""
        self._releasing: set[tuple[int, int]] = set()
        """The run key and epoch of each claim that `release_claim` is still trying to release."""
        self._no_attempts_left: asyncio.Event = asyncio.Event()
        """Set when the last attempt leaves `attempts`."""

    @property
    def executing(self) -> int:
        """The number of attempts in memory that are not only waiting."""
        return len(self.attempts) - len(self._lingering)

    def serves(self, workflow: Workflow[..., Any], chosen_queue: str | None = None) -> bool:
        """Return whether this worker serves a run's queue: the one its start chose, or else the workflow's."""
        return self.queues is None or (chosen_queue or workflow.queue) in self.queues

    # ----------------------------------------------------------------- claiming

    def start_attempts(self, claimed: list[tuple[RunState, list[Event]]]) -> None:
        """Start an attempt for each run whose claim is committed. Each run comes with the events its claim read."""
        for state, events in claimed:
            if state.owner != self.key:
                continue  # The run ended, or another worker took it, in the same transaction.
            # An earlier claim whose commit was in doubt may be queued for release. If it has the same epoch, it never
            # committed, and releasing it would release this claim instead.
            self._releasing.discard((state.key, state.epoch))
            self.claimer.on_started(state)
            stale_attempt = self.attempts.get(state.key)
            if stale_attempt is not None:
                # The new claim supersedes the one under which this attempt executes.
                stale_attempt.eviction.fence()
            try:
                workflow = find_workflow(state.workflow)
            except UnknownWorkflowError:
                self.claimer.on_stopped(state.key)
                continue
            try:
                self._start_attempt(workflow, state, events)
            except Exception as error:  # noqa: BLE001 - the other claimed runs must still begin
                self._quarantine_unstarted(state, error)

    def _quarantine_unstarted(self, state: RunState, error: Exception) -> None:
        """Quarantine a claimed run whose attempt could not be created. Otherwise it would be claimed endlessly."""
        self.errors.report(f"cannot begin run {state.id}", error)
        if state.key not in self.attempts:
            self.claimer.on_stopped(state.key)
            self.quarantine(state, describe(error))

    def quarantine(self, claimed: RunState, problem: str) -> None:
        """Release a claimed run whose journal is unusable, and open an attention request that holds the run."""
        self.writer.execute_nowait(lambda transaction: self.claimer.quarantine.hold(transaction, claimed.key, problem))
        self.release_claim(claimed)

    def _start_attempt(self, workflow: Workflow[..., Any], state: RunState, events: list[Event]) -> None:
        """Create the attempt of a claimed run, or resume its warm attempt.

        `events` are the whole current chapter if that is short, and otherwise only the events of the claim. The code
        starts at once if `events` are all that it needs. In every other case, `_catch_up` continues in the background.
        """
        attempt = self.warm.take(state, workflow) if state.key in self.warm.copies else None
        # `state.chapter` is the number of the chapter's first event.
        can_start_now = attempt is None and events[0].number == state.chapter
        # A run has an `origin` if it is a retry or fork of another run.
        if can_start_now and (state.attempt > 1 or state.origin is not None):
            # A retry or fork must go through `_catch_up` if `_check_inherited_records` has work to do.
            can_start_now = not (uses_patches(workflow) or needs_check(events))
        if attempt is None:
            attempt = self.make_attempt(self, workflow, state, History())
        else:
            attempt.claim.renew(state)
        if can_start_now:
            attempt.journal.load(attempt.journal.new_reader(), events)
        self._apply_holds(attempt)
        self.attempts[state.key] = attempt
        if not can_start_now:
            # This keeps the code from advancing until `_catch_up` has read the journal.
            attempt.scheduler.set_loading(True)
            self.tasks.spawn(self._catch_up(attempt, attempt.claim.state))
            return
        self.start_code(attempt)
        # A cancel is waiting for the verdict of ``before_cancel``.
        if state.cancel == "asked":
            self.judge_cancel(attempt)
        if state.due_at is not None or state.timed_out:
            self.check_timeout(attempt)

    def _apply_holds(self, attempt: Attempt) -> None:
        """Bring a new or warm attempt up to date with the worker's shutdown, interrupt and paused queues."""
        if not self.accepts_runs:
            attempt.barrier.hold("shutdown")
        # A warm attempt may still have a hold whose cause has ended since, so these two also release.
        if self._is_interrupted or "interrupt" in attempt.barrier.holds:
            attempt.barrier.set_interrupted(self._is_interrupted)
        if self.claimer.pauses or "queue" in attempt.barrier.holds:
            self._update_pause_hold(attempt)

    async def _catch_up(self, attempt: Attempt, claimed: RunState) -> None:
        """Read the journal of an attempt, start or continue its code, and pass on the events that it missed."""
        is_warm = attempt.scheduler.root is not None  # Only code that has started has a root branch.
        missed = await catch_up(attempt, claimed, self.quarantine, self._check_inherited_records)
        attempt.scheduler.set_loading(False)
        if not attempt.claim.is_over:
            if not is_warm:
                self.start_code(attempt)
            self.on_changes({attempt.claim.key: Change(attempt.claim.state, missed)})
            self.check_timeout(attempt)
        elif not is_warm:
            # The code never started, so nothing else would end the attempt and free its slot.
            # This calls `attempt_ended`, with `Unwind` as the error and no result.
            attempt.has_ended(Unwind(), None)

    @staticmethod
    async def _check_inherited_records(attempt: Attempt) -> None:
        """Run the replay checks that a retry or fork may need before its code starts."""
        await check_reactions(attempt)
        if not attempt.claim.is_over:
            await find_earlier_patches(attempt)

    def start_code(self, attempt: Attempt) -> None:
        """Call the workflow's function for an attempt whose journal has been read."""
        self.variables.copy().run(attempt.start, execute_workflow(attempt))

    # ---------------------------------------------------------- attempt lifecycle

    def attempt_ended(self, attempt: Attempt, error: BaseException | None, result: Any) -> None:
        """Record the end of an attempt whose code returned, raised or was unwound, and free its slot."""
        # A warm attempt has already given up its claim and its slot.
        if attempt.claim.phase in PARKED:
            self.warm.on_attempt_ended(attempt)
            return
        if self.attempts.get(attempt.claim.key) is attempt:
            del self.attempts[attempt.claim.key]
        # Deferred writes are those that had to wait until the replay had caught up.
        if attempt.write_buffer.deferred:
            attempt.write_buffer.write_deferred()  # An attempt that is being unwound records nothing.
        if not attempt.claim.is_over:
            # The attempt enters its last phase; see `_runtime/core/phases.py`.
            attempt.claim.move("end")
            # A misuse of the context replaces the code's own error or result.
            error = attempt.diagnostics.final_error(error)
            if error is not None:
                self.tasks.spawn(self._completer.end_with_error(attempt, error))
            else:
                self._completer.end_with_result(attempt, result)
        self._free_slot(attempt.claim)

    def end_halted(self, attempt: Attempt) -> None:
        """End an attempt that ran out of time inside a saga, once the saga's undos have run.

        Such an attempt was *halted*: its code starts nothing more. The time was that of a cancel's cleanup, or the
        run's timeout.
        """
        if attempt.claim.state.cancel != "cancelling":
            self.check_timeout(attempt)
        elif attempt.scope.is_cancelled:
            self._completer.end_cut_off(attempt)
        else:
            self._timeouts.release_for_cleanup(attempt)

    def restart_steps(self, attempt: Attempt) -> None:
        """Stop the executing steps of an attempt, and release its run so that they begin again."""
        self.tasks.spawn(self._timeouts.restart_steps(attempt))

    def fail_attempt(self, attempt: Attempt, error: Exception) -> None:
        """Unwind the code of an attempt, and end the attempt with an error."""
        # None: no command releases the run, because `Completer` sends the one that ends the attempt.
        attempt.eviction.leave(None)
        self.tasks.spawn(self._completer.end_with_error(attempt, error))

    def _free_slot(self, claim: Claim) -> None:
        """Account for an attempt that has left `attempts`. A lingering attempt has freed its slot already."""
        has_slot = self._lingering.pop(claim, None) is None
        self.claimer.on_stopped(claim.key, has_slot=has_slot)
        if not self.attempts:
            self._no_attempts_left.set()

    def on_attempt_idle(self, claim: Claim) -> None:
        """Free the slot of an attempt that is only waiting. If too many attempts linger, park the oldest."""
        if claim not in self._lingering:
            self._lingering[claim] = self.attempts[claim.key].eviction
            self.claimer.on_stopped(claim.key)
        if len(self._lingering) > limits.LINGERING_RUNS:
            next(iter(self._lingering.values())).park()

    def on_attempt_active(self, claim: Claim) -> None:
        """Take a slot again for an attempt that continues after waiting."""
        if claim in self._lingering:
            del self._lingering[claim]
            self.claimer.on_started(claim.state, has_waited=True)

    def keep_warm(self, claim: Claim) -> bool:
        """Try to keep the attempt of a run that is about to park in memory, and return whether it is kept."""
        if not self.warm.add(self.attempts[claim.key]):
            return False
        del self.attempts[claim.key]
        self._free_slot(claim)
        return True

    def release_claim(self, claimed: RunState) -> None:
        """Release a run to all workers, if this claim on the run still holds. `claimed` is its state at the claim.

        This is also safe for a claim whose commit is in doubt. After a failure of the store, the release is retried for
        as long as the worker accepts runs.
        """
        key_and_epoch = claimed.key, claimed.epoch
        # `start_attempts` may remove the entry, which calls off the release.
        self._releasing.add(key_and_epoch)

        def release(transaction: Transaction) -> None:
            if key_and_epoch not in self._releasing:
                return
            state = transaction.state(claimed.key)
            # A run that was claimed without being read (see `Claimer.on_announced`) has an empty id until the store
            # acknowledges the claim.
            is_same_run = claimed.id in (state.id, "")
            is_ours = is_same_run and state.owner == self.key and state.epoch == claimed.epoch
            if is_ours and not state.is_final:
                # Give up the claim and leave the run ready. `is_lost` notes that steps may have been cut off.
                command = c.Yield(state.epoch, state.event, release=True, runnable=True, is_lost=state.executing)
                transaction.apply(state.key, command)

        def released(operation: Operation) -> None:
            if isinstance(operation.error, StoreError) and self.accepts_runs:
                self.loop.call_later(_RETRY_S, retry)
            else:
                self._releasing.discard(key_and_epoch)

        def retry() -> None:
            if self.accepts_runs:
                self.writer.put(FunctionOperation(release, released))

        self.writer.put(FunctionOperation(release, released))

    def on_loop(self, function: Callable[..., Any], *args: Any) -> None:
        """Call a function on the event loop, from any thread. Does nothing once the loop is closed."""
        try:
            running_loop = asyncio.get_running_loop()
        except RuntimeError:
            running_loop = None
        if running_loop is self.loop:
            function(*args)
        elif not self.loop.is_closed():
            self.loop.call_soon_threadsafe(function, *args)

    # ------------------------------------------------------ services for attempts

    def start_detached(
        self, transaction: Transaction, workflow: Workflow[..., Any], start: c.Start, starter: RunState
    ) -> tuple[str, bool]:
        """Start a run without a parent, on behalf of the run `starter`. Return the run's id, and whether it is new.

        The run inherits the labels of `starter`, and the people who started `starter` count as its starters too.
        """
        start = with_inherited_starters(with_inherited_labels(start, starter.labels), starter)
        state, is_new = accept(transaction, workflow, start._replace(started_in=starter.id), workflow.run_options)
        # A dry run only collects the transaction's reads, and must change nothing outside of it.
        if is_new and not transaction.is_dry_run:
            self.callbacks.remember_options(state.id, workflow.run_options)
        return state.id, is_new

    def check_options(self, workflow: Workflow[..., Any], options: RunOptions) -> None:
        """Reject a start's options if they contain functions that only a worker of another queue could call."""
        if not self.serves(workflow, options.queue):
            reject_functions(options, options.queue or workflow.queue)

    def start_replay_check(self, attempt: Attempt, difference: Difference) -> None:
        """Start a replay check for a run whose code differs from its journal, which releases or stops the run."""

        async def check_replay() -> None:
            try:
                await resolve_mismatch(attempt, difference)
            finally:
                self.replay_checks_in_progress -= 1

        self.replay_checks_in_progress += 1
        self.tasks.spawn(check_replay())

    def judge_cancel(self, attempt: Attempt) -> None:
        """Call ``before_cancel`` in the background, and record whether it vetoes the cancel."""
        # This marks the attempt as ending until the verdict is committed.
        attempt.eviction.set_verdict_pending("cancel", True)
        self.tasks.spawn(self._completer.consult_before_cancel(attempt))

    def check_timeout(self, attempt: Attempt) -> None:
        """Schedule a check of an attempt's timeout if the run is already due, as it may be when it is claimed."""
        state = attempt.claim.state
        if is_overdue(state) or (state.due_at is not None and state.due_at <= self.clock.now()):
            self.loop.call_soon(self.on_timer_due, state.key)

    def on_timer_due(self, key: int) -> None:
        """Check the timeout of a run whose timer is due. Only the worker that owns a run decides on its timeout."""
        attempt = self.attempts.get(key)
        if attempt is not None and not attempt.claim.is_over:
            self.tasks.spawn(self._confirm_and_apply_timeout(attempt))

    async def _confirm_and_apply_timeout(self, attempt: Attempt) -> None:
        """Apply a run's timeout, unless the run still has time once its time without a worker is discounted."""
        state = attempt.claim.state
        due_at = timeout_at(state)
        # Only the clock of a run that has waited for children can have counted such time; see `parent_clocks.py`.
        if due_at is not None and may_count_downtime(state):
            is_due = due_at <= self.clock.now() and await self.parent_clocks.confirm_timeout(state.key)
            if not is_due:
                return
        await self._timeouts.apply(attempt)

    # -------------------------------------------------------------- distribution

    def on_changes(self, changes: dict[int, Change]) -> None:
        """Pass committed changes to the attempts of their runs, and claim runs that became ready."""
        for key, change in changes.items():
            attempt = self.attempts.get(key)
            if attempt is not None:
                try:
                    attempt.on_change(changes)
                except Exception as error:  # noqa: BLE001 - the other attempts must still get their changes
                    self.errors.report(f"cannot pass a change on to run {attempt.claim.id}", error)
            elif key in self.warm.copies:
                self.warm.on_run_changed(change.state, self.key)
            if key in self.skipped_event_by_run and self.skipped_event_by_run[key] != change.state.event:
                del self.skipped_event_by_run[key]
            if change.state.ready_at is not None:
                # This includes a run that had an attempt here: the attempt has just been fenced, and any worker may
                # claim the run.
                self.claimer.may_have_backlog = True
        if self.claimer.may_have_backlog:
            self.claimer.claim_more()

    def apply_pauses(self) -> None:
        """Hold the runs of paused queues and workflows, and continue the runs whose pause has ended."""
        for attempt in list(self.attempts.values()):
            was_paused = "queue" in attempt.barrier.holds
            # `pump` lets the attempt act on the change.
            if self._update_pause_hold(attempt) != was_paused:
                attempt.pump()
        self.parent_clocks.correct_all()
        self.skipped_event_by_run.clear()
        # As after a registration, search for all ready runs, since the end of a pause announces none.
        self.claimer.on_joined()
        self.tasks.spawn(self._refill_queues())

    async def _refill_queues(self) -> None:
        """Admit the runs that a pause kept waiting for a limit. Retry while the store fails."""
        while self.accepts_runs:
            with contextlib.suppress(StoreError):  # The writer has logged the error.
                return await refill_queues(self.writer)
            await asyncio.sleep(_RETRY_S)

    def _update_pause_hold(self, attempt: Attempt) -> bool:
        """Hold or release an attempt according to the pauses of queues and workflows. Return whether it is held."""
        with contextlib.suppress(Unwind):  # `Unwind` means that the store has failed, and the claim is lost.
            load = partial(attempt.journal.read, self.store.loop_reader.load)
            # The second argument sets or releases the hold. `load` reads the run's ancestors, whose pauses count too.
            attempt.barrier.hold("queue", self.claimer.is_paused(attempt.claim.state, load))
        return "queue" in attempt.barrier.holds

    def set_interrupted(self, is_interrupted: bool) -> None:
        """Keep all attempts from starting steps, or let them start steps again.

        The command line uses this while it follows a run. Nothing is stored, so the hold ends with this process.
        """
        self._is_interrupted = is_interrupted
        for attempt in list(self.attempts.values()):
            attempt.barrier.set_interrupted(is_interrupted)
            if not is_interrupted:
                attempt.pump()

    def park_runs(self) -> None:
        """For a shutdown, start no more steps, and park each run as soon as its running steps have ended."""
        self.warm.clear()
        # Put the running steps in the journal at once, because they may be about to be cut off.
        self.running.record_now(self.running.steps)
        for attempt in list(self.attempts.values()):
            attempt.barrier.hold("shutdown")
            if attempt.pending_work.is_idle:
                attempt.eviction.park_now()

    async def wait_until_idle(self, timeout_s: float) -> None:
        """Wait until no attempt executes or lingers. At the timeout, return without an error."""
        if self.attempts:
            self._no_attempts_left.clear()
            with contextlib.suppress(TimeoutError):
                await asyncio.wait_for(self._no_attempts_left.wait(), timeout_s)
