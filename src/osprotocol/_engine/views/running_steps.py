"""Finds the steps that a run is executing, from its newest events. Workers list only steps that take a while."""

from typing import Final

from osprotocol._store.interface import Reader
from osprotocol._values.json import decode_or
from osprotocol.protocol.events import STEPS_OVER, STEPS_RUNNING

_TIMEOUT_KEYS: Final = frozenset(("timeoutMs", "idleTimeoutMs"))
"""The keys that a step's entry in a `STEPS_RUNNING` event has if the step has a timeout."""
MAX_SEARCHED_EVENTS: Final = 100
"""How many of a run's newest events are searched for its running steps."""
UNKNOWN_STEP: Final = ""
"""The name of a running step that those events do not reach."""


def read_running_steps(reader: Reader, run_key: int, *, after: str | None = None) -> dict[str, bool]:
    """Return the names of a run's running steps, each with whether the step has a timeout.

    The events are read newest first, so a step's end is seen before the `STEPS_RUNNING` event that lists the step. The
    search stops at an event after which no earlier step can be running. If `MAX_SEARCHED_EVENTS` events are not enough
    to know, the result is only `UNKNOWN_STEP`. With `after`, it also stops at the newest event of that type.
    """
    events = reader.rows_for_display("last_events", (run_key, MAX_SEARCHED_EVENTS))
    ended_positions: set[str] = set()
    has_timeout_by_step: dict[str, bool] = {}
    for event_type, position, value in events:
        if event_type in STEPS_OVER or event_type == after:
            return has_timeout_by_step
        if event_type == STEPS_RUNNING:
            steps = decode_or(value, dict, {}).get("steps", ())
            has_timeout_by_step |= {
                step["name"]: not _TIMEOUT_KEYS.isdisjoint(step) for step in steps if step["key"] not in ended_positions
            }
        # A step records its spending while it still runs. Any other event at its position means that it has ended.
        elif event_type != "step.spent":
            ended_positions.add(position)
    may_have_older_events = len(events) >= MAX_SEARCHED_EVENTS
    if may_have_older_events and not has_timeout_by_step:
        return {UNKNOWN_STEP: False}
    return has_timeout_by_step
