"""`Starts`: the runs of one call of the blocking client, stored now or with a transaction of the caller."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass, replace
from typing import Any

from osprotocol._blocking.handles import BlockingExecution
from osprotocol._blocking.routes import Route, has_virtual_time, is_in_callback
from osprotocol._client.current import connected
from osprotocol._client.engine_access import engine_of
from osprotocol._client.many import store_runs
from osprotocol._run import Run
from osprotocol.client import Client
from osprotocol.protocol.run import RunOptions

Handles = list[BlockingExecution[Any]]


@dataclass(frozen=True)
class Starts:
    """Runs of one workflow with the same options, whose arguments are checked.

    Attributes:
        is_many: they come from `start_many`, so each has the key of the options with its number.
    """

    route: Route
    runs: list[Run[Any]]
    options: RunOptions
    is_many: bool

    def with_options(self, **changes: Any) -> Starts:
        """Return the same starts with other options."""
        return replace(self, options=replace(self.options, **changes))

    def store(self) -> Handles:
        """Store the runs, and return their handles."""
        if is_in_callback() and not self.is_many and (known := connected()) and has_virtual_time(known):
            return [self._queue(known.engine)]
        run, direct = self.runs[0], None if self.is_many else self.route.direct()
        if direct is not None and (started := direct.start(run.workflow, run._data, self.options)) is not None:
            handle = BlockingExecution(self.route, started.id, run.workflow)
            handle._started, handle._is_committed = (direct, started), True
            if direct.new_handles is not None:
                direct.new_handles.add(handle)
            return [handle]
        return self.route.call(self._store_many if self.is_many else self._store_one)

    def _queue(self, engine: Any) -> BlockingExecution[Any]:
        """Store the run with the next commit of a test client, or after that of the given connection."""
        from osprotocol._engine.runs.start import accept  # a client over HTTP loads no engine

        workflow = self.runs[0].workflow
        start = engine.worker.starts.build(workflow, self.runs[0]._data, self.options, None, engine.person)
        handle = BlockingExecution(self.route, start.id, workflow)

        def add(transaction: Any) -> None:
            state, is_new = accept(transaction, workflow, start, self.options)
            handle._id = state.id  # its key may belong to an earlier run
            engine.callbacks.remember_options(state.id, self.options if is_new else None)

        if self.options.connection is None:
            engine.worker.tasks.spawn(engine.writer.execute(add))
        else:
            handle._id = engine.store.pending_starts.add_blocking(self.options.connection, start, add)
        return handle

    async def _store_one(self, client: Client) -> Handles:
        run = self.runs[0]._copy_for(engine_of(client))
        return [BlockingExecution._of(await run.start_alone(self.options), self.route)]

    async def _store_many(self, client: Client) -> Handles:
        workflow = self.runs[0].workflow
        ids = await store_runs(engine_of(client), self.runs, self.options)
        return [BlockingExecution(self.route, run_id, workflow) for run_id in ids]


store: Callable[[Starts], Handles] = Starts.store
"""Stores every start. The Django app replaces it with a function that honours ``atomic()``."""
