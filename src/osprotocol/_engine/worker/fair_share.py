"""`FairShare`: a worker takes its share of the runs that become ready together, and leaves the rest to the others."""

from __future__ import annotations

import asyncio
from collections import Counter
from collections.abc import Callable, Collection, Iterable
from math import inf

from osprotocol._foundation.clock import loop_s
from osprotocol._runtime.versions import Peer, definitions_in, known_in, queues_in
from osprotocol.workflow import known_workflows

_PAUSE_S = 0.25
"""Runs that become ready within this time are one batch. It is also how long the others have to take their share."""
_LONGEST_PAUSE_S = 1.0


class FairShare:
    """Computes a worker's share without coordination. Each run that becomes ready gives every worker one credit.

    Taking a run costs as many credits as there are workers that could have taken it. They are refunded when the run
    ends or only waits, so quick runs are never delayed. If runs remain after a pause, the other workers are full or
    unresponsive, and the credit is doubled.

    Args:
        on_credit: called when there is credit again for runs that were left.

    Attributes:
        costs: by workflow, or by the queue that a start chose. What no other worker executes is missing, and free.
    """

    def __init__(self, loop: asyncio.AbstractEventLoop, on_credit: Callable[[], None]) -> None:
        self._loop = loop
        self._on_credit = on_credit
        self.costs: dict[str, int] = {}
        self._credit = self._granted = 0.0
        self._paid: dict[int, int] = {}
        self._began_s = -inf
        self._pause_s = _PAUSE_S
        self._pause: asyncio.TimerHandle | None = None

    def set_peers(self, peers: Iterable[Peer], selected: Collection[str] | None, queues: Collection[str] = ()) -> None:
        """Compute the costs from the other workers that take runs. `selected` and `queues` are this worker's."""
        others = Counter[str]()
        for peer in peers:
            names, known = definitions_in(peer.workflows, peer.accepts)
            # Workers that have selected the same workflow also share the children of its runs.
            if selected is not None and not names.isdisjoint(selected):
                names |= known.keys() - selected
            if not known_in(peer.accepts).keys().isdisjoint(known_workflows().copy()):
                names |= queues_in(peer.queues, peer.accepts).intersection(queues)
            others.update(names)
        self.costs = {name: count + 1 for name, count in others.items()}

    def take_backlog(self) -> None:
        """Grant unlimited credit for the runs that were ready before this worker joined: others left them."""
        self._credit, self._began_s = inf, -inf

    def credit(self, *, is_drained: bool = False) -> float:
        """Return the credit. It lapses when its batch is over and no run is left."""
        return 0 if is_drained and self._is_batch_over else self._credit

    @property
    def _is_batch_over(self) -> bool:
        return self._pause is None and loop_s(self._loop) - self._began_s >= _PAUSE_S

    def grant(self, runs: int, *, is_drained: bool) -> None:
        """Grant credit for runs that have become ready."""
        if is_drained and self._is_batch_over:
            self._credit = self._granted = 0
            self._began_s, self._pause_s = loop_s(self._loop), _PAUSE_S
            self._paid.clear()
        self._credit += runs
        self._granted += runs

    def pay(self, key: int, workflow: str) -> None:
        """Charge the cost of a run that was taken."""
        if cost := self.costs.get(workflow):
            self._paid[key] = cost
            self._credit -= cost

    def refund(self, key: int) -> bool:
        """Refund the cost of a run that ended or only waits. Returns whether runs that were left can use that."""
        cost = self._paid.pop(key, 0)
        self._credit += cost
        return cost > 0 and self._pause is not None

    @property
    def is_waiting(self) -> bool:
        """Whether runs were left to other workers, and may still be ready."""
        return self._pause is not None

    def wait(self, lag_s: float) -> None:
        """Start the pause after leaving runs to other workers, which may need `lag_s` to notice them."""
        if self._pause is None:
            self._pause = self._loop.call_later(self._pause_s + 2 * lag_s, self._double)

    def stop_waiting(self) -> None:
        """Cancel the pause, because no run is left."""
        if self._pause is not None:
            self._pause.cancel()
            self._pause = None

    def _double(self) -> None:
        self._pause, self._pause_s = None, min(2 * self._pause_s, _LONGEST_PAUSE_S)
        self._credit = max(self._credit + self._granted, 1)
        self._granted = max(2 * self._granted, *self.costs.values(), 1)
        self._on_credit()
