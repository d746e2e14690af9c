"""`QueueRotation`, which lets a worker's queues take turns, as those of a Celery worker do on Redis.

Without it, a worker claims the oldest runs of all its queues, so a long backlog in one queue delays the others.
`Claimer` calls `begin_search` before each search for ready runs, and `end_turn` for each run that it takes.
"""

from collections.abc import Collection

from osprotocol.workflow import known_workflows


class QueueRotation:
    """Orders queues by how long ago they were served, so that the first run of an idle queue is next.

    A sync task needs room in a *pool*, of threads or of processes, and a search skips the workflows whose pool is full.
    There is a separate order for each set of full pools. With a single order, a queue's async runs would use up its
    turns while all threads are busy, and its sync tasks would never get a turn.
    """

    def __init__(self, queues: Collection[str]) -> None:
        self._queues = sorted(queues)
        self._order_by_full_pools: dict[frozenset[str | None], list[str]] = {}
        self._order = self._queues.copy()
        """The order of the current search. It is the same list as in `_order_by_full_pools`, so `end_turn` updates
        both."""

    def begin_search(self, skipped_workflows: Collection[str]) -> list[str]:
        """Select and return the order of the queues for a search.

        `skipped_workflows` names workflows that the search skips for lack of room. They only serve to identify the full
        pools, so one for each pool is enough.
        """
        workflows = known_workflows()
        # `_pool` names the pool that the workflow needs; it is None if the workflow needs none.
        full_pools = frozenset(workflows[name]._pool for name in skipped_workflows if name in workflows)
        self._order = self._order_by_full_pools.setdefault(full_pools, self._queues.copy())
        return self._order.copy()

    def end_turn(self, queue: str) -> None:
        """Move a queue to the back, because the worker took one of its runs in the current search."""
        self._order.remove(queue)
        self._order.append(queue)
