"""Finds the completed call that a retry would repeat because a value that we supply has changed, and asks a person."""

from __future__ import annotations

from collections.abc import Callable
from typing import TYPE_CHECKING, Any

from osprotocol._lifecycle import commands as c
from osprotocol._lifecycle.formats import STABLE_REPLAY
from osprotocol._runtime.core.driver import Wait
from osprotocol._runtime.core.mismatch import NEW_ID
from osprotocol._runtime.operations.identity import Likeness
from osprotocol._runtime.operations.large import fetched
from osprotocol._runtime.operations.requests import ACCEPT, ask_attention
from osprotocol._runtime.operations.reuse import Match, uncertain_call_request
from osprotocol.errors import InvalidValueError

if TYPE_CHECKING:
    from osprotocol._runtime.core.attempt import Attempt
    from osprotocol._runtime.core.branches import Branch
    from osprotocol._runtime.core.mismatch import OperationCall
    from osprotocol._runtime.records import Recorded
    from osprotocol._values.serialization.codec import Codec

_SHIFTED = "its arguments may differ only because ctx.uuid(), ctx.random() or ctx.now() give other values in this retry"
_ID_START, _ID_END = 8, 6
_ROUNDS = 25
"""A branch or a task gets from one reused outcome to the next within so many iterations of the event loop."""


async def find_doubt(attempt: Attempt, branch: Branch, call: OperationCall) -> Match | None:
    """Return the unclaimed record that a new call may repeat although their arguments differ."""
    count = None
    while (found := _suspects(attempt, call)) and branch.group is not None and count != len(attempt.replay.reusable):
        count = len(attempt.replay.reusable)
        await _let_others_claim(attempt, branch)
    if not found and attempt.replay.has_read_new_id and any(attempt.replay.reusable.with_name(call.kind, call.name)):
        text = f"{call.description} has other data than in the earlier run, and is repeated if that derives from ctx.id"
        attempt.worker.warn_once(attempt, f"{text}; {NEW_ID}")
    return min(found, key=lambda one: len(call.differing(one.recorded) or ()), default=None)


def _suspects(attempt: Attempt, call: OperationCall) -> list[Match]:
    draws, replay = attempt.draws, attempt.replay
    records = (one for one in replay.reusable.with_name(call.kind, call.name) if _may_have_effect(one))
    ends = attempt.id[:_ID_START], attempt.id[-_ID_END:]
    if replay.has_read_new_id and any(map(call.mentions, ends)):
        has_shifted = draws is not None and draws.are_in_doubt
        alike = (one for one in records if has_shifted or _differs_only_in(ends, call, one))
        return [Match(one, Likeness.CHANGED, f"it has the id of this run: {NEW_ID}") for one in alike]
    if draws is None or not draws.are_in_doubt:
        return []
    return [Match(one, Likeness.CHANGED, _SHIFTED) for one in records if draws.may_have_shifted(one)]


def _differs_only_in(texts: tuple[str, ...], call: OperationCall, recorded: Recorded) -> bool:
    parts = (repr(part).lower() for part in (call.differing(recorded) or {}).values())
    return all(any(text in part for text in texts) for part in parts)


def _may_have_effect(recorded: Recorded) -> bool:
    return recorded.kind == "child" or recorded.failure is None


async def _let_others_claim(attempt: Attempt, branch: Branch) -> None:
    for _ in range(_ROUNDS):
        wait = Wait(loop=attempt.loop)
        attempt.loop.call_soon(attempt.resolve, wait)
        await attempt.wait_on(branch, wait, is_busy=True)


def take_accepted(attempt: Attempt, position: str, call: OperationCall, answer: str) -> Recorded:
    """Take the completed record that a person has accepted for a call.

    Raises:
        InvalidValueError: another call has taken it.
    """
    accepted = attempt.replay.reusable.take(position, call.kind, call.name, answer.removeprefix(ACCEPT))
    if accepted is None or accepted.completed is None:
        what = f"the outcome that was accepted for {call.kind} {call.name!r}"
        raise InvalidValueError(what, (("$", "was given to another call meanwhile; retry the run"),))
    return accepted


async def ask_before_start(
    attempt: Attempt, branch: Branch, call: OperationCall, result: Codec[Any], outcome_of: Callable[[str], str]
) -> c.Entry | None:
    """Ask a person if the start of a run is in doubt. Return the outcome that they chose; None to start the run.

    `outcome_of` returns the value of the record for the JSON of a `result` that they give.
    """
    position = branch.position
    known = attempt.replay.recorded.get(position)
    is_asked = known is not None and known.is_attention
    doubt = await find_doubt(attempt, branch, call) if attempt.replay.reusable else None
    if doubt is None and not is_asked:
        return None
    await attempt.pass_boundary(branch, durable=False)
    attempt.out.require_format(STABLE_REPLAY)
    prompt, payload = (call.description, {}) if doubt is None else uncertain_call_request(doubt, position, call.name)
    answer = await ask_attention(attempt, branch, position, prompt, payload, result, is_asked)
    if answer is None:
        return None
    if answer.startswith(ACCEPT):
        value = await fetched(attempt, branch, take_accepted(attempt, position, call, answer).last.value or "null")
    else:
        value = outcome_of(answer)
    entry = c.Entry(f"{call.kind}.completed", position, call.name, call.digest, None, value)
    await attempt.conclude(branch, entry)
    return entry


def warn_of_new_id(attempt: Attempt) -> None:
    """Warn if a retry reads its own id, and has inherited a step whose closure or object may have had the old one."""
    replay = attempt.replay
    if replay.has_read_new_id and replay.inherited_closure is not None:
        text = f"step {replay.inherited_closure} has its result from an earlier run, and may have used that run's id"
        attempt.worker.warn_once(attempt, f"{text}; {NEW_ID}")
