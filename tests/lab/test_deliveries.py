"""Some hundred stories of webhooks: nothing is lost, and each run is told in order."""

from osprotocol._foundation.clock import US_PER_S
from tests.lab.deliveries import HARNESS, World
from tests.lab.harness import Tally, check_small
from tests.lab.tables import opened


def test_nothing_is_lost_whoever_dies() -> None:
    """See `tests.lab.deliveries`."""
    check_small(HARNESS)


def test_a_message_that_is_refused_for_a_day_holds_up_no_other_run() -> None:
    """The webhook looks as if it were down, since nothing else was sent."""
    world = World(0, opened(), Tally())
    world.is_calm = True
    world.begin()
    world.refused.add("run1-1")
    world.rest(until=world.now + 86_400 * US_PER_S)
    world.begin()
    world.rest(until=world.now + 600 * US_PER_S)
    assert world.received == {2: [1]}
