"""The phases in the life of an attempt, and the table of the transitions between them.

`Claim.move` applies the table, and `Eviction` decides when most transitions happen. A phase without an entry in the
table is final: the attempt starts and records nothing more.

An attempt begins as `EXECUTING`, and is `LOADING` only while the worker reads a journal for it. A run that waits for a
person typically goes on to `AWAITING`, and after its linger time to `WARM` or `UNWINDING`.
"""

from enum import StrEnum
from typing import Literal

Trigger = Literal["load", "loaded", "yield", "activate", "park", "leave", "fence", "end"]
"""What causes a transition. With ``yield``, the attempt reports that it only waits; with ``activate``, it executes
again. With ``leave``, it gives up its run; with ``fence``, it has lost its run."""


class Phase(StrEnum):
    """Where an attempt is in its life. The last four phases are final."""

    LOADING = "loading"  # The worker is reading the journal, and the code must not advance.
    EXECUTING = "executing"
    AWAITING = "awaiting"  # The worker keeps its claim, and has reported to the store that the run only waits.
    WARM = "warm"  # The run is parked, but its suspended code stays in memory in case it is claimed here again.
    UNWINDING = "unwinding"  # The attempt has given up its run, and `Unwind` is raised in its code.
    FENCED = "fenced"  # The attempt has lost its run, for example to another worker.
    EVICTED = "evicted"  # The attempt was warm, and is dropped from memory.
    ENDED = "ended"  # The workflow's function has returned or raised.


_EXITS: dict[Trigger, Phase] = {"leave": Phase.UNWINDING, "fence": Phase.FENCED, "end": Phase.ENDED}
"""The transitions of every phase in which the worker holds the claim."""
TRANSITIONS: dict[Phase, dict[Trigger, Phase]] = {
    Phase.LOADING: {"loaded": Phase.EXECUTING, **_EXITS},
    Phase.EXECUTING: {"load": Phase.LOADING, "yield": Phase.AWAITING, "park": Phase.WARM, **_EXITS},
    Phase.AWAITING: {"activate": Phase.EXECUTING, "park": Phase.WARM, **_EXITS},
    Phase.WARM: {"activate": Phase.EXECUTING, "leave": Phase.EVICTED, "fence": Phase.EVICTED},
}
PARKED = Phase.WARM, Phase.EVICTED
"""The phases of an attempt whose run was parked with a warm copy. The code must not continue in either."""
