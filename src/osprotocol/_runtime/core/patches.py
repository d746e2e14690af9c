"""Patches: records that say at which positions a run has taken new code, the user's or ours."""

from __future__ import annotations

from typing import TYPE_CHECKING

from osprotocol._lifecycle import commands as c
from osprotocol._lifecycle.formats import STABLE_REPLAY
from osprotocol._runtime.replay import PATCH

if TYPE_CHECKING:
    from osprotocol._runtime.core.attempt import Attempt


def take_own_patch(attempt: Attempt, position: str, name: str) -> None:
    """Record, once, that the run behaves differently here than release 0.2.0 would, and keep its workers away."""
    if (position, name) not in attempt.replay.patches:
        attempt.replay.note_patch(position, name)
        attempt.out.require_format(STABLE_REPLAY)
        attempt.out.record(c.Entry(PATCH, position, name))
