"""The branches that a gather, a map or the like has made, and how one of them ends the others."""

from __future__ import annotations

from collections.abc import Iterable
from typing import TYPE_CHECKING, Any

from osprotocol._runtime.core.branches import Branch
from osprotocol._runtime.core.driver import Wait
from osprotocol._runtime.signals import BranchStopped

if TYPE_CHECKING:
    from osprotocol._runtime.core.attempt import Attempt
    from osprotocol._runtime.core.map_progress import MapProgress


class BranchGroup:
    """The branches of one gather, map or first.

    Attributes:
        stops: at the first failure nothing new begins in the others.
        is_race: at the first outcome, whatever it is, what the others wait for is withdrawn.
        winner: the number of the branch that had it.
        lag: in a race, how long after it happened the code got the last outcome, in microseconds.
        event: the number of the event that told of that outcome.
    """

    def __init__(
        self, size: int, stops: bool, map_progress: MapProgress | None = None, *, is_race: bool = False
    ) -> None:
        self.outcomes: list[Any] = [None] * size
        self.left = size
        self.stops = stops
        self.is_race = is_race
        self.winner: int | None = None
        self.lag = self.event = 0
        self.map_progress = map_progress
        self.is_stopped = False
        self.is_closed = False
        self.failing = 0
        self.failure: BaseException | None = None
        self.branches: list[Branch] = []
        self.wait: Wait | None = None


def stop(attempt: Attempt, group: BranchGroup, only: Branch | None = None) -> None:
    """End the branches of a group: what only waits ends now, what executes is finished first, or killed.

    Args:
        attempt: whose they are.
        group: the group.
        only: the one branch that it has, if that one has made no others.
    """
    group.is_stopped = True
    if group.is_race:
        attempt.worker.processes.kill_losers()
    branches: Iterable[Branch] = attempt.branches.values() if only is None else (only,)
    for branch in branches:
        if branch.is_stopped and branch.wait is not None and branch.step is None and not branch.is_joining:
            position = branch.wait.position
            if position is not None and (position in attempt.draining or attempt.has_outcome(position)):
                if group.is_race and position in attempt.draining:
                    attempt.draining[position].withdraw()
                    attempt.agenda.withdraw(branch, branch.wait)
                continue
            attempt.throw(branch.wait, BranchStopped())
