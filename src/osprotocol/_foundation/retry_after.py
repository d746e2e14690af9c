"""Reads ``Retry-After`` (RFC 9110, 10.2.3): how long the other side asks us to wait."""

from __future__ import annotations

import math
import re
from collections.abc import Mapping
from datetime import UTC
from email.utils import parsedate_to_datetime
from typing import Any, Final

from osprotocol._foundation.clock import US_PER_S, from_datetime

_MAX_WAIT_US: Final = 86_400 * US_PER_S
_CAUSES: Final = 8
_SECONDS: Final = re.compile(r"[0-9]+(\.[0-9]+)?")


def retry_after_us(headers: Mapping[str, Any], now: int) -> int | None:
    """Return the wait that a response asks for, at most a day; None if it names none.

    A date counts from the response's own ``Date`` if it has one, so the two clocks may differ.
    """
    by_name = {str(name).lower(): str(value).strip() for name, value in headers.items()}
    for name, unit_us in (("retry-after-ms", 1_000), ("retry-after", US_PER_S)):  # model providers send the first
        if _SECONDS.fullmatch(text := by_name.get(name, "")):
            return int(min(float(text) * unit_us, _MAX_WAIT_US))
    until = _instant(by_name.get("retry-after", ""))
    return None if until is None else min(max(until - (_instant(by_name.get("date", "")) or now), 0), _MAX_WAIT_US)


def delay_us_of(error: BaseException | None, now: int) -> int:
    """Return the wait that the error of a provider's client asks for, or one of its causes; 0 if none does."""
    for _ in range(_CAUSES):
        if error is None:
            break
        for headers in (getattr(one, "headers", None) for one in (getattr(error, "response", None), error)):
            if isinstance(headers, Mapping) and (delay := retry_after_us(headers, now)):
                return delay
        if isinstance(seconds := getattr(error, "retry_after", None), int | float) and 0 < seconds < math.inf:
            return math.ceil(min(seconds * US_PER_S, _MAX_WAIT_US))
        error = error.exceptions[0] if isinstance(error, BaseExceptionGroup) else error.__cause__ or error.__context__
    return 0


def _instant(text: str) -> int | None:
    try:
        moment = parsedate_to_datetime(text)
        return from_datetime(moment if moment.tzinfo else moment.replace(tzinfo=UTC))
    except (ValueError, OverflowError):
        return None
