"""How long a provider wants its caller to wait, as the errors of their clients tell it."""

from __future__ import annotations

import math
from collections.abc import Iterator, Mapping
from contextlib import suppress
from email.utils import parsedate_to_datetime
from typing import Any

from osprotocol._clock import US_PER_S

_CAUSES = 8
_LONGEST_S = 24 * 3_600


def retry_after_us(error: BaseException, now_us: int) -> int:
    """The delay that an error or one of its causes asks for; 0 if none does."""
    for cause in _causes(error):
        holders = getattr(cause, "response", None), cause
        delays = [_in_headers(getattr(one, "headers", None), now_us) for one in holders]
        for delay in (*delays, getattr(cause, "retry_after", None)):
            if isinstance(delay, int | float) and math.isfinite(delay) and delay > 0:
                return math.ceil(min(delay, _LONGEST_S) * US_PER_S)
    return 0


def _causes(error: BaseException | None) -> Iterator[BaseException]:
    for _ in range(_CAUSES):
        if error is None:
            return
        yield error
        error = error.exceptions[0] if isinstance(error, BaseExceptionGroup) else error.__cause__ or error.__context__


def _in_headers(headers: Any, now_us: int) -> float | None:
    if not isinstance(headers, Mapping):
        return None
    told = {str(name).lower(): str(value) for name, value in headers.items()}
    with suppress(KeyError, ValueError):
        return float(told["retry-after-ms"]) / 1_000
    with suppress(KeyError, ValueError):
        return float(told["retry-after"])
    with suppress(KeyError, ValueError):
        return parsedate_to_datetime(told["retry-after"]).timestamp() - now_us / US_PER_S
    return None
