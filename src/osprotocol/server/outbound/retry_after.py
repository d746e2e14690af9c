"""Reads ``Retry-After`` (RFC 9110, 10.2.3): how long the other side asks us to wait."""

from __future__ import annotations

import re
from collections.abc import Mapping
from datetime import UTC
from email.utils import parsedate_to_datetime
from typing import Any, Final

from osprotocol._clock import US_PER_S, from_datetime

_MAX_WAIT_US: Final = 86_400 * US_PER_S
_SECONDS: Final = re.compile(r"[0-9]+(\.[0-9]+)?")


def retry_after_us(headers: Mapping[str, Any], now: int) -> int | None:
    """Return the wait that a response asks for, at most a day; None if it names none.

    A date counts from the response's own ``Date`` if it has one, so the two clocks may differ.
    """
    by_name = {name.lower(): str(value).strip() for name, value in headers.items()}
    text = by_name.get("retry-after", "")
    if _SECONDS.fullmatch(text):
        return int(min(float(text) * US_PER_S, _MAX_WAIT_US))
    until = _instant(text)
    return None if until is None else min(max(until - (_instant(by_name.get("date", "")) or now), 0), _MAX_WAIT_US)


def _instant(text: str) -> int | None:
    try:
        moment = parsedate_to_datetime(text)
        return from_datetime(moment if moment.tzinfo else moment.replace(tzinfo=UTC))
    except (ValueError, OverflowError):
        return None
