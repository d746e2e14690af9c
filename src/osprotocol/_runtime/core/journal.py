"""`Journal`: an attempt's side of its run's journal. It reads events, replays outcomes and appends records."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping
from contextlib import suppress
from functools import partial
from typing import Any, TypeVar

from osprotocol._foundation import limits
from osprotocol._foundation.clock import loop_s
from osprotocol._lifecycle import commands as c
from osprotocol._lifecycle.formats import STABLE_REPLAY
from osprotocol._lifecycle.state import Event
from osprotocol._lifecycle.step_limits import STEP_WOKEN
from osprotocol._runtime.core.attention import open_attention_request
from osprotocol._runtime.core.branches import Branch, Wait
from osprotocol._runtime.core.eviction import Eviction
from osprotocol._runtime.core.pacing import SLICE_S
from osprotocol._runtime.core.start_barrier import StartBarrier
from osprotocol._runtime.core.write_buffer import WriteBuffer
from osprotocol._runtime.replay.cursor import ReplayCursor
from osprotocol._runtime.replay.reader import JournalReader
from osprotocol._runtime.signals import Unwind
from osprotocol._runtime.stored.events import ANSWERS, NEAR_LIMIT, PATCH, THREADS, TIMER_SHIFTS
from osprotocol._runtime.stored.markers import Marker
from osprotocol._store.transaction import Change
from osprotocol._values.json import encode
from osprotocol.errors import CorruptDatabaseError, StoreError

T = TypeVar("T")


class Journal:
    """Keeps what the code has seen and what the store has in step.

    Attributes:
        last: the newest event that it has received.
        unread: while the attempt is loading, the events that came after the claim.
        has_new_outcome: the attempt has recorded an outcome itself.
    """

    last: Event | None = None
    unread: tuple[Event, ...] = ()
    has_new_outcome = _has_recorded = _is_limit_noted = False
    # What has moved the timers so far: the run's total pause time, and the last event that skipped retry delays.
    _paused_us = 0
    _delays_skipped: Event | None = None
    _slice_ends_s: float | None = None
    _on_step_woken: Callable[[Event], None] | None = None

    def __init__(
        self, cursor: ReplayCursor, barrier: StartBarrier, write_buffer: WriteBuffer, eviction: Eviction
    ) -> None:
        self.cursor, self.history = cursor, cursor.history
        self.write_buffer, self.eviction = write_buffer, eviction
        self.claim, self._scheduler, self._barrier = write_buffer.claim, barrier.scheduler, barrier

    # ------------------------------------------------------------------ reading

    def new_reader(self) -> JournalReader:
        """Return a reader for `load`."""
        return JournalReader(self.history, self.claim.workflow._source_version_by_former)

    def load(self, reader: JournalReader, events: list[Event]) -> None:
        """Add stored events to the history, before the code starts. All pages need the same reader."""
        reader.read(events)
        self.last = events[-1]
        self._paused_us = self.claim.state.paused_us
        self._delays_skipped = self.history.shifts.skipped

    def keep_unread(self, events: Iterable[Event]) -> None:
        """Keep events that arrive while the attempt is loading."""
        self.unread += tuple(events)

    def listen_for_turns(self, on_step_woken: Callable[[Event], None]) -> None:
        """Set what is called when it is the turn of a step that waits for its limit."""
        self._on_step_woken = on_step_woken

    def apply(self, changes: Mapping[int, Change]) -> bool:
        """Take the run's new events, and call those who listen for them. Return whether timers have moved."""
        history, (state, events), self.unread = self.history, changes[self.claim.key], ()
        history.counts.add(events)
        for event in events:
            self.last = event
            if event.type in TIMER_SHIFTS:
                history.note_shift(event)
            elif event.type in THREADS:
                history.note_thread(event)
            elif event.type == STEP_WOKEN and self._on_step_woken is not None:
                self._on_step_woken(event)
            elif event.type in ANSWERS and (handler := self._scheduler.answers.get(history.note_answer(event) or "")):
                with suppress(Unwind):  # the run was stopped meanwhile
                    handler(changes)
        if state.paused_us == self._paused_us and history.shifts.skipped == self._delays_skipped:
            return False
        self._paused_us = state.paused_us
        self._delays_skipped = history.shifts.skipped
        return True

    def read(self, query: Callable[..., T], *arguments: Any) -> T:
        """Run one of the rare synchronous reads of the store.

        Raises:
            Unwind: the read failed.
        """
        try:
            return query(*arguments)
        except StoreError as error:
            self.on_read_failed(error)
            raise Unwind from error

    def on_read_failed(self, error: BaseException) -> None:
        """Release the run after a failed read, or stop it for a person if the data is damaged."""
        if isinstance(error, CorruptDatabaseError):
            problem = f"A record that this run needs is damaged ({error}), so it was stopped"
            self._attend(f"{problem}. Cancel it, or restore a backup.", {"reason": "damaged"})
        else:
            self.claim.lose(error)

    # ---------------------------------------------------------------- replaying

    def has_outcome(self, position: str) -> bool:
        """Return whether the journal has an outcome for a position, and the replay may still deliver it."""
        recorded = self.history.recorded.get(position)
        return recorded is not None and recorded.completed is not None and not self.cursor.is_over

    def is_new(self, branch: Branch | None) -> bool:
        """Return whether a branch's current code runs for the first time, so that its output is no repetition."""
        if (
            not self.cursor.is_over
            or (self.history.was_idle and not self._has_recorded)
            or "check" in self._barrier.holds
        ):
            return False
        # A branch whose next operation is recorded has run this code before.
        return branch is None or f"{branch.prefix}{branch.count + 1}" not in self.history.recorded

    def replayed(self, branch: Branch, position: str) -> bool:
        """Deliver a recorded outcome at once if it is next, no other branch can run, and the time slice allows."""
        cursor, scheduler = self.cursor, self._scheduler
        if scheduler.runnable != 1 or scheduler.deliveries or "spreading" in self._barrier.holds:
            return False
        if cursor.next_position != position or cursor.awaits_hosts:
            return False
        if cursor.delivered:
            now_s = loop_s(scheduler.loop)
            if self._slice_ends_s is None:
                self._slice_ends_s = now_s + SLICE_S
            elif now_s > self._slice_ends_s:
                self._slice_ends_s = None
                return False
        cursor.advance()
        return True

    # ------------------------------------------------------------------ writing

    def record(self, entry: c.Entry, *, critical: bool = True, is_seen: bool = True) -> int:
        """Append a record, and return the number of its commit, for `WriteBuffer.mark_seen`.

        No effect begins before a `critical` record is durable, if the code has seen it.

        Raises:
            Unwind: the attempt is over, or the journal has reached its limit and a person is asked.
        """
        if self.claim.is_over:
            raise Unwind
        if self.claim.state.event >= limits.EVENTS_PER_RUN * 4 // 5:
            self._check_length()
        self._has_recorded = True
        return self.write_buffer.append(entry, critical, is_seen)

    async def conclude(self, branch: Branch, entry: c.Entry) -> None:
        """Record the outcome of an operation, and return when it is the next to be delivered."""
        scheduler, barrier = self._scheduler, self._barrier
        is_next = scheduler.runnable == 1 and not scheduler.deliveries and (not barrier.holds or barrier.lets_finish)
        number, self.has_new_outcome = self.record(entry, is_seen=is_next), True
        if self.history.crashes:
            self.history.note_outcome(entry.position)
        if not is_next:
            scheduler.queue(wait := Wait(), None)
            assert entry.position is not None
            with branch.failing(entry.type == "step.failed"):
                await scheduler.outcome(branch, entry.position, wait)
            self.write_buffer.mark_seen(number)

    def deliver(self, wait: Wait, value: Any, entry: c.Entry | None = None) -> None:
        """Record an external outcome, and queue it. Effects wait for the record only if its order could vary."""
        if entry is not None:
            self.record(entry, critical=len(self._scheduler.branches) > 1)
            if self.history.crashes:
                self.history.note_outcome(entry.position)
        self._scheduler.queue(wait, value)
        self.has_new_outcome = True

    def mark(self, position: str, marker: Marker, value: str | None = None, *, critical: bool = True) -> None:
        """Record a marker, once, and keep away the workers of release 0.2.0, which know none.

        Another value replaces the earlier one. A marker that is not `critical` is lost only with all later records.
        """
        markers = self.history.markers
        if markers.has(position, marker) and markers.value_of(position, marker) == value:
            return
        self.history.note_patch(position, marker.name, value)
        self.write_buffer.require_format(STABLE_REPLAY)
        self.record(c.Entry(PATCH, position, marker.name, value=value), critical=critical)

    def after_replay(self, key: object, write: Callable[[], None]) -> None:
        """Make a write that has no position in the code, so that replayed code cannot know whether it is new."""
        self.write_buffer.defer(key, write)
        if self.has_new_outcome or not (self.history.recorded or self.history.counts["run.claimed"] > 1):
            self.write_buffer.write_deferred()
        elif self.cursor.is_over:
            self._scheduler.loop.call_soon(self.write_buffer.write_deferred)

    def _check_length(self) -> None:
        claim, most = self.claim, limits.EVENTS_PER_RUN
        length, advice = claim.state.length - self.history.counts.exempt_from_limit, "ctx.continue_with(...)"
        if length >= most and claim.state.cancel == "none":  # a cleanup is limited by its time
            text = f"The run was stopped because its journal has {length} events, over the limit EVENTS_PER_RUN"
            advice = f"Cancel the run, and split its work into child runs, or into chapters with {advice}."
            self._attend(f"{text} = {most}. {advice}", {"reason": "limit", "limit": "EVENTS_PER_RUN"})
            raise Unwind
        if length >= most * 4 // 5 and not (self._is_limit_noted or self.history.counts[NEAR_LIMIT]):
            self._is_limit_noted = True
            self.write_buffer.send(c.Note(NEAR_LIMIT, encode({"events": length, "limit": most})))
            advice = f"move part of its work to child runs, or call {advice}"
            claim.log("warning", f"this run has {length} events and stops at EVENTS_PER_RUN = {most}; {advice}")

    def _attend(self, prompt: str, payload: dict[str, Any]) -> None:
        self.write_buffer.transact(partial(open_attention_request, self.claim, prompt, encode(payload)))
        self.eviction.leave(None)
