"""Queues an attempt's writes in order, and tracks which of them must be durable before an effect may start."""

from __future__ import annotations

import weakref
from collections import deque
from collections.abc import Callable, Iterable, Sequence
from contextlib import suppress
from typing import TYPE_CHECKING, Any

from osprotocol._lifecycle import commands as c
from osprotocol._lifecycle.decide import told_late
from osprotocol._lifecycle.formats import STABLE_REPLAY
from osprotocol._runtime.core.attention import check_length
from osprotocol._runtime.core.driver import Wait
from osprotocol._runtime.replay import COMPLETIONS, LATE, POSTPONED
from osprotocol._runtime.signals import Unwind
from osprotocol._store.transaction import Operation
from osprotocol._values.annex import LAST
from osprotocol._values.serialization.restoration import is_too_new_for_0_2
from osprotocol.errors import FencedError, StoreError

if TYPE_CHECKING:
    from osprotocol._runtime.core.attempt import Attempt
    from osprotocol._runtime.core.branches import Branch
    from osprotocol._store.transaction import Transaction


class Write(Operation):
    """A queued command of an attempt.

    Attributes:
        number: of the commit that an effect may have to wait for.
    """

    __slots__ = ("attempt", "buffer", "command", "done", "number")

    def __init__(self, buffer: WriteBuffer, command: Any, done: Callable[[Operation], None] | None = None) -> None:
        self.buffer, self.command, self.done = buffer, command, done
        self.attempt = buffer.attempt()  # keeps the attempt alive until this write has finished
        self.number = 0

    def run(self, transaction: Transaction) -> Any:
        if self.buffer.is_broken:
            raise FencedError(self.attempt.id)
        return self.apply(transaction)

    def apply(self, transaction: Transaction) -> Any:
        """Perform the write. All earlier writes of the attempt have succeeded."""
        return transaction.apply(self.buffer.key, self.command)

    def finished(self) -> None:
        self.buffer.on_finished(self)


class RecordsWrite(Write):
    """Queued journal records. More can be added until the commit begins."""

    __slots__ = ("retrying",)
    retrying: tuple[c.FailedTry, ...]

    def apply(self, transaction: Transaction) -> Any:
        return transaction.apply(self.buffer.key, c.Record(self.buffer.epoch, tuple(self.command), self.retrying))


class FinalWrite(Write):
    """The last command of an attempt, with the records that directly precede it."""

    __slots__ = ("entries",)
    entries: Sequence[c.Entry]

    def apply(self, transaction: Transaction) -> Any:
        return transaction.apply(self.buffer.key, self.command, entries=self.entries)


class FunctionWrite(Write):
    """Any other work that an attempt does in a transaction."""

    __slots__ = ()

    def apply(self, transaction: Transaction) -> Any:
        return self.command(transaction)


class WriteBuffer:
    """Buffers the commands and journal records of one attempt until they are committed.

    Attributes:
        seen: the number of the newest commit that the code depends on. No effect starts before it is durable.
        durable: the number of the newest commit that has finished.
        is_broken: a commit failed, so every later write is rejected.
        attempt: returns the attempt. A strong reference would be a cycle, which only the garbage collector frees.
        retrying: the last failure among the steps that are retrying, if any is. Records carry it to the run.
        deferred: writes that wait until the code is known to fit the journal. Only the last of each key counts.
        open_calls: by the number of its message, the name of each call that the code has read and not answered.
    """

    retrying: tuple[c.FailedTry, ...] = ()
    _failure_by_position: dict[str | None, c.FailedTry] | None = None
    deferred: dict[object, Callable[[Attempt], None]] | None = None
    open_calls: dict[int, str] | None = None

    def __init__(self, attempt: Attempt) -> None:
        self.attempt: Callable[[], Attempt] = weakref.ref(attempt)  # type: ignore[assignment]
        self.key, self.epoch = attempt.key, attempt.epoch
        self._writer = attempt.worker.writer
        self._sent = self.durable = self.seen = 0
        self._waits: deque[tuple[int, Wait]] | None = None
        self._recorded: RecordsWrite | None = None
        self._format = attempt.state.format
        self._round = -1
        self._critical = True
        self.is_broken = False

    def when_synced(self, wait: Wait) -> None:
        """Resolve the wait once everything that the code has seen by now is durable."""
        if self._waits is None:
            self._waits = deque()
        self._waits.append((self.seen, wait))

    def require_format(self, format: int) -> None:
        """Keep workers that do not know a format from the run. Call it before writing what they would misread.

        Survives a crash: it precedes the attempt's later writes, and is durable before the next effect begins.
        """
        if format > self._format and not self.attempt().unwinding:
            self._format = format
            self.send(c.RequireFormat(self.epoch, format))

    def require_format_of(self, data: bytes) -> None:
        """As `require_format`, before writing a value."""
        if self._format < STABLE_REPLAY and data[-1:] in LAST and is_too_new_for_0_2(data):
            self.require_format(STABLE_REPLAY)

    def set_retrying(self, position: str | None, failed: c.FailedTry | None) -> None:
        """Note that the step at a position is retrying after a failure, or with None that it no longer is."""
        failures = self._failure_by_position = self._failure_by_position or {}
        failures.pop(position, None)
        if failed is not None:
            failures[position] = failed
        self.retrying = (next(reversed(failures.values())),) if failures else ()

    def after_replay(self, key: object, write: Callable[[Attempt], None]) -> None:
        """Make a write that has no position in the code, so that replayed code cannot know whether it is new."""
        attempt = self.attempt()
        if self.deferred is None:
            self.deferred = {}
        self.deferred[key] = write
        if attempt.has_new_outcome or not (attempt.replay.recorded or attempt.replay.counts["run.claimed"] > 1):
            self.write_deferred()
        elif attempt.replay.is_over:
            attempt.loop.call_soon(self.write_deferred)

    def write_deferred(self) -> None:
        """Make the writes of `after_replay`, if the replay is over."""
        attempt: Attempt | None = self.attempt()
        if self.deferred and attempt and attempt.replay.is_over and not (attempt.replay.unclaimed or attempt.unwinding):
            writes, self.deferred = self.deferred, None
            with suppress(Unwind):  # the journal is full, and the run has stopped
                for write in writes.values():
                    write(attempt)

    def record_delivery(self, entry: c.Entry) -> None:
        """Record the delivery of an external outcome. Effects wait for it only if its order could vary."""
        self.record(entry, critical=len(self.attempt().branches) > 1)

    def record(self, entry: c.Entry, *, critical: bool = True, is_seen: bool = True) -> int:
        """Append a record to the journal. Records of one writer round share a command.

        No effect begins before a `critical` record is durable, if the code has seen it.

        Returns:
            The number of the commit. `seen` must be raised to it when the code sees the record.
        """
        attempt = self.attempt()
        if attempt.unwinding:
            raise Unwind
        check_length(attempt)
        attempt.replay.was_idle = False
        if self.retrying and entry.type in COMPLETIONS:
            self.set_retrying(entry.position, None)
        if self._recorded is not None and self._round == self._writer.round and self._critical >= critical:
            self._recorded.command.append(entry)
            self._recorded.retrying = self.retrying
            self.seen = max(self.seen, self._sent * is_seen)
            return self._sent
        recorded = RecordsWrite(self, [entry])
        recorded.retrying = self.retrying
        self._put(recorded, critical=critical, is_seen=is_seen)
        self._recorded, self._round, self._critical = recorded, self._writer.round, critical
        return self._sent

    def withdraw_starts(self, branches: Iterable[Branch]) -> None:
        """Record that the steps which these branches were about to begin have not begun, so nobody is asked."""
        for branch in branches:
            started, branch.starting = branch.starting, None
            if started is not None and not self.attempt().fenced:
                self.send(c.Record(self.epoch, (started._replace(type=POSTPONED),)))

    def send(self, command: c.Command, done: Callable[[Operation], None] | None = None) -> None:
        """Send a command, after everything that was sent before."""
        self._put(Write(self, command, done))

    def end(self, command: c.Command, done: Callable[[Operation], None] | None = None) -> None:
        """Send the last command. The records of this round are applied with it, as one change."""
        ending, recorded = FinalWrite(self, command, done), self._recorded
        ending.entries = ()
        if recorded is not None and self._round == self._writer.round and self._critical:
            ending.entries, ending.number = recorded.command, recorded.number
            self._writer.replace(recorded, ending)
            self._recorded = None
        else:
            self._put(ending)

    def transact(self, run: Callable[[Transaction], Any], done: Callable[[Operation], None] | None = None) -> None:
        """Run a function in a transaction, in order with all other writes."""
        self._put(FunctionWrite(self, run, done))

    def end_group(self) -> None:
        """Let later records follow what others have queued by now, instead of joining earlier records."""
        self._recorded = None

    def _put(self, operation: Write, *, critical: bool = True, is_seen: bool = True) -> None:
        if self.deferred:
            self.write_deferred()
        self._sent = operation.number = self._sent + critical
        if is_seen:
            self.seen = self._sent
        self._recorded = None  # later records must follow this operation
        self._writer.put(operation, lazy=not critical)

    def on_finished(self, operation: Write) -> None:
        """Handle a write that was committed or rejected, and resume the branches that waited for it."""
        attempt, error = operation.attempt, operation.error
        self.durable = operation.number
        if error is not None:
            self.is_broken = self.is_broken or isinstance(error, StoreError)
        elif isinstance(getattr(operation.result, "error", None), FencedError):
            attempt.fence()
        if operation.done is not None:
            operation.done(operation)
        elif error is not None:
            attempt.on_write_rejected(error)
        while self._waits and self._waits[0][0] <= operation.number and not attempt.unwinding:
            attempt.resolve(self._waits.popleft()[1])

    def record_late(self, entry: c.Entry) -> None:
        """Note the outcome of a step that was no longer awaited. The journal shows it; the run does not use it."""
        # A note, never a record: this attempt may still own the run, and a record would become the step's outcome.
        attempt = self.attempt()
        note = c.Note(LATE, told_late(entry, attempt.epoch), None, entry.name)
        key = attempt.key
        attempt.worker.writer.put_quietly(lambda transaction: transaction.apply(key, note))
