"""Deletes whole runs: by their id (`delete`), in a `prune`, or after their retention period (`delete_expired_runs`).

A run is deleted with its *family*: the run and all its descendants, the *members*. Each deletion takes
`_DELETION_LOCK`, and then has three stages:

1. `retention_facts.py` reads the facts about the families.
2. `retention_plan.py` decides from them which may be deleted. An *obstacle* is a reason to keep a family.
3. `_delete_runs` deletes the runs. A new table with rows of a run needs an entry in `_DELETE_QUERIES`.

The *cutoff* tells the plan which other runs will stay, and so may need a family: those that ended at or after that
instant. With None, only unfinished runs count. A *reply key* is the ``Idempotency-Key`` of an HTTP request, under which
its response is stored.
"""

import asyncio
import logging
from collections.abc import Sequence
from dataclasses import replace
from functools import partial
from typing import NamedTuple

from osprotocol._engine.runs import admission, deleted_ticks, reapproval
from osprotocol._engine.runs.retention_facts import (
    ReferenceReader,
    read_families_to_prune,
    read_family_to_delete,
    read_predecessor,
    read_remaining_relatives,
)
from osprotocol._engine.runs.retention_plan import DeletionPlan, Obstacle, find_obstacle, plan_deletion, plan_heirs
from osprotocol._lifecycle import commands as c
from osprotocol._lifecycle.formats import STEP_LIMITS
from osprotocol._lifecycle.state import RunState
from osprotocol._store import message_scope
from osprotocol._store.interface import Store
from osprotocol._store.large_values import release_values_of
from osprotocol._store.tallies import count_deleted
from osprotocol._store.thread import DatabaseThread
from osprotocol._store.transaction import REPLY_RETENTION_US, Transaction
from osprotocol.engine import Acting, operating_system_user
from osprotocol.errors import (
    DuplicateRequestError,
    InvalidTransitionError,
    OSProtocolError,
    RunNotFoundError,
    StoreError,
)
from osprotocol.protocol._pruning import KeptReason

_DELETION_LOCK = "outlived runs"
"""The lock that every deletion takes. A deletion appends no event, so nothing else would make two of them conflict."""
_ALL_RETRIES_STAY = 0
"""The cutoff for expired runs, which is before the end of any run.

Each run has its own retention period, so any retry that still exists counts as a run that stays.
"""
_WRITE_CHECK_CHARACTERS = 32_768
"""How much `check_writable` writes: about as much as a small run needs."""
_DELETE_QUERIES = (
    "delete_run",
    "delete_journal",
    "delete_notifications",
    "delete_requests",
    "delete_logs",
    "delete_hook",
    "delete_taken",
    "delete_parts",
    "delete_kept_parts",
    "delete_checkpoints_of_run",
    "delete_joined_keys",
    "delete_abandoned_deliveries",
)
"""The queries that delete a run's rows, each of which takes the run's key."""
_ERASE_QUERIES = ("erase_replies", "delete_audit_texts")
"""The queries that erase a run's data from stored responses and audit records, each of which takes the run's id."""

_log = logging.getLogger("osprotocol")


class DeleteRequest(NamedTuple):
    """A person's request to delete a run with its children."""

    run: RunState
    actor: Acting | None  # None for the user of this process


def delete(transaction: Transaction, requests: list[DeleteRequest]) -> list[Exception | None]:
    """Delete ended runs with their children. Return for each request the error that rejects it, or None.

    The writer passes all requests that share a commit in one call.
    """
    transaction.lock(_DELETION_LOCK)
    members_or_errors = transaction.for_each(partial(_members_or_error, ReferenceReader(cutoff=None)), requests)

    deleted: set[int] = set()
    used_reply_keys: set[str] = set()
    errors: list[Exception | None] = []
    for (run, actor), members in zip(requests, members_or_errors, strict=True):
        reply_key = None if actor is None else actor.reply_key
        # `check_reply_key` ran before any request of this batch used its key, so catch a repetition here.
        if reply_key is not None and reply_key in used_reply_keys:
            errors.append(DuplicateRequestError(reply_key))
        elif isinstance(members, Exception):
            errors.append(members)
        elif run.key in deleted:  # by an earlier request of this batch
            errors.append(RunNotFoundError(run.id))
        else:
            newly_deleted = members - deleted
            _audit_deleted_decisions(transaction, newly_deleted, actor)
            transaction.audit("run.delete", actor, run.id, {"runs": len(newly_deleted)}, by=operating_system_user())
            deleted |= members
            if reply_key is not None:
                used_reply_keys.add(reply_key)
            errors.append(None)
    if deleted:
        _delete_runs(transaction, deleted)
    return errors


def _members_or_error(
    references: ReferenceReader, transaction: Transaction, request: DeleteRequest
) -> set[int] | Exception:
    """Return the keys of the runs that a request deletes, or the error that rejects it. Writes nothing."""
    try:
        transaction.check_reply_key(request.actor)
        family = read_family_to_delete(transaction, request.run.key, references)
        if (obstacle := find_obstacle(family, cutoff=None)) is not None:
            return _error_for(obstacle, request.run.id)
        if transaction.is_dry_run:
            # A dry run collects reads for one round trip. Add those that `_audit_deleted_decisions` will make.
            reapproval.decided_children(transaction, family.members)
    except OSProtocolError as error:
        if isinstance(error, transaction.batch_errors):
            raise  # it fails the whole batch
        return error
    return family.members


def _error_for(obstacle: Obstacle, run_id: str) -> OSProtocolError:
    """Return the error that explains why a person cannot delete a run. Webhooks never block such a deletion."""
    if obstacle.kind == "missing":  # another caller has deleted it meanwhile
        return RunNotFoundError(run_id)
    if obstacle.kind == "unfinished":
        return InvalidTransitionError(obstacle.run_id, "delete", "not final", "it has not ended; cancel it first")
    return InvalidTransitionError(run_id, "delete", "still needed", f"unfinished run {obstacle.run_id} may need it")


def prune(
    transaction: Transaction, keys: Sequence[int], before: int, actor: Acting | None
) -> tuple[int, dict[int, KeptReason]]:
    """Delete the runs with these `keys`, together with their children.

    The caller has chosen runs that ended before the instant `before`. A run stays if another run needs it, or if a
    webhook has yet to read its events.

    Returns:
        How many runs were deleted, including children, and the reason for each of the `keys` that stays.
    """
    transaction.lock(_DELETION_LOCK)
    plan = plan_deletion(read_families_to_prune(transaction, keys, cutoff=before), cutoff=before)
    _apply_prune(transaction, plan, actor)
    if plan.deleted:
        transaction.audit("runs.prune", actor, None, {"runs": len(plan.deleted)}, by=operating_system_user())
    reason_by_key: dict[int, KeptReason] = {
        key: "webhook" if obstacle.kind == "webhook" else "needed" for key, obstacle in plan.obstacle_by_root.items()
    }
    return len(plan.deleted), reason_by_key


def delete_expired_runs(transaction: Transaction, limit: int) -> None:
    """Delete up to `limit` runs whose retention period (``keep=``) has passed, with their children.

    A run that another run or a webhook still needs is kept, and checked again later.
    """
    transaction.lock(_DELETION_LOCK)
    keys = transaction.keys("outlived_runs", transaction.now, limit)
    deleted: set[int] = set()
    with transaction.isolated("cannot delete the runs whose keep= has passed"), transaction.savepoint():
        families = read_families_to_prune(transaction, keys, cutoff=_ALL_RETRIES_STAY)
        plan = plan_deletion(families, cutoff=_ALL_RETRIES_STAY)
        _apply_prune(transaction, plan, None)
        deleted = plan.deleted
    # Set the retention period of each kept run to its age plus a tenth, when it is checked again.
    transaction.execute_many("keep_longer", ((key, transaction.now) for key in keys if key not in deleted))


def _apply_prune(transaction: Transaction, plan: DeletionPlan, actor: Acting | None) -> None:
    """Delete the runs of a plan. Recent failures among them are tallied, so that they still count as incidents."""
    if plan.deleted:
        _audit_deleted_decisions(transaction, plan.deleted, actor)
        count_deleted(transaction, map(transaction.state, plan.deleted))
        _delete_runs(transaction, plan.deleted)


def _audit_deleted_decisions(transaction: Transaction, deleted: set[int], actor: Acting | None) -> None:
    """Write an audit record for each deleted child run whose decisions a fork of another run would ask for again."""
    actor = actor and replace(actor, reply_key=None)  # the caller's own record answers a repeated request
    for run_id in reapproval.decided_children(transaction, deleted):
        transaction.audit("decisions.delete", actor, run_id, by=operating_system_user())


def _delete_runs(transaction: Transaction, deleted: set[int]) -> None:
    """Delete the rows of whole families, and update what refers to them. It checks nothing: the plan has done that."""
    keys = sorted(deleted)
    transaction.for_each(partial(_unlink_from_predecessor, deleted), keys)
    runs = [transaction.state(key) for key in deleted]

    # These need the rows of the runs, so they come first.
    # Remember the due times of scheduled runs, so that no schedule starts them again.
    deleted_ticks.record(transaction, runs)
    message_scope.store_successor_scopes(transaction, runs)
    message_scope.erase_messages(transaction, runs)
    # An heir replaces a deleted run as the starter of other runs; ``move_starts`` below stores that.
    heir_by_id = plan_heirs(runs, read_remaining_relatives(transaction, runs))
    quotas = admission.Quotas(admission.rows_in(transaction))
    # The starts of deleted runs still count against rate limits. Drop the expired entries, and add these runs.
    transaction.execute("forget_deleted_starts", transaction.now)
    admission.remember_starts(transaction, runs, quotas)

    key_rows = [(key,) for key in keys]
    for query in _DELETE_QUERIES:
        transaction.execute_many(query, key_rows)
    # A stale wait stays in its limit's queue until it is next, but must not outlive its run.
    transaction.execute_many("delete_step_waits", ((run.key,) for run in runs if run.format >= STEP_LIMITS))
    transaction.execute_many("move_starts", sorted(heir_by_id.items()))
    for query in _ERASE_QUERIES:
        transaction.execute_many(query, sorted((run.id,) for run in runs))
    release_values_of(transaction, keys)
    # This event lets other processes notice the deletion.
    transaction.leave_tombstone(len(keys))


def _unlink_from_predecessor(deleted: set[int], transaction: Transaction, key: int) -> None:
    """Clear the link to a deleted run in the run from which it was retried or forked, if that run remains."""
    predecessor = read_predecessor(transaction, transaction.state(key))
    if predecessor is not None and predecessor.key not in deleted:
        transaction.apply(predecessor.key, c.ForgetSuccessor())


def forget_expired(transaction: Transaction) -> None:
    """Delete the stored responses that have expired, and the abandoned deliveries of deleted runs."""
    transaction.execute("forget_replies", transaction.now - REPLY_RETENTION_US)
    transaction.execute("forget_orphaned_deliveries")


async def reclaim_space(store: Store, thread: DatabaseThread) -> None:
    """Shrink the store in steps, so that others can commit between them, and close `thread` afterwards.

    A `StoreError` is only logged, because the runs are already deleted, and new runs will reuse their space.
    """
    outcomes: asyncio.Queue[bool | Exception] = asyncio.Queue()

    def shrink() -> bool | Exception:
        try:
            return store.shrink()
        except Exception as error:  # noqa: BLE001 - a job of the thread may not raise
            return error

    outcome: bool | Exception = True  # `Store.shrink` returns True while there is more to give back.
    try:
        while outcome is True:
            thread.submit(shrink, outcomes.put_nowait)
            outcome = await outcomes.get()
    finally:
        await thread.close()
    if isinstance(outcome, StoreError):
        _log.warning("cannot give the space of the pruned runs back, so new runs reuse it: %s", outcome)
    elif isinstance(outcome, Exception):
        raise outcome


def check_writable(transaction: Transaction) -> None:
    """Check that the store is writable: write as much as a small run needs, and then free most of that space."""
    for value in ("." * _WRITE_CHECK_CHARACTERS, str(transaction.now)):
        transaction.execute("put_setting", "touched", value)
