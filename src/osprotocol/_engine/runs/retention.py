"""Deletes and prunes whole runs."""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Sequence
from dataclasses import replace
from functools import partial

from osprotocol._engine.runs import admission, deleted_ticks, reapproval
from osprotocol._lifecycle import commands as c
from osprotocol._lifecycle.formats import STEP_LIMITS
from osprotocol._lifecycle.interrupts import counts_as
from osprotocol._lifecycle.notices import LIKE_VETO
from osprotocol._lifecycle.state import RunState
from osprotocol._lifecycle.votes import check_not_decided
from osprotocol._store import message_scope
from osprotocol._store.consumers import active_consumers, has_unread_events
from osprotocol._store.interface import Store
from osprotocol._store.queries import ALL_ROWS
from osprotocol._store.reader import last_successor
from osprotocol._store.rows import RUN_KEY
from osprotocol._store.tallies import count_deleted
from osprotocol._store.thread import DatabaseThread
from osprotocol._store.transaction import REPLY_KEPT_US, Transaction
from osprotocol._values.json import decode
from osprotocol.engine import Acting, operating_system_user
from osprotocol.errors import (
    DuplicateRequestError,
    InvalidTransitionError,
    OSProtocolError,
    RunNotFoundError,
    StoreError,
)
from osprotocol.protocol._pruning import KeptReason
from osprotocol.protocol.run import RunStatus

_DELETING = "outlived runs"
"""The lock of all deletions: they write no event that would conflict."""
_TOUCHED_CHARACTERS = 32_768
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
_ERASE_QUERIES = ("erase_replies", "delete_audit_texts")
"""These take the id of a run, and the others its key."""

_log = logging.getLogger("osprotocol")


def delete(transaction: Transaction, asked: list[tuple[RunState, Acting | None]]) -> list[Exception | None]:
    """Remove final runs and their children, each for a person. Return why a run stays, or None."""
    dependents = _Dependents()

    def check(transaction: Transaction, one: tuple[RunState, Acting | None]) -> set[int] | Exception:
        try:
            return _deletable_family(transaction, one[0].key, one[0].id, one[1], dependents)
        except OSProtocolError as error:
            if isinstance(error, transaction.failures):
                raise
            return error

    transaction.lock(_DELETING)
    removed, answered, outcomes = set[int](), set[object](), list[Exception | None]()
    for (run, who), family in zip(asked, transaction.for_each(check, asked), strict=True):
        if who is not None and who.reply_key is not None and who.reply_key in answered:
            family = DuplicateRequestError(who.reply_key)
        if isinstance(family, Exception) or run.key in removed:
            outcomes.append(family if isinstance(family, Exception) else RunNotFoundError(run.id))
            continue
        _audit_decisions(transaction, family - removed, who)
        transaction.audit("run.delete", who, run.id, {"runs": len(family - removed)}, by=operating_system_user())
        removed |= family
        answered.add(who and who.reply_key)
        outcomes.append(None)
    if removed:
        _remove(transaction, removed)
    return outcomes


def _deletable_family(
    transaction: Transaction, key: int, run: str, who: Acting | None, dependents: _Dependents
) -> set[int]:
    """Return the keys of a run and its children.

    Raises:
        InvalidTransitionError: it, or a child of it, is not final; or an unfinished run may still continue it.
        RunNotFoundError: another caller removed it meanwhile.
    """
    transaction.check_reply(who)
    family = transaction.rows("family", key)
    if not family:
        raise RunNotFoundError(run)
    for _, run_id, ended_at in family:
        if ended_at is None:
            raise InvalidTransitionError(run_id, "delete", "not final", "it has not ended; cancel it first")
    members = {member for member, _, _ in family}
    transaction.preload(members)
    dependent = dependents.find(transaction, members)
    if dependent is not None:
        raise InvalidTransitionError(run, "delete", "still needed", f"unfinished run {dependent} may need it")
    if transaction.is_dry:
        _audit_decisions(transaction, members, who)  # for its reads
    return members


def prune(
    transaction: Transaction, keys: Sequence[int], before: int, who: Acting | None
) -> tuple[int, dict[int, KeptReason]]:
    """Remove some runs that ended before an instant, with their children. Return their number, and why others stay.

    Runs stay if another run needs them, or a webhook has yet to read their events.
    """
    transaction.lock(_DELETING)
    removed, unread = _remove_unneeded(transaction, keys, before, who)
    if removed:
        transaction.audit("runs.prune", who, None, {"runs": len(removed)}, by=operating_system_user())
    return len(removed), {key: "webhook" if key in unread else "needed" for key in keys if key not in removed}


def prune_outlived(transaction: Transaction, most: int) -> None:
    """Remove the first runs whose ``keep`` has passed. Those that `prune` would leave are tried again later."""
    transaction.lock(_DELETING)
    keys, removed = transaction.keys("outlived_runs", transaction.now, most), set[int]()
    with transaction.isolated("cannot delete the runs whose keep= has passed"), transaction.savepoint():
        removed, _ = _remove_unneeded(transaction, keys, 0, None)
    transaction.change_many("keep_longer", ((key, transaction.now) for key in keys if key not in removed))


def _remove_unneeded(
    transaction: Transaction, keys: Sequence[int], before: int, who: Acting | None
) -> tuple[set[int], set[int]]:
    """Return the runs that were removed, and those that stay for a webhook."""
    transaction.prefetch("family", ((key,) for key in keys))
    families = [transaction.rows("family", key) for key in keys]
    ended = [{key for key, _, _ in one} for one in families if all(at is not None for _, _, at in one)]
    webhooks, candidates = active_consumers(transaction), [key for family in ended for key in family]
    transaction.preload(candidates)
    _prefetch_neighbors(transaction, candidates)
    transaction.prefetch("types_of_run_since", ((key, one.cursor, ALL_ROWS) for key in candidates for one in webhooks))
    ended = [family for family in ended if not any(has_unread_events(transaction, key, webhooks) for key in family)]
    dependents = transaction.for_each(_Dependents(before).find, ended)
    members = {key for family, dependent in zip(ended, dependents, strict=True) if dependent is None for key in family}
    if members:
        _audit_decisions(transaction, members, who)
        count_deleted(transaction, map(transaction.state, members))
        _remove(transaction, members)
    return members, set(candidates).difference(*ended)


def _prefetch_neighbors(transaction: Transaction, keys: Sequence[int]) -> None:
    """Prefetch the sources and successors of some runs. Dry runs would find those of a chain only one at a time."""
    states = list(map(transaction.state, keys))
    sources = [decode(state.origin)["runId"] for state in states if state.origin is not None]
    _prefetch_runs(transaction, [*sources, *(state.successor for state in states if state.successor)])
    transaction.prefetch("family", ((state.key,) for state in states if state.successor))  # loads made them stale


def _prefetch_runs(transaction: Transaction, run_ids: Sequence[str]) -> None:
    rows = transaction.prefetch("load_run_by_id", ((run_id,) for run_id in run_ids))
    transaction.preload(row[RUN_KEY] for row in rows)


def forget_expired(transaction: Transaction) -> None:
    """Delete the stored responses that have expired, and the abandoned deliveries of deleted runs."""
    transaction.execute("forget_replies", transaction.now - REPLY_KEPT_US)
    transaction.execute("forget_orphaned_deliveries")


async def reclaim_space(store: Store, thread: DatabaseThread) -> None:
    """Shrink the store in steps, so that others can commit between them. A `StoreError` is only logged.

    The runs are already deleted by then.
    """
    outcomes: asyncio.Queue[bool | Exception] = asyncio.Queue()

    def shrink() -> bool | Exception:
        try:
            return store.shrink()
        except Exception as error:  # noqa: BLE001 - a job of the thread may not raise
            return error

    outcome: bool | Exception = True
    try:
        while outcome is True:
            thread.do(shrink, outcomes.put_nowait)
            outcome = await outcomes.get()
    finally:
        await thread.close()
    if isinstance(outcome, StoreError):
        _log.warning("cannot give the space of the pruned runs back, so new runs reuse it: %s", outcome)
    elif isinstance(outcome, Exception):
        raise outcome


class _Dependents:
    """Finds the runs that need families. It remembers earlier retries, so use it only until something is deleted.

    Args:
        before: when pruning, the instant before which runs count as old.
    """

    def __init__(self, before: int | None = None) -> None:
        self._before = before
        self._dependent_by_key: dict[int, str | None] = {}  # of a run's family, or of one that it is a retry of
        self._unfinished_copy_by_seed: dict[str, str | None] = {}
        self._newest_by_id: dict[str, RunState | None] = {}

    def find(self, transaction: Transaction, family: set[int]) -> str | None:
        """Return a run that needs the family, or an earlier one that only this family connects with later retries."""
        if (dependent := self._dependent_of(transaction, family)) is not None:
            return dependent
        top = next((state for state in map(transaction.state, family) if state.parent not in family), None)
        if top is None or not top.successor:
            return None
        # Without this retry, the runs before it would look never retried.
        return self._find_before(transaction, top)

    def _find_before(self, transaction: Transaction, retry: RunState) -> str | None:
        """Check each predecessor once, however many retries of its chain are asked about."""
        unchecked, earlier = list[int](), _predecessor(transaction, retry)
        while earlier is not None and earlier.key not in self._dependent_by_key:
            unchecked.append(earlier.key)
            earlier = _predecessor(transaction, earlier)
        dependent = None if earlier is None else self._dependent_by_key[earlier.key]
        for key in reversed(unchecked):
            if dependent is None:
                dependent = self._dependent_of(transaction, set(transaction.keys("family", key)))
            self._dependent_by_key[key] = dependent
        return dependent

    def _dependent_of(self, transaction: Transaction, family: set[int]) -> str | None:
        """Return an unfinished run outside the family that continues or started a member, and may read its results.

        When pruning, also a newer run whose retry would continue a child in the family.
        """
        for state in map(transaction.state, family):
            parent = None if state.parent is None else transaction.state(state.parent)
            if parent is not None and not parent.is_final and transaction.rows("in_past_chapter", state.key):
                parent = None
            successor = transaction.find(state.successor) if state.successor else None
            for other in (parent, successor):
                if other is not None and not other.is_final:  # the family has ended
                    return other.id
            if (copy := self._bound_by_rejection(transaction, state)) is not None:
                return copy
        return self._later_retry(transaction, family)

    def _bound_by_rejection(self, transaction: Transaction, state: RunState) -> str | None:
        """Return an unfinished retry or fork that may repeat a request which was rejected in a run."""
        if state.seed not in self._unfinished_copy_by_seed:
            relatives = transaction.rows("runs_from_or_of_seed", state.seed)
            copies = (run_id for _, run_id, ended_at, _ in relatives if ended_at is None and run_id != state.seed)
            self._unfinished_copy_by_seed[state.seed] = next(copies, None)
        copy = self._unfinished_copy_by_seed[state.seed]
        return copy if copy is not None and transaction.rows("vetoes_of_run", state.key, LIKE_VETO) else None

    def _later_retry(self, transaction: Transaction, family: set[int]) -> str | None:
        """Return the newest retry of a family if it may still need a child run, which earlier ones may have missed."""
        states = list(map(transaction.state, family))
        children = [state for state in states if state.parent in family and not state.successor]
        if not children:
            return None
        top = next(state for state in states if state.parent not in family)
        newest = self._newest_retry(transaction, top)
        if newest is None or newest.status is RunStatus.COMPLETED:
            return None
        if newest.ended_at is None:
            return newest.id
        is_kept = self._before is not None and newest.ended_at >= self._before
        return newest.id if is_kept and any(child.status is not RunStatus.COMPLETED for child in children) else None

    def _newest_retry(self, transaction: Transaction, run: RunState) -> RunState | None:
        """Return the last successor of a run, if it has any, and remember it for all runs on the way."""
        if not run.successor:
            return None
        if run.successor not in self._newest_by_id:
            relatives = transaction.rows("runs_from_or_of_seed", run.seed)
            _prefetch_runs(transaction, [run_id for _, run_id, *_ in relatives])
        passed = list[str]()

        def find(successor: str) -> RunState | None:
            found = self._newest_by_id.get(successor) or transaction.find(successor)
            if found is not None:
                passed.append(successor)
            return found

        newest = last_successor(find, run.successor)
        self._newest_by_id |= dict.fromkeys(passed, newest)
        return newest


def _predecessor(transaction: Transaction, state: RunState) -> RunState | None:
    """Return the run whose successor this one is."""
    origin = None if state.origin is None else transaction.find(decode(state.origin)["runId"])
    return origin if origin is not None and origin.successor == state.id else None


def _audit_decisions(transaction: Transaction, members: set[int], who: Acting | None) -> None:
    actor = who and replace(who, reply_key=None)  # the caller's own record answers a repeated request
    for run_id in reapproval.decided_children(transaction, members):
        transaction.audit("decisions.delete", actor, run_id, by=operating_system_user())


def _remove(transaction: Transaction, members: set[int]) -> None:
    transaction.for_each(partial(_forget_successor, members), sorted(members))
    states = [transaction.state(member) for member in members]
    deleted_ticks.record(transaction, states)
    message_scope.detach(transaction, states)
    message_scope.erase(transaction, states)
    moves = _heirs(transaction, states)
    keys, quotas = [(member,) for member in sorted(members)], admission.Quotas(admission.rows_in(transaction))
    transaction.execute("forget_deleted_starts", transaction.now)
    admission.remember_starts(transaction, states, quotas)
    for query in _DELETE_QUERIES:
        transaction.change_many(query, keys)
    # A process of an earlier release may have ended them.
    transaction.change_many("delete_step_waits", ((state.key,) for state in states if state.format >= STEP_LIMITS))
    transaction.change_many("move_starts", moves)
    for query in _ERASE_QUERIES:
        transaction.change_many(query, sorted((state.id,) for state in states))
    transaction.release_holders(sorted(members))
    transaction.leave_tombstone(len(members))


def _heirs(transaction: Transaction, deleted: Sequence[RunState]) -> list[tuple[str, str | None]]:
    """Return which run takes over the starts of each deleted one, so that a prune still finds them.

    That is a remaining retry, fork or original, else the nearest run above it. Without any, the starts forget their
    run if an idempotency key can give its id to another.
    """
    relative_by_seed = _remaining_relative_by_seed(transaction, deleted)
    heir_by_id = {state.id: relative_by_seed[state.seed] or state.parent_id or state.started_in for state in deleted}
    for run_id, heir in heir_by_id.items():
        seen = {run_id}
        while heir in heir_by_id and heir not in seen:
            seen.add(heir)
            heir = heir_by_id[heir]
        heir_by_id[run_id] = None if heir in seen else heir
    return sorted((one.id, heir_by_id[one.id]) for one in deleted if heir_by_id[one.id] or one.idempotency_key)


def _remaining_relative_by_seed(transaction: Transaction, deleted: Sequence[RunState]) -> dict[str, str | None]:
    """Return for the seed of each deleted run a retry, fork or original that remains; None if there is none."""
    gone = {state.id for state in deleted}
    relative_by_seed: dict[str, str | None] = dict.fromkeys(state.seed for state in deleted)
    transaction.prefetch("runs_from_or_of_seed", ((seed,) for seed in relative_by_seed))
    for seed in relative_by_seed:
        related = (run_id for _, run_id, *_ in transaction.rows("runs_from_or_of_seed", seed))
        relative_by_seed[seed] = next((run_id for run_id in related if run_id not in gone), None)
    return relative_by_seed


def _forget_successor(members: set[int], transaction: Transaction, member: int) -> None:
    """Clear the successor of the run from which a member was retried or forked, if that run remains."""
    earlier = _predecessor(transaction, transaction.state(member))
    if earlier is not None and earlier.key not in members:
        transaction.apply(earlier.key, c.ForgetSuccessor())


def touch(transaction: Transaction) -> None:
    """Probe whether the store is writable: write as much as a small run takes, then free most of it."""
    for value in ("." * _TOUCHED_CHARACTERS, str(transaction.now)):
        transaction.execute("put_setting", "touched", value)


def raise_if_decided(transaction: Transaction, key: int, command: c.Vote | c.Respond | c.Delegate) -> None:
    """For an answer that no request waits for, raise the error that says how the last request was decided."""
    kinds = {c.Vote: ("approval",), c.Respond: ("input", "attention")}.get(type(command), ("approval", "input"))
    requests = [request for request in transaction.requests(key) if counts_as(request, kinds)]
    state = transaction.state(key)
    if requests:
        answered = [response["by"] for response in decode(requests[-1].responses)]
        check_not_decided(state.id, state.is_final, requests[-1].id, requests[-1].status, answered)
