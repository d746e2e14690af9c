"""`Database`: reads, writes and change notifications for code that works on the database without running workflows."""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Any, TypeVar

from osprotocol._foundation.clock import Clock
from osprotocol._foundation.ids import Ids
from osprotocol._store.interface import Reader, Store
from osprotocol._store.reader import Need
from osprotocol._store.reader_pool import ReaderPool
from osprotocol._store.transaction import FunctionOperation, Transaction
from osprotocol._store.writer import Writer
from osprotocol.engine import acting

T = TypeVar("T")

_OBSERVE_WORKERS_S = 600.0


async def _no_log(at_least: int) -> int:
    return 0


@dataclass(eq=False, repr=False)
class Database:
    """An open database. It shares the connections and the group commit of its engine, which also closes them.

    Attributes:
        clock: the engine's clock.
        ids: the engine's source of ids and random numbers. Tests seed it, so its values can be reproducible.
        subscribe: sets the given event after every commit of any process. Returns a function that unsubscribes.
        wake_subscribers: sets the events of this process's subscribers now.
        measure_log: the engine's part of `held_log_bytes`.
    """

    _store: Store
    _readers: ReaderPool
    _writer: Writer
    clock: Clock
    ids: Ids
    subscribe: Callable[[asyncio.Event], Callable[[], None]]
    wake_subscribers: Callable[[], None]
    measure_log: Callable[[int], Awaitable[int]] = _no_log

    @property
    def path(self) -> Path | None:
        """The SQLite file; None for PostgreSQL."""
        return self._store.path

    def observe_workers(self) -> Callable[[int], bool]:
        """Return whether the worker with a key is alive. Only an observer sees that a heartbeat has stopped."""
        self._store.follow(_OBSERVE_WORKERS_S)
        return self._store.liveness.is_alive

    async def held_log_bytes(self, at_least: int) -> int:
        """Return how much of SQLite's write-ahead log a reader holds; 0 if it is less than that, or unknown."""
        held = 0
        with self._writer.errors.guard("cannot measure the write-ahead log"):  # other incidents must still show
            self._store.check_file()  # or the old log would be copied into the file that has replaced the database
            held = await self.measure_log(at_least)
        return held

    async def read(self, query: Callable[[Reader], T]) -> T:
        """Run a function on a reader thread, against a snapshot that includes every earlier commit."""
        return await self._readers.read(query)

    async def read_small(self, query: Callable[[Reader], T], needs: Sequence[Need] | None = None) -> T:
        """Run a function that reads a few rows: on the event loop where that takes microseconds, else as `read`."""
        return await self._readers.read_small(query, needs)

    async def rows(self, query: str, *arguments: object) -> list[tuple[Any, ...]]:
        """Return the rows of a named query that reads a few rows."""
        return await self._readers.read_small(lambda reader: reader.rows(query, arguments), needs=())

    async def write(self, change: Callable[[Transaction], T]) -> T:
        """Run a function in a transaction, as the caller's `acting` person, and wait until it is synced.

        If the function raises, its writes are rolled back.
        """
        self._store.check_usable()
        actor = acting.get()

        def in_savepoint(transaction: Transaction) -> T:
            # The commit runs in the context of the task that opened the batch, or in a thread.
            token = acting.set(actor)
            try:
                # The batch is shared: a function that raises after it wrote must undo only its own writes.
                with transaction.savepoint():
                    result = change(transaction)
            finally:
                acting.reset(token)
            return result

        return await self.commit(in_savepoint)

    async def commit(self, change: Callable[[Transaction], T]) -> T:
        """As `write`, without a savepoint or an acting person: for background work that rejects nothing."""
        return await self._writer.execute(change, force_sync=True)

    def write_later(self, change: Callable[[Transaction], object]) -> None:
        """Queue a write without waiting for it. A crash may lose it, and its errors are only logged."""
        self._writer.put(FunctionOperation(change), lazy=True)
