"""Approvals whose approvers change what they approve, sentence by sentence."""

from typing import Any

import pytest

from osprotocol._foundation import limits
from osprotocol._lifecycle import commands as c
from osprotocol._lifecycle.edits import shown_digest
from osprotocol._text.changes import conversions_between
from osprotocol._values.json import decode, encode
from osprotocol.errors import InvalidAnswerError, LimitExceededError, RequestClosedError, StaleRequestError
from tests.lifecycle.situations import Story

SCHEMA = encode({"type": "integer", "minimum": 1})


def asked(**more: Any) -> Story:
    """A run that asks about 5, and waits."""
    story = Story().claim()
    story.do(story.asking(schema=SCHEMA, **more)._replace(payload="5", digest=shown_digest("Go on?", "5")))
    return story.park()


def voters(story: Story) -> list[str]:
    return [response["by"] for response in decode(story.request.responses)]


def test_a_change_begins_a_version_of_its_own() -> None:
    """With the next revision, the digest of what is shown then, and the vote of who made it."""
    story = asked(required=3)
    story.do(c.Vote("ann", True))
    story.do(c.Vote("bob", True, value="4"))
    request = story.request
    assert (request.status, request.revision, request.payload, request.answer) == ("open", 2, "5", "4")
    assert request.digest == shown_digest("Go on?", "4")
    assert voters(story) == ["bob"]
    assert story.types[-2:] == ["request.changed", "request.voted"]


def test_who_voted_before_votes_again() -> None:
    """Also otherwise: the earlier vote was for something else."""
    story = asked(required=2, threshold=2)
    story.do(c.Vote("ann", False))
    story.do(c.Vote("ann", True, value="4"))
    assert voters(story) == ["ann"]
    story.do(c.Vote("bob", True, value="4"))
    assert story.request.status == "approved"


def test_the_value_that_is_asked_about_is_no_change() -> None:
    """However it is written."""
    story = asked()
    story.do(c.Vote("ann", True, value=" 5 "))
    assert (story.request.revision, story.request.answer, story.types[-1]) == (1, None, "request.closed")


def test_a_change_back_is_what_the_run_asked() -> None:
    """Nobody has to name that version to vote on it."""
    story = asked(required=2)
    story.do(c.Vote("ann", True, value="4"))
    story.do(c.Vote("bob", True, value="5"))
    assert (story.request.revision, story.request.answer) == (3, None)
    story.do(c.Vote("ann", True))
    assert story.request.status == "approved"


def test_a_vote_that_names_no_version_means_what_the_run_asked() -> None:
    """So it does not count for what somebody made of it."""
    story = asked(required=2)
    story.do(c.Vote("ann", True, value="4"))
    with pytest.raises(StaleRequestError):
        story.do(c.Vote("bob", True))
    story.do(c.Vote("bob", True, seen=f"2:{story.request.digest}"))
    assert story.request.status == "approved"


def test_a_change_of_what_was_not_seen_is_refused() -> None:
    """It would undo a change that the person does not know of."""
    story = asked(required=2)
    seen = f"1:{story.request.digest}"
    story.do(c.Vote("ann", True, value="4"))
    with pytest.raises(StaleRequestError):
        story.do(c.Vote("bob", True, value="3", seen=seen))


def test_a_change_that_is_sent_twice_counts_once() -> None:
    """The second time names a version that is gone, and the same value."""
    story = asked(required=2)
    change = c.Vote("ann", True, value="4", seen=f"1:{story.request.digest}")
    story.do(change)
    events = len(story.events)
    assert story.do(change).reply.revision == 2
    assert len(story.events) == events


@pytest.mark.parametrize(("value", "told"), [("0", "at least 1"), ('"x"', "an integer"), ("null", "must not be null")])
def test_a_change_has_to_fit(value: str, told: str) -> None:
    """Nothing is stored of one that does not."""
    story = asked()
    with pytest.raises(InvalidAnswerError, match=told):
        story.do(c.Vote("ann", True, value=value))
    assert story.request.revision == 1


def test_only_what_may_be_changed_is_changed() -> None:
    """An approval without a schema is approved or rejected as it is."""
    story = Story().claim().ask().park()
    with pytest.raises(InvalidAnswerError, match="cannot be changed"):
        story.do(c.Vote("ann", True, value="4"))


def test_nobody_changes_what_is_decided() -> None:
    """Not even who decided it."""
    story = asked()
    story.do(c.Vote("ann", True))
    with pytest.raises(RequestClosedError, match="already approved by ann"):
        story.do(c.Vote("ann", True, story.request.id, value="4"))


def test_a_change_needs_votes() -> None:
    """An approval that silence would have given is not given for another value."""
    story = asked(required=2, timeout_ms=1, auto_approve=True)
    story.do(c.Vote("ann", True, value="4"))
    story.do(c.TimerDue(), after_us=1_000)
    assert (story.request.status, bool(story.request.auto_approve)) == ("expired", False)


def test_changes_have_a_limit(monkeypatch: pytest.MonkeyPatch) -> None:
    """Each of them is in the journal for ever."""
    monkeypatch.setattr(limits, "CHANGES_PER_REQUEST", 2)
    story = asked(required=2)
    for value in ("4", "3"):
        story.do(c.Vote("ann", True, value=value))
    with pytest.raises(LimitExceededError, match="CHANGES_PER_REQUEST"):
        story.do(c.Vote("ann", True, value="2"))


def test_what_the_worker_refuses_is_asked_as_before() -> None:
    """With the next revision, the reason, and without the change."""
    story = asked()
    story.do(c.Vote("ann", True, value="4"))
    story.claim()
    story.do(c.RejectAnswer(story.state.epoch, story.request.id, "$: must be odd"))
    request = story.request
    assert (request.status, request.revision, request.answer, request.message) == ("open", 3, None, "$: must be odd")
    assert request.digest == shown_digest("Go on?", "5")
    assert voters(story) == []


def test_another_notation_is_no_conversion() -> None:
    """Neither the order of a set, nor an alias, nor how a number or a time is written."""
    schema = {"properties": {"tags": {"uniqueItems": True}, "dueAt": {}}, "x-otherNames": {"due_at": "dueAt"}}
    approved = {"tags": ["a", "b"], "due_at": "2030-01-01T09:00", "count": "5"}
    read = {"tags": ["b", "a"], "dueAt": "2030-01-01T09:00:00", "count": 5.0, "note": None}
    assert conversions_between(approved, read, schema) == []
