"""Who may answer: groups, four eyes, deputies, delegation and escalation, sentence by sentence and at random."""

from random import Random
from typing import Any

import pytest

from osprotocol._lifecycle import commands as c
from osprotocol._lifecycle.eligibility import Eligibility
from osprotocol._values.json import decode
from osprotocol.errors import InvalidNameError, InvalidOptionError, NotAnApproverError, RequestClosedError
from tests.lifecycle.situations import SECOND, Story

HOUR_MS = 3_600_000


def asked(kind: str = "approval", starters: tuple[str, ...] = (), **more: Any) -> Story:
    return Story(policy={"starters": starters}).claim().ask(kind, **more).park()


def member(person: str, *groups: str) -> Eligibility:
    return Eligibility(frozenset((person, group) for group in groups))


def answers(story: Story) -> list[tuple[str, str | None, str | None]]:
    return [(one["by"], one.get("onBehalfOf"), one.get("group")) for one in decode(story.request.responses)]


def test_a_member_of_a_named_group_votes() -> None:
    """However the group is spelled; the vote says by which group."""
    story = asked(approvers=("@Finance",))
    with pytest.raises(NotAnApproverError, match="approvers are @Finance"):
        story.do(c.Vote("ann", True, eligibility=member("ann", "ops")))
    story.do(c.Vote("ann", True, eligibility=member("ann", "finance")))
    assert answers(story) == [("ann", None, "@Finance")]


@pytest.mark.parametrize("name", [" @finance", "@ finance", "\uff20Finance"])
def test_a_group_is_found_however_it_is_written(name: str) -> None:
    """Nobody could approve it otherwise."""
    story = asked(approvers=(name,))
    story.do(c.Vote("ann", True, eligibility=member("ann", "finance")))
    assert answers(story) == [("ann", None, name)]


def test_a_group_has_no_vote() -> None:
    """Only people do."""
    with pytest.raises(InvalidNameError, match="name of a group"):
        asked(approvers=("@finance",)).do(c.Vote("@finance", True))


def test_a_rejection_leaves_a_request_open_that_a_group_may_still_approve() -> None:
    """Nobody knows how many members there are."""
    story = asked(approvers=("ann", "@finance"), required=2, threshold=2)
    story.do(c.Vote("ann", False))
    assert story.request.status == "open"


def test_a_request_that_only_excluded_people_could_approve_is_an_error_when_asked() -> None:
    """The error names them."""
    with pytest.raises(InvalidOptionError, match="must be at most 0, the number of approvers, without ann"):
        asked(starters=("ann",), approvers=("ann",), four_eyes=True)
    with pytest.raises(InvalidOptionError, match="must be at most 1, the number of approvers, without bob"):
        asked(approvers=("ann", "bob"), required=2, not_by=("bob",))


def test_it_is_rejected_as_soon_as_those_who_may_vote_are_too_few() -> None:
    """Of three named people one may not, so one no is enough."""
    story = asked(approvers=("ann", "bob", "cy"), required=2, threshold=3, not_by=("ann",))
    story.do(c.Vote("bob", False))
    assert story.request.status == "rejected"


def test_four_eyes_holds_for_inputs_too() -> None:
    """Also where nobody is named, and whatever the server allows."""
    story = asked("input", starters=("ann",), four_eyes=True)
    with pytest.raises(NotAnApproverError, match="Ann started the run, so another person must answer"):
        story.do(c.Respond("Ann", "1"))
    story.do(c.Respond("bob", "1"))
    assert story.request.status == "answered"


def test_four_eyes_holds_for_deputies() -> None:
    """Who may not decide for themselves does not decide for somebody who is away either."""
    story = asked(starters=("bob",), approvers=("ann", "bob", "cy"), four_eyes=True)
    with pytest.raises(NotAnApproverError, match="bob started the run"):
        story.do(c.Vote("bob", True, eligibility=Eligibility(deputy_for=frozenset(("ann",)))))


def test_a_server_lets_nobody_approve_their_own_run_unless_they_are_named() -> None:
    """Being in a named group is not enough. Inputs are no approvals."""
    strict = Eligibility(frozenset((("ann", "finance"),)), no_self_approval=frozenset(("ann",)))
    for approvers in ((), ("@finance",)):
        with pytest.raises(NotAnApproverError, match="another approver must answer"):
            asked(starters=("ann",), approvers=approvers).do(c.Vote("ann", True, eligibility=strict))
    asked(starters=("ann",), approvers=("ann",)).do(c.Vote("ann", True, eligibility=strict))
    asked("input", starters=("ann",)).do(c.Respond("ann", "1", eligibility=strict))


def test_whoever_got_an_answer_cannot_hand_it_on() -> None:
    """Neither one that was handed on nor one of somebody who is away."""
    story = asked(approvers=("ann",))
    story.do(c.Delegate("ann", "bob"))
    with pytest.raises(NotAnApproverError, match="bob answers for ann, and cannot hand that on"):
        story.do(c.Delegate("bob", "cy"))
    with pytest.raises(NotAnApproverError, match="cannot hand that on"):
        story.do(c.Delegate("cy", "dan", eligibility=Eligibility(deputy_for=frozenset(("ann",)))))


@pytest.mark.parametrize(
    ("to", "problem"),
    [("Ann", "another person"), ("bob", "bob may answer this already"), ("cy", "cy may not answer this")],
)
def test_an_answer_is_handed_only_to_somebody_who_can_use_it(to: str, problem: str) -> None:
    """One person has one vote, and who is excluded has none."""
    story = asked(approvers=("ann", "bob"), not_by=("cy",))
    with pytest.raises(InvalidOptionError, match=problem):
        story.do(c.Delegate("ann", to))


def test_an_answer_is_not_handed_to_whom_the_server_keeps_from_their_own_run() -> None:
    """Who started the run could do nothing with it."""
    story = asked(starters=("bob",), approvers=("ann",))
    with pytest.raises(InvalidOptionError, match="bob started the run"):
        story.do(c.Delegate("ann", "bob", eligibility=Eligibility(no_self_approval=frozenset(("bob",)))))


def test_nothing_is_handed_on_that_anyone_may_answer() -> None:
    """There is nobody to whom it would make a difference."""
    with pytest.raises(InvalidOptionError, match="anyone may answer it already"):
        asked().do(c.Delegate("ann", "bob"))


def test_an_answer_can_be_handed_to_somebody_else_instead() -> None:
    """The last one counts, as long as nobody has answered."""
    story = asked(approvers=("ann",))
    story.do(c.Delegate("ann", "bob"))
    story.do(c.Delegate("ann", "cy", reason="bob is ill"))
    with pytest.raises(NotAnApproverError):
        story.do(c.Vote("bob", True))
    story.do(c.Vote("cy", True))
    assert answers(story) == [("cy", "ann", None)]
    with pytest.raises(RequestClosedError, match="already approved"):
        story.do(c.Delegate("ann", "bob", story.request.id))


def test_nobody_answers_for_a_disabled_person() -> None:
    """What they handed on before is void."""
    story = asked(approvers=("ann",))
    story.do(c.Delegate("ann", "bob"))
    with pytest.raises(NotAnApproverError):
        story.do(c.Vote("bob", True, eligibility=Eligibility(disabled=frozenset(("ann",)))))


def test_a_member_who_left_the_group_has_handed_on_nothing() -> None:
    """What counts is the group at the instant of the vote."""
    story = asked(approvers=("@finance",))
    story.do(c.Delegate("ann", "bob", eligibility=member("ann", "finance")))
    with pytest.raises(NotAnApproverError):
        story.do(c.Vote("bob", True, eligibility=member("ann")))
    story.do(c.Vote("bob", True, eligibility=member("ann", "finance")))
    assert answers(story) == [("bob", "ann", "@finance")]


def test_an_escalation_is_due_before_the_deadline() -> None:
    """Both are timers of the run; the first one adds people, once."""
    story = asked(approvers=("ann",), escalate_ms=HOUR_MS, escalate_to=("@leads", "ANN"), timeout_ms=2 * HOUR_MS)
    assert story.state.due_at == story.now + 3_600 * SECOND
    story.do(c.TimerDue(), after_us=3_600 * SECOND)
    assert decode(story.request.approvers) == ["ann", "@leads"]
    assert story.state.due_at == story.now + 3_600 * SECOND
    story.do(c.TimerDue(), after_us=SECOND)
    assert story.types.count("request.escalated") == 1


def test_a_vote_counts_from_the_instant_of_the_escalation() -> None:
    """Even if no worker has seen to the timer."""
    story = asked(approvers=("ann",), escalate_ms=HOUR_MS, escalate_to=("bob",))
    with pytest.raises(NotAnApproverError):
        story.do(c.Vote("bob", True), after_us=3_600 * SECOND - 1)
    story.do(c.Vote("bob", True), after_us=1)
    assert story.request.status == "approved"


# ------------------------------------------------------------------------------------------------- at random

PEOPLE = "abcdef"
GROUPS = {"x": frozenset("ab"), "y": frozenset("c")}


def eligibility_of(person: str, deputies: dict[str, str]) -> Eligibility:
    memberships = frozenset((one, name) for name, members in GROUPS.items() for one in members)
    return Eligibility(memberships, frozenset(absent for absent, deputy in deputies.items() if deputy == person))


@pytest.mark.slow
@pytest.mark.parametrize("seed", range(10))
def test_random_votes_keep_the_rules(seed: int) -> None:
    """One person one vote, one seat one vote, nobody excluded, nobody for an excluded person; and nobody else is
    refused."""
    random = Random(seed)
    accepted = 0
    for _ in range(100):
        approvers = tuple(random.sample([*PEOPLE, "@x", "@y"], random.randrange(5)))
        not_by, starters = random.sample(PEOPLE, random.randrange(2)), random.sample(PEOPLE, random.randrange(2))
        four_eyes = random.random() < 0.5
        deputies = {one: random.choice(PEOPLE.replace(one, "")) for one in random.sample(PEOPLE, 2)}
        try:
            story = asked(
                starters=tuple(starters), approvers=approvers, required=random.randrange(1, 4), threshold=3,
                not_by=tuple(not_by), four_eyes=four_eyes,
            )  # fmt: skip
        except InvalidOptionError:
            continue
        excluded = {*not_by, *(starters if four_eyes else ())}
        handed: dict[str, str] = {}
        members = {one for name in approvers if name[0] == "@" for one in GROUPS[name[1:]]}
        entitled = {one for one in PEOPLE if not approvers or one in approvers or one in members} - excluded
        while story.request.status == "open" and random.random() < 0.95:
            person, other = random.sample(PEOPLE, 2)
            votes = [(by, owner or by) for by, owner, _ in answers(story)]
            has_seat = person in entitled and person not in {one for vote in votes for one in vote}
            standing = eligibility_of(person, deputies)
            if random.random() < 0.2:
                try:
                    story.do(c.Delegate(person, other, eligibility=standing))
                except InvalidOptionError, NotAnApproverError:
                    continue
                assert has_seat
                assert other not in excluded
                handed[person] = other
                continue
            if any(by == person for by, _ in votes):
                continue
            try:
                story.do(c.Vote(person, random.random() < 0.7, eligibility=standing))
            except NotAnApproverError:
                assert not has_seat
                continue
            accepted += 1
            by, owner, _ = answers(story)[-1]
            assert by == person
            assert {by, owner or by}.isdisjoint(excluded)
            assert (owner or by) in entitled
            assert (owner or by) not in [seat for _, seat in votes]
            if owner is not None:
                assert handed.get(owner) == by or (deputies.get(owner) == by and owner in approvers)
    assert accepted > 20
