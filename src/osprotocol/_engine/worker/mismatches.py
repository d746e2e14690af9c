"""Decides, with replay checks, what happens to a claimed run whose code no longer matches its journal.

A *patch* is a call of `ctx.patched(name)`, which chooses between old and new code. A run without a record of the patch
normally took the old code, so a pass *declines* the patch: the call returns False. But if the new code was first
deployed without `ctx.patched`, the run took the new code and recorded no patch; that is a *late* patch.

A *replay check* (`_runtime/replay_check.py`) replays the journal without any effects, and tries both ways. Its result
is a *trial*: `assumed` has the names of the patches that it had to take as late. `differences` is empty if the code
then matches, and `difference` is the first of them or None.

`Worker` calls both functions while it keeps its claim:

- `resolve_mismatch`, if a pass meets a difference after it has declined a patch, or meets an edited call that a person
  could accept. `Attempt._stop_for` stops the run for any other difference at once.
- `find_earlier_patches`, while `journal_loader.py` loads a journal.
"""

from collections.abc import Iterator

from osprotocol._engine.worker.journal_loader import read_pages
from osprotocol._lifecycle import commands as c
from osprotocol._lifecycle.state import Event, RunState
from osprotocol._runtime.calls.compare import Difference
from osprotocol._runtime.calls.describe import uses_patches
from osprotocol._runtime.core.attempt import Attempt, Host
from osprotocol._runtime.core.attention import stop_mismatched_run
from osprotocol._runtime.replay_check import ReplayTrial, check_replay
from osprotocol._runtime.stored.events import PATCH
from osprotocol._runtime.stored.markers import OldCode
from osprotocol._store.transaction import Transaction
from osprotocol._values.json import decode
from osprotocol.errors import StoreError


async def resolve_mismatch(attempt: Attempt, difference: Difference) -> None:
    """Run a replay check for an attempt that has met a difference, and release or stop its run.

    - If the code matches with late patches, these are recorded, and the run is released for another pass.
    - If it matches without any, and `Difference.may_replace` is set, `OldCode` markers are recorded instead, and the
      run is released too.
    - If it does not match, or there is nothing to record, the run is stopped for the difference.

    The second case arises because a new call may replace a record whose outcome no code has seen, such as an open
    request. A pass does not do so while a late patch could explain the conflict (`Attempt.may_have_late_patch`), and
    reports a difference. The check does replace the record, and so matches. The markers rule out a late patch, so that
    the next pass replaces the record too.
    """
    claim = attempt.claim
    try:
        events = await read_chapter(attempt.worker, claim.state)
        trial = await check_replay(attempt.worker, claim.workflow, claim.state, events)
    except StoreError:
        # Without the journal nothing can be decided, so leave the run to a later claim.
        claim.release()
        return
    keeps_old_code = difference.may_replace and not trial.assumed
    entries = tuple(_old_code_markers(attempt) if keeps_old_code else _assumed_patches(attempt, trial))

    def record_and_release(transaction: Transaction) -> None:
        transaction.apply(claim.key, c.Record(claim.epoch, entries))
        # Release the run, and let any worker claim it again, including this one.
        claim.hand_over(transaction, to_others=False)

    if entries and not trial.differences:
        attempt.write_buffer.transact(record_and_release)
    else:
        # The trial's difference is preferred, because the check withdraws an offer to accept an edit if the code makes
        # the recorded call later on.
        stop_mismatched_run(attempt.write_buffer, attempt.eviction, attempt.history, trial.difference or difference)


def _assumed_patches(attempt: Attempt, trial: ReplayTrial) -> Iterator[c.Entry]:
    """Yield a record for each patch that the replay check assumed and that the journal lacks."""
    for position, patch_name in trial.history.patches:
        if patch_name in trial.assumed and (position, patch_name) not in attempt.history.patches:
            yield c.Entry(PATCH, position, patch_name)


def _old_code_markers(attempt: Attempt) -> Iterator[c.Entry]:
    """Yield a marker for each patch whose old code this pass took, unless the journal has that marker."""
    # A patch is declined if `ctx.patched` has answered False in this pass.
    for patch_name, position in attempt.cursor.declined_patches.items():
        if not attempt.history.markers.has(position, OldCode(patch_name)):
            # A marker is stored as a `PATCH` event with a reserved name.
            yield c.Entry(PATCH, position, OldCode(patch_name).name)


async def find_earlier_patches(attempt: Attempt) -> None:
    """Before a retry with changed code begins, find the late patches whose new code the failed attempt took.

    The failed attempt is replayed with the present code. If it matches, the assumed patches are noted in the history of
    the retry, in memory only. This is called for every journal that `catch_up` loads, and returns at once unless the
    run is such a retry and its code uses patches.

    Raises:
        StoreError: a journal cannot be read.
    """
    claim, worker = attempt.claim, attempt.worker
    # The code was edited if a result that the retry may reuse was written by another source version.
    is_edited = any(record.completed and not attempt.caller.has_written(record) for record in attempt.history.reusable)
    if not (is_edited and uses_patches(claim.workflow)):
        return
    failed_run = claim.state
    events = await read_chapter(worker, claim.state)
    # The failed attempt is in this journal, before the last retry, or else in the run from which this one was made.
    if retry_indexes := [index for index, event in enumerate(events) if event.type == "run.retrying"]:
        events = events[: retry_indexes[-1]]
    else:
        # With reusable records and no retry in its journal, the run is a retry or fork, and so has an `origin`.
        source = await worker.readers.read_small(lambda reader: reader.find(decode(claim.state.origin)["runId"]))
        if source is None:
            return  # That run has been deleted.
        failed_run = source
        events = await read_chapter(worker, source)
    trial = await check_replay(worker, claim.workflow, failed_run, events)
    if not trial.differences:
        attempt.history.note_earlier_patches(trial.assumed)


async def read_chapter(worker: Host, run: RunState) -> list[Event]:
    """Read the events of a run's current chapter."""
    return [event async for page in read_pages(worker, run, run.chapter) for event in page]
