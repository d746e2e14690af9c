"""Stores the parts that running steps stream, outside the journal, so that readers in any process can follow them."""

from __future__ import annotations

import asyncio
import threading
from collections import deque
from contextlib import suppress
from functools import partial
from typing import TYPE_CHECKING, Final, NamedTuple
from weakref import WeakKeyDictionary

from osprotocol import _limits
from osprotocol._clock import loop_s
from osprotocol._error_log import ErrorLog
from osprotocol._store.transaction import FunctionOperation, Operation
from osprotocol._values.json import encode
from osprotocol.errors import EngineClosedError

if TYPE_CHECKING:
    from osprotocol._runtime.core.attempt import Attempt
    from osprotocol._runtime.core.running_steps import RunningStep
    from osprotocol._store.transaction import Transaction
    from osprotocol._store.writer import Writer

NUMBERS: Final = 10**9
"""A run's parts are numbered from this times the epoch of its claim, so that a later worker's parts sort later."""
_ROUND_S = 0.05
_FREE = 4
"""After a write of parts, the next one waits this many times as long as the write took."""
_BYTES_PER_S = 1_048_576
"""If steps send faster than this, the oldest parts are dropped."""
_KEPT_S = 2.0
"""The least time that readers have to read the last parts of a step that has ended."""


class Row(NamedTuple):
    """Consecutive parts of one try of a step.

    Attributes:
        number: of the first, in the run.
        sent_before: how many parts the try had sent before.
        data: JSON of the list of them; None when the try has ended.
    """

    run: int
    number: int
    position: str
    name: str
    attempt: int
    sent_before: int
    data: str | None


class StepParts:
    """Buffers the parts that one try of a step sends, from any thread.

    Buffered and stored parts are each bounded by PARTS_PER_STEP and PART_BYTES_PER_STEP: the oldest are dropped.

    Attributes:
        sent: how many parts so far.
    """

    __slots__ = ("_bytes", "_is_over", "_lock", "_stored", "_stored_bytes", "_stored_parts", "_waiting", "sent")

    def __init__(self) -> None:
        self._lock = threading.Lock()
        self._is_over = False
        self._waiting: deque[bytes] = deque()
        self._stored: deque[tuple[int, int, int]] = deque()
        self._bytes = self._stored_parts = self._stored_bytes = self.sent = 0

    def add(self, part: bytes) -> bool:
        """Buffer a part, unless the try has ended. Return whether the buffer was empty before."""
        with self._lock:
            if self._is_over:
                return False
            self._waiting.append(part)
            self._bytes += len(part)
            self.sent += 1
            while _is_too_much(len(self._waiting), self._bytes):
                self._bytes -= len(self._waiting.popleft())
            return len(self._waiting) == 1

    def take(self, *, is_over: bool = False) -> tuple[int, list[bytes]]:
        """Empty the buffer. Return how many parts were sent before the buffered ones, and the buffered ones."""
        with self._lock:
            self._is_over = self._is_over or is_over
            taken, self._waiting, self._bytes = list(self._waiting), deque(), 0
            return self.sent - len(taken), taken

    def store(self, number: int, parts: int, size: int) -> int | None:
        """Count parts as stored from `number` on. Return the number up to which older parts must be deleted."""
        delete_through = None
        self._stored.append((number, parts, size))
        self._stored_parts += parts
        self._stored_bytes += size
        while len(self._stored) > 1 and _is_too_much(self._stored_parts, self._stored_bytes):
            delete_through, parts, size = self._stored.popleft()
            self._stored_parts -= parts
            self._stored_bytes -= size
        return delete_through


def _is_too_much(parts: int, size: int) -> bool:
    return parts > _limits.PARTS_PER_STEP or size > _limits.PART_BYTES_PER_STEP


class Deletion(NamedTuple):
    """The parts of a step up to a number, to be deleted."""

    run: int
    position: str
    number: int


class _Batch:
    """What one commit writes and deletes."""

    __slots__ = ("began_at", "deletions", "rows")

    def __init__(self, began_at: float) -> None:
        self.began_at = began_at
        self.rows: list[Row] = []
        self.deletions: list[Deletion] = []

    def write(self, transaction: Transaction) -> None:
        if self.rows:
            transaction.execute("add_parts", encode(self.rows))
        if self.deletions:
            transaction.execute("drop_parts", encode(self.deletions))


class LiveParts:
    """Stores the parts that this process's steps send: the first at once, later ones a few times a second.

    All steps share a commit, and a step that sends nothing costs none.

    Attributes:
        run_by_wakeup: the wakeup event of each reader, with the key of its run; set when more parts are stored.
    """

    def __init__(self, writer: Writer) -> None:
        self._writer = writer
        self._loop = asyncio.get_running_loop()
        self.run_by_wakeup: dict[asyncio.Event, int] = {}
        self._next: WeakKeyDictionary[Attempt, int] = WeakKeyDictionary()
        self._sending: dict[RunningStep, None] = {}
        self._storing: asyncio.TimerHandle | None = None
        self._free_at = 0.0
        self._batch: _Batch | None = None
        self._round = self._in_flight = 0
        self._ended: list[RunningStep] = []
        self._old: list[Deletion] = []
        self._older: list[Deletion] = []
        self._deletion_timer: asyncio.TimerHandle | None = None
        self._errors = ErrorLog()

    def wait(self, step: RunningStep) -> None:
        """Schedule a write of a running step's buffered parts."""
        self._sending[step] = None
        self._store_soon()

    def _store_soon(self) -> None:
        if self._sending and self._storing is None and not self._in_flight:
            wait_s = max(0.0, self._free_at - loop_s(self._loop))
            self._storing = self._loop.call_later(wait_s, self._store)

    def _store(self) -> None:
        self._storing = None
        steps, self._sending = self._sending, {}
        for step in steps:
            with self._errors.guard(f"cannot store what step {step.name} sends"):
                self._take(step)

    def _take(self, step: RunningStep, *, is_over: bool = False) -> None:
        """Move the buffered parts of a step into the next batch."""
        assert step.parts is not None
        before, parts = step.parts.take(is_over=is_over)
        if parts:
            data = b"[%b]" % b",".join(parts)
            batch, row = self._next_batch(), self._row(step, before, len(parts), data.decode())
            batch.rows.append(row)
            delete_through = step.parts.store(row.number, len(parts), len(data))
            if delete_through is not None:
                batch.deletions.append(Deletion(row.run, row.position, delete_through))

    def _row(self, step: RunningStep, before: int, parts: int, data: str | None) -> Row:
        run = step.run
        number = self._next.get(run, run.epoch * NUMBERS)
        self._next[run] = number + parts
        return Row(run.key, number, step.position, step.name, step.attempt, before, data)

    def end(self, step: RunningStep) -> None:
        """End a try: store its last parts before its outcome, and its end marker after the outcome."""
        self._sending.pop(step, None)
        if step.run.unwinding:  # readers see that the run is not here any more
            assert step.parts is not None
            step.parts.take(is_over=True)
            self._schedule_deletion(self._row(step, 0, 1, None))
            return
        self._take(step, is_over=True)
        if not self._ended:
            self._loop.call_soon(self._store_endings)
        self._ended.append(step)

    def _store_endings(self) -> None:
        self._batch = None  # the previous batch may be queued before the outcomes
        ended, self._ended = self._ended, []
        for step in ended:
            assert step.parts is not None
            row = self._row(step, step.parts.sent, 1, None)
            self._next_batch().rows.append(row)
            self._schedule_deletion(row)

    def _schedule_deletion(self, last: Row) -> None:
        """Delete the parts of a try once its readers have had time to read them."""
        self._old.append(Deletion(last.run, last.position, last.number))
        if self._deletion_timer is None:
            self._deletion_timer = self._loop.call_later(_KEPT_S, self._delete_old)

    def _delete_old(self) -> None:
        if self._older:
            self._next_batch().deletions += self._older
        self._older, self._old = self._old, []
        self._deletion_timer = self._loop.call_later(_KEPT_S, self._delete_old) if self._older else None

    def _next_batch(self) -> _Batch:
        """Return the batch of the next commit, which can still be extended."""
        if self._batch is None or self._round != self._writer.round:
            batch = self._batch = _Batch(loop_s(self._loop))
            self._round = self._writer.round
            with suppress(EngineClosedError):
                self._writer.put(FunctionOperation(batch.write, partial(self._written, batch)))
                self._in_flight += 1
        return self._batch

    def _written(self, batch: _Batch, operation: Operation) -> None:
        self._in_flight -= 1
        now, size = loop_s(self._loop), sum(len(row.data or "") for row in batch.rows)
        if size:
            self._free_at = now + max(_ROUND_S, _FREE * (now - batch.began_at), size / _BYTES_PER_S)
        self._store_soon()
        runs = {row.run for row in batch.rows}
        for wakeup, run in self.run_by_wakeup.items():
            if run in runs:
                wakeup.set()
