"""Reads the checkpoints of a run's unfinished steps, for display in the console and in lists of steps.

A *checkpoint* is a value that a step saves while it executes, so that its next try can continue from there. A stored
checkpoint can become invalid, for example when a saga undoes the step's work. This module applies the same test as the
runtime (`_runtime/replay/undone_checkpoints.py`), so that people see only those from which a step would continue.

An ordinary step has one `CheckpointRow`. An agent's step may have one for each tool call, and is shown only if all of
them are valid.
"""

from collections.abc import Callable, Sequence
from contextlib import suppress
from datetime import datetime
from typing import Any, NamedTuple

from osprotocol._foundation.clock import to_datetime
from osprotocol._lifecycle.state import RunState
from osprotocol._runtime.replay.undone_checkpoints import reason_to_start_over, work_query
from osprotocol._store import restore
from osprotocol._store.checkpoints import CheckpointRow, checkpoints_of_run
from osprotocol._store.interface import Reader
from osprotocol._values.json import decode, reads_stored
from osprotocol._values.redaction import redact
from osprotocol.errors import CorruptDatabaseError
from osprotocol.protocol.run import RunStatus

MAX_CHECKPOINTS = 100
"""How many steps one read checks by default. Each check reads what the run has executed since the checkpoint."""


class ShownCheckpoint(NamedTuple):
    """The checkpoint of one step, ready for display.

    Attributes:
        step: the name of the step.
        value: the saved value, fully redacted for every viewer, like the arguments of a step. For an agent's step, it
            is a mapping from the idempotency key of each tool call to that call's value.
        is_from_current_claim: whether the claim under which the checkpoint was saved still owns the run.
    """

    position: str
    step: str
    value: Any
    stored_at: datetime
    is_from_current_claim: bool


def shown_checkpoints(
    reader: Reader,
    run: RunState,
    is_wanted: Callable[[str], bool] = lambda position: True,
    limit: int = MAX_CHECKPOINTS,
) -> list[ShownCheckpoint]:
    """Return the valid checkpoints of a run, newest first. A checkpoint whose value is None is left out.

    Args:
        reader: the snapshot to read.
        run: the run.
        is_wanted: selects steps by their position.
        limit: how many of the selected steps are checked, beginning with the one that saved last. Invalid checkpoints
            count toward this limit too.
    """
    rows_by_position: dict[str, list[CheckpointRow]] = {}
    for row in sorted(stored_checkpoints(reader, run), key=lambda row: (row.saved_at, row.event), reverse=True):
        if is_wanted(row.position):
            rows_by_position.setdefault(row.position, []).append(row)
    rows_of_newest_steps = [*rows_by_position.values()][:limit]
    if not rows_of_newest_steps:
        return []
    backup_query = "find_setting", (restore.BACKUP_SETTING,)
    # This only prefetches, in one round trip. `work_query` is the query that `reason_to_start_over` makes for a row.
    reader.fetch(
        [backup_query, *{work_query(run.key, row.event, row.position) for rows in rows_of_newest_steps for row in rows}]
    )
    if reader.rows_for_display(*backup_query):
        return []  # the database is a restored backup, whose first worker deletes all checkpoints
    valid_checkpoints = []
    for rows in rows_of_newest_steps:
        with suppress(CorruptDatabaseError):  # the other steps are still shown
            if all(reason_to_start_over(reader, row, run) is None for row in rows):
                valid_checkpoints.append(_combine_rows(rows, run))
    return [checkpoint for checkpoint in valid_checkpoints if checkpoint.value is not None]


def stored_checkpoints(reader: Reader, run: RunState) -> list[CheckpointRow]:
    """Return the checkpoint rows of a run's current chapter, whether valid or not; no rows if they are damaged.

    A row may be out of date, so those of completed runs and of earlier chapters are left out.
    """
    if run.status is RunStatus.COMPLETED:
        return []
    try:
        # Both are event numbers: the newest event when the row was saved, and the first event of the current chapter.
        return [row for row in checkpoints_of_run(reader, run.key) if row.event >= run.chapter]
    except CorruptDatabaseError:
        return []


@reads_stored
def _combine_rows(rows: Sequence[CheckpointRow], run: RunState) -> ShownCheckpoint:
    """Combine the rows of one step, given newest first, into one checkpoint.

    If a value is damaged, the decorator turns the error into a `CorruptDatabaseError`.
    """
    newest = rows[0]
    value_by_call = {row.call_key: redact(decode(row.value), fully=True) for row in sorted(rows)}
    # An ordinary step has a single row, whose call key is empty.
    value = value_by_call[""] if [*value_by_call] == [""] else value_by_call
    return ShownCheckpoint(
        newest.position, newest.step, value, to_datetime(newest.saved_at), run.is_owned(newest.epoch)
    )
