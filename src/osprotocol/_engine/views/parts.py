"""`PartsReader`: reads the parts that a run's steps stream, at one reader's own pace."""

from __future__ import annotations

import asyncio
from abc import ABC, abstractmethod
from collections.abc import AsyncGenerator, Callable
from typing import Any, Generic, NamedTuple, TypeVar

from osprotocol._lifecycle.state import RunState
from osprotocol._runtime.core.pools.parts import LiveParts
from osprotocol._store.interface import Store
from osprotocol._store.kept_parts import NUMBERS
from osprotocol._store.reader import Need, Reader
from osprotocol._store.reader_pool import ReaderPool
from osprotocol._values.json import decode
from osprotocol._values.redaction import hide, mark_of
from osprotocol._values.type_metadata import contains_metadata, split_json
from osprotocol.engine import Listener, Update
from osprotocol.errors import RunNotFoundError
from osprotocol.protocol.events import Part

T = TypeVar("T")

_ROWS_AT_ONCE = 100
_SOON_S = 0.05
_LATER_S = 0.2


def parts_in(data: str, fully: bool | None) -> list[Any]:
    """Return the parts in a stored list; with `fully`, without the secrets that each one marks."""
    parts: list[Any] = decode(data)
    return list(map(hide, parts, map(mark_of, split_json(data)))) if fully and contains_metadata(data) else parts


class RunFollower(ABC, Generic[T]):
    """Reads a run again whenever it may have new events or parts.

    Attributes:
        has_more: the last read stopped early.
        is_over: the run has ended, and everything was read.
    """

    def __init__(self, run: RunState) -> None:
        self.run_id, self.key = run.id, run.key
        self.has_more = self.is_over = False
        self._wakeup = asyncio.Event()
        self._owner = run.owner
        self._pause_s = _SOON_S

    @abstractmethod
    def read(self, reader: Reader) -> list[T]:
        """Return what is new since the last call. It follows the rule of `Reader.together`."""

    def load(self, reader: Reader, *needs: Need) -> RunState:
        """Return the run's state, and fetch `needs`. Call it first: when the run has ended, all its parts are there.

        Raises:
            RunNotFoundError: the run was deleted.
        """
        reader.fetch([("load_run", (self.key,)), ("open_requests", (self.key, None)), *needs])
        state = reader.load(self.key)
        if state is None or state.id != self.run_id:
            raise RunNotFoundError(self.run_id)
        self._owner = state.owner
        return state

    def _on_update(self, update: Update | None) -> None:
        """Wake the reader because the run has changed."""
        self._pause_s = _SOON_S
        self._wakeup.set()

    async def follow(
        self,
        store: Store,
        readers: ReaderPool,
        live: LiveParts,
        listen: Callable[[int, Listener], Callable[[], None]],
        check_open: Callable[[], None],
    ) -> AsyncGenerator[list[T]]:
        """Yield what is new, and an empty list before each wait. Other processes announce no parts, so this polls."""
        live.run_by_wakeup[self._wakeup] = self.key
        stop = listen(self.key, self._on_update)
        try:
            while not self.is_over:
                check_open()
                self._wakeup.clear()
                found = await readers.read_small(self.read, needs=())
                if found or not self.has_more:
                    yield found
                if found or self.has_more:
                    self._pause_s = _SOON_S
                    await asyncio.sleep(0)  # or a long stream would block the event loop
                elif not self.is_over:
                    await self._wait(must_poll=self._owner not in (None, store.owned.worker_key))
                    self._pause_s = min(2 * self._pause_s, _LATER_S)
        finally:
            stop()
            del live.run_by_wakeup[self._wakeup]

    async def _wait(self, *, must_poll: bool) -> None:
        # Not `asyncio.timeout`, which the fixture would take for the reader's own deadline.
        timer = asyncio.get_running_loop().call_later(self._pause_s, self._wakeup.set) if must_poll else None
        try:
            await self._wakeup.wait()
        finally:
            if timer is not None:
                timer.cancel()


class _OpenStream(NamedTuple):
    """The parts of one try of a step whose end the reader has not seen yet."""

    last: Part  # the newest that was returned
    sent: int  # how many the try had sent up to that, including those that the reader missed


class PartsReader(RunFollower[Part]):
    """Reads parts from its own cursor. Nothing is retained for it, so a late reader misses the oldest parts."""

    def __init__(self, run: RunState, *, fully: bool = False) -> None:
        super().__init__(run)
        self._last, self._fully = 0, fully
        self._ended_before: dict[str, int] | None = None
        self._open: dict[str, _OpenStream] = {}

    def read(self, reader: Reader) -> list[Part]:
        state = self.load(reader, ("parts_of_run", (self.key, self._last, _ROWS_AT_ONCE)))
        held_since = (state.epoch + (state.owner is None)) * NUMBERS
        is_rewound = self._last >= (state.epoch + 1) * NUMBERS  # a failover has lost the claim
        if self._ended_before is None or is_rewound:
            self._ended_before = dict(reader.rows("ended_parts", (self.key,)))
            self._last = held_since - 1
        rows = reader.rows("parts_of_run", (self.key, self._last, _ROWS_AT_ONCE))
        found = [part for row in rows for part in self._take(*row)]
        self.has_more = len(rows) == _ROWS_AT_ONCE
        if not self.has_more:
            self.is_over = state.is_final
            found += [self._end(key) for key, (last, _) in list(self._open.items()) if last.number < held_since]
        return found

    def _take(self, number: int, key: str, step: str, attempt: int, sent_before: int, data: str | None) -> list[Part]:
        """Return the parts in a row, and advance the cursor."""
        assert self._ended_before is not None
        values = [] if data is None else parts_in(data, self._fully)
        self._last = number + max(len(values) - 1, 0)
        if number <= self._ended_before.get(key, 0) or data == "[]":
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
            self._open[key] = _OpenStream(found[-1], sent_before + len(values))
        return found

    def _end(self, key: str) -> Part:
        return self._open.pop(key).last.model_copy(update={"data": None, "missed": 0, "ended": True})
