"""Stores the parts that running steps stream, so that readers in any process can follow them.

A *part* is a JSON value that a step sends with `current_step().send`, such as a chunk of a model's answer. Parts are
too many for the journal, so they go to the table ``parts``, and are deleted soon after their try has ended. A workflow
with ``keep_stream`` also has a *kept stream*: the same parts, stored for good as *segments* in ``kept_parts``.

`StepParts` buffers the parts of one try, and is what a variable named `step` holds here. `LiveParts` writes the buffers
of all steps of the worker in shared commits. `running_steps.py` drives both:

1. `StepParts.add` buffers a part, in any thread, and `LiveParts.schedule_write` sets a timer.
2. `LiveParts._take` turns the buffer into rows of a `_PartsBatch`, which the writer commits.
3. `LiveParts.end` or `discard` takes the rest. `store_end_markers` follows, behind the step's outcome.
4. `_schedule_deletion` removes the rows once readers have had time for them.

Parts are numbered within their run, separately in each table. Readers (`_engine/views/parts.py` and `stream.py`) see:

    what is stored                        what it tells them
    a skipped number                      parts were dropped
    an *end marker*, with data None       the try has ended
    a *reset*, with data ``[]``           another try has begun, so discard the step's earlier parts

An agent's adapter may send parts under a *draft*, which is any object, to withdraw them later. Readers then get a
reset, and the other parts again.
"""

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
from osprotocol._store.kept_parts import NUMBERS_PER_CLAIM, Segment
from osprotocol._store.operations import FunctionOperation, Operation
from osprotocol._store.transaction import Transaction
from osprotocol._store.writer import Writer
from osprotocol._tracing.error_log import ErrorLog
from osprotocol._values.json import encode
from osprotocol.errors import EngineClosedError

NO_TRY: Final = 2**31 - 1
"""The try number of a reset that belongs to no real try. Readers then discard the parts of the step's last try."""
_MIN_WRITE_PAUSE_S = 0.05
"""The shortest pause between two writes of parts."""
_PAUSE_PER_WRITE_TIME = 4
"""After a write of parts, the next write waits at least this many times as long as the write took."""
_MAX_BYTES_PER_S = 1_048_576
"""The highest rate at which parts are written. If steps send faster, their buffers drop the oldest parts."""
_BYTES_PER_PART = 100
"""The memory that a part takes besides its JSON."""
_BYTES_PER_ROW = 160
"""The space that a row takes in the database besides its texts, including its index entry."""
_MIN_DELETION_PAUSE_S = 1.0
"""The shortest pause between two rounds of deletions, so that the deletions of many tries share a commit."""
_COMPACT_AFTER_BYTES = 262_144
"""A kept stream is compacted when a try ends, or after this many bytes."""
_BYTES_PER_WRITE = 2_048
"""What each write adds toward `_COMPACT_AFTER_BYTES` besides its data, so that many small writes are compacted too."""


class PartsRow(NamedTuple):
    """A row of the table ``parts``: consecutive parts of one try of a step, or a marker.

    The query ``add_parts`` depends on the order of the fields, and `epoch` must stay last.

    Attributes:
        run: the key of the run.
        number: the number of the first part within the run.
        position: the position of the step.
        name: the name of the step.
        attempt: the number of the try.
        sent_before: how many parts the try had sent before these.
        data: the JSON of the list of parts; None for an end marker.
        chapter: the chapter of the run.
        epoch: the epoch of the claim; None if the run's stream reads these parts from ``kept_parts`` instead.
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
    """What a try remembers of a stored `PartsRow`, so that it can delete its oldest rows when it has too many parts."""

    number: int  # of the row's first part, within the run
    parts: int
    size_bytes: int


class _SentPart(NamedTuple):
    """A part that a try has sent."""

    draft: object  # under which the part can be withdrawn; None if it cannot
    json: bytes


class _SegmentContent(NamedTuple):
    """The content of a `Segment` of a kept stream, before it has its numbers."""

    numbers: int  # how many numbers it takes: one for each part, or one for a marker
    data: str | None  # JSON of the list of parts; None when the try has ended


_RESET = _SegmentContent(1, "[]")
"""A segment without parts, which makes readers discard the parts of the step's previous try."""
_END = _SegmentContent(1, None)
"""The segment that ends a try."""


class StepParts:
    """Buffers the parts that one try of a step sends, from any thread.

    The buffer and the stored rows are each bounded by `PARTS_PER_STEP` and `PART_BYTES_PER_STEP`. Beyond that, the
    oldest parts are dropped. An instance without parts also serves to address a marker to a step.

    Attributes:
        run: the claim on the step's run. `run.is_over` means that this worker has released or lost the run.
        attempt: the number of the try.
        sent: how many parts the try has sent so far.
        taken: the value of `sent` at the last `take`, from which the next `take` can tell that parts were dropped.
        is_kept: the run keeps its stream, so the buffer is bounded by `KEPT_STREAM_BYTES` instead.
        history: the latest parts, whether buffered or stored, for sending them again without a withdrawn draft. It is
            unrelated to the journal's history.
        _buffer: the buffered parts.
        _stored: the try's rows in the store, oldest first.
    """

    def __init__(self, journal: Journal, name: str, position: str, attempt: int) -> None:
        self.journal = journal
        self.run, self.write_buffer, self.chapter = journal.claim, journal.write_buffer, journal.history.chapter
        self.name, self.position, self.attempt = name, position, attempt
        self.is_kept = self.run.workflow._keeps_stream
        self._lock = threading.Lock()
        self._is_over = False
        self._buffer: deque[bytes] = deque()
        self._stored: deque[_StoredRow] = deque()
        self._bytes = self._stored_parts = self._stored_bytes = self.sent = self.taken = 0
        self.history = SentParts()

    def add(self, part: bytes, draft: object = None) -> bool:
        """Buffer a part, and return whether the caller must schedule a write.

        That is so if no other part is waiting. After the try has ended, the part is dropped.
        """
        with self._lock:
            if self._is_over:
                return False
            self.history.add(draft, part)
            self._buffer.append(part)
            self._bytes += len(part)
            self.sent += 1
            if self.is_kept:
                while self._bytes + len(self._buffer) > limits.KEPT_STREAM_BYTES:  # with one comma for each part
                    self._bytes -= len(self._buffer.popleft())
            else:
                while _exceeds_step_limits(len(self._buffer), self._bytes):
                    self._bytes -= len(self._buffer.popleft())
            return len(self._buffer) == 1

    def forget(self, draft: object) -> bool:
        """Remove the parts of a draft from `history`. Return whether readers may have received any of them."""
        with self._lock:
            return self.history.forget(draft)

    def copy_for_resend(self) -> StepParts:
        """Return a new buffer with all parts of `history`, for sending them again, and move `history` to that buffer.

        The caller must make sure that no part is added meanwhile.
        """
        replacement = StepParts(self.journal, self.name, self.position, self.attempt)
        # The parts that cannot be sent again still count, so that readers see a gap.
        replacement.sent = self.history.dropped
        for part in self.history:
            replacement.add(part.json)
        replacement.history, self.history = self.history, SentParts()
        return replacement

    def take(self, *, is_over: bool = False) -> tuple[int, list[bytes]]:
        """Empty the buffer. Return how many parts were sent before the buffered parts, and the buffered parts.

        With `is_over`, the buffer accepts no further parts.
        """
        with self._lock:
            self._is_over = self._is_over or is_over
            parts = list(self._buffer)
            self._buffer = deque()
            self._bytes = 0
            self.taken = self.sent
            if is_over:
                self.history.clear()
            return self.sent - len(parts), parts

    def note_stored(self, number: int, part_count: int, size_bytes: int) -> int | None:
        """Note that a row with `part_count` parts, numbered from `number`, is being stored.

        Returns:
            The number of the newest row to delete so that the try stays within its bounds; None if no row must go.
        """
        delete_through = None
        self._stored.append(_StoredRow(number, part_count, size_bytes))
        self._stored_parts += part_count
        self._stored_bytes += size_bytes
        while len(self._stored) > 1 and _exceeds_step_limits(self._stored_parts, self._stored_bytes):
            oldest = self._stored.popleft()
            delete_through = oldest.number
            self._stored_parts -= oldest.parts
            self._stored_bytes -= oldest.size_bytes
        return delete_through

    @property
    def size_bytes(self) -> int:
        """An estimate of the space that the try's stored rows and its end marker take in the database."""
        row_bytes = _BYTES_PER_ROW + len(self.name) + len(self.position)
        return self._stored_bytes + (len(self._stored) + 1) * row_bytes


class SentParts(deque[_SentPart]):
    """The latest parts of a try with their drafts, so that the rest can be sent again when a draft is withdrawn.

    Attributes:
        dropped: how many older parts were dropped to stay within `_max_bytes`.
    """

    dropped = _bytes = 0
    _max_bytes = limits.PART_BYTES_PER_STEP

    def add(self, draft: object, part: bytes) -> None:
        """Append a part, and drop the oldest parts beyond the size limit. The limit rises once the try uses drafts."""
        if draft is not None:
            self._max_bytes = limits.KEPT_STREAM_BYTES
        self.append(_SentPart(draft, part))
        self._bytes += len(part) + _BYTES_PER_PART
        while self._bytes > self._max_bytes:
            self._bytes -= len(self.popleft().json) + _BYTES_PER_PART
            self.dropped += 1

    def forget(self, draft: object) -> bool:
        """Remove the parts of a draft. Return whether the draft may have had any, including among the dropped parts."""
        count_before = len(self)
        others = [part for part in self if part.draft is not draft]
        self.clear()
        self.extend(others)
        self._bytes = sum(len(part.json) + _BYTES_PER_PART for part in others)
        return len(others) < count_before or self.dropped > 0


def _exceeds_step_limits(part_count: int, size_bytes: int) -> bool:
    return part_count > limits.PARTS_PER_STEP or size_bytes > limits.PART_BYTES_PER_STEP


class _EndedTry(NamedTuple):
    """The stored parts of an ended try, which wait for their deletion. `ended_s` is on the event loop's clock."""

    deletion: Deletion
    ended_s: float
    size_bytes: int


@dataclass(slots=True)
class _PartsBatch:
    """The rows that one commit writes and deletes. `began_s` is in seconds on the event loop's clock."""

    began_s: float
    rows: list[PartsRow] = field(default_factory=list)
    deletions: list[Deletion] = field(default_factory=list)

    def write(self, transaction: Transaction) -> None:
        if self.rows:
            transaction.preload(row.run for row in self.rows if row.epoch is not None)
            # The last field, the epoch, is not stored. The number of the preceding event takes its place.
            stored_rows = [(*row[:-1], _event_before(transaction, row)) for row in self.rows]
            transaction.execute("add_parts", encode(stored_rows))
        if self.deletions:
            expired_parts.delete_parts(transaction, self.deletions)


def _event_before(transaction: Transaction, row: PartsRow) -> int | None:
    """Return the number of the journal event that a row follows in its run's stream.

    Return None if the row is not part of the stream, because the run keeps its stream or has left this worker.
    """
    if row.epoch is None or (state := transaction.state_if_any(row.run)) is None:
        return None
    return state.event if state.is_owned(row.epoch) else None


def _allocate_numbers(next_by_run: WeakKeyDictionary[Claim, int], run: Claim, count: int) -> int:
    """Allocate the next `count` part numbers of a run, and return the first."""
    # Each epoch has its own range of numbers, so that later claims sort later. A warm attempt gets a new epoch while it
    # stays in memory, and then jumps to the new range.
    number = max(next_by_run.get(run, 0), run.epoch * NUMBERS_PER_CLAIM)
    next_by_run[run] = number + count
    return number


def _split_into_rows(parts: list[bytes]) -> Iterator[list[bytes]]:
    """Split parts into rows that are small enough to be read at once, and dropped one by one."""
    start = size = 0
    for end, part in enumerate(parts, 1):
        size += len(part) + 1  # with its comma
        if size >= kept_parts.MAX_ROW_BYTES or end - start == limits.PARTS_PER_STEP or end == len(parts):
            yield parts[start:end]
            start, size = end, 0


class LiveParts:
    """Stores the parts that the steps of this process send: the first at once, and later ones a few times a second.

    All steps share a commit, and a step that sends nothing costs none. All methods run on the event loop.

    Attributes:
        run_by_wakeup: the wakeup event of each reader in this process, with the key of the run that it follows.
            `_engine/views/parts.py` adds and removes the entries. The event is set when more parts are stored.
        ended: the tries whose end markers have yet to be stored, by run key and position.
        _next_number_by_run: the next part number of each run in ``parts``.
        _next_kept_number_by_run: the same for ``kept_parts``.
        _uncompacted_bytes_by_run: the bytes added to each kept stream since its last compaction.
        _pending_buffers: the buffers that have parts to write, as an ordered set.
        _write_timer: the timer for the next write.
        _next_write_s: the earliest time for the next write, on the event loop's clock.
        _batch: the newest batch. It can be extended while the writer is still in the round `_round`, that is, until
            the writer takes its queued operations for a commit.
        _in_flight: how many batches are queued or being committed.
        _expiring: the ended tries whose rows are still stored, oldest first.
    """

    def __init__(self, writer: Writer) -> None:
        self._writer = writer
        self._loop = asyncio.get_running_loop()
        self.run_by_wakeup: dict[asyncio.Event, int] = {}
        self._next_number_by_run: WeakKeyDictionary[Claim, int] = WeakKeyDictionary()
        self._next_kept_number_by_run: WeakKeyDictionary[Claim, int] = WeakKeyDictionary()
        self._uncompacted_bytes_by_run: WeakKeyDictionary[Claim, int] = WeakKeyDictionary()
        self._pending_buffers: dict[StepParts, None] = {}
        self._write_timer: asyncio.TimerHandle | None = None
        self._next_write_s = 0.0
        self._batch: _PartsBatch | None = None
        self._round = self._in_flight = 0
        self.ended: dict[tuple[int, str], StepParts] = {}
        self._expiring: deque[_EndedTry] = deque()
        self._expiring_bytes = 0
        self._deletion_timer: asyncio.TimerHandle | None = None
        self._errors = ErrorLog()

    def begin(self, step: StepParts) -> None:
        """At the beginning of a try whose run keeps its stream, store a reset if an earlier try may have sent parts.

        Readers then discard those parts, even if this try sends nothing.
        """
        if step.attempt > 1 or step.run.epoch > 1:  # An earlier claim may have begun the step too.
            self._keep(step, [_RESET])

    def schedule_write(self, step: StepParts) -> None:
        """Schedule a write of a running step's buffered parts."""
        self._pending_buffers[step] = None
        self._store_soon()

    def _store_soon(self) -> None:
        """Set the timer for the next write, unless a write is under way. `_on_written` calls this again."""
        if self._pending_buffers and self._write_timer is None and not self._in_flight:
            wait_s = max(0.0, self._next_write_s - loop_s(self._loop))
            self._write_timer = self._loop.call_later(wait_s, self._store)

    def _store(self) -> None:
        """Move the parts of all pending buffers into the next batch. The write timer calls this."""
        self._write_timer = None
        steps, self._pending_buffers = self._pending_buffers, {}
        for step in steps:
            with self._errors.guard(f"cannot store what step {step.name} sends"):
                self._take(step)

    def _take(self, step: StepParts, *, is_over: bool = False) -> None:
        """Move the buffered parts of a try into the next batch, and into the kept stream if the run has one.

        `is_over` says that these are the try's last parts.
        """
        # Store the end marker of an earlier try first. After these parts, it would end this try.
        if (step.run.key, step.position) in self.ended:
            self.store_end_markers()
        taken_before = step.taken
        sent_before, parts = step.take(is_over=is_over)
        if sent_before > taken_before:  # the buffer has dropped parts; a skipped number shows readers the gap
            _allocate_numbers(self._next_kept_number_by_run if step.is_kept else self._next_number_by_run, step.run, 1)
        kept_contents: list[_SegmentContent] = []
        # A buffer that is not kept is small enough for one row.
        parts_by_row = _split_into_rows(parts) if step.is_kept else filter(None, [parts])
        for row_parts in parts_by_row:
            data = b"[%b]" % b",".join(row_parts)
            batch = self._next_batch()
            row = self._allocate_row(step, sent_before, len(row_parts), data.decode())
            batch.rows.append(row)
            kept_contents.append(_SegmentContent(len(row_parts), row.data))
            sent_before += len(row_parts)
            delete_through = step.note_stored(row.number, len(row_parts), len(data))
            if delete_through is not None:
                batch.deletions.append(Deletion(row.run, row.position, delete_through))
        if step.is_kept and (kept_contents or is_over):
            self._keep(step, [*kept_contents, _END] if is_over else kept_contents)
        # Later records of the run must not join a write that is queued ahead of these parts.
        step.write_buffer.close_open_write()

    def _keep(self, step: StepParts, contents: list[_SegmentContent]) -> None:
        """Append segments to a run's kept stream.

        They go through the run's write buffer, in order with its records, so that no step has an outcome without its
        parts.
        """
        run, segments = step.run, list[Segment]()
        for count, data in contents:
            first = _allocate_numbers(self._next_kept_number_by_run, run, count)
            last = first + count - 1
            event = 0  # `kept_parts.append` fills this in.
            segments.append(Segment(first, last, event, step.chapter, step.position, step.name, step.attempt, data))
        # The size of what earlier attempts have left is unknown, so the first write of an attempt compacts.
        uncompacted_bytes = self._uncompacted_bytes_by_run.get(run, _COMPACT_AFTER_BYTES) + _BYTES_PER_WRITE
        uncompacted_bytes += sum(len(segment.data or "") for segment in segments)
        ends_try = segments[-1].data is None
        compacts = ends_try or uncompacted_bytes > _COMPACT_AFTER_BYTES
        self._uncompacted_bytes_by_run[run] = 0 if compacts else uncompacted_bytes

        def on_committed(operation: Operation) -> None:
            if operation.error is not None:
                # Give the run up, so that the step's outcome is not stored without its parts.
                run.lose(operation.error)
            self._wake({run.key})

        if not run.is_over:
            write = partial(kept_parts.append, key=run.key, epoch=run.epoch, segments=segments, compacts=compacts)
            step.write_buffer.transact(write, on_committed)

    def _allocate_row(self, step: StepParts, sent_before: int, part_count: int, data: str | None) -> PartsRow:
        """Return a row for the next `part_count` parts of a try, and allocate their numbers. A marker counts as one."""
        run = step.run
        number = _allocate_numbers(self._next_number_by_run, run, part_count)
        epoch = None if step.is_kept else run.epoch
        return PartsRow(run.key, number, step.position, step.name, step.attempt, sent_before, data, step.chapter, epoch)

    def end(self, step: StepParts) -> None:
        """End a try: store its last parts before its outcome, and its end marker after the outcome."""
        self._pending_buffers.pop(step, None)
        if step.run.is_over:  # no end marker is needed: readers see that the run has left this worker
            step.take(is_over=True)
            # This row is never stored. Its number is the bound up to which the try's rows are deleted.
            self._schedule_deletion(step, self._allocate_row(step, sent_before=0, part_count=1, data=None))
            return
        self._take(step, is_over=True)
        # One callback stores all markers. It runs after the caller has queued the step's outcome.
        if not self.ended:
            self._loop.call_soon(self.store_end_markers)
        self.ended[step.run.key, step.position] = step

    def discard(self, step: StepParts, *, is_replaced: bool = False) -> None:
        """End a try, and make readers discard all parts that were sent under its name and position.

        `is_replaced` says that other parts follow at once, so the end marker is stored without delay.
        """
        self.end(step)
        if step.run.is_over:
            return
        reset = StepParts(step.journal, step.name, step.position, NO_TRY)
        if step.is_kept:
            self._keep(reset, [_RESET])
        else:
            # This row is deleted with the end marker that follows.
            self._next_batch().rows.append(self._allocate_row(reset, sent_before=0, part_count=1, data="[]"))
        if is_replaced:
            self.store_end_markers()

    def store_end_markers(self) -> None:
        """Store the pending end markers.

        `_engine/worker/completer.py` also calls this before a run ends, because a reader that redacts secrets holds
        back the last text of a try until it sees the marker.
        """
        self._batch = None  # start a new batch, since the current one may be queued before the steps' outcomes
        ended, self.ended = self.ended, {}
        for step in ended.values():
            step.write_buffer.close_open_write()
            row = self._allocate_row(step, sent_before=step.sent, part_count=1, data=None)
            self._next_batch().rows.append(row)
            self._schedule_deletion(step, row)

    def _schedule_deletion(self, step: StepParts, last: PartsRow) -> None:
        """Schedule the deletion of a try's rows, up to `last`, for when readers have had time to read them.

        The rows of the oldest tries are deleted sooner if all ended tries together exceed `ENDED_PART_BYTES`.
        """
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
            wait_s = max(self._expiring[0].ended_s - cutoff_s, _MIN_DELETION_PAUSE_S)
            self._deletion_timer = self._loop.call_later(wait_s, self._delete_expired)

    def _delete_oldest(self) -> None:
        oldest = self._expiring.popleft()
        self._expiring_bytes -= oldest.size_bytes
        self._next_batch().deletions.append(oldest.deletion)

    def close(self) -> None:
        """Store the pending end markers, and stop deleting rows.

        The remaining rows stay for their readers, and another worker deletes them.
        """
        self.store_end_markers()
        if self._deletion_timer is not None:
            self._deletion_timer.cancel()

    def _next_batch(self) -> _PartsBatch:
        """Return the batch of the next commit, queueing a new batch if the last one can no longer be extended."""
        if self._batch is None or self._round != self._writer.round:
            batch = self._batch = _PartsBatch(loop_s(self._loop))
            self._round = self._writer.round
            with suppress(EngineClosedError):
                self._writer.put(FunctionOperation(batch.write, partial(self._on_written, batch)))
                self._in_flight += 1
        return self._batch

    def _on_written(self, batch: _PartsBatch, operation: Operation) -> None:
        """After the commit of a batch, schedule the next write and wake the readers. A failed write is not repeated."""
        self._in_flight -= 1
        now, size = loop_s(self._loop), sum(len(row.data or "") for row in batch.rows)
        if size:
            self._next_write_s = now + max(
                _MIN_WRITE_PAUSE_S, _PAUSE_PER_WRITE_TIME * (now - batch.began_s), size / _MAX_BYTES_PER_S
            )
        self._store_soon()
        self._wake({row.run for row in batch.rows})

    def _wake(self, run_keys: set[int]) -> None:
        """Wake this process's readers of the runs with these keys."""
        for wakeup, run_key in self.run_by_wakeup.items():
            if run_key in run_keys:
                wakeup.set()
