"""Stores the parts that running steps stream, outside the journal, so that readers in any process can follow them."""

from __future__ import annotations

import asyncio
import threading
from collections import deque
from collections.abc import Iterator
from contextlib import suppress
from dataclasses import dataclass, field
from functools import partial
from typing import Final, NamedTuple
from weakref import WeakKeyDictionary

from osprotocol._foundation import limits
from osprotocol._foundation.clock import loop_s
from osprotocol._runtime.core.claim import Claim
from osprotocol._runtime.core.journal import Journal
from osprotocol._store import expired_parts, kept_parts
from osprotocol._store.expired_parts import Deletion
from osprotocol._store.kept_parts import NUMBERS, Segment
from osprotocol._store.transaction import FunctionOperation, Operation, Transaction
from osprotocol._store.writer import Writer
from osprotocol._tracing.error_log import ErrorLog
from osprotocol._values.json import encode
from osprotocol.errors import EngineClosedError

NO_TRY: Final = 2**31 - 1
"""The number of a try without parts, which makes readers discard those of the try before. It outlives them."""
_ROUND_S = 0.05
_FREE = 4
"""After a write of parts, the next one waits this many times as long as the write took."""
_BYTES_PER_S = 1_048_576
"""If steps send faster than this, the oldest parts are dropped."""
_BYTES_PER_PART = 100
"""What a part takes in memory besides its JSON."""
_BYTES_PER_ROW = 160
"""What a row takes in the database besides its texts, with its index entry."""
_DELETION_ROUND_S = 1.0
"""Parts are deleted up to this much later than they may be, so that many tries share a commit."""
_COMPACT_AFTER_BYTES, _BYTES_PER_WRITE = 262_144, 2_048
"""A kept stream is compacted when a try ends, and when so much was added. Each write counts as some bytes more."""


class Row(NamedTuple):
    """Consecutive parts of one try of a step.

    Attributes:
        number: of the first, in the run.
        sent_before: how many parts the try had sent before.
        data: JSON of the list of them; None when the try has ended.
        epoch: of the claim; None if the stream reads these parts from the kept ones.
    """

    run: int
    number: int
    position: str
    name: str
    attempt: int
    sent_before: int
    data: str | None
    chapter: int
    epoch: int | None


class _StoredRow(NamedTuple):
    """What a try remembers of a stored `Row`, to delete the oldest rows when there are too many parts."""

    number: int  # of the row's first part, in the run
    parts: int
    size_bytes: int


class _SentPart(NamedTuple):
    """A part that a try has sent."""

    draft: object  # under which the part can be withdrawn; None if it cannot
    json: bytes


class _SegmentContent(NamedTuple):
    """The content of a `Segment` of a kept stream, before it has its numbers."""

    numbers: int  # how many it takes: one for each part, or one for a marker
    data: str | None  # JSON of the list of parts; None when the try has ended


_RESET = _SegmentContent(1, "[]")
"""A segment without parts, which makes readers discard those of the try before."""
_END = _SegmentContent(1, None)


class StepParts:
    """Buffers the parts that one try of a step sends, from any thread.

    Buffered and stored parts are each bounded by PARTS_PER_STEP and PART_BYTES_PER_STEP: the oldest are dropped.

    Attributes:
        sent: how many parts so far.
        taken: how many of them have left the buffer, or were dropped before those.
        is_kept: the run keeps its stream, so the buffer is bounded by KEPT_STREAM_BYTES instead.
    """

    def __init__(self, journal: Journal, name: str, position: str, attempt: int) -> None:
        self.journal = journal
        self.run, self.write_buffer, self.chapter = journal.claim, journal.write_buffer, journal.history.chapter
        self.name, self.position, self.attempt = name, position, attempt
        self.is_kept = self.run.workflow._keeps_stream
        self._lock = threading.Lock()
        self._is_over = False
        self._waiting: deque[bytes] = deque()
        self._stored: deque[_StoredRow] = deque()
        self._bytes = self._stored_parts = self._stored_bytes = self.sent = self.taken = 0
        self.history = SentParts()

    def add(self, part: bytes, draft: object = None) -> bool:
        """Buffer a part, unless the try has ended. Return whether the buffer was empty before."""
        with self._lock:
            if self._is_over:
                return False
            self.history.add(draft, part)
            self._waiting.append(part)
            self._bytes += len(part)
            self.sent += 1
            while (
                self._bytes + len(self._waiting) > limits.KEPT_STREAM_BYTES
                if self.is_kept
                else _is_too_much(len(self._waiting), self._bytes)
            ):
                self._bytes -= len(self._waiting.popleft())
            return len(self._waiting) == 1

    def forget(self, draft: object) -> bool:
        """Leave a draft out of what is sent `again`. Return whether readers may have parts of it."""
        with self._lock:
            return self.history.forget(draft)

    def again(self) -> StepParts:
        """Return a buffer that takes over the history, and sends it again. No part may be added meanwhile."""
        again = StepParts(self.journal, self.name, self.position, self.attempt)
        again.sent = self.history.dropped
        for part in self.history:
            again.add(part.json)
        again.history, self.history = self.history, SentParts()
        return again

    def take(self, *, is_over: bool = False) -> tuple[int, list[bytes]]:
        """Empty the buffer. Return how many parts were sent before the buffered ones, and the buffered ones."""
        with self._lock:
            self._is_over = self._is_over or is_over
            taken, self._waiting, self._bytes = list(self._waiting), deque(), 0
            self.taken = self.sent
            if is_over:
                self.history.clear()
            return self.sent - len(taken), taken

    def store(self, number: int, parts: int, size: int) -> int | None:
        """Count parts as stored from `number` on. Return the number up to which older parts must be deleted."""
        delete_through = None
        self._stored.append(_StoredRow(number, parts, size))
        self._stored_parts += parts
        self._stored_bytes += size
        while len(self._stored) > 1 and _is_too_much(self._stored_parts, self._stored_bytes):
            oldest = self._stored.popleft()
            delete_through = oldest.number
            self._stored_parts -= oldest.parts
            self._stored_bytes -= oldest.size_bytes
        return delete_through

    @property
    def size_bytes(self) -> int:
        """An estimate of what its stored rows and its end marker take in the database."""
        row_bytes = _BYTES_PER_ROW + len(self.name) + len(self.position)
        return self._stored_bytes + (len(self._stored) + 1) * row_bytes


class SentParts(deque[_SentPart]):
    """The newest parts of a try with their drafts, to be sent again when one draft is withdrawn.

    Attributes:
        dropped: how many older ones it no longer has.
    """

    dropped = _bytes = 0
    _most_bytes = limits.PART_BYTES_PER_STEP

    def add(self, draft: object, part: bytes) -> None:
        """Note a part. Fewer are kept until the try has a draft."""
        if draft is not None:
            self._most_bytes = limits.KEPT_STREAM_BYTES
        self.append(_SentPart(draft, part))
        self._bytes += len(part) + _BYTES_PER_PART
        while self._bytes > self._most_bytes:
            self._bytes -= len(self.popleft().json) + _BYTES_PER_PART
            self.dropped += 1

    def forget(self, draft: object) -> bool:
        """Remove the parts of a draft. Return whether it may have had any."""
        before = len(self)
        others = [part for part in self if part.draft is not draft]
        self.clear()
        self.extend(others)
        self._bytes = sum(len(part.json) + _BYTES_PER_PART for part in others)
        return len(others) < before + self.dropped


def _is_too_much(parts: int, size: int) -> bool:
    return parts > limits.PARTS_PER_STEP or size > limits.PART_BYTES_PER_STEP


class _EndedTry(NamedTuple):
    """Stored parts that wait for their deletion. `ended_s` is on the clock of the event loop."""

    deletion: Deletion
    ended_s: float
    size_bytes: int


@dataclass(slots=True)
class _Batch:
    """What one commit writes and deletes."""

    began_at: float
    rows: list[Row] = field(default_factory=list)
    deletions: list[Deletion] = field(default_factory=list)

    def write(self, transaction: Transaction) -> None:
        if self.rows:
            transaction.preload(row.run for row in self.rows if row.epoch is not None)
            transaction.execute(
                "add_parts", encode([(*row[:-1], _event_before(transaction, row)) for row in self.rows])
            )
        if self.deletions:
            expired_parts.delete(transaction, self.deletions)


def _event_before(transaction: Transaction, row: Row) -> int | None:
    """Return the event that a row follows in its run's stream; None if the row is not in the stream."""
    if row.epoch is None or (state := transaction.state_if_any(row.run)) is None:
        return None
    return state.event if state.is_owned(row.epoch) else None


def _allot(next_by_run: WeakKeyDictionary[Claim, int], run: Claim, count: int) -> int:
    """Take the next numbers of a run, and return the first."""
    number = max(next_by_run.get(run, 0), run.epoch * NUMBERS)  # a warm attempt outlives its claim
    next_by_run[run] = number + count
    return number


def _in_rows(parts: list[bytes]) -> Iterator[list[bytes]]:
    """Split parts into rows that are small enough to be read at once, and dropped one by one."""
    start = size = 0
    for end, part in enumerate(parts, 1):
        size += len(part) + 1
        if size >= kept_parts.ROW_BYTES or end - start == limits.PARTS_PER_STEP or end == len(parts):
            yield parts[start:end]
            start, size = end, 0


class LiveParts:
    """Stores the parts that this process's steps send: the first at once, later ones a few times a second.

    All steps share a commit, and a step that sends nothing costs none.

    Attributes:
        run_by_wakeup: the wakeup event of each reader, with the key of its run; set when more parts are stored.
        ended: by run and position, the tries whose end markers are yet to be stored.
    """

    def __init__(self, writer: Writer) -> None:
        self._writer = writer
        self._loop = asyncio.get_running_loop()
        self.run_by_wakeup: dict[asyncio.Event, int] = {}
        self._next: WeakKeyDictionary[Claim, int] = WeakKeyDictionary()
        self._next_kept: WeakKeyDictionary[Claim, int] = WeakKeyDictionary()
        self._uncompacted: WeakKeyDictionary[Claim, int] = WeakKeyDictionary()
        self._sending: dict[StepParts, None] = {}
        self._storing: asyncio.TimerHandle | None = None
        self._free_at = 0.0
        self._batch: _Batch | None = None
        self._round = self._in_flight = 0
        self.ended: dict[tuple[int, str], StepParts] = {}
        self._expiring: deque[_EndedTry] = deque()
        self._expiring_bytes = 0
        self._deletion_timer: asyncio.TimerHandle | None = None
        self._errors = ErrorLog()

    def begin(self, step: StepParts) -> None:
        """Mark a try that may not be the first in a kept stream: readers discard even if it sends nothing."""
        if step.attempt > 1 or step.run.epoch > 1:
            self._keep(step, [_RESET])

    def wait(self, step: StepParts) -> None:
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

    def _take(self, step: StepParts, *, is_over: bool = False) -> None:
        """Move the buffered parts of a step into the next batch."""
        if (step.run.key, step.position) in self.ended:  # or the end of an earlier try would end this one
            self.store_endings()
        taken = step.taken
        before, parts = step.take(is_over=is_over)
        if before > taken:  # an unused number is a gap in the stream
            _allot(self._next_kept if step.is_kept else self._next, step.run, 1)
        kept: list[_SegmentContent] = []
        for some in _in_rows(parts) if step.is_kept else filter(None, [parts]):
            data = b"[%b]" % b",".join(some)
            batch, row = self._next_batch(), self._row(step, before, len(some), data.decode())
            batch.rows.append(row)
            kept.append(_SegmentContent(len(some), row.data))
            before += len(some)
            delete_through = step.store(row.number, len(some), len(data))
            if delete_through is not None:
                batch.deletions.append(Deletion(row.run, row.position, delete_through))
        if step.is_kept and (kept or is_over):
            self._keep(step, [*kept, _END] if is_over else kept)
        step.write_buffer.end_group()

    def _keep(self, step: StepParts, contents: list[_SegmentContent]) -> None:
        """Store segments in order with the run's records, so that no step has an outcome without its parts."""
        run, segments = step.run, list[Segment]()
        for count, data in contents:
            first, chapter = _allot(self._next_kept, run, count), step.chapter
            segments.append(Segment(first, first + count - 1, 0, chapter, step.position, step.name, step.attempt, data))
        added = self._uncompacted.get(run, _COMPACT_AFTER_BYTES) + _BYTES_PER_WRITE
        added += sum(len(one.data or "") for one in segments)
        compacts = segments[-1].data is None or added > _COMPACT_AFTER_BYTES
        self._uncompacted[run] = 0 if compacts else added

        def done(operation: Operation) -> None:
            if operation.error is not None:
                run.lose(operation.error)
            self._wake({run.key})

        if not run.is_over:
            write = partial(kept_parts.append, key=run.key, epoch=run.epoch, segments=segments, compacts=compacts)
            step.write_buffer.transact(write, done)

    def _row(self, step: StepParts, before: int, parts: int, data: str | None) -> Row:
        run = step.run
        number = _allot(self._next, run, parts)
        epoch = None if step.is_kept else run.epoch
        return Row(run.key, number, step.position, step.name, step.attempt, before, data, step.chapter, epoch)

    def end(self, step: StepParts) -> None:
        """End a try: store its last parts before its outcome, and its end marker after the outcome."""
        self._sending.pop(step, None)
        if step.run.is_over:  # readers see that the run is not here any more
            step.take(is_over=True)
            self._schedule_deletion(step, self._row(step, 0, 1, None))
            return
        self._take(step, is_over=True)
        if not self.ended:
            self._loop.call_soon(self.store_endings)
        self.ended[step.run.key, step.position] = step

    def discard(self, step: StepParts, *, is_replaced: bool = False) -> None:
        """End a try, and withdraw all parts with its name and position. If it `is_replaced`, others follow at once."""
        self.end(step)
        if step.run.is_over:
            return
        mark = StepParts(step.journal, step.name, step.position, NO_TRY)
        if step.is_kept:
            self._keep(mark, [_RESET])
        else:
            self._next_batch().rows.append(self._row(mark, 0, 1, "[]"))  # deleted with the end marker that follows
        if is_replaced:
            self.store_endings()

    def store_endings(self) -> None:
        """Store the end markers. They release text that a redactor holds back, so they must precede the run's end."""
        self._batch = None  # the previous batch may be queued before the outcomes
        ended, self.ended = self.ended, {}
        for step in ended.values():
            step.write_buffer.end_group()
            row = self._row(step, step.sent, 1, None)
            self._next_batch().rows.append(row)
            self._schedule_deletion(step, row)

    def _schedule_deletion(self, step: StepParts, last: Row) -> None:
        """Delete the parts of a try once its readers have had time to read them, or newer ones need the room."""
        ended = _EndedTry(Deletion(last.run, last.position, last.number), loop_s(self._loop), step.size_bytes)
        self._expiring.append(ended)
        self._expiring_bytes += ended.size_bytes
        while self._expiring_bytes > limits.ENDED_PART_BYTES:
            self._delete_oldest()
        if self._deletion_timer is None:
            self._delete_expired()

    def _delete_expired(self) -> None:
        """Delete the parts whose time is over, and set the timer for the next."""
        self._deletion_timer = None
        cutoff_s = loop_s(self._loop) - limits.ENDED_PARTS_MS / 1_000
        while self._expiring and self._expiring[0].ended_s <= cutoff_s:
            self._delete_oldest()
        if self._expiring:
            wait_s = max(self._expiring[0].ended_s - cutoff_s, _DELETION_ROUND_S)
            self._deletion_timer = self._loop.call_later(wait_s, self._delete_expired)

    def _delete_oldest(self) -> None:
        oldest = self._expiring.popleft()
        self._expiring_bytes -= oldest.size_bytes
        self._next_batch().deletions.append(oldest.deletion)

    def close(self) -> None:
        """Leave the remaining parts to their readers. Another worker deletes them."""
        self.store_endings()
        if self._deletion_timer is not None:
            self._deletion_timer.cancel()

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
        self._wake({row.run for row in batch.rows})

    def _wake(self, runs: set[int]) -> None:
        for wakeup, run in self.run_by_wakeup.items():
            if run in runs:
                wakeup.set()
