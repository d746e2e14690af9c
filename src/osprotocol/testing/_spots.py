"""`Spot`: where a step is in the trials of a workflow."""

from __future__ import annotations

from typing import NamedTuple


class Spot(NamedTuple):
    """A position in a run or one below it, by the same name in every trial."""

    run: str
    position: str
