"""The section of `osp show` with the checkpoints of a run's unfinished steps.

A checkpoint is a value that a step saves while it runs, so that its next try can continue from there.
"""

from collections.abc import Sequence

from osprotocol.cli.output import clean, short, to_json, write
from osprotocol.protocol.events import StepRecord

_MAX_BRIEF_STEPS = 5
_MAX_BRIEF_CHARACTERS = 200


def write_checkpoints(run_id: str, steps: Sequence[StepRecord], *, is_brief: bool) -> None:
    """Print each checkpoint as one line of JSON. With `is_brief`, print only the first few, and truncate long ones."""
    with_checkpoint = [step for step in steps if step.checkpoint is not None]
    listed = with_checkpoint[:_MAX_BRIEF_STEPS] if is_brief else with_checkpoint
    is_truncated = False
    for step in listed:
        text = to_json(step.checkpoint)
        if is_brief and len(text) > _MAX_BRIEF_CHARACTERS:
            text, is_truncated = short(text, _MAX_BRIEF_CHARACTERS), True
        write(f"Checkpoint of {clean(step.name)} (key {clean(step.key)}): {text}")
    if len(listed) < len(with_checkpoint):
        write(f"and more checkpoints; 'osp show {run_id} --all' prints them")
    elif is_truncated:
        write(f"'osp show {run_id} --all' prints the whole checkpoint")
