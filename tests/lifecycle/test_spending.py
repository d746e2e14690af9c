"""What runs spend: exact totals, budgets, and what an answer does to them."""

from functools import reduce
from operator import add
from typing import Any

import pytest

from osprotocol._lifecycle import commands as c
from osprotocol._lifecycle.policy import parse_policy
from osprotocol._lifecycle.spending import account_of, exhausted_budget_of, policy_for_child, policy_for_successor
from osprotocol._values.json import encode
from osprotocol.errors import InvalidAnswerError, InvalidOptionError
from osprotocol.protocol.budget import PARTS, Budget, dollars, parts_of
from osprotocol.protocol.snapshot import Spending
from tests.lifecycle.situations import Story, start_command

FIVE = {"budget_usd": 5 * PARTS}
PAYLOAD = encode({"reason": "budget", "unit": "usd"})
SCHEMA = encode({"type": "number", "minimum": 0})


def spent(usd: float, tokens: int = 0) -> c.Entry:
    return c.Entry("step.spent", "1", "load", value=encode({"usd": usd, "tokens": tokens}))


def spend(story: Story, usd: float, tokens: int = 0) -> Any:
    return story.do(c.Record(story.state.epoch, (spent(usd, tokens), c.Entry("step.completed", "1", "load"))))


def asked(**start: Any) -> Story:
    """A run that has spent its budget, waits for a person, and has a step to do."""
    story = Story(policy=FIVE, **start).claim()
    spend(story, 12)
    story.do(c.OpenRequest(None, 1, "input", None, "More?", PAYLOAD, "d" * 64, schema=SCHEMA))
    story.do(c.Yield(story.state.epoch, story.state.event, release=True, runnable=True))
    return story


def test_a_run_was_started_by_whoever_started_the_one_that_it_continues() -> None:
    """Also where its options are those of a parent that somebody else retried."""
    policy = policy_for_successor(encode({"starters": ["cy", "ann"]}), encode({"starters": ["bo", "ann"]}))
    assert set(parse_policy(policy).starters) == {"ann", "bo", "cy"}


def test_cents_add_up_exactly() -> None:
    """Ten times ten cents are a dollar, which floats do not say."""
    story = Story().claim()
    for _ in range(10):
        spend(story, 0.1, 3)
    assert account_of(story.state)[:2] == (1.0, 30)
    assert reduce(add, [0.1] * 10) != 1.0  # from Python 3.12, `sum` corrects its rounding


def test_a_failed_step_and_the_last_step_of_a_run_count() -> None:
    """What was spent counts whatever came of it, also when it is told in the commit that ends the run."""
    story = Story().claim()
    story.do(c.Record(story.state.epoch, (spent(1), c.Entry("step.failed", "1", "load", value="{}"))))
    story.do(c.Note("step.spent", encode({"usd": 2, "tokens": 0}), "1", "load"))
    assert account_of(story.state).usd == 3


def test_a_worker_that_lost_the_run_still_tells_what_it_spent() -> None:
    """The money is gone, whoever executes the run now."""
    story = Story().claim()
    epoch = story.state.epoch
    story.die()
    story.do(c.Record(epoch, (spent(2), c.Entry("step.completed", "1", "load", value="1"))))
    assert account_of(story.state).usd == 2
    assert story.types[-2:] == ["step.spent", "attempt.late-result"]


def test_what_a_child_spends_is_told_upwards() -> None:
    """Its parent counts it, and tells the next parent."""
    story = Story(parent=9, parent_id="parent", position="2").claim()
    spend(story, 0.5, 7)
    told = story.followups[-1]
    assert told == ("parent", c.ChildSpent("run1", "2", {"usd": 0.5, "tokens": 7}))
    story.do(c.ChildSpent("child1", "4", {"usd": 1.5, "tokens": 0}))
    assert account_of(story.state)[:2] == (2.0, 7)
    assert story.followups[-1].command.spent == {"usd": 1.5, "tokens": 0}


def test_a_budget_is_used_up_at_its_amount() -> None:
    """One part of a dollar less is within it. What is proposed is enough for another step."""
    story = Story(policy={**FIVE, "budget_tokens": 10}).claim()
    spend(story, 4.999999999)
    assert exhausted_budget_of(story.state) is None
    spend(story, 0.000000001)
    found = exhausted_budget_of(story.state)
    assert found is not None
    assert (found.unit, found.proposed_increase, found.text) == ("usd", 5, "$5.00 of $5.00, 0 of 10 tokens")
    spend(story, 7)
    found = exhausted_budget_of(story.state)
    assert found is not None
    assert found.proposed_increase == 10


def test_an_answer_raises_the_budget_and_lets_the_run_continue() -> None:
    """The run is held until then, and ready after it."""
    story = asked()
    waiting = story.state
    assert waiting.ready_at is None
    story.do(c.Respond("ann", "7.5"))
    assert story.state.ready_at is not None
    assert account_of(story.state).budget_usd == 12.5
    assert exhausted_budget_of(story.state) is None


def test_zero_ends_the_asking() -> None:
    """The budget stays as it is, and the run continues to tell its code."""
    story = asked()
    story.do(c.Respond("ann", "0"))
    assert story.state.ready_at is not None
    found = exhausted_budget_of(story.state)
    assert found is not None
    assert found.is_final


@pytest.mark.parametrize("answer", ["-1", '"much"', "null"])
def test_an_answer_that_is_no_amount_is_rejected(answer: str) -> None:
    """The request stays open."""
    story = asked()
    with pytest.raises(InvalidAnswerError):
        story.do(c.Respond("ann", answer))
    assert story.request.status == "open"


def test_the_child_runs_of_a_paused_run_stay_paused() -> None:
    """An answer resumes the child runs that waited with their parent, unless a person has paused that."""
    story = asked()
    story.do(c.ChildChanged("child1", "1", "", "waiting"))
    story.do(c.Respond("ann", "10"))
    assert story.followups[-1] == ("children", c.Resume("run:run1", following=True))
    story = asked()
    story.do(c.ChildChanged("child1", "1", "", "waiting"))
    story.do(c.Pause("ann"))
    told = len(story.followups)
    story.do(c.Respond("ann", "10"))
    assert story.followups[told:] == []


def test_a_retry_continues_to_count_and_a_fork_begins_anew() -> None:
    """A retry keeps what was spent and what people added; whether there is more is asked again."""
    story = asked()
    story.do(c.Respond("ann", "3"))
    policy = story.state.policy
    retried = Story(policy=parse_policy(policy_for_successor(policy, policy))._asdict())
    assert account_of(retried.state) == (12, 0, 8, None)
    forked = Story(policy=parse_policy(policy_for_successor(policy, "{}"))._asdict())
    assert account_of(forked.state) == (0, 0, 5, None)


def test_a_child_run_knows_whether_a_budget_above_limits_it() -> None:
    """Others never look."""
    parent = start_command(policy=FIVE).policy
    child = policy_for_child("{}", parent)
    assert parse_policy(child).shares_budget
    assert parse_policy(policy_for_child("{}", child)).shares_budget
    assert policy_for_child("{}", "{}") == "{}"


@pytest.mark.parametrize(
    ("given", "problem"),
    [
        ({}, "needs usd, tokens or both"),
        ({"usd": 0}, "more than 0"),
        ({"usd": -1}, "at least 0, not -1"),
        ({"usd": float("nan")}, "not nan"),
        ({"usd": float("inf")}, "SPENT_USD"),
        ({"usd": "5"}, "must be a number of US dollars"),
        ({"usd": True}, "must be a number of US dollars"),
        ({"tokens": 0}, "more than 0"),
        ({"tokens": 1.5}, "must be a whole number of tokens"),
        ({"tokens": True}, "must be a whole number of tokens"),
    ],
)
def test_a_budget_that_makes_no_sense_is_rejected(given: dict[str, Any], problem: str) -> None:
    """With one line that says what to write."""
    with pytest.raises(InvalidOptionError, match=problem):
        Budget(**given)


def test_amounts_are_read_as_people_write_them() -> None:
    """Floats that are a little off mean what they show, and small prices are not lost."""
    assert parts_of(0.1 + 0.2, "usd") == 300_000_000
    assert parts_of(0.00000015, "usd") == 150
    assert [dollars(usd) for usd in (5, 1204.5, 0.0004, 4.98765)] == ["$5.00", "$1,204.50", "$0.0004", "$4.9877"]


def test_spending_is_told_in_words() -> None:
    """Without what is not known."""
    assert str(Spending(usd=5.02, budget_usd=5)) == "$5.02 of $5.00"
    assert str(Spending(tokens=1_200, usd=0.5)) == "$0.50, 1,200 tokens"
    assert str(Spending(budget_tokens=2_000_000)) == "0 of 2,000,000 tokens"
