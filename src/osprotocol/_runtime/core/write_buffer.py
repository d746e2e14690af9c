"""Queues an attempt's writes in order, and tracks which of them must be durable before an effect may start."""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Iterable
from contextlib import suppress
from dataclasses import dataclass
from typing import Any

from osprotocol._lifecycle import commands as c
from osprotocol._lifecycle.decide import told_late
from osprotocol._lifecycle.formats import FIRST_FORMAT
from osprotocol._lifecycle.value_formats import format_of
from osprotocol._runtime.core.branches import Branch, Wait
from osprotocol._runtime.core.scheduler import Scheduler
from osprotocol._runtime.replay.cursor import ReplayCursor
from osprotocol._runtime.signals import Unwind
from osprotocol._runtime.stored.events import COMPLETIONS, LATE, POSTPONED
from osprotocol._store.transaction import Operation, Transaction
from osprotocol._values.large import LARGE_BYTES, Large, placeholder_for
from osprotocol._values.type_metadata import has_metadata
from osprotocol.errors import FencedError, StoreError


@dataclass(slots=True, eq=False, repr=False)
class Write(Operation):
    """A queued write of an attempt. It is performed only if all earlier ones have succeeded.

    Attributes:
        command: or any other work to do in the transaction; None for journal records alone.
        entries: the records that directly precede the command. Without one, more can be added until the commit begins.
        number: of the commit that an effect may have to wait for.
    """

    buffer: WriteBuffer
    command: c.Command | Callable[[Transaction], Any] | None
    done: Callable[[Operation], None] | None = None
    entries: list[c.Entry] | None = None
    retrying: tuple[c.FailedTry, ...] = ()
    number: int = 0

    @property
    def sequence(self) -> object:
        return self.buffer

    def run(self, transaction: Transaction) -> Any:
        claim, entries = self.buffer.claim, self.entries or ()
        if self.buffer.is_broken:
            raise FencedError(claim.id)
        if self.command is None:
            return transaction.apply(claim.key, c.Record(claim.epoch, tuple(entries), self.retrying))
        if callable(self.command):
            return self.command(transaction)
        return transaction.apply(claim.key, self.command, entries=entries)

    def finished(self) -> None:
        self.buffer.on_finished(self)


class WriteBuffer:
    """Buffers the commands and journal records of one attempt until they are committed.

    Attributes:
        seen: the number of the newest commit that the code depends on. No effect starts before it is durable.
        durable: the number of the newest commit that has finished.
        is_broken: a commit failed, so every later write is rejected.
        retrying: the last failure among the steps that are retrying, if any is. Records carry it to the run.
        deferred: writes that wait until the code is known to fit the journal. Only the last of each key counts.
    """

    retrying: tuple[c.FailedTry, ...] = ()
    _failure_by_position: dict[str | None, c.FailedTry] | None = None
    _large: Large | None = None
    deferred: dict[object, Callable[[], None]] | None = None

    def __init__(self, scheduler: Scheduler, cursor: ReplayCursor) -> None:
        self.claim, self._scheduler, self._cursor = scheduler.claim, scheduler, cursor
        self._writer = self.claim.owner.writer
        self._starting: dict[Branch, c.Entry] = {}
        self._sent = self.durable = self.seen = 0
        # Each with the number of the commit that it waits for. Plain pairs, because every step adds one.
        self._waits: deque[tuple[int, Wait]] | None = None
        self._recorded: Write | None = None
        self._format = self.claim.state.format
        self._round = -1
        self._critical = True
        self.is_broken = False

    def mark_seen(self, number: int) -> None:
        """Note that the code depends on a commit."""
        self.seen = max(self.seen, number)

    def when_synced(self) -> Wait:
        """Return a wait that is resolved once everything that the code has seen by now is durable."""
        if self._waits is None:
            self._waits = deque()
        self._waits.append((self.seen, wait := Wait()))
        return wait

    def storable(self, data: bytes) -> str:
        """Return a value as the next write stores it. A large one is committed off the event loop."""
        if len(data) <= LARGE_BYTES:
            return data.decode()
        self._writer.expect_large()
        if not self.claim.workflow._is_task:
            return placeholder_for(data)
        if self._large is None or self._large.data is not data:  # its step and its run have the same result
            self._large = placeholder_for(data)
        return self._large

    def require_format(self, format: int) -> None:
        """Keep workers that do not know a format from the run. Call it before writing what they would misread.

        Survives a crash: it precedes the attempt's later writes, and is durable before the next effect begins.
        """
        if format > self._format and not self.claim.is_over:
            self._format = format
            self.send(c.RequireFormat(self.claim.epoch, format))

    def require_format_of(self, data: str | bytes) -> None:
        """As `require_format`, before writing a value."""
        if has_metadata(data):
            self.require_format(format_of(data))

    def set_retrying(self, position: str | None, failed: c.FailedTry | None) -> None:
        """Note that the step at a position is retrying after a failure, or with None that it no longer is."""
        failures = self._failure_by_position = self._failure_by_position or {}
        failures.pop(position, None)
        if failed is not None:
            failures[position] = failed
        self.retrying = (next(reversed(failures.values())),) if failures else ()

    def defer(self, key: object, write: Callable[[], None]) -> None:
        """Keep a write until the replay is over. It precedes all later writes."""
        self.deferred = self.deferred or {}
        self.deferred[key] = write

    def write_deferred(self) -> None:
        """Make the deferred writes, if the replay is over."""
        if self.deferred and self._cursor.is_caught_up and not self.claim.is_over:
            writes, self.deferred = self.deferred, None
            with suppress(Unwind):  # the journal is full, and the run has stopped
                for write in writes.values():
                    write()

    def append(self, entry: c.Entry, critical: bool, is_seen: bool) -> int:
        """Queue a record for `Journal.record`. Records of one writer round share a command."""
        if self.retrying and entry.type in COMPLETIONS:
            self.set_retrying(entry.position, None)
        if self._recorded is not None and self._round == self._writer.round and self._critical >= critical:
            assert self._recorded.entries is not None
            self._recorded.entries.append(entry)
            self._recorded.retrying = self.retrying
            self.seen = max(self.seen, self._sent * is_seen)
            return self._sent
        recorded = Write(self, None, entries=[entry], retrying=self.retrying)
        self._put(recorded, critical=critical, is_seen=is_seen)
        self._recorded, self._round, self._critical = recorded, self._writer.round, critical
        return self._sent

    def set_starting(self, branch: Branch, started: c.Entry | None) -> None:
        """Note the queued start record of a branch's at-most-once step, or with None that the step begins."""
        if started is None:
            self._starting.pop(branch, None)
        else:
            self._starting[branch] = started

    def withdraw_starts(self, branches: Iterable[Branch]) -> None:
        """Record that the steps which these branches were about to begin have not begun, so nobody is asked."""
        for branch in branches:
            if (started := self._starting.pop(branch, None)) is not None:
                self.send(c.Record(self.claim.epoch, (started._replace(type=POSTPONED),)))

    def send(self, command: c.Command, done: Callable[[Operation], None] | None = None) -> None:
        """Send a command, after everything that was sent before."""
        self._put(Write(self, command, done))

    def end(self, command: c.Command, done: Callable[[Operation], None] | None = None) -> None:
        """Send the last command. The records of this round are applied with it, as one change."""
        if (parent := self.claim.state.parent) is not None and type(command) is c.Complete:
            result = command.result.data if type(command.result) is Large else command.result
            if has_metadata(result) and (format := format_of(result)) > FIRST_FORMAT:  # the parent's worker reads it
                self.transact(lambda one: one.state_if_any(parent) and one.apply(parent, c.RequireFormat(None, format)))
        ending, recorded = Write(self, command, done), self._recorded
        if recorded is not None and self._round == self._writer.round and self._critical:
            ending.entries, ending.number = recorded.entries, recorded.number
            self._writer.replace(recorded, ending)
            self._recorded = None
        else:
            self._put(ending)

    def transact(self, run: Callable[[Transaction], Any], done: Callable[[Operation], None] | None = None) -> None:
        """Run a function in a transaction, in order with all other writes. It may get dry runs first."""
        self._put(Write(self, run, done))

    def transact_aside(
        self, run: Callable[[Transaction], Any], done: Callable[[Operation], None] | None = None
    ) -> None:
        """As `transact`, for work that the code does not see, so that no other branch waits for its commit."""
        self._put(Write(self, run, done), is_seen=False)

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
        error = operation.error
        self.durable = operation.number
        if error is not None:
            self.is_broken = self.is_broken or isinstance(error, StoreError)
        elif isinstance(getattr(operation.result, "error", None), FencedError):
            self.claim.lose(operation.result.error)
        if operation.done is not None:
            operation.done(operation)
        elif error is not None:
            self.claim.lose(error)
        while self._waits and not self.claim.is_over:
            awaited_commit, wait = self._waits[0]
            if awaited_commit > operation.number:
                break
            self._waits.popleft()
            self._scheduler.resolve(wait)

    def record_late(self, entry: c.Entry) -> None:
        """Note the outcome of a step that was no longer awaited. The journal shows it; the run does not use it."""
        # A note, never a record: this attempt may still own the run, and a record would become the step's outcome.
        key, note = self.claim.key, c.Note(LATE, told_late(entry, self.claim.epoch), None, entry.name)
        self._writer.put_quietly(lambda transaction: transaction.apply(key, note))
