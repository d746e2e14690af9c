"""`FairShare`, which makes a worker claim only its share of the runs that become ready together.

Otherwise the first worker to notice a batch would claim all that fits, and the other workers would stay idle. The
workers do not coordinate. Each run that becomes ready gives every worker one *credit*, and claiming a run *costs* as
many credits as there are workers that could have claimed it. With three workers and twelve runs, each worker gets
twelve credits, pays three for a run, and so claims four.

The cost is refunded when the run ends or only waits, so quick runs are never delayed. If runs are still ready after a
*pause*, the other workers must be full or unresponsive, and the credit is doubled.
"""

from __future__ import annotations

import asyncio
from collections import Counter
from collections.abc import Callable, Collection, Iterable
from math import inf

from osprotocol._foundation.clock import loop_s
from osprotocol._runtime.peers import Peer, definitions_in, imported_definitions_in, queues_in
from osprotocol.workflow import known_workflows

_PAUSE_S = 0.25
"""The length of the first pause, in which the other workers can claim their share. Runs that become ready within this
time count as one batch."""
_MAX_PAUSE_S = 1.0


class FairShare:
    """The credit account of one worker. `Claimer` claims a run that has a cost only while the credit is positive.

    Args:
        on_credit: called after a pause, when there is credit again for the runs that were left to others.

    Attributes:
        costs: the cost of a run, by workflow, or by queue if its start chose one. What no other worker executes has no
            entry, and is free.
    """

    def __init__(self, loop: asyncio.AbstractEventLoop, on_credit: Callable[[], None]) -> None:
        self._loop = loop
        self._on_credit = on_credit
        self.costs: dict[str, int] = {}
        # `_granted` is the total credit of the current batch, which the end of a pause grants once more.
        self._credit = self._granted = 0.0
        self._paid_by_run: dict[int, int] = {}
        """The cost to refund for each claimed run, by run key."""
        self._batch_began_s = -inf
        """The loop time at which the current batch began."""
        self._pause_s = _PAUSE_S
        self._pause_timer: asyncio.TimerHandle | None = None
        """The timer that ends the pause; None if there is no pause."""

    def set_peers(self, peers: Iterable[Peer], selected: Collection[str] | None, queues: Collection[str] = ()) -> None:
        """Compute `costs` from the other workers that claim runs. `selected` and `queues` are this worker's own."""
        peer_count_by_name = Counter[str]()
        for peer in peers:
            names, definitions = definitions_in(peer.workflows, peer.accepts)
            # Workers that have selected the same workflow also share the children of its runs.
            if selected is not None and not names.isdisjoint(selected):
                names |= definitions.keys() - selected
            # A peer competes for a shared queue only if it has at least one of this process's workflows.
            if not imported_definitions_in(peer.accepts).keys().isdisjoint(known_workflows().copy()):
                names |= queues_in(peer.queues, peer.accepts).intersection(queues)
            peer_count_by_name.update(names)
        self.costs = {name: count + 1 for name, count in peer_count_by_name.items()}

    def take_backlog(self) -> None:
        """Grant unlimited credit for the runs that were ready before this worker joined, since others left them."""
        self._credit, self._batch_began_s = inf, -inf

    def credit(self, *, is_drained: bool = False) -> float:
        """Return the credit. It has lapsed if its batch is over and the caller says that no ready run is left."""
        return 0 if is_drained and self._is_batch_over else self._credit

    @property
    def _is_batch_over(self) -> bool:
        return self._pause_timer is None and loop_s(self._loop) - self._batch_began_s >= _PAUSE_S

    def grant(self, runs: int, *, is_drained: bool) -> None:
        """Grant one credit for each run that has become ready.

        `is_drained` says that no earlier ready run is left. If the last batch is over too, a new one begins from zero.
        """
        if is_drained and self._is_batch_over:
            self._credit = self._granted = 0
            self._batch_began_s, self._pause_s = loop_s(self._loop), _PAUSE_S
            self._paid_by_run.clear()
        self._credit += runs
        self._granted += runs

    def pay(self, key: int, lane: str) -> None:
        """Charge the cost of a claimed run. `lane` is its key in `costs`: its chosen queue, or else its workflow."""
        if cost := self.costs.get(lane):
            self._paid_by_run[key] = cost
            self._credit -= cost

    def refund(self, key: int) -> bool:
        """Refund the cost of a run that has ended or only waits. Return whether the worker should search again."""
        cost = self._paid_by_run.pop(key, 0)
        self._credit += cost
        return cost > 0 and self._pause_timer is not None

    @property
    def is_waiting(self) -> bool:
        """Whether runs were left to other workers, and may still be ready."""
        return self._pause_timer is not None

    def wait(self, lag_s: float) -> None:
        """Start the pause after leaving runs to other workers, which may need `lag_s` to notice them."""
        if self._pause_timer is None:
            self._pause_timer = self._loop.call_later(self._pause_s + 2 * lag_s, self._double_credit)

    def stop_waiting(self) -> None:
        """Cancel the pause, because no run is left."""
        if self._pause_timer is not None:
            self._pause_timer.cancel()
            self._pause_timer = None

    def _double_credit(self) -> None:
        """End the pause, grant the batch's credit once more, and double the next grant and the next pause."""
        self._pause_timer, self._pause_s = None, min(2 * self._pause_s, _MAX_PAUSE_S)
        self._credit = max(self._credit + self._granted, 1)
        self._granted = max(2 * self._granted, *self.costs.values(), 1)
        self._on_credit()
