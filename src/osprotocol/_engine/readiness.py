"""`Readiness`: checks whether the database accepts changes, for the readiness probes of servers and workers.

Each check is a synced write, and probes can be frequent. So the result is cached briefly, and a check that takes too
long counts as a problem.
"""

import asyncio
import logging
from collections.abc import Awaitable, Callable

from osprotocol._foundation.clock import monotonic_s
from osprotocol.errors import OSProtocolError

TIMEOUT_S = 2.0
"""The longest that a check may take. Probes give up soon, so a later answer would be of no use."""
_CACHE_TTL_S = 1.0


class Readiness:
    """Checks the database at most once a second, and logs a warning to `log` whenever the result changes."""

    def __init__(self, log: logging.Logger) -> None:
        self._log = log
        self._problems: list[str] = []
        self._checked_at: float | None = None

    async def problems(self, check: Callable[[], Awaitable[list[str]]]) -> list[str]:
        """Return the reasons why the database cannot accept changes, or an empty list if it is ready.

        `check` is `Engine.problems`. Within a second of the start of the last check, this returns the last known
        result, which is "ready" until the first check has ended.
        """
        now = monotonic_s()
        if self._checked_at is not None and now - self._checked_at < _CACHE_TTL_S:
            return self._problems
        # Set this before the check, so that concurrent probes do not each start one.
        self._checked_at = now
        try:
            async with asyncio.timeout(TIMEOUT_S):
                problems = await check()
        except TimeoutError:
            problems = [f"the database did not store a change within {TIMEOUT_S:g} s"]
        except OSProtocolError as error:
            problems = [str(error)]
        if problems != self._problems:
            self._log.warning("%s", "; ".join(f"not ready: {problem}" for problem in problems) or "ready again")
        self._problems = problems
        return problems
