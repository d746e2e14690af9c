"""`Worker`: executes the runs that `Claimer` claims, and is the `Host` of their attempts."""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import Callable
from functools import partial
from typing import Any

from osprotocol._engine.runs.paused_runs import refill_queues
from osprotocol._engine.runs.start import StartCommands, accept, inheriting, start_child
from osprotocol._engine.worker.callbacks import Callbacks, reject_functions
from osprotocol._engine.worker.claimer import Claimer
from osprotocol._engine.worker.completer import Completer
from osprotocol._engine.worker.journal_loader import catch_up
from osprotocol._engine.worker.logs import RunLogs
from osprotocol._engine.worker.parent_clocks import ParentClocks
from osprotocol._engine.worker.step_limits import StepLimits
from osprotocol._engine.worker.tasks import BackgroundTasks
from osprotocol._engine.worker.warm_runs import WarmRuns
from osprotocol._foundation import limits
from osprotocol._foundation.clock import Clock
from osprotocol._foundation.ids import Ids
from osprotocol._lifecycle import commands as c
from osprotocol._lifecycle.active_clock import may_count_downtime
from osprotocol._lifecycle.holds import is_overdue
from osprotocol._lifecycle.policy import parse_policy, with_starters
from osprotocol._lifecycle.state import Event, RunState
from osprotocol._lifecycle.transition import timeout_at
from osprotocol._runtime.calls.compare import Difference
from osprotocol._runtime.calls.describe import uses_patches
from osprotocol._runtime.core.attempt import Attempt
from osprotocol._runtime.core.claim import Claim
from osprotocol._runtime.core.driver import Stall
from osprotocol._runtime.core.eviction import Eviction
from osprotocol._runtime.core.phases import PARKED
from osprotocol._runtime.core.pools.process_pool import StepProcesses
from osprotocol._runtime.core.pools.running_steps import RunningSteps
from osprotocol._runtime.core.pools.threads import StepThreads
from osprotocol._runtime.replay.history import History
from osprotocol._runtime.signals import Unwind
from osprotocol._store.interface import Store
from osprotocol._store.reader_pool import ReaderPool
from osprotocol._store.transaction import Change, FunctionOperation, Operation, Transaction
from osprotocol._store.writer import Writer
from osprotocol._tracing.error_log import describe
from osprotocol.errors import StoreError, UnknownWorkflowError
from osprotocol.protocol.run import RunOptions
from osprotocol.workflow import Workflow, find_workflow

_RETRY_S = 0.2


class Worker:
    """Executes runs of the workflows that this process defines.

    Args:
        concurrency: how many runs execute at once; runs that wait for people or timers do not count.
        threads: how many sync steps execute at once, if not as many as usual.
        linger_s: seconds that a waiting run stays in memory; 0 is the always-park mode for tests.
        queues: it executes only the workflows of these queues; None for all.

    Attributes:
        key: its row in the table of workers; None until it has registered.
        accepts: whether it claims runs.
        stores_schedules: whether it stores the schedules that workflows declare.
        rehearsals: how many of its runs have no attempt, because they are being rehearsed.
        left: runs that fit only other workers' code, or whose ancestor's queue is paused, each with its last event.
            They are not claimed here until they have a newer event, or the workers or pauses change.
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
        self.stall = Stall()
        self.running = RunningSteps(writer, clock)
        self.attempts: dict[int, Attempt] = {}
        self.warm = WarmRuns(self.tasks.spawn)
        self.key: int | None = None
        self.accepts = False
        self._is_interrupted = False
        self.queues = queues
        self.stores_schedules = False
        self.rehearsals = 0
        self.left: dict[int, int] = {}
        self.starts = StartCommands(writer, clock, ids)
        self.callbacks: Callbacks = Callbacks(self, self.tasks, self.serves)
        # The parts of `Host` that others implement. They are bound here, so they cost no extra call.
        self.start_command, self.start_child = self.starts.build, start_child
        self.call_back = self.callbacks.call_back
        self.remember_options = self.callbacks.remember_options
        self.claimer = Claimer(self, self.warm, concurrency)
        self.threads = StepThreads(concurrency, self.claimer.on_ready, threads)
        self.processes = StepProcesses()
        self.step_limits: StepLimits = StepLimits(writer, clock)
        self.parent_clocks = ParentClocks(self)
        self.log, self.warn_once, self.kill_steps = logs.add, logs.warn_once, self.processes.kill_steps
        self.store_last_checkpoints = self.running.leave
        self.claimer.capacity.watch(concurrency)
        self.make_attempt: Callable[..., Attempt] = Attempt
        self.on_joined: Callable[[], None] = lambda: None
        self._completer = Completer(self, logs, self.callbacks, self.tasks)
        self.errors_by_run = self._completer.errors
        self._lingering: dict[Claim, Eviction] = {}
        self._releasing: set[tuple[int, int]] = set()
        self._ended: asyncio.Event = asyncio.Event()

    @property
    def executing(self) -> int:
        """The number of attempts in memory that are not only waiting."""
        return len(self.attempts) - len(self._lingering)

    def serves(self, workflow: Workflow[..., Any], chosen: str | None = None) -> bool:
        """Return whether this worker has the queue that a start has `chosen`, or else that of its workflow."""
        return self.queues is None or (chosen or workflow.queue) in self.queues

    # ----------------------------------------------------------------- claiming

    def begin(self, claimed: list[tuple[RunState, list[Event]]]) -> None:
        """Start the attempts of runs whose claim is committed."""
        for state, events in claimed:
            if state.owner != self.key:
                continue  # it ended, or another worker took it, in the same transaction
            # If this committed claim has the epoch of a doubtful one, the doubtful one did not commit.
            self._releasing.discard((state.key, state.epoch))
            self.claimer.on_started(state)
            known = self.attempts.get(state.key)
            if known is not None:
                known.eviction.fence()
            try:
                workflow = find_workflow(state.workflow)
            except UnknownWorkflowError:
                self.claimer.on_stopped(state.key)
                continue
            try:
                self._begin(workflow, state, events)
            except Exception as error:  # noqa: BLE001 - the other claimed runs must still begin
                self._quarantine_unstarted(state, error)

    def _quarantine_unstarted(self, state: RunState, error: Exception) -> None:
        """Quarantine a claimed run whose attempt could not be created. Otherwise it would be claimed endlessly."""
        self.errors.report(f"cannot begin run {state.id}", error)
        if state.key not in self.attempts:
            self.claimer.on_stopped(state.key)
            self.quarantine(state, describe(error))

    def quarantine(self, claimed: RunState, problem: str) -> None:
        """Release a run whose journal is unusable, and open an attention request for it."""
        self.writer.put_quietly(lambda transaction: self.claimer.quarantine(transaction, claimed.key, problem))
        self.release_claim(claimed)

    def _begin(self, workflow: Workflow[..., Any], state: RunState, events: list[Event]) -> None:
        """Create or resume the attempt. `events` are the whole chapter, or start at the claim if that is long."""
        attempt = self.warm.take(state, workflow) if state.key in self.warm.copies else None
        is_read = attempt is None and events[0].number == state.chapter
        if is_read and (state.attempt > 1 or state.origin is not None):
            is_read = not uses_patches(workflow)  # see `find_earlier_patches`, which needs the phase of loading
        if attempt is None:
            attempt = self.make_attempt(self, workflow, state, History())
        else:
            attempt.claim.renew(state)
        if is_read:
            attempt.journal.load(attempt.journal.new_reader(), events)
        self._apply_holds(attempt)
        self.attempts[state.key] = attempt
        if not is_read:
            attempt.scheduler.set_loading(True)
            self.tasks.spawn(self._catch_up(attempt, attempt.claim.state))
            return
        self.start_code(attempt)
        if state.cancel == "asked":
            self.judge_cancel(attempt)
        if state.due_at is not None or state.timed_out:
            self.check_timeout(attempt)

    def _apply_holds(self, attempt: Attempt) -> None:
        """Bring a new or warm attempt up to date with what holds this worker's runs."""
        if not self.accepts:
            attempt.barrier.hold("shutdown")
        if self._is_interrupted or "interrupt" in attempt.barrier.holds:
            attempt.barrier.set_interrupted(self._is_interrupted)
        if self.claimer.pauses or "queue" in attempt.barrier.holds:
            self._check_pause(attempt)

    async def _catch_up(self, attempt: Attempt, claimed: RunState) -> None:
        from osprotocol._engine.worker.mismatches import find_earlier_patches  # as in `start_code`

        is_warm = attempt.scheduler.root is not None
        missed = await catch_up(attempt, claimed, self.quarantine, find_earlier_patches)
        attempt.scheduler.set_loading(False)
        if not attempt.claim.is_over:
            if not is_warm:
                self.start_code(attempt)
            self.on_changes({attempt.claim.key: Change(attempt.claim.state, missed)})
            self.check_timeout(attempt)
        elif not is_warm:
            attempt.has_ended(Unwind(), None)

    def start_code(self, attempt: Attempt) -> None:
        """Call the workflow's function for an attempt whose journal has been read."""
        from osprotocol._runtime.operations.context import execute  # see `Backend.monitor`

        self.variables.copy().run(attempt.start, execute(attempt))

    # ---------------------------------------------------------- attempt lifecycle

    def attempt_ended(self, attempt: Attempt, error: BaseException | None, result: Any) -> None:
        """Complete an attempt whose code returned or raised."""
        if attempt.claim.phase in PARKED:
            self.warm.ended(attempt)
            return
        if self.attempts.get(attempt.claim.key) is attempt:
            del self.attempts[attempt.claim.key]
        if attempt.write_buffer.deferred:
            attempt.write_buffer.write_deferred()  # an attempt that unwinds records nothing
        if not attempt.claim.is_over:
            attempt.claim.move("end")
            error = attempt.diagnostics.verdict(error)
            if error is not None:
                self.tasks.spawn(self._completer.end_with_error(attempt, error))
            else:
                self._completer.end_with_result(attempt, result)
        self._free_slot(attempt.claim)

    def end_halted(self, attempt: Attempt) -> None:
        """End an attempt that is out of time, now that the undos of its sagas have run."""
        if attempt.claim.state.cancel == "cancelling":
            self._completer.end_cut_off(attempt)
        else:
            self.check_timeout(attempt)

    def fail_attempt(self, attempt: Attempt, error: Exception) -> None:
        """Unload the code of an attempt, and end the attempt with an error."""
        attempt.eviction.leave(None)
        self.tasks.spawn(self._completer.end_with_error(attempt, error))

    def _free_slot(self, claim: Claim) -> None:
        self.claimer.on_stopped(claim.key, has_slot=self._lingering.pop(claim, None) is None)
        if not self.attempts:
            self._ended.set()

    def on_attempt_idle(self, claim: Claim) -> None:
        """Free the slot of an attempt that is only waiting."""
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
        """Try to keep an attempt warm that is about to park its run. Returns whether it stays in memory."""
        if not self.warm.add(self.attempts[claim.key]):
            return False
        del self.attempts[claim.key]
        self._free_slot(claim)
        return True

    def release_claim(self, claimed: RunState) -> None:
        """Release a run to all workers if this claim on it still holds. Retries until the store works."""
        claim = claimed.key, claimed.epoch
        self._releasing.add(claim)

        def release(transaction: Transaction) -> None:
            if claim not in self._releasing:
                return
            state = transaction.state(claimed.key)
            is_same_run = claimed.id in (state.id, "")  # a predicted run has no id until its claim is acknowledged
            is_ours = is_same_run and state.owner == self.key and state.epoch == claimed.epoch
            if is_ours and not state.is_final:
                command = c.Yield(state.epoch, state.event, release=True, runnable=True, is_lost=state.executing)
                transaction.apply(state.key, command)

        def released(operation: Operation) -> None:
            if isinstance(operation.error, StoreError) and self.accepts:
                self.loop.call_later(_RETRY_S, retry)
            else:
                self._releasing.discard(claim)

        def retry() -> None:
            if self.accepts:
                self.writer.put(FunctionOperation(release, released))

        self.writer.put(FunctionOperation(release, released))

    def on_loop(self, function: Callable[..., Any], *args: Any) -> None:
        """Call a function on the event loop, from any thread. Does nothing once the loop is closed."""
        try:
            here = asyncio.get_running_loop()
        except RuntimeError:
            here = None
        if here is self.loop:
            function(*args)
        elif not self.loop.is_closed():
            self.loop.call_soon_threadsafe(function, *args)

    # ------------------------------------------------------ services for attempts

    def start_detached(
        self, transaction: Transaction, workflow: Workflow[..., Any], start: c.Start, starter: RunState
    ) -> tuple[str, bool]:
        """Start a run without a parent for the code of `starter`. Return its id, and whether it is new."""
        starters = (*parse_policy(start.policy).starters, *parse_policy(starter.policy).starters)
        start = inheriting(start, starter.labels)._replace(policy=with_starters(start.policy, starters))
        state, is_new = accept(transaction, workflow, start._replace(started_in=starter.id), workflow.run_options)
        if is_new and not transaction.is_dry:
            self.callbacks.remember_options(state.id, workflow.run_options)
        return state.id, is_new

    def check_options(self, workflow: Workflow[..., Any], options: RunOptions) -> None:
        """Reject the functions in a start's options that only a worker of another queue could call."""
        if not self.serves(workflow, options.queue):
            reject_functions(options, options.queue or workflow.queue)

    def diagnose(self, attempt: Attempt, difference: Difference) -> None:
        """Rehearse the run of an attempt that has met a difference, and then release or stop it."""
        from osprotocol._engine.worker.mismatches import settle  # as in `start_code`

        async def check_replay() -> None:
            try:
                await settle(attempt, difference)
            finally:
                self.rehearsals -= 1

        self.rehearsals += 1
        self.tasks.spawn(check_replay())

    def judge_cancel(self, attempt: Attempt) -> None:
        """Call ``before_cancel`` in the background, and record its verdict."""
        attempt.eviction.set_judging("cancel", True)
        self.tasks.spawn(self._completer.judge_cancel(attempt))

    def check_timeout(self, attempt: Attempt) -> None:
        """Check the timeout of a run that was already due when it was claimed."""
        state = attempt.claim.state
        if is_overdue(state) or (state.due_at is not None and state.due_at <= self.clock.now()):
            self.loop.call_soon(self.on_timer_due, state.key)

    def on_timer_due(self, key: int) -> None:
        """Check the timeout of a run whose timer is due. Only the worker that owns a run decides on its timeout."""
        attempt = self.attempts.get(key)
        if attempt is not None and not attempt.claim.is_over:
            self.tasks.spawn(self._judge_timeout(attempt))

    async def _judge_timeout(self, attempt: Attempt) -> None:
        state = attempt.claim.state
        due_at = timeout_at(state)
        if due_at is not None and may_count_downtime(state):
            is_due = due_at <= self.clock.now() and await self.parent_clocks.confirm_timeout(state.key)
            if not is_due:
                return
        await self._completer.judge_timeout(attempt)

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
                self.warm.changed(change.state, self.key)
            if key in self.left and self.left[key] != change.state.event:
                del self.left[key]
            if change.state.ready_at is not None:
                # Also if it had an attempt here: that has just been fenced, and any worker may claim the run.
                self.claimer.backlog = True
        if self.claimer.backlog:
            self.claimer.claim_more()

    def obey_pauses(self) -> None:
        """Hold the runs of paused queues and workflows, and continue those that were resumed."""
        for attempt in list(self.attempts.values()):
            was_paused = "queue" in attempt.barrier.holds
            if self._check_pause(attempt) != was_paused:
                attempt.pump()
        self.parent_clocks.correct_all()
        self.left.clear()
        self.claimer.on_joined()
        self.tasks.spawn(self._refill_queues())

    async def _refill_queues(self) -> None:
        while self.accepts:
            with contextlib.suppress(StoreError):  # the writer has logged it
                return await refill_queues(self.writer)
            await asyncio.sleep(_RETRY_S)

    def _check_pause(self, attempt: Attempt) -> bool:
        with contextlib.suppress(Unwind):  # the store has failed, so the run is no longer ours
            load = partial(attempt.journal.read, self.store.loop_reader.load)
            attempt.barrier.hold("queue", self.claimer.is_paused(attempt.claim.state, load))
        return "queue" in attempt.barrier.holds

    def set_interrupted(self, is_interrupted: bool) -> None:
        """Start no more steps, or start them again. Nothing is stored, so the hold ends with this process."""
        self._is_interrupted = is_interrupted
        for attempt in list(self.attempts.values()):
            attempt.barrier.set_interrupted(is_interrupted)
            if not is_interrupted:
                attempt.pump()

    def park_runs(self) -> None:
        """Start no more steps, and park each run as soon as its running steps have ended."""
        self.warm.clear()
        self.running.record_now(self.running.steps)
        for attempt in list(self.attempts.values()):
            attempt.barrier.hold("shutdown")
            if attempt.pending_work.is_idle:
                attempt.eviction.park_now()

    async def wait_until_idle(self, timeout_s: float) -> None:
        """Wait until no attempt is in memory, or until the timeout."""
        if self.attempts:
            self._ended.clear()
            with contextlib.suppress(TimeoutError):
                await asyncio.wait_for(self._ended.wait(), timeout_s)
