"""What the journals of earlier releases leave unsaid, and a replay or a retry has to infer."""

from __future__ import annotations

from osprotocol._lifecycle.formats import FIRST_FORMAT
from osprotocol._lifecycle.positions import after, groups_around, host_of, parts
from osprotocol._lifecycle.state import Event, RunState
from osprotocol._runtime.replay.history import History
from osprotocol._runtime.replay.records import Recorded
from osprotocol._runtime.stored.markers import WHOLE_RUN, CountedGeneratedValues
from osprotocol._values.json import decode


def counts_generated_values(history: History, state: RunState) -> bool:
    """Return False if a release up to 0.2.0 may have drawn for this chapter, or for the one that it continues."""
    if history.markers.has(WHOLE_RUN, CountedGeneratedValues()):
        return True
    has_old_source = state.is_copied and not decode(state.origin).get("countsDraws")
    return not (history.has_old_claim or has_old_source)


def has_room_for_generated_values(history: History) -> bool:
    """Return whether code may have drawn after the failure. Each draw leaves a gap between the recorded positions."""
    records = (*history.reusable, *history.undone, *history.displaced.values())
    positions = {record.position for record in records if record.kind != "value"}
    failure = min(positions, key=parts, default="")
    if failure not in history.displaced or any(record.position == failure for record in history.reusable):
        return True  # what failed was no step, so its position is not known
    taken = {at for position in positions for at in (position, *groups_around(position))}
    unexplained = taken - {failure, *groups_around(failure), *map(after, taken)}
    return any(map(host_of, positions)) or any(not at.endswith(".1") for at in unexplained)


def is_answer_passed(history: History, request: Recorded) -> bool:
    """Return whether hosted code, under a release up to 0.2.0, skipped an answer and began another wait."""
    closed = history.answered.get(request.position)
    if closed is None or request.format > FIRST_FORMAT or not host_of(request.position):
        return False
    waits = (
        record.begun for record in history.recorded.values() if record.format == FIRST_FORMAT and record.kind != "step"
    )
    return any(begun is not None and begun.number > closed.number for begun in waits)


def old_hosts(history: History) -> dict[str, bool]:
    """Return, for each outermost `ctx.host` that has steps, whether a release up to 62416b8 recorded one of them."""
    found: dict[str, bool] = {}
    for record in (*history.recorded.values(), *history.reusable, *history.undone):
        host = host_of(record.position)
        if host and record.kind == "step":
            found[host] = found.get(host, False) or record.has_old_digest
    return found


def without_cancelled_children(events: list[Event]) -> list[Event]:
    """Return the events without the child cancellations that followed this run's cancel, which releases recorded."""
    cancelled = next((event.number for event in events if event.type == "run.cancelling"), None)
    if cancelled is None:
        return events
    return [
        event
        for event in events
        if event.number < cancelled or event.type != "child.completed" or decode(event.value)["status"] != "cancelled"
    ]
