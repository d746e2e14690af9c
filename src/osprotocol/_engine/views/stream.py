"""Merges the events and parts of a run into the ordered, resumable items of `Execution.stream`.

`RunFollower.follow` in `parts.py` calls `StreamReader.read` until the run has ended, and `as_items` converts the events
in each batch. The *consumer* is whoever receives the items. There are four sorts of item:

- An *event* of the journal, if its type is in `_KIND_BY_TYPE`.
- A *part*: a piece of live output that a step sends.
- A *gap*, which says that items were deleted before they could be read.
- A *discard*, which tells the consumer to drop a step's earlier parts, because the step runs again or has withdrawn
  them.

Parts are stored in *segments* (`Segment` in `_store/kept_parts.py`), each with consecutive parts of one try. A segment
has the number of the event that it follows, so all readers get the same order. If segment A follows event 7, and B
follows event 9, the order is 7, A, 8, 9, B. Each claim numbers its parts from ``epoch * NUMBERS_PER_CLAIM``, and
`Segment.first` and `Segment.last` are such numbers. A segment without parts is a marker:

- With the data ``[]``, it begins a try.
- With the data None, it ends a try.
- With an empty position, it stands for deleted segments.

Every item has a *cursor*, after which a new reader can resume. Such a reader still scans the earlier parts without
returning them. They show which steps need a discard, and whether a secret began before the cursor.
"""

import re
import zlib
from collections import deque
from collections.abc import AsyncGenerator, Awaitable, Callable, Iterator
from contextlib import aclosing, suppress
from dataclasses import dataclass, field
from typing import Any, NamedTuple

from osprotocol._engine.views.events import wire_event_or_damage
from osprotocol._engine.views.parts import RunFollower, parts_in
from osprotocol._lifecycle.state import RunState
from osprotocol._runtime.core.pools.parts import NO_TRY
from osprotocol._store.interface import Reader
from osprotocol._store.kept_parts import NUMBERS_PER_CLAIM, Segment, live_segment, segments_in
from osprotocol._store.rows import event_of_row
from osprotocol._values.redaction import StreamRedactor, redact
from osprotocol.engine import Engine
from osprotocol.errors import InvalidValueError, RequestNotFoundError
from osprotocol.protocol._stream import StreamItem
from osprotocol.protocol.events import Event

_EVENTS_AT_ONCE = 200
_ROWS_AT_ONCE = 20
"""How many rows of parts one read selects. A row has one or more segments."""
_ITEMS_AT_ONCE = 1_000
"""A batch with this many items takes no further segment."""
_EXACT_PIECES = 1_000
"""How many of the latest skipped text parts a redactor gets one by one when a reader resumes.

What a redactor holds back depends on how the latest text was split. Earlier text is passed as a single piece.
"""
_KIND_BY_TYPE = {
    **dict.fromkeys(("request.opened", "request.changed", "request.reopened"), "request"),
    "request.closed": "outcome",
    "state.published": "state",
    **dict.fromkeys(("run.completed", "run.failed", "run.cancelled"), "end"),
}
"""The kind of item for each type of event that appears in the stream.

The query ``stream_events`` reads the values of these events only, so add a new type there too.
"""
# The ranks of the items that share a part number, in stream order.
_GAP, _DISCARD, _PART = range(3)
_CURSOR = re.compile(r"([0-9]{1,18})-([0-9]{1,18})-([0-2])-[0-9a-f]{8}")
"""The public form of a cursor: its event, number and rank, and a checksum."""


class _StreamCursor(NamedTuple):
    """The position of an item in a stream. Cursors compare in stream order.

    Attributes:
        event: the number of the item's event, or of the event that it follows.
        number: the number of a part; 0 for the event itself.
        rank: orders a gap, a discard and a part that have the same number.
    """

    event: int
    number: int = 0
    rank: int = 0

    def text(self, run_id: str) -> str:
        """Return the public form of the cursor. Its checksum includes the run's id, so other runs reject it."""
        text = f"{self.event}-{self.number}-{self.rank}"
        return f"{text}-{zlib.crc32(f'{run_id} {text}'.encode()):08x}"


def parse_cursor(after: object, run_id: str, newest_event: int) -> _StreamCursor:
    """Return the position after which a reader resumes; the start of the stream if `after` is None.

    Raises:
        InvalidValueError: `after` is not a cursor of this run's stream, or lies beyond the run's newest event.
    """
    if after is None:
        return _StreamCursor(0)
    match = _CURSOR.fullmatch(after) if isinstance(after, str) else None
    cursor = None if match is None else _StreamCursor(*map(int, match.groups()))
    if cursor is None or cursor.text(run_id) != after or cursor.event > newest_event:
        problem = f"must be the cursor of an item in the stream of run {run_id}; leave it out to read from the start"
        raise InvalidValueError(f"cursor {after!r:.60}", (("$", problem),))
    return cursor


@dataclass(slots=True)
class _StreamedTry:
    """What a reader knows about the latest try of a step.

    Attributes:
        epoch, attempt: the run's claim, and the number of the step's try. Together they identify the try.
        redactor: redacts the try's text across the boundaries of parts; None if nothing is redacted.
        has_parts: whether the try has sent parts, so that a later try needs a discard.
        may_lack_tail: a gap has occurred since the try's last part, so its final parts may be missing.
        skipped: the JSON of its segments before the resume cursor, which the redactor has yet to see.
    """

    epoch: int
    attempt: int
    redactor: StreamRedactor | None
    has_parts: bool = False
    may_lack_tail: bool = False
    skipped: list[str] = field(default_factory=list)


class StreamReader(RunFollower[StreamItem | Event]):
    """Reads the items of a run's stream after a cursor.

    Events are returned as `Event`, because converting them takes further reads; see `as_items` and `item_of`.

    Args:
        run: the run.
        after: the cursor of the last item that the consumer has; None to read from the start.
        fully: None does not redact parts, and False redacts them. True also redacts what a name or a schema marks as
            secret.

    Attributes:
        _after: the resume cursor. Items up to it are not returned. It never changes, unlike the read position below.
        _event_number: the number of the last event that was processed.
        _part_number: the number of the last part that was processed. It starts at 0 even when the reader resumes.
        _chapter: the chapter of the last segment.
        _try_by_step: the latest try of each step in that chapter, by position and name.
        _is_past_known: whether the reader can tell which tries the consumer had received before it resumed. That holds
            if the cursor is not at a part, or once a stored part at or before the cursor has been seen.
    """

    def __init__(self, run: RunState, after: str | None, fully: bool | None = None) -> None:
        super().__init__(run)
        self._after = parse_cursor(after, run.id, run.event)
        self._fully = fully
        self._event_number = self._after.event
        self._part_number = 0
        self._chapter = 0
        self._try_by_step: dict[tuple[str, str], _StreamedTry] = {}
        self._is_past_known = not self._after.number

    def read(self, reader: Reader) -> list[StreamItem | Event]:
        """Return the next batch, and set `has_more` and `is_over`. `RunFollower.follow` calls this hook."""
        events_query = "stream_events", (self.key, self._event_number, _EVENTS_AT_ONCE)
        parts_query = "stream_parts", (self.key, self._part_number, _ROWS_AT_ONCE)
        state = self.load(reader, events_query, parts_query)
        # The events are read first, so all parts that precede any of them are stored by the time of the second query.
        event_rows = deque(reader.rows_for_display(*events_query))
        part_rows = reader.rows(*parts_query)
        items, self.has_more = self._merge(event_rows, part_rows, state.event)
        self.is_over = state.is_final and not self.has_more
        # On PostgreSQL, no item may reach the consumer before it is replicated.
        return reader.durable(items)

    def _merge(
        self, event_rows: deque[tuple[Any, ...]], part_rows: list[tuple[Any, ...]], newest_event: int
    ) -> tuple[list[StreamItem | Event], bool]:
        """Consume events and segments in stream order. Return their items, and whether to read again at once.

        Rows that are left over are selected again by the next read.
        """
        may_have_more_events = len(event_rows) == _EVENTS_AT_ONCE
        items: list[StreamItem | Event] = []
        for segment in _segments(part_rows):
            while event_rows and self._event_number < segment.event:
                items += self._consume_event(event_rows, until=segment.event)
            if self._event_number < segment.event:
                # The segment's event has not been read. Read again at once, unless it is newer than the loaded state.
                return items, segment.event <= newest_event
            if len(items) >= _ITEMS_AT_ONCE:
                return items, True
            # A row can pack several segments, of which an earlier read may have consumed some.
            if segment.last > self._part_number:
                items += self._consume_segment(segment)
        if len(part_rows) == _ROWS_AT_ONCE:
            return items, True  # unread parts may precede the remaining events
        while event_rows:
            items += self._consume_event(event_rows, until=None)
        return items, may_have_more_events

    def _consume_event(self, rows: deque[tuple[Any, ...]], until: int | None) -> Iterator[StreamItem | Event]:
        """Advance by one event, and yield it if it belongs in the stream.

        If events are missing before the first row, this skips those instead and leaves the row for the next call.

        Args:
            rows: the unprocessed events, from which the first is removed.
            until: the event number that the next segment follows, if there is a segment. Missing events are skipped
                only up to there, and the gap is yielded once all of them have been skipped.
        """
        event = event_of_row(rows[0])
        if event.number > self._event_number + 1:  # events of earlier chapters were deleted
            self._event_number = min(event.number - 1, until or event.number)
            if self._event_number == event.number - 1:
                yield StreamItem(kind="gap", cursor=_StreamCursor(self._event_number).text(self.run_id))
            return
        self._event_number = event.number
        rows.popleft()
        if event.type in _KIND_BY_TYPE:
            # 0 fills the event's own cursor, which is for lists of events. The stream has other cursors.
            wire_event = wire_event_or_damage(self.run_id, 0, event)
            is_about_request = event.type.startswith("request.")
            # The name of such an event is the kind of its request.
            if not is_about_request or self._is_shown_request(wire_event, event.name):
                yield wire_event

    def _is_shown_request(self, event: Event, kind: str | None) -> bool:
        """Return False for a wait for a message, and for a request that a retry or fork has copied from its source."""
        if kind == "message":
            return False
        # A request's id is its run's id, a hyphen and a number.
        request_id: str = event.data.get("requestId", "")
        return request_id.rpartition("-")[0] == self.run_id

    def _consume_segment(self, segment: Segment) -> Iterator[StreamItem]:
        """Advance past a segment, and yield its items: a gap and a discard if they are needed, and then its parts."""
        read_through = self._part_number
        self._part_number = segment.last
        if segment.has_parts and segment.first <= self._after.number:
            self._is_past_known = True
        if self._reveals_gap(segment, read_through):
            for earlier_try in self._try_by_step.values():
                earlier_try.may_lack_tail = True
            # Only a part has data, so a gap and a discard pass None.
            yield from self._item(segment, segment.first, _GAP, None)
        # A new chapter uses the same positions again, for steps that replace no earlier try.
        if segment.chapter != self._chapter:
            self._chapter = segment.chapter
            self._try_by_step = {}

        position_and_name = segment.position, segment.name
        epoch = segment.first // NUMBERS_PER_CLAIM
        step_try = self._try_by_step.get(position_and_name)
        if step_try is None and segment.data is None:  # a gap, or the end of a try whose parts were deleted
            return
        if step_try is None or (step_try.epoch, step_try.attempt) != (epoch, segment.attempt):
            # The segment begins a new try, which replaces whatever the step has sent before.
            needs_discard = self._may_replace_deleted_parts(segment) if step_try is None else step_try.has_parts
            if needs_discard:
                yield from self._item(segment, segment.first, _DISCARD, None)
            redactor = None if self._fully is None else StreamRedactor(fully=self._fully)
            step_try = self._try_by_step[position_and_name] = _StreamedTry(epoch, segment.attempt, redactor)
        yield from self._parts_of(segment, step_try, read_through)

    def _reveals_gap(self, segment: Segment, read_through: int) -> bool:
        """Return whether a segment stands for deleted parts, or follows some. `read_through` is the last part read."""
        # This is the marker for deleted segments.
        if not segment.position:
            return True
        # A jump in the numbers means that parts are missing, except at the first number of a claim.
        begins_claim = segment.first % NUMBERS_PER_CLAIM == 0
        expected_number = max(read_through, self._after.number) + 1
        return not begins_claim and segment.first > expected_number

    def _may_replace_deleted_parts(self, segment: Segment) -> bool:
        """Guess whether the consumer has parts of an earlier try of this step, which have since been deleted.

        For example, a consumer reads some parts of try 1 and disconnects. When it resumes, only try 2 is still stored,
        but the consumer needs a discard. If the guess is wrongly True, the consumer gets a discard that it does not
        need.
        """
        # `NO_TRY` marks that the step has withdrawn its parts. Any consumer that resumes may have some of them.
        if segment.attempt == NO_TRY:
            return self._after.event > 0
        # An earlier try can exist only if this is not the first try, or if the run was claimed again since the cursor.
        is_from_later_claim = segment.first // NUMBERS_PER_CLAIM > self._after.number // NUMBERS_PER_CLAIM
        may_repeat = segment.attempt > 1 or is_from_later_claim
        return may_repeat and not self._is_past_known

    def _parts_of(self, segment: Segment, step_try: _StreamedTry, read_through: int) -> Iterator[StreamItem]:
        """Yield the parts of a segment whose number is above `read_through`.

        For the marker that ends a try, yield the text that the try's redactor still holds back.
        """
        if segment.has_parts:
            step_try.has_parts = True
            step_try.may_lack_tail = False
        # The consumer already has the whole segment. It is kept for the redactor, in case the try continues.
        if _StreamCursor(segment.event, segment.last, _PART) <= self._after:
            if segment.data is None:
                # The try has ended, so its redactor will not be needed.
                step_try.skipped.clear()
            elif step_try.redactor is not None:
                step_try.skipped.append(segment.data)
        elif segment.data is not None:
            for number, value in enumerate(parts_in(segment.data, self._fully), segment.first):
                if number > read_through:  # compaction may have merged it with parts that were read before
                    yield from self._item(segment, number, _PART, self._redact_part(step_try, value))
        elif not step_try.may_lack_tail:  # after a gap, the held-back text may be the first half of a secret
            # A newline makes the redactor release its text, and is removed again.
            held_back = self._redact_part(step_try, "\n")[:-1]
            if held_back:
                yield from self._item(segment, segment.first, _PART, held_back)

    def _redact_part(self, step_try: _StreamedTry, value: Any) -> Any:
        """Return a part as the consumer may see it.

        The text parts of a try are redacted as one text, because a secret may be split across parts. So the end of a
        part may be held back, and returned with a later part.
        """
        if step_try.redactor is None:
            return value
        # Let the redactor catch up on the text before the resume cursor. The consumer already has that output.
        if step_try.skipped:
            parts = (part for data in step_try.skipped for part in parts_in(data, self._fully))
            texts = [part for part in parts if part and isinstance(part, str)]
            for text in ("".join(texts[:-_EXACT_PIECES]), *texts[-_EXACT_PIECES:]):
                step_try.redactor.add(text)
            step_try.skipped.clear()
        return step_try.redactor.add(value) if isinstance(value, str) else redact(value, fully=bool(self._fully))

    def _item(self, segment: Segment, number: int, rank: int, data: Any) -> Iterator[StreamItem]:
        """Yield the gap, discard or part that `rank` selects, unless it is at or before the resume cursor."""
        cursor = _StreamCursor(segment.event, number, rank)
        if cursor <= self._after:
            return
        if rank == _GAP:
            yield StreamItem(kind="gap", cursor=cursor.text(self.run_id))
            return
        # Each chapter uses the same positions again, so the key of a step includes a later chapter.
        step_key = segment.position if segment.chapter == 1 else f"{segment.chapter}:{segment.position}"
        step = segment.name if self._fully is None else redact(segment.name, fully=self._fully)
        if rank == _PART:
            yield StreamItem(kind="part", data=data, cursor=cursor.text(self.run_id), step=step, key=step_key)
        else:
            yield StreamItem(
                kind="discard", data={"key": step_key}, cursor=cursor.text(self.run_id), step=step, key=step_key
            )


def _segments(rows: list[tuple[Any, ...]]) -> Iterator[Segment]:
    """Yield the segments in rows of the query ``stream_parts``.

    A row without an event comes from the table ``kept_parts``, and packs several segments into its data.
    """
    for number, event, chapter, position, name, attempt, data in rows:
        if event is None:
            yield from segments_in(data)
        else:
            yield live_segment(number, event, chapter, position, name, attempt, data)


async def as_items(
    batches: AsyncGenerator[list[StreamItem | Event]], convert: Callable[[Event], Awaitable[StreamItem]]
) -> AsyncGenerator[list[StreamItem]]:
    """Yield the batches of a `StreamReader`, with each event converted to an item by `convert`.

    An event ends its batch, so that only one large value is in memory at a time. An empty batch, which says that the
    reader is about to wait, is passed on.
    """
    async with aclosing(batches):
        async for batch in batches:
            items: list[StreamItem] = []
            for entry in batch:
                if isinstance(entry, Event):
                    yield [*items, await convert(entry)]
                    items = []
                else:
                    items.append(entry)
            if items or not batch:
                yield items


async def item_of(engine: Engine, event: Event) -> StreamItem:
    """Return the stream item for an event, with its large value read in full.

    The item contains nothing that can change later, so that every reader gets the same one. For example, a request has
    its original payload even if that has since been edited.
    """
    event = await engine.whole(event)
    kind, data = _KIND_BY_TYPE[event.type], dict(event.data or {})
    if kind == "end":
        if event.type == "run.failed":
            data["error"] = dict(data)
        data["status"] = event.type.removeprefix("run.")
    elif kind == "state" and "value" in data:
        # The event's name is the name under which the run has published the value.
        data = {event.name: data["value"]}
    elif kind == "request":
        with suppress(RequestNotFoundError):  # the request has since been deleted with its chapter
            request = await engine.find_request(data["requestId"])
            payload = request.payload if request.original is None else request.original
            data = {
                "kind": request.kind,
                "prompt": request.prompt,
                "payload": payload,
                "schema": request.schema_,
                **data,
            }
    return StreamItem(kind=kind, data=data, cursor=_StreamCursor(event.number).text(event.run_id), large=event.large)
