"""Finds new calls that may repeat a recorded call, so that a person can decide before they are executed.

A retry reuses the outcome of a call that an earlier attempt made with the same arguments. Other arguments usually prove
that it is another call, but not always: they may differ only because `ctx.uuid()`, `ctx.id` or a default value has
changed. Executing such a call could repeat an effect, and reusing the record could skip one. This is an *uncertain
match*, and the records in question are the *suspects*; `_runtime/calls/suspects.py` has the rules.

A person is also asked before a call repeats an at-most-once step of a saga that has rolled back.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Any

from osprotocol._lifecycle import commands as c
from osprotocol._lifecycle.formats import STABLE_REPLAY
from osprotocol._runtime.calls.compare import (
    NEW_ID_ADVICE,
    AttentionRequest,
    Match,
    find_suspects,
    uncertain_call_request,
)
from osprotocol._runtime.calls.describe import OperationCall
from osprotocol._runtime.core.attempt import Attempt
from osprotocol._runtime.core.branches import Branch, Wait
from osprotocol._runtime.operations.requests.outcome_requests import AcceptedRecord, OutcomeRequest
from osprotocol._runtime.operations.store_reads import await_large_value
from osprotocol._runtime.replay.undone_calls import UndoneCalls
from osprotocol._runtime.stored.markers import RepeatedCall
from osprotocol._values.serialization.codec import Codec

_MAX_LOOP_ITERATIONS = 25
"""An upper bound on the event loop iterations that a branch or task needs from one reused outcome to the next."""


async def find_uncertain_match(attempt: Attempt, branch: Branch, call: OperationCall) -> Match | None:
    """Return the record that a new call may repeat although the two do not match; None if there is none.

    In order, that is the call's own record if another call has provisionally taken it, an at-most-once step that was
    cut off at this position, or the suspect with the fewest differing arguments.
    """
    if provisional := attempt.matcher.take_provisional(call):
        return provisional
    if cut_off := attempt.matcher.find_cut_off(branch.position, call):
        return cut_off
    candidates = await _unclaimed_suspects(attempt, branch, call)
    if not candidates and any(attempt.history.reusable.with_name(call.kind, call.name)):
        _warn_of_repeat(attempt, call)
    return min(candidates, key=lambda match: len(call.differing(match.recorded) or ()), default=None)


async def _unclaimed_suspects(attempt: Attempt, branch: Branch, call: OperationCall) -> list[Match]:
    """Return the call's suspects that remain after the other branches have taken the records that are theirs.

    A suspect often matches the call of a parallel branch exactly. So this waits for as long as other branches keep
    taking records. If it gives up too early, a person is asked needlessly.
    """
    reusable = attempt.history.reusable
    candidates = find_suspects(attempt.caller, branch.position, call)
    others_may_claim = branch.group is not None
    while candidates and others_may_claim:
        count_before = len(reusable)
        await _let_others_claim(attempt, branch)
        others_may_claim = len(reusable) != count_before
        candidates = find_suspects(attempt.caller, branch.position, call)
    return candidates


def _warn_of_repeat(attempt: Attempt, call: OperationCall) -> None:
    """Warn if a call that is about to be executed may repeat an earlier attempt's call with other arguments.

    That is plausible if the code has read its new `ctx.id`, or if the call is part of the cleanup after a cancel.
    """
    if attempt.caller.has_read_new_id:
        text = f"{call.description} has other data than in the earlier run, and is repeated if that derives from ctx.id"
        attempt.claim.warn_once(f"{text}; {NEW_ID_ADVICE}")
    if attempt.cancellation.is_delivered:
        text = f"{call.description} ran in the failed attempt, and the cleanup repeats it with a new idempotency key"
        attempt.claim.warn_once(f"{text}; to avoid that, pass the same arguments after a failure and after a cancel")


async def _let_others_claim(attempt: Attempt, branch: Branch) -> None:
    """Suspend a branch for some iterations of the event loop, so that other branches can take their records."""
    for _ in range(_MAX_LOOP_ITERATIONS):
        wait = Wait()
        attempt.worker.loop.call_soon(attempt.scheduler.resolve, wait)
        await attempt.scheduler.wait_on(branch, wait, is_busy=True)


class _UndoneCallsByName(dict[tuple[str, str, bool], UndoneCalls]):
    """This pass's cache of the calls in rolled-back sagas, by kind, name, and whether the step is at-most-once."""


async def request_after_rollback(attempt: Attempt, branch: Branch, call: OperationCall) -> AttentionRequest | None:
    """Return the request to open if a call may repeat an at-most-once step of a saga that has rolled back.

    A retry executes such a saga again from its beginning, but the step's effect may not have been undone. None means
    that the call repeats no such step.
    """
    markers, position = attempt.history.markers, branch.position
    is_at_most_once = call.step is not None and call.step.options.at_most_once
    if not markers.discarded:
        return None
    cache = attempt.local(_UndoneCallsByName)
    key = call.kind, call.name, is_at_most_once
    if key not in cache:
        cache[key] = UndoneCalls(markers, call.kind, call.name, is_at_most_once=is_at_most_once)
    repetition = cache[key].take(position, call.spelled_digests())
    if repetition is None:
        return None
    await attempt.pass_boundary(branch, durable=False)
    # Record which earlier calls this call repeats, so that no later call is suspected of repeating them too.
    for earlier_position in repetition.settles:
        attempt.journal.mark(position, RepeatedCall(earlier_position))
    rule = "runs at most once" if is_at_most_once else "may have a step that runs at most once"
    prompt = (
        f"At position {position}, {call.description} {rule}, but an earlier attempt has called it at position "
        f"{repetition.earlier}, in a saga that has rolled back. It was not executed again. "
        "Check whether its effect was undone. "
        """Answer 'retry' to execute it, or {"action": "skip", "value": ...} to give its result instead."""
    )
    payload = {"reason": "uncertain", "step": call.name, "key": position, "earlier": repetition.earlier}
    return AttentionRequest(prompt, payload)


async def ask_before_start(
    attempt: Attempt, branch: Branch, call: OperationCall, result_codec: Codec[Any], outcome_of: Callable[[str], str]
) -> c.Entry | None:
    """Ask a person if a `ctx.run` or `ctx.start` may repeat an earlier one, and record the outcome that they choose.

    Args:
        attempt: the attempt that makes the call.
        branch: the calling branch, whose current position is that of the call.
        call: the call, which has no matching record.
        result_codec: the type that a result given by the person must fit.
        outcome_of: returns the value for the call's record, given the JSON of such a result.

    Returns:
        The recorded entry with the outcome. None if there is nothing to ask, or the person wants the run started.
    """
    position = branch.position
    recorded = attempt.history.recorded.get(position)
    is_opened = recorded is not None and recorded.is_attention
    uncertain_match = None
    if attempt.history.reusable or attempt.matcher.provisional_matches:
        uncertain_match = await find_uncertain_match(attempt, branch, call)
    # This also records which undone calls the call repeats, so it is needed even if the other question is asked.
    request = await request_after_rollback(attempt, branch, call)
    if uncertain_match is not None:
        request = uncertain_call_request(uncertain_match, position, call.name)
    if request is None and not is_opened:
        return None
    await attempt.pass_boundary(branch, durable=False)
    attempt.write_buffer.require_format(STABLE_REPLAY)
    # An earlier pass may have asked for a reason that no longer applies. Its request still has to be answered.
    prompt, payload = request or (call.description, {})
    choice = await OutcomeRequest(attempt, branch, position, prompt, payload, result_codec).ask(is_opened=is_opened)
    if choice is None:
        return None
    if isinstance(choice, AcceptedRecord):
        accepted = attempt.matcher.take_accepted(position, call, choice.digest)
        value = await await_large_value(attempt, branch, accepted.last.value or "null")
    else:
        value = outcome_of(choice.json)
    entry = c.Entry(f"{call.kind}.completed", position, call.name, call.digest, value=value)
    await attempt.journal.record_outcome(branch, entry)
    return entry


def warn_of_new_id(attempt: Attempt) -> None:
    """Warn if a retry or fork reads `ctx.id`, and has inherited the result of a step that may have used the old id.

    The id could have reached that step through its closure or object, which a replay does not compare.
    """
    caller = attempt.caller
    if caller.has_read_new_id and caller.inherited_closure is not None:
        text = f"step {caller.inherited_closure} has its result from an earlier run, and may have used that run's id"
        attempt.claim.warn_once(f"{text}; {NEW_ID_ADVICE}")
