"""Stops a run with an attention request: its code and journal disagree, a record is damaged, or it grows too long."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

from osprotocol._foundation import limits
from osprotocol._lifecycle import commands as c
from osprotocol._lifecycle.formats import SAFE_RECOVERY, tried_field
from osprotocol._lifecycle.holds import attention_for
from osprotocol._runtime.core.mismatch import INPUT, Difference
from osprotocol._runtime.replay import MISMATCHED, NEAR_LIMIT
from osprotocol._runtime.signals import Unwind
from osprotocol._runtime.versions import definitions_elsewhere
from osprotocol._values.json import digest as digest_of
from osprotocol._values.json import encode
from osprotocol.errors import CorruptDatabaseError

if TYPE_CHECKING:
    from osprotocol._runtime.core.attempt import Attempt
    from osprotocol._store.transaction import Transaction


def untried_codes(attempt: Attempt, for_input: bool) -> set[str]:
    """Read the code versions with which other workers would execute a run, and which have not mismatched."""
    worker, reader, tried = attempt.worker, attempt.worker.store.here, attempt.replay.mismatched_codes
    living = reader.rows("living_workers")
    found = definitions_elsewhere(living, worker.key, attempt.state, reader.load, worker.clock.now())
    if for_input:
        return {one.input_code for one in found} - tried - {attempt.workflow._input_code}
    return {one.code for one in found} - tried


def stop_for(attempt: Attempt, difference: Difference) -> None:
    """Stop a run whose code and journal disagree, before it has any further effect.

    If another worker has other code that has not failed on the run, release the run to it. Otherwise, ask a person.
    """
    worker, key, workflow, for_input = attempt.worker, attempt.key, attempt.workflow, difference.key == INPUT
    codes = {"code": workflow.code, "inputCode": workflow._input_code} if for_input else {"code": workflow.code}
    tried = {*attempt.replay.mismatched_codes, *codes.values()}
    note = encode({**codes, "key": difference.key, "recorded": difference.recorded, "asked": difference.asked})
    authors, has_cleanup = {one.code for one in attempt.replay.recorded.values()}, _may_have_cleanup(attempt)

    def record_mismatch(transaction: Transaction) -> Any:
        if transaction.state(key).cancel == "asked" and attempt.judging:
            return None  # the verdict needs this claim, and releases it
        state = transaction.apply(key, c.Note(MISMATCHED, note)).state
        workers = transaction.rows("living_workers")

        def elsewhere() -> set[str]:
            found = definitions_elsewhere(workers, worker.key, state, transaction.state_if_any, transaction.now)
            return {one.code for one in found if (one.input_code if for_input else one.code) not in tried}

        if state.cancel == "cancelling" and not has_cleanup:
            return transaction.apply(key, c.EndCancelled(attempt.epoch))
        if state.cancel == "cancelling" and not (elsewhere() and elsewhere() <= authors):
            # An older worker whose code does not match either would end the run without its cleanup.
            state = transaction.apply(key, c.RequireFormat(attempt.epoch, SAFE_RECOVERY)).state
        others = elsewhere()
        if not others and not difference.may_replace and not attention_for(state, "mismatch"):
            payload = encode({**difference.payload, tried_field(state.format): sorted(tried)})
            return _open_attention_request(transaction, attempt, difference.prompt, payload)
        decision = transaction.apply(key, c.Yield(attempt.epoch, attempt.seen, release=True, runnable=True))
        if others:
            worker.left[key] = decision.state.event
        return decision

    attempt.out.transact(record_mismatch)
    if not attempt.unwinding:
        attempt.leave(None)


def _may_have_cleanup(attempt: Attempt) -> bool:
    """Return False for a task, and for a run whose input no code could read so far."""
    replay = attempt.replay
    has_executed = replay.counts["run.claimed"] > replay.counts[MISMATCHED] + 1 or attempt.state.chapter > 1
    return not attempt.workflow._is_task and (has_executed or bool(replay.recorded))


def stop_for_damage(attempt: Attempt, error: CorruptDatabaseError) -> None:
    """Stop a run and ask a person, because a record that it needs is damaged: a child's result or an answer."""
    prompt = f"A record that this run needs is damaged ({error}), so it was stopped. Cancel it, or restore a backup."
    attend(attempt, prompt, {"reason": "damaged"})


def check_length(attempt: Attempt) -> None:
    """Stop a run whose journal grows without end.

    Raises:
        Unwind: the journal has reached its limit, and an attention request is opened.
    """
    most = limits.EVENTS_PER_RUN
    if attempt.state.event < most * 4 // 5:
        return
    length = attempt.state.length - attempt.replay.uncounted
    if length >= most and attempt.state.cancel == "none":  # a cleanup is limited by its time
        prompt = (
            f"The run was stopped because its journal has {length} events, over the limit EVENTS_PER_RUN = {most}. "
            f"Cancel the run, and split its work into child runs, or into chapters with ctx.continue_with(...)."
        )
        attend(attempt, prompt, {"reason": "limit", "limit": "EVENTS_PER_RUN"})
        raise Unwind
    if length >= most * 4 // 5 and not attempt.replay.is_limit_noted:
        attempt.replay.is_limit_noted = True
        note = encode({"events": length, "limit": most})
        attempt.out.transact(lambda transaction: transaction.apply(attempt.key, c.Note(NEAR_LIMIT, note)))
        line = f"stops at EVENTS_PER_RUN = {most}; move part of its work to child runs, or call ctx.continue_with(...)"
        attempt.worker.log(attempt, "warning", f"this run has {length} events and {line}", None, {})


def attend(attempt: Attempt, prompt: str, payload: dict[str, Any]) -> None:
    """Release the run and open an attention request."""
    text = encode(payload)
    attempt.out.transact(lambda transaction: _open_attention_request(transaction, attempt, prompt, text))
    if not attempt.unwinding:
        attempt.leave(None)


def _open_attention_request(transaction: Transaction, attempt: Attempt, prompt: str, payload: str) -> Any:
    digest = digest_of(payload.encode())
    command = c.OpenRequest(
        attempt.epoch, transaction.next_request_key(), "attention", None, prompt, payload, digest, release=True
    )
    return transaction.apply(attempt.key, command)
