"""Reads the facts from which `retention_plan.py` decides which runs may be deleted.

`retention.py` calls `read_family_to_delete` or `read_families_to_prune`. The plan's module has an example of the terms:

- A *family* is a run, its *root*, with all its descendants. They are its *members*.
- A run's *successor* is its last retry or fork, whose *predecessor* it is. All share the *seed*, the original's id.
- A *reference* is a link from a run that may read a family's records. That run is a *dependent* if it still needs them,
  which keeps the family from deletion.

Nothing here writes, so a store may repeat any read in a *dry run*, which only collects queries for one round trip.
Facts that cannot change the plan are not read.
"""

from collections.abc import Iterator, Sequence

from osprotocol._engine.runs.retention_plan import (
    Family,
    NewestRetry,
    Parent,
    Reference,
    Successor,
    UnfinishedCopy,
    is_dependent,
)
from osprotocol._lifecycle.notices import LIKE_VETO
from osprotocol._lifecycle.state import RunState
from osprotocol._store.consumers import active_consumers, has_unread_events
from osprotocol._store.queries import ALL_ROWS
from osprotocol._store.reader import last_successor
from osprotocol._store.rows import RUN_KEY
from osprotocol._store.transaction import Transaction
from osprotocol._values.json import decode
from osprotocol.protocol.run import RunStatus


def read_family_to_delete(transaction: Transaction, root: int, references: ReferenceReader) -> Family:
    """Return the facts about a run that a person deletes by its id. Such a deletion does not wait for webhooks."""
    family = _read_members(transaction, root)
    if family.members and family.unfinished_member is None:
        transaction.preload(family.members)
        family.references = references.read(transaction, family)
    return family


def read_families_to_prune(transaction: Transaction, roots: Sequence[int], cutoff: int) -> list[Family]:
    """Return the facts about the family of each run key in `roots`.

    Runs that ended at or after the instant `cutoff` stay, and so may be dependents.
    """
    transaction.prefetch("family", ((root,) for root in roots))
    families = [_read_members(transaction, root) for root in roots]

    ended = [family for family in families if family.unfinished_member is None]
    webhooks = active_consumers(transaction)
    keys = [key for family in ended for key in family.members]
    transaction.preload(keys)
    _prefetch_neighbors(transaction, keys)
    # This is what `has_unread_events` reads. A webhook's `cursor` says how far it has read.
    transaction.prefetch("types_of_run_since", ((key, hook.cursor, ALL_ROWS) for key in keys for hook in webhooks))
    for family in ended:
        family.has_unread_events = any(has_unread_events(transaction, key, webhooks) for key in family.members)

    candidates = [family for family in ended if not family.has_unread_events]
    references_of_each = transaction.for_each(ReferenceReader(cutoff).read, candidates)
    for family, references in zip(candidates, references_of_each, strict=True):
        family.references = references
    return families


def read_remaining_relatives(transaction: Transaction, deleted: Sequence[RunState]) -> dict[str, str | None]:
    """Return for the seed of each deleted run the id of a retry, fork or original that remains; None if none does."""
    deleted_ids = {run.id for run in deleted}
    relative_by_seed: dict[str, str | None] = dict.fromkeys(run.seed for run in deleted)
    transaction.prefetch("runs_from_or_of_seed", ((seed,) for seed in relative_by_seed))
    for seed in relative_by_seed:
        relatives = (run_id for _, run_id, *_ in transaction.rows("runs_from_or_of_seed", seed))
        relative_by_seed[seed] = next((run_id for run_id in relatives if run_id not in deleted_ids), None)
    return relative_by_seed


def read_predecessor(transaction: Transaction, run: RunState) -> RunState | None:
    """Return the run from which `run` was retried or forked.

    Returns None if there is no such run, if it is deleted, or if its successor is another run by now.
    """
    source = None if run.origin is None else transaction.find(decode(run.origin)["runId"])
    return source if source is not None and source.successor == run.id else None


class ReferenceReader:
    """Reads the references to families.

    It caches what it learns about a chain of retries, so that pruning the whole chain takes linear time. So use it only
    until something is deleted. A dry run may stop at any read, so a cache entry is written only once it is complete.

    Args:
        cutoff: the same as the plan gets; see `is_dependent`.
    """

    def __init__(self, cutoff: int | None) -> None:
        self._cutoff = cutoff
        self._chain_dependent_by_key: dict[int, Reference | None] = {}
        """By the key of a run, the first reference from a dependent to its family or to that of a predecessor."""
        self._unfinished_copy_by_seed: dict[str, str | None] = {}
        self._newest_retry_by_id: dict[str, RunState | None] = {}

    def read(self, transaction: Transaction, family: Family) -> list[Reference]:
        """Return the references to a family, up to the first from a dependent: later ones cannot change the plan."""
        references = []
        for reference in self._direct_references(transaction, family.members):
            references.append(reference)
            if is_dependent(reference, self._cutoff):
                return references
        # Deleting a run in the middle of a chain would make its predecessors look never retried, and so cut them off
        # from the later retries. Therefore a dependent of a predecessor also keeps this family.
        if family.members:
            root = transaction.state(family.root)
            if root.successor and (inherited := self._dependent_of_predecessors(transaction, root)):
                references.append(inherited)
        return references

    def _direct_references(self, transaction: Transaction, members: set[int]) -> Iterator[Reference]:
        """Yield the references to the members of a family. Rows are read only as far as the caller iterates.

        Each member may have a `Parent`, a `Successor` and an `UnfinishedCopy`. The family as a whole may have a
        `NewestRetry`. A reference may come from inside the family, as from a member's ended parent; `is_dependent`
        sorts those out.
        """
        new_copy_by_seed = _new_copies(transaction)
        for member in map(transaction.state, members):
            # No query sees a run that is not stored yet, so assume that it needs the member.
            if (new_copy := new_copy_by_seed.get(member.seed)) is not None:
                yield Successor(new_copy.id, new_copy.is_final)
            neighbors = _read_parent(transaction, member), _read_successor(transaction, member)
            yield from filter(None, neighbors)
            if (copy_id := self._unfinished_copy(transaction, member.seed)) is not None:
                # The member's requests that were rejected, or that carry an earlier rejection in their message.
                rejections = transaction.rows("vetoes_of_run", member.key, LIKE_VETO)
                yield UnfinishedCopy(copy_id, member_has_rejection=bool(rejections))

        runs = list(map(transaction.state, members))
        # The child runs that no retry has continued yet may still be continued by the root's newest retry.
        children = [run for run in runs if run.parent in members and not run.successor]
        if children:
            root = next(run for run in runs if run.parent not in members)
            if (newest := self._newest_retry(transaction, root)) is not None:
                all_completed = all(child.status is RunStatus.COMPLETED for child in children)
                yield NewestRetry(newest.id, newest.status, newest.ended_at, all_children_completed=all_completed)

    def _dependent_of_predecessors(self, transaction: Transaction, run: RunState) -> Reference | None:
        """Return a reference from a dependent of any predecessor of a run; None if no predecessor has a dependent.

        If several predecessors have dependents, the oldest predecessor counts.
        """
        # Walk back to the first predecessor whose answer is cached, and then forward again, caching each answer.
        unchecked: list[int] = []  # newest first
        predecessor = read_predecessor(transaction, run)
        while predecessor is not None and predecessor.key not in self._chain_dependent_by_key:
            unchecked.append(predecessor.key)
            predecessor = read_predecessor(transaction, predecessor)

        dependent = None if predecessor is None else self._chain_dependent_by_key[predecessor.key]
        for key in reversed(unchecked):
            if dependent is None:
                references = self._direct_references(transaction, set(transaction.keys("family", key)))
                dependent = next((reference for reference in references if is_dependent(reference, self._cutoff)), None)
            self._chain_dependent_by_key[key] = dependent
        return dependent

    def _unfinished_copy(self, transaction: Transaction, seed: str) -> str | None:
        """Return the id of an unfinished retry or fork with a seed; None if there is none."""
        if seed not in self._unfinished_copy_by_seed:
            # The original run, whose id is the seed, and its retries and forks: rows of key, id, end time and parent.
            relatives = transaction.rows("runs_from_or_of_seed", seed)
            copies = (run_id for _, run_id, ended_at, _ in relatives if ended_at is None and run_id != seed)
            self._unfinished_copy_by_seed[seed] = next(copies, None)
        return self._unfinished_copy_by_seed[seed]

    def _newest_retry(self, transaction: Transaction, run: RunState) -> RunState | None:
        """Return the last of a run's successors, and cache it for all runs on the way; None without a successor."""
        if not run.successor:
            return None
        if run.successor not in self._newest_retry_by_id:
            relatives = transaction.rows("runs_from_or_of_seed", run.seed)
            _prefetch_runs(transaction, [run_id for _, run_id, *_ in relatives])
        visited: list[str] = []

        def find_or_skip_ahead(run_id: str) -> RunState | None:
            """Return the run with this id, or at once the last of its successors if that is cached."""
            later = self._newest_retry_by_id.get(run_id) or transaction.find(run_id)
            if later is not None:
                visited.append(run_id)
            return later

        newest = last_successor(find_or_skip_ahead, run.successor)
        self._newest_retry_by_id |= dict.fromkeys(visited, newest)
        return newest


def _read_members(transaction: Transaction, root: int) -> Family:
    """Return a family with only its members and its unfinished member filled in."""
    rows = transaction.rows("family", root)
    unfinished = (run_id for _, run_id, ended_at in rows if ended_at is None)
    return Family(root, members={key for key, _, _ in rows}, unfinished_member=next(unfinished, None))


def _new_copies(transaction: Transaction) -> dict[str, RunState]:
    """Return the retries and forks that this transaction has started, by seed."""
    new_runs = (dirty.state for dirty in transaction.dirty_runs if dirty.is_new)
    return {run.seed: run for run in new_runs if run.origin is not None}


def _read_parent(transaction: Transaction, member: RunState) -> Parent | None:
    if member.parent is None:
        return None
    parent = transaction.state(member.parent)
    # A parent that has moved on to another chapter no longer replays the member's result.
    is_in_later_chapter = not parent.is_final and bool(transaction.rows("in_past_chapter", member.key))
    return Parent(parent.id, parent.is_final, is_in_later_chapter)


def _read_successor(transaction: Transaction, member: RunState) -> Successor | None:
    successor = transaction.find(member.successor) if member.successor else None
    return None if successor is None else Successor(successor.id, successor.is_final)


def _prefetch_neighbors(transaction: Transaction, keys: Sequence[int]) -> None:
    """Prefetch the sources and successors of some runs. Dry runs would find those of a chain only one at a time."""
    runs = list(map(transaction.state, keys))
    sources = [decode(run.origin)["runId"] for run in runs if run.origin is not None]
    _prefetch_runs(transaction, [*sources, *(run.successor for run in runs if run.successor)])
    transaction.prefetch("family", ((run.key,) for run in runs if run.successor))  # the loads made these rows stale


def _prefetch_runs(transaction: Transaction, run_ids: Sequence[str]) -> None:
    rows = transaction.prefetch("load_run_by_id", ((run_id,) for run_id in run_ids))
    transaction.preload(row[RUN_KEY] for row in rows)
