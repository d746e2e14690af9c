"""Says why a run waits for a pause of a queue or workflow, or for slots that only held runs have."""

from __future__ import annotations

import re

from osprotocol._engine.runs import admission, deadlocks
from osprotocol._engine.views.pauses import pause_of
from osprotocol._lifecycle.holds import hold_on
from osprotocol._lifecycle.state import RunState
from osprotocol._store.interface import Reader
from osprotocol._store.queries import ALL_ROWS
from osprotocol._text.status import describe_pause

_NAMED_RUN = re.compile(r"'osp show (\S+)'\Z")
WITHOUT_NAME = "it waits for a run of another workflow, which is paused or needs an answer"
"""Replaces a text that names a run, for a person who may not see that run."""


def describe_queue_pause(reader: Reader, state: RunState) -> str | None:
    """Return which paused queue or workflow holds a run, if one does."""
    if (paused := pause_of(reader, state)) is None:
        return None
    text = describe_pause(paused.pause.kind, paused.pause.name)
    return text if paused.run is state else f"{text}. It holds a parent: 'osp show {paused.run.id}'"


def describe_held_slots(reader: Reader, state: RunState) -> str | None:
    """Return why no slot comes free for a queued run by itself; None if one may."""
    slots = admission.Quotas(reader.rows_for_display).of(state).runs
    if slots is None or str(state.line).endswith(admission.SIDE):
        return None
    if _why_all_wait(reader, [key for key, _ in reader.rows_for_display("places", (state.line, 1))]) is None:
        return None  # the usual answer, from one run
    holders = [key for key, _ in reader.rows_for_display("places", (state.line, ALL_ROWS))]
    why = _why_all_wait(reader, holders) if len(holders) >= slots else None
    return why and f"no slot of its limit comes free, because {why}"


def _why_all_wait(reader: Reader, keys: list[int]) -> str | None:
    """Return why the first of some runs is held, or the children that it waits for; None unless all are."""
    first = None
    for run in map(reader.load, keys):
        if run is None or (why := _why_held(reader, run)) is None:
            return None
        first = first or why
    return first


def _why_held(reader: Reader, run: RunState) -> str | None:
    if hold_on(run) == "pause":
        return f"run {run.id} is paused; see 'osp show {run.id}'"
    needs_attention = any(one.kind == "attention" for one in run.requests)
    if needs_attention or hold_on(run) == "request":
        what = "is cancelling, and its cleanup needs" if run.cancel == "cancelling" else "needs"
        return f"run {run.id} {what} {'attention' if needs_attention else 'an answer'}; see 'osp show {run.id}'"
    if (paused := pause_of(reader, run)) is not None:
        return f"{describe_pause(paused.pause.kind, paused.pause.name)}, or see 'osp show {paused.run.id}'"
    if (run.children_moving or run.children_waiting) and not (run.wake or run.wake_at or run.cancel != "none"):
        return _why_all_wait(reader, [key for (key,) in reader.rows_for_display("awaited_children", (run.key,))])
    return None


def runs_named_in(stuck: str) -> tuple[list[str], str]:
    """Return the ids of the other runs in a `stuck` text, and a text that does without them."""
    if named := _NAMED_RUN.findall(stuck):
        return named, WITHOUT_NAME
    return deadlocks.runs_named_in(stuck), deadlocks.WITHOUT_NAMES
