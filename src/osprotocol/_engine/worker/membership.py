"""A worker's membership in a database: its registration, its heartbeats, and the recovery of dead workers' runs.

Each worker has a row in the table ``workers``, which tells the others, its *peers*, what code it has. To *publish*
something is to write it to that row. The store's `Liveness` says which workers are alive, and its `revision` changes
when the workers may have changed. Heartbeats do not decide that; they only show that a worker is not blocked.

- To *join* is to register: `Membership.join` adds a row, whose key identifies the worker from then on.
- To *reap* a worker is to mark its row as ended, and release its runs and the slots of its limited steps. Any process
  does this when it finds a dead worker, and a worker that leaves reaps itself.
- To *evict* a worker is to reap it on an operator's request, even if it is alive. The evicted worker abandons its
  attempts, and joins again under a new key.

The periodic check, `_check_once`, also drives the worker's other housekeeping, each part in its own file here: deployed
limits, declared schedules, alerts, leftover parts and the detection of starved runs.
"""

import asyncio
import logging
import os
import socket
from collections.abc import Awaitable, Callable
from functools import partial
from typing import Any

from osprotocol._engine.runs import step_admission, waiting_rollbacks
from osprotocol._engine.worker.declared_schedules import DeclaredSchedules
from osprotocol._engine.worker.deployed_limits import DeployedLimits
from osprotocol._engine.worker.leftover_parts import LeftoverParts
from osprotocol._engine.worker.starvation import StarvationDetector
from osprotocol._engine.worker.versions import (
    own_definitions,
    publish_secrets,
    resume_stopped_runs,
    wake_for_messages,
    worker_columns,
)
from osprotocol._engine.worker.worker import Worker
from osprotocol._engine.workflow_cache import WorkflowCache
from osprotocol._foundation import limits
from osprotocol._foundation.clock import US_PER_MS, US_PER_S
from osprotocol._lifecycle import commands as c
from osprotocol._runtime.peers import Definition, Peer, imported_definitions_in, oldest_key
from osprotocol._store import expired_parts, restore
from osprotocol._store.interface import Store
from osprotocol._store.operations import FunctionOperation
from osprotocol._store.queries import scalar
from osprotocol._store.reader_pool import ReaderPool
from osprotocol._store.transaction import Transaction
from osprotocol._store.worker_capacity import Usage, WorkerCapacity
from osprotocol._store.writer import Writer
from osprotocol._tracing.error_log import is_outage
from osprotocol._values.json import encode
from osprotocol.engine import acting
from osprotocol.errors import AmbiguousRunIdError, WorkerNotFoundError

_log = logging.getLogger("osprotocol")
_CHECK_INTERVAL_S = 0.5
"""The interval of the periodic check while there are other workers, and of the retries of a registration."""
_ALONE_CHECK_INTERVAL_S = 1.0
"""The interval of the periodic check while this is the only worker."""
_HEARTBEAT_US = 2 * US_PER_S
"""The interval of the heartbeats of a worker that has runs."""
_NEVER_SEEN = 0
"""The time of a last heartbeat that is unknown. It is earlier than any other time."""


class Membership:
    """Registers this process as a worker, sends its heartbeats, and releases the runs of dead workers.

    The engine calls `join` once, which starts the periodic check. A shutdown calls `stop_checks`, and at last `leave`.
    After an eviction or `start_over`, this class calls `join` again by itself.

    It also assigns attributes of other objects: `Worker.key` and `Worker.accepts_runs`, and the callbacks
    `Claimer.on_evicted` and `Claimer.on_pauses_changed`, because `Claimer` is the first to notice those changes.

    Args:
        on_check: awaited in each periodic check, with whether this is the oldest live worker. Jobs that only one worker
            should do fall to the oldest.

    Attributes:
        worker_id: the id that people see. Each registration makes a new one; None before the first.
    """

    def __init__(self, worker: Worker, on_check: Callable[[bool], Awaitable[None]]) -> None:
        self._worker = worker
        self._store = worker.store
        self._writer = worker.writer
        self._clock = worker.clock
        self._on_check = on_check
        self.worker_id: str | None = None
        self._registered_key: int | None = None
        """The worker key that is registered with `Liveness`, if any."""
        self._check_timer: asyncio.TimerHandle | None = None
        """The timer of the next periodic check."""
        self._last_heartbeat_at = 0
        """When the last heartbeat was sent."""
        self._reported_abandoned_threads = 0
        """The number of abandoned threads that the last heartbeat reported."""
        self._has_reported_use = False
        """Whether the last heartbeat reported a slot, thread or process in use."""
        self._definitions: dict[str, Definition] = {}
        """The workflows as they are published in the worker's row."""
        self._current_definitions = WorkflowCache(lambda _: own_definitions(worker))
        self._peer_facts: list[Any] = []
        """What `Claimer` depends on of each peer, as of the last change. It is kept only to detect the next change."""
        self._reported_name_clashes: set[tuple[str, str]] = set()
        """The pairs of workflow name and a peer's module about which `_warn_of_name_clashes` has warned."""
        self._live_workers: list[Peer] = []
        """The live workers, including this one, oldest first."""
        self._revision: int | None = None
        """The `Liveness.revision` at which the workers were last read; None makes the next check read them."""
        self._is_checking = False
        self._limits = DeployedLimits(worker.writer)
        self._schedules = DeclaredSchedules(worker)
        self._starvation_detector = StarvationDetector(worker)
        self._leftover_parts = LeftoverParts(worker)
        self._applied_pauses_version: str | None = None
        """The `Pauses.version` that this worker has applied. It is published, so that whoever pauses can see the pause
        take effect."""
        self._stopped = False
        """Whether `stop_checks` was called. After that, the worker never registers again."""
        self._celery_description: str | None = None
        """The JSON description of the Celery worker in this process, if there is one."""
        self._is_celery_silent: Callable[[], bool] = lambda: False
        worker.claimer.on_evicted = self._on_evicted
        worker.claimer.on_pauses_changed = self._apply_pauses

    async def join(self) -> None:
        """Register this process as a new worker, release the runs of dead workers, and begin to claim runs."""
        worker_id = self.worker_id = self._worker.ids.run_id(self._clock.now())
        name = f"{socket.gethostname()}:{os.getpid()}"
        self._definitions = own_definitions(self._worker)
        # The JSON of the columns ``workflows`` and ``accepts``; see `versions.py`.
        names, accepts = worker_columns(
            self._definitions, self._worker.claimer.selected, pauses=self._applied_pauses_version
        )
        now = self._last_heartbeat_at = self._clock.now()
        # A thread is abandoned if its step was given up, but it still executes.
        abandoned = self._reported_abandoned_threads = len(self._worker.threads.abandoned_step_by_future)
        capacity = self._report_capacity()

        def register(transaction: Transaction) -> int:
            self._leftover_parts.begin(transaction)
            # This deletes old rows of ended workers.
            transaction.execute("forget_workers")
            # `now` is both the start and the first heartbeat.
            key = int(scalar(transaction.rows("add_worker", worker_id, name, now, now, names)))
            transaction.execute("describe_worker", key, names, accepts)
            if self._worker.queues is not None:
                transaction.execute("set_worker_queues", key, encode(sorted(self._worker.queues)))
            if self._celery_description is not None:
                transaction.execute("set_worker_celery", key, self._celery_description)
            transaction.execute("touch_worker", key, now, abandoned, capacity)
            # The transaction may be repeated, and an earlier try may have registered another key.
            self._unregister()
            # This must precede the commit. Otherwise other workers could see the row and take this worker for dead.
            self._store.liveness.register(key)
            self._registered_key = key
            return key

        try:
            self._worker.key = await self._writer.execute(register)
            self._store.owned.set_worker(self._worker.key)
            # This makes `_refresh_workers` read the workers.
            self._revision = None
            # After an eviction, the slots that steps still hold must move to the new row before those of the old row
            # are freed.
            self._worker.step_limits.resync_slots(self._worker.key)
            await self._refresh_workers()
            # In a restored backup, the unfinished runs must be held before any is claimed.
            if await _query(self._store, self._writer, "find_setting", restore.BACKUP_SETTING):
                while await self._writer.execute(restore.hold_unfinished_runs):
                    pass  # Each commit holds one batch.
        except BaseException:
            self._unregister()  # Another try registers a new worker.
            raise
        # This stores which arguments of the workflows must be redacted.
        publish_secrets(self._worker)
        self._worker.accepts_runs = True
        self._worker.parent_clocks.correct_all()
        self._worker.claimer.on_joined()
        self._worker.on_joined()
        # This worker may bring code for which runs, messages or limited steps have been waiting.
        resume_stopped_runs(self._worker)
        wake_for_messages(self._worker)
        self._worker.step_limits.recheck_queues()
        self._schedule_check()

    async def add_celery(self, description: dict[str, Any], is_silent: Callable[[], bool]) -> None:
        """Publish the description of the Celery worker in this process.

        While `is_silent` returns True, this worker sends no heartbeats, so it is reported as blocked too.
        """
        self._celery_description, self._is_celery_silent = encode(description), is_silent
        self._write("set_worker_celery", self._celery_description)
        await self._writer.drain()

    def _unregister(self) -> None:
        if self._registered_key is not None:
            self._store.liveness.unregister(self._registered_key)
            self._registered_key = None

    def _schedule_check(self) -> None:
        if not self._stopped:
            if self._check_timer is not None:
                self._check_timer.cancel()
            wait_s = _ALONE_CHECK_INTERVAL_S if len(self._live_workers) == 1 else _CHECK_INTERVAL_S
            self._check_timer = asyncio.get_running_loop().call_later(wait_s, self._check)

    def on_notification(self) -> None:
        """After another process's commit, look for changed pauses, and check the workers if they changed."""
        # On SQLite, the store says that the pauses or this worker's status may have changed.
        if self._store.is_local and self._store.worker_status_check.is_due:
            self._notice_pauses()
        if self._store.liveness.revision != self._revision and self._worker.accepts_runs and not self._stopped:
            self._check()

    def _check(self) -> None:
        """Start the periodic check now, unless one is in progress."""
        if not self._is_checking:
            self._is_checking = True
            self._worker.tasks.spawn(self._check_once())

    async def _check_once(self) -> None:
        """Send a heartbeat, reap dead workers, do the periodic housekeeping, and schedule the next check."""
        try:
            # This raises if SQLite's files were deleted or replaced.
            self._store.check_file()
            self._send_heartbeat()
            self._publish_workflows()
            with self._worker.errors.guard("cannot take over the runs of dead workers"):
                await self._refresh_workers()
            is_oldest = oldest_key(self._live_workers) == self._worker.key
            await self._on_check(is_oldest)
            if is_oldest and not self._stopped:
                await self._leftover_parts.check()
            if await self._starvation_detector.check() and not self._stopped:
                self._publish_description()
        except Exception as error:  # noqa: BLE001 - the next check tries again
            self._worker.errors.report("cannot look for other workers and schedules", error)
        finally:
            self._is_checking = False
            self._schedule_check()

    def _send_heartbeat(self) -> None:
        """Send a heartbeat if one is due.

        These heartbeats come from the event loop. When they stop, other processes report the worker as blocked, but
        only `Liveness` decides whether it is dead.
        """
        if self._is_celery_silent():
            return
        now, abandoned = self._clock.now(), len(self._worker.threads.abandoned_step_by_future)
        # After the last run, one more prompt heartbeat reports that the worker has become idle.
        is_busy = self._worker.attempts or self._has_reported_use
        interval_us = _HEARTBEAT_US if is_busy else limits.IDLE_HEARTBEAT_MS * US_PER_MS
        is_due = abs(now - self._last_heartbeat_at) > interval_us  # The clock may have been set back.
        if is_due or abandoned != self._reported_abandoned_threads:
            self._last_heartbeat_at, self._reported_abandoned_threads = now, abandoned
            self._write("touch_worker", now, abandoned, self._report_capacity())

    def _report_capacity(self) -> str:
        """Return the column ``capacity`` for a heartbeat, and remember whether it shows anything in use."""
        worker = self._worker
        threads, processes = worker.threads.slots, worker.processes.slots
        capacity = WorkerCapacity(
            slots=Usage(worker.concurrency - worker.claimer.free_slots, worker.concurrency),
            threads=Usage(threads.size - threads.free, threads.size),
            processes=Usage(processes.size - processes.free, processes.size),
        )
        self._has_reported_use = capacity.is_in_use
        return capacity.format()

    def _publish_workflows(self) -> None:
        """Publish the workflows that were defined since the last check, and look for runs that waited for them."""
        # The cache computes the definitions again if the known workflows or these two arguments have changed.
        definitions = self._current_definitions.get(self._worker.stores_schedules, self._worker.claimer.selected)
        if definitions != self._definitions:
            self._definitions = definitions
            publish_secrets(self._worker)
            self._publish_description()
            self._worker.claimer.on_ready()
            self._worker.on_joined()
            resume_stopped_runs(self._worker)
            wake_for_messages(self._worker)

    def _publish_description(self) -> None:
        """Write the worker's workflows, its starved runs and the version of its pauses to its row."""
        selected = self._worker.claimer.selected
        self._write(
            "describe_worker",
            *worker_columns(
                self._definitions, selected, self._starvation_detector.reason_by_run, self._applied_pauses_version
            ),
        )

    def _apply_pauses(self) -> None:
        """Apply changed pauses to the worker's runs, and confirm that in the worker's row."""
        if not self._stopped:
            self._applied_pauses_version = self._worker.claimer.pauses.version
            self._worker.apply_pauses()
            self._publish_description()

    def _notice_pauses(self) -> None:
        """Make `Claimer` read the pauses of queues and workflows if they may have changed.

        `Claimer` reads them only in a commit, and an idle worker makes none. If they have changed, it calls
        `_apply_pauses`. On SQLite, comparing them first is cheap. On a server, this is called only when
        `Liveness.revision` has changed, which a pause or its end causes.
        """
        with self._worker.errors.guard("cannot read which queues and workflows are paused"):
            if (
                not self._store.is_local
                or scalar(self._store.loop_reader.rows("pauses")) != self._worker.claimer.pauses.text
            ):
                self._worker.claimer.reread_pauses()

    def _write(self, query: str, *values: int | str) -> None:
        """Queue a named query on this worker's row, with the row's key as its first argument. Do not wait for it."""
        key = self._worker.key
        self._writer.put(FunctionOperation(lambda transaction: transaction.execute(query, key, *values)))

    async def _refresh_workers(self) -> None:
        """Reap dead workers, and update the limits and schedules that depend on the live workers.

        The workers' rows are read only if `Liveness.revision` says that they may have changed.
        """
        revision = self._store.liveness.revision
        if revision is None or revision != self._revision:
            self._notice_pauses()
            self._update_peers(await reap_dead(self._store, self._writer, self._worker.key))
            self._revision = revision
        if self._worker.key is not None and not self._stopped:
            await self._limits.update(self._worker.key, [(peer.key, peer.workflows) for peer in self._live_workers])
            worker_facts = [(peer.key, peer.accepts) for peer in self._live_workers]
            if await self._schedules.update(self._definitions, worker_facts) and self._worker.accepts_runs:
                self._worker.on_joined()  # This sets the timer for the schedule's next tick.

    def _update_peers(self, live_workers: list[Peer]) -> None:
        """Remember the live workers, and notify `Claimer` if the other workers or their code have changed."""
        lost_keys = {peer.key for peer in self._live_workers} - {peer.key for peer in live_workers}
        if lost_keys and oldest_key(live_workers) == self._worker.key:
            # The limits of some steps may have come from the code of the worker that has left.
            self._worker.step_limits.recheck_queues()
        self._live_workers, now = live_workers, self._clock.now()
        peers = [peer for peer in live_workers if peer.key != self._worker.key]
        peer_facts = [(peer.key, peer.workflows, peer.accepts, peer.takes_runs(now)) for peer in peers]
        if peer_facts != self._peer_facts:
            self._peer_facts = peer_facts
            previous_versions = self._worker.claimer.other_source_versions
            self._worker.claimer.on_peers_changed([peer for peer in peers if peer.takes_runs(now)])
            # The call above has replaced this set of the peers' differing code.
            if previous_versions != self._worker.claimer.other_source_versions:
                wake_for_messages(self._worker)
            self._warn_of_name_clashes(peers)

    def _warn_of_name_clashes(self, peers: list[Peer]) -> None:
        """Warn once if a peer has a workflow of the same name in another module, as two applications might."""
        declared = {
            (name, definition.module)
            for peer in peers
            for name, definition in imported_definitions_in(peer.accepts).items()
        }
        for name, peer_module in sorted(declared - self._reported_name_clashes):
            own_module = self._definitions[name].module if name in self._definitions else ""
            if _are_different_modules(own_module, peer_module):
                self._reported_name_clashes.add((name, peer_module))
                _log.warning(
                    "%r is declared in module %s here, and in %s by another worker, but both count as one workflow; "
                    "unless it has only moved, rename one, or use one schema per application (on SQLite, one file)",
                    name,
                    own_module,
                    peer_module,
                )

    def before_start(self, workflow: str) -> None:
        """Publish a limit that was defined after the last check, so that it applies to the run that starts now."""
        if self._worker.key is not None and self._limits.is_outdated(workflow):
            self._publish_workflows()
            self._limits.publish(self._worker.key)

    def start_over(self) -> None:
        """Give up all runs, so that they continue from what is stored, and register again as a new worker.

        This is needed after a failover that has lost commits, when the attempts in memory may be ahead of the database.
        """
        if self._worker.accepts_runs:
            self._worker.accepts_runs = False
            self._worker.warm.clear()
            self._on_evicted()

    def _on_evicted(self) -> None:
        """Fence all attempts, because their runs were taken from this worker, and register again as a new worker."""
        for attempt in list(self._worker.attempts.values()):
            attempt.eviction.fence()
        self._unregister()
        if not self._stopped:
            if self._check_timer is not None:
                self._check_timer.cancel()
            self._worker.tasks.spawn(self._join_again())

    async def _join_again(self) -> None:
        while not self._stopped:
            try:
                return await self.join()
            except Exception as error:  # noqa: BLE001 - we try again
                self._worker.errors.report("cannot register this worker again", error)
                await asyncio.sleep(_CHECK_INTERVAL_S)

    def stop_checks(self) -> None:
        """Stop the periodic checks. Nothing awaits their writes, which would keep a hanging store busy forever."""
        self._stopped = True
        if self._check_timer is not None:
            self._check_timer.cancel()

    async def leave(self) -> None:
        """Record that this worker has stopped, and release the runs that it still owns."""
        self.stop_checks()
        key = self._worker.key
        if key is not None:
            # If this fails, other workers still notice the stop once the worker is unregistered below.
            with self._worker.errors.guard("cannot record that this worker stopped"):
                await self._writer.execute(lambda transaction: reap(transaction, key, self._clock.now(), "stopped"))
        self._unregister()


def _are_different_modules(first: str, second: str) -> bool:
    """Return whether two names surely belong to different modules. An empty name means that the module is unknown."""
    if not first or not second:
        return False
    # A module has a shorter name when it runs as a script, so ``tasks`` and ``app.tasks`` count as the same.
    return not (f".{first}".endswith(f".{second}") or f".{second}".endswith(f".{first}"))


async def _query(store: Store, writer: Writer, query: str, *arguments: object) -> list[tuple[Any, ...]]:
    """Return the rows of a query. A server is queried through the writer, so a worker needs no read connection."""
    if store.is_local:
        return store.loop_reader.rows_for_display(query, arguments)
    return await writer.execute(lambda transaction: transaction.rows(query, *arguments))


async def reap_dead(store: Store, writer: Writer, own_key: int | None) -> list[Peer]:
    """Release the runs of dead workers, and return the live workers, oldest first.

    `own_key` is this process's worker, which always counts as alive; None if the process is only a client.
    """
    orphans = await _query(store, writer, "orphans")
    workers = await _query(store, writer, "living_workers")
    live_workers = []
    # An orphan is a worker that still owns runs or slots, although its row is not marked as alive.
    dead = [(key, _NEVER_SEEN) for (key,) in orphans]
    for peer in map(Peer._make, workers):
        if peer.key == own_key or store.liveness.is_alive(peer.key):
            live_workers.append(peer)
        else:
            dead.append((peer.key, peer.seen_at))
    for key, last_seen in dead:
        with writer.errors.guard(f"cannot take over the runs of the worker in row {key}", unless=is_outage):
            await writer.execute(partial(reap, key=key, last_seen=last_seen, status="dead"))
    return live_workers


async def evict(store: Store, writer: Writer, readers: ReaderPool, worker_id: str, by: str) -> int:
    """Take all runs away from the worker with this id, which may be shortened, and return their number.

    `by` is the actor for the audit record, unless the context names one.
    """
    rows = await readers.read_small(lambda reader: reader.rows("worker_by_id", (worker_id,)) if worker_id else [])
    if len(rows) > 1:
        raise AmbiguousRunIdError(worker_id, tuple(full_id for _, full_id, _ in rows))
    if not rows:
        raise WorkerNotFoundError(worker_id)
    [(key, full_id, seen_at)] = rows
    actor = acting.get()

    def reap_evicted(transaction: Transaction) -> int:
        # A request that is sent again with the same ``Idempotency-Key`` must not evict twice.
        transaction.check_reply_key(actor)
        count = reap(transaction, key, seen_at, "evicted")
        store.worker_status_check.request()  # The evicted worker may be this process's own, which has to notice.
        # None: the audit record is about no run.
        transaction.audit("worker.evict", actor, None, {"worker": full_id, "runs": count}, by=by)
        return count

    return await writer.execute(reap_evicted, force_sync=True)


def reap(transaction: Transaction, key: int, last_seen: int, status: str) -> int:
    """Mark a worker as ended, release its runs and the slots of its steps, and return the number of runs.

    Args:
        transaction: the transaction to write in.
        key: the key of the worker.
        last_seen: the worker's last heartbeat, or `_NEVER_SEEN` if that is unknown.
        status: ``dead``, ``stopped`` or ``evicted``. A worker that died while it was stopping counts as stopped, and
            its runs are not charged with a crash.
    """
    was_stopping = bool(transaction.rows("stopping_worker", key))
    if transaction.rows("worker_status", key) == [("alive",)]:
        ended_as = "stopped" if was_stopping and status == "dead" else status
        transaction.execute("end_worker", key, ended_as, transaction.now)
    # The query below cannot see the claims that this same transaction has made.
    uncommitted_keys = [state.key for state in transaction.dirty_states() if state.owner == key]
    expired_parts.delete_overdue(transaction)  # A script may never live long enough for the sweep of `LeftoverParts`.
    owned_keys = list(dict.fromkeys((*transaction.keys("owned_runs", key), *uncommitted_keys)))

    def release(transaction: Transaction, run_key: int) -> None:
        last_event_at = next(iter(transaction.keys("last_at", run_key)), _NEVER_SEEN)
        last_worked_at = max(last_seen, last_event_at)
        # The unused request key is for the attention request that holds a run which has killed too many workers.
        transaction.try_apply(run_key, c.WorkerDied(key, last_worked_at, transaction.next_request_key(), was_stopping))

    transaction.preload(owned_keys)
    transaction.for_each(release, owned_keys)
    step_admission.free_slots_of(transaction, key)
    waiting_rollbacks.wake_after_loss_of(transaction, key)
    return len(owned_keys)
