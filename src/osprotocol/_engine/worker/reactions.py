"""Checks, before a fork's first pass, that its records can be replayed without the decisions that it requests again.

`_runtime/replay/reactions.py` has the rule and the terms. The check has no effects, and ends in one of four ways:

- The code reaches all records. The marker is cleared, and the pass begins.
- It differs in a way that no decision explains. The pass begins, and reports the mismatch.
- It misses a possible reaction. These lose their positions, and the run is released for another check.
- It misses one that cannot lose its position. The run fails.
"""

from collections.abc import Sequence

from osprotocol._engine.runs.reapproval import split_saga_error
from osprotocol._engine.worker.mismatches import read_chapter
from osprotocol._lifecycle import commands as c
from osprotocol._lifecycle.state import Event
from osprotocol._runtime.core.attempt import Attempt
from osprotocol._runtime.failures import error_info
from osprotocol._runtime.replay.finished_cleanups import cleanups_in_fork_warning
from osprotocol._runtime.replay.reactions import Reactions, reactions_to_set_aside, unchecked_reactions
from osprotocol._runtime.replay_check import ReplayCheck, check_replay
from osprotocol._runtime.stored.markers import WHOLE_RUN, PossibleReactions
from osprotocol._store.rows import LogRow
from osprotocol._store.transaction import Transaction
from osprotocol._values.json import encode


class _RecordsCheck(ReplayCheck):
    """A replay check that ends with the last record, whatever the code awaits then.

    Attributes:
        is_stuck: the code waits for something else than the next record, as opposed to making another call there.
    """

    is_stuck = False

    def pump(self) -> None:
        if self.cursor.is_caught_up and not self.pending_work.is_code_running:
            self.eviction.leave(None)
        else:
            super().pump()

    def _on_stuck(self) -> None:
        self.is_stuck = True
        super()._on_stuck()


def needs_check(events: Sequence[Event]) -> bool:
    """Return whether `check_reactions` has work to do for a run with this journal."""
    markers = (event for event in reversed(events) if event.name == PossibleReactions.name)
    return next((marker.value is not None for marker in markers), False)


async def check_reactions(attempt: Attempt) -> None:
    """Check a loaded fork that has possible reactions, and give up its claim unless its pass may begin.

    Raises:
        StoreError: the journal cannot be read.
    """
    claim, worker = attempt.claim, attempt.worker
    if (reactions := unchecked_reactions(attempt.history)) is None:
        return
    events = await read_chapter(worker, claim.state)
    check = _RecordsCheck(worker, claim.workflow, claim.state, events)
    await check.finish()
    difference = check.difference
    if difference is not None and check.cursor.declined_patches:  # A late patch may explain it; see `mismatches.py`.
        difference = (await check_replay(worker, claim.workflow, claim.state, events)).difference
    if claim.is_over:
        return
    if difference is None:
        attempt.journal.mark(WHOLE_RUN, PossibleReactions(), None)
    # An edited call must not pass for a reaction, or it would be executed although the recorded one has had its effect.
    elif difference.key in reactions.positions and (check.is_stuck or not _is_edited(attempt, reactions)):
        _give_up_reactions(attempt, reactions)


def _is_edited(attempt: Attempt, reactions: Reactions) -> bool:
    """Return whether the code is known to be none of the versions that wrote the possible reactions."""
    versions = reactions.source_versions
    return bool(versions) and not any(map(attempt.caller.is_source_version, versions))


def _give_up_reactions(attempt: Attempt, reactions: Reactions) -> None:
    """Release the run without the positions of its possible reactions, or fail it if none of them can be given up."""
    claim, history = attempt.claim, attempt.history
    forgotten, offered = reactions_to_set_aside(history, reactions)
    warning = cleanups_in_fork_warning(history, offered)

    def record(transaction: Transaction) -> None:
        state = transaction.state(claim.key)
        if state.cancel == "cancelling":  # The run has executed nothing, so it has nothing to clean up.
            transaction.apply(claim.key, c.EndCancelled(claim.epoch))
        elif forgotten or offered:
            transaction.apply(claim.key, c.PlanAgain(claim.epoch, forgotten, offered))
            if warning is not None:
                transaction.log(LogRow(claim.key, transaction.now, "warning", warning, state.attempt))
        else:
            error = encode(error_info(split_saga_error(state, "continue", state)))
            transaction.apply(claim.key, c.Fail(claim.epoch, error, retry=False))

    attempt.write_buffer.transact(record)
    # None: only end the attempt, because the transaction gives up the run.
    attempt.eviction.leave(None)
