"""Acts on the rehearsal of a run whose code and journal disagree. The worker keeps its claim meanwhile."""

from __future__ import annotations

from osprotocol._engine.worker.journal_loader import pages_of
from osprotocol._lifecycle import commands as c
from osprotocol._runtime.calls.compare import Difference
from osprotocol._runtime.core.attempt import Attempt
from osprotocol._runtime.core.attention import stop_for
from osprotocol._runtime.rehearsal import rehearse
from osprotocol._runtime.replay import OLD_CODE, PATCH
from osprotocol._store.transaction import Transaction
from osprotocol.errors import StoreError


async def settle(attempt: Attempt, difference: Difference) -> None:
    """Record the patches with which the code fits, and release the run. If there are none, stop it."""
    claim = attempt.claim
    try:
        events = [one async for page in pages_of(attempt.worker, claim.state, claim.state.chapter) for one in page]
        found = await rehearse(attempt.worker, claim.workflow, claim.state, events)
    except StoreError:
        claim.release()
        return
    patches = [patch for patch in found.replay.patches if patch[1] in found.assumed]
    if difference.may_replace and not patches:
        patches = [(at, OLD_CODE + name) for name, at in attempt.replay.declined.items()]
    entries = tuple(c.Entry(PATCH, *patch) for patch in patches if patch not in attempt.replay.patches)

    def record_patches(transaction: Transaction) -> None:
        transaction.apply(claim.key, c.Record(claim.epoch, entries))
        claim.hand_over(transaction, to_others=False)

    if entries and not found.differences:
        attempt.out.transact(record_patches)
    else:
        stop_for(attempt.out, attempt.residence, attempt.replay, found.difference or difference)
