"""The failed items of a run's fan-outs and loops in `osp show`."""

from __future__ import annotations

from collections import Counter
from collections.abc import Sequence

from osprotocol._text.excerpts import arguments_text, items_in
from osprotocol._text.status import error_line
from osprotocol.cli.output import clean, short, write
from osprotocol.protocol.events import StepRecord
from osprotocol.protocol.snapshot import RunSnapshot

_BRIEF_ITEMS = 5
_ERROR_CHARACTERS = 120


def write_failed_items(run: RunSnapshot, steps: Sequence[StepRecord], *, is_brief: bool) -> None:
    """Print the items that failed, also those whose errors the code has collected. Nothing if there are none."""
    lines = _lines(run, steps)
    if not lines:
        return
    shown = lines[:_BRIEF_ITEMS] if is_brief else lines
    write(f"Failed items ({len(lines):,}):")
    for line in shown:
        write(f"  {line}")
    if len(shown) < len(lines):
        write(f"  and {len(lines) - len(shown):,} more; 'osp show {run.id} --all' lists them")


def _lines(run: RunSnapshot, steps: Sequence[StepRecord]) -> list[str]:
    """Return a line for each failed item. Those that the run's error names come first."""
    causes = items_in(run.error.details) if run.error is not None else []
    calls_by_name = Counter(step.name for step in steps)
    failed = [(_item_of(step, is_repeated=calls_by_name[step.name] > 1), step) for step in steps if step.error]
    failed.sort(key=lambda pair: (pair[0] not in causes, _numbers_in(pair[1].key)))
    recorded = {item for item, _ in failed}
    never_started = [clean(item) for item in causes if item not in recorded]  # the child's input was rejected
    return never_started + [_line(item, step) for item, step in failed if item]


def _item_of(step: StepRecord, *, is_repeated: bool) -> str:
    """Return the text that names the item of a failed step; empty if the step is not one of several."""
    if step.error is not None and (items := items_in(step.error.details)):
        return items[0]
    # A loop has no index, and neither has a fan-out that a release up to 0.5.0 recorded.
    if not (is_repeated and step.arguments):
        return ""
    return f"step {step.key}: {arguments_text(step.arguments)}"


def _numbers_in(key: str) -> list[int]:
    return [int(number) for number in key.split(".") if number.isdigit()]


def _line(item: str, step: StepRecord) -> str:
    assert step.error is not None
    why = error_line(step.error.type, step.error.message) if step.error.type else step.error.message
    return f"{clean(item)} ({clean(step.name)}: {short(why, _ERROR_CHARACTERS)})"
