"""The rules that sagas impose on a retry or fork, including the sagas of descendants and ancestors.

A *saga* is a `ctx.saga` block, whose registered *undos* run in a *rollback* if the block fails. A retry *discards* a
rolled-back saga: it drops the saga's records and executes the whole block again. That is safe only under these rules,
which `kept_records.py` and `retry_fork.py` apply for a new run, and `failed_attempts.py` for an automatic retry:

- Every undo has run (`obstacle_to_retry`).
- An at-most-once step in the saga runs again only if a person confirms it (`calls_to_confirm`).
- A child run inside an incomplete saga is not retried or forked by itself (`check_ancestors`).
- The new saga does not get the random values of a saga that was undone (`avoid_undone_branches`).

A saga is *open* until it has completed or finished its rollback. It is *incomplete* if it is open or has rolled back. A
*call* is a step, a child run or a `ctx.start`, which the journal records as a step.

`plan.forgotten` has the positions that the retry executes again, and `block_of` returns the position of the saga around
a position, if any. A run whose format is below `SAGAS` has no saga.
"""

from collections.abc import Iterable, Iterator
from itertools import chain

from osprotocol._lifecycle import commands as c
from osprotocol._lifecycle.formats import SAGAS
from osprotocol._lifecycle.state import START_STEP, Event, RunState
from osprotocol._runtime.replay.history import History
from osprotocol._runtime.replay.reader import read_journal
from osprotocol._runtime.replay.records import Recorded
from osprotocol._runtime.replay.retry_plan import RetryPlan
from osprotocol._runtime.replay.saga_blocks import block_of, is_in_rollback
from osprotocol._runtime.stored.events import IDEMPOTENCY_KEY_FIELD, PATCH, RECEIPT_MARK
from osprotocol._runtime.stored.markers import DiscardedSaga, UndoneCall
from osprotocol._store.queries import ALL_ROWS
from osprotocol._store.reader import last_successor
from osprotocol._store.rows import run_of_row
from osprotocol._store.transaction import Transaction
from osprotocol._values.json import decode_or
from osprotocol.errors import InvalidTransitionError, _consequences

_UNDO_BY_HAND = f"check what is left of that work and undo it by hand, then start a new run ({_consequences.NEW_RUN})"
"""The advice if a retry is rejected. `_prices.NEW_RUN` is the warning that a new run repeats all work."""

# ------------------------------------------------------- undos that have not run


def obstacle_to_retry(transaction: Transaction, history: History, plan: RetryPlan) -> str | None:
    """Return why a run cannot be retried and what to do instead; None if no saga prevents the retry.

    The obstacle is an undo that has not run: in this run, in a child run that the retry would repeat, or in a
    descendant of such a child.
    """
    if (problem := _missing_undo(history)) is not None:
        return f"it {problem}; {_UNDO_BY_HAND}"
    for run in _families_of(transaction, _newest_runs(transaction, children_to_repeat(history, plan))):
        if run.format < SAGAS or not run.is_final:
            continue
        if (problem := _missing_undo(read_journal(transaction.journal(run.key)))) is not None:
            return f"its child run {run.id} {problem}; {_UNDO_BY_HAND}"
    return None


def _missing_undo(history: History) -> str | None:
    """Return why the work of a saga may not be fully undone; None if no saga has that problem.

    The text continues a sentence whose subject is the run, as in "has skipped the undo refund of a saga".
    """
    for block in history.saga_blocks().values():
        if block.is_open:
            return "has ended before a saga was rolled back"
        if block.skipped_undos:
            return f"has skipped the undo {block.skipped_undos[0]} of a saga"
        # A person has let the rollback continue without waiting.
        if block.has_skipped_wait:
            return "has rolled back a saga before all of its work had ended"
    return None


def children_to_repeat(history: History, plan: RetryPlan) -> Iterator[Recorded]:
    """Yield the records of the child runs whose outcomes a retry does not keep."""
    forgotten = set(plan.forgotten)
    # `reusable` has the records that an earlier retry took from their positions, and that no call has reused yet.
    for record in (*history.recorded.values(), *history.reusable):
        if record.kind == "child" and (record.completed is None or record.position in forgotten):
            yield record


def _newest_runs(transaction: Transaction, records: Iterable[Recorded]) -> list[RunState]:
    """Return the runs that these records have started, each replaced by its newest retry or fork if it has any.

    Deleted runs are left out.
    """
    ids = list(filter(None, (record.run_id for record in records)))
    rows = transaction.prefetch("load_run_by_id", ((run_id,) for run_id in ids))
    transaction.preload(run_of_row(row).key for row in rows)
    return list(filter(None, (last_successor(transaction.find, run_id) for run_id in ids)))


def _families_of(transaction: Transaction, runs: list[RunState]) -> list[RunState]:
    """Return these runs and their descendants."""
    transaction.prefetch("family", ((run.key,) for run in runs))
    keys = [key for run in runs for key in transaction.keys("family", run.key)]
    transaction.preload(keys)
    return list(map(transaction.state, keys))


# ------------------------------------------------- calls that must not run twice


def calls_to_confirm(
    transaction: Transaction, history: History, plan: RetryPlan, *, is_automatic: bool
) -> list[c.Note]:
    """Return a marker for each call of a discarded saga that may be repeated only if a person confirms it.

    These are the calls that may be at-most-once steps, or whose runs may have executed such a step. The saga's records
    are dropped, so only the `UndoneCall` markers remember them. `is_automatic` is true if the retry policy starts the
    retry, and not a person.
    """
    blocks = history.saga_blocks()
    discarded = blocks.keys() & plan.forgotten
    if not discarded:
        return []
    calls = [
        record
        for position, record in history.recorded.items()
        if record.is_call and block_of(position, discarded) and not is_in_rollback(position, blocks)
    ]
    related_runs = _families_of(transaction, _newest_runs(transaction, calls))
    # Only for speed: prefetch journals for `_may_have_unrepeatable_step`, which reads any others by itself.
    transaction.prefetch("events_of_run", ((run.key, run.chapter - 1, ALL_ROWS) for run in related_runs))
    markers = []
    for call in calls:
        # `run_id` is set for a child run and for a `ctx.start`.
        is_unrepeatable_inside = call.run_id is not None and _may_have_unrepeatable_step(transaction, call.run_id)
        if is_unrepeatable_inside or _may_be_unrepeatable(call, is_automatic=is_automatic):
            facts = UndoneCall.Facts(call.kind, call.name or "", call.fingerprint.arguments, is_unrepeatable_inside)
            # A `Note` is an event to write. Every marker is a `PATCH` event, and is told apart by its name.
            markers.append(c.Note(PATCH, facts.text, call.position, UndoneCall.name))
    return markers


def _may_be_unrepeatable(call: Recorded, *, is_automatic: bool) -> bool:
    """Return whether a call may have had its effect, and may be an ``at_most_once`` step.

    The journal does not store that option, but such a step writes ``step.started`` before it executes. A *copied*
    record may have lost that event, and so counts too: one that was inherited from another run, or reused from an
    earlier attempt.

    A wrong True is harmless, because `UndoneCalls` checks the declared option when the code makes the call again. A
    wrong False may repeat an effect.
    """
    if call.is_start:  # a `ctx.start`
        return call.run_id is not None  # the started run may execute such a step later
    # A tentative step only waits for its next try, or was postponed.
    if call.kind != "step" or call.is_tentative:
        return False
    # The effect is unknown if the step failed by being cut off, as by a timeout or a crash.
    has_failed_cleanly = call.failure is not None and not call.has_unknown_effect
    if has_failed_cleanly and not is_automatic:
        return False  # As outside a saga, the person who retries has decided to repeat the failed step.
    # `begun` is the newest event of the step's beginning. An ordinary step has none, and only writes its outcome.
    if call.begun is None:
        # An inherited record has no code version, and a reused outcome has no start time.
        is_copied = call.code is None or call.last.started_at is None  # so its start event may be missing
        return is_copied
    # If the step was in doubt, the request that asked a person about its effect has replaced ``step.started``.
    return call.begun.type == "request.opened" or _is_at_most_once_start(call.begun)


def _may_have_unrepeatable_step(transaction: Transaction, run_id: str) -> bool:
    """Return whether a run or a descendant has begun an at-most-once step; also True if the records are gone."""
    run = transaction.find(run_id)
    if run is None:
        return True  # the run was deleted
    family = _families_of(transaction, [run])
    # `chapter` is 1 only in a run's first chapter.
    if any(member.chapter > 1 for member in family):
        return True  # the records of its earlier chapters may be gone
    return any(map(_is_at_most_once_start, chain.from_iterable(transaction.journal(member.key) for member in family)))


def _is_at_most_once_start(event: Event) -> bool:
    """Return whether an event is the record that an at-most-once step writes before it executes.

    A `ctx.start` and a transactional step also write ``step.started``, and do not count.
    """
    if event.type != "step.started" or (event.name or "").startswith(START_STEP):
        return False
    # Only the idempotency key of a transactional step has this mark.
    return RECEIPT_MARK not in decode_or(event.value, dict, {}).get(IDEMPOTENCY_KEY_FIELD, "")


# ---------------------------------------------------------------- related runs


def check_ancestors(transaction: Transaction, state: RunState, action: str) -> None:
    """Reject the retry or fork of a child run whose work an ancestor has undone, or may still undo.

    Raises:
        InvalidTransitionError: the run or an ancestor was started in a saga that has not completed.
    """
    run = state
    while run.parent is not None:
        parent = transaction.state(run.parent)
        if parent.format >= SAGAS and _may_be_undone(transaction, run, parent):
            advice = (
                f"it is part of a saga of run {parent.id}, which has undone its work or still may; "
                f"if that run has failed, retry it instead"
            )
            raise InvalidTransitionError(state.id, action, state.status.value, advice)
        run = parent


def _may_be_undone(transaction: Transaction, child: RunState, parent: RunState) -> bool:
    """Return whether a child run belongs to a saga of its parent that has not completed, or that was discarded."""
    # A position in an earlier chapter of the parent says nothing about the sagas of the current chapter.
    if child.position is None or transaction.rows("in_past_chapter", child.key):
        return False
    history = read_journal(transaction.journal(parent.key))
    if child.position not in history.recorded:
        return history.markers.is_discarded(child.position)
    incomplete = {position for position, block in history.saga_blocks().items() if block.completed is None}
    return block_of(child.position, incomplete) is not None


def avoid_undone_branches(transaction: Transaction, kept: History, other: RunState | None) -> None:
    """Add markers to `kept`, so that its sagas do not get the random values of those that `other` may have undone.

    The code may pass a random value to a service as an idempotency key. With the same value, the service would treat
    the call as done, although it was undone. Random values derive from the run's seed and from the branch that asks for
    them, and the body of a saga is a numbered branch. So if `other` has rolled back the saga at ``3`` with the body
    ``3.1``, a `DiscardedSaga` marker makes the new run use ``3.3`` (the rollback was ``3.2``).

    Args:
        transaction: reads the journal of `other`. Nothing is written here.
        kept: the history that the new run inherits. It is changed in memory; `note_patch` adds a marker.
        other: a run with the same seed, such as the source of the new run; None if that run is deleted.
    """
    if other is None or other.format < SAGAS:
        return
    history = read_journal(transaction.journal(other.key))
    for position, marker in history.markers.of_class(DiscardedSaga):
        kept.note_patch(position, marker.name)
    for position, block in history.saga_blocks().items():
        if block.completed is None and position not in kept.recorded:
            kept.note_patch(position, DiscardedSaga(block.branch).name)
