"""Makes the forms that start a run idempotent, so that a double click or a resubmission starts no second run.

The page puts a random nonce into the form. The nonce becomes part of an idempotency key, which the engine stores in the
same commit as the new run. A repeated submission is then answered with the run that the first submission started. The
start form of a workflow and the *Run now* button of a schedule use this.
"""

import re
from collections.abc import Awaitable, Callable

from osprotocol.errors import DuplicateRequestError
from osprotocol.server.auth.authenticator import acting_as
from osprotocol.server.state import ScopedState

_NONCE = re.compile(r"[0-9a-zA-Z]{10,80}")


class Submission:
    """One submission of a form that starts a run.

    Args:
        state: the server's state, scoped to the user who submitted the form.
        nonce: the random text that the page put into the form. If it is missing or malformed, each submission starts a
            run.
        subject: what the form starts. The same nonce with another subject starts another run.
    """

    def __init__(self, state: ScopedState, nonce: str, subject: str) -> None:
        self._state = state
        self._key = f"{state.principal.name} form {nonce} {subject}" if _NONCE.fullmatch(nonce) else None

    async def earlier_run(self) -> str | None:
        """Return the id of the run that an earlier submission of this form started; None if there is none."""
        response = None if self._key is None else await self._state.services.idempotency.find_response(self._key)
        return None if response is None else response.run

    async def start_once(self, start: Callable[[], Awaitable[str]]) -> str:
        """Call `start` on behalf of the user and return the new run's id, or the earlier run's id for a duplicate."""
        try:
            # The engine raises `DuplicateRequestError` for a second change under the same `reply_key`. No digest of the
            # request is needed, because the subject is part of the key.
            with acting_as(self._state.principal, reply_key=self._key, reply_digest=""):
                return await start()
        except DuplicateRequestError:
            run_id = await self.earlier_run()
            if run_id is None:
                raise
            return run_id
