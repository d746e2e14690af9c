"""`PartsReader`: reads the parts that a run's steps stream, at one reader's own pace."""

from __future__ import annotations

import asyncio
from contextlib import suppress
from typing import Any

from osprotocol._runtime.core.parts import NUMBERS
from osprotocol._store.interface import Reader
from osprotocol._values.json import decode
from osprotocol.engine import Update
from osprotocol.errors import RunNotFoundError
from osprotocol.protocol.events import Part

_ROWS_AT_ONCE = 100
_SOON_S = 0.05
_LATER_S = 0.2


class PartsReader:
    """Reads parts from its own cursor. Nothing is retained for it, so a late reader misses the oldest parts.

    Args:
        run_id: the run.
        key: its row.
        owner: the worker of this process; None if it has none.

    Attributes:
        wakeup: set when there may be more parts.
        is_over: the run has ended, and everything was read.
    """

    def __init__(self, run_id: str, key: int, owner: int | None) -> None:
        self.wakeup = asyncio.Event()
        self.is_over = False
        self._run_id = run_id
        self._key = key
        self._owner = owner
        self._last = 0
        self._ended_before: dict[str, int] | None = None
        self._open: dict[str, tuple[Part, int]] = {}
        self._is_elsewhere = False
        self._pause_s = _SOON_S

    def on_update(self, update: Update | None) -> None:
        """Wake the reader because the run has changed."""
        self._pause_s = _SOON_S
        self.wakeup.set()

    async def wait(self) -> None:
        """Wait until there may be more parts. Other processes send no notification of theirs, so these are polled."""
        with suppress(TimeoutError):
            async with asyncio.timeout(self._pause_s if self._is_elsewhere else None):
                await self.wakeup.wait()
        self._pause_s = min(2 * self._pause_s, _LATER_S)

    def read(self, reader: Reader) -> list[Part]:
        """Return the parts that were sent since the last call.

        Raises:
            RunNotFoundError: the run was deleted.
        """
        state = reader.load(self._key)  # first: when it has ended, all of its parts are there
        if state is None or state.id != self._run_id:
            raise RunNotFoundError(self._run_id)
        held_since = (state.epoch + (state.owner is None)) * NUMBERS
        is_rewound = self._last >= (state.epoch + 1) * NUMBERS  # a failover has lost the claim
        if self._ended_before is None or is_rewound:
            self._last = held_since - 1
            self._ended_before = dict(reader.rows("ended_parts", (self._key,)))
        rows = reader.rows("parts_of_run", (self._key, self._last, _ROWS_AT_ONCE))
        found = [part for row in rows for part in self._take(*row)]
        if found:
            self._pause_s = _SOON_S
        if len(rows) < _ROWS_AT_ONCE:
            self.is_over = state.is_final
            self._is_elsewhere = state.owner not in (None, self._owner)
            found += [self._end(key) for key, (last, _) in list(self._open.items()) if last.number < held_since]
        return found

    def _take(self, number: int, key: str, step: str, attempt: int, sent_before: int, data: str | None) -> list[Part]:
        """Return the parts in a row, and advance the cursor."""
        assert self._ended_before is not None
        values: list[Any] = [] if data is None else decode(data)
        self._last = number + max(len(values) - 1, 0)
        if number <= self._ended_before.get(key, 0):
            return []
        found: list[Part] = []
        sent = 0
        if key in self._open:
            last, sent = self._open[key]
            if data is None or last.attempt != attempt or last.number // NUMBERS != number // NUMBERS:
                found, sent = [self._end(key)], 0
        missed = sent_before - sent
        for at, value in enumerate(values, number):
            found.append(Part(number=at, step=step, key=key, attempt=attempt, data=value, missed=missed))
            missed = 0
        if values:
            self._open[key] = found[-1], sent_before + len(values)
        return found

    def _end(self, key: str) -> Part:
        last, _ = self._open.pop(key)
        return last.model_copy(update={"data": None, "missed": 0, "ended": True})
