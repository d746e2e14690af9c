"""Reads outlines: brief summaries of runs, with which a parent shows its children and a schedule checks its run.

An `Outline` has a run's title, its status and a few flags. One query returns the outlines of many runs, whereas full
snapshots would take several queries for each run. The columns, for all queries and both stores, are listed in
`_OUTLINE` in `_store/queries.py`.
"""

from collections.abc import Sequence
from typing import Any

from osprotocol._lifecycle.labels import RunLabels
from osprotocol._lifecycle.snapshot import readable_datetime
from osprotocol._store.interface import Reader
from osprotocol._text.outlines import Outline
from osprotocol._values.json import encode


def outlines_of(reader: Reader, run_ids: Sequence[str]) -> list[Outline]:
    """Return the outlines of the runs with these ids, in no particular order. Unknown ids are ignored."""
    return [_outline(row) for row in reader.rows_for_display("outlines_of_runs", (encode(run_ids),))]


def unfinished_children(reader: Reader, run_id: str, limit: int) -> list[Outline]:
    """Return the outlines of a run's oldest unfinished children."""
    return [_outline(row) for row in reader.rows_for_display("outlines_of_unfinished_children", (run_id, limit))]


def newest_child_ids(reader: Reader, run_id: str, limit: int) -> list[str]:
    """Return the ids of a run's children, newest first."""
    return [child_id for (child_id,) in reader.rows_for_display("newest_child_ids", (run_id, limit))]


def _outline(row: tuple[Any, ...]) -> Outline:
    """Convert a row whose columns follow the fields of `Outline`, with the labels in place of the title."""
    # The flags are the boolean fields of `Outline`, from `is_cancelling` on. SQLite returns them as integers.
    run_id, workflow, labels, status, started_at, *flags = row
    title = str(RunLabels.parse_or_empty(labels).title or "")
    # A damaged time becomes the start of 1970 instead of raising an error.
    started = None if started_at is None else readable_datetime(started_at)
    return Outline(run_id, workflow, title, status, started, *map(bool, flags))
