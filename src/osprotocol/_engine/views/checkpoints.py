"""The checkpoints from which the unfinished steps of a run would continue, as people see them."""

from __future__ import annotations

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

MOST_CHECKPOINTS = 100
"""One read checks no more steps, since each check reads what the run has executed since."""


class ShownCheckpoint(NamedTuple):
    """The checkpoint of one step.

    Attributes:
        value: redacted for everybody, like the arguments of a step. For an agent's step, by the key of each tool call.
        is_of_present_claim: the worker that has stored it still holds the run.
    """

    position: str
    step: str
    value: Any
    stored_at: datetime
    is_of_present_claim: bool


def shown_checkpoints(
    reader: Reader,
    run: RunState,
    is_wanted: Callable[[str], bool] = lambda position: True,
    limit: int = MOST_CHECKPOINTS,
) -> list[ShownCheckpoint]:
    """Return the valid checkpoints among those of the `limit` wanted steps that have saved last, newest first."""
    rows_by_position: dict[str, list[CheckpointRow]] = {}
    for row in sorted(stored_checkpoints(reader, run), key=lambda row: (row.saved_at, row.event), reverse=True):
        if is_wanted(row.position):
            rows_by_position.setdefault(row.position, []).append(row)
    newest = [*rows_by_position.values()][:limit]
    if not newest:
        return []
    backup_mark = "find_setting", (restore.MARK,)
    reader.fetch([backup_mark, *{work_query(run.key, row.event, row.position) for rows in newest for row in rows}])
    if reader.rows_for_display(*backup_mark):
        return []  # the first worker of a restored backup deletes them
    shown = []
    for rows in newest:
        with suppress(CorruptDatabaseError):  # the other steps are still shown
            if all(reason_to_start_over(reader, row, run) is None for row in rows):
                shown.append(_shown(rows, run))
    return [checkpoint for checkpoint in shown if checkpoint.value is not None]


def stored_checkpoints(reader: Reader, run: RunState) -> list[CheckpointRow]:
    """Return the rows of the run's chapter. A worker of an earlier release leaves those of finished work behind."""
    if run.status is RunStatus.COMPLETED:
        return []
    try:
        return [row for row in checkpoints_of_run(reader, run.key) if row.event >= run.chapter]
    except CorruptDatabaseError:
        return []


@reads_stored
def _shown(rows: Sequence[CheckpointRow], run: RunState) -> ShownCheckpoint:
    """Join the rows of one step, of which the first is the newest."""
    newest = rows[0]
    value_by_call = {row.call_key: redact(decode(row.value), fully=True) for row in sorted(rows)}
    value = value_by_call[""] if [*value_by_call] == [""] else value_by_call
    return ShownCheckpoint(
        newest.position, newest.step, value, to_datetime(newest.saved_at), run.is_owned(newest.epoch)
    )
