"""Decides whether the work behind a stored checkpoint may have been undone, so that its step has to start over.

Whatever the same line of code has executed since may have done that, such as a `finally` step that drops the table.
Branches that run beside the step do not count. For a child run, the code of its parents does.

The journals tell, so it does not matter which process, or which release, has executed or retried the run.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from itertools import dropwhile
from typing import NamedTuple

from osprotocol._foundation.clock import to_iso
from osprotocol._lifecycle.completion import CLEANUP_INTERRUPTED
from osprotocol._lifecycle.positions import HOSTED, behind, group_of, host_of, is_beside
from osprotocol._lifecycle.saga_records import ROLLING_BACK
from osprotocol._lifecycle.state import Event, RunState
from osprotocol._runtime.stored.events import CANCEL, COMPLETIONS, LATE, SETTING_ASIDE
from osprotocol._store.checkpoints import CheckpointRow
from osprotocol._store.reader import Need, Reader, last_successor
from osprotocol._store.rows import event_of_row
from osprotocol._values.json import decode, reads_stored
from osprotocol.protocol.events import STEPS_RUNNING

_UNKNOWN = "it is not known what has run since"


class _Call(NamedTuple):
    """A step or child run in a journal. `at` is when it began; for the one with the checkpoint, when that was saved."""

    position: str
    name: str
    at: str


@reads_stored
def reason_to_start_over(reader: Reader, checkpoint: CheckpointRow, run: RunState) -> str | None:
    """Return why a run must not continue from a checkpoint; None if it may.

    The run has saved it, or is a retry of the one that has.
    """
    saver = run if checkpoint.run == run.key else reader.load(checkpoint.run)
    if saver is None:
        return _UNKNOWN
    step = _Call(checkpoint.position, checkpoint.step, to_iso(checkpoint.saved_at))
    events = _work_since(reader, saver, checkpoint.event, step.position)
    if host_of(step.position) and not (saver.is_final or any(_ends(event, step) for event in events)):
        return None  # the hosted code still waits for the step, so all that it has called runs beside it
    return _reason_between(reader, saver, run, step, events)


def _ends(event: Event, step: _Call) -> bool:
    """Return whether the code may have stopped waiting for a step at an event."""
    return _is_outcome_of(event, step) or event.type in (CANCEL, ROLLING_BACK, *SETTING_ASIDE)


def _reason_between(reader: Reader, first: RunState, last: RunState, call: _Call, events: list[Event]) -> str | None:
    """Search the later `events` of the `first` run, its retries up to the `last`, and the code that awaited them."""
    retries = _retries_between(reader, first, last)
    if retries is None:
        return _UNKNOWN
    reason = _reason_in(events, call)
    for retry in retries:
        if reason is not None:
            return reason
        work = _work_since(reader, retry, 0, call.position)
        own_events = dropwhile(lambda event: event.type != "run.claimed", work)  # the others are copies
        reason = _reason_in(list(own_events), call)
    if reason is None and first.is_final:  # until then, its parent waits for it
        return _reason_in_parents(reader, first, last, call.at)
    return reason


def _reason_in_parents(reader: Reader, first: RunState, last: RunState, saved_at: str) -> str | None:
    child: RunState | None = first
    while child is not None and child.parent is None:
        child = _source_of(reader, child)  # a retry by hand has no parent, but that of its source may continue it
    if child is None or child.parent is None:
        return None
    parent = reader.load(child.parent)
    if parent is None:
        return _UNKNOWN
    work = _work_since(reader, parent, 0, child.position or "")
    events = list(dropwhile(lambda event: not _starts(event, child), work))
    newest = last_successor(reader.find, parent.id) if last.parent is None else reader.load(last.parent)
    if not events or newest is None:
        return _UNKNOWN
    started = events[0]
    return _reason_between(reader, parent, newest, _Call(started.position or "", started.name or "", saved_at), events)


def _starts(event: Event, child: RunState) -> bool:
    is_at_position = event.type == "child.started" and event.position == child.position
    return is_at_position and decode(event.value)["runId"] == child.id


def _retries_between(reader: Reader, first: RunState, last: RunState) -> list[RunState] | None:
    """Return the runs after the first up to the last, oldest first; None if the last does not descend from it."""
    retries: list[RunState] = []
    run: RunState | None = last
    while run is not None and run.key != first.key:
        retries.append(run)
        run = _source_of(reader, run)
    return None if run is None else retries[::-1]


def _source_of(reader: Reader, run: RunState) -> RunState | None:
    source = None if run.origin is None else reader.find(decode(run.origin)["runId"])
    # A later start with the same idempotency key takes the id of a deleted run.
    return source if source is not None and source.key < run.key else None


def _work_since(reader: Reader, run: RunState, event: int, position: str) -> list[Event]:
    return list(map(event_of_row, reader.rows(*work_query(run.key, event, position))))


def work_query(run: int, event: int, position: str) -> Need:
    """Return the query for the later events of a run that may concern the call at a position."""
    # Each failed item of a large map would read the records of all others. The highest branch is in the widest group.
    numbers = position.split(".")
    places = [place for place in range(1, len(numbers), 2) if int(numbers[place]) < HOSTED]
    place = max(places, key=lambda place: int(numbers[place]), default=None)
    patterns = ("", "") if place is None else (".".join([*numbers[:end], "%"]) for end in (place, place + 1))
    return "work_since", (run, event, *patterns)


# ------------------------------------------------------------- within one journal


def _reason_in(events: Sequence[Event], call: _Call) -> str | None:
    for event in events:
        for other in _executed_by(event, call):
            if _follows(other, call):
                return f"{other.name} has run after it in the same code, and may have undone its work"
        if event.type == ROLLING_BACK and call.position.startswith(f"{group_of(event.position or '')}."):
            return "its saga has rolled back since"
        if (event.type, event.position) == ("step.completed", call.position):
            return "it has completed since"  # on a worker of an earlier release, which deletes no checkpoint
    if _may_hide_cleanup(events, call):
        return "the code that followed was cut off, and may have undone its work"
    return None


def _may_hide_cleanup(events: Iterable[Event], call: _Call) -> bool:
    """Return whether the code after a call was cut off. Its steps have no record in their first moments."""
    has_outcome = has_cancel = is_graceful = False
    for event in events:
        if event.type in SETTING_ASIDE:
            has_outcome = False  # the next attempt makes the call again
        has_outcome = has_outcome or _is_outcome_of(event, call)
        has_cancel = has_cancel or event.type == CANCEL
        is_graceful = is_graceful or has_cancel or event.type == "run.cancelling"
        if event.type == "run.recovered" and (has_outcome or has_cancel):
            return True
        if event.type == "run.cancelled":
            end = decode(event.value)
            was_forced_at_once = has_outcome and not is_graceful
            return was_forced_at_once or "error" in end or CLEANUP_INTERRUPTED in end
    return False


def _is_outcome_of(event: Event, call: _Call) -> bool:
    return event.type in COMPLETIONS and event.position == call.position


def _executed_by(event: Event, call: _Call) -> Iterator[_Call]:
    """Yield the steps and child runs of which an event says that they were executed."""
    is_reused = event.type in COMPLETIONS and event.started_at is None
    began_at = to_iso(event.started_at or event.at)
    if event.type == STEPS_RUNNING:
        yield from (_Call(step["key"], step["name"], step["startedAt"]) for step in decode(event.value)["steps"])
    elif event.type == LATE:
        # An earlier step that has timed out may end at any time.
        late = behind([decode(event.value)["key"]], [call.position])
        yield from (_Call(position, event.name or "", began_at) for position in late)
    elif (event.type.startswith("step.") or event.type == "child.started") and not is_reused:
        yield _Call(event.position or "", event.name or "", began_at)


def _follows(other: _Call, call: _Call) -> bool:
    """Return whether a call that was recorded after the checkpoint belongs to the same line of code."""
    is_same = (other.position, other.name) == (call.position, call.name)
    if is_same or is_beside(other.position, call.position):
        return False
    host = host_of(call.position)
    has_no_order = bool(host) and host == host_of(other.position)
    return other.at >= call.at if has_no_order else True
