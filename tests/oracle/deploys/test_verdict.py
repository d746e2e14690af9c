"""The oracle of deploys itself: what it generates, what it calls safe, and what it forbids."""

from dataclasses import replace
from typing import Any

import pytest

from osprotocol._sqlite.replay_check import ReplayResult
from tests.crash.clock import START_US
from tests.oracle.deploys.driver import Asked, Outcome
from tests.oracle.deploys.edits import Edit
from tests.oracle.deploys.stories import Story, story_of
from tests.oracle.deploys.trees import Node, walk
from tests.oracle.deploys.verdict import fault_in
from tests.oracle.deploys.world import Effect, World, answer_to

UNCHANGED = Story((Node("uuid", 1), Node("input", 2), Node("step", 3)), Edit("none"))
SAFE, UNSAFE = (replace(UNCHANGED, edit=Edit("delete", number)) for number in (3, 1))
ASKED = Asked("a", 1, "3", "input", "answered", "2", START_US)
PAID, DONE = Effect("1", "reference", 0), Effect("3", "", ASKED.due_ms)
ANSWER = "2", answer_to("input", "2")
STOPS = {"status": "attention", "reason": "mismatch", "stopped_run": "run"}


def outcome(
    effects: tuple[Effect, ...] = (PAID, DONE),
    seen: tuple[Any, ...] = (ANSWER,),
    keys: tuple[Any, ...] = (),
    misread: tuple[str, ...] = (),
    **facts: Any,
) -> Outcome:
    world = World(lambda: 0, effects=list(effects), seen=set(seen), keys=list(keys), misread=list(misread))
    return replace(Outcome(world, "completed", answered=[ASKED]), **facts)


FORBIDDEN = {
    "effect twice": (UNSAFE, outcome((PAID, replace(PAID, reference="another")), **STOPS)),
    "wrong result": (UNSAFE, outcome(seen=(ANSWER, ("3", "1")))),
    "value changed": (UNSAFE, outcome(misread=("Paid()",), **STOPS)),
    "key changed": (UNSAFE, outcome(keys=(("1", "a"), ("1", "b")), interrupted=["1"])),
    "key shared": (UNSAFE, outcome(keys=(("1", "a"), ("3", "a")))),
    "effect twice after accept": (UNSAFE, outcome(sequel=outcome((PAID, PAID), accepted=[STOPS]), **STOPS)),
    "effect missing after a rollback": (UNSAFE, outcome(sequel=outcome((PAID,), is_rolled_back=True), **STOPS)),
    "unchanged code asks": (UNCHANGED, outcome(**STOPS)),
    "safe edit asks": (SAFE, outcome(**STOPS)),
    "run stuck": (UNSAFE, outcome(status="stuck")),
    "answer dropped": (UNSAFE, outcome(seen=())),
    "answered twice": (UNSAFE, outcome(answered=[ASKED, ASKED._replace(id="b", opened_at=2 * START_US)])),
    "effect missing": (UNCHANGED, outcome((PAID,))),
    "effect unexpected": (SAFE, outcome()),
    "wrong time": (UNCHANGED, outcome((PAID, replace(DONE, at_ms=0)))),
    "wrong order": (UNCHANGED, outcome((DONE, PAID))),
    "check stops, worker continues": (UNSAFE, outcome(checked=[ReplayResult("run", "main", "It differs")])),
    "check continues, worker stops": (UNSAFE, outcome(checked=[ReplayResult("run", "main")], **STOPS)),
}


@pytest.mark.parametrize("kind", FORBIDDEN)
def test_the_verdict_finds(kind: str) -> None:
    assert fault_in(*FORBIDDEN[kind]).kind == kind


def test_a_run_may_do_what_plain_python_does() -> None:
    assert fault_in(UNCHANGED, outcome()) is None


def test_a_run_may_ask_after_an_edit_of_what_it_has_passed() -> None:
    assert fault_in(UNSAFE, outcome(**STOPS)) is None


def test_a_deploy_changes_the_order_of_a_set_but_not_its_members() -> None:
    before, after = (World(lambda: 0, deploys=deploys).team() for deploys in (1, 2))
    assert before == after
    assert list(before) != list(after)


def test_the_seed_decides_the_story() -> None:
    assert story_of(1) == story_of(1) != story_of(2)


def test_a_smaller_story_keeps_its_wait_and_what_its_edit_needs() -> None:
    smaller = [story for story in UNSAFE.smaller() if story.edit == UNSAFE.edit]
    assert [[node.number for node, _ in walk(story.old)] for story in smaller] == [[1, 2]]
