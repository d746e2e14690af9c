"""The fast path of the blocking client, which starts a run without going through the event loop.

Handing a start to the loop and then to the engine's writer takes longer than the commit itself. So `StartBatch.store`
in `starts.py` first tries `DirectStarter.start`, which handles the simple case and declines all others. On PostgreSQL,
`BlockingExecution.result` also waits for a quick result in the caller's thread, through `StartedRun.wait_briefly`.
Whenever this module declines or gives up, the call takes the *ordinary path*, through the loop.

The blocking handle (`handles.py`) keeps the `StartedRun`. When a call first needs the loop, the handle calls
`StartedRun.attach` to get an async handle that *follows* the run, which means that it receives the run's changes.
"""

import asyncio
import threading
import weakref
from collections.abc import Callable
from contextlib import suppress
from functools import partial
from typing import TYPE_CHECKING, Any, Final, cast

from osprotocol._blocking.forks import no_fork
from osprotocol._blocking.new_handles import NewHandleQueue
from osprotocol._engine.runs.start import StartCommands, accept
from osprotocol._engine.views.snapshots import StoredUpdate
from osprotocol._foundation.clock import monotonic_s
from osprotocol._foundation.ids import Ids
from osprotocol._lifecycle.commands import Start
from osprotocol._lifecycle.state import RunState
from osprotocol._postgres.changes.wakeup import CallerWakeup
from osprotocol._store.interface import Store
from osprotocol._store.operations import Operation
from osprotocol._store.transaction import Transaction
from osprotocol._tracing.provider import current_tracer
from osprotocol._values.large import LARGE_BYTES, large_value_in
from osprotocol.engine import acting
from osprotocol.errors import RunNotFoundError, StoreError
from osprotocol.execution import Execution
from osprotocol.protocol.run import RunOptions, RunStatus
from osprotocol.workflow import Workflow

if TYPE_CHECKING:
    from osprotocol._engine.engine import EmbeddedEngine
    from osprotocol._postgres.store import PostgresStore

_BRIEF_WAIT_S: Final = 1.0
"""The longest time that the fast path waits for a result or for a read."""
_PROGRESS_EVENTS: Final = ("run.started", "run.claimed", "step.completed")
"""The event types after which a run may still complete quickly. Any other event ends the brief wait."""


class StartedRun:
    """A run that `DirectStarter` has started, or has found under the start's idempotency key.

    For a new run on PostgreSQL, the store signals each change to this object until it is freed or has waited once.

    Attributes:
        id: the run's id.
        result: the run's result as stored text, if `wait_briefly` has seen the run complete; otherwise None.
    """

    def __init__(self, store: Store, state: RunState, is_new: bool) -> None:
        self.id = state.id
        self.result: str | None = None
        self._store, self._state = store, state
        # A local store is SQLite, where there is no brief wait.
        self._changed = CallerWakeup() if is_new and not store.is_local else None
        """The event that the store sets when the run changes. None if `wait_briefly` is not to wait, or has waited."""
        if self._changed is not None:
            # The callback removes the entry when the wakeup is freed. It is a `partial` of a built-in method, because a
            # callback written in Python, like that of a weak dictionary, would drop an exception from a signal handler.
            signal_by_run = cast("PostgresStore", store).signal_by_run
            signal_by_run[state.key] = weakref.ref(self._changed, partial(signal_by_run.pop, state.key))

    async def attach[T](self, engine: Any, workflow: Workflow[..., T] | None) -> Execution[T] | None:
        """Return an async handle that follows the run, or None if `engine` is not the engine that started it.

        Call this on the event loop. The handle begins with the state known here, so it works even if the run has since
        been deleted.
        """
        if getattr(engine, "store", None) is not self._store:
            return None
        execution = Execution(engine, workflow)
        # Give the handle its first state, subscribe it to later changes, and then refresh it for those in between.
        execution._begin(StoredUpdate(self._store.loop_reader, self._state))
        if not self._state.is_final:
            engine.router.watch(self._state.key, execution._on_update)
        errors_if_deleted = (RunNotFoundError,) if self._state.is_final else ()
        # If the refresh fails, the handle shows the last known state, like any other handle. The run being deleted is
        # tolerated only if its final state is known.
        with suppress(TimeoutError, StoreError, *errors_if_deleted):
            async with asyncio.timeout(_BRIEF_WAIT_S):
                await execution.refresh()
        return execution

    def wait_briefly(self, timeout_s: float | None) -> None:
        """Wait up to `_BRIEF_WAIT_S` seconds, or `timeout_s` if that is less, and set `result` if the run completes.

        Only the first call waits, and only for a new run on PostgreSQL. A result that is stored as a large value is not
        read.
        """
        store = cast("PostgresStore", self._store)
        wait_s = _BRIEF_WAIT_S if timeout_s is None else min(_BRIEF_WAIT_S, timeout_s)
        deadline = monotonic_s() + wait_s
        changed, self._changed = self._changed, None  # Take the event, so that no later call waits.
        if changed is None:
            return
        # The store's listener for PostgreSQL's notifications rests while nothing needs it. `store.follow` wakes the
        # listener or keeps it awake, and returns at once.
        if store.is_resting:
            changed.set()  # Read once before waking the listener, since the run may have ended long ago.
        else:
            store.follow()
        while changed.wait(deadline - monotonic_s()):
            event = store.with_idle_connection(partial(store.read_last_event, self._state.key, _BRIEF_WAIT_S))
            if event is None:
                return  # No connection is idle, or the read has failed.
            if event.status is RunStatus.COMPLETED and not large_value_in(event.value or ""):
                self._state = self._state.replace(status=event.status, ended_at=event.at, ready_at=None)
                self.result = event.value
            if event.type not in _PROGRESS_EVENTS or monotonic_s() > deadline:
                return
            store.follow()


class _StartOperation(Operation):
    """The store operation that creates one run. Its result is a `StartedRun`."""

    force_sync = True

    def __init__(self, store: Store, workflow: Workflow[..., Any], start: Start) -> None:
        self._store, self._workflow, self._start = store, workflow, start

    def run(self, transaction: Transaction) -> StartedRun:
        # `accept` stores the run, or finds the run that has the idempotency key. It reads options only for their limit,
        # and a direct start has no limit.
        state, is_new = accept(transaction, self._workflow, self._start, None)
        return StartedRun(self._store, state, is_new)


class DirectStarter:
    """Commits starts in the caller's thread, for one caller at a time.

    Callers that arrive meanwhile take the ordinary path, where they share a commit of the engine's writer. This class
    is for PostgreSQL; SQLite uses `SqliteDirectStarter`.

    Attributes:
        commit_thread_id: the id of the thread that commits on behalf of the callers, or None if no other thread has
            done so.
        new_handles: the queue to which the caller must add the handle of each start, so that the handle soon follows
            its run (see `new_handles.py`). None on PostgreSQL.
    """

    def __init__(self, engine: EmbeddedEngine) -> None:
        self._engine, self._store = engine, engine.store
        self.commit_thread_id: int | None = None
        self.new_handles: NewHandleQueue | None = None
        self._commands = StartCommands(engine.writer, engine.clock, Ids())
        self._lock = threading.Lock()

    def start(self, workflow: Workflow[..., Any], data: bytes, options: RunOptions) -> StartedRun | None:
        """Store a run with the encoded input `data`.

        Returns None, with nothing stored, if the start must take the ordinary path.
        """
        engine = self._engine
        declared_options = workflow.options
        # Functions in the options (such as callbacks), tracing, and a user for whom a server acts (`acting`) are
        # handled only on the loop.
        needs_loop = options.has_functions or declared_options.has_functions or current_tracer() or acting.get()
        # A limit, or a transaction of the caller, may hold the start up.
        may_wait = options.limit or declared_options.limit or options.connection is not None
        if needs_loop or may_wait or len(data) > LARGE_BYTES:
            return None
        # If another commit is under way, it is better to share the writer's next commit.
        if not engine.writer.is_idle or self._lock.locked():
            return None
        with self._lock:
            # None means that no further starter is named. `engine.person` is the operating system's user.
            start = self._commands.build(workflow, data, options, None, engine.person)
            operation = _StartOperation(self._store, workflow, start)
            if not self._commit(operation):
                return None
        if operation.error is not None:
            raise operation.error
        started: StartedRun = operation.result
        return started

    def _commit(self, operation: Operation) -> bool:
        """Commit the operation, which sets its `result` or `error`. Return False if it was not tried."""
        # This bypasses the writer's queue and its group commit.
        self._store.commit_alone(operation)
        return True


class SqliteDirectStarter(DirectStarter):
    """Commits starts on the writer's thread, while the caller waits.

    Python runs signal handlers in the main thread, where one could interrupt a commit that holds the file's write lock.
    That cannot happen on the writer's thread.

    Args:
        engine: the engine whose store gets the runs.
        new_handles: makes the handles of the starts follow their runs.
        is_current: returns False once the file was deleted or replaced. The ordinary path then connects again.
    """

    def __init__(self, engine: EmbeddedEngine, new_handles: NewHandleQueue, is_current: Callable[[], bool]) -> None:
        super().__init__(engine)
        self._is_current = is_current
        self.new_handles = new_handles
        engine.writer.thread.start()

    def _commit(self, operation: Operation) -> bool:
        return bool(self._engine.writer.thread.call_and_wait(partial(self._commit_on_writer_thread, operation)))

    def _commit_on_writer_thread(self, operation: Operation) -> bool:
        """Commit while no thread can fork. Return False, without trying, if the file was deleted or replaced."""
        self.commit_thread_id = threading.get_ident()
        with no_fork():
            return self._is_current() and super()._commit(operation)
