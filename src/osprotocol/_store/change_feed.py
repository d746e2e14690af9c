"""Noticing what other processes commit."""

from __future__ import annotations

import asyncio
from collections.abc import Callable

from osprotocol._clock import loop_s
from osprotocol._error_log import ErrorLog
from osprotocol._store.interface import Notice, Store
from osprotocol._store.transaction import Change

_POLL_S = 0.025
_SOON_S = 0.001
"""Where what was told can be read, unless a commit of our own is under way."""
_AWAKE_S = 0.5
_WRITTEN_S = 10.0


class ChangeFeed:
    """Notices what other processes commit, as long as anybody here would want to know.

    The system tells when the log is written; from then on we look every few milliseconds for a while, because a commit
    is visible only some time after its first write. Nothing is looked at while nothing is written.
    """

    def __init__(
        self,
        store: Store,
        wanted: Callable[[], bool],
        is_free: Callable[[], bool],
        distribute: Callable[[dict[int, Change]], None],
        watch: Notice | None,
    ) -> None:
        self._store = store
        # With a group in flight its own look would be told after ours, the older state after the newer.
        self._is_free = is_free
        self._wanted = wanted
        self._distribute = distribute
        self._handle: asyncio.TimerHandle | None = None
        self._stopped = False
        self._watch = watch
        is_exact = watch is not None and watch.is_exact
        self._pause_s = _SOON_S if is_exact else _POLL_S
        self._awake_s, self._written_s = (0.0, 0.0) if is_exact else (_AWAKE_S, _WRITTEN_S)
        self._errors = ErrorLog()
        self._asleep = False
        self._commits = 0
        self._until_s = 0.0
        self._loop = asyncio.get_running_loop()

    def ensure(self) -> None:
        """Start looking, if not already."""
        if self._handle is None and not self._asleep and not self._stopped and self._wanted():
            self._until_s = max(self._until_s, loop_s(self._loop) + self._awake_s)
            self._handle = self._loop.call_later(self._pause_s, self._look)

    def _look(self) -> None:
        self._handle = None
        changes = None
        if self._is_free():
            with self._errors.guard("cannot see what other processes commit"):
                changes = self._store.poll()
        if changes is not None:
            if changes:
                self._until_s = loop_s(self._loop) + self._awake_s
            with self._errors.guard("cannot handle a commit of another process"):
                self._distribute(changes)
        if self._stopped or not self._wanted():
            return
        if self._watch is not None and changes is not None and loop_s(self._loop) >= self._until_s:
            self._sleep(self._watch)
        else:
            self._handle = self._loop.call_later(self._pause_s, self._look)

    def _sleep(self, watch: Notice) -> None:
        watch.drain()
        self._asleep, self._commits = True, self._store.commits
        self._loop.add_reader(watch.fileno(), self._written)
        if self._store.is_behind():
            self._written()  # written between the last look and the watch

    def _written(self) -> None:
        assert self._watch is not None
        self._loop.remove_reader(self._watch.fileno())
        self._asleep = False
        if self._store.commits == self._commits:
            # Somebody else writes: their commit is visible only after its sync, which a slow disk takes long for.
            self._until_s = loop_s(self._loop) + self._written_s
        if self._watch.is_exact and self._handle is None:
            self._look()
        else:
            self.ensure()

    def stop(self) -> None:
        self._stopped = True
        if self._handle is not None:
            self._handle.cancel()
        if self._watch is not None:
            if self._asleep:
                self._loop.remove_reader(self._watch.fileno())
            self._watch.close()
            self._watch = None
