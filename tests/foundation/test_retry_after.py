"""``Retry-After``, as seconds and in the three forms of an HTTP date."""

import pytest

from osprotocol._foundation.clock import US_PER_S
from osprotocol._foundation.retry_after import retry_after_us

NOW = 784_111_777 * US_PER_S  # Sun, 06 Nov 1994 08:49:37 GMT


@pytest.mark.parametrize(
    ("text", "seconds"),
    [
        (" 30", 30),
        ("1.5", 1.5),
        ("9" * 5_000, 86_400),
        ("Sun, 06 Nov 1994 08:50:37 GMT", 60),
        ("Sunday, 06-Nov-94 08:50:37 GMT", 60),
        ("Sun Nov  6 08:50:37 1994", 60),
        ("Sat, 05 Nov 1994 08:50:37 GMT", 0),
        ("Fri, 31 Dec 9999 23:59:59 GMT", 86_400),
        ("Sun, 66 Nov 1994 08:50:37 GMT", None),
        ("-1", None),
        ("", None),
    ],
    ids=lambda value: str(value)[:30],
)
def test_the_wait_is_read(text: str, seconds: float | None) -> None:
    assert retry_after_us({"Retry-After": text}, NOW) == (None if seconds is None else seconds * US_PER_S)


def test_a_date_counts_by_the_clock_of_the_other_side() -> None:
    headers = {"retry-after": "Sun, 06 Nov 1994 08:50:37 GMT", "Date": "Sun, 06 Nov 1994 08:50:30 GMT"}
    assert retry_after_us(headers, 2 * NOW) == 7 * US_PER_S
