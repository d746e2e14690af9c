"""The branches of a gather, a map or a race, and how one of them stops the others."""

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
        stops: after the first failure, the other branches start nothing new.
        is_race: after the first outcome of any kind, what the other branches wait for is withdrawn.
        winner: the number of the branch with that outcome.
        lag: in a race, how late the last outcome was delivered, in microseconds.
        event: the number of the event that recorded that outcome.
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
    """Stop the branches of a group. Waits end now; running steps finish first, or are killed.

    Args:
        attempt: has the branches.
        group: the group.
        only: the group's only branch, if that branch has spawned no others.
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
