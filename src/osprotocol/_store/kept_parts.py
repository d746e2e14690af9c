"""The parts that ``keep_stream`` keeps. A row has a line for each segment, and the number of its last part."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from typing import Final, NamedTuple

from osprotocol._foundation import limits
from osprotocol._store.transaction import Grouped, Transaction
from osprotocol._values.json import decode, encode

NUMBERS: Final = 10**9
"""A run's parts are numbered from this times the epoch of its claim, so that a later worker's parts sort later."""
ROW_BYTES: Final = 32_768
"""Compaction merges rows up to this size."""


class Segment(NamedTuple):
    """Consecutive parts of one try of a step.

    Attributes:
        first: the number of the first part.
        last: the number of the last part.
        event: the newest event of the run when they were stored. They follow it in the stream.
        position: of the step; empty in the segment that stands for deleted ones.
        data: JSON of the list of parts. An empty list begins a try, and None ends it; each takes one number.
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
        """Whether it is more than a marker."""
        return self.data not in (None, "[]")

    def as_gap(self) -> Segment:
        """Return the segment that stands for deleted ones, of which this was the last."""
        return self._replace(first=self.last, position="", data=None)


def live_segment(
    number: int, event: int, chapter: int, position: str, name: str, attempt: int, data: str | None
) -> Segment:
    """Return the segment of a row of the table ``parts``."""
    count = max(1, len(decode(data or "[]")))
    return Segment(number, number + count - 1, event, chapter, position, name, attempt, data)


def text_of(segments: Iterable[Segment]) -> str:
    """Return the text of a row."""
    return "\n".join(f"{encode(head)}\t{data or ''}" for *head, data in segments)


def segments_in(text: str) -> Iterator[Segment]:
    """Yield the segments of a row."""
    for line in text.split("\n"):
        head, _, data = line.partition("\t")
        yield Segment._make((*decode(head), data or None))


def append(
    transaction: Transaction, key: int, epoch: int, segments: Sequence[Segment], *, compacts: bool
) -> Grouped | None:
    """Store segments after the newest event of their run, unless the worker has lost it."""
    transaction.execute("hold_run", key)  # or another process could commit the next event before these rows
    state = transaction.state_if_any(key)
    if state is None or not state.is_owned(epoch):
        return None
    if transaction.rows("has_kept_parts", key, segments[0].first):
        return None  # a commit whose acknowledgement was lost has stored them
    for segment in segments:
        _insert(transaction, key, [segment._replace(event=state.event)])
    return Grouped(_compact_all, key) if compacts else None


def _compact_all(transaction: Transaction, keys: list[int]) -> list[None]:
    transaction.for_each(_compact, sorted(set(keys)))
    return [None] * len(keys)


def _insert(transaction: Transaction, key: int, segments: Sequence[Segment]) -> None:
    text = text_of(segments)
    transaction.execute("keep_parts", key, segments[-1].last, len(text.encode()), text)


def _compact(transaction: Transaction, key: int) -> None:
    """Delete the oldest rows beyond the limit, and merge small ones. Each part keeps its number and event."""
    rows = transaction.rows("kept_sizes", key)
    excess, filled = sum(size for _, size in rows) - limits.KEPT_STREAM_BYTES, ROW_BYTES
    dropped: list[int] = []
    groups: list[list[int]] = []
    for number, size in rows:
        if excess > 0:
            dropped.append(number)
            excess -= size
        elif filled + size > ROW_BYTES:
            groups.append([number])
            filled = size
        else:
            groups[-1].append(number)
            filled += size
    replaced = [*filter(None, [dropped]), *(group for group in groups if len(group) > 1)]
    found = transaction.for_each(
        lambda one, group: one.rows("kept_parts_after", key, group[0] - 1, len(group)), replaced
    )
    for group, texts in zip(replaced, found, strict=True):
        segments = [segment for (text,) in texts for segment in segments_in(text)]
        if group is dropped:
            segments = [segments[-1].as_gap()]
        transaction.execute("drop_kept_parts", key, group[0], group[-1])
        _insert(transaction, key, _merged(segments))


def _merged(segments: Iterable[Segment]) -> list[Segment]:
    merged: list[Segment] = []
    for one in segments:
        previous = merged[-1] if merged else one
        earlier, later = (previous.data or "")[1:-1], (one.data or "")[1:-1]
        if earlier and later and previous._replace(first=previous.last + 1, last=one.last, data=one.data) == one:
            merged[-1] = previous._replace(last=one.last, data=f"[{earlier},{later}]")
        else:
            merged.append(one)
    return merged
