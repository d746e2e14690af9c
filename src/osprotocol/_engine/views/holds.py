"""Explains why a run cannot begin until a person acts, for the `stuck` text of the run's snapshot.

Two causes are covered:

- `describe_queue_pause`: the run's workflow, or its queue of workers, is paused.
- `describe_held_slots`: the run waits in the queue of a concurrency limit (`RunState.line`), and every slot belongs to
  a *held* run. Such a run is paused or needs an answer, or only waits for held children.

A text that names a run must end with ``'osp show ID'``. `runs_named_in` finds the run by that hint, so that the server
can hide it from viewers who may not see it.
"""

import re

from osprotocol._engine.runs import admission, deadlocks
from osprotocol._engine.views.pauses import find_paused_run
from osprotocol._lifecycle.holds import hold_reason_of
from osprotocol._lifecycle.state import RunState
from osprotocol._store.interface import Reader
from osprotocol._store.queries import ALL_ROWS
from osprotocol._text.status import describe_pause

_NAMED_RUN = re.compile(r"'osp show (\S+)'\Z")
"""Finds the run id in the hint with which the texts of `describe_queue_pause` and `_why_held` end."""
ANONYMOUS_TEXT = "it waits for a run of another workflow, which is paused or needs an answer"
"""The text that replaces one which names a run, for a viewer who may not see that run."""


def describe_queue_pause(reader: Reader, state: RunState) -> str | None:
    """Describe the paused queue or workflow that holds a run or an ancestor; None if there is no such pause.

    `runs_named_in` parses the hint at the end of the text.
    """
    if (paused := find_paused_run(reader, state)) is None:
        return None
    text = describe_pause(paused.pause.kind, paused.pause.name)
    return text if paused.run is state else f"{text}. It holds a parent: 'osp show {paused.run.id}'"


def describe_held_slots(reader: Reader, state: RunState) -> str | None:
    """Explain why no slot will become free for a queued run until a person acts; None if a slot may become free."""
    # How many runs the limit allows at a time; None if it only limits the rate.
    slot_count = admission.Quotas(reader.rows_for_display).of(state).runs
    # A run in a side queue uses the slot of an ancestor, and waits only for the rate limit.
    if slot_count is None or str(state.line).endswith(admission.SIDE_QUEUE_SUFFIX):
        return None
    if _why_all_held(reader, _holder_keys(reader, state, limit=1)) is None:
        return None  # usually the first holder is not held, so the others need not be read
    holder_keys = _holder_keys(reader, state, limit=ALL_ROWS)
    # A slot is free already.
    if len(holder_keys) < slot_count:
        return None
    reason = _why_all_held(reader, holder_keys)
    return None if reason is None else f"no slot of its limit comes free, because {reason}"


def _holder_keys(reader: Reader, queued: RunState, limit: int) -> list[int]:
    """Return the keys of up to `limit` runs that have the slots for which a run is queued. SQL calls slots places."""
    return [key for key, _run_id in reader.rows_for_display("places", (queued.line, limit))]


def _why_all_held(reader: Reader, keys: list[int]) -> str | None:
    """Return why the first of the runs with these keys is held; None unless every one of them is held."""
    first_reason = None
    for run in map(reader.load, keys):
        if run is None or (reason := _why_held(reader, run)) is None:
            return None
        first_reason = first_reason or reason
    return first_reason


def _why_held(reader: Reader, run: RunState) -> str | None:
    """Explain why a run cannot end until a person acts on it or on its descendants; None if it may end by itself.

    `runs_named_in` parses the hint at the end of each text.
    """
    if hold_reason_of(run) == "pause":
        return f"run {run.id} is paused; see 'osp show {run.id}'"
    # The reason "request" is an open request that holds the whole run, such as an approval from outside its code.
    needs_attention = any(request.kind == "attention" for request in run.requests)
    if needs_attention or hold_reason_of(run) == "request":
        verb_phrase = "is cancelling, and its cleanup needs" if run.cancel == "cancelling" else "needs"
        return f"run {run.id} {verb_phrase} {'attention' if needs_attention else 'an answer'}; see 'osp show {run.id}'"
    if (paused := find_paused_run(reader, run)) is not None:
        return f"{describe_pause(paused.pause.kind, paused.pause.name)}, or see 'osp show {paused.run.id}'"
    has_children = run.children_moving or run.children_waiting
    has_own_work = run.wake or run.wake_at or run.cancel != "none"  # an event to process, a sleep, or a cancel
    if has_children and not has_own_work:
        # The run only waits for its children, so it is held if they all are.
        return _why_all_held(reader, [key for (key,) in reader.rows_for_display("awaited_children", (run.key,))])
    return None


def runs_named_in(stuck: str) -> tuple[list[str], str]:
    """Return the ids of the runs that a `stuck` text names, and a replacement text that names no run.

    `server/auth/scope.py` shows the replacement to a viewer who may not see one of those runs. The ids are parsed from
    the texts of `describe_queue_pause`, `_why_held` and `deadlocks.describe_cycle`. A run that any other text names is
    not found, and so not hidden.
    """
    if run_ids := _NAMED_RUN.findall(stuck):
        return run_ids, ANONYMOUS_TEXT
    return deadlocks.runs_named_in(stuck), deadlocks.DESCRIPTION_WITHOUT_RUN_IDS
