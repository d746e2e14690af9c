"""A negative head start lowers the priority, however it is written."""

from datetime import timedelta

import pytest

from osprotocol import task
from osprotocol.errors import InvalidOptionError


@task(head_start=-60)
def lets_others_pass() -> None:
    pass


def test_a_decorator_takes_a_negative_head_start():
    assert lets_others_pass.options.head_start_ms == -60_000


@pytest.mark.parametrize("head_start", [-600, -600.0, timedelta(minutes=-10)], ids=repr)
def test_a_start_takes_a_negative_head_start(head_start):
    assert lets_others_pass.with_options(head_start=head_start).run_options.head_start_ms == -600_000


def test_a_head_start_below_the_limit_is_rejected():
    with pytest.raises(InvalidOptionError, match="head_start: must be at least"):
        lets_others_pass.with_options(head_start=float("-inf"))
