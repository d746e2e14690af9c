"""The checkpoints of a run's unfinished steps in `osp show`."""

from __future__ import annotations

from collections.abc import Sequence

from osprotocol.cli.output import clean, short, to_json, write
from osprotocol.protocol.events import StepRecord

_BRIEF_STEPS = 5
_BRIEF_CHARACTERS = 200


def write_checkpoints(run_id: str, steps: Sequence[StepRecord], *, is_brief: bool) -> None:
    """Print each checkpoint as one line of JSON. If it `is_brief`, only the beginnings of the first few."""
    saving = [step for step in steps if step.checkpoint is not None]
    listed = saving[:_BRIEF_STEPS] if is_brief else saving
    is_cut = False
    for step in listed:
        text = to_json(step.checkpoint)
        if is_brief and len(text) > _BRIEF_CHARACTERS:
            text, is_cut = short(text, _BRIEF_CHARACTERS), True
        write(f"Checkpoint of {clean(step.name)} (key {clean(step.key)}): {text}")
    if len(listed) < len(saving):
        write(f"and more checkpoints; 'osp show {run_id} --all' prints them")
    elif is_cut:
        write(f"'osp show {run_id} --all' prints the whole checkpoint")
