"""The stages in the life of an attempt, and the table of the transitions between them."""

from __future__ import annotations

from enum import StrEnum
from typing import Literal

Trigger = Literal["load", "loaded", "yield", "activate", "park", "leave", "fence", "end"]


class Phase(StrEnum):
    """Where an attempt is in its life. In a phase without transitions, it starts and records nothing."""

    LOADING = "loading"  # its worker reads the journal, and the code must not advance
    EXECUTING = "executing"
    AWAITING = "awaiting"  # it keeps its run, and has told the store that it waits for people
    WARM = "warm"  # its run is released, and its suspended code stays in memory
    UNWINDING = "unwinding"  # it has given up its run
    FENCED = "fenced"  # it has lost its run
    EVICTED = "evicted"  # it was warm
    ENDED = "ended"  # the workflow's function has returned or raised


_EXITS: dict[Trigger, Phase] = {"leave": Phase.UNWINDING, "fence": Phase.FENCED, "end": Phase.ENDED}
TRANSITIONS: dict[Phase, dict[Trigger, Phase]] = {
    Phase.LOADING: {"loaded": Phase.EXECUTING, **_EXITS},
    Phase.EXECUTING: {"load": Phase.LOADING, "yield": Phase.AWAITING, "park": Phase.WARM, **_EXITS},
    Phase.AWAITING: {"activate": Phase.EXECUTING, "park": Phase.WARM, **_EXITS},
    Phase.WARM: {"activate": Phase.EXECUTING, "leave": Phase.EVICTED, "fence": Phase.EVICTED},
}
PARKED = Phase.WARM, Phase.EVICTED
