"""Asks a person before a call is executed that may repeat a recorded one."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any

from osprotocol._lifecycle import commands as c
from osprotocol._lifecycle.formats import STABLE_REPLAY
from osprotocol._runtime.calls.compare import NEW_ID, AttentionRequest, Match, suspects, uncertain_call_request
from osprotocol._runtime.calls.describe import OperationCall
from osprotocol._runtime.core.attempt import Attempt
from osprotocol._runtime.core.branches import Branch, Wait
from osprotocol._runtime.operations.lookups import fetched
from osprotocol._runtime.operations.requests.outcome_requests import AcceptedRecord, OutcomeRequest
from osprotocol._runtime.replay.undone_calls import UndoneCalls
from osprotocol._runtime.stored.markers import RepeatedCall
from osprotocol._values.serialization.codec import Codec

_ROUNDS = 25
"""A branch or a task gets from one reused outcome to the next within so many iterations of the event loop."""


async def find_uncertain_match(attempt: Attempt, branch: Branch, call: OperationCall) -> Match | None:
    """Return the unclaimed record that a new call may repeat although their arguments differ."""
    if provisional := attempt.matcher.take_provisional(call):
        return provisional
    if cut_off := attempt.matcher.find_cut_off(branch.position, call):
        return cut_off
    found = await _unclaimed_suspects(attempt, branch, call)
    if not found and any(attempt.history.reusable.with_name(call.kind, call.name)):
        _warn_of_repeat(attempt, call)
    return min(found, key=lambda match: len(call.differing(match.recorded) or ()), default=None)


async def _unclaimed_suspects(attempt: Attempt, branch: Branch, call: OperationCall) -> list[Match]:
    """Return the suspects that are left once the other branches have stopped claiming records."""
    reusable = attempt.history.reusable
    found = suspects(attempt.caller, branch.position, call)
    others_may_claim = branch.group is not None
    while found and others_may_claim:
        count = len(reusable)
        await _let_others_claim(attempt, branch)
        others_may_claim = len(reusable) != count
        found = suspects(attempt.caller, branch.position, call)
    return found


def _warn_of_repeat(attempt: Attempt, call: OperationCall) -> None:
    """Warn if a call that is executed may be one that an earlier attempt made with other data."""
    if attempt.caller.has_read_new_id:
        text = f"{call.description} has other data than in the earlier run, and is repeated if that derives from ctx.id"
        attempt.claim.warn_once(f"{text}; {NEW_ID}")
    if attempt.cancellation.is_delivered:
        text = f"{call.description} ran in the failed attempt, and the cleanup repeats it with a new idempotency key"
        attempt.claim.warn_once(f"{text}; to avoid that, pass the same arguments after a failure and after a cancel")


async def _let_others_claim(attempt: Attempt, branch: Branch) -> None:
    for _ in range(_ROUNDS):
        wait = Wait()
        attempt.worker.loop.call_soon(attempt.scheduler.resolve, wait)
        await attempt.scheduler.wait_on(branch, wait, is_busy=True)


class _UndoneCallsByName(dict[tuple[str, str, bool], UndoneCalls]):
    """Those that this pass has looked up."""


async def request_after_rollback(attempt: Attempt, branch: Branch, call: OperationCall) -> AttentionRequest | None:
    """Return what to ask if a call may repeat an at-most-once step of a saga that has rolled back."""
    markers, position = attempt.history.markers, branch.position
    is_at_most_once = call.step is not None and call.step.options.at_most_once
    if not markers.discarded:
        return None
    known = attempt.local(_UndoneCallsByName)
    key = call.kind, call.name, is_at_most_once
    if key not in known:
        known[key] = UndoneCalls(markers, call.kind, call.name, is_at_most_once=is_at_most_once)
    found = known[key].take(position, call.spelled_digests())
    if found is None:
        return None
    await attempt.pass_boundary(branch, durable=False)
    for earlier in found.settles:
        attempt.journal.mark(position, RepeatedCall(earlier))
    rule = "runs at most once" if is_at_most_once else "may have a step that runs at most once"
    prompt = (
        f"At position {position}, {call.description} {rule}, but an earlier attempt has called it at position "
        f"{found.earlier}, in a saga that has rolled back. It was not executed again. "
        "Check whether its effect was undone. "
        """Answer 'retry' to execute it, or {"action": "skip", "value": ...} to give its result instead."""
    )
    payload = {"reason": "uncertain", "step": call.name, "key": position, "earlier": found.earlier}
    return AttentionRequest(prompt, payload)


async def ask_before_start(
    attempt: Attempt, branch: Branch, call: OperationCall, result: Codec[Any], outcome_of: Callable[[str], str]
) -> c.Entry | None:
    """Ask a person if the start of a run is in doubt. Return the outcome that they chose; None to start the run.

    `outcome_of` returns the value of the record for the JSON of a `result` that they give.
    """
    position = branch.position
    known = attempt.history.recorded.get(position)
    is_asked = known is not None and known.is_attention
    doubt = (
        await find_uncertain_match(attempt, branch, call)
        if attempt.history.reusable or attempt.matcher.provisional
        else None
    )
    request = await request_after_rollback(attempt, branch, call)
    if doubt is not None:
        request = uncertain_call_request(doubt, position, call.name)
    if request is None and not is_asked:
        return None
    await attempt.pass_boundary(branch, durable=False)
    attempt.write_buffer.require_format(STABLE_REPLAY)
    prompt, payload = request or (call.description, {})
    choice = await OutcomeRequest(attempt, branch, position, prompt, payload, result).ask(is_opened=is_asked)
    if choice is None:
        return None
    if isinstance(choice, AcceptedRecord):
        accepted = attempt.matcher.take_accepted(position, call, choice.digest)
        value = await fetched(attempt, branch, accepted.last.value or "null")
    else:
        value = outcome_of(choice.json)
    entry = c.Entry(f"{call.kind}.completed", position, call.name, call.digest, None, value)
    await attempt.journal.conclude(branch, entry)
    return entry


def warn_of_new_id(attempt: Attempt) -> None:
    """Warn if a retry reads its own id, and has inherited a step whose closure or object may have had the old one."""
    caller = attempt.caller
    if caller.has_read_new_id and caller.inherited_closure is not None:
        text = f"step {caller.inherited_closure} has its result from an earlier run, and may have used that run's id"
        attempt.claim.warn_once(f"{text}; {NEW_ID}")
