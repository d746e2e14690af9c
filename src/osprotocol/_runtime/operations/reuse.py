"""Reuses the results of an earlier attempt when the code makes the same call again. In doubt, a person decides.

A retry executes again what failed. What the code did after it saw the failure may differ now, so those records lose
their positions. But each such call that the code makes again has had its effect, and is not executed a second time.
"""

from __future__ import annotations

from collections.abc import Iterable
from itertools import chain
from typing import TYPE_CHECKING, Any, NamedTuple

from osprotocol._lifecycle import commands as c
from osprotocol._lifecycle.positions import host_of
from osprotocol._runtime.core.mismatch import SHOWN_CHARACTERS
from osprotocol._runtime.operations.identity import Identity, Likeness
from osprotocol._runtime.operations.large import fetched_event
from osprotocol._values.json import encode
from osprotocol.protocol.large import preview

if TYPE_CHECKING:
    from osprotocol._runtime.core.attempt import Attempt
    from osprotocol._runtime.core.branches import Branch
    from osprotocol._runtime.core.mismatch import OperationCall
    from osprotocol._runtime.replay import Recorded, Replay, ReusableRecords


class Match(NamedTuple):
    """A record, and how a call compares with it."""

    recorded: Recorded
    likeness: Likeness


def find_undone(replay: Replay, position: str, name: str, identity: Identity) -> Match | None:
    """The step without a result that a call executes again, whose idempotency key it keeps."""
    here = _best(replay.undone.at(position), position, name, identity)
    if here is not None and here.likeness is Likeness.SAME:
        return here
    moved = _best(_equal(replay.undone, name, identity), position, name, identity)
    return moved if moved is not None and moved.likeness >= Likeness.ALIKE else here


def find_reusable(replay: Replay, position: str, name: str, identity: Identity) -> Match | None:
    """The outcome that is, or may be, that of a call. None if the call is to be executed."""
    offers = replay.offers
    found = _best(chain(offers.at(position), _equal(offers, name, identity)), position, name, identity)
    undone = find_undone(replay, position, name, identity)
    has_failed = undone is not None and undone.likeness >= Likeness.ALIKE
    if found is not None and found.likeness is Likeness.SAME:
        # The call that failed here and the one that succeeded elsewhere may be those of two objects that look the same.
        is_twin = has_failed and undone is not None and undone.recorded.position == position != found.recorded.position
        return found._replace(likeness=Likeness.ALIKE) if is_twin and identity.has_objects else found
    if not has_failed and (found is None or found.likeness is Likeness.CHANGED):
        others = offers.with_arguments(name, identity.arguments.digest), offers.with_other_parts(name, identity.digest)
        found = _best(chain(offers.at(position), *others), position, name, identity)
    if found is None or (has_failed and found.likeness is Likeness.CHANGED):
        return None
    failure = found.recorded.failure
    return found if failure is None or failure.get("terminal") else None  # to repeat a failure is what a retry is for


def _equal(offers: ReusableRecords, name: str, identity: Identity) -> Iterable[Recorded]:
    yield from offers.with_digest(name, identity.digest)
    if offers.has_old_steps:
        for whole in dict.fromkeys(identity.arguments.old_digests):
            yield from offers.with_arguments(name, whole)


def _best(records: Iterable[Recorded], position: str, name: str, identity: Identity) -> Match | None:
    best: Match | None = None
    for one in records:
        if (one.kind, one.name) == ("step", name):
            likeness = identity.likeness(one, in_place=one.position == position)
            if likeness > (Likeness.OTHER if best is None else best.likeness):
                best = Match(one, likeness)
            if likeness is Likeness.SAME:
                break
    return best


def question_about(match: Match, position: str, name: str) -> tuple[str, dict[str, Any]]:
    """The prompt and the payload with which a person is asked whether a call was made before."""
    recorded, outcome = match.recorded, match.recorded.completed
    why = "its function, its object or an argument that is not data cannot be compared"
    if match.likeness is Likeness.CHANGED:
        why = "its function, its object, a context variable, or an argument's type or attributes have changed"
    accept = "" if outcome is None else "'accept' to use the earlier outcome, "
    prompt = (
        f"Step {name!r} at position {position} may be the call that an earlier attempt made at position "
        f"{recorded.position}, but {why}. It was not executed. Answer 'retry' to execute it, "
        f"{accept}or 'skip' with the value that it should return."
    )
    payload: dict[str, Any] = {"reason": "uncertain", "step": name, "key": position, "earlier": recorded.position}
    if outcome is not None:
        payload["accept"] = {"name": recorded.name, "digest": recorded.digest}
        result = preview(outcome.value)[0] if outcome.type == "step.completed" else None
        if result is not None and len(encode(result)) <= SHOWN_CHARACTERS:
            payload["result"] = result
    return prompt, payload


async def take_reusable(attempt: Attempt, branch: Branch, position: str, asked: OperationCall) -> Recorded | None:
    """What is offered to the operation that the code asks for; its outcome, if it had one, is recorded anew."""
    if not attempt.replay.offers:
        return None
    await attempt.pass_boundary(branch, durable=False)
    if asked.kind == "request" and host_of(position) in attempt.replay.diverged:
        return None  # the step that it allowed would be executed a second time
    found = attempt.replay.offers.take(position, asked.kind, asked.name, asked.digest, asked.can_reuse)
    if found is not None:
        await record_reused(attempt, branch, position, found)
    return found


def note_divergence(replay: Replay, position: str) -> None:
    """A step of hosted code stands, or is about to be executed, where the outcome of another is still offered."""
    if (host := host_of(position)) and any(one.failure is None for one in replay.offers.at(position)):
        replay.diverged.add(host)


async def record_reused(attempt: Attempt, branch: Branch, position: str, taken: Recorded) -> None:
    """Record at a position the outcome of an offer that was taken, if it has one."""
    if taken.completed is None:
        return
    if taken.completed.value is not None and taken.completed.value[:1] == " ":
        taken.completed = await fetched_event(attempt, branch, taken.completed)
    # Without an instant at which it began: so whoever reads the journal knows that nothing was done here.
    last = taken.completed
    entry = c.Entry(last.type, position, taken.name, taken.marked_digest, None, last.value, title=last.title)
    await attempt.agenda.await_old_turn(branch, last)
    await attempt.conclude(branch, entry)
