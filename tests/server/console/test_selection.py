"""Which runs an address means, now and later."""

from datetime import UTC, datetime, timedelta

import pytest
from starlette.datastructures import QueryParams

from osprotocol.protocol.run import RunStatus
from osprotocol.server.console.selection import filter_from_query, pinned_query, without

NOW = datetime(2026, 12, 17, 6, 0, tzinfo=UTC)
DAY = timedelta(days=1)


@pytest.mark.parametrize(
    ("address", "children", "continued"),
    [
        ("", False, None), ("status=failed", False, False), ("status=failed&status=cancelled", False, False),
        ("status=failed&status=completed", False, None), ("failure=abc", False, False), ("text=x", None, None),
        ("parent=r1&status=failed", None, False), ("status=failed&continued=too&children=too", None, None),
    ],
)  # fmt: skip
def test_what_needs_nobody_is_left_out(address: str, children: bool | None, continued: bool | None) -> None:
    """Child runs are their parent's matter, and a failure that another run continues is no failure to look after."""
    found = filter_from_query(QueryParams(address), NOW)
    assert (found.children, found.continued) == (children, continued)


def test_a_period_ends_now() -> None:
    """Counted from when the runs ended, or started."""
    assert filter_from_query(QueryParams("ended=24h"), NOW).ended_after == NOW - DAY
    assert filter_from_query(QueryParams("since=24h"), NOW).started_after == NOW - DAY


def test_later_an_address_means_the_same_runs() -> None:
    """Between a question and its answer others fail."""
    asked = QueryParams("status=failed&label=a=b&label=c=d&ended=24h&cursor=7")
    then = filter_from_query(QueryParams(pinned_query(asked, NOW, ended=True)), NOW + DAY)
    assert (then.status, then.labels) == ((RunStatus.FAILED,), {"a": "b", "c": "d"})
    assert (then.ended_after, then.ended_before) == (NOW - DAY, NOW + timedelta(milliseconds=1))
    going = filter_from_query(QueryParams(pinned_query(QueryParams("status=awaiting"), NOW, ended=False)), NOW + DAY)
    assert (going.started_before, going.ended_before) == (NOW + timedelta(milliseconds=1), None)


def test_one_of_several_filters_is_taken_away() -> None:
    """The others stay, and the list begins anew."""
    address = without(QueryParams("label=a=b&label=c=d&status=failed&cursor=7&done=x"))
    assert address("label", "a=b") == "?label=c%3Dd&status=failed"
