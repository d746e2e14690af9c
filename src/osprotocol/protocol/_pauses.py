"""The wire model for the pause of a whole queue or workflow, as opposed to the pause of one run."""

from typing import Literal

from osprotocol.protocol._wire import Instant, Wire

PauseKind = Literal["queue", "workflow"]


class PauseInfo(Wire):
    """Whether a queue or workflow is paused.

    Attributes:
        paused_at: None if it is not paused.
        warnings: why the pause or resume may not have the intended effect.
    """

    kind: PauseKind
    name: str
    paused_at: Instant | None = None
    paused_by: str | None = None
    reason: str | None = None
    warnings: tuple[str, ...] = ()
