"""Finds out what earlier passes and attempts mean for a step that has no outcome at its position.

`execute.py` calls `reuse_earlier_work` before it executes a step. The cases are:

- The step has begun at this position, before a crash or parking. It continues with its retries (`_resume`).
- A retry of the run has taken another path, and has the record of the same call from another position
  (`_find_elsewhere`). A finished record is reused, and an unfinished one continues as in the first case.
- It is uncertain whether two calls are the same, or whether an at-most-once step has had its effect. Repeating an
  effect and skipping one are both harmful, so a person is asked.
- Otherwise, the step is new.

Two pools have the records that lost their position in a retry: `History.reusable` those that a call may reuse, and
`History.undone` the steps that are meant to be executed again. The latter has nothing to do with a saga's undos.

Each ``pass_boundary(durable=False)`` here waits until the replay has caught up, but not for a commit.
"""

from typing import Any, NamedTuple

from osprotocol._introspection.cleanup import is_before_handler
from osprotocol._introspection.stacks import application_frames
from osprotocol._lifecycle import commands as c
from osprotocol._lifecycle.state import Event
from osprotocol._runtime.calls.compare import AttentionRequest, Match, MatchResult, uncertain_call_request
from osprotocol._runtime.core.attempt import Attempt
from osprotocol._runtime.core.pools.parts import StepParts
from osprotocol._runtime.operations.matching.recorded_calls import record_reused
from osprotocol._runtime.operations.requests.outcome_requests import AcceptedRecord, Choice, GivenResult, OutcomeRequest
from osprotocol._runtime.operations.requests.uncertain_calls import (
    find_uncertain_match,
    request_after_rollback,
)
from osprotocol._runtime.operations.steps.call import StepCall
from osprotocol._runtime.operations.steps.discarded_results import warn_before_repeating
from osprotocol._runtime.operations.steps.retries import finish_retry_delay
from osprotocol._runtime.operations.steps.start import start_entry
from osprotocol._runtime.operations.steps.transactional import has_receipt_key
from osprotocol._runtime.replay.finished_cleanups import cleanup_warning, cleanups_in_host
from osprotocol._runtime.replay.records import Recorded
from osprotocol._runtime.stored.events import POSTPONED
from osprotocol.protocol.events import STEPS_RUNNING


class EarlierWork(NamedTuple):
    """What earlier passes and attempts have done for a call.

    Attributes:
        outcome: the outcome to use instead of executing the step; None if the step must be executed.
        failures: how many tries of the step have already failed.
    """

    outcome: Event | c.Entry | None = None
    failures: int = 0


_NO_WORK = EarlierWork()


async def reuse_earlier_work(call: StepCall, begun: Recorded | None) -> EarlierWork:
    """Find out whether a step has run before, and ask a person if that is unknown.

    `begun` is the unfinished record at the step's position, if there is one. An outcome that is returned has been
    journaled at this position. If the step must be executed, it has received its idempotency key.
    """
    earlier: Recorded | Match | None = begun
    if begun is None and _may_have_moved(call.attempt):
        earlier = await _find_elsewhere(call)
    match earlier:
        case None:
            call.assign_key_and_title(None)
            warn_before_repeating(call)
            # `discarded`: a retry has begun a rolled-back saga again, in which this step may have run.
            if call.attempt.history.markers.discarded and call.definition.options.at_most_once:
                return await _ask_if_undone(call)
            return _NO_WORK
        # A record that may or may not be of this call.
        case Match() as uncertain:
            call.assign_key_and_title(None)
            request = uncertain_call_request(uncertain, call.position, call.name)
            return EarlierWork(await _ask_if_same_call(call, request))
        case Recorded(completed=None) as unfinished:
            call.assign_key_and_title(unfinished)
            warn_before_repeating(call)
            return EarlierWork(await _resume(call, unfinished), unfinished.retries)
        case finished:
            return EarlierWork(finished.completed)


def _may_have_moved(attempt: Attempt) -> bool:
    """Return whether the record of a call may be at another position.

    That is possible if a record has lost its position in a retry, or is provisionally matched to a changed call.
    """
    history = attempt.history
    if history.recorded or history.retry_event_number:  # otherwise, avoid creating the matcher
        return history.has_leftovers or bool(attempt.matcher.provisional_matches)
    return history.has_leftovers


async def _find_elsewhere(call: StepCall) -> Recorded | Match | None:
    """Look for the record of the same call at other positions.

    Returns:
        The record, which has been taken and journaled at this position, if it is certainly of the same call. A `Match`
        if it may be of another call, so that a person has to decide. None if the step must be executed.
    """
    attempt, matcher = call.attempt, call.attempt.matcher
    if attempt.history.reusable:
        await attempt.pass_boundary(call.branch, durable=False)
        candidate = matcher.find_reusable(call)
        if candidate is None:
            # Let the matcher notice if hosted code has left the path of the earlier attempt.
            matcher.note_divergence(call.position)
        elif candidate.verdict is not MatchResult.SAME:
            return candidate
        else:
            attempt.history.reusable.remove(candidate.recorded)
            await record_reused(attempt, call.branch, call.position, candidate.recorded)
            return candidate.recorded
    if not _may_have_moved(attempt):
        return None  # other branches have taken all records meanwhile
    if (failed := matcher.find_undone(call)) is not None:
        _warn_of_hosted_cleanup(call, failed.recorded)
        return None  # the step has failed before, and the retry is meant to execute it
    return await find_uncertain_match(attempt, call.branch, call)


def _warn_of_hosted_cleanup(call: StepCall, failed: Recorded) -> None:
    """Warn if code in `ctx.host` repeats a failed step although its error handler may already have cleaned up.

    The handler's steps in the earlier attempt may have undone work that the retry keeps.
    """
    # Only a step that hosted code calls has a calling task. `is_guarded` is about an error handler around that call.
    task = call.branch.calling_task
    is_guarded = task is not None and is_before_handler(application_frames(task))
    if is_guarded and (cleanups := cleanups_in_host(call.attempt.history, failed)):
        call.attempt.claim.warn_once(cleanup_warning(cleanups))


async def _resume(call: StepCall, unfinished: Recorded) -> Event | c.Entry | None:
    """Continue a step that had begun. Return the outcome that a person chose, or None if it must be executed."""
    begun = unfinished.begun
    if begun is None or begun.type in (POSTPONED, STEPS_RUNNING):
        return None  # a postponed step never ran, and a step recorded only as running may run twice
    if begun.type == "step.retrying":
        await finish_retry_delay(call, begun)
        return None
    # What remains is a step that has recorded its start, or a request about it, and has no outcome.
    await call.attempt.pass_boundary(call.branch, durable=False)
    has_receipt = call.definition.options.transaction is not None and has_receipt_key(call)
    if has_receipt and begun.type == "step.started":
        return None  # the receipt of a transactional step shows whether it has had its effect
    return await _ask_what_happened(call, begun)


async def _ask_what_happened(call: StepCall, begun: Event) -> Event | c.Entry | None:
    """Ask a person about an interrupted at-most-once step. Return the outcome they choose; None to execute the step."""
    attempt, position = call.attempt, call.position
    prompt = (
        f"Step {call.name!r} was interrupted while it was running, so it may or may not have had its effect. "
        """Answer 'retry' to run it again, or {"action": "skip", "value": ...} to give its result instead."""
    )
    payload = {"reason": "interrupted", "step": call.name, "key": position}
    record_at_position = attempt.history.recorded.get(position)
    if record_at_position is not None and record_at_position.is_attention:
        # The step is from an earlier attempt, so its position has only the request.
        begun = record_at_position.start_record
    choice = await _request(call, prompt, payload).ask(is_opened=begun.type == "request.opened")
    # Readers of the run's stream must drop whatever the interrupted try has sent. 1 is the number of the try.
    attempt.worker.running.parts.discard(StepParts(attempt.journal, call.name, position, 1))
    return await _record_choice(call, choice)


async def _ask_if_undone(call: StepCall) -> EarlierWork:
    """Ask a person about an at-most-once step, if a saga that has rolled back may already have executed it."""
    request = await request_after_rollback(call.attempt, call.branch, call)
    return _NO_WORK if request is None else EarlierWork(await _ask_if_same_call(call, request))


async def _ask_if_same_call(call: StepCall, request: AttentionRequest) -> Event | c.Entry | None:
    """Ask a person whether a step repeats an earlier call. Return the outcome they choose; None to execute the step."""
    await call.attempt.pass_boundary(call.branch, durable=False)
    # With a start and no outcome, the step is in doubt, so a later pass finds the request through `_resume`.
    call.attempt.journal.record(start_entry(call))
    choice = await _request(call, *request).ask(is_opened=False)
    return await _record_choice(call, choice)


def _request(call: StepCall, prompt: str, payload: dict[str, Any]) -> OutcomeRequest:
    """Return the request in which a person has the step executed, gives its result, or accepts a record."""
    return OutcomeRequest(call.attempt, call.branch, call.position, prompt, payload, call.definition.result)


async def _record_choice(call: StepCall, choice: Choice) -> Event | c.Entry | None:
    """Record and return the outcome that a person has chosen; None if they have chosen to execute the step."""
    match choice:
        case None:
            return None
        case GivenResult(json):
            entry = call.result_entry(json.encode())
            await call.attempt.journal.record_outcome(call.branch, entry)
            return entry
        case AcceptedRecord(digest):
            accepted = call.attempt.matcher.take_accepted(call.position, call, digest)
            await record_reused(call.attempt, call.branch, call.position, accepted)
            return accepted.completed
