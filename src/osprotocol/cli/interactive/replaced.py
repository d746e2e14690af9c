"""Follows the cancellation of an interrupted run that the user has chosen to restart (see `interrupted.py`).

To clean up and undo its steps, a cancelled run must first be replayed. The usual reason for a restart is that the code
has changed, so the replay may not match the journal, and the run then opens an attention request about the mismatch.
"""

from osprotocol._lifecycle.holds import is_about_mismatch
from osprotocol.cli.interactive.follow import Follower
from osprotocol.cli.output import clean, say
from osprotocol.errors import OSProtocolError
from osprotocol.protocol.request import Request


class ReplacedFollower(Follower):
    """A follower that responds to a mismatch by offering to cancel the run without its cleanup."""

    async def _prompt_user(self, request: Request) -> bool:
        if not is_about_mismatch(request.kind, request.payload):
            return await super()._prompt_user(request)
        say(f"Run {self.execution.id} does not match today's code, so any cleanup or undos that it has cannot execute.")
        line = await self._terminal.ask("Cancel it without them, and start the new run? (y/n) ", fresh=True)
        if (line or "").strip().lower() not in ("y", "yes"):
            return await super()._prompt_user(request)
        try:
            await self.execution.cancel("replaced by a new run", graceful=False)
        except OSProtocolError as error:  # The run has ended meanwhile, or its `before_cancel` vetoed the cancel.
            say(clean(error))
        return True
