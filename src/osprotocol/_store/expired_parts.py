"""Deletes the streamed output of steps that have ended, and leaves markers for readers that come late.

A *part* is one JSON value that a step streams. Parts are numbered within their run, and stay in the table ``parts``
until `ENDED_PARTS_MS` after their step. A row there is read as a `Segment` (`kept_parts.py`), and is one of three
things: consecutive parts of one try; a *reset*, which begins a try and makes readers discard the step's earlier parts;
or the *end* of a try.

A reader that comes later must still learn that it has missed something. So `delete_parts` writes *markers* to the table
``kept_parts``, where they last as long as the run:

- a *gap* at the number of the last deleted part;
- the ends that follow the gap;
- every reset.

Normally the worker that stored the parts deletes them (`_runtime/core/pools/parts.py`). If it stops or dies first,
`_engine/worker/leftover_parts.py` or `delete_overdue` deletes these *leftovers*.
"""

from collections.abc import Sequence
from typing import NamedTuple

from osprotocol._foundation import limits
from osprotocol._foundation.clock import US_PER_MS
from osprotocol._store.kept_parts import NUMBERS_PER_CLAIM, Segment, live_segment, text_of
from osprotocol._store.transaction import Transaction
from osprotocol._values.json import encode


class Deletion(NamedTuple):
    """The parts to delete. The fields are the arguments of the queries ``drop_parts`` and ``parts_to_mark``.

    Attributes:
        run: the run's key.
        position: the position of the step; None for all steps of the run.
        number: the parts up to and including this number are deleted.
    """

    run: int
    position: str | None
    number: int


class Leftover(NamedTuple):
    """The rows of ``parts`` that remain from a run's finished claims.

    Attributes:
        run: the run's key.
        first, last: the numbers of the first and the last row.
        updated_at: when the run last changed, which is no earlier than the end of those claims; 0 if the run was
            deleted.
    """

    run: int
    first: int
    last: int
    updated_at: int


def find_leftovers(transaction: Transaction) -> list[Leftover]:
    """Return the leftovers of all runs."""
    # A part's number divided by `NUMBERS_PER_CLAIM` is the epoch of the claim that stored it.
    return [Leftover._make(row) for row in transaction.rows("leftover_parts", NUMBERS_PER_CLAIM)]


def delete_overdue(transaction: Transaction) -> None:
    """Delete the leftovers of each run that has not changed for `ENDED_PARTS_MS`."""
    cutoff_at = transaction.now - limits.ENDED_PARTS_MS * US_PER_MS
    overdue = [leftover for leftover in find_leftovers(transaction) if leftover.updated_at <= cutoff_at]
    delete_parts(transaction, [Deletion(leftover.run, None, leftover.last) for leftover in overdue])


def delete_parts(transaction: Transaction, deletions: Sequence[Deletion]) -> None:
    """Replace parts with their markers. It is safe for several workers to do this for the same parts."""
    if not deletions:
        return
    # Lock the rows of the runs. Otherwise a concurrent deletion of one of them could fail the commit.
    transaction.rows("hold_runs", encode([deletion.run for deletion in deletions]))
    # `for_each` calls the function for each deletion, and lets the calls share their round trips.
    for deletion, segments in zip(deletions, transaction.for_each(_segments_to_mark, deletions), strict=True):
        for segment in segments:
            _keep_marker(transaction, deletion.run, segment)
        transaction.execute("drop_parts", *deletion)


def _segments_to_mark(transaction: Transaction, deletion: Deletion) -> list[Segment]:
    """Return the deleted rows that leave a marker: the ends of tries, the resets, and the last row with parts."""
    return [live_segment(*row) for row in transaction.rows("parts_to_mark", *deletion)]


def _keep_marker(transaction: Transaction, run: int, segment: Segment) -> None:
    """Store the marker for a deleted row. A row with parts becomes a gap."""
    if segment.has_parts:
        segment = segment.as_gap()
        # This gap replaces all earlier gaps and ends, so they do not pile up. A reader that has not passed those yet
        # gets this gap instead.
        transaction.execute("drop_markers", run, segment.last)
    # The third argument is the row's size. It is 0 for a gap or an end, which is how ``drop_markers`` finds them.
    transaction.execute("keep_marker", run, segment.last, len(segment.data or ""), text_of([segment]))
