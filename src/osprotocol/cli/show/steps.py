"""The table of a run's steps in `osp show`.

A run can have thousands of steps, so the brief form reduces the table in two stages. `_merge_similar_rows` merges
*similar* steps, which have the same kind, name and status, into one row. `_most_important_rows` then drops the rows
that still do not fit.

`outline_by_key` maps the position of a step that started another run to a summary of that run. The step's row then
shows that run's title and activity.
"""

from collections.abc import Mapping, Sequence
from typing import NamedTuple

from osprotocol._terminal.display import progress_text
from osprotocol._text.outlines import UNFINISHED, Outline
from osprotocol.cli.output import duration, short, so_far, to_json, write, write_table
from osprotocol.protocol.events import StepRecord

_COLUMNS = ("KEY", "KIND", "NAME", "STATUS", "ATTEMPTS", "TOOK", "RESULT")
_MAX_BRIEF_ROWS = 15
"""The most rows that the brief form shows."""
_MAX_SIMILAR_ROWS = 3
"""Up to this many similar steps are not merged. In a larger group, this many keep their own rows by default."""
_KEPT_ROWS_BY_STATUS = {"completed": 0, "failed": 1}
"""Smaller numbers of rows to keep for groups that have ended. `failed_items.py` lists the failures separately."""


class _Row(NamedTuple):
    """A row of the table, for one step or for several similar steps."""

    steps: Sequence[StepRecord]
    status: str


def write_steps(
    run_id: str, steps: Sequence[StepRecord], outline_by_key: Mapping[str, Outline], *, is_brief: bool
) -> list[StepRecord]:
    """Print the table of steps, and return the steps that have a row of their own."""
    if not steps:
        return []
    rows = [_Row([step], status_of(step, outline_by_key.get(step.key))) for step in steps]
    if is_brief and len(rows) > _MAX_BRIEF_ROWS:
        rows = _most_important_rows(_merge_similar_rows(rows))
    write("Steps:")
    write_table(_COLUMNS, [_cells(row, outline_by_key) for row in rows], "")
    if len(rows) < len(steps):
        omitted = len(steps) - sum(len(row.steps) for row in rows)
        note = f"{omitted:,} are left out; " if omitted else ""
        write(f"{note}'osp show {run_id} --all' lists all {len(steps):,} steps")
    return [row.steps[0] for row in rows if len(row.steps) == 1]


def status_of(step: StepRecord, run: Outline | None) -> str:
    """Return the status to show for a step. If the step started a run, `run` is its outline and supplies the status."""
    if run is not None:
        return run.activity
    if step.kind == "undo" and not step.attempts:
        return "skipped"
    # Without an outline, it is unknown whether the child run is executing or waiting.
    return UNFINISHED if step.kind == "child" and step.status == "running" else step.status


def _merge_similar_rows(rows: Sequence[_Row]) -> list[_Row]:
    """Merge each large group of similar steps into one row. The first few keep their rows unless they completed."""
    rows_by_group: dict[tuple[str, str, str], list[_Row]] = {}
    for row in rows:
        [step] = row.steps
        rows_by_group.setdefault((step.kind, step.name, row.status), []).append(row)
    merged_rows: list[_Row] = []
    for (_, _, status), similar_rows in rows_by_group.items():
        if len(similar_rows) <= _MAX_SIMILAR_ROWS:
            merged_rows += similar_rows
            continue
        unmerged_count = _KEPT_ROWS_BY_STATUS.get(status, _MAX_SIMILAR_ROWS)
        merged_rows += [
            *similar_rows[:unmerged_count],
            _Row([row.steps[0] for row in similar_rows[unmerged_count:]], status),
        ]
    index_by_step_id = {id(row.steps[0]): index for index, row in enumerate(rows)}
    return sorted(merged_rows, key=lambda row: index_by_step_id[id(row.steps[0])])


def _most_important_rows(rows: Sequence[_Row]) -> list[_Row]:
    """Return the `_MAX_BRIEF_ROWS` most important rows, in their original order.

    Completed rows are dropped first. Among equals, rows with fewer steps go first, and then earlier rows.
    """

    def rank(index: int) -> tuple[bool, int, int]:
        return rows[index].status != "completed", len(rows[index].steps), index

    kept_indexes = sorted(range(len(rows)), key=rank)[-_MAX_BRIEF_ROWS:]
    return [rows[index] for index in sorted(kept_indexes)]


def _cells(row: _Row, outline_by_key: Mapping[str, Outline]) -> tuple[object, ...]:
    """Return the cells of a row, in the order of `_COLUMNS`."""
    step = row.steps[0]
    if len(row.steps) > 1:
        return (
            f"{step.key} …",
            step.kind,
            step.name,
            f"{len(row.steps):,} {row.status}",
            "",
            _duration_text(row.steps),
            "",
        )
    run = outline_by_key.get(step.key)
    title = step.title if run is None else run.title
    name = f"{step.name}: {title}" if title else step.name
    return step.key, step.kind, name, row.status, step.attempts, _duration_text(row.steps), short(_outcome_text(step))


def _duration_text(steps: Sequence[StepRecord]) -> str:
    """Return the time from the first start to the last end, or until now while a step is running."""
    starts = [step.started_at for step in steps if step.started_at is not None]
    ends = [step.ended_at for step in steps if step.ended_at is not None]
    if starts and any(step.status == "running" for step in steps):
        return duration(so_far(min(starts)))
    return duration(max(ends) - min(starts)) if starts and ends else ""


def _outcome_text(step: StepRecord) -> str:
    """Return the text for the column RESULT: the step's progress, error or result."""
    if step.progress is not None:
        return progress_text(step.progress).strip()
    if step.error is not None:
        return f"{step.error.type}: {step.error.message}"
    if step.result is None:
        return ""
    return step.result if isinstance(step.result, str) else to_json(step.result)
