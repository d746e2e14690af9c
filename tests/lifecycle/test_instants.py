"""A run is created, starts and ends in that order, whatever the clocks of the processes say."""

from osprotocol._lifecycle import commands as c
from osprotocol._lifecycle.transition import timeout_at
from tests.lifecycle.situations import MS, SECOND, T0, WORKER, Story


def test_a_run_does_not_start_before_it_was_created() -> None:
    story = Story()
    story.do(c.Claim(WORKER), after_us=-5 * MS)
    assert story.state.started_at == story.events[-1].at == T0


def test_a_run_does_not_end_before_it_started() -> None:
    story = Story()
    story.do(c.Claim(WORKER), after_us=SECOND)
    story.do(c.Complete(story.state.epoch, "null"), after_us=-5 * MS)
    assert story.state.ended_at == story.state.started_at == T0 + SECOND


def test_a_run_that_never_started_does_not_end_before_it_was_created() -> None:
    story = Story()
    story.do(c.Cancel("ann"), after_us=-5 * MS)
    assert story.state.ended_at == T0


def test_a_timeout_follows_a_clock_that_was_set_back_before_the_claim() -> None:
    story = Story(policy={"timeout_ms": 10_000})
    story.do(c.Claim(WORKER), after_us=-3_600 * SECOND)
    assert timeout_at(story.state) == story.now + 10 * SECOND
