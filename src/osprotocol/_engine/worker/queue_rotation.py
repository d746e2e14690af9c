"""`QueueRotation`: the order in which a worker's queues take turns, as those of a Celery worker do on Redis."""

from __future__ import annotations

from collections.abc import Collection

from osprotocol.workflow import known_workflows


class QueueRotation:
    """Puts the queue first that was served longest ago, so the first run of an idle queue is next.

    There is an order for each set of full pools. With only one, a queue's async runs would use up its turns while all
    threads are busy, and its sync tasks would never get one.
    """

    def __init__(self, queues: Collection[str]) -> None:
        self._queues = sorted(queues)
        self._order_by_full_pools: dict[frozenset[str | None], list[str]] = {}
        self._order = self._queues.copy()

    def begin_search(self, without_room: Collection[str]) -> list[str]:
        """Return the order of the queues for a search that leaves out these workflows."""
        known = known_workflows()
        full_pools = frozenset(known[name]._pool for name in without_room if name in known)
        self._order = self._order_by_full_pools.setdefault(full_pools, self._queues.copy())
        return self._order.copy()

    def end_turn(self, queue: str) -> None:
        """Move a queue to the back, because a run that the last search found in it was taken."""
        self._order.remove(queue)
        self._order.append(queue)
