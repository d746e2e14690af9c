"""An embedded engine that can die: at a chosen commit, or whenever a test says so, without any cleanup.

Death here means what it means for a process: from one instant on nothing is committed, nobody is told anything, the
connections close, the worker's lock is free and its row still says "alive". The next life opens the same file.
"""

import asyncio
import logging
from collections.abc import Awaitable, Callable
from pathlib import Path
from typing import Any, TypeVar

from osprotocol._client.current import unregister
from osprotocol._engine.engine import EmbeddedEngine
from osprotocol._foundation.clock import Clock
from osprotocol._foundation.ids import Ids
from osprotocol._sqlite.backend import SqliteBackend
from osprotocol._sqlite.store import SqliteStore
from osprotocol._store.interface import CommitBatch
from osprotocol._store.operations import Operation
from osprotocol.client import Client
from osprotocol.engine import Engine
from tests.crash.clock import ManualClock

T = TypeVar("T")

_QUIET_ROUNDS = 3
_PATIENCE_ROUNDS = 400


class Died(Exception):
    """The process is dead: what was awaited of it never comes."""


class MortalStore(SqliteStore):
    """The real store, with a hook at the one place where every commit of a process goes through."""

    life: Life

    def begin_at_once(self, operations: list[Operation]) -> bool:
        return True  # `commit` begins, unless its process dies before

    def commit(self, operations: list[Operation]) -> CommitBatch:
        if self.life.is_dead:
            return CommitBatch([])
        self.life.commits += 1
        last = self.life.commits == self.life.dies_at
        if last and not self.life.dies_after:
            self.life.stop()
            return CommitBatch([])
        group = super().commit(operations)
        if last:
            self.life.stop()
            return CommitBatch([])
        return group


class Life:
    """One process's life with a database, from opening to death or close.

    Args:
        path: the database.
        clock: the time; shared by all lives.
        dies_at: number of the commit, from 1, at which the process dies; 0 for never.
        dies_after: whether that commit still reaches the file.
        linger_ms: how long a waiting run stays in memory; 0 unwinds it at every wait.
    """

    def __init__(
        self,
        path: Path,
        clock: ManualClock,
        *,
        dies_at: int = 0,
        dies_after: bool = False,
        linger_ms: int = 60_000,
        worker: bool = True,
        ids: Ids | None = None,
    ) -> None:
        self.path = path
        self.clock = clock
        self.dies_at = dies_at
        self.dies_after = dies_after
        self.commits = 0
        self.is_dead = False
        self._linger_ms = linger_ms
        self._worker = worker
        self._ids = ids
        self._loop = asyncio.get_running_loop()
        self._death = asyncio.Event()
        self._others = asyncio.all_tasks()
        self.engine: EmbeddedEngine | None = None
        self.client = Client(self._open)

    async def _open(self) -> Engine:
        engine = EmbeddedEngine(
            self.path,
            durability="off",
            clock=self.clock,
            linger_ms=self._linger_ms,
            ids=self._ids,
            backend=MortalMachine(self),
        )
        self.engine = engine
        await engine.begin(worker=self._worker, log_level=logging.INFO)
        return engine

    def stop(self) -> None:
        """The instant of death; called on any thread."""
        self.is_dead = True
        self._loop.call_soon_threadsafe(self._death.set)

    async def until_death(self, doing: Awaitable[T]) -> T:
        """The outcome of something that this process does.

        Raises:
            Died: the process died before.
        """
        task = asyncio.ensure_future(doing)
        death = asyncio.ensure_future(self._death.wait())
        try:
            await asyncio.wait((task, death), return_when=asyncio.FIRST_COMPLETED)
            if self.is_dead or not task.done():
                raise Died
            return task.result()
        finally:
            for one in (task, death):
                one.cancel()
            await asyncio.wait((task, death))
            if not task.cancelled():
                task.exception()

    # ------------------------------------------------------------------ standing still

    @property
    def _is_still(self) -> bool:
        engine = self.engine
        assert engine is not None
        return (
            engine.writer.is_idle
            and not engine.worker.tasks.pending
            and not engine.callbacks._runner_by_run
            and all(
                attempt.pending_work.is_idle or attempt.claim.is_over for attempt in engine.worker.attempts.values()
            )
        )

    async def settle(self) -> bool:
        """Let the loop go on until the engine has nothing to do by itself; False when it still has after a while.

        Raises:
            Died: the process is dead, or dies meanwhile.
        """
        quiet = 0
        for _ in range(_PATIENCE_ROUNDS):
            writer = self.engine.writer if self.engine is not None else None
            await asyncio.sleep(0.0005 if writer is not None and writer._in_flight else 0)
            if self.is_dead:
                raise Died
            quiet = quiet + 1 if self._is_still else 0
            if quiet >= _QUIET_ROUNDS:
                return True
        return False

    # ------------------------------------------------------------------ ending

    async def die(self) -> None:
        """Drop the engine as a killed process would: nothing is parked, said or committed."""
        self.is_dead = True
        self.clock.forget()
        if self.client is not None:
            unregister(self.client)
        engine = self.engine
        if engine is None:
            return
        self._silence(engine)
        for attempt in list(engine.worker.attempts.values()):
            attempt.eviction.fence()
        await _end(asyncio.all_tasks() - self._others)
        await engine.readers.close()
        writer = engine.writer
        writer._is_closed = True
        await writer.thread.close()
        engine.worker.threads.shutdown(wait=False)
        engine._closed = True
        engine.store.close()
        for waiting in engine.router._subscribers:
            waiting.set()

    def _silence(self, engine: EmbeddedEngine) -> None:
        engine.worker.accepts_runs = False
        engine.router.feed.stop()
        engine.timers.stop()
        engine.run_logs._buffered_rows.clear()
        engine._stop_monitoring()
        membership = engine._membership
        if membership is not None:
            membership._stopped = True
            if membership._check_timer is not None:
                membership._check_timer.cancel()
            membership._unregister()

    async def close(self) -> None:
        """End as a process does that leaves the client's block."""
        await self.client.close()
        self.clock.forget()


class MortalMachine(SqliteBackend):
    """A machine whose disk takes nothing of the dead."""

    def __init__(self, life: Life) -> None:
        self._life = life

    def open_store(self, path: Path, clock: Clock, durability: str, vfs: str | None) -> SqliteStore:
        store = MortalStore(path, clock, durability, vfs)
        store.life = self._life
        return store

    def watch_file(self, path: Path) -> None:
        """One process lives at a time: nobody else writes. And to end a watch takes longer than most lives."""


async def _end(tasks: set[asyncio.Task[Any]]) -> None:
    left = tasks - {asyncio.current_task()}
    while left:
        for task in left:
            task.cancel()
        _, left = await asyncio.wait(left, timeout=0.05)


async def live(life: Life, script: Callable[[Life], Awaitable[T]]) -> T | None:
    """Open, follow the script to its end and close; None when the process died on the way, and it is buried then."""
    try:
        await life.until_death(life.client.open())
        outcome = await life.until_death(script(life))
        await life.until_death(life.close())
        return outcome
    except Died:
        await life.die()
        return None
    except BaseException:
        await life.die()
        raise
