"""Checks the story of a seed, and makes one that fails as small as it can."""

from collections import Counter

from tests.oracle.deploys.driver import Outcome, outcome_of
from tests.oracle.deploys.edits import IGNORED, LATE, OF_FIELDS, OF_UNIONS
from tests.oracle.deploys.stories import Story, story_of
from tests.oracle.deploys.trees import has_set, walk
from tests.oracle.deploys.verdict import Fault, expected_of, fault_in
from tests.oracle.search import Databases, Departure, sqlite

_SHRINKS = 300
_EDITS_BY_MARK = {
    "edited unions": OF_UNIONS,
    "renamed fields": OF_FIELDS,
    "ignored changes": IGNORED,
    "keywords": ("pass by keyword",),
    "late patches": LATE,
}


def judged(story: Story, databases: Databases = sqlite) -> tuple[Outcome, Fault | None]:
    with databases() as database:
        outcome = outcome_of(story, database)
    return outcome, fault_in(story, outcome)


def smallest(story: Story, fault: Fault, databases: Databases = sqlite) -> tuple[Story, Fault]:
    """A story with the same kind of fault, from which nothing more can be removed."""
    candidates = story.smaller()
    for _ in range(0 if fault.kind == "run busy" else _SHRINKS):  # each busy run takes minutes
        if (candidate := next(candidates, None)) is None:
            break
        _, found = judged(candidate, databases)
        if found is not None and found.kind == fault.kind:
            story, fault, candidates = candidate, found, candidate.smaller()
    return story, fault


def check(seed: int, databases: Databases = sqlite) -> Counter[str]:
    """Play the story of a seed, and return what it has reached.

    Raises:
        Departure: with the smallest story found.
    """
    story = story_of(seed)
    outcome, fault = judged(story, databases)
    if fault is not None:
        story, fault = smallest(story, fault, databases)
        raise Departure(f"# seed {seed}\n{story}\n\n{fault.kind}: {fault.detail}")
    group = "unchanged programs" if story.edit.kind == "none" else "safe edits" if story.is_safe else "other edits"
    groups = [group] if story.edit.kind == "none" else [group, "edited programs"]
    reached = Counter([*groups, outcome.status])
    reached.update(f"{name} that asked" for name in groups if outcome.status == "attention")
    reached["retries"] += outcome.retried_ms is not None
    reached["replay checks"] += outcome.checked is not None
    reached["compared with plain Python"] += expected_of(story, outcome) is not None
    reached.update(name for name, kinds in _EDITS_BY_MARK.items() if story.edit.kind in kinds)
    reached["steps interrupted by a kill" if story.kills else "steps interrupted by a stop"] += len(outcome.interrupted)
    reached["sets in another order"] += any(
        has_set(node) and story.has_begun(node.number) for node, _ in walk(story.old)
    )
    if sequel := outcome.sequel:
        reached.update("accepts after a kill" if one.get("interrupted") else "accepts" for one in sequel.accepted)
        reached["rollbacks"] += sequel.is_rolled_back
    return reached
