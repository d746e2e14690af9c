"""What a line of a list says of a run."""

from datetime import timedelta

import pytest

from osprotocol.errors import StepFailedError
from osprotocol.errors._wording import strip_step_prefix
from osprotocol.protocol.snapshot import ErrorInfo, RunSnapshot
from osprotocol.server.console.summaries.rows import RowDetail, row_detail_of
from tests.server.console.histories import START, run, waits


def failed(message: str, type: str = "StepFailedError") -> RunSnapshot:
    return run("failed", error=ErrorInfo(type=type, message=message))


@pytest.mark.parametrize(
    ("snapshot", "matter"),
    [
        (run("completed"), RowDetail()),
        (failed("step 'charge' failed: CardError: declined"), RowDetail("CardError: declined")),
        (failed("step 'charge' failed: TerminalError: declined"), RowDetail("declined")),
        (failed("no", "ValueError"), RowDetail("ValueError: no")),
        (run("cancelled", cancel_reason="ordered twice"), RowDetail("ordered twice")),
        (run("in-progress"), RowDetail()),
        (run("pending", stuck="no running worker has workflow 'w'; start one"),
         RowDetail("no running worker has workflow 'w'", is_bad=True)),
        (run("pending", start_at=START + timedelta(hours=2)), RowDetail("starts", since=START + timedelta(hours=2))),
        (run("awaiting", waiting_on=(waits("approval", prompt="Refund?"),)),
         RowDetail("Refund?", since=START, needs_person=True)),
        (run("awaiting", waiting_on=(waits("approval", prompt="Refund?"), waits("input"))),
         RowDetail("Refund? and 1 other request", since=START, needs_person=True)),
        (run("awaiting", waiting_on=(waits("attention"),)),
         RowDetail("a developer must look at it", since=START, needs_person=True)),
        (run("awaiting", waiting_on=(waits("paused", prompt="until Monday"), waits("approval"))),
         RowDetail("paused: until Monday", since=START)),
        (run("in-progress", waiting_on=(waits("paused", settled=False),)), RowDetail("pausing", since=START)),
        (run("awaiting", waiting_on=(waits("message", prompt="paid"),)), RowDetail("message paid", since=START)),
        (run("pending", damaged="bad bytes"), RowDetail("Damaged: bad bytes", is_bad=True)),
    ],
)  # fmt: skip
def test_a_line_says_what_matters_now(snapshot: RunSnapshot, matter: RowDetail) -> None:
    """Why it failed, what it asks, or why it does not continue."""
    assert row_detail_of(snapshot) == matter


@pytest.mark.parametrize("step", ["charge", "it's", 'a "name"'])
def test_the_cause_comes_without_the_step_before_it(step: str) -> None:
    """As our own error writes it; any other text stays."""
    error = StepFailedError("r1", step, "CardError", "step 'x' failed: y", 3)
    assert strip_step_prefix(str(error)).startswith("CardError: step 'x' failed: y")
    assert strip_step_prefix("ValueError: step 'a' failed: b") == "ValueError: step 'a' failed: b"
