"""The default `max_delay_ms` does not cancel a backoff silently."""

import warnings

import pytest

from osprotocol import Retry


@pytest.mark.parametrize(
    ("attempts", "delay_ms", "backoff"), [(8, 60_000, "exponential"), (2, 600_000, "linear"), (7, 1_000, "exponential")]
)
def test_a_backoff_that_the_default_limit_cuts_short_is_a_warning(attempts, delay_ms, backoff):
    with pytest.warns(UserWarning, match="max_delay_ms=None") as caught:
        Retry(attempts, delay_ms=delay_ms, backoff=backoff)
    assert caught[0].filename == __file__


@pytest.mark.parametrize(
    "given",
    [
        {"attempts": 20},
        {"attempts": 6, "backoff": "exponential"},
        {"attempts": 1, "delay_ms": 600_000, "backoff": "exponential"},
        {"attempts": 8, "delay_ms": 600_000, "backoff": "none"},
        {"attempts": 20, "backoff": "exponential", "max_delay_ms": 60_000},
        {"attempts": 20, "backoff": "exponential", "max_delay_ms": None},
    ],
)
def test_delays_that_are_as_written_are_no_warning(given):
    with warnings.catch_warnings(record=True, action="always") as caught:
        Retry(**given)
    assert caught == []
