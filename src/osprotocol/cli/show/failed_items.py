"""The failed items of a run's fan-outs and loops in `osp show`."""

from __future__ import annotations

from collections import Counter
from collections.abc import Sequence
from typing import NamedTuple

from osprotocol._text.excerpts import arguments_text, items_in
from osprotocol._text.status import error_line
from osprotocol.cli.output import clean, short, write
from osprotocol.protocol.events import StepRecord
from osprotocol.protocol.failures import reason_of
from osprotocol.protocol.snapshot import RunSnapshot

_BRIEF_ITEMS = 5
_ERROR_CHARACTERS = 120


class _FailedItem(NamedTuple):
    """The line about a failed item, and the id of its reason, by which `osp failures` would group it."""

    line: str
    reason: str


def write_failed_items(run: RunSnapshot, steps: Sequence[StepRecord], *, is_brief: bool) -> None:
    """Print the items that failed, also those whose errors the code has collected. Nothing if there are none."""
    items = _failed_items(run, steps)
    if not items:
        return
    shown = _with_each_reason(items) if is_brief else items
    write(f"Failed items ({len(items):,}):")
    for item in shown:
        write(f"  {item.line}")
    if len(shown) < len(items):
        write(f"  and {len(items) - len(shown):,} more; 'osp show {run.id} --all' lists them")


def _with_each_reason(items: Sequence[_FailedItem]) -> list[_FailedItem]:
    """Return a few items in their order. A frequent error must not crowd out the rare ones."""
    seen: Counter[str] = Counter()
    rank_by_place = {}
    for place, item in enumerate(items):
        seen[item.reason] += 1
        rank_by_place[place] = seen[item.reason]
    chosen = sorted(rank_by_place, key=rank_by_place.__getitem__)[:_BRIEF_ITEMS]
    return [items[place] for place in sorted(chosen)]


def _failed_items(run: RunSnapshot, steps: Sequence[StepRecord]) -> list[_FailedItem]:
    """Return each failed item. Those that the run's error names come first."""
    causes = items_in(run.error.details) if run.error is not None else []
    calls_by_name = Counter(step.name for step in steps)
    failed = [(_item_of(step, is_repeated=calls_by_name[step.name] > 1), step) for step in steps if step.error]
    failed.sort(key=lambda pair: (pair[0] not in causes, _numbers_in(pair[1].key)))
    recorded = {item for item, _ in failed}
    never_started = [_FailedItem(clean(item), "") for item in causes if item not in recorded]  # a rejected input
    return never_started + [_described(run.id, item, step) for item, step in failed if item]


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


def _described(run_id: str, item: str, step: StepRecord) -> _FailedItem:
    assert step.error is not None
    why = error_line(step.error.type, step.error.message) if step.error.type else step.error.message
    reason = reason_of(run_id, step.name, step.error.type, step.error.message)
    return _FailedItem(f"{clean(item)} ({clean(step.name)}: {short(why, _ERROR_CHARACTERS)})", reason.id)
