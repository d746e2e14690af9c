"""`Readiness`: whether the database accepts changes, for the probes of servers and workers."""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Awaitable, Callable

from osprotocol._foundation.clock import monotonic_s
from osprotocol.errors import OSProtocolError

TIMEOUT_S = 2.0
"""Probes give up soon, so a later answer helps nobody."""
_CACHED_S = 1.0


class Readiness:
    """Checks the database at most once a second, and logs each change of the result.

    Args:
        log: gets those lines.
    """

    def __init__(self, log: logging.Logger) -> None:
        self._log = log
        self._problems: list[str] = []
        self._checked_at: float | None = None

    async def problems(self, check: Callable[[], Awaitable[list[str]]]) -> list[str]:
        """Return why nothing can be accepted at the moment. `check` is `Engine.problems`."""
        now = monotonic_s()
        if self._checked_at is not None and now - self._checked_at < _CACHED_S:
            return self._problems
        self._checked_at = now
        try:
            async with asyncio.timeout(TIMEOUT_S):
                found = await check()
        except TimeoutError:
            found = [f"the database did not store a change within {TIMEOUT_S:g} s"]
        except OSProtocolError as error:
            found = [str(error)]
        if found != self._problems:
            self._log.warning("%s", "; ".join(f"not ready: {one}" for one in found) or "ready again")
        self._problems = found
        return found
