"""`ReplacedFollower`: follows the cancellation of a run that the user has chosen to restart."""

from __future__ import annotations

from osprotocol._lifecycle.holds import is_about_mismatch
from osprotocol.cli.interactive.follow import Follower
from osprotocol.cli.output import clean, say
from osprotocol.errors import OSProtocolError
from osprotocol.protocol.request import Request


class ReplacedFollower(Follower):
    """Offers to skip the cleanup if the code has changed, which is the usual reason for a restart."""

    async def _prompt_user(self, request: Request) -> bool:
        if not is_about_mismatch(request.kind, request.payload):
            return await super()._prompt_user(request)
        say(f"Run {self.execution.id} does not match today's code, so any cleanup or undos that it has cannot execute.")
        line = await self._terminal.ask("Cancel it without them, and start the new run? (y/n) ", fresh=True)
        if (line or "").strip().lower() not in ("y", "yes"):
            return await super()._prompt_user(request)
        try:
            await self.execution.cancel("replaced by a new run", graceful=False)
        except OSProtocolError as error:  # it has ended meanwhile, or its `before_cancel` objects
            say(clean(error))
        return True
