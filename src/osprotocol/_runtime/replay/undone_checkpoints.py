"""Decides whether a step may continue from its stored checkpoint, or has to start over.

A checkpoint describes partial work, and later code may have undone that work, as a ``finally`` step that drops a table
does. The engine cannot know what a step undoes, so any step or child run that has executed since in the same *flow*
makes the checkpoint invalid. The flow is the code that leads to and from the step: parallel branches do not count, and
for a child run, the code of its parents does. In doubt the step starts over, which only costs time.

`reason_to_start_over` reads only journals, so it does not matter which process or release has executed the run. It
searches in this order, and the first reason ends the search:

1. The run that saved the checkpoint, from the checkpoint on. `_reason_in` has the rules for one journal.
2. Each retry of that run, up to the run that asks (`_reason_between`).
3. If the saving run has ended, its parent in the same way, with the child run in the step's role, and so on upward
   (`_reason_in_parents`).

Throughout, `call` is the step with the checkpoint or, in a parent's journal, the child run that contains that step.
"""

from collections.abc import Iterable, Iterator, Sequence
from itertools import dropwhile
from typing import NamedTuple

from osprotocol._foundation.clock import to_iso
from osprotocol._lifecycle.completion import CLEANUP_INTERRUPTED
from osprotocol._lifecycle.positions import HOSTED, are_concurrent, downstream_of, group_of, host_of
from osprotocol._lifecycle.saga_records import ROLLING_BACK
from osprotocol._lifecycle.state import Event, RunState
from osprotocol._runtime.stored.events import CANCEL, LATE_RESULT, OUTCOME_EVENTS, SET_ASIDE_EVENTS
from osprotocol._store.checkpoints import CheckpointRow
from osprotocol._store.reader import Need, Reader, last_successor
from osprotocol._store.rows import event_of_row
from osprotocol._values.json import decode, reads_stored
from osprotocol.protocol.events import STEPS_RUNNING

_UNKNOWN_REASON = "it is not known what has run since"
"""The reason to start over when a run or event that the search needs cannot be found."""


class _ExecutedCall(NamedTuple):
    """A step or child run in a journal.

    Attributes:
        position: its position in that journal.
        name: the name of the step or workflow.
        at: when it began, in ISO format, which compares correctly as text. For the call that the checkpoint belongs to,
            this is when the checkpoint was saved.
    """

    position: str
    name: str
    at: str


@reads_stored
def reason_to_start_over(reader: Reader, checkpoint: CheckpointRow, run: RunState) -> str | None:
    """Return why `run` must not continue from a checkpoint, in words for people; None if it may.

    `run` is the run that saved the checkpoint, or a direct or indirect retry of that run.
    """
    saving_run = run if checkpoint.run == run.key else reader.load(checkpoint.run)
    if saving_run is None:
        return _UNKNOWN_REASON
    call = _ExecutedCall(checkpoint.position, checkpoint.step, to_iso(checkpoint.saved_at))
    events = _work_since(reader, saving_run, checkpoint.event, call.position)
    if host_of(call.position) and not (saving_run.is_final or any(_may_end_wait(event, call) for event in events)):
        return None  # The code in `ctx.host` still waits for the step, so all its other calls are parallel to it.
    return _reason_between(reader, saving_run, run, call, events)


def _may_end_wait(event: Event, call: _ExecutedCall) -> bool:
    """Return whether the code may have stopped waiting for `call` at this event."""
    # The `SET_ASIDE_EVENTS` mark a retry or fork, with which the code begins again.
    return _is_outcome_of(event, call) or event.type in (CANCEL, ROLLING_BACK, *SET_ASIDE_EVENTS)


def _reason_between(
    reader: Reader, first: RunState, last: RunState, call: _ExecutedCall, events: list[Event]
) -> str | None:
    """Return a reason to start over from a run, its retries or the parents that awaited them; None if there is none.

    Args:
        reader: reads runs and their journals.
        first: the run in which the checkpoint was saved, or a parent of that run at any level.
        last: the newest run to search, which is `first` or a direct or indirect retry of it.
        call: the step with the checkpoint or, in an ancestor, the child run that contains it.
        events: the events of `first` since the checkpoint, or since the start of that child run.
    """
    retries = _retries_between(reader, first, last)
    if retries is None:
        return _UNKNOWN_REASON
    reason = _reason_in(events, call)
    for retry in retries:
        if reason is not None:
            return reason
        work = _work_since(reader, retry, after_event=0, position=call.position)
        # The events before the first claim are copies that the retry has inherited.
        own_events = dropwhile(lambda event: event.type != "run.claimed", work)
        reason = _reason_in(list(own_events), call)
    if reason is None and first.is_final:  # A parent waits until its child has ended.
        return _reason_in_parents(reader, first, last, call.at)
    return reason


def _reason_in_parents(reader: Reader, first: RunState, last: RunState, saved_at: str) -> str | None:
    """Return a reason to start over from the code that awaited the run `first`; None if there is none.

    `first` and `last` are as in `_reason_between`, and `saved_at` is the time of the checkpoint.
    """
    child: RunState | None = first
    while child is not None and child.parent is None:
        # A manual retry has no parent, but the parent of the run that it retries may continue it.
        child = _source_of(reader, child)
    if child is None or child.parent is None:
        return None
    parent = reader.load(child.parent)
    if parent is None:
        return _UNKNOWN_REASON
    work = _work_since(reader, parent, after_event=0, position=child.position or "")
    events = list(dropwhile(lambda event: not _is_start_of(event, child), work))
    # Search the parent's retries up to the one that awaits `last`, or all of them if `last` has no parent.
    last_parent = last_successor(reader.find, parent.id) if last.parent is None else reader.load(last.parent)
    # No events means that the parent's journal lacks the start of the child run.
    if not events or last_parent is None:
        return _UNKNOWN_REASON
    started = events[0]
    child_call = _ExecutedCall(started.position or "", started.name or "", saved_at)
    return _reason_between(reader, parent, last_parent, child_call, events)


def _is_start_of(event: Event, child: RunState) -> bool:
    """Return whether an event in a parent's journal is the start of this child run."""
    is_at_position = event.type == "child.started" and event.position == child.position
    return is_at_position and decode(event.value)["runId"] == child.id


def _retries_between(reader: Reader, first: RunState, last: RunState) -> list[RunState] | None:
    """Return the retries after `first`, up to and including `last`, oldest first.

    None means that `last` does not descend from `first`, or that a run in between was deleted.
    """
    retries: list[RunState] = []
    current: RunState | None = last
    while current is not None and current.key != first.key:
        retries.append(current)
        current = _source_of(reader, current)
    return None if current is None else retries[::-1]


def _source_of(reader: Reader, run: RunState) -> RunState | None:
    """Return the run of which `run` is a retry or fork; None if there is none, or it was deleted."""
    source = None if run.origin is None else reader.find(decode(run.origin)["runId"])
    # A later start with the same idempotency key takes the id of a deleted run, so a true source must be older.
    return source if source is not None and source.key < run.key else None


def _work_since(reader: Reader, run: RunState, after_event: int, position: str) -> list[Event]:
    """Return the events of a run after the number `after_event` (0 for all) that may concern the call at `position`.

    The query ``work_since`` in `_store/sql/checkpoints.sql` returns only the event types that it lists, and the values
    of only a few. A rule that reads another type or value must add it there.
    """
    return list(map(event_of_row, reader.rows(*work_query(run.key, after_event, position))))


def work_query(run_key: int, after_event: int, position: str) -> Need:
    """Return the name and arguments of the query of `_work_since`.

    The query skips the parallel branches of one group around the call. For ``3.250.1``, it excludes the positions that
    match ``3.%`` unless they match ``3.250.%``.
    """
    # Without that filter, each failed item of a large map would read the records of all others. The group in which the
    # call has the highest branch number is taken as the widest.
    numbers = position.split(".")
    # Every second number is a branch. Those from `HOSTED` on are digests, and their branches do not count as parallel.
    branch_indexes = [index for index in range(1, len(numbers), 2) if int(numbers[index]) < HOSTED]
    group_pattern = branch_pattern = ""  # Outside any group, nothing is excluded.
    if branch_indexes:
        widest_index = max(branch_indexes, key=lambda index: int(numbers[index]))
        group = ".".join(numbers[:widest_index])
        group_pattern = f"{group}.%"
        branch_pattern = f"{group}.{numbers[widest_index]}.%"
    return "work_since", (run_key, after_event, group_pattern, branch_pattern)


# ------------------------------------------------------------- within one journal


def _reason_in(events: Sequence[Event], call: _ExecutedCall) -> str | None:
    """Return a reason why these events of one journal invalidate the checkpoint of `call`; None if there is none."""
    for event in events:
        for other in _executed_by(event, call):
            if _follows(other, call):
                return f"{other.name} has run after it in the same code, and may have undone its work"
        if event.type == ROLLING_BACK and call.position.startswith(f"{group_of(event.position or '')}."):
            return "its saga has rolled back since"
        if (event.type, event.position) == ("step.completed", call.position):
            return "it has completed since"
    if _may_hide_cleanup(events, call):
        return "the code that followed was cut off, and may have undone its work"
    return None


def _may_hide_cleanup(events: Iterable[Event], call: _ExecutedCall) -> bool:
    """Return whether the code after a call was cut off, so that a cleanup step may have run without a record.

    A step leaves no record in its first moments. So there may be such a step in these cases:

    - The worker died (``run.recovered``) after the call had ended, or after the code had received a cancel.
    - A cancel ended the run after the call had ended, and gave the code no time to clean up.
    - The run ended as cancelled, and that event reports an error or an interrupted cleanup.
    - The run failed for its timeout, and that event reports an unfinished cleanup.
    """
    has_outcome = False  # The call has ended in this attempt.
    has_cancel = False  # The code has received a cancel.
    is_graceful = False  # A cancel has given the code time to clean up.
    for event in events:
        if event.type in SET_ASIDE_EVENTS:
            has_outcome = False  # The next attempt makes the call again.
        has_outcome = has_outcome or _is_outcome_of(event, call)
        has_cancel = has_cancel or event.type == CANCEL
        is_graceful = is_graceful or has_cancel or event.type == "run.cancelling"
        if event.type == "run.recovered" and (has_outcome or has_cancel):
            return True
        if event.type in ("run.failed", "run.cancelled"):
            return _has_cut_off_code(event, had_no_time=has_outcome and not is_graceful)
    return False


def _has_cut_off_code(end_event: Event, *, had_no_time: bool) -> bool:
    """Return whether the end of a run has cut its code off. `had_no_time`: nothing had let the code clean up."""
    end = decode(end_event.value)
    if end_event.type == "run.failed":
        return "cleanup" in (end.get("details") or {})
    is_by_denial = end.get("by", "") is None  # The code has then run to its end.
    return (had_no_time and not is_by_denial) or "error" in end or CLEANUP_INTERRUPTED in end


def _is_outcome_of(event: Event, call: _ExecutedCall) -> bool:
    return event.type in OUTCOME_EVENTS and event.position == call.position


def _executed_by(event: Event, call: _ExecutedCall) -> Iterator[_ExecutedCall]:
    """Yield the steps and child runs that an event shows to have executed, and not merely been reused.

    A *late result* is the end of a step for which the run had stopped waiting. It counts only if that step comes after
    `call` in the code.
    """
    # An outcome without a start time was reused.
    is_reused = event.type in OUTCOME_EVENTS and event.started_at is None
    began_at = to_iso(event.started_at or event.at)
    # This event lists the steps that were executing at the time. In the values of events, "key" is a position.
    if event.type == STEPS_RUNNING:
        yield from (
            _ExecutedCall(step["key"], step["name"], step["startedAt"]) for step in decode(event.value)["steps"]
        )
    elif event.type == LATE_RESULT:
        # A step that came before the call and timed out may end at any time. So the list has the step's position if it
        # comes after the call, and is otherwise empty.
        late_positions = downstream_of([decode(event.value)["key"]], [call.position])
        yield from (_ExecutedCall(position, event.name or "", began_at) for position in late_positions)
    elif (event.type.startswith("step.") or event.type == "child.started") and not is_reused:
        yield _ExecutedCall(event.position or "", event.name or "", began_at)


def _follows(other: _ExecutedCall, call: _ExecutedCall) -> bool:
    """Return whether `other`, which was recorded after the checkpoint, came after `call` in the same flow.

    Another try of the call itself does not count, and neither does a call in a parallel branch.
    """
    is_same = (other.position, other.name) == (call.position, call.name)
    if is_same or are_concurrent(other.position, call.position):
        return False
    # Within one `ctx.host`, positions have no order, so the times decide.
    host = host_of(call.position)
    has_no_order = bool(host) and host == host_of(other.position)
    return other.at >= call.at if has_no_order else True
