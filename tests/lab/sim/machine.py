"""The machine under a simulated process: a disk that fails when told to, lanes and notices that take their time."""

import contextlib
from collections import Counter
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import TYPE_CHECKING, TypeVar

import apsw

from osprotocol._engine.worker.worker import Worker
from osprotocol._foundation.clock import Clock, SystemClock
from osprotocol._sqlite.backend import SqliteBackend
from osprotocol._sqlite.locks import PosixLocks
from osprotocol._sqlite.store import SqliteStore
from osprotocol._store.interface import CommitBatch
from osprotocol._store.operations import Operation
from osprotocol._store.thread import DatabaseThread

if TYPE_CHECKING:
    from tests.lab.sim.node import Node

T = TypeVar("T")


class Died(BaseException):
    """The process ends here: nothing after this is done."""


class SimClock(SystemClock):
    """The wall clock of one process, which may be wrong and may be set."""

    def __init__(self, node: Node) -> None:
        self._node = node

    def now(self) -> int:
        return self._node.wall_us


class SimStore(SqliteStore):
    """The real store on a real file, with what can happen to a commit."""

    node: Node

    def commit(self, operations: list[Operation]) -> CommitBatch:
        node = self.node
        node.commits += 1
        fault = node.world.fault_of(node)
        if fault == "die before":
            node.die()
            raise Died
        self._fault = fault
        try:
            group = super().commit(operations)
        finally:
            self._fault = None
        node.hold(node.world.commit_us())
        node.world.committed(node, group, fault)
        if fault == "die after":
            node.die()
            raise Died
        return group

    _fault: str | None = None

    def _begin(self, connection: apsw.Connection, operations: list[Operation]) -> None:
        if self._fault == "busy":
            raise apsw.BusyError("simulated: database is locked")
        super()._begin(connection, operations)
        if self._fault == "refused":
            connection.set_commit_hook(lambda: True)
        elif self._fault == "unknown":
            connection.set_wal_hook(lambda *_: apsw.SQLITE_IOERR)


class SimLocks(PosixLocks):
    """To the system all processes of a world are one, and each commits in one piece: only who lives has to be known."""

    def __init__(self, path: Path, workers: Counter[int]) -> None:
        self.path = str(path)
        self._alive = workers

    def begin_writing(self, patience_s: float) -> bool:
        return True

    def end_writing(self) -> None:
        """Nobody waits for it."""

    def is_anyone_writing(self) -> bool:
        return False

    def signal_commit(self) -> None:
        """The world tells the watches."""

    @contextlib.contextmanager
    def reading(self) -> Iterator[None]:
        yield

    released = reading
    revision = None

    def register(self, worker: int) -> None:
        self._alive[worker] += 1

    def unregister(self, worker: int) -> None:
        self._alive[worker] -= 1

    def is_alive(self, worker: int) -> bool:
        return self._alive[worker] > 0

    is_surely_alive = is_alive


class SimThread(DatabaseThread):
    """A thread whose jobs are done, and told, at instants that the world chooses."""

    def __init__(self, node: Node) -> None:
        super().__init__()
        self._node = node
        self._free_at = 0.0

    def submit(self, job: Callable[[], T], done: Callable[[T], None]) -> None:
        world, loop = self._node.world, self._node.loop

        def work() -> None:
            before = self._node.held_us
            outcome = job()
            self._node.held_us = before  # a thread holds itself, not the loop
            loop.call_later(world.thread_delay_s(), done, outcome)

        self._free_at = max(self._free_at, loop.time()) + world.thread_delay_s()
        loop.call_at(self._free_at, work)

    async def close(self) -> None:
        """There is no thread."""


class SimWatch:
    """A notice that the log was written, which comes a little later."""

    is_exact = False

    def __init__(self, node: Node, number: int) -> None:
        self._node = node
        self._number = number
        self.is_pending = False

    def fileno(self) -> int:
        return self._number

    def report_writes(self, is_on: bool) -> bool:
        return True

    def drain(self) -> None:
        self.is_pending = False

    def close(self) -> None:
        self._node.watches.pop(self._number, None)

    def written(self) -> None:
        """Somebody wrote."""
        self.is_pending = True
        self._node.loop.readable(self._number)


class SimMachine(SqliteBackend):
    """What one simulated process has."""

    def __init__(self, node: Node) -> None:
        self._node = node

    def open_store(self, path: Path, clock: Clock, durability: str, vfs: str | None) -> SqliteStore:
        store = SimStore(path, clock, durability, vfs, lambda _: SimLocks(path, self._node.world.workers))
        store.node = self._node
        return store

    def new_thread(self, most: int = 1) -> DatabaseThread:
        return SimThread(self._node)

    def watch_file(self, path: Path) -> SimWatch:
        return self._node.new_watch()

    def start_monitoring(self, worker: Worker, log_level: int) -> Callable[[], None]:
        return lambda: None
