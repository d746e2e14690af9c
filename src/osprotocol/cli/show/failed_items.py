"""The section of `osp show` that lists which items of a run's fan-outs and loops have failed.

An *item* is one element that a fan-out such as `ctx.map`, or a plain loop, processes. It is identified by a short
label. A fan-out stores that label in the details of the error, and for a loop it is built from the step's arguments.
`show/run.py` calls `write_failed_items`.
"""

from collections import Counter
from collections.abc import Sequence
from typing import NamedTuple

from osprotocol._text.excerpts import arguments_text, items_in
from osprotocol._text.status import error_line
from osprotocol.cli.output import clean, short, write
from osprotocol.protocol.events import StepRecord
from osprotocol.protocol.failures import reason_of
from osprotocol.protocol.snapshot import RunSnapshot

_MAX_BRIEF_ITEMS = 5
_MAX_ERROR_CHARACTERS = 120


class _FailedItem(NamedTuple):
    """One entry of the list.

    Attributes:
        line: the text to print.
        reason: the id under which `osp failures` groups similar errors; empty if no step failed for the item.
    """

    line: str
    reason: str


def write_failed_items(run: RunSnapshot, steps: Sequence[StepRecord], *, is_brief: bool) -> None:
    """Print the failed items, if any, including those whose errors the code has collected instead of raising."""
    items = _failed_items(run, steps)
    if not items:
        return
    shown = _sample_across_reasons(items) if is_brief else items
    write(f"Failed items ({len(items):,}):")
    for item in shown:
        write(f"  {item.line}")
    if len(shown) < len(items):
        write(f"  and {len(items) - len(shown):,} more; 'osp show {run.id} --all' lists them")


def _sample_across_reasons(items: Sequence[_FailedItem]) -> list[_FailedItem]:
    """Return a sample of the items in their original order, so that a frequent error does not crowd out rare errors.

    The first item of each reason is chosen first, then the second of each reason, and so on.
    """
    count_by_reason: Counter[str] = Counter()
    rank_by_index = {}
    for index, item in enumerate(items):
        count_by_reason[item.reason] += 1
        rank_by_index[index] = count_by_reason[item.reason]
    chosen_indexes = sorted(rank_by_index, key=rank_by_index.__getitem__)[:_MAX_BRIEF_ITEMS]
    return [items[index] for index in sorted(chosen_indexes)]


def _failed_items(run: RunSnapshot, steps: Sequence[StepRecord]) -> list[_FailedItem]:
    """Return all failed items in the order of their steps, but with those that the run's error names first."""
    labels_in_run_error = items_in(run.error.details) if run.error is not None else []
    calls_by_name = Counter(step.name for step in steps)
    labeled_steps = [
        (_item_label(step, is_repeated=calls_by_name[step.name] > 1), step) for step in steps if step.error
    ]
    # Each pair is (label, step).
    labeled_steps.sort(key=lambda pair: (pair[0] not in labels_in_run_error, _position_sort_key(pair[1].key)))
    step_labels = {label for label, _ in labeled_steps}
    # An item whose input was rejected appears in the run's error, but has no step.
    never_started = [_FailedItem(clean(label), "") for label in labels_in_run_error if label not in step_labels]
    return never_started + [_to_failed_item(run.id, label, step) for label, step in labeled_steps if label]


def _item_label(step: StepRecord, *, is_repeated: bool) -> str:
    """Return the label of a failed step's item, or "" if the step is not one of several.

    `is_repeated` says whether the run has other steps with the same name, which is taken as a sign of a loop.
    """
    if step.error is not None and (items := items_in(step.error.details)):
        return items[0]
    # A plain loop stores no label.
    if not (is_repeated and step.arguments):
        return ""
    return f"step {step.key}: {arguments_text(step.arguments)}"


def _position_sort_key(key: str) -> list[int]:
    """Return a step's position as a sort key, so that ``3.10`` comes after ``3.2``."""
    return [int(number) for number in key.split(".") if number.isdigit()]


def _to_failed_item(run_id: str, label: str, step: StepRecord) -> _FailedItem:
    assert step.error is not None
    error_text = error_line(step.error.type, step.error.message) if step.error.type else step.error.message
    reason = reason_of(run_id, step.name, step.error.type, step.error.message)
    return _FailedItem(f"{clean(label)} ({clean(step.name)}: {short(error_text, _MAX_ERROR_CHARACTERS)})", reason.id)
