"""`StreamReader`: merges the events and parts of a run into the items of `Execution.stream`.

Each part is stored with the number of the event that it follows, so all readers get the same order. A reader that
resumes skims the earlier parts too: they say what a step that runs again has to discard, and where a secret began.
"""

from __future__ import annotations

import re
import zlib
from collections import deque
from collections.abc import AsyncGenerator, Awaitable, Callable, Iterator
from contextlib import aclosing, suppress
from dataclasses import dataclass, field
from typing import Any, NamedTuple

from osprotocol._engine.views.events import shown_event
from osprotocol._engine.views.parts import RunFollower, parts_in
from osprotocol._lifecycle.state import RunState
from osprotocol._runtime.core.pools.parts import NO_TRY
from osprotocol._store.interface import Reader
from osprotocol._store.kept_parts import NUMBERS, Segment, live_segment, segments_in
from osprotocol._store.rows import event_of_row
from osprotocol._values.redaction import PieceRedactor, redact
from osprotocol.engine import Engine
from osprotocol.errors import InvalidValueError, RequestNotFoundError
from osprotocol.protocol._stream import StreamItem
from osprotocol.protocol.events import Event

_EVENTS_AT_ONCE, _ROWS_AT_ONCE, _ITEMS_AT_ONCE = 200, 20, 1_000
_EXACT_PIECES = 1_000
"""What a redactor holds back depends on how the latest text was split. It gets earlier text as one piece."""
_KIND_BY_TYPE = {
    **dict.fromkeys(("request.opened", "request.changed", "request.reopened"), "request"),
    "request.closed": "outcome",
    "state.published": "state",
    **dict.fromkeys(("run.completed", "run.failed", "run.cancelled"), "end"),
}
"""The query ``stream_events`` reads the values of these events only."""
_GAP, _DISCARD, _PART = range(3)
_CURSOR = re.compile(r"([0-9]{1,18})-([0-9]{1,18})-([0-2])-[0-9a-f]{8}")


class _Cursor(NamedTuple):
    """The order of items: an event, then its parts by number, each after its gap and its discard."""

    event: int
    number: int = 0
    rank: int = 0

    def text(self, run_id: str) -> str:
        text = f"{self.event}-{self.number}-{self.rank}"
        return f"{text}-{zlib.crc32(f'{run_id} {text}'.encode()):08x}"


def parse_cursor(after: object, run_id: str, newest_event: int) -> _Cursor:
    """Return where a reader resumes; the start for None.

    Raises:
        InvalidValueError: the cursor is not of this run's stream.
    """
    if after is None:
        return _Cursor(0)
    found = _CURSOR.fullmatch(after) if isinstance(after, str) else None
    cursor = None if found is None else _Cursor(*map(int, found.groups()))
    if cursor is None or cursor.text(run_id) != after or cursor.event > newest_event:
        problem = f"must be the cursor of an item in the stream of run {run_id}; leave it out to read from the start"
        raise InvalidValueError(f"cursor {after!r:.60}", (("$", problem),))
    return cursor


@dataclass(slots=True)
class _Try:
    """The latest try of a step.

    Attributes:
        may_lack_tail: a gap has come since its last part.
        skipped: the JSON of its parts that the redactor has yet to see.
    """

    epoch: int
    attempt: int
    redactor: PieceRedactor | None
    has_parts: bool = False
    may_lack_tail: bool = False
    skipped: list[str] = field(default_factory=list)


class StreamReader(RunFollower[StreamItem | Event]):
    """Reads the items after a cursor. It returns those of events as events, for `item_of`.

    Args:
        run: the run.
        after: a cursor; None for the start.
        fully: how to redact parts, as for `redact`; None leaves them exact.
    """

    def __init__(self, run: RunState, after: str | None, fully: bool | None = None) -> None:
        super().__init__(run)
        self._after = parse_cursor(after, run.id, run.event)
        self._fully = fully
        self._event, self._number, self._chapter = self._after.event, 0, 0
        self._tries: dict[tuple[str, str], _Try] = {}
        self._is_past_known = not self._after.number

    def read(self, reader: Reader) -> list[StreamItem | Event]:
        of_events = "stream_events", (self.key, self._event, _EVENTS_AT_ONCE)
        of_parts = "stream_parts", (self.key, self._number, _ROWS_AT_ONCE)
        state = self.load(reader, of_events, of_parts)
        # Events first: all parts that precede one of them are stored by then.
        events, rows = deque(reader.rows_for_display(*of_events)), reader.rows(*of_parts)
        self.has_more = len(events) == _EVENTS_AT_ONCE or len(rows) == _ROWS_AT_ONCE
        found: list[StreamItem | Event] = []
        for segment in _segments(rows):
            while events and self._event < segment.event:
                found += self._of_event(events, segment.event)
            if self._event < segment.event or len(found) >= _ITEMS_AT_ONCE:
                self.has_more = self._event >= segment.event or segment.event <= state.event
                break
            if segment.last > self._number:
                found += self._of_segment(segment)
        else:
            while events and len(rows) < _ROWS_AT_ONCE:
                found += self._of_event(events, None)
        self.is_over = state.is_final and not self.has_more
        return reader.durable(found)

    def _of_event(self, rows: deque[tuple[Any, ...]], until: int | None) -> Iterator[StreamItem | Event]:
        event = event_of_row(rows[0])
        if event.number > self._event + 1:  # events of earlier chapters were deleted
            self._event = min(event.number - 1, until or event.number)
            if self._event == event.number - 1:
                yield StreamItem(kind="gap", cursor=_Cursor(self._event).text(self.run_id))
            return
        self._event = event.number
        rows.popleft()
        if event.type in _KIND_BY_TYPE:
            shown = shown_event(self.run_id, 0, event)
            # Leave out waits for messages, and the requests that a retry or fork has copied from its source.
            if not event.type.startswith("request.") or (
                event.name != "message" and shown.data.get("requestId", "").rpartition("-")[0] == self.run_id
            ):
                yield shown

    def _of_segment(self, segment: Segment) -> Iterator[StreamItem]:
        first, read = segment.first, self._number
        self._number = segment.last
        self._is_past_known |= segment.has_parts and first <= self._after.number
        follows_hole = first % NUMBERS and first > max(read, self._after.number) + 1
        if follows_hole or not segment.position:
            for earlier in self._tries.values():
                earlier.may_lack_tail = True
            yield from self._item(segment, first, _GAP, None)
        if segment.chapter != self._chapter:
            self._chapter, self._tries = segment.chapter, {}
        step, epoch = (segment.position, segment.name), first // NUMBERS
        latest = self._tries.get(step)
        if latest is None and segment.data is None:  # a gap, or the end of a try whose parts were deleted
            return
        if latest is None or (latest.epoch, latest.attempt) != (epoch, segment.attempt):
            if latest.has_parts if latest else self._may_replace_deleted_parts(segment):
                yield from self._item(segment, first, _DISCARD, None)
            redactor = None if self._fully is None else PieceRedactor(fully=self._fully)
            latest = self._tries[step] = _Try(epoch, segment.attempt, redactor)
        yield from self._parts_of(segment, latest, read)

    def _may_replace_deleted_parts(self, segment: Segment) -> bool:
        """Return whether the reader may have got an earlier try of this step, now deleted, before it resumed."""
        if segment.attempt == NO_TRY:
            return self._after.event > 0
        may_repeat = segment.attempt > 1 or segment.first // NUMBERS > self._after.number // NUMBERS
        return may_repeat and not self._is_past_known

    def _parts_of(self, segment: Segment, latest: _Try, read: int) -> Iterator[StreamItem]:
        """Yield the parts after the number `read`; at the end of a try, the text that its redactor holds back."""
        if segment.has_parts:
            latest.has_parts = True
            latest.may_lack_tail = False
        if _Cursor(segment.event, segment.last, _PART) <= self._after:
            if segment.data is None:
                latest.skipped.clear()
            elif latest.redactor is not None:
                latest.skipped.append(segment.data)
        elif segment.data is not None:
            for number, value in enumerate(parts_in(segment.data, self._fully), segment.first):
                if number > read:  # compaction may have merged it with parts that were read before
                    yield from self._item(segment, number, _PART, self._visible(latest, value))
        elif not latest.may_lack_tail:  # or what is held back may be the first half of a secret
            held_back = self._visible(latest, "\n")[:-1]
            if held_back:
                yield from self._item(segment, segment.first, _PART, held_back)

    def _visible(self, latest: _Try, value: Any) -> Any:
        """Redact a part. The text parts of a try are redacted as one text."""
        if latest.redactor is None:
            return value
        if latest.skipped:
            parts = (one for data in latest.skipped for one in parts_in(data, self._fully))
            texts = [one for one in parts if one and isinstance(one, str)]
            for text in ("".join(texts[:-_EXACT_PIECES]), *texts[-_EXACT_PIECES:]):
                latest.redactor.add(text)
            latest.skipped.clear()
        return latest.redactor.add(value) if isinstance(value, str) else redact(value, fully=bool(self._fully))

    def _item(self, segment: Segment, number: int, rank: int, data: Any) -> Iterator[StreamItem]:
        """Yield the item, unless the reader resumes after it."""
        cursor = _Cursor(segment.event, number, rank)
        if cursor <= self._after:
            return
        if rank == _GAP:
            yield StreamItem(kind="gap", cursor=cursor.text(self.run_id))
            return
        key = segment.position if segment.chapter == 1 else f"{segment.chapter}:{segment.position}"
        step = segment.name if self._fully is None else redact(segment.name, fully=self._fully)
        kind, data = ("part", data) if rank == _PART else ("discard", {"key": key})
        yield StreamItem(kind=kind, data=data, cursor=cursor.text(self.run_id), step=step, key=key)


def _segments(rows: list[tuple[Any, ...]]) -> Iterator[Segment]:
    for number, event, chapter, position, name, attempt, data in rows:
        if event is None:
            yield from segments_in(data)
        else:
            yield live_segment(number, event, chapter, position, name, attempt, data)


async def as_items(
    batches: AsyncGenerator[list[StreamItem | Event]], convert: Callable[[Event], Awaitable[StreamItem]]
) -> AsyncGenerator[list[StreamItem]]:
    """Convert the events that a reader returns. Each ends a batch, so that one large value is in memory at a time."""
    async with aclosing(batches):
        async for batch in batches:
            items: list[StreamItem] = []
            for one in batch:
                if isinstance(one, Event):
                    yield [*items, await convert(one)]
                    items = []
                else:
                    items.append(one)
            if items or not batch:
                yield items


async def item_of(engine: Engine, event: Event) -> StreamItem:
    """Return the item for an event. It holds nothing that changes later."""
    event = await engine.whole(event)
    kind, data = _KIND_BY_TYPE[event.type], dict(event.data or {})
    if kind == "end":
        if event.type == "run.failed":
            data["error"] = dict(data)
        data["status"] = event.type.removeprefix("run.")
    elif kind == "state" and "value" in data:
        data = {event.name: data["value"]}
    elif kind == "request":
        with suppress(RequestNotFoundError):  # it was deleted with its chapter meanwhile
            asked = await engine.find_request(data["requestId"])
            payload = asked.payload if asked.original is None else asked.original
            data = {"kind": asked.kind, "prompt": asked.prompt, "payload": payload, "schema": asked.schema_, **data}
    return StreamItem(kind=kind, data=data, cursor=_Cursor(event.number).text(event.run_id), large=event.large)
