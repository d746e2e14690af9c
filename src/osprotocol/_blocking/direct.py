"""`Direct`: starts runs without the event loop, and on PostgreSQL also reads quick results.

The way through the event loop and the writer takes longer than the commit. All but the plain case goes that way.
"""

from __future__ import annotations

import asyncio
import threading
import weakref
from collections.abc import Callable
from contextlib import suppress
from functools import partial
from typing import TYPE_CHECKING, Any, Final, TypeVar, cast

from osprotocol._blocking.forks import no_fork
from osprotocol._blocking.new_handles import NewHandles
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

T = TypeVar("T")
_QUICK_S: Final = 1.0
_ON_ITS_WAY: Final = ("run.started", "run.claimed", "step.completed")


class Started:
    """A run that `Direct` has started or found. PostgreSQL signals the changes of a new one while this lives."""

    def __init__(self, store: Store, state: RunState, is_new: bool) -> None:
        self.id = state.id
        self.result: str | None = None
        self._store, self._state = store, state
        self._changed = CallerWakeup() if is_new and not store.is_local else None
        if self._changed is not None:
            # A callback written in Python, as that of a weak dictionary, would drop a signal handler's exception.
            signal_by_run = cast("PostgresStore", store).signal_by_run
            signal_by_run[state.key] = weakref.ref(self._changed, partial(signal_by_run.pop, state.key))

    async def attach(self, engine: Any, workflow: Workflow[..., T] | None) -> Execution[T] | None:
        """On the loop: return a handle that follows the run; None if the engine is not the one that started it."""
        if getattr(engine, "store", None) is not self._store:
            return None
        execution = Execution(engine, workflow)
        execution._begin(StoredUpdate(self._store.loop_reader, self._state))
        if not self._state.is_final:
            engine.router.watch(self._state.key, execution._on_update)
        deleted = (RunNotFoundError,) if self._state.is_final else ()
        with suppress(TimeoutError, StoreError, *deleted):  # like any handle, it then shows what it knew last
            async with asyncio.timeout(_QUICK_S):
                await execution.refresh()
        return execution

    def wait_briefly(self, timeout_s: float | None) -> None:
        """Set `result` if the run soon completes with a small one. Only the first call waits."""
        store = cast("PostgresStore", self._store)
        until = monotonic_s() + min(_QUICK_S, _QUICK_S if timeout_s is None else timeout_s)
        changed, self._changed = self._changed, None
        if changed is None:
            return
        if store.is_resting:
            changed.set()  # it may have ended long ago, and then nothing needs to listen
        else:
            store.follow()
        while changed.wait(until - monotonic_s()):
            event = store.with_idle_connection(partial(store.read_last_event, self._state.key, _QUICK_S))
            if event is not None and event.status is RunStatus.COMPLETED and not large_value_in(event.value or ""):
                self._state = self._state.replace(status=event.status, ended_at=event.at, ready_at=None)
                self.result = event.value
            if event is None or event.type not in _ON_ITS_WAY or monotonic_s() > until:
                return
            store.follow()


class _Start(Operation):
    force_sync = True

    def __init__(self, store: Store, workflow: Workflow[..., Any], start: Start) -> None:
        self._store, self._workflow, self._start = store, workflow, start

    def run(self, transaction: Transaction) -> Started:
        return Started(self._store, *accept(transaction, self._workflow, self._start, None))


class Direct:
    """Serves one thread at a time. Others share a commit of the writer meanwhile.

    Attributes:
        thread: the identity of the thread that commits for its callers, if another one has.
        new_handles: takes the handles of its starts, if they must follow their runs before they are used.
    """

    def __init__(self, engine: EmbeddedEngine) -> None:
        self._engine, self._store = engine, engine.store
        self.thread: int | None = None
        self.new_handles: NewHandles | None = None
        self._commands = StartCommands(engine.writer, engine.clock, Ids())
        self._lock = threading.Lock()

    def start(self, workflow: Workflow[..., Any], data: bytes, options: RunOptions) -> Started | None:
        """Store a run. Return None, with nothing stored, if the start has to go through the event loop."""
        engine, default = self._engine, workflow.options
        needs_loop = options.has_functions or default.has_functions or current_tracer() or acting.get()
        may_wait = options.limit or default.limit or options.connection is not None
        if needs_loop or may_wait or len(data) > LARGE_BYTES:
            return None
        if not engine.writer.is_idle or self._lock.locked():
            return None
        with self._lock:
            start = self._commands.build(workflow, data, options, None, engine.person)
            operation = _Start(self._store, workflow, start)
            if not self._commit(operation):
                return None
        if operation.error is not None:
            raise operation.error
        started: Started = operation.result
        return started

    def _commit(self, operation: Operation) -> bool:
        """Give the operation its outcome. Return False if it was not tried."""
        self._store.commit_alone(operation)
        return True


class SqliteDirect(Direct):
    """Commits on the writer's thread, where no signal handler can interrupt the holder of the file's write lock.

    Args:
        is_current: returns False once the file was deleted or replaced. The way through the loop then connects again.
    """

    def __init__(self, engine: EmbeddedEngine, new_handles: NewHandles, is_current: Callable[[], bool]) -> None:
        super().__init__(engine)
        self._is_current = is_current
        self.new_handles = new_handles
        engine.writer.thread.start()

    def _commit(self, operation: Operation) -> bool:
        return bool(self._engine.writer.thread.call_and_wait(partial(self._commit_here, operation)))

    def _commit_here(self, operation: Operation) -> bool:
        self.thread = threading.get_ident()
        with no_fork():
            return self._is_current() and super()._commit(operation)
