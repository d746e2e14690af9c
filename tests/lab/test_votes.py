"""Some histories of people who vote over every channel at the same time."""

from tests.lab.harness import check_small
from tests.lab.votes import HARNESS


def test_one_person_has_one_vote() -> None:
    """See `tests.lab.votes`."""
    check_small(HARNESS)
