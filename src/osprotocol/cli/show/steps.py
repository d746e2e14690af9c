"""The table of a run's steps in `osp show`, and its summary for a terminal."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import NamedTuple

from osprotocol._terminal.display import progress_text
from osprotocol._text.outlines import UNFINISHED, Outline
from osprotocol.cli.output import duration, short, so_far, to_json, write, write_table
from osprotocol.protocol.events import StepRecord

_COLUMNS = ("KEY", "KIND", "NAME", "STATUS", "ATTEMPTS", "TOOK", "RESULT")
_BRIEF_ROWS = 15
"""A run with more steps is summed up, to at most this many rows."""
_ALIKE_ROWS = 3
"""How many steps with the same name and status keep their own rows in a summary."""
_KEPT_ROWS_BY_STATUS = {"completed": 0, "failed": 1}
"""Of more such steps, even fewer do if they have ended. The failed items have a list of their own."""


class _Row(NamedTuple):
    """A row of the table: one step, or the sum of several with the same kind, name and status."""

    steps: Sequence[StepRecord]
    status: str


def write_steps(
    run_id: str, steps: Sequence[StepRecord], outline_by_key: Mapping[str, Outline], *, is_brief: bool
) -> list[StepRecord]:
    """Print the table of steps, and return those that have a row of their own."""
    if not steps:
        return []
    rows = [_Row([step], status_of(step, outline_by_key.get(step.key))) for step in steps]
    if is_brief and len(rows) > _BRIEF_ROWS:
        rows = _most_urgent(_summed_up(rows))
    write("Steps:")
    write_table(_COLUMNS, [_cells(row, outline_by_key) for row in rows], "")
    if len(rows) < len(steps):
        omitted = len(steps) - sum(len(row.steps) for row in rows)
        note = f"{omitted:,} are left out; " if omitted else ""
        write(f"{note}'osp show {run_id} --all' lists all {len(steps):,} steps")
    return [row.steps[0] for row in rows if len(row.steps) == 1]


def status_of(step: StepRecord, run: Outline | None) -> str:
    """Return the status of a step, or what the run that it started is doing."""
    if run is not None:
        return run.activity
    if step.kind == "undo" and not step.attempts:
        return "skipped"
    return UNFINISHED if step.kind == "child" and step.status == "running" else step.status


def _summed_up(rows: Sequence[_Row]) -> list[_Row]:
    """Merge the rows of many similar steps. Unless they have completed, the first ones keep their rows."""
    rows_by_likeness: dict[tuple[str, str, str], list[_Row]] = {}
    for row in rows:
        [step] = row.steps
        rows_by_likeness.setdefault((step.kind, step.name, row.status), []).append(row)
    summed: list[_Row] = []
    for (_, _, status), alike in rows_by_likeness.items():
        if len(alike) <= _ALIKE_ROWS:
            summed += alike
            continue
        kept = _KEPT_ROWS_BY_STATUS.get(status, _ALIKE_ROWS)
        summed += [*alike[:kept], _Row([row.steps[0] for row in alike[kept:]], status)]
    place_by_id = {id(row.steps[0]): place for place, row in enumerate(rows)}
    return sorted(summed, key=lambda row: place_by_id[id(row.steps[0])])


def _most_urgent(rows: Sequence[_Row]) -> list[_Row]:
    """Return the rows that fit, in their order. Completed steps give way first, and among them the earliest."""

    def rank(place: int) -> tuple[bool, int, int]:
        return rows[place].status != "completed", len(rows[place].steps), place

    kept = sorted(range(len(rows)), key=rank)[-_BRIEF_ROWS:]
    return [rows[place] for place in sorted(kept)]


def _cells(row: _Row, outline_by_key: Mapping[str, Outline]) -> tuple[object, ...]:
    step = row.steps[0]
    if len(row.steps) > 1:
        return f"{step.key} …", step.kind, step.name, f"{len(row.steps):,} {row.status}", "", _took(row.steps), ""
    run = outline_by_key.get(step.key)
    title = step.title if run is None else run.title
    name = f"{step.name}: {title}" if title else step.name
    return step.key, step.kind, name, row.status, step.attempts, _took(row.steps), short(_outcome_text(step))


def _took(steps: Sequence[StepRecord]) -> str:
    """Return the time from the first start to the last end, or until now while a step is running."""
    starts = [step.started_at for step in steps if step.started_at is not None]
    ends = [step.ended_at for step in steps if step.ended_at is not None]
    if starts and any(step.status == "running" for step in steps):
        return duration(so_far(min(starts)))
    return duration(max(ends) - min(starts)) if starts and ends else ""


def _outcome_text(step: StepRecord) -> str:
    if step.progress is not None:
        return progress_text(step.progress).strip()
    if step.error is not None:
        return f"{step.error.type}: {step.error.message}"
    if step.result is None:
        return ""
    return step.result if isinstance(step.result, str) else to_json(step.result)
