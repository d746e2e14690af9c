"""A run in words."""

from datetime import timedelta
from typing import Any

import pytest

from osprotocol._text import format as words
from osprotocol._text.status import error_text, status_words
from osprotocol.cli import output
from osprotocol.cli.interactive.forms import votes_and_expiry_text
from osprotocol.protocol.request import Request
from osprotocol.protocol.snapshot import ErrorInfo, RunSnapshot, Waiting
from osprotocol.server.console.rendering import notice_of
from osprotocol.server.console.summaries.headline import headline, request_wait_text
from tests.server.console.histories import BEGUN, START, event, run, timeline, waits

NOW = START + timedelta(hours=3)


def request(kind: str = "approval", **fields: Any) -> Request:
    given = {
        "id": "r-3",
        "run_id": "r",
        "workflow": "w",
        "status": "open",
        "prompt": "Go?",
        "digest": "d",
        "opened_at": START,
    }
    return Request(kind=kind, **(given | fields))  # type: ignore[arg-type]


def test_missing_approvals_are_counted() -> None:
    """Since when, too."""
    asked = request(required_approvals=2, responses=({"by": "ada", "approved": True, "at": START},))
    said = headline(run("awaiting", waiting_on=(waits("approval"),)), [asked], timeline(*BEGUN), NOW)
    assert said.text == "Waiting for 1 more approval, 3 h"


@pytest.mark.parametrize(
    ("fields", "end"),
    [
        ({}, "rejected"),
        ({"auto_approve_on_timeout": True}, "approved"),
        ({"kind": "input"}, "an error in the run"),
    ],
    ids=["approval", "auto-approval", "input"],
)
def test_the_deadline_says_what_happens_then(fields: dict[str, Any], end: str) -> None:
    """If nobody answers."""
    asked = request(expires_at=NOW + timedelta(hours=2), **fields)
    said = headline(run("awaiting", waiting_on=(waits("approval"),)), [asked], timeline(*BEGUN), NOW)
    assert said.more == (f"Expires in 2 h. Without an answer: {end}.",)


def test_a_pause_names_who_and_why() -> None:
    """And comes before what else is waited for."""
    made = timeline(*BEGUN, event(3, "run.paused", 0, by="ada", reason="lunch"))
    paused = run("awaiting", waiting_on=(waits("paused", prompt="lunch"), waits("approval")))
    said = headline(paused, [request()], made, NOW)
    assert said.text == "Paused by ada, 3 h: lunch"
    assert said.more == ("Waiting for an approval, 3 h",)


def test_a_pause_that_is_not_settled_says_so() -> None:
    """Running steps finish first."""
    made = timeline(*BEGUN, event(3, "run.paused", 0, by="ada"))
    said = headline(run("in-progress", waiting_on=(waits("paused", settled=False),)), [], made, NOW)
    assert said.text == "Pausing, requested by ada, 3 h"


@pytest.mark.parametrize(
    ("snapshot", "text"),
    [
        (run("pending"), "Waiting for a worker, 3 h"),
        (run("pending", stuck="no living worker knows it"), "This run is stuck"),
        (run("in-progress", attempt=2), "Working, attempt 2, 2 h"),
        (
            run("in-progress", cancelling=True, cancelled_by="ada", cancel_reason="old"),
            "Cancelling, requested by ada: old",
        ),
        (run("cancelled", cancelled_by="ada", cancel_reason="old"), "Cancelled by ada: old"),
        (run("failed", error=ErrorInfo(type="OSError", message="full")), ""),
        (run("completed"), ""),
    ],
    ids=["pending", "stuck", "working", "cancelling", "cancelled", "failed", "completed"],
)
def test_each_state_has_its_words(snapshot: RunSnapshot, text: str) -> None:
    """Short ones; the page of a run that has ended says the rest in other places."""
    assert headline(snapshot, [], timeline(*BEGUN), NOW).text == text


def test_children_that_wait_are_counted() -> None:
    """A parent waits for what its children wait for."""
    parent = run("awaiting", waiting_on=(waits("approval", run_id="c1"), waits("input", run_id="c2")))
    assert headline(parent, [], timeline(*BEGUN), NOW).text == "Waiting for 2 answers in 2 child runs, 3 h"


@pytest.mark.parametrize(
    ("milliseconds", "text"),
    [(0, "0 ms"), (420, "420 ms"), (999.7, "1.0 s"), (2_400, "2.4 s"), (9_960, "10 s"), (65_000, "1 min 5 s"),
     (3_600_000, "1 h"), (12_000_000, "3 h 20 min"), (180_000_000, "2 d 2 h")],
    ids=str,
)  # fmt: skip
def test_lengths_have_two_units_at_most(milliseconds: float, text: str) -> None:
    """Of the largest that fit."""
    assert words.duration(milliseconds) == text


def test_instants_are_said_from_now() -> None:
    """In the past and in the future."""
    said = [words.ago(NOW + timedelta(seconds=at), NOW) for at in (-7200, -2, 3, 120)]
    assert said == ["2 h ago", "just now", "just now", "in 2 min"]


def test_a_failed_step_is_told_without_the_name_of_our_own_error() -> None:
    """Nor with the id of the run whose page it is."""
    error = ErrorInfo(type="StepFailedError", message="step 'post' failed: OSError: full (run r)")
    assert error_text(run("failed", error=error)) == "step 'post' failed: OSError: full"


def test_a_cancel_is_called_what_it_is_now() -> None:
    """Its cleanup is often over before the page is there."""
    assert notice_of("cancelling", run("cancelled")) == "Cancelled."
    assert notice_of("cancelling", run("in-progress", cancelling=True)) == "Cancelling. Its cleanup is running."


@pytest.mark.parametrize(
    ("snapshot", "words"),
    [
        (run("failed"), "failed"),
        (run("in-progress", cancelling=True), "cancelling"),
        (run("awaiting"), "awaiting"),
        (run("awaiting", waiting_on=(Waiting(kind="paused", since=NOW),)), "paused"),
        (run("awaiting", waiting_on=(Waiting(kind="approval", since=NOW, who=("Maria",)),)), "waiting for Maria"),
        (run("awaiting", waiting_on=(Waiting(kind="input", since=NOW, who=("ann", "ben")),)), "waiting for 2 people"),
    ],
)
def test_a_status_says_for_whom_a_run_waits(snapshot: RunSnapshot, words: str) -> None:
    """Where one person is meant, by name."""
    assert status_words(snapshot) == words


def test_who_has_voted_or_may_not_is_not_waited_for() -> None:
    """In the console and in the terminal alike."""
    votes = ({"by": "Ann", "approved": True, "at": START},)
    asked = request(required_approvals=2, approvers=("ann", "bob", "cy"), not_by=("cy",), responses=votes)
    assert request_wait_text(asked, NOW) == "Waiting for 1 more approval from bob, 3 h"
    assert votes_and_expiry_text(asked) == "1 of 2 approvals; waiting for bob"


def test_less_than_a_second_is_not_zero() -> None:
    """In the console and in the terminal alike."""
    length = timedelta(milliseconds=420)
    assert (words.duration(length), output.duration(length)) == ("420 ms", "420ms")
