"""`Worker`: executes the runs that `Claimer` claims, and is the `Host` of their attempts."""

from __future__ import annotations

import asyncio
import contextlib
import ctypes
import logging
from collections.abc import Callable
from functools import partial
from typing import Any

from osprotocol import _limits
from osprotocol._clock import Clock
from osprotocol._engine.runs import overflow
from osprotocol._engine.runs.start import StartCommands, existing_run, start_child
from osprotocol._engine.worker.callbacks import Callbacks
from osprotocol._engine.worker.catch_up import catch_up
from osprotocol._engine.worker.claimer import Claimer
from osprotocol._engine.worker.completer import Completer
from osprotocol._engine.worker.journal_loader import pages_of
from osprotocol._engine.worker.logs import RunLogs
from osprotocol._engine.worker.tasks import BackgroundTasks
from osprotocol._engine.worker.warm_runs import WarmRuns
from osprotocol._error_log import describe
from osprotocol._ids import Ids
from osprotocol._lifecycle import commands as c
from osprotocol._lifecycle.state import Event, RunState
from osprotocol._runtime.core.attempt import Attempt
from osprotocol._runtime.core.driver import Stall
from osprotocol._runtime.core.foreign_awaits import where
from osprotocol._runtime.core.host import Place
from osprotocol._runtime.core.process_pool import StepProcesses
from osprotocol._runtime.core.running_steps import RunningSteps
from osprotocol._runtime.core.threads import StepThreads
from osprotocol._runtime.replay import Replay, read_journal
from osprotocol._runtime.signals import Unwind
from osprotocol._store.interface import Store
from osprotocol._store.reader import newest_of
from osprotocol._store.reader_pool import Readers
from osprotocol._store.transaction import Change, FunctionOperation, Operation, Transaction
from osprotocol._store.writer import Writer
from osprotocol.engine import Acting
from osprotocol.errors import (
    StoreError,
    UnknownWorkflowError,
)
from osprotocol.protocol.run import RunOptions
from osprotocol.workflow import Workflow, find_workflow

_RETRY_S = 0.2


class Worker:
    """Executes runs of the workflows that this process knows.

    Args:
        concurrency: how many runs execute at once; runs that wait for people or timers do not count.
        linger_s: seconds that a waiting run stays in memory; 0 is the always-park mode for tests.
        options_by_run: options with functions, of runs that this process started.

    Attributes:
        variables: the context variables when the client opened. Attempts and callbacks each begin with a copy.
        selected: the workflows that it executes, with the child runs that they start; None for all that it knows.
        left: runs that the code here does not fit and others' may, with their last event then: until something more
            happens to them, they are not claimed here.
        unusable: runs that are too damaged to be executed or stopped.
    """

    def __init__(
        self,
        store: Store,
        readers: Readers,
        writer: Writer,
        clock: Clock,
        ids: Ids,
        logs: RunLogs,
        *,
        concurrency: int,
        linger_s: float,
        options_by_run: dict[str, RunOptions],
    ) -> None:
        self.store = store
        self.readers = readers
        self.writer = writer
        self.clock = clock
        self.ids = ids
        self.logs = logs
        self.errors = writer.errors
        self.loop = asyncio.get_running_loop()
        self.tasks = BackgroundTasks(writer.errors)
        self._tasks = self.tasks.pending
        self.variables = self.tasks.variables
        self.linger_s = linger_s
        self.concurrency = concurrency
        self.stall = Stall()
        self.running = RunningSteps(writer, clock)
        self.attempts: dict[int, Attempt] = {}
        self.warm = WarmRuns(self.tasks.spawn)
        self.key: int | None = None
        self.accepts = False
        self.left: dict[int, int] = {}
        self.abandoned: list[Any] = []
        self.starts = StartCommands(writer, clock, ids)
        self.callbacks = Callbacks(readers, writer, self.tasks, self.attempts, options_by_run)
        # The parts of `Host` that others implement. They are bound here, so they cost no extra call.
        self.start_command, self.start_child = self.starts.build, start_child
        self.call_back, self.should_retry = self.callbacks.call_back, self.callbacks.should_retry
        self.remember_options, self.put_quietly = self.callbacks.remember_options, writer.put_quietly
        self.claims = Claimer(self, store, writer, self.warm, concurrency)
        self.threads = StepThreads(concurrency, self.claims.look)
        self.processes = StepProcesses()
        self.make_attempt: Callable[..., Attempt] = Attempt
        self.on_joined: Callable[[], None] = lambda: None
        self._completer = Completer(self, logs, self.callbacks, self.tasks)
        self._lingering: dict[Attempt, None] = {}
        self._releasing: set[tuple[int, int]] = set()
        self._ended: asyncio.Event = asyncio.Event()

    @property
    def selected(self) -> frozenset[str] | None:
        return self.claims.selected

    @selected.setter
    def selected(self, names: frozenset[str] | None) -> None:
        self.claims.selected = names

    @property
    def is_late(self) -> bool:
        """Whether others may take this process for dead, and execute its runs."""
        return self.store.living.is_late

    @property
    def executing(self) -> int:
        """Attempts in memory that do not just wait."""
        return len(self.attempts) - len(self._lingering)

    # ----------------------------------------------------------------- claiming

    def accept(
        self, transaction: Transaction, start: c.Start, options: RunOptions | None, who: Acting | None
    ) -> tuple[RunState, bool]:
        """Store a run, which this process takes at once if it can; or give the run that there is instead, and False.

        Args:
            transaction: in which that happens.
            start: the command.
            options: with the starter's functions.
            who: for whom a server acts.
        """
        if start.idempotency_key is not None or start.line is not None:  # most starts have neither, and save the call
            existing = existing_run(transaction, start, options)
            if existing is not None:
                return existing, False
            if start.line is not None and overflow.is_due(start, transaction.now):
                start = start._replace(start_at=None)
        begins_at_once = start.line is None and start.start_at is None
        claim = self.claims.claim_for_new_run(transaction, start.workflow) if begins_at_once else None
        decision = transaction.apply(None, start if claim is None else start._replace(claim=claim), who=who)
        # Before the commit, which the first callback follows, and only for a run that is really new.
        self.callbacks.remember_options(start.id, options)
        if claim is not None:
            transaction.claimed.append((decision.state, decision.events))
        return decision.state, True

    def begin(self, claimed: list[tuple[RunState, list[Event]]]) -> None:
        """Start the attempts of runs whose claim is committed."""
        for state, events in claimed:
            if state.owner != self.key:
                continue  # it ended, or was taken away, in the same transaction
            # A claim that was in doubt did not happen if this one, which is committed, has its epoch.
            self._releasing.discard((state.key, state.epoch))
            self.claims.free -= 1
            self.claims.begins(state)
            known = self.attempts.get(state.key)
            if known is not None:
                known.fence()
            try:
                workflow = find_workflow(state.workflow)
            except UnknownWorkflowError:
                self.claims.free += 1
                continue
            try:
                self._begin(workflow, state, events)
            except Exception as error:  # noqa: BLE001 - the other claimed runs begin all the same
                self._not_begun(state, error)

    def _not_begun(self, state: RunState, error: Exception) -> None:
        """No attempt could be made of a claimed run: it is held for a person, or it would be claimed without end."""
        self.errors.report(f"cannot begin run {state.id}", error)
        if state.key not in self.attempts:
            self.claims.free += 1
            self.claims.stops(state.key)
            self.quarantine(state, describe(error))

    def quarantine(self, claimed: RunState, problem: str) -> None:
        """Give a run back whose journal makes no sense, and ask a person."""
        self.put_quietly(lambda transaction: self.claims.set_aside(transaction, claimed.key, problem))
        self.give_back(claimed)

    def _begin(self, workflow: Workflow[..., Any], state: RunState, events: list[Event]) -> None:
        """`events` are all of the chapter, or only those from the claim on if it is long."""
        attempt = self.warm.take(state, workflow) if state.key in self.warm.copies else None
        is_read = attempt is None and events[0].number == state.chapter
        if attempt is None:
            attempt = self.make_attempt(self, workflow, state, read_journal(events) if is_read else Replay())
        else:
            attempt.reclaim(state)
        attempt.stopping = not self.accepts
        self.attempts[state.key] = attempt
        if not is_read:
            attempt.unread = []
            attempt.runnable += 1  # its code must not advance until the journal is read
            self.tasks.spawn(self._catch_up(attempt, attempt.state))
            return
        attempt.last = events[-1]
        self.start_code(attempt)
        if state.cancel == "asked":
            self.judge_cancel(attempt)
        if state.due_at is not None:
            self.watch_timeout(attempt)

    async def _catch_up(self, attempt: Attempt, claimed: RunState) -> None:
        is_warm = attempt.root is not None
        pages_from = partial(pages_of, self.readers, claimed, is_local=self.store.is_local)
        missed = await catch_up(attempt, claimed, pages_from, self.quarantine)
        attempt.unread = None
        attempt.runnable -= 1
        if not attempt.unwinding:
            if not is_warm:
                self.start_code(attempt)
            self.on_changes({attempt.key: Change(attempt.state, missed)})
            self.watch_timeout(attempt)
        elif not is_warm:
            attempt.has_ended(Unwind(), None)

    def start_code(self, attempt: Attempt) -> None:
        """Call the workflow's function for an attempt whose journal has been read."""
        from osprotocol._runtime.operations.context import execute  # see `Machine.attend`

        self.variables.copy().run(attempt.start, execute(attempt))

    # -------------------------------------------------- what an attempt tells us

    def attempt_ended(self, attempt: Attempt, error: BaseException | None, result: Any) -> None:
        """The code of an attempt returned or raised."""
        if attempt.is_parked:
            self.warm.ended(attempt)
            return
        if self.attempts.get(attempt.key) is attempt:
            del self.attempts[attempt.key]
        if not attempt.unwinding:
            attempt.unwinding = True
            error = attempt.verdict(error)
            if error is not None:
                self.tasks.spawn(self._completer.end_with_error(attempt, error))
            else:
                self._completer.end_with_result(attempt, result)
        self._room(attempt)

    def give_up(self, attempt: Attempt, error: Exception) -> None:
        """Take the code of an attempt out of memory, and end the attempt with an error."""
        attempt.leave(None)
        self.tasks.spawn(self._completer.end_with_error(attempt, error))

    def _room(self, attempt: Attempt) -> None:
        if attempt not in self._lingering:
            self.claims.free += 1
        self._lingering.pop(attempt, None)
        self.claims.stops(attempt.key)
        if not self.attempts:
            self._ended.set()

    def lingers(self, attempt: Attempt) -> None:
        """The attempt only waits now: its place is free for another."""
        if attempt not in self._lingering:
            self._lingering[attempt] = None
            self.claims.free += 1
            self.claims.stops(attempt.key)
        if len(self._lingering) > _limits.LINGERING_RUNS:
            next(iter(self._lingering)).park()

    def works(self, attempt: Attempt) -> None:
        """The attempt goes on after it only waited."""
        if attempt in self._lingering:
            del self._lingering[attempt]
            self.claims.free -= 1

    def keep(self, attempt: Attempt) -> bool:
        """The attempt is about to park its run: whether it stays in memory, in case the run is claimed here again."""
        if not self.warm.add(attempt):
            return False
        del self.attempts[attempt.key]
        self._room(attempt)
        return True

    def abandon(self, attempt: Attempt, coroutine: Any) -> None:
        """Code that cannot be taken out of memory stays where it is, never resumed; its run goes on without it."""
        self.abandoned.append(coroutine)
        # Never freed, not even when the interpreter ends: that would close it, and so run the code that swallows all.
        ctypes.pythonapi.Py_IncRef(ctypes.py_object(coroutine))
        logging.getLogger("osprotocol").warning(
            "run %s: workflow %s cannot be parked, because it catches BaseException at %s; "
            "use 'except Exception:' instead of 'except:' or 'except BaseException:'",
            attempt.id,
            attempt.workflow.name,
            where(coroutine),
        )

    def lost(self, attempt: Attempt) -> None:
        """The store failed under the attempt: give the run back as soon as the store works again."""
        self.give_back(attempt.state.but(epoch=attempt.epoch))

    def give_back(self, claimed: RunState) -> None:
        """Let anybody go on with a run, if it is still ours as claimed; tried until the store works."""
        claim = claimed.key, claimed.epoch
        self._releasing.add(claim)

        def release(transaction: Transaction) -> None:
            if claim not in self._releasing:
                return
            state = transaction.state(claimed.key)
            is_ours = state.id == claimed.id and state.owner == self.key and state.epoch == claimed.epoch
            if is_ours and not state.is_final:
                transaction.apply(state.key, c.Yield(state.epoch, state.event, release=True, runnable=True))

        def released(operation: Operation) -> None:
            if isinstance(operation.error, StoreError) and self.accepts:
                self.loop.call_later(_RETRY_S, again)
            else:
                self._releasing.discard(claim)

        def again() -> None:
            if self.accepts:
                self.writer.put(FunctionOperation(release, released))

        self.writer.put(FunctionOperation(release, released))

    def on_loop(self, function: Callable[..., Any], *args: Any) -> None:
        """Call on the event loop, from whichever thread this is. One that outlives the loop tells nobody."""
        try:
            here = asyncio.get_running_loop()
        except RuntimeError:
            here = None
        if here is self.loop:
            function(*args)
        elif not self.loop.is_closed():
            self.loop.call_soon_threadsafe(function, *args)

    # ------------------------------------------------------ what an attempt asks

    def newest_of(self, run_id: str) -> str:
        """The last of the runs that continue a run, one after the other; the run itself if there is none."""
        newest = newest_of(self.store.here.find, run_id)
        return run_id if newest is None else newest.id

    def report_progress(self, attempt: Attempt, current: int, total: int, message: str | None) -> None:
        """Store how far the run is."""
        if not attempt.unwinding:
            text = None if message is None else str(message)[: _limits.TEXT_CHARACTERS]
            attempt.out.send(c.SetProgress(attempt.epoch, int(current), int(total), text))

    def log(
        self,
        attempt: Attempt,
        level: str,
        message: str,
        step: Place | None,
        fields: dict[str, Any],
        *,
        always: bool = False,
    ) -> None:
        """Add a line to the run's log, also to a full one if it is to be there `always`."""
        self.logs.add(attempt.key, attempt.id, attempt.state.attempt, level, message, step, fields, always=always)

    def warn_once(self, attempt: Attempt, message: str) -> None:
        """Add a warning to the run's log, unless the log has it."""
        self.logs.warn_once(attempt.key, attempt.id, attempt.state.attempt, message)

    def judge_cancel(self, attempt: Attempt) -> None:
        """Ask before_cancel, and tell the run what it said."""
        attempt.judging = True
        self.tasks.spawn(self._completer.judge_cancel(attempt))

    def watch_timeout(self, attempt: Attempt) -> None:
        """Judge the timeout of a run that was claimed when it was due."""
        state = attempt.state
        if state.due_at is not None and state.due_at <= self.clock.now():
            self.loop.call_soon(self.timer_due, state.key)

    def timer_due(self, key: int) -> None:
        """A timer of a run that we hold is due: its timeout is judged here, by the one that holds it."""
        attempt = self.attempts.get(key)
        if attempt is not None and not attempt.unwinding:
            self.tasks.spawn(self._completer.judge_timeout(attempt))

    # -------------------------------------------------------------- distribution

    def on_changes(self, changes: dict[int, Change]) -> None:
        """Tell the attempts what was committed for their runs."""
        for key, change in changes.items():
            attempt = self.attempts.get(key)
            if attempt is not None:
                try:
                    attempt.on_change(changes)
                except Exception as error:  # noqa: BLE001 - the other runs are told all the same
                    self.errors.report(f"cannot pass a change on to run {attempt.id}", error)
            elif key in self.warm.copies:
                self.warm.changed(change.state, self.key)
            if key in self.left and self.left[key] != change.state.event:
                del self.left[key]
            if change.state.ready_at is not None:
                # Also when an attempt was here: it has just been fenced, and the run is anybody's.
                self.claims.backlog = True
        if self.claims.backlog:
            self.claims.claim_more()

    def park_runs(self) -> None:
        """Begin no more steps, and park each run as soon as its running steps have ended."""
        self.warm.clear()
        for attempt in list(self.attempts.values()):
            attempt.stopping = True
            if attempt.is_still:
                attempt.park_now()

    async def wait_until_idle(self, timeout_s: float) -> None:
        """Wait until no run is in memory, or the time is over."""
        if self.attempts:
            self._ended.clear()
            with contextlib.suppress(TimeoutError):
                await asyncio.wait_for(self._ended.wait(), timeout_s)
