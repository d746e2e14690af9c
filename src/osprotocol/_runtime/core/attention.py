"""Gives up a run that cannot continue here: to a worker with other code, or to a person."""

from __future__ import annotations

from typing import Any

from osprotocol._lifecycle import commands as c
from osprotocol._lifecycle.formats import SAFE_RECOVERY, tried_field
from osprotocol._lifecycle.holds import attention_for
from osprotocol._runtime.calls.compare import INPUT, Difference
from osprotocol._runtime.core.claim import Claim
from osprotocol._runtime.core.eviction import Eviction
from osprotocol._runtime.core.write_buffer import WriteBuffer
from osprotocol._runtime.replay.history import History
from osprotocol._runtime.stored.events import MISMATCHED
from osprotocol._runtime.versions import definitions_elsewhere
from osprotocol._store.transaction import Transaction
from osprotocol._values.json import digest as digest_of
from osprotocol._values.json import encode


def untried_codes(claim: Claim, history: History, for_input: bool) -> set[str]:
    """Read the code versions with which other workers would execute a run, and which have not mismatched."""
    worker, reader, tried = claim.owner, claim.owner.store.loop_reader, history.mismatched_codes
    living = reader.rows("living_workers")
    found = definitions_elsewhere(living, worker.key, claim.state, reader.load, worker.clock.now())
    if for_input:
        return {one.input_code for one in found} - tried - {claim.workflow._input_code}
    return {one.code for one in found} - tried


def stop_for(write_buffer: WriteBuffer, eviction: Eviction, history: History, difference: Difference) -> None:
    """Stop a run whose code and journal disagree, before it has any further effect.

    If another worker has other code that has not failed on the run, release the run to it. Otherwise, ask a person.
    """
    claim = write_buffer.claim
    worker, key, workflow, for_input = claim.owner, claim.key, claim.workflow, difference.key == INPUT
    codes = {"code": workflow.code, "inputCode": workflow._input_code} if for_input else {"code": workflow.code}
    tried = {*history.mismatched_codes, *codes.values()}
    note = encode({**codes, "key": difference.key, "recorded": difference.recorded, "asked": difference.asked})
    authors, has_cleanup = {one.code for one in history.recorded.values()}, _may_have_cleanup(claim, history)

    def record_mismatch(transaction: Transaction) -> Any:
        if transaction.state(key).cancel == "asked" and "cancel" in eviction.verdicts:
            return None  # the verdict needs this claim, and releases it
        state = transaction.apply(key, c.Note(MISMATCHED, note)).state
        workers = transaction.rows("living_workers")

        def elsewhere() -> set[str]:
            found = definitions_elsewhere(workers, worker.key, state, transaction.state_if_any, transaction.now)
            return {one.code for one in found if (one.input_code if for_input else one.code) not in tried}

        if state.cancel == "cancelling" and not has_cleanup:
            return transaction.apply(key, c.EndCancelled(claim.epoch))
        if state.cancel == "cancelling" and not (elsewhere() and elsewhere() <= authors):
            # An older worker whose code does not match either would end the run without its cleanup.
            state = transaction.apply(key, c.RequireFormat(claim.epoch, SAFE_RECOVERY)).state
        others = elsewhere()
        if not others and not difference.may_replace and not attention_for(state, "mismatch"):
            payload = encode({**difference.payload, tried_field(state.format): sorted(tried)})
            return open_attention_request(claim, difference.prompt, payload, transaction)
        return claim.hand_over(transaction, to_others=bool(others))

    write_buffer.transact(record_mismatch)
    eviction.leave(None)


def _may_have_cleanup(claim: Claim, history: History) -> bool:
    """Return False for a task, and for a run whose input no code could read so far."""
    has_executed = history.counts["run.claimed"] > history.counts[MISMATCHED] + 1 or claim.state.chapter > 1
    return not claim.workflow._is_task and (has_executed or bool(history.recorded))


def open_attention_request(claim: Claim, prompt: str, payload: str, transaction: Transaction) -> Any:
    """Release the run, and ask a person."""
    key, digest = transaction.next_request_key(), digest_of(payload.encode())
    command = c.OpenRequest(claim.epoch, key, "attention", None, prompt, payload, digest, release=True)
    return transaction.apply(claim.key, command)
