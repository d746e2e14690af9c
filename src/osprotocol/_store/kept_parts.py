"""Stores the streamed output of steps for as long as the run exists, if its workflow has ``keep_stream``.

A *part* is one JSON value that a step streams, such as a chunk of a model's answer. Parts are numbered within their
run, and a *segment* is a series of consecutive parts of one try. A row of the table ``kept_parts`` has a line of text
for each of its segments, and is identified by the number of its last part. A `key` is a run's key.

`_runtime/core/pools/parts.py` numbers the parts and calls `append`, which adds small rows. It also says when to
*compact*: to merge rows, and delete the oldest once the run exceeds its size limit. A *gap* is the segment that stands
for deleted parts, so that a reader of the stream (`_engine/views/stream.py`) knows that it has missed some.
"""

from collections.abc import Iterable, Iterator, Sequence
from typing import Any, Final, NamedTuple

from osprotocol._foundation import limits
from osprotocol._store.operations import Grouped
from osprotocol._store.transaction import Transaction
from osprotocol._values.json import decode, encode

NUMBERS_PER_CLAIM: Final = 10**9
"""How many part numbers each claim has. A claim's parts are numbered from this times its epoch, so that a later
worker's parts sort later."""
MAX_ROW_BYTES: Final = 32_768
"""Compaction merges rows up to this size."""


class Segment(NamedTuple):
    """Consecutive parts of one try of a step, or a marker.

    Attributes:
        first: the number of the first part.
        last: the number of the last part.
        event: the number of the run's newest event when the parts were stored. They follow it in the stream.
        chapter: the run's chapter.
        position: the step's position; empty in a gap.
        name: the step's name.
        attempt: the number of the step's try.
        data: JSON of the list of parts. Two values are markers, which take one number each: an empty list begins a try,
            so that readers discard the step's earlier parts, and None ends a try. A gap has None too.
    """

    first: int
    last: int
    event: int
    chapter: int
    position: str
    name: str
    attempt: int
    data: str | None

    @property
    def has_parts(self) -> bool:
        """Whether the segment has parts, as opposed to being a marker or a gap."""
        return self.data not in (None, "[]")

    def as_gap(self) -> Segment:
        """Return the gap that stands for deleted segments, of which this one was the last."""
        return self._replace(first=self.last, position="", data=None)


def live_segment(
    number: int, event: int, chapter: int, position: str, name: str, attempt: int, data: str | None
) -> Segment:
    """Return the segment for a row of the table ``parts``, which has the output of steps that is not kept."""
    count = max(1, len(decode(data or "[]")))  # A marker takes one number too.
    return Segment(number, number + count - 1, event, chapter, position, name, attempt, data)


def text_of(segments: Iterable[Segment]) -> str:
    """Return the text of a row. Each segment is a line: a JSON array of its other fields, a tab, and its `data`."""
    return "\n".join(f"{encode(head)}\t{data or ''}" for *head, data in segments)


def segments_in(text: str) -> Iterator[Segment]:
    """Yield the segments in a row's text, which `text_of` has written."""
    for line in text.split("\n"):
        head, _, data = line.partition("\t")
        yield Segment._make((*decode(head), data or None))


def append(
    transaction: Transaction, key: int, epoch: int, segments: Sequence[Segment], *, compacts: bool
) -> Grouped | None:
    """Store segments after the newest event of a run. Do nothing if the claim with that epoch has lost the run.

    Returns:
        With `compacts`, a `Grouped` result (`operations.py`). The store then calls `_compact_all` once, after the
        batch's other operations, with the keys of all such results. Otherwise None.
    """
    # Lock the run's row, or another process could commit the next event before these rows.
    transaction.execute("hold_run", key)
    state = transaction.state_if_any(key)
    if state is None or not state.is_owned(epoch):
        return None
    if transaction.rows("has_kept_parts", key, segments[0].first):
        return None  # a commit whose acknowledgement was lost has stored them
    for segment in segments:
        _insert(transaction, key, [segment._replace(event=state.event)])
    return Grouped(_compact_all, key) if compacts else None


def _compact_all(transaction: Transaction, keys: list[int]) -> list[None]:
    """Compact the rows of each given run once. The result is a None for each key, as `Grouped` requires."""
    transaction.for_each(_compact, sorted(set(keys)))
    return [None] * len(keys)


def _insert(transaction: Transaction, key: int, segments: Sequence[Segment]) -> None:
    text = text_of(segments)
    # The columns are the run, the row's number, its size in bytes, and its text.
    transaction.execute("keep_parts", key, segments[-1].last, len(text.encode()), text)


def _compact(transaction: Transaction, key: int) -> None:
    """Replace a run's oldest rows beyond the size limit with a gap, and merge small rows.

    Each remaining part keeps its number and its event.
    """
    dropped, groups = _plan_compaction(transaction.rows("kept_sizes", key))
    # Each of these lists of row numbers becomes a single row.
    replaced = [group for group in groups if len(group) > 1]
    if dropped:
        replaced.insert(0, dropped)
    # Read each group's rows: as many as it has, from its first number on. `for_each` lets the reads share round trips.
    texts_per_group = transaction.for_each(
        lambda item_transaction, group: item_transaction.rows("kept_parts_after", key, group[0] - 1, len(group)),
        replaced,
    )
    for group, texts in zip(replaced, texts_per_group, strict=True):
        segments = [segment for (text,) in texts for segment in segments_in(text)]
        if group is dropped:
            segments = [segments[-1].as_gap()]
        transaction.execute("drop_kept_parts", key, group[0], group[-1])
        _insert(transaction, key, _merged(segments))


def _plan_compaction(rows: Sequence[tuple[Any, ...]]) -> tuple[list[int], list[list[int]]]:
    """Return the numbers of the rows to drop, and those of the other rows in groups that fit into one row each.

    `rows` has the number and the size of each row, oldest first. For example, with room for 50 kB in all, four rows of
    15 kB numbered 1 to 4 result in ``([1], [[2, 3], [4]])``.
    """
    excess_bytes = sum(size for _, size in rows) - limits.KEPT_STREAM_BYTES
    group_bytes = MAX_ROW_BYTES  # as if a group were full, so that the first row to keep starts a new one
    dropped: list[int] = []
    groups: list[list[int]] = []
    for number, size in rows:
        if excess_bytes > 0:
            dropped.append(number)
            excess_bytes -= size
        elif group_bytes + size > MAX_ROW_BYTES:
            groups.append([number])
            group_bytes = size
        else:
            groups[-1].append(number)
            group_bytes += size
    return dropped, groups


def _merged(segments: Iterable[Segment]) -> list[Segment]:
    """Return the segments with neighbors joined wherever they are consecutive parts of the same try and event."""
    merged: list[Segment] = []
    for segment in segments:
        if merged and _continues(merged[-1], segment):
            previous = merged[-1]
            # Strip the brackets to join the JSON lists without parsing them.
            earlier_items = (previous.data or "")[1:-1]
            later_items = (segment.data or "")[1:-1]
            merged[-1] = previous._replace(last=segment.last, data=f"[{earlier_items},{later_items}]")
        else:
            merged.append(segment)
    return merged


def _continues(previous: Segment, segment: Segment) -> bool:
    """Return whether two segments have consecutive parts, and agree in all fields but their numbers and data."""
    if not (previous.has_parts and segment.has_parts):
        return False
    return segment == previous._replace(first=previous.last + 1, last=segment.last, data=segment.data)
