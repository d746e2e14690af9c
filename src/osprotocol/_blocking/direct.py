"""`Direct`: starts runs on PostgreSQL, and reads quick results, in the caller's thread.

The way through the event loop and the writer takes longer than the commit. All but the plain case goes that way.
"""

from __future__ import annotations

import threading
from functools import partial
from typing import TYPE_CHECKING, Any, Final

from osprotocol._clock import monotonic_s
from osprotocol._engine.runs.start import StartCommands, accept
from osprotocol._ids import Ids
from osprotocol._lifecycle.commands import Start
from osprotocol._lifecycle.state import RunState
from osprotocol._store.transaction import Operation, Transaction
from osprotocol._tracing.provider import current_tracer
from osprotocol._values.large import LARGE_BYTES, large_value_in
from osprotocol.engine import acting
from osprotocol.protocol.run import RunOptions, RunStatus
from osprotocol.workflow import Workflow

if TYPE_CHECKING:
    from osprotocol._engine.engine import EmbeddedEngine
    from osprotocol._postgres.store import Store

_QUICK_S: Final = 1.0
_ON_ITS_WAY: Final = ("run.started", "run.claimed", "step.completed")


class Started:
    """A run that `Direct` has started or found. The store signals the changes of a new one while this lives."""

    def __init__(self, store: Store, state: RunState, is_new: bool) -> None:
        self.id = state.id
        self._store, self._key = store, state.key
        self._changed = threading.Event() if is_new else None
        if self._changed is not None:
            store.signal_by_run[state.key] = self._changed

    def __del__(self) -> None:
        if self._changed is not None:
            self._store.signal_by_run.pop(self._key, None)

    def quick_result(self, timeout_s: float | None) -> str | None:
        """Return the stored result if the run soon completes with a small one; else None."""
        if self._changed is None:
            return None
        store, until = self._store, monotonic_s() + min(_QUICK_S, _QUICK_S if timeout_s is None else timeout_s)
        if store.is_resting:
            self._changed.set()  # it may have ended long ago, and then nothing needs to listen
        while True:
            if not (store.is_resting and self._changed.is_set()):
                store.follow()
            if not self._changed.wait(until - monotonic_s()):
                return None
            self._changed.clear()
            event = store.on_idle_connection(partial(store.last_event, self._key))
            if event is None or event.type not in _ON_ITS_WAY or monotonic_s() > until:
                value = event.value if event is not None and event.status is RunStatus.COMPLETED else None
                return None if value is None or large_value_in(value) else value


class _Start(Operation):
    force_sync = True

    def __init__(self, store: Store, workflow: Workflow[..., Any], start: Start) -> None:
        self._store, self._workflow, self._start = store, workflow, start

    def run(self, transaction: Transaction) -> Started:
        return Started(self._store, *accept(transaction, self._workflow, self._start, None))


class Direct:
    """Serves one thread at a time. Others share a commit of the writer meanwhile."""

    def __init__(self, engine: EmbeddedEngine, store: Store) -> None:
        self._engine, self._store = engine, store
        self._commands = StartCommands(engine.writer, engine.clock, Ids())
        self._lock = threading.Lock()

    def start(self, workflow: Workflow[..., Any], data: bytes, options: RunOptions) -> Started | None:
        """Store a run. Return None, with nothing stored, if the start has to go through the event loop."""
        engine, default = self._engine, workflow.options
        needs_loop = options.has_functions or default.has_functions or current_tracer() or acting.get()
        may_wait = options.limit or default.limit or options.connection is not None
        if needs_loop or may_wait or len(data) > LARGE_BYTES:
            return None
        if not engine.writer.is_idle or not self._lock.acquire(blocking=False):
            return None
        try:
            start = self._commands.build(workflow, data, options, None, engine.person)
            operation = _Start(self._store, workflow, start)
            self._store.commit_alone(operation)
        finally:
            self._lock.release()
        if operation.error is not None:
            raise operation.error
        started: Started = operation.result
        return started
