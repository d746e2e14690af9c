"""`Database`: reads, writes and change notifications for code that uses the database without running workflows.

The server's services (accounts, webhooks, notifications and incidents) keep their data in the same database as the
runs. This class gives them access to it without exposing the engine. Which method to use:

    rows           one named query with a few rows
    read_small     a function that reads a few rows
    read           a function that may read many rows
    write          a change that may be rejected, or that a person makes
    commit         background work that rejects nothing
    write_later    a change that may be lost
"""

import asyncio
from collections.abc import Awaitable, Callable, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from osprotocol._foundation.clock import Clock
from osprotocol._foundation.ids import Ids
from osprotocol._store.interface import Reader, Store
from osprotocol._store.operations import FunctionOperation
from osprotocol._store.reader import Need
from osprotocol._store.reader_pool import ReaderPool
from osprotocol._store.transaction import Transaction
from osprotocol._store.writer import Writer
from osprotocol.engine import acting

_OBSERVE_WORKERS_S = 600.0
"""How long the store keeps observing the workers' heartbeats after a call of `Database.observe_workers`."""


async def _measure_no_log(at_least: int) -> int:
    """Return 0. This is `Database.measure_log` for a database without a log file to measure."""
    return 0


@dataclass(eq=False, repr=False)
class Database:
    """An open database. It shares the connections and the group commit of its engine, which also closes them.

    Attributes:
        clock: the engine's clock.
        ids: the engine's source of ids and random numbers. Tests seed it, so its values can be reproducible.
        subscribe: arranges for the given event to be set after every commit of any process, and returns a function that
            unsubscribes.
        wake_subscribers: sets the events of this process's subscribers now.
        measure_log: does the measuring for `held_log_bytes`. `connect` sets it for SQLite.
    """

    _store: Store
    _readers: ReaderPool
    _writer: Writer
    clock: Clock
    ids: Ids
    subscribe: Callable[[asyncio.Event], Callable[[], None]]
    wake_subscribers: Callable[[], None]
    measure_log: Callable[[int], Awaitable[int]] = _measure_no_log

    @property
    def path(self) -> Path | None:
        """The SQLite file; None for PostgreSQL."""
        return self._store.path

    def observe_workers(self) -> Callable[[int], bool]:
        """Start observing the workers' heartbeats, and return a function that says whether a worker is alive.

        The function takes the worker's key. On PostgreSQL, a process notices that a heartbeat has stopped only after it
        has observed that worker for a while.
        """
        # Listen for the commits of other processes.
        self._store.follow(_OBSERVE_WORKERS_S)
        return self._store.liveness.is_alive

    async def held_log_bytes(self, at_least: int) -> int:
        """Return how many bytes of SQLite's write-ahead log a long read keeps from being copied to the database.

        The result is 0 if the amount is below `at_least`, or cannot be measured.
        """
        held = 0
        # This is one check among many for incidents, and its failure must not hide the others.
        with self._writer.errors.guard("cannot measure the write-ahead log"):
            # Measuring copies the log into the database's file, so first make sure that the file has not been replaced.
            self._store.check_file()
            held = await self.measure_log(at_least)
        return held

    async def read[T](self, query: Callable[[Reader], T]) -> T:
        """Run a function on a reader thread, against a snapshot that includes every earlier commit."""
        return await self._readers.read(query)

    async def read_small[T](self, query: Callable[[Reader], T], needs: Sequence[Need] | None = None) -> T:
        """Run a function that reads a few rows: directly on the event loop for SQLite, and otherwise like `read`.

        Passing `needs`, the queries that are known in advance, lets the read share its round trips with other reads.
        The function may then be interrupted and started again, so it must change nothing before its last query.
        """
        return await self._readers.read_small(query, needs)

    async def rows(self, query: str, *arguments: object) -> list[tuple[Any, ...]]:
        """Return the rows of a named query that reads a few rows."""
        # Empty `needs`, unlike None, let the read share its round trips.
        return await self._readers.read_small(lambda reader: reader.rows(query, arguments), needs=())

    async def write[T](self, change: Callable[[Transaction], T]) -> T:
        """Run a function in a transaction, wait until the commit is synced to disk, and return the result.

        The function sees the caller's `acting` person. If the function raises, its writes are rolled back.
        """
        self._store.check_usable()
        # The person for whom the server acts; None if there is none.
        actor = acting.get()

        def in_savepoint(transaction: Transaction) -> T:
            # Pass the actor on explicitly: the commit runs in the context of another task, or on a thread.
            token = acting.set(actor)
            try:
                # The batch is shared: a function that raises after it wrote must undo only its own writes.
                with transaction.savepoint():
                    result = change(transaction)
            finally:
                acting.reset(token)
            return result

        return await self.commit(in_savepoint)

    async def commit[T](self, change: Callable[[Transaction], T]) -> T:
        """Run a function in a transaction like `write`, but without a savepoint or an acting person.

        This is for background work that rejects nothing: if the function raises, the SQL that it has executed is not
        undone.
        """
        # `force_sync` syncs the commit to disk even at durability ``normal``.
        return await self._writer.execute(change, force_sync=True)

    def write_later(self, change: Callable[[Transaction], object]) -> None:
        """Queue a write without waiting for it. A crash may lose it, and its errors are only logged."""
        # `lazy` lets the write wait briefly, to share a commit with later operations.
        self._writer.put(FunctionOperation(change), lazy=True)
