"""Decides which runs may be deleted. It is pure: `retention_facts.py` reads the facts, and `retention.py` deletes.

The terms of all three modules, with an example. The run A failed and was retried as B, which failed and was retried as
C. A has the child run a, and has started the independent run S with ``ctx.start``::

    A ──retry──► B ──retry──► C
    ├─ child a
    └─ started S

family
    A run, its *root*, with all child runs below it: A and a, but not S. A family is deleted whole or not at all.
successor, predecessor
    The last retry or fork that was made from a run, and the reverse. B is A's successor, and A is B's predecessor.
seed
    The id of the original run, which all its retries and forks share. A, B and C have the seed A.
reference
    A link to a member of a family from a run that may read the member's records. B has one to A, as its successor.
dependent
    A run that still needs a family through a reference, and so keeps it from deletion. While C is unfinished, it is a
    dependent of B as its successor, and of A because it may reuse or continue a.
heir
    The run that replaces a deleted run as the starter of other runs, so that ``osp prune --started`` still finds
    them. If only A's family is deleted, its heir is B, and S then counts as started by B.
"""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Literal, NamedTuple, assert_never

from osprotocol._lifecycle.state import RunState
from osprotocol.protocol.run import RunStatus


@dataclass(frozen=True)
class Parent:
    """The reference from the parent of a member, which may read the member's result."""

    run_id: str
    is_final: bool
    is_in_later_chapter: bool = False
    """Whether the parent has left the chapter that started the member. It is read only for an unfinished parent."""


@dataclass(frozen=True)
class Successor:
    """The reference from the successor of a member, which may read the member's results."""

    run_id: str
    is_final: bool


@dataclass(frozen=True)
class UnfinishedCopy:
    """The reference from an unfinished retry or fork with a member's seed, which may repeat the member's requests."""

    run_id: str
    member_has_rejection: bool  # which the copy must respect when it repeats that request


@dataclass(frozen=True)
class NewestRetry:
    """The reference from the last of the root's successors to the family's child runs that have no successor.

    The retries in between may have ended before they reached those children.
    """

    run_id: str
    status: RunStatus
    ended_at: int | None
    all_children_completed: bool


Reference = Parent | Successor | UnfinishedCopy | NewestRetry


@dataclass
class Family:
    """The facts about a run whose deletion is considered.

    Each field matters only if those above it allow the deletion, and is otherwise left at its default.
    """

    root: int  # the key of that run
    members: set[int]  # the keys of the root and all runs below it; empty if the root is already deleted
    unfinished_member: str | None = None  # the id of a member that has not ended
    has_unread_events: bool = False  # a webhook has yet to read an event of a member
    references: Sequence[Reference] = ()  # may stop after the first that comes from a dependent


class Obstacle(NamedTuple):
    """Why a family is not deleted."""

    kind: Literal["missing", "unfinished", "webhook", "needed"]
    run_id: str = ""  # of the unfinished member, or of the dependent


class DeletionPlan(NamedTuple):
    """What to delete, and why the other runs stay."""

    deleted: set[int]  # the keys of all runs to delete
    obstacle_by_root: dict[int, Obstacle]  # for each root that is not among them


def plan_deletion(families: Sequence[Family], cutoff: int | None) -> DeletionPlan:
    """Return the plan that deletes each family without an obstacle.

    Args:
        families: may overlap. A root that has an obstacle is still deleted as a member of a family that has none.
        cutoff: see `is_dependent`.
    """
    obstacles = {
        family.root: obstacle for family in families if (obstacle := find_obstacle(family, cutoff)) is not None
    }
    deleted = {key for family in families if family.root not in obstacles for key in family.members}
    return DeletionPlan(deleted, {root: obstacle for root, obstacle in obstacles.items() if root not in deleted})


def find_obstacle(family: Family, cutoff: int | None) -> Obstacle | None:
    """Return the first reason not to delete a family; None if it may be deleted. For `cutoff`, see `is_dependent`."""
    if not family.members:
        return Obstacle("missing")
    if family.unfinished_member is not None:
        return Obstacle("unfinished", family.unfinished_member)
    if family.has_unread_events:
        return Obstacle("webhook")
    for reference in family.references:
        if is_dependent(reference, cutoff):
            return Obstacle("needed", reference.run_id)
    return None


def is_dependent(reference: Reference, cutoff: int | None) -> bool:
    """Return whether the run that a reference comes from still needs the family.

    Args:
        reference: a link to a member of the family.
        cutoff: in a prune, the runs that ended at or after this instant stay, so somebody may still retry them. It is
            None if a person deletes the family by its id; then only unfinished runs count.
    """
    match reference:
        case Parent():
            return not reference.is_final and not reference.is_in_later_chapter
        case Successor():
            return not reference.is_final
        case UnfinishedCopy():
            return reference.member_has_rejection
        case NewestRetry():
            if reference.status is RunStatus.COMPLETED:
                return False
            # The retry is unfinished, and may yet reuse or continue a child.
            if reference.ended_at is None:
                return True
            # A further retry would continue each child that has not completed.
            may_be_retried = cutoff is not None and reference.ended_at >= cutoff
            return may_be_retried and not reference.all_children_completed
        case _:
            assert_never(reference)


def plan_heirs(deleted: Sequence[RunState], relative_by_seed: Mapping[str, str | None]) -> dict[str, str | None]:
    """Return the id of the heir by the id of each deleted run whose started runs must change their starter.

    The heir is a remaining run with the same seed, else the nearest remaining run above: a parent or a starter, or its
    heir. For a deleted run, the result has:

    - the heir's id, if there is an heir;
    - None, if there is no heir and the run has an idempotency key. That key can give the same id to a new run, so the
      started runs must forget the id;
    - no entry otherwise, so that the started runs keep the deleted run's id.

    Args:
        deleted: all runs that are deleted together.
        relative_by_seed: for the seed of each deleted run, a retry, fork or original that remains; None if none does.
    """
    # Begin with each run's nearest candidate; `started_in` is the id of its starter. Then follow the candidates that
    # are deleted too, up to a run that remains.
    heir_by_id = {run.id: relative_by_seed[run.seed] or run.parent_id or run.started_in for run in deleted}
    for run_id, heir in heir_by_id.items():
        visited = {run_id}  # reused ids can make a cycle
        while heir in heir_by_id and heir not in visited:  # the heir is deleted too
            visited.add(heir)
            heir = heir_by_id[heir]
        heir_by_id[run_id] = None if heir in visited else heir
    return {run.id: heir_by_id[run.id] for run in deleted if heir_by_id[run.id] or run.idempotency_key}
