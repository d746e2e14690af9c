"""Parses ``Retry-After`` (RFC 9110, 10.2.3), the header in which a server says how long to wait before a retry.

Delays are in microseconds, and `now` is in microseconds since 1970.
"""

import math
import re
from collections.abc import Mapping
from datetime import UTC
from email.utils import parsedate_to_datetime
from typing import Any, Final

from osprotocol._foundation.clock import US_PER_S, from_datetime

_MAX_WAIT_US: Final = 86_400 * US_PER_S
_MAX_CAUSES: Final = 8
"""How many exceptions of a chain `delay_us_of` inspects. The bound also ends a cyclic chain."""
_SECONDS: Final = re.compile(r"[0-9]+(\.[0-9]+)?")


def retry_after_us(headers: Mapping[str, Any], now: int) -> int | None:
    """Return the delay that a response's headers ask for, capped at a day; None if they ask for none.

    The header holds either seconds or a date. A date is measured from the response's own ``Date`` header if there is
    one, so the server's clock need not agree with ours. A date in the past gives 0. ``Retry-After-Ms``, which is not
    standard, takes precedence.
    """
    value_by_name = {str(name).lower(): str(value).strip() for name, value in headers.items()}
    for name, unit_us in (("retry-after-ms", 1_000), ("retry-after", US_PER_S)):  # model providers send the first
        if _SECONDS.fullmatch(text := value_by_name.get(name, "")):
            return int(min(float(text) * unit_us, _MAX_WAIT_US))
    retry_at = _parse_http_date(value_by_name.get("retry-after", ""))
    return (
        None
        if retry_at is None
        else min(max(retry_at - (_parse_http_date(value_by_name.get("date", "")) or now), 0), _MAX_WAIT_US)
    )


def delay_us_of(error: BaseException | None, now: int) -> int:
    """Return the delay that an HTTP client's exception, or one of its causes, asks for; 0 if there is none.

    Clients expose the delay as ``error.response.headers``, ``error.headers`` or ``error.retry_after``.
    """
    for _ in range(_MAX_CAUSES):
        if error is None:
            break
        for headers in (getattr(source, "headers", None) for source in (getattr(error, "response", None), error)):
            # A delay of 0 counts as none, so the search continues.
            if isinstance(headers, Mapping) and (delay := retry_after_us(headers, now)):
                return delay
        if isinstance(seconds := getattr(error, "retry_after", None), int | float) and 0 < seconds < math.inf:
            return math.ceil(min(seconds * US_PER_S, _MAX_WAIT_US))
        # Continue with the first member of a group, or else with the exception that led to this one.
        error = error.exceptions[0] if isinstance(error, BaseExceptionGroup) else error.__cause__ or error.__context__
    return 0


def _parse_http_date(text: str) -> int | None:
    """Parse an HTTP date to microseconds since 1970; return None if the text is not a date."""
    try:
        moment = parsedate_to_datetime(text)
        return from_datetime(moment if moment.tzinfo else moment.replace(tzinfo=UTC))
    except ValueError, OverflowError:
        return None
