"""`EmbeddedEngine`: implements `Engine` in this process, on a SQLite file or a PostgreSQL database.

The protocol `Engine` in `osprotocol/engine.py` documents the public methods. This class connects the engine's parts and
delegates to them: `writer` commits all changes in batches, `readers` runs queries, `worker` executes runs, and `router`
passes on what was committed. Each commit runs the queued functions, then `_before_commit`, and once it is stored,
`_on_commit`. A *listener* is a function that receives the updates of one run.
"""

import asyncio
import contextlib
import sys
from collections.abc import AsyncGenerator, AsyncIterator, Callable, Mapping, Sequence
from dataclasses import replace
from datetime import datetime, timedelta
from functools import partial
from pathlib import Path
from typing import Any

from osprotocol._definition.catalog import Catalog
from osprotocol._engine.backend import Backend
from osprotocol._engine.bulk import BulkAction
from osprotocol._engine.change_router import ChangeRouter
from osprotocol._engine.messenger import Messenger
from osprotocol._engine.pausing import set_paused
from osprotocol._engine.pruning import Prune
from osprotocol._engine.run_commands import commit_command
from osprotocol._engine.runs import creations, overflow, retention, retry_fork, schedules, step_admission
from osprotocol._engine.runs.request_files import read_file
from osprotocol._engine.runs.spans import RunSpans
from osprotocol._engine.runs.start import accept, accept_in_caller_transaction, accept_many
from osprotocol._engine.scheduling import ScheduleActions
from osprotocol._engine.views.event_stream import follow_events
from osprotocol._engine.views.events import event_heads, events_after, log_lines, newest_events
from osprotocol._engine.views.failures import read_failures, read_histogram
from osprotocol._engine.views.large_values import read_chunks
from osprotocol._engine.views.lists import RunPage
from osprotocol._engine.views.lookup import RunFinder, find_key, find_request, find_run
from osprotocol._engine.views.parts import PartsReader, RunFollower
from osprotocol._engine.views.queues import read_queues
from osprotocol._engine.views.request_lists import RequestPage
from osprotocol._engine.views.schedules import all_schedules
from osprotocol._engine.views.snapshots import StoredUpdate, read_update, wire_request, with_whole_value
from osprotocol._engine.views.statistics import read_statistics
from osprotocol._engine.views.steps import read_steps
from osprotocol._engine.views.stream import StreamReader, as_items, item_of
from osprotocol._engine.views.workers import worker_info
from osprotocol._engine.worker.alerts import AlertReporter
from osprotocol._engine.worker.callbacks import reject_functions
from osprotocol._engine.worker.garbage import GcThresholdTuner
from osprotocol._engine.worker.lifespans import Lifespans
from osprotocol._engine.worker.logs import RunLogs
from osprotocol._engine.worker.membership import Membership, evict, reap_dead
from osprotocol._engine.worker.shutdown import Shutdown
from osprotocol._engine.worker.timers import DueTimers
from osprotocol._engine.worker.worker import Worker
from osprotocol._foundation import limits
from osprotocol._foundation.clock import Clock, SystemClock, to_datetime
from osprotocol._foundation.exit import process_exit
from osprotocol._foundation.ids import Ids, parse_id_suffix
from osprotocol._lifecycle import commands as c
from osprotocol._lifecycle.state import RequestState, RunState
from osprotocol._lifecycle.votes import check_person
from osprotocol._store import messages
from osprotocol._store.database import Database
from osprotocol._store.interface import CommitBatch, Reader
from osprotocol._store.published import read_state
from osprotocol._store.queries import ALL_ROWS
from osprotocol._store.reader_pool import ReaderPool
from osprotocol._store.transaction import Transaction
from osprotocol._store.writer import Writer
from osprotocol._text.alerts import Alerts
from osprotocol._tracing.provider import OTEL_TRACE_MODULE
from osprotocol.engine import (
    Acting,
    EventHead,
    Filter,
    Listener,
    Message,
    NewSchedule,
    RequestFilter,
    ScheduleAction,
    Update,
    acting,
    operating_system_user,
)
from osprotocol.errors import EngineClosedError, InvalidOptionError, LimitExceededError, OSProtocolError, StoreError
from osprotocol.protocol._pauses import PauseInfo, PauseKind
from osprotocol.protocol._previews import Holder, bytes_to_inline
from osprotocol.protocol._pruning import Removed
from osprotocol.protocol._queues import QueueHealth
from osprotocol.protocol._stream import StreamItem
from osprotocol.protocol.events import BulkResult, Event, LogLine, Page, Part, StepRecord, WorkerInfo, WorkflowInfo
from osprotocol.protocol.failures import Failures, Histogram
from osprotocol.protocol.request import Request
from osprotocol.protocol.run import RunOptions, refuse_connection
from osprotocol.protocol.schedule import ScheduleInfo
from osprotocol.protocol.snapshot import RunSnapshot
from osprotocol.protocol.statistics import Statistics
from osprotocol.workflow import Workflow, find_workflow, known_workflows
lazy from osprotocol._runtime.operations.steps.transactional import check_declared_transactions

_MAX_CACHED_KEYS = 1_000
_STARTS_PER_COMMIT = 250


class EmbeddedEngine:
    """The engine of one client. Create it on the event loop that will use it, and then await `begin`.

    A function for `writer.execute` runs in the next commit, and may be called more than once. There, `force_sync` syncs
    the commit even at durability ``normal``, `is_pure` allows dry runs, and `on_durable` is called right after the
    commit. The `needs` of a read are its queries, if known beforehand; giving them lets reads share a round trip.

    Args:
        path: the database file, for a backend that uses one.
        backend: opens the store, and provides the threads and the notifications of commits.
        durability: what a commit waits for: ``full``, ``normal`` or ``off``.
        concurrency: how many runs the worker executes at once. Runs that wait for people or timers do not count.
        threads: how many sync steps the worker executes at once; None for the default.
        clock: the source of the time; None for the system's clock.
        ids: the generator of ids; None for the default.
        linger_ms: how long a waiting run stays claimed before it is parked.
        grace_ms: how long running steps may continue when the worker stops.
        vfs: the name of a SQLite virtual file system, for tests; None for the default.
        queues: the queues whose runs the worker executes; None for all.

    Attributes:
        person: the operating system's user, who acts unless a server has set `acting`.
        notices: logs the warnings that people must see at once, most of which `reporter` detects.
        database: the access to the store for a server's services.
        _key_by_id: caches the keys of recently used runs. It is cleared when runs are deleted.
        _membership: this process's registration as a worker; None if it executes no runs.
    """

    name = "embedded"
    capabilities: Mapping[str, bool] = {
        "callbacks": True,
        "backup": True,
        "workers": True,
        "evict": True,
        "live_logs": True,
    }

    def __init__(
        self,
        path: Path,
        *,
        backend: Backend,
        durability: str = "full",
        concurrency: int = 100,
        threads: int | None = None,
        clock: Clock | None = None,
        ids: Ids | None = None,
        linger_ms: int = limits.LINGER_MS,
        grace_ms: int = limits.SHUTDOWN_GRACE_MS,
        vfs: str | None = None,
        queues: frozenset[str] | None = None,
    ) -> None:
        if concurrency < 1:
            raise InvalidOptionError("concurrency", f"must be at least 1, not {concurrency}")
        self.clock: Clock = clock or SystemClock()
        self.ids = ids or Ids()
        self.person = operating_system_user()
        self._closed = False
        self.lifespans = Lifespans()
        self._closing = asyncio.Lock()
        self._key_by_id: dict[str, int] = {}
        self._backend = backend
        self.store = self._backend.open_store(path, self.clock, durability, vfs)
        self.writer = Writer(self.store, self._on_commit, self._backend.new_thread())
        self.readers = ReaderPool(self.store, self._backend.new_thread)
        # The lambdas defer the lookup of `router`, which is built later because it needs the other parts.
        self.run_logs = RunLogs(self.readers, self.writer, self.clock, lambda: self.router.wake_subscribers())
        self.worker = Worker(
            self.store,
            self.readers,
            self.writer,
            self.clock,
            self.ids,
            self.run_logs,
            concurrency=concurrency,
            threads=threads,
            linger_s=linger_ms / 1_000,
            queues=queues,
        )
        self.shutdown = Shutdown(self.worker, grace_ms / 1_000)
        self.callbacks = self.worker.callbacks
        self.timers = DueTimers(self.worker, lambda: self.router.notify_deleted())
        self.notices = Alerts()
        self._garbage_collections = GcThresholdTuner()
        self.reporter = AlertReporter(self.worker, self.notices)
        self._spans = RunSpans(self.clock, self.writer.errors)
        self._membership: Membership | None = None
        self._stop_monitoring: Callable[[], None] = lambda: None
        self.router: ChangeRouter = ChangeRouter(
            self.worker, self.timers, watch=backend.watch_file(Path(f"{path}-wal")), on_deleted=self._key_by_id.clear
        )
        self.store.change_filter = self.router
        self._messenger = Messenger(self.store, self.readers, self.writer, self.router, self.clock, self._check_open)
        self._schedule_actions = ScheduleActions(
            self.worker, self.timers, self._check_open, is_worker=lambda: self._membership is not None
        )
        self.database = Database(
            self.store,
            self.readers,
            self.writer,
            self.clock,
            self.ids,
            subscribe=self.router.subscribe,
            wake_subscribers=self.router.wake_subscribers,
        )

    async def begin(self, *, worker: bool, log_level: int) -> None:
        """Start the engine: register as a worker if `worker` is True, and otherwise only follow changes."""
        admit = self.worker.claimer.claim_newly_ready if worker else overflow.admit_queued_runs
        self.store.before_commit = partial(self._before_commit, admit)
        if worker:
            await self.lifespans.enter()
            self.shutdown.track_subprocesses()
            if process_exit.is_ours:  # elsewhere, the program may still configure its databases
                check_declared_transactions()
            self._stop_monitoring = self._backend.start_monitoring(self.worker, log_level)
            self._membership = Membership(self.worker, self._on_membership_check)
            self.router.membership = self._membership
            # Listen for the commits of other processes.
            self.store.follow()
            # Sweep after each join and new workflow: nothing announces runs that came due or were parked meanwhile.
            self.worker.on_joined = self.timers.sweep
            self.router.on_failover.append(lambda: self.worker.step_limits.resync_slots(self.worker.key))
            await self._membership.join()
        else:
            self.notices.on_pending = self.router.feed.resume_signals
            with contextlib.suppress(OSProtocolError):  # a client that only reads may lack write access
                await reap_dead(self.store, self.writer, None)
        self.router.feed.ensure_active()

    def _before_commit(self, admit: Callable[[Transaction], None], transaction: Transaction) -> None:
        """Add the engine's own writes to a transaction. `admit` admits queued runs, and in a worker claims them."""
        # The first condition means that an operation has opened the queue of a step's limit.
        if transaction.step_queues is not None or transaction.may_affect_step_waits:
            step_admission.fill_all(transaction)  # first, so that this commit can claim the runs that it wakes
        admit(transaction)
        messages.log_unread(transaction)
        # The application has imported OpenTelemetry.
        if OTEL_TRACE_MODULE in sys.modules:
            self._spans.before_commit(transaction)
        for problem, error in transaction.item_errors:
            self.writer.errors.report(problem, error)

    def _on_commit(self, batch: CommitBatch) -> None:
        """Pass a finished commit to the engine's parts, and then begin executing the runs that it has claimed."""
        if OTEL_TRACE_MODULE in sys.modules:
            self._spans.on_commit(batch.changes)
        # A commit with these claims has failed, but may be stored all the same. No attempt will execute the runs.
        for state in batch.claims_in_doubt:
            self.worker.release_claim(state)
        self.worker.claimer.on_commit(batch)
        self.worker.parent_clocks.on_commit(batch.changes)
        if batch.external_changes:
            self.router.distribute(batch.external_changes)
        self.router.distribute(batch.changes)
        self.reporter.on_changes(batch.changes, self.worker.errors_by_run)
        if process_exit.is_ours:
            self._garbage_collections.on_commit(len(batch.claimed))
        if batch.claimed:
            self.worker.start_attempts(batch.claimed)

    async def find(self, run_id: str) -> RunState:
        """Return the run with that id, which may be shortened."""
        self._check_open()
        find = partial(find_run, run_id=run_id)
        # A search by the end of an id may be slow, and `read_small` would run it on the event loop.
        may_read_all_ids = parse_id_suffix(run_id) is not None
        lookup = self.readers.read(find) if may_read_all_ids else self.readers.read_small(find, needs=())
        return self._cache_key(await lookup)

    async def _read_run[T](self, run_id: str, read: Callable[[Reader, int], T], query: str, *arguments: object) -> T:
        """Return `read(reader, key)` for a run. Its named `query` joins the lookup's round trip if the key is known."""
        self._check_open()
        # No run has the key 0, so for an unknown key the query in advance finds nothing, and `read` makes its own.
        needs = [("load_run_by_id", (run_id,)), (query, (self._key_by_id.get(run_id, 0), *arguments))]
        return await self.readers.read(lambda reader: read(reader, find_key(reader, run_id)), needs)

    def _cache_key(self, state: RunState) -> RunState:
        """Cache the key of a run, dropping the oldest entry if the cache is full, and return `state`."""
        if state.idempotency_key is not None and not self.store.is_local:
            return state  # its id can recur after a prune, which a store that follows no commits does not notice
        self._key_by_id[state.id] = state.key
        if len(self._key_by_id) > _MAX_CACHED_KEYS:
            del self._key_by_id[next(iter(self._key_by_id))]
        return state

    async def _key_of(self, run_id: str) -> int:
        """Return the key of a run. The keys of recently used runs are cached."""
        self._check_open()
        return self._key_by_id.get(run_id) or (await self.find(run_id)).key

    def _check_open(self) -> None:
        """Raise an error if the engine is closed, its store is unusable, or the caller is on another event loop."""
        if self._closed:
            raise EngineClosedError()
        self.store.check_usable()  # first, or a forked child would be reported as using the wrong event loop
        self.writer.check_loop()

    async def _yield_to_loop(self) -> None:
        """Yield before a read on the event loop itself, so that a caller that polls cannot starve other tasks."""
        await asyncio.sleep(0)
        self._check_open()

    # ----------------------------------------------------- commands and queries

    async def start(
        self,
        workflow: Workflow[..., Any] | str,
        data: bytes,
        options: RunOptions | None,
        listener: Listener | None = None,
    ) -> Update:
        self._check_open()
        definition = find_workflow(workflow) if isinstance(workflow, str) else workflow
        self._prepare_start(definition, options)
        actor = acting.get()
        start = self.worker.starts.build(
            definition, data, options, None if actor is None else actor.person, self.person
        )
        if options is not None and options.connection is not None:
            state = await self._store_in_callers_transaction(definition, start, data, options)
            self.router.watch(state.key, listener)  # awaiting the run checks whether the caller has committed
            return StoredUpdate(self.store.loop_reader, self._cache_key(state), reply=state.id)

        store_start = partial(self._store_start, definition, start, options, actor)  # cheaper than a closure
        # Add the listener as soon as the run is stored, so that it misses no change.
        state, is_new = await self.writer.execute(
            store_start,
            force_sync=True,
            is_pure=True,
            on_durable=lambda stored: self.router.watch(stored[0].key, listener),
        )
        if not is_new:
            state = await self.find(state.id)  # it may have ended in the same commit
        self._cache_key(state)
        # If this process's worker owns the run, its cached state is the newest.
        return StoredUpdate(self.store.loop_reader, self.store.owned.get(state.key) or state, reply=state.id)

    def _prepare_start(self, workflow: Workflow[..., Any], options: RunOptions | None) -> None:
        """Let this process's worker get ready for the workflow, and reject functions that no worker would call."""
        if self._membership is None:
            reject_functions(options)
            return
        self._membership.before_start(workflow.name)
        if options is not None and options.has_functions:
            self.worker.check_options(workflow, options)

    async def _store_in_callers_transaction(
        self, workflow: Workflow[..., Any], start: c.Start, data: bytes, options: RunOptions
    ) -> RunState:
        """Store a new run in the open transaction of `options.connection`. It starts only if the caller commits."""
        if len(data) > limits.PAYLOAD_BYTES:
            subject = f"input of workflow {workflow.name!r} in your own transaction"
            raise LimitExceededError(subject, len(data), "PAYLOAD_BYTES", limits.PAYLOAD_BYTES)
        start = start._replace(input=data.decode())  # inline, because one statement must store the whole run
        return await accept_in_caller_transaction(
            self.store, self.readers, self.writer, workflow, start, options, self.clock.now()
        )

    def _store_start(
        self,
        workflow: Workflow[..., Any],
        start: c.Start,
        options: RunOptions | None,
        actor: Acting | None,
        transaction: Transaction,
    ) -> tuple[RunState, bool]:
        """Store a run, claimed here if possible. Return its state, and False if the start got an existing run."""
        claim_for = None if transaction.is_dry_run else self.worker.claimer.claim_for_new_run
        state, is_new = accept(transaction, workflow, start, options, actor, claim_for=claim_for)
        if is_new and not transaction.is_dry_run:  # before the commit, because the first callback follows it
            self.callbacks.remember_options(state.id, options)
        return state, is_new

    async def check_start(
        self, workflow: Workflow[..., Any], inputs: Sequence[bytes], options: RunOptions, *, is_many: bool
    ) -> None:
        """Raise what a start would raise because of its options, without storing anything."""
        self._check_open()
        if is_many or self._membership is None:
            reject_functions(options)
        else:
            self.worker.check_options(workflow, options)
        for data in inputs:
            self.worker.starts.build(workflow, data, options)  # calls the key function of a limit

    async def start_many(
        self, workflow: Workflow[..., Any], inputs: Sequence[bytes], options: RunOptions | None, first: int = 0
    ) -> list[str]:
        self._check_open()
        reject_functions(options)
        refuse_connection(options)
        if self._membership is not None:
            self._membership.before_start(workflow.name)
        actor = acting.get()
        by = None if actor is None else actor.person
        idempotency_key = None if options is None else options.idempotency_key
        ids: list[str] = []
        for offset in range(0, len(inputs), _STARTS_PER_COMMIT):
            batch = inputs[offset : offset + _STARTS_PER_COMMIT]
            starts = [self.worker.starts.build(workflow, data, options, by, self.person) for data in batch]
            if idempotency_key is not None:
                starts = [
                    start._replace(idempotency_key=f"{idempotency_key}/{number}")
                    for number, start in enumerate(starts, first + offset)
                ]
                for start in starts:
                    creations.report_start(self.writer, start)
            store_starts = partial(accept_many, workflow=workflow, starts=starts, actor=actor)
            ids += await self.writer.execute(store_starts, force_sync=True, is_pure=True)
            # The Idempotency-Key of a request is good for one commit, so only the first batch carries it.
            actor = actor and replace(actor, reply_key=None)
        return ids

    async def take_over(
        self,
        run_id: str,
        kind: str,
        after_step: str | None,
        listener: Listener | None = None,
        *,
        again: bool = False,
        by: str | None = None,
    ) -> Update:
        key = (await self.find(run_id)).key
        actor = acting.get()
        by = by or (self.person if actor is None else actor.person)
        check_person(by)
        new_run = retry_fork.NewRun(self.ids.run_id(self.clock.now()), kind, after_step, again, by, actor)
        # Add the listener before anything else can happen to the run, so that it sees even the first change.
        state = await self.writer.execute(
            lambda transaction: retry_fork.retry_or_fork(transaction, key, new_run),
            is_pure=True,
            force_sync=True,
            on_durable=lambda stored: self.router.watch(stored.key, listener),
        )
        return StoredUpdate(self.store.loop_reader, self.store.owned.get(state.key) or state, reply=state.id)

    async def execute(self, run_id: str, command: c.Command) -> Update:
        key = await self._key_of(run_id)
        state, reply = await commit_command(self.writer, self.readers, key, run_id, command)
        if isinstance(reply, RequestState):
            reply = wire_request(reply, state.id, state.workflow)
        return StoredUpdate(self.store.loop_reader, state, reply=True if reply is None else reply)

    def steer(
        self, run_ids: Sequence[str], command: c.ControlCommand, find: RunFinder = find_run
    ) -> AsyncIterator[BulkResult]:
        self._check_open()
        return BulkAction(self.worker, self.router, command).results(run_ids, find)

    async def send(self, message: Message, run_id: str | None = None) -> int:
        key = None if run_id is None else await self._key_of(run_id)
        return await self._messenger.send(message._replace(by=message.by or self.person), key)

    async def call(self, run_id: str, call: Message, timeout_s: float | None) -> bytes:
        call = call._replace(by=call.by or self.person)
        return await self._messenger.call(await self._key_of(run_id), run_id, call, timeout_s)

    async def state(self, run_id: str) -> bytes:
        return await self._read_run(run_id, read_state, "published_events", ALL_ROWS)

    async def schedules(self) -> list[ScheduleInfo]:
        await self._yield_to_loop()
        return await self.readers.read_small(partial(all_schedules, now=self.clock.now()), needs=())

    async def set_schedule(self, schedule: NewSchedule, by: str | None) -> ScheduleInfo:
        return await self._schedule_actions.put(schedule, by or self.person)

    async def change_schedule(self, name: str, action: ScheduleAction, by: str | None) -> ScheduleInfo:
        return await self._schedule_actions.change(name, action, by or self.person)

    async def backfill(self, name: str, start: datetime, end: datetime, by: str | None) -> list[str]:
        return await self._schedule_actions.backfill(name, start, end, by or self.person)

    async def trigger(self, name: str, by: str | None) -> str:
        return await self._schedule_actions.trigger(name, by or self.person)

    async def _on_membership_check(self, is_oldest: bool) -> None:
        """Do the periodic work of a worker: check for alerts, and look for the schedules of other processes."""
        await self.reporter.check(is_oldest=is_oldest)
        self._set_schedule_timer()

    def catch_up(self, *, has_new_workflows: bool = False) -> None:
        """Do at once what normally waits for real time. This is for tests, whose engines share a virtual clock."""
        if self.shutdown.has_begun or self._closed:
            return
        self.router.feed._deliver()
        if self._membership is not None:
            if has_new_workflows:
                self._membership._publish_workflows()
            self._set_schedule_timer()
            if self.worker.claimer._fair_share.costs:
                self.worker.claimer.on_peers_changed([])  # or it would leave runs to other workers for a while

    def _set_schedule_timer(self) -> None:
        """On SQLite, make the timer loop wake up in time for the next tick of any schedule."""
        if self.store.path is not None:  # SQLite does not signal the schedules that other processes create
            self.timers.wake_by(schedules.next_due(self.store.loop_reader.rows, self.clock.now()))

    async def get(self, run_id: str, listener: Listener | None = None) -> Update:
        await self._yield_to_loop()
        if parse_id_suffix(run_id):
            run_id = (await self.find(run_id)).id
        if listener is None:
            update = await self.readers.read_small(partial(self._read_update, run_id), needs=())
            self._cache_key(update.state)
            return update
        # Add the listener before the read, so that it misses nothing in between.
        key = await self._key_of(run_id)
        stop_listening = self.router.listeners.add(key, listener)
        keeps_listener = False  # unless the read succeeds, and the run can still change
        try:
            update = await self.readers.read_small(partial(self._read_update, run_id), needs=())
            keeps_listener = not update.status.is_final
        finally:
            if not keeps_listener:
                stop_listening()
        self.router.watch(key, None)
        return update

    def _read_update(self, run_id: str, reader: Reader) -> StoredUpdate:
        """Read a run as an update that stays usable after `reader` has returned to its pool."""
        update = read_update(reader, find_run(reader, run_id))
        if update.status.is_final:
            reader.require_durable()
        if reader is not self.store.loop_reader:
            update.switch_reader(self.store.loop_reader)
        return update

    async def list_runs(self, filter: Filter, limit: int, cursor: str | None) -> Page[RunSnapshot]:
        return await self._read_page(
            RunPage(filter._bounded(to_datetime(self.clock.now())), limit, cursor, self.store.dialect)
        )

    async def requests(self, filter: RequestFilter, limit: int, cursor: str | None) -> Page[Request]:
        return await self._read_page(RequestPage(filter, limit, cursor, self.clock.now()))

    async def _read_page(self, page: RunPage | RequestPage) -> Page[Any]:
        """Return a page of a list. Filling the page may take several reads."""
        self._check_open()
        while not await self.readers.read(page.read, page.needs if isinstance(page, RequestPage) else None):
            pass
        return page.page()

    async def find_request(self, request_id: str) -> Request:
        await self._yield_to_loop()
        return await self.readers.read_small(lambda reader: find_request(reader, request_id), needs=())

    def recent_logs(self, run_id: str) -> list[str]:
        self._check_open()
        key = self._key_by_id.get(run_id) or self._cache_key(find_run(self.store.loop_reader, run_id)).key
        rows = self.store.loop_reader.rows_for_display("newest_logs", (key, limits.LOG_LINES_IN_MEMORY))
        return [message for _id, _at, _level, message, *_ in reversed(rows)]

    async def logs(self, run_id: str, after: int, limit: int) -> list[LogLine]:
        read = partial(log_lines, after=after, limit=limit)
        return await self._read_run(run_id, read, "logs_of_run", after, max(limit, 0))

    async def steps(self, run_id: str) -> list[StepRecord]:
        run = await self.find(run_id)
        steps = await self.readers.read(lambda reader: read_steps(reader, run))
        for step in self.worker.running.of_run(run.key):  # the journal may not have them yet
            steps.add_running(step.facts)
        return steps.to_list()

    def events(self, run_id: str | None, after: int) -> AsyncIterator[Event]:
        return follow_events(self.readers, run_id, after, self.find, self.router.subscribe, lambda: self._closed)

    async def read_events(self, run_id: str | None, after: int, limit: int) -> list[Event]:
        def read(reader: Reader, key: int | None = None) -> list[Event]:
            if limit < 0:
                return newest_events(reader, key, -limit)
            id_by_key = {}
            if key is not None and run_id is not None and self._key_by_id.get(run_id) == key:
                id_by_key[key] = run_id  # the id is cached, so it is not shortened, and need not be read
            return events_after(reader, key, after, limit, id_by_key)

        self._check_open()
        if run_id is None:
            return await self.readers.read(read)
        return await self._read_run(run_id, read, "events_of_run", after, max(limit, 0))

    async def read_heads(self, run_id: str, after: int, limit: int) -> list[EventHead]:
        read = partial(event_heads, after=after, limit=limit)
        return await self._read_run(run_id, read, "heads_of_run", after, limit)

    async def parts(self, run_id: str) -> AsyncIterator[Part]:
        async with contextlib.aclosing(self.follow(PartsReader(await self.find(run_id)))) as batches:
            async for batch in batches:
                for part in batch:
                    yield part

    async def stream_items(self, run_id: str, after: str | None) -> AsyncGenerator[list[StreamItem]]:
        batches = self.follow(StreamReader(await self.find(run_id), after))
        async with contextlib.aclosing(as_items(batches, partial(item_of, self))) as item_batches:
            async for items in item_batches:
                yield items

    def follow[T](self, follower: RunFollower[T]) -> AsyncGenerator[list[T]]:
        """Yield what a follower reads, until its run ends."""
        self.router.feed.ensure_active()
        listen = self.router.listeners.add
        return follower.follow(self.store, self.readers, self.worker.running.parts, listen, self._check_open)

    async def whole[H: Holder](self, holder: H) -> H:
        if not bytes_to_inline(holder):
            return holder
        return await self.readers.read(lambda reader: with_whole_value(reader, holder), needs=())

    async def read_value(self, run_id: str, digest: str) -> AsyncIterator[bytes]:
        async for part in read_chunks(self.readers, await self.find(run_id), digest):
            yield part

    async def read_file(self, request_id: str, digest: str) -> bytes:
        return await read_file(self, await self.find_request(request_id), digest)

    async def settled(self, run_id: str) -> None:
        if run_id in self.callbacks.options_by_run:
            await self.router.wait_for_last_change(run_id)
        await self.callbacks.wait_until_called(run_id)

    # -------------------------------------------------------------- maintenance

    async def delete(self, run_id: str) -> None:
        run = await self.find(run_id)
        actor = acting.get()
        self.run_logs.flush()
        await self.writer.execute_grouped(retention.delete, retention.DeleteRequest(run, actor), force_sync=True)
        self.router.notify_deleted()

    async def prune(
        self, older_than: datetime | timedelta, only: Filter | None = None, *, spares_kept: bool = False
    ) -> int:
        return (await self._prune(older_than, only or Filter(), spares_kept=spares_kept)).removed

    async def prune_and_report(self, older_than: datetime | timedelta, only: Filter, started: bool) -> Removed:
        prune = await self._prune(older_than, only, finds_started=True, started=started)
        return Removed(runs=prune.removed, remaining=await self.readers.read(prune.remaining))

    async def _prune(self, older_than: datetime | timedelta, only: Filter, **options: bool) -> Prune:
        """Delete old runs, reclaim their space, and return the finished `Prune`. `options` are for `Prune.run`."""
        self._check_open()
        if isinstance(older_than, timedelta):
            older_than = to_datetime(self.clock.now()) - older_than
        self.run_logs.flush()
        prune = Prune(self.worker, older_than, only)
        await prune.run(**options)
        self.router.notify_deleted()
        await retention.reclaim_space(self.store, self._backend.new_thread())
        return prune

    async def backup(self, target: Path) -> None:
        self._check_open()
        await asyncio.to_thread(self.store.backup, target, self.clock.now())

    def workflows(self) -> list[WorkflowInfo]:
        return self._catalog().describe_all()

    def _catalog(self) -> Catalog:
        """Return the catalog of the worker's selected workflows, or of all known ones if none are selected."""
        return Catalog(self.worker.claimer.selected or known_workflows(), lambda name: find_workflow(name).info)

    async def queues(self) -> list[QueueHealth]:
        self._check_open()
        is_alive = self.database.observe_workers()
        return await self.readers.read(lambda reader: read_queues(reader, self.clock.now(), is_alive))

    async def statistics(self) -> Statistics:
        self._check_open()
        return await self.readers.read(partial(read_statistics, now=self.clock.now()))

    async def failures(self, filter: Filter, columns: int) -> Failures:
        return await self._aggregate(read_failures, filter, columns)

    async def histogram(self, filter: Filter, columns: int) -> Histogram:
        return await self._aggregate(read_histogram, filter, columns)

    async def _aggregate[T](self, aggregate: Callable[..., T], filter: Filter, columns: int) -> T:
        """Read an aggregate of the runs that match a filter, with the time divided into `columns` intervals."""
        self._check_open()
        dialect, now = self.store.dialect, self.clock.now()
        return await self.readers.read(lambda reader: aggregate(reader, filter, columns, dialect, now))

    async def problems(self) -> list[str]:
        self._check_open()
        try:
            await self.writer.execute(retention.check_writable, force_sync=True)  # synced, like a start
        except StoreError as error:
            return [str(error)]
        return []

    async def workers(self) -> list[WorkerInfo]:
        await self._yield_to_loop()
        rows = await self.readers.read_small(
            lambda reader: reader.rows_for_display("all_workers", (limits.PAGE_SIZE,)), needs=()
        )
        is_alive = self.database.observe_workers()
        return [worker_info(row, self.clock.now(), is_alive) for row in rows]

    async def set_paused(self, kind: PauseKind, name: str, paused: bool, reason: str | None, by: str) -> PauseInfo:
        self._check_open()
        return await set_paused(self.worker, kind, name, paused, reason, by)

    async def evict(self, worker_id: str) -> int:
        self._check_open()
        return await evict(self.store, self.writer, self.readers, worker_id, self.person)

    async def close(self) -> None:
        async with self._closing:  # a signal may come while the program closes its client
            if not self._closed:
                try:
                    await self._close()
                finally:
                    await self.lifespans.leave()  # last, so that a slow exit does not delay the release of runs

    async def _close(self) -> None:
        """Stop the parts in order: first all that may still write, then the readers and the writer, then the store."""
        self.timers.stop()
        if self._membership is not None:
            self._membership.stop_checks()
        await self.shutdown.finish()
        self.router.feed.stop()
        await self.callbacks.close(self.shutdown.remaining_s)
        self.notices.close()
        self.run_logs.flush()
        if self._membership is not None and not self.shutdown.stays_alive:
            await self._membership.leave()
        self._stop_monitoring()
        try:
            await self.readers.close()
            await self.writer.close()
        finally:
            self._closed = True
            self.shutdown.close_store()
            self.router.close()
        await self._spans.flush()
