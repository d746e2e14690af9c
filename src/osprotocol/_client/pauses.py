"""Pauses or resumes a whole queue or workflow. The client and the CLI share this validation."""

from osprotocol._foundation import limits
from osprotocol.engine import Engine
from osprotocol.errors import InvalidOptionError
from osprotocol.protocol._pauses import PauseInfo, PauseKind


async def set_paused(
    engine: Engine, kind: PauseKind, name: str, paused: bool, reason: str | None, by: str | None
) -> PauseInfo:
    """Validate the reason, and pause or resume a queue or workflow. `by` defaults to the engine's person."""
    if reason is not None and (type(reason) is not str or len(reason) > limits.TEXT_CHARACTERS):
        raise InvalidOptionError("reason", f"must be text of at most {limits.TEXT_CHARACTERS} characters")
    return await engine.set_paused(kind, name, paused, reason, by or engine.person)
