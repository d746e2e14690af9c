"""`DirtyRun`: a run that a transaction has changed."""

from __future__ import annotations

from osprotocol._lifecycle.state import Event, RunState


class DirtyRun:
    """A run in a transaction: its state now and before, its new events, and whether its row must be written."""

    __slots__ = ("before", "events", "is_new", "is_rewritten", "state")

    def __init__(self, state: RunState, before: RunState | None, is_new: bool) -> None:
        self.state = state
        self.before = before
        self.events: list[Event] = []
        self.is_new = is_new
        self.is_rewritten = False
