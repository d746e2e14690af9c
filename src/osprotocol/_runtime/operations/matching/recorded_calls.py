"""Acts on the verdicts of `calls/compare.py`: uses a record, records it anew in a retry, or stops the run."""

from __future__ import annotations

from collections.abc import Callable
from contextlib import suppress
from functools import partial
from typing import Any, TypeVar, cast

from osprotocol._lifecycle import commands as c
from osprotocol._lifecycle.formats import SAFE_RECOVERY, STABLE_REPLAY
from osprotocol._lifecycle.positions import group_of, host_of
from osprotocol._lifecycle.state import Event
from osprotocol._runtime.calls.compare import Conflict, difference_of, is_edit_of, misfit
from osprotocol._runtime.calls.describe import OperationCall
from osprotocol._runtime.core.attempt import Attempt
from osprotocol._runtime.core.branches import Branch, Wait
from osprotocol._runtime.operations.lookups import fetch_now, fetched
from osprotocol._runtime.operations.matching.changed_types import check_type, warn_of_renamed_keys
from osprotocol._runtime.replay.records import Recorded
from osprotocol._runtime.signals import BranchStopped, Unwind
from osprotocol._runtime.stored.events import ACCEPTED
from osprotocol._values.large import expanded, has_large_value
from osprotocol._values.serialization.codec import Codec

T = TypeVar("T")
D = TypeVar("D")


class ReusedRecords(dict[str, Recorded]):
    """The records whose outcomes this pass has reused, by their new positions."""


def check_recorded(attempt: Attempt, position: str, call: OperationCall) -> Recorded | None:
    """Return the record at a position if it matches the call; None if the call is new there.

    Raises:
        Unwind: the record is of another call; the run is stopped before any further effect.
    """
    matcher = attempt.matcher
    loose_before = matcher.loose
    found = matcher.compare(position, call)
    if found is None:
        if attempt.history.crashes:
            _stop_if_crashed(attempt, position, call)
        return None
    if isinstance(found, Conflict):
        return _settle_conflict(attempt, call, found)
    is_loose_match = matcher.loose > loose_before
    if is_loose_match and attempt.may_have_late_patch():  # the other path may fit exactly
        return _settle_conflict(attempt, call, Conflict(found, None, may_replace=True))
    return found


def _stop_if_crashed(attempt: Attempt, position: str, call: OperationCall) -> None:
    """Stop before a new call if a lost worker may have begun another step there."""
    if not _may_be_renumbered(attempt, position, call) and attempt.stop_if_crashed(position, call.description):
        raise Unwind


def _settle_conflict(attempt: Attempt, call: OperationCall, conflict: Conflict) -> Recorded | None:
    """Let a call replace the record of another, or use it if people have accepted that edit, or stop the run."""
    recorded = conflict.recorded
    if _may_replace_now(attempt, conflict):
        if recorded.is_interrupted:
            attempt.write_buffer.require_format(SAFE_RECOVERY)
        attempt.matcher.replace(recorded.position)
        return None
    difference = difference_of(conflict, call, attempt.caller, partial(fetch_now, attempt))
    if not attempt.passes_over(difference):
        attempt.stop_for_mismatch(difference)
        raise Unwind
    attempt.journal.record(c.Entry(ACCEPTED, recorded.position, call.name, call.digest))
    return attempt.matcher.match_provisionally(recorded)


def _may_replace_now(attempt: Attempt, conflict: Conflict) -> bool:
    """Return False while a patch may explain the conflict, or another worker has the code that wrote the record."""
    if not conflict.may_replace or attempt.may_have_late_patch():
        return False
    other_codes = attempt.codes_elsewhere() - {attempt.claim.workflow.code}
    return conflict.recorded.code not in other_codes


def _may_be_renumbered(attempt: Attempt, position: str, call: OperationCall) -> bool:
    """Return whether a hosted call is the edit of an open operation, whose record it has yet to get."""
    beside = (one for at, one in attempt.cursor.unclaimed.items() if group_of(at) == group_of(position))
    return bool(host_of(position)) and any(is_edit_of(call, one) for one in beside)


async def replay_outcome(attempt: Attempt, branch: Branch, position: str, outcome: Event) -> Event:
    """Wait for the turn of a recorded outcome, and return it with its large value loaded."""
    if outcome.value is not None and has_large_value(outcome.value):
        outcome = outcome._replace(value=await fetched(attempt, branch, outcome.value))
    if not attempt.journal.replayed(branch, position):
        await attempt.scheduler.outcome(branch, position)
    return outcome


def load(
    attempt: Attempt, key: str, what: str, codec: Callable[[D], T], data: D, declared: Codec[Any] | None = None
) -> T:
    """Return stored data, decoded as its current type. A `declared` type is compared with the one that wrote it.

    Raises:
        Unwind: it does not fit any more; the run is stopped before any further effect, and does not end.
    """
    try:
        value = codec(data)
    except Exception as error:  # noqa: BLE001 - a type of the user's may raise anything
        attempt.stop_for_mismatch(misfit(key, what, error))
        raise Unwind from None
    if declared is not None and declared.has_classes:
        check_type(attempt, key, declared, expanded(cast(str, data)), value)
    if declared is not None and declared.has_optional_keys:
        recorded = attempt.history.recorded.get(key)
        if recorded is None or not attempt.caller.has_written(recorded):
            warn_of_renamed_keys(attempt, key, declared, expanded(cast(str, data)), value)
    return value


async def take_reusable(attempt: Attempt, branch: Branch, position: str, call: OperationCall) -> Recorded | None:
    """Take the reusable record that matches a call, and record its outcome at the new position if it has one."""
    if not attempt.history.reusable:
        return None
    await attempt.pass_boundary(branch, durable=False)
    if call.kind == "request" and host_of(position) in attempt.matcher.diverged:
        return None  # the step that it approved would be executed a second time
    found = attempt.matcher.take_moved_answer(position, call) if call.kind == "request" else None
    if found is not None:
        attempt.write_buffer.require_format(STABLE_REPLAY)
    if found := found or attempt.matcher.take_reusable(position, call):
        await record_reused(attempt, branch, position, found)
    return found


async def record_reused(attempt: Attempt, branch: Branch, position: str, reused: Recorded) -> None:
    """Record the outcome of a reused record at a position, if it has one."""
    if attempt.caller.generated_values is not None:
        attempt.caller.generated_values.note_reuse(position, reused)
    if reused.completed is None:
        return
    _note_reuse(attempt, position, reused)
    if has_large_value(reused.completed.value):
        reused.set_value(await fetched(attempt, branch, reused.completed.value))
    # No start time, so that a reader of the journal knows that nothing was executed here.
    last = reused.completed
    entry = c.Entry(last.type, position, reused.name, reused.stored_digest, None, last.value, title=last.title)
    if reused.details.lost_race and not branch.is_stopped and branch.hold_back():
        with suppress(BranchStopped):  # it loses again, even against a sleep that begins anew
            await attempt.scheduler.wait_on(branch, Wait())
    await attempt.outcome_queue.await_old_turn(branch, last)
    await attempt.journal.conclude(branch, entry)


def _note_reuse(attempt: Attempt, position: str, reused: Recorded) -> None:
    attempt.history.note_reuse(reused)
    attempt.local(ReusedRecords)[position] = reused
    if reused.is_unverified:
        attempt.claim.warn_once(reused.reuse_warning)
