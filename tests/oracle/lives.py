"""A process with an engine, on SQLite or PostgreSQL, that can be killed at a commit."""

import asyncio
import logging
from pathlib import Path
from typing import Any

from osprotocol._engine.engine import EmbeddedEngine
from osprotocol._store.interface import CommitBatch
from osprotocol._store.operations import Operation
from osprotocol.connect import _backend_of
from osprotocol.engine import Engine
from tests.crash.clock import ManualClock
from tests.crash.life import Life

_LOOK_S = 0.000_3
_CALM_ROUNDS = 10
_UNATTENDED = "SELECT key FROM runs WHERE ready_at IS NOT NULL OR owner <> ?"


class Process(Life):
    """A `Life` on the database at a path or a URL."""

    def __init__(self, database: str, clock: ManualClock, **settings: Any) -> None:
        super().__init__(Path(database), clock, **settings)
        self._database = database
        self._is_shared = "://" in database

    async def _open(self) -> Engine:
        if not self._is_shared:
            return await super()._open()
        _, path, machine, _ = _backend_of(self._database, Path())
        engine = self.engine = EmbeddedEngine(
            path, backend=machine, durability="off", clock=self.clock, linger_ms=self._linger_ms, ids=self._ids
        )
        commit = engine.store.commit

        def mortal_commit(operations: list[Operation]) -> CommitBatch:
            self.commits += 1
            is_last = self.commits == self.dies_at
            group = CommitBatch([]) if self.is_dead or (is_last and not self.dies_after) else commit(operations)
            if is_last:
                self.stop()
            return CommitBatch([]) if self.is_dead else group

        engine.store.commit = mortal_commit  # type: ignore[method-assign]
        await engine.begin(worker=self._worker, log_level=logging.INFO)
        return engine

    async def rest(self) -> None:
        """Wait until only time or an answer can move a run. This depends on no timing of the machine."""
        engine = self.engine
        assert engine is not None
        while True:
            calm = 0
            while calm < _CALM_ROUNDS:
                has_callbacks = bool(self._loop._ready)  # such as a cancel that spreads through hosted tasks
                calm = calm + 1 if self._is_still and engine.readers.is_idle and not has_callbacks else 0
                await asyncio.sleep(0 if calm or has_callbacks else _LOOK_S)
            commits = engine.writer.round
            if self._worker and await engine.readers.read_small(lambda db: db.rows(_UNATTENDED, (engine.worker.key,))):
                await asyncio.sleep(_LOOK_S)
            elif self._is_still and engine.writer.round == commits:
                return

    async def die(self) -> None:
        """Also waits for the threads of its steps, which a real kill would have ended."""
        self.is_dead = True
        if self.engine is not None:
            self.engine.worker.accepts_runs = False
            for attempt in list(self.engine.worker.attempts.values()):
                attempt.eviction.fence()
            await asyncio.sleep(0)  # a branch that is cancelled before it has begun would warn of its coroutine
        await super().die()
        if self.engine is not None:
            self.engine.worker.threads.shutdown()
