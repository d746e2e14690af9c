"""The rules of which runs may be deleted, as tables."""

import pytest

from osprotocol._engine.runs.retention_plan import (
    DeletionPlan,
    Family,
    NewestRetry,
    Obstacle,
    Parent,
    Successor,
    UnfinishedCopy,
    plan_deletion,
    plan_heirs,
)
from osprotocol._lifecycle.state import RunState
from osprotocol.protocol.run import RunStatus

CUTOFF = 100
DELETED = DeletionPlan({1, 2}, {})
NEEDED = DeletionPlan(set(), {1: Obstacle("needed", "other")})
UNFINISHED_SUCCESSOR = Successor("other", is_final=False)


def retry(status, ended_at, *, all_children_completed=False):
    return NewestRetry("other", RunStatus(status), ended_at, all_children_completed)


REFERENCES = {
    "an unfinished parent": (Parent("other", is_final=False), CUTOFF, NEEDED),
    "a final parent": (Parent("other", is_final=True), CUTOFF, DELETED),
    "a parent in a later chapter": (Parent("other", is_final=False, is_in_later_chapter=True), CUTOFF, DELETED),
    "an unfinished successor": (UNFINISHED_SUCCESSOR, CUTOFF, NEEDED),
    "a final successor": (Successor("other", is_final=True), CUTOFF, DELETED),
    "a copy that must respect a rejection": (UnfinishedCopy("other", member_has_rejection=True), CUTOFF, NEEDED),
    "a copy of a run without a rejection": (UnfinishedCopy("other", member_has_rejection=False), CUTOFF, DELETED),
    "an unfinished retry": (retry("pending", None, all_children_completed=True), CUTOFF, NEEDED),
    "an unfinished retry, in a deletion by id": (retry("pending", None), None, NEEDED),
    "a completed retry": (retry("completed", CUTOFF), CUTOFF, DELETED),
    "a failed retry that stays": (retry("failed", CUTOFF), CUTOFF, NEEDED),
    "a cancelled retry that stays": (retry("cancelled", CUTOFF), CUTOFF, NEEDED),
    "a failed retry that is old too": (retry("failed", CUTOFF - 1), CUTOFF, DELETED),
    "a failed retry with no child to continue": (retry("failed", CUTOFF, all_children_completed=True), CUTOFF, DELETED),
    "a failed retry, in a deletion by id": (retry("failed", CUTOFF), None, DELETED),
    "a failed retry, after the retention period": (retry("failed", 1), 0, NEEDED),
}


@pytest.mark.parametrize(("reference", "cutoff", "plan"), REFERENCES.values(), ids=REFERENCES)
def test_only_a_reference_from_a_dependent_keeps_a_family(reference, cutoff, plan):
    assert plan_deletion([Family(1, {1, 2}, references=[reference])], cutoff) == plan


OBSTACLES = {
    "already deleted": (Family(1, set()), Obstacle("missing")),
    "an unfinished member, before a webhook": (
        Family(1, {1, 2}, unfinished_member="child", has_unread_events=True),
        Obstacle("unfinished", "child"),
    ),
    "a webhook, before a dependent": (
        Family(1, {1, 2}, has_unread_events=True, references=[UNFINISHED_SUCCESSOR]),
        Obstacle("webhook"),
    ),
    "the first of two dependents": (
        Family(1, {1}, references=[Parent("ended", True), UNFINISHED_SUCCESSOR, Parent("later", False)]),
        Obstacle("needed", "other"),
    ),
}


@pytest.mark.parametrize(("family", "obstacle"), OBSTACLES.values(), ids=OBSTACLES)
def test_the_plan_names_the_first_obstacle(family, obstacle):
    assert plan_deletion([family], CUTOFF) == DeletionPlan(set(), {1: obstacle})


def test_a_family_that_stays_does_not_keep_the_others():
    families = [Family(1, {1, 2}, has_unread_events=True), Family(3, {3, 4})]
    assert plan_deletion(families, CUTOFF) == DeletionPlan({3, 4}, {1: Obstacle("webhook")})


def test_a_root_with_an_obstacle_is_deleted_with_its_parents_family():
    families = [Family(2, {2}, references=[retry("failed", CUTOFF)]), Family(1, {1, 2})]
    assert plan_deletion(families, CUTOFF) == DELETED


def run(run_id, **fields):
    return RunState(id=run_id, seed=run_id, **fields)


HEIRS = {
    "a remaining retry, before the parent": ([run("a", parent_id="parent")], {"a": "retry"}, {"a": "retry"}),
    "the parent, before the starter": ([run("a", parent_id="parent", started_in="starter")], {}, {"a": "parent"}),
    "the starter": ([run("a", started_in="starter")], {}, {"a": "starter"}),
    "the heir of a deleted parent": ([run("b", parent_id="a"), run("a")], {"a": "retry"}, {"a": "retry", "b": "retry"}),
    "none": ([run("a")], {}, {}),
    "none, and the id can be reused": ([run("a", idempotency_key="key")], {}, {"a": None}),
    "none in a cycle": ([run("a", started_in="b"), run("b", started_in="a")], {}, {}),
}


@pytest.mark.parametrize(("deleted", "relative_by_seed", "heir_by_id"), HEIRS.values(), ids=HEIRS)
def test_the_heir_is_the_nearest_run_that_remains(deleted, relative_by_seed, heir_by_id):
    assert plan_heirs(deleted, {state.seed: None for state in deleted} | relative_by_seed) == heir_by_id
