"""A worker's membership in a store: registration, heartbeats, and reaping dead workers."""

from __future__ import annotations

import asyncio
import logging
import os
import socket
from collections.abc import Awaitable, Callable
from functools import partial
from typing import Any

from osprotocol._engine.runs import step_queues, waiting_rollbacks
from osprotocol._engine.worker.declared_schedules import DeclaredSchedules
from osprotocol._engine.worker.deployed_limits import DeployedLimits
from osprotocol._engine.worker.leftover_parts import LeftoverParts
from osprotocol._engine.worker.starvation import StarvationDetector
from osprotocol._engine.worker.versions import (
    columns_for,
    own_definitions,
    publish_secrets,
    reconsider,
    wake_for_messages,
)
from osprotocol._engine.worker.worker import Worker
from osprotocol._engine.workflow_cache import WorkflowCache
from osprotocol._foundation import limits
from osprotocol._foundation.clock import US_PER_MS, US_PER_S
from osprotocol._lifecycle import commands as c
from osprotocol._runtime.versions import Definition, Peer, known_in
from osprotocol._store import expired_parts, restore
from osprotocol._store.interface import Store
from osprotocol._store.queries import scalar
from osprotocol._store.reader_pool import ReaderPool
from osprotocol._store.transaction import FunctionOperation, Transaction
from osprotocol._store.worker_capacity import Usage, WorkerCapacity
from osprotocol._store.writer import Writer
from osprotocol._tracing.error_log import is_outage
from osprotocol._values.json import encode
from osprotocol.engine import acting
from osprotocol.errors import AmbiguousRunIdError, WorkerNotFoundError

_log = logging.getLogger("osprotocol")
_TAKEOVER_S = 0.5
_ALONE_S = 1.0
_HEARTBEAT_US = 2 * US_PER_S


class Membership:
    """Registers this process as a worker, sends its heartbeats, and releases the runs of dead workers.

    Args:
        on_check: called after each periodic check of the other workers, with whether this one is the oldest.
    """

    def __init__(self, worker: Worker, on_check: Callable[[bool], Awaitable[None]]) -> None:
        self._worker = worker
        self._store = worker.store
        self._writer = worker.writer
        self._clock = worker.clock
        self._on_check = on_check
        self.worker_id: str | None = None
        self._registered: int | None = None
        self._handle: asyncio.TimerHandle | None = None
        self._seen_at = 0
        self._abandoned = 0
        self._has_reported_use = False
        self._definitions: dict[str, Definition] = {}
        self._current_definitions = WorkflowCache(lambda _: own_definitions(worker))
        self._peer_facts: list[Any] = []
        self._namesakes: set[tuple[str, str]] = set()
        self._living: list[Peer] = []
        self._revision: int | None = None
        self._is_checking = False
        self._limits = DeployedLimits(worker.writer)
        self._schedules = DeclaredSchedules(worker)
        self._starvation_detector = StarvationDetector(worker)
        self._leftover_parts = LeftoverParts(worker)
        self._obeyed: str | None = None
        self._stopped = False
        self._celery: str | None = None
        self._is_celery_silent: Callable[[], bool] = lambda: False
        worker.claimer.on_evicted = self._evicted
        worker.claimer.on_pauses_changed = self._obey_pauses

    async def join(self) -> None:
        """Register this process, and release the runs of dead workers."""
        worker_id = self.worker_id = self._worker.ids.run_id(self._clock.now())
        name = f"{socket.gethostname()}:{os.getpid()}"
        self._definitions = own_definitions(self._worker)
        names, accepts = columns_for(self._definitions, self._worker.claimer.selected, pauses=self._obeyed)
        now = self._seen_at = self._clock.now()
        abandoned = self._abandoned = len(self._worker.threads.abandoned)
        capacity = self._report_capacity()

        def register(transaction: Transaction) -> int:
            self._leftover_parts.begin(transaction)
            transaction.execute("forget_workers")
            key = int(scalar(transaction.rows("add_worker", worker_id, name, now, now, names)))
            transaction.execute("describe_worker", key, names, accepts)
            if self._worker.queues is not None:
                transaction.execute("set_worker_queues", key, encode(sorted(self._worker.queues)))
            if self._celery is not None:
                transaction.execute("set_worker_celery", key, self._celery)
            transaction.execute("touch_worker", key, now, abandoned, capacity)
            self._unregister()
            self._store.liveness.register(key)  # before others can see the row and check its liveness
            self._registered = key
            return key

        try:
            self._worker.key = await self._writer.execute(register)
            self._store.owned.set_worker(self._worker.key)
            self._revision = None
            self._worker.step_limits.restate_slots(self._worker.key)  # before those of its earlier row are freed
            await self._reap_dead()
            if await _query(self._store, self._writer, "find_setting", restore.MARK):
                while await self._writer.execute(restore.hold_unfinished_runs):
                    pass
        except BaseException:
            self._unregister()  # another try registers a new worker
            raise
        publish_secrets(self._worker)
        self._worker.accepts = True
        self._worker.parent_clocks.correct_all()
        self._worker.claimer.on_joined()
        self._worker.on_joined()
        reconsider(self._worker)
        wake_for_messages(self._worker)
        self._worker.step_limits.review()
        self._writer.put_quietly(waiting_rollbacks.wake_after_upgrade)
        self._schedule_check()

    async def add_celery(self, description: dict[str, Any], is_silent: Callable[[], bool]) -> None:
        """Publish what Celery's worker says of itself. While that is silent, this worker sends no heartbeats."""
        self._celery, self._is_celery_silent = encode(description), is_silent
        self._write("set_worker_celery", self._celery)
        await self._writer.drain()

    def _unregister(self) -> None:
        if self._registered is not None:
            self._store.liveness.unregister(self._registered)
            self._registered = None

    def _schedule_check(self) -> None:
        if not self._stopped:
            if self._handle is not None:
                self._handle.cancel()
            wait_s = _ALONE_S if len(self._living) == 1 else _TAKEOVER_S
            self._handle = asyncio.get_running_loop().call_later(wait_s, self._check)

    def on_notification(self) -> None:
        """Check the other workers now if the latest notification was about workers."""
        if self._store.is_local and self._store.worker_status_check.is_due:
            self._notice_pauses()
        if self._store.liveness.revision != self._revision and self._worker.accepts and not self._stopped:
            self._check()

    def _check(self) -> None:
        if not self._is_checking:
            self._is_checking = True
            self._worker.tasks.spawn(self._check_once())

    async def _check_once(self) -> None:
        try:
            self._store.check_file()
            self._beat()
            self._publish_workflows()
            with self._worker.errors.guard("cannot take over the runs of dead workers"):
                await self._reap_dead()
            is_oldest = bool(self._living) and self._living[0].key == self._worker.key
            await self._on_check(is_oldest)
            if is_oldest and not self._stopped:
                await self._leftover_parts.check()
            if await self._starvation_detector.check() and not self._stopped:
                self._describe()
        except Exception as error:  # noqa: BLE001 - the next check tries again
            self._worker.errors.report("cannot look for other workers and schedules", error)
        finally:
            self._is_checking = False
            self._schedule_check()

    def _beat(self) -> None:
        """Send a heartbeat from the event loop. When these stop, other processes report the worker as blocked."""
        if self._is_celery_silent():
            return
        now, abandoned = self._clock.now(), len(self._worker.threads.abandoned)
        is_busy = self._worker.attempts or self._has_reported_use  # one more heartbeat says that it has become idle
        pause_us = _HEARTBEAT_US if is_busy else limits.IDLE_HEARTBEAT_MS * US_PER_MS
        if abs(now - self._seen_at) > pause_us or abandoned != self._abandoned:
            self._seen_at, self._abandoned = now, abandoned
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
        """Publish the workflows that were defined since the last check: runs may be waiting for exactly those."""
        definitions = self._current_definitions.get(self._worker.stores_schedules, self._worker.claimer.selected)
        if definitions != self._definitions:
            self._definitions = definitions
            publish_secrets(self._worker)
            self._describe()
            self._worker.claimer.on_ready()
            self._worker.on_joined()
            reconsider(self._worker)
            wake_for_messages(self._worker)

    def _describe(self) -> None:
        selected = self._worker.claimer.selected
        self._write(
            "describe_worker",
            *columns_for(self._definitions, selected, self._starvation_detector.text_by_run, self._obeyed),
        )

    def _obey_pauses(self) -> None:
        if not self._stopped:
            self._obeyed = self._worker.claimer.pauses.version
            self._worker.obey_pauses()
            self._describe()

    def _notice_pauses(self) -> None:
        """Let a worker that commits nothing see a pause or its end. On a server, these change the `revision`."""
        with self._worker.errors.guard("cannot read which queues and workflows are paused"):
            if (
                not self._store.is_local
                or scalar(self._store.loop_reader.rows("pauses")) != self._worker.claimer.pauses.text
            ):
                self._worker.claimer.reread_pauses()

    def _write(self, query: str, *values: int | str) -> None:
        key = self._worker.key
        self._writer.put(FunctionOperation(lambda transaction: transaction.execute(query, key, *values)))

    async def _reap_dead(self) -> None:
        revision = self._store.liveness.revision
        if revision is None or revision != self._revision:
            self._notice_pauses()
            self._update_peers(await reap_dead(self._store, self._writer, self._worker.key))
            self._revision = revision
        if self._worker.key is not None and not self._stopped:
            await self._limits.update(self._worker.key, [(peer.key, peer.workflows) for peer in self._living])
            living = [(peer.key, peer.accepts) for peer in self._living]
            if await self._schedules.update(self._definitions, living) and self._worker.accepts:
                self._worker.on_joined()  # sets the timer for the next tick

    def _update_peers(self, living: list[Peer]) -> None:
        has_lost_peer = not {peer.key for peer in self._living} <= {peer.key for peer in living}
        if has_lost_peer and living and living[0].key == self._worker.key:
            self._worker.step_limits.review()  # the code that has left may have set their numbers
        self._living, now = living, self._clock.now()
        peers = [peer for peer in living if peer.key != self._worker.key]
        peer_facts = [(peer.key, peer.workflows, peer.accepts, peer.takes_runs(now)) for peer in peers]
        if peer_facts != self._peer_facts:
            self._peer_facts = peer_facts
            other_codes = self._worker.claimer.other_codes
            self._worker.claimer.on_peers_changed([peer for peer in peers if peer.takes_runs(now)])
            if other_codes != self._worker.claimer.other_codes:
                wake_for_messages(self._worker)
            self._warn_of_namesakes(peers)

    def _warn_of_namesakes(self, peers: list[Peer]) -> None:
        declared = {(name, one.module) for peer in peers for name, one in known_in(peer.accepts).items()}
        for name, theirs in sorted(declared - self._namesakes):
            ours = self._definitions[name].module if name in self._definitions else ""
            # One file has a shorter name when it runs as a script.
            if ours and theirs and not (f".{ours}".endswith(f".{theirs}") or f".{theirs}".endswith(f".{ours}")):
                self._namesakes.add((name, theirs))
                _log.warning(
                    "%r is declared in module %s here, and in %s by another worker, but both count as one workflow; "
                    "unless it has only moved, rename one, or use one schema per application (on SQLite, one file)",
                    *(name, ours, theirs),
                )

    def before_start(self, workflow: str) -> None:
        """Publish a limit that was defined after the last check, so that it applies to the run that starts now."""
        if self._worker.key is not None and self._limits.is_outdated(workflow):
            self._publish_workflows()
            self._limits.publish(self._worker.key)

    def start_over(self) -> None:
        """Give up all runs, so that they continue from what is stored, and register again as a new worker."""
        if self._worker.accepts:
            self._worker.accepts = False
            self._worker.warm.clear()
            self._evicted()

    def _evicted(self) -> None:
        """Fence all attempts, because another process took their runs, and register again as a new worker."""
        for attempt in list(self._worker.attempts.values()):
            attempt.eviction.fence()
        self._unregister()
        if not self._stopped:
            if self._handle is not None:
                self._handle.cancel()
            self._worker.tasks.spawn(self._join_again())

    async def _join_again(self) -> None:
        while not self._stopped:
            try:
                return await self.join()
            except Exception as error:  # noqa: BLE001 - we try again
                self._worker.errors.report("cannot register this worker again", error)
                await asyncio.sleep(_TAKEOVER_S)

    def stop_checks(self) -> None:
        """Stop the periodic checks: their unawaited writes would keep a hanging store busy forever."""
        self._stopped = True
        if self._handle is not None:
            self._handle.cancel()

    async def leave(self) -> None:
        """Record that this worker has stopped."""
        self.stop_checks()
        key = self._worker.key
        if key is not None:
            with self._worker.errors.guard("cannot record that this worker stopped"):  # releasing the lock shows it too
                await self._writer.execute(lambda transaction: reap(transaction, key, self._clock.now(), "stopped"))
        self._unregister()


async def _query(store: Store, writer: Writer, query: str, *arguments: object) -> list[tuple[Any, ...]]:
    """Return the rows of a query. A server is queried through the writer, so a worker needs no read connection."""
    if store.is_local:
        return store.loop_reader.rows_for_display(query, arguments)
    return await writer.execute(lambda transaction: transaction.rows(query, *arguments))


async def reap_dead(store: Store, writer: Writer, me: int | None) -> list[Peer]:
    """Make the runs of dead workers claimable, and return the living workers. `me` is this process's worker."""
    orphans, workers = await _query(store, writer, "orphans"), await _query(store, writer, "living_workers")
    living, dead = [], [(key, 0) for (key,) in orphans]
    for peer in map(Peer._make, workers):
        if peer.key == me or store.liveness.is_alive(peer.key):
            living.append(peer)
        else:
            dead.append((peer.key, peer.seen_at))
    for key, last_seen in dead:
        with writer.errors.guard(f"cannot take over the runs of the worker in row {key}", unless=is_outage):
            await writer.execute(partial(reap, key=key, last_seen=last_seen, status="dead"))
    return living


async def evict(store: Store, writer: Writer, readers: ReaderPool, worker_id: str, by: str) -> int:
    """Take all runs away from the worker with this id, which may be shortened. Returns their number."""
    rows = await readers.read_small(lambda reader: reader.rows("worker_by_id", (worker_id,)) if worker_id else [])
    if len(rows) > 1:
        raise AmbiguousRunIdError(worker_id, tuple(full_id for _, full_id, _ in rows))
    if not rows:
        raise WorkerNotFoundError(worker_id)
    [(key, full_id, seen_at)] = rows
    who = acting.get()

    def reap_evicted(transaction: Transaction) -> int:
        transaction.check_reply(who)
        count = reap(transaction, key, seen_at, "evicted")
        store.worker_status_check.request()  # it may be this process's own worker, which has to notice
        transaction.audit("worker.evict", who, None, {"worker": full_id, "runs": count}, by=by)
        return count

    return await writer.execute(reap_evicted, force_sync=True)


def reap(transaction: Transaction, key: int, last_seen: int, status: str) -> int:
    """Mark a worker as gone, and make its runs claimable. Returns their number."""
    was_stopping = bool(transaction.rows("stopping_worker", key))
    if transaction.rows("worker_status", key) == [("alive",)]:
        ended_as = "stopped" if was_stopping and status == "dead" else status
        transaction.execute("end_worker", key, ended_as, transaction.now)
    claimed = [state.key for state in transaction.states() if state.owner == key]
    expired_parts.delete_overdue(transaction)  # a script may never live long enough for a sweep
    held = list(dict.fromkeys((*transaction.keys("owned_runs", key), *claimed)))

    def release(transaction: Transaction, run: int) -> None:
        worked = max(last_seen, next(iter(transaction.keys("last_at", run)), 0))
        transaction.try_apply(run, c.WorkerDied(key, worked, transaction.next_request_key(), was_stopping))

    transaction.preload(held)
    transaction.for_each(release, held)
    step_queues.free_slots_of(transaction, key)
    waiting_rollbacks.wake_after_loss_of(transaction, key)
    return len(held)
