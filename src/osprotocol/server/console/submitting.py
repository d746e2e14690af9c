"""Forms that start a run: a double click or a resubmission leads to the run that the first submission started."""

from __future__ import annotations

import re
from collections.abc import Awaitable, Callable

from osprotocol.errors import DuplicateRequestError
from osprotocol.server.auth.authenticator import acting_as
from osprotocol.server.state import ScopedState

_NONCE = re.compile(r"[0-9a-zA-Z]{10,80}")


class Submission:
    """One submission of a form that starts a run.

    Args:
        nonce: the secret that the page put into the form. Without a valid one, each submission starts a run.
        subject: what the form starts. The same nonce with another subject starts another run.
    """

    def __init__(self, state: ScopedState, nonce: str, subject: str) -> None:
        self._state = state
        self._key = f"{state.principal.name} form {nonce} {subject}" if _NONCE.fullmatch(nonce) else None

    async def earlier_run(self) -> str | None:
        """Return the id of the run that this form has started already; None if it has not."""
        response = None if self._key is None else await self._state.services.idempotency.find_response(self._key)
        return None if response is None else response.run

    async def start_once(self, start: Callable[[], Awaitable[str]]) -> str:
        """Call `start` as the user, and return the id of its run, or that of the `earlier_run`."""
        try:
            with acting_as(self._state.principal, reply_key=self._key, reply_digest=""):
                return await start()
        except DuplicateRequestError:
            run_id = await self.earlier_run()
            if run_id is None:
                raise
            return run_id
