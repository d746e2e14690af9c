"""The worker: takes the runs that `Claims` chooses, keeps their attempts, and is what an attempt sees of the engine."""

from __future__ import annotations

import asyncio
import contextlib
import ctypes
import inspect
import logging
from collections.abc import Callable
from concurrent.futures import Future
from contextvars import Context
from datetime import datetime, timedelta
from typing import Any

from osprotocol import _limits
from osprotocol._clock import US_PER_MS, Clock, from_datetime
from osprotocol._definition.parameters import digest_of_input
from osprotocol._engine.runs import admission
from osprotocol._engine.runs.retry_fork import newest_of, start_child
from osprotocol._engine.runs.start import labels_of
from osprotocol._engine.worker import completer, deployed_limits
from osprotocol._engine.worker.catch_up import catch_up
from osprotocol._engine.worker.claimer import Claims
from osprotocol._engine.worker.journal_loader import SHORT
from osprotocol._engine.worker.logs import RunLogs
from osprotocol._engine.worker.warm_runs import WarmRuns
from osprotocol._error_log import describe
from osprotocol._ids import Ids
from osprotocol._lifecycle import commands as c
from osprotocol._lifecycle import spending
from osprotocol._lifecycle.policy import parse_policy, policy_text, with_starters
from osprotocol._lifecycle.state import OWN_LIMIT, Event, RequestState, RunState
from osprotocol._runtime.core.attempt import Attempt
from osprotocol._runtime.core.driver import Stall
from osprotocol._runtime.core.foreign_awaits import where
from osprotocol._runtime.core.host import Place
from osprotocol._runtime.core.process_pool import StepProcesses
from osprotocol._runtime.core.running_steps import RunningSteps, executing_attempt
from osprotocol._runtime.core.threads import StepThreads
from osprotocol._runtime.failures import error_info, summary_of, traceback_of
from osprotocol._runtime.replay import Replay, read_journal
from osprotocol._runtime.versions import Definition, definitions_elsewhere
from osprotocol._store import callback_urls, messages
from osprotocol._store.interface import Store
from osprotocol._store.reader import read_input
from osprotocol._store.reader_pool import Readers
from osprotocol._store.transaction import Change, FunctionOperation, Operation, Transaction
from osprotocol._store.writer import Writer
from osprotocol._tasks import within
from osprotocol._values.json import digest, encode
from osprotocol._values.large import LARGE_BYTES, stand_in
from osprotocol.engine import callback_starters, for_nobody, inherited_starters
from osprotocol.errors import (
    EngineClosedError,
    FencedError,
    OSProtocolError,
    StoreError,
    UnknownWorkflowError,
)
from osprotocol.protocol.limit import Limit
from osprotocol.protocol.retry import Retry
from osprotocol.protocol.run import RunOptions, no_options
from osprotocol.workflow import Workflow, find_workflow, known_workflows, running

_RETRY_S = 0.2
_ANSWER_S = 10.0
"""A step's thread waits no longer for the event loop, which may be about to end."""
_US = timedelta(microseconds=1)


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
        self.ask = readers.tell
        self.writer = writer
        self.clock = clock
        self.ids = ids
        self.logs = logs
        self.errors = writer.errors
        self.loop = asyncio.get_running_loop()
        self.variables = for_nobody()
        self.variables.run(executing_attempt.set, None)
        self.linger_s = linger_s
        self.concurrency = concurrency
        self.stall = Stall()
        self.running = RunningSteps(writer, clock)
        self.attempts: dict[int, Attempt] = {}
        self.warm = WarmRuns(self.spawn)
        self.options_by_run = options_by_run
        self.key: int | None = None
        self.accepts = False
        self.selected: frozenset[str] | None = None
        self.free = concurrency
        self._lingering: dict[Attempt, None] = {}
        self.claims = Claims(self)
        self.threads = StepThreads(concurrency, self.claims.look)
        self.processes = StepProcesses()
        self.unusable: set[int] = set()
        self.left: dict[int, int] = {}
        self._living: tuple[Transaction, list[tuple[Any, ...]]] | None = None
        self._giving_back: set[tuple[int, int]] = set()
        self._tasks: set[asyncio.Task[Any]] = set()
        self.abandoned: list[Any] = []
        self.make_attempt: Callable[..., Attempt] = Attempt
        self.on_evicted: Callable[[], None] = lambda: None
        self.on_joined: Callable[[], None] = lambda: None
        self.call_in_turn: Callable[[str, int, str, Callable[[], Any]], None] = lambda *_: None
        self._ended: asyncio.Event = asyncio.Event()

    @property
    def is_late(self) -> bool:
        """Whether others may take this process for dead, and execute its runs."""
        return self.store.living.is_late

    @property
    def executing(self) -> int:
        """Attempts in memory that do not just wait."""
        return len(self.attempts) - len(self._lingering)

    # ----------------------------------------------------------------- claiming

    def claim(self, transaction: Transaction, key: int) -> None:
        """Take a run: owner and epoch change, and its journal is read, in this transaction."""
        assert self.key is not None
        try:
            state = transaction.state(key)
            events = transaction.journal(key) if state.event - state.chapter < SHORT else []
            if "run.retrying" in [event.type for event in events]:
                read_journal(events)  # what a retry forgets is the only thing in it that may make no sense
            workflow = known_workflows().get(state.workflow)
            is_other_version = workflow is not None and state.version not in (None, workflow.version)
            if is_other_version and self._has_own_worker(transaction, state):
                self.left[key] = state.event
                return
            if workflow is not None and deployed_limits.requeue(transaction, workflow, key):
                return
            if admission.hold_back(transaction, key):
                return
            decision = transaction.apply(key, c.Claim(self.key, workflow.code if workflow is not None else ""))
        except FencedError:
            return
        except Exception as error:
            if transaction.fails_all_items(error):
                raise
            transaction.drop()
            self._set_aside(transaction, key, str(error))
            return
        transaction.keep()
        transaction.claimed.append((decision.state, [*events, *decision.events]))

    def _has_own_worker(self, transaction: Transaction, run: RunState) -> bool:
        """Whether another worker has the version that a run was started with, and has not given the run up."""
        if self._living is None or self._living[0] is not transaction:
            self._living = transaction, transaction.rows("living_workers")
        found = definitions_elsewhere(self._living[1], self.key, run, transaction.state_if_any, transaction.now)
        if not any(one.version == run.version for one in found):
            return False
        return run.version not in read_journal(transaction.journal(run.key)).gave_up

    def _set_aside(self, transaction: Transaction, key: int, problem: str) -> None:
        """A run is damaged: it is held if that can still be written, and nobody else is kept from going on."""
        try:
            self._quarantine(transaction, key, problem)
        except (OSProtocolError, ValueError, KeyError, TypeError) as error:
            transaction.drop()
            if key not in self.unusable:
                self.unusable.add(key)
                logging.getLogger("osprotocol").error("cannot execute the run in row %d: %s (%s)", key, problem, error)

    def _quarantine(self, transaction: Transaction, key: int, problem: str) -> None:
        prompt = (
            f"The journal of this run is damaged ({problem}), so the run was stopped. Cancel it, or restore a backup."
        )
        payload = encode({"reason": "damaged"})
        if transaction.state(key).cancel != "none":
            transaction.apply(key, c.Cancel("damaged journal", graceful=False))
            transaction.keep()
            return
        transaction.apply(
            key,
            c.OpenRequest(
                None, transaction.next_request_key(), "attention", None, prompt, payload, digest(prompt.encode())
            ),
        )
        transaction.keep()

    def begin(self, claimed: list[tuple[RunState, list[Event]]]) -> None:
        """Start the attempts of runs whose claim is committed."""
        for state, events in claimed:
            if state.owner != self.key:
                continue  # it ended, or was taken away, in the same transaction
            # A claim that was in doubt did not happen if this one, which is committed, has its epoch.
            self._giving_back.discard((state.key, state.epoch))
            self.free -= 1
            self.claims.begins(state)
            known = self.attempts.get(state.key)
            if known is not None:
                known.fence()
            try:
                workflow = find_workflow(state.workflow)
            except UnknownWorkflowError:
                self.free += 1
                continue
            try:
                self._begin(workflow, state, events)
            except Exception as error:  # noqa: BLE001 - the other claimed runs begin all the same
                self._not_begun(state, error)

    def _not_begun(self, state: RunState, error: Exception) -> None:
        """No attempt could be made of a claimed run: it is held for a person, or it would be claimed without end."""
        self.errors.report(f"cannot begin run {state.id}", error)
        if state.key not in self.attempts:
            self.free += 1
            self.claims.stops(state.key)
            self.hold_damaged(state, describe(error))

    def hold_damaged(self, claimed: RunState, problem: str) -> None:
        """Give a run back whose journal makes no sense, and ask a person."""
        self.put_quietly(lambda transaction: self._set_aside(transaction, claimed.key, problem))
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
            catch_up(self, attempt)
            return
        attempt.last = events[-1]
        self.start_code(attempt)
        if state.cancel == "asked":
            self.judge_cancel(attempt)
        if state.due_at is not None:
            self.watch_timeout(attempt)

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
                self.spawn(completer.end_with_error(self, attempt, error))
            else:
                completer.end_with_result(self, attempt, result)
        self._room(attempt)

    def give_up(self, attempt: Attempt, error: Exception) -> None:
        """Take the code of an attempt out of memory, and end the attempt with an error."""
        attempt.leave(None)
        self.spawn(completer.end_with_error(self, attempt, error))

    def _room(self, attempt: Attempt) -> None:
        if attempt not in self._lingering:
            self.free += 1
        self._lingering.pop(attempt, None)
        self.claims.stops(attempt.key)
        if not self.attempts:
            self._ended.set()

    def lingers(self, attempt: Attempt) -> None:
        """The attempt only waits now: its place is free for another."""
        if attempt not in self._lingering:
            self._lingering[attempt] = None
            self.free += 1
            self.claims.stops(attempt.key)
        if len(self._lingering) > _limits.LINGERING_RUNS:
            next(iter(self._lingering)).park()

    def works(self, attempt: Attempt) -> None:
        """The attempt goes on after it only waited."""
        if attempt in self._lingering:
            del self._lingering[attempt]
            self.free -= 1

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
        self._giving_back.add(claim)

        def release(transaction: Transaction) -> None:
            if claim not in self._giving_back:
                return
            state = transaction.state(claimed.key)
            is_ours = state.id == claimed.id and state.owner == self.key and state.epoch == claimed.epoch
            if is_ours and not state.is_final:
                transaction.apply(state.key, c.Yield(state.epoch, state.event, release=True, runnable=True))

        def released(operation: Operation) -> None:
            if isinstance(operation.error, StoreError) and self.accepts:
                self.loop.call_later(_RETRY_S, again)
            else:
                self._giving_back.discard(claim)

        def again() -> None:
            if self.accepts:
                self.writer.put(FunctionOperation(release, released))

        self.writer.put(FunctionOperation(release, released))

    def put_quietly(self, run: Callable[[Transaction], Any]) -> None:
        """Do something in a transaction that nobody waits for, unless this process is closing."""
        with contextlib.suppress(EngineClosedError):
            self.writer.put(FunctionOperation(run))

    def spawn(self, coroutine: Any) -> None:
        """Run something of ours beside the attempts; kept until it ends."""
        task = self.loop.create_task(coroutine, context=self._variables_aside())
        self._tasks.add(task)
        task.add_done_callback(self._task_ended)

    def _task_ended(self, task: asyncio.Task[Any]) -> None:
        self._tasks.discard(task)
        if not task.cancelled() and (error := task.exception()) is not None:
            self.errors.report("a task of the worker failed", error)

    def _variables_aside(self) -> Context:
        """Context variables for what is no part of a workflow's code; what it logs still goes to the run's log."""
        variables = self.variables.copy()
        attempt = executing_attempt.get()
        if attempt is not None and attempt.branch_here() is not None:
            variables.run(executing_attempt.set, attempt)
        return variables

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

    def callback_url(self, key: str, name: str) -> str:
        """Where a service sends a message to the runs that wait for a key; asked by a step, on any thread."""
        found: Future[str] = Future()

        def ask() -> None:
            try:
                found.set_result(callback_urls.url_for(self.store.here, key, name))
            except OSProtocolError as error:
                found.set_exception(error)

        self.on_loop(ask)
        return found.result(_ANSWER_S)

    def definitions_elsewhere(self, run: RunState) -> list[Definition]:
        """The workflows with which other workers would execute a run now."""
        here = self.store.here
        return definitions_elsewhere(here.rows("living_workers"), self.key, run, here.load, self.clock.now())

    def start_child(self, transaction: Transaction, start: c.Start, before: str | None) -> RunState:
        """Start a child run, which may continue the one `before`."""
        start = start._replace(line=admission.line_below(transaction, start.line, start.parent))
        return start_child(transaction, start, before)

    def wait_for_message(self, transaction: Transaction, key: int, command: c.OpenRequest, after: int) -> bool:
        """Let a run wait for a message later than `after`, or give it one that is there; whether it returned one."""
        return messages.wait_for(transaction, key, command, after)

    def stop_waiting(self, transaction: Transaction, key: int, command: c.Withdraw) -> bool:
        """A run needs no message where it waited for one; one that it was given there is for a later wait."""
        return messages.stop_waiting(transaction, key, command)

    def pass_over(self, transaction: Transaction, key: int, request: RequestState, command: c.RefuseAnswer) -> None:
        """A run cannot use the message that it was given, and waits for the next."""
        messages.pass_over(transaction, key, request, command)

    def value_of(self, digest: str) -> bytes:
        """JSON of a large value, read on the spot."""
        return self.store.here.value(digest)

    def input_of(self, run_id: str) -> tuple[str, str] | None:
        """JSON of what a run was started with, and its digest; None if it is gone."""
        state = self.store.here.find(run_id)
        data = None if state is None else read_input(self.store.here.rows, state.key)
        return None if state is None or data is None else (data.decode(), state.input_digest)

    def newest_of(self, run_id: str) -> str:
        """The last of the runs that continue a run, one after the other; the run itself if there is none."""
        newest = newest_of(self.store.here.find, run_id)
        return run_id if newest is None else newest.id

    def start_command(
        self,
        workflow: Workflow[..., Any],
        data: bytes,
        options: RunOptions | None,
        by: str | None = None,
        caller: str | None = None,
    ) -> c.Start:
        """The command that starts a run, with a new id.

        Its starters are `by` and those in the options. A client passes its person as `caller`: then the run also
        inherits the starters of a run around the call, and that person counts only if there is no other starter.
        """
        options, default = options or no_options(), workflow.options
        cancel, limit = options.cancel or default.cancel, options.limit or default.limit
        if len(data) > LARGE_BYTES:
            self.writer.has_large = True
        policy = policy_text(
            options.timeout or default.timeout,
            options.retry or default.retry,
            cancel,
            limit,
            options.budget or default.budget,
        )
        starters: tuple[str, ...] = () if by is None else (by,)
        if options.by is not None or default.by is not None:
            starters += (*options.starters, *default.starters)
        if caller is not None:
            is_in_run = running.get() is not None or callback_starters.get()  # most starts are not, and save the call
            starters = (starters + inherited_starters() if is_in_run else starters) or (caller,)
        return c.Start(
            key=0,
            id=self.ids.run_id(self.clock.now()),
            workflow=workflow.name,
            version=workflow.version,
            input=data.decode() if len(data) <= LARGE_BYTES else stand_in(data),
            input_digest=digest_of_input(data),
            policy=with_starters(policy, starters) if starters else policy,
            labels=labels_of(workflow, data, options) if options.labels or default.labels or workflow._title else "{}",
            idempotency_key=options.idempotency_key,
            judged=cancel is not None and cancel.before_cancel is not None,
            start_at=None if options.start_at is None else self._instant(options.start_at),
            line=None if limit is None else admission.line_of(workflow, data, limit),
            limit_source=None
            if limit is None
            else OWN_LIMIT
            if options.limit
            else admission.source_of(workflow, limit),
            head_start=(options.head_start_ms or default.head_start_ms) * US_PER_MS,
        )

    def _instant(self, moment: datetime | timedelta) -> int:
        return self.clock.now() + moment // _US if isinstance(moment, timedelta) else from_datetime(moment)

    def limit_of(self, workflow: str) -> Limit | None:
        """The limit of a workflow's runs, as its code says."""
        known = known_workflows().get(workflow)
        return None if known is None else known.options.limit

    def with_parent(self, start: c.Start, key: int, parent: RunState, position: str) -> c.Start:
        """The same start for a child of a run."""
        starters = (*parse_policy(start.policy).starters, *parse_policy(parent.policy).starters)
        policy = with_starters(spending.below(start.policy, parent.policy), starters)
        return start._replace(
            key=key, parent=parent.key, parent_id=parent.id, position=position, depth=parent.depth + 1, policy=policy
        )

    def remember_options(self, run_id: str, options: RunOptions | None) -> None:
        """Keep options with functions for as long as this process lives."""
        if options is not None and options.has_functions:
            self.options_by_run[run_id] = options

    def options_of(self, attempt: Attempt) -> RunOptions:
        """The options whose functions apply to a run: its starter's, else its workflow's."""
        given = self.options_by_run.get(attempt.id) or RunOptions()
        default = attempt.workflow.options
        return RunOptions(
            timeout=given.timeout or default.timeout,
            retry=given.retry or default.retry,
            cancel=given.cancel or default.cancel,
        )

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

    async def should_retry(self, attempt: Attempt, retry: Retry, error: Exception) -> bool:
        """What the retry's function says; True without one, False when it fails itself."""
        if retry.should_retry is None:
            return True
        return bool(await self.call_back(attempt.key, "should_retry", retry.should_retry, error, default=False))

    async def call_back(
        self,
        key: int,
        name: str,
        function: Callable[..., Any],
        *args: Any,
        default: Any = None,
        run: RunState | None = None,
    ) -> Any:
        """Call a user's function, plain or async; an exception is told as an event and changes nothing."""
        variables = self._variables_aside()
        state = self.attempts[key].state if key in self.attempts else run
        if state is not None:
            variables.run(callback_starters.set, parse_policy(state.policy).starters)
        try:
            value = variables.run(function, *args)
            return await within(variables, value) if inspect.isawaitable(value) else value
        except Exception as error:  # noqa: BLE001 - the user's code may raise anything
            logging.getLogger("osprotocol").warning("callback %s failed: %s", name, summary_of(error))
            info = error_info(error)
            told = encode({"callback": name, "error": info["type"], "message": info["message"][:1_000],
                           "traceback": traceback_of(error)})  # fmt: skip
            self.put_quietly(lambda transaction: transaction.apply(key, c.Note("callback.error", told)))
            return default

    def judge_cancel(self, attempt: Attempt) -> None:
        """Ask before_cancel, and tell the run what it said."""
        attempt.judging = True
        self.spawn(completer.judge_cancel(self, attempt))

    def watch_timeout(self, attempt: Attempt) -> None:
        """Judge the timeout of a run that was claimed when it was due."""
        state = attempt.state
        if state.due_at is not None and state.due_at <= self.clock.now():
            self.loop.call_soon(self.timer_due, state.key)

    def timer_due(self, key: int) -> None:
        """A timer of a run that we hold is due: its timeout is judged here, by the one that holds it."""
        attempt = self.attempts.get(key)
        if attempt is not None and not attempt.unwinding:
            self.spawn(completer.judge_timeout(self, attempt))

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

    def hand_over_runs(self) -> None:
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
