"""`OwnedRuns`: caches the states of the runs that this process's worker has claimed.

Every step of a run commits a record, and deciding that record needs the run's state. With the state cached, a step
needs no read.
"""

from collections.abc import Callable, Iterator

from osprotocol._lifecycle.state import RunState
from osprotocol._store.transaction import Change


class OwnedRuns:
    """The newest committed state of each run that this process's worker owns, by the run's key.

    A missing entry is safe: the transaction then loads the run from the database.

    - A commit of this process adds, replaces or removes entries (`apply_commit`). Uncommitted states never enter.
    - An entry goes stale when another process changes the run, and `refresh` corrects it. SQLite does so at the start
      of each transaction, so a transaction sees exact states. PostgreSQL does so when a notification arrives. Until
      then, a commit that builds on the stale state conflicts with the other process's, and is decided again.
    - A failed commit, a conflict and a failover `clear` the cache, because the stored states are then uncertain.

    Only the store changes the entries, normally under `Store.lock`. On PostgreSQL, `Store.commit_alone` and a failover
    do so without the lock. Any thread may look a run up.

    Attributes:
        worker_key: the key of the worker's row. None in a client, and until the worker has joined.
        get: returns the state of the run with a key; None if it is not cached.
    """

    __slots__ = ("_state_by_key", "get", "worker_key")

    def __init__(self) -> None:
        self.worker_key: int | None = None
        self._state_by_key: dict[int, RunState] = {}
        # Every step calls this, and the dictionary's own method costs no Python call.
        self.get: Callable[[int], RunState | None] = self._state_by_key.get

    def __contains__(self, key: int) -> bool:
        return key in self._state_by_key

    def __iter__(self) -> Iterator[int]:
        return iter(self._state_by_key)

    def filter_cached(self, keys: set[int]) -> set[int]:
        """Return the subset of `keys` whose runs are cached."""
        return keys & self._state_by_key.keys()

    def set_worker(self, key: int) -> None:
        """Cache the runs of the worker with this key from now on. Called on the event loop whenever the worker joins.

        Only here is `key` a worker's key and not a run's. A run that was cached under the worker's earlier key is
        removed at its next change.
        """
        self.worker_key = key

    def apply_commit(self, changes: dict[int, Change]) -> None:
        """Apply a commit of this process: cache each changed run that the worker owns, and remove the other ones."""
        for run_key, (state, _) in changes.items():
            # `owner` is the key of the worker that has claimed the run. An unclaimed run's None must not match a
            # client's.
            if state.owner is not None and state.owner == self.worker_key:
                self._state_by_key[run_key] = state
            else:
                self._state_by_key.pop(run_key, None)

    def refresh(self, key: int, state: RunState | None) -> None:
        """Replace or remove the entry of a run that another process has changed. This never adds an entry.

        Args:
            key: the run's key.
            state: the run's new state; None if the run was deleted or cannot be read.
        """
        if key not in self._state_by_key:
            return
        if state is None or state.owner != self.worker_key:
            del self._state_by_key[key]
        else:
            self._state_by_key[key] = state

    def clear(self) -> None:
        """Forget all states. The worker still owns the runs, and each run is cached again at its next commit."""
        self._state_by_key.clear()
