"""Stores the runs that one call of the blocking client starts.

`client.py` checks the arguments, builds a `StartBatch`, and passes it to the hook `store` at the end of this file. By
default the hook stores the runs at once. The Django app replaces it (see `django/transactions.py`), so that a start can
join the caller's transaction or wait for its commit.
"""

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
lazy from osprotocol._engine.runs.start import accept

Handles = list[BlockingExecution[Any]]


@dataclass(frozen=True)
class StartBatch:
    """The runs of one call of `start` or `start_many`, whose arguments have been checked.

    Attributes:
        route: the way to the client that stores the runs.
        runs: the runs, which all have the same workflow and are not stored yet.
        options: the options to store them with, in place of their own.
        is_many: whether the runs come from `start_many`. Each run's idempotency key is then ``KEY/NUMBER``.
    """

    route: Route
    runs: list[Run[Any]]
    options: RunOptions
    is_many: bool

    def with_options(self, **changes: Any) -> StartBatch:
        """Return a copy in which the given fields of `options` are replaced."""
        return replace(self, options=replace(self.options, **changes))

    def store(self) -> Handles:
        """Store the runs at once, and return their handles. This is the default of the module's hook `store`.

        A single start takes the first way that is open: the queue of a test client, the fast path of `direct.py`, or
        the client's event loop. `start_many` always goes through the loop.
        """
        # A plain (sync) callback blocks the test client's loop, and a test client has no second connection. So the
        # start cannot be awaited, only queued.
        if (
            is_in_callback()
            and not self.is_many
            and (connected_client := connected())
            and has_virtual_time(connected_client)
        ):
            return [self._queue_on_test_client(connected_client.engine)]
        # Try the fast path of `direct.py` for a single start. If it declines, go through the event loop.
        run = self.runs[0]
        direct = None if self.is_many else self.route.direct()
        if direct is not None and (started := direct.start(run.workflow, run._data, self.options)) is not None:
            handle = BlockingExecution(self.route, started.id, run.workflow)
            handle._starter = direct
            handle._started_run = started
            handle._is_committed = True
            if direct.new_handles is not None:  # On SQLite only: subscribes the handle to its run later.
                direct.new_handles.add(handle)
            return [handle]
        return self.route.call(self._store_many if self.is_many else self._store_one)

    def _queue_on_test_client(self, engine: Any) -> BlockingExecution[Any]:
        """Queue the run for a test client's next commit, and return its handle without waiting.

        With the option `connection`, the run is stored only after that connection has committed.
        """
        workflow = self.runs[0].workflow
        # Build the command `Start` from the encoded arguments. None means that no further starter is named.
        start = engine.worker.starts.build(workflow, self.runs[0]._data, self.options, None, engine.person)
        handle = BlockingExecution(self.route, start.id, workflow)

        # The engine's writer calls this later, inside the commit.
        def add(transaction: Any) -> None:
            state, is_new = accept(transaction, workflow, start, self.options)
            handle._id = state.id  # The id changes if the idempotency key belongs to an earlier run.
            # Functions in the options cannot be stored, so the engine keeps them in memory. An earlier run keeps its
            # own.
            engine.callbacks.remember_options(state.id, self.options if is_new else None)

        if self.options.connection is None:
            engine.worker.tasks.spawn(engine.writer.execute(add))
        else:
            handle._id = engine.store.pending_starts.add_blocking(self.options.connection, start, add)
        return handle

    async def _store_one(self, client: Client) -> Handles:
        # The run was created without an engine, because the client is known only here, on its loop.
        run = self.runs[0]._copy_for(engine_of(client))
        return [BlockingExecution._from_async(await run.start_alone(self.options), self.route)]

    async def _store_many(self, client: Client) -> Handles:
        workflow = self.runs[0].workflow
        ids = await store_runs(engine_of(client), self.runs, self.options)
        return [BlockingExecution(self.route, run_id, workflow) for run_id in ids]


store: Callable[[StartBatch], Handles] = StartBatch.store
"""Stores every start. The Django app replaces it with a function that honors ``atomic()``."""
