"""`FairShare`, which makes a worker claim only its share of the runs that become ready together.

Otherwise the first worker to notice a batch would claim all that fits, and the other workers would stay idle. The
workers do not coordinate. Each run that becomes ready gives every worker one *credit*, and claiming a run *costs* as
many credits as there are workers that could have claimed it. With three workers and twelve runs, each worker gets
twelve credits, pays three for a run, and so claims four.

Runs that become ready at about the same time are a *batch*. The cost is refunded when a run frees its slot, so quick
runs are never delayed. A worker without credit *waits* for the others to claim their share. If runs are still ready
after the wait, the others must be full or unresponsive. So the worker gets the batch's credit once more, and twice as
much after each further wait: 12, then 24, then 48.

Too much credit only spreads the runs unevenly. Too little delays them, so every wait ends with a positive credit.
"""

import asyncio
from collections import Counter
from collections.abc import Callable, Collection, Iterable
from math import inf

from osprotocol._foundation.clock import loop_s
from osprotocol._runtime.peers import Peer, definitions_in, imported_definitions_in, queues_in
from osprotocol.workflow import known_workflows

_FIRST_WAIT_S = 0.25
"""The length of a batch's first wait. Runs that become ready within this time also count as one *batch*."""
_MAX_WAIT_S = 1.0
"""The length up to which a batch's further waits double."""


class FairShare:
    """The credit account of one worker.

    `Claimer` uses it in this order:

    1. `set_peers` computes `costs` whenever the other workers change.
    2. `grant` adds credit when runs become ready.
    3. `credit` is read before claiming. A run that has a cost is claimed only while the credit is positive, unless the
       run is warm here. `Claimer` itself subtracts the `costs` of the claims that are not committed yet.
    4. `pay` follows each committed claim, and `refund` follows when that run frees its slot.
    5. After a search, `wait` is called if runs were left for lack of credit, and `stop_waiting` if no run is left.

    Args:
        on_credit: called after a wait, when there is credit again for the runs that were left to others.

    Attributes:
        costs: the cost of a run by its *lane*, which is the queue that its start chose, or else the name of its
            workflow. A lane that no other worker executes has no entry, and its runs are free.
    """

    def __init__(self, loop: asyncio.AbstractEventLoop, on_credit: Callable[[], None]) -> None:
        self._loop = loop
        self._on_credit = on_credit
        self.costs: dict[str, int] = {}
        self._credit = 0.0
        """The balance. It may be negative, since any positive credit buys a run, and is infinite for a backlog."""
        self._credit_after_wait = 0.0
        """The credit that the end of the next wait adds. At first, that is all that the current batch was granted."""
        self._paid_by_run: dict[int, int] = {}
        """The cost to refund for each claimed run of the current batch, by run key."""
        self._batch_began_s = -inf
        """The loop time at which the current batch began."""
        self._wait_s = _FIRST_WAIT_S
        """The length of the next wait."""
        self._wait_timer: asyncio.TimerHandle | None = None
        """The timer that ends the wait; None while this worker is not waiting."""

    def set_peers(self, peers: Iterable[Peer], selected: Collection[str] | None, queues: Collection[str] = ()) -> None:
        """Set the cost of each lane to the number of workers that execute it, including this one.

        Args:
            peers: the other workers that claim runs.
            selected: the workflows that this worker was told to execute; None for all that it has imported.
            queues: the queues that this worker serves.
        """
        peer_count_by_lane = Counter[str]()
        for peer in peers:
            peer_count_by_lane.update(_lanes_of(peer, selected, queues))
        self.costs = {lane: count + 1 for lane, count in peer_count_by_lane.items()}

    def take_backlog(self) -> None:
        """Grant unlimited credit for the runs that are ready already, since the other workers have left them.

        This is called when the worker joins, and when an operator pauses or resumes a queue. The batch counts as over,
        so the credit lapses as soon as those runs are claimed.
        """
        self._credit = inf
        self._batch_began_s = -inf

    def credit(self, *, is_drained: bool = False) -> float:
        """Return the credit, or 0 if it has lapsed: its batch is over, and no ready run is left (`is_drained`)."""
        return 0 if is_drained and self._is_batch_over else self._credit

    @property
    def _is_batch_over(self) -> bool:
        """Whether the current batch is too old for further runs to join it. A wait keeps the batch open."""
        return self._wait_timer is None and loop_s(self._loop) - self._batch_began_s >= _FIRST_WAIT_S

    def grant(self, runs: int, *, is_drained: bool) -> None:
        """Grant one credit for each run that has become ready.

        `is_drained` says that no earlier ready run is left. If the last batch is over too, a new one begins from zero.
        """
        if is_drained and self._is_batch_over:
            self._credit = self._credit_after_wait = 0
            self._batch_began_s = loop_s(self._loop)
            self._wait_s = _FIRST_WAIT_S
            self._paid_by_run.clear()
        self._credit += runs
        self._credit_after_wait += runs

    def pay(self, key: int, lane: str) -> None:
        """Charge the cost of a claimed run. `key` is the run's key, and `lane` is its entry in `costs`."""
        if cost := self.costs.get(lane):
            self._paid_by_run[key] = cost
            self._credit -= cost

    def refund(self, key: int) -> bool:
        """Refund the cost of a run that has freed its slot. Return whether the worker should search again.

        A search is due if credit came back during a wait, because the runs that were left to others may still be ready.
        """
        cost = self._paid_by_run.pop(key, 0)
        self._credit += cost
        return cost > 0 and self._wait_timer is not None

    @property
    def is_waiting(self) -> bool:
        """Whether runs were left to other workers, and may still be ready."""
        return self._wait_timer is not None

    def wait(self, lag_s: float) -> None:
        """Begin to wait after leaving runs to other workers, unless a wait is in progress.

        `lag_s` is how late another process may notice a commit. The wait grows by twice that, so that the others have
        time both to notice the runs and to claim them.
        """
        if self._wait_timer is None:
            self._wait_timer = self._loop.call_later(self._wait_s + 2 * lag_s, self._end_wait)

    def stop_waiting(self) -> None:
        """Cancel the wait, because no run is left."""
        if self._wait_timer is not None:
            self._wait_timer.cancel()
            self._wait_timer = None

    def _end_wait(self) -> None:
        """End the wait with more credit, and double both the next such grant and the next wait."""
        self._wait_timer = None
        self._wait_s = min(2 * self._wait_s, _MAX_WAIT_S)
        # Whatever the debt, the worker may claim at least one run.
        self._credit = max(self._credit + self._credit_after_wait, 1)
        # The next grant pays for at least one run of any lane. It is never 0, which doubling would not raise.
        self._credit_after_wait = max(2 * self._credit_after_wait, *self.costs.values(), 1)
        self._on_credit()


def _lanes_of(peer: Peer, own_selection: Collection[str] | None, own_queues: Collection[str]) -> frozenset[str]:
    """Return the workflows and queues for whose runs a peer competes with this worker.

    `_runtime/peers.py` explains the columns of a peer's row, and which runs a worker executes.
    """
    peer_selection, served_definitions = definitions_in(peer.workflows, peer.accepts)
    shared_lanes = peer_selection
    # A worker also executes the child runs of the workflows that it has selected. So if both have selected the same
    # workflow, any other workflow that the peer serves may be a child that either could claim.
    if own_selection is not None and not peer_selection.isdisjoint(own_selection):
        shared_lanes |= served_definitions.keys() - own_selection
    own_workflows = known_workflows().copy()  # Another thread may define a workflow meanwhile.
    # A start can put any imported workflow in a queue. So both workers compete in their common queues, provided that
    # they have imported at least one common workflow.
    has_common_workflow = not imported_definitions_in(peer.accepts).keys().isdisjoint(own_workflows)
    if has_common_workflow:
        shared_lanes |= queues_in(peer.queues, peer.accepts).intersection(own_queues)
    return shared_lanes
