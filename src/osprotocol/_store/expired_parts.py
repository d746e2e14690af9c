"""Deletes the parts that steps have streamed, and leaves what a late reader needs to know whether it has missed any.

These markers become segments in ``kept_parts``, which last as long as their run: a gap at the number of the last
deleted part, the ends of tries after it, and every discard.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import NamedTuple

from osprotocol._foundation import limits
from osprotocol._foundation.clock import US_PER_MS
from osprotocol._store.kept_parts import NUMBERS, Segment, live_segment, text_of
from osprotocol._store.transaction import Transaction
from osprotocol._values.json import encode


class Deletion(NamedTuple):
    """The parts of a step up to a number, to be deleted. Without a position, those of all steps."""

    run: int
    position: str | None
    number: int


class Leftover(NamedTuple):
    """The stored parts of a run's finished claims. Their worker deletes them, unless it is gone.

    Attributes:
        first, last: the numbers of their rows.
        updated_at: of the run, so no earlier than the end of those claims; 0 if the run was deleted.
    """

    run: int
    first: int
    last: int
    updated_at: int


def find_leftovers(transaction: Transaction) -> list[Leftover]:
    """Return the leftovers of all runs."""
    return [Leftover._make(row) for row in transaction.rows("leftover_parts", NUMBERS)]


def delete_overdue(transaction: Transaction) -> None:
    """Delete the leftovers of runs that have not changed for as long as parts are kept."""
    cutoff_at = transaction.now - limits.ENDED_PARTS_MS * US_PER_MS
    overdue = [leftover for leftover in find_leftovers(transaction) if leftover.updated_at <= cutoff_at]
    delete(transaction, [Deletion(leftover.run, None, leftover.last) for leftover in overdue])


def delete(transaction: Transaction, deletions: Sequence[Deletion]) -> None:
    """Replace parts with their markers. Several workers may do so for the same parts."""
    if not deletions:
        return
    transaction.rows("hold_runs", encode([deletion.run for deletion in deletions]))  # or a prune could fail the commit
    for deletion, segments in zip(deletions, transaction.for_each(_segments_to_mark, deletions), strict=True):
        for segment in segments:
            _keep_marker(transaction, deletion.run, segment)
        transaction.execute("drop_parts", *deletion)


def _segments_to_mark(transaction: Transaction, deletion: Deletion) -> list[Segment]:
    return [live_segment(*row) for row in transaction.rows("parts_to_mark", *deletion)]


def _keep_marker(transaction: Transaction, run: int, segment: Segment) -> None:
    if segment.has_parts:
        segment = segment.as_gap()
        # A reader that has not passed the earlier gaps and ends gets this gap, so they do not pile up.
        transaction.execute("drop_markers", run, segment.last)
    transaction.execute("keep_marker", run, segment.last, len(segment.data or ""), text_of([segment]))
