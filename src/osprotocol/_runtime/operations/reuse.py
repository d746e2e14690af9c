"""Reuses the results of an earlier attempt when the code makes the same call again. In doubt, a person decides.

A retry executes again what failed. What the code did after it saw the failure may differ now, so those records lose
their positions. But if the code repeats such a call, its effect has already happened, and it is not executed again.
"""

from __future__ import annotations

from collections.abc import Iterable
from contextlib import suppress
from itertools import chain
from typing import TYPE_CHECKING, Any, NamedTuple

from osprotocol._lifecycle import commands as c
from osprotocol._lifecycle.formats import STABLE_REPLAY
from osprotocol._lifecycle.positions import host_of, is_beside, parts
from osprotocol._runtime.core.driver import Wait
from osprotocol._runtime.core.mismatch import SHOWN_CHARACTERS
from osprotocol._runtime.marks import LOST
from osprotocol._runtime.operations.identity import Identity, Likeness
from osprotocol._runtime.operations.large import fetched_event
from osprotocol._runtime.signals import BranchStopped
from osprotocol._values.json import encode
from osprotocol.protocol.large import preview

if TYPE_CHECKING:
    from osprotocol._runtime.core.attempt import Attempt
    from osprotocol._runtime.core.branches import Branch
    from osprotocol._runtime.core.mismatch import OperationCall
    from osprotocol._runtime.records import Recorded, ReusableRecords
    from osprotocol._runtime.replay import Replay


class Match(NamedTuple):
    """A record, and how a call compares with it. `doubt` says why other arguments do not prove another call."""

    recorded: Recorded
    likeness: Likeness
    doubt: str | None = None


def find_undone(replay: Replay, position: str, name: str, identity: Identity) -> Match | None:
    """Return the step without a result that a call executes again. The call keeps its idempotency key."""
    here = _best_match(replay.undone.at(position), position, name, identity)
    if here is not None and here.likeness is Likeness.SAME:
        return here
    moved = _best_match(_equal_records(replay.undone, name, identity), position, name, identity)
    return moved if moved is not None and moved.likeness >= Likeness.ALIKE else here


def find_reusable(replay: Replay, position: str, name: str, identity: Identity) -> Match | None:
    """Return the record whose outcome is, or may be, that of a call. Return None if the call must be executed."""
    reusable = replay.reusable
    found = _best_match(
        chain(reusable.at(position), _equal_records(reusable, name, identity)), position, name, identity
    )
    undone = find_undone(replay, position, name, identity)
    has_failed = undone is not None and undone.likeness >= Likeness.ALIKE
    if found is not None and found.likeness is Likeness.SAME:
        # The call that failed here and the one that succeeded elsewhere may belong to two objects that look the same.
        is_twin = has_failed and undone is not None and undone.recorded.position == position != found.recorded.position
        return found._replace(likeness=Likeness.ALIKE) if is_twin and identity.has_objects else found
    if not has_failed and (found is None or found.likeness is Likeness.CHANGED):
        others = (
            reusable.with_arguments(name, identity.arguments.digest),
            reusable.with_other_parts(name, identity.digest),
            reusable if identity.arguments.is_restated else (),  # an old digest of them may be any
        )
        found = _best_match(chain(reusable.at(position), *others), position, name, identity)
    if found is None or (has_failed and found.likeness is Likeness.CHANGED):
        return None
    failure = found.recorded.failure
    return found if failure is None or failure.get("terminal") else None  # a retry exists to try failed steps again


def _equal_records(reusable: ReusableRecords, name: str, identity: Identity) -> Iterable[Recorded]:
    for variant in (identity, *identity.variants):
        yield from reusable.with_digest(name, variant.digest)
    if reusable.has_old_steps:
        for whole in dict.fromkeys(identity.arguments.old_digests):
            yield from reusable.with_arguments(name, whole)


def _best_match(records: Iterable[Recorded], position: str, name: str, identity: Identity) -> Match | None:
    best: Match | None = None
    for one in records:
        if (one.kind, one.name) == ("step", name):
            likeness = identity.likeness(one, in_place=one.position == position)
            if likeness > (Likeness.OTHER if best is None else best.likeness):
                best = Match(one, likeness)
            if likeness is Likeness.SAME:
                break
    return best


def uncertain_call_request(match: Match, position: str, name: str) -> tuple[str, dict[str, Any]]:
    """Return the prompt and the payload of the request that asks a person whether a call was made before."""
    recorded, outcome = match.recorded, match.recorded.completed
    why = "its function, its object or an argument that is not data cannot be compared"
    if match.likeness is Likeness.CHANGED:
        why = "its function, its object, a context variable, or an argument's type or attributes have changed"
    accept = "" if outcome is None else "'accept' to use the earlier outcome, "
    what = "Step" if recorded.kind == "step" else "Child run"
    prompt = (
        f"{what} {name!r} at position {position} may be the call that an earlier attempt made at position "
        f"{recorded.position}, but {match.doubt or why}. It was not executed. Answer 'retry' to execute it, "
        f'{accept}or {{"action": "skip", "value": ...}} to give its result instead.'
    )
    payload: dict[str, Any] = {"reason": "uncertain", "step": name, "key": position, "earlier": recorded.position}
    if outcome is not None:
        payload["accept"] = {"name": recorded.name, "digest": recorded.digest}
        result = preview(outcome.value)[0] if outcome.type == "step.completed" else None
        if result is not None and len(encode(result)) <= SHOWN_CHARACTERS:
            payload["result"] = result
    return prompt, payload


async def take_reusable(attempt: Attempt, branch: Branch, position: str, call: OperationCall) -> Recorded | None:
    """Take the reusable record that matches a call, and record its outcome at the new position if it has one."""
    if not attempt.replay.reusable:
        return None
    await attempt.pass_boundary(branch, durable=False)
    if call.kind == "request" and host_of(position) in attempt.replay.diverged:
        return None  # the step that it approved would be executed a second time
    found = _take_moved_answer(attempt, position, call) if call.kind == "request" else None
    found = found or attempt.replay.reusable.take(position, call.kind, call.name, call.digest, call.can_reuse)
    if found is None and call.has_unstable_digest():
        named = attempt.replay.reusable.with_name(call.kind, call.name)
        if (found := next(filter(call.can_reuse, named), None)) is not None:
            attempt.replay.reusable.remove(found)
    if found is not None:
        await record_reused(attempt, branch, position, found)
    return found


def _take_moved_answer(attempt: Attempt, position: str, call: OperationCall) -> Recorded | None:
    """Take the oldest message or answer for the same request in the same branch, if its position has changed."""
    replay, branches = attempt.replay, parts(position)[1::2]
    requests = replay.reusable.with_name(call.kind, call.name)
    found = next((one for one in requests if parts(one.position)[1::2] == branches and call.can_reuse(one)), None)
    if found is None or found.position == position or not (call.name == "message" or _is_next(replay, found)):
        return None
    attempt.out.require_format(STABLE_REPLAY)
    replay.reusable.remove(found)
    return found


def _is_next(replay: Replay, answer: Recorded) -> bool:
    """Return whether the code has repeated the calls that led to an answer. If not, it may be about something else."""
    since, until = parts(replay.reusable.last_taken), parts(answer.position)
    since = since if since < until and not is_beside(replay.reusable.last_taken, answer.position) else ()
    skipped = (one.position for one in (*replay.reusable, *replay.undone) if one.kind in ("step", "child"))
    is_skipped = any(since < parts(at) < until and not is_beside(at, answer.position) for at in skipped)
    return not (is_skipped or host_of(answer.position))


def note_divergence(replay: Replay, position: str) -> None:
    """Mark hosted code as diverged if it has a step at a position where another step's outcome is still reusable."""
    if (host := host_of(position)) and any(one.failure is None for one in replay.reusable.at(position)):
        replay.diverged.add(host)


async def record_reused(attempt: Attempt, branch: Branch, position: str, reused: Recorded) -> None:
    """Record the outcome of a reused record at a position, if it has one."""
    if attempt.draws is not None:
        attempt.draws.confirm(position, reused)
        reused.marks += attempt.draws.marks_of_reused(reused)
    if reused.completed is None:
        return
    if attempt.replay.cancelled and attempt.replay.is_cleanup(reused.position) and not branch.is_cleaning_up:
        text = f"{reused.description} already ran when an earlier attempt stopped its branch, and is not repeated"
        attempt.worker.warn_once(attempt, f"{text}; if it undid something, this retry has continued without that")
    if reused.completed.value is not None and reused.completed.value[:1] == " ":
        reused.completed = await fetched_event(attempt, branch, reused.completed)
    # No start time, so that a reader of the journal knows that nothing was executed here.
    last = reused.completed
    entry = c.Entry(last.type, position, reused.name, reused.marked_digest, None, last.value, title=last.title)
    if LOST in reused.marks and not branch.is_stopped and branch.hold_back():
        with suppress(BranchStopped):  # it loses again, even against a sleep that begins anew
            await attempt.wait_on(branch, Wait(loop=attempt.loop))
    await attempt.agenda.await_old_turn(branch, last)
    await attempt.conclude(branch, entry)
