"""`ChangeFeed`: delivers the commits of other processes."""

from __future__ import annotations

import asyncio
from collections.abc import Callable

from osprotocol._foundation.clock import loop_s
from osprotocol._store.interface import Store, WriteWatcher
from osprotocol._store.transaction import Change
from osprotocol._store.writer import Writer
from osprotocol._tracing.error_log import ErrorLog

_POLL_S = 0.025
_SOON_S = 0.001
"""The polling interval with an exact signal: its commit is readable unless one of our own is in flight."""
_DROPPED_S = 0.005
"""Code that only starts a run has dropped its handle by then, and needs no connection that listens."""
_AWAKE_S = 0.5
_WRITTEN_S = 10.0


class ChangeFeed:
    """Polls for the commits of other processes, as long as anything in this process depends on them.

    The system signals writes to the log. After a signal, the feed polls every few milliseconds for a while, because a
    commit becomes visible only some time after its first write. It does not poll while nothing is written.
    """

    def __init__(
        self, store: Store, writer: Writer, distribute: Callable[[dict[int, Change]], None], watch: WriteWatcher | None
    ) -> None:
        self._store = store
        self._writer = writer
        self._distribute = distribute
        self._handle: asyncio.TimerHandle | None = None
        self._waking: asyncio.TimerHandle | None = None
        self._stopped = False
        self._watch = watch
        is_exact = watch is not None and watch.is_exact
        self._pause_s = _SOON_S if is_exact else _POLL_S
        self._awake_s, self._written_s = (0.0, 0.0) if is_exact else (_AWAKE_S, _WRITTEN_S)
        self._errors = ErrorLog()
        self._asleep = False
        self._commits = 0
        self._until_s = self._hurried_until_s = 0.0
        self._loop = asyncio.get_running_loop()

    def ensure(self) -> None:
        """Start polling, unless the feed is already active."""
        interest = self._store.interest
        if self._store.is_resting and self._waking is None and not self._stopped and interest.is_interested():
            self._waking = self._loop.call_later(_DROPPED_S, self._wake_store)
        if self._handle is None and not self._asleep and not self._stopped and interest.is_interested():
            self._until_s = max(self._until_s, loop_s(self._loop) + self._awake_s)
            self._handle = self._loop.call_later(self._pause_s, self._poll)

    def hurry(self) -> None:
        """Poll often for a moment, for the answer of another process. Otherwise its interval and ours add up."""
        self._hurried_until_s = loop_s(self._loop) + 2 * _POLL_S
        if self._handle is not None and self._pause_s > _SOON_S and not self._stopped:
            due_s = min(self._handle.when(), loop_s(self._loop) + _SOON_S)
            self._handle.cancel()
            self._handle = self._loop.call_at(due_s, self._poll)

    def _wake_store(self) -> None:
        self._waking = None
        if self._store.interest.is_waiting():
            self._store.follow()

    def _poll(self) -> None:
        self._handle = None
        is_read = self._deliver()
        if self._stopped or not self._store.interest.is_interested():
            return
        if self._watch is not None and is_read and loop_s(self._loop) >= self._until_s:
            self._sleep(self._watch)
        else:
            is_hurried = loop_s(self._loop) < self._hurried_until_s
            self._handle = self._loop.call_later(_SOON_S if is_hurried else self._pause_s, self._poll)

    def _deliver(self) -> bool:
        """Distribute what other processes have committed. Return False if it cannot be read now."""
        changes = None
        # Never poll while a batch is in flight: the older state that it read would be delivered after ours.
        if self._writer.is_settled:
            with self._errors.guard("cannot see what other processes commit"):
                changes = self._store.poll()
        if changes is not None:
            if changes:
                self._until_s = loop_s(self._loop) + self._awake_s
            with self._errors.guard("cannot handle a commit of another process"):
                self._distribute(changes)
        return changes is not None

    def _sleep(self, watch: WriteWatcher) -> None:
        watch.drain()
        self._asleep, self._commits = True, self._store.commits
        self._loop.add_reader(watch.fileno(), self._on_written)
        if self._store.is_behind():
            self._on_written()  # written between the last poll and the start of the watch

    def _on_written(self) -> None:
        assert self._watch is not None
        if self._watch.is_exact:
            self._watch.drain()
            if self._deliver():
                return
        self._loop.remove_reader(self._watch.fileno())
        self._asleep = False
        if self._store.commits == self._commits:
            # Another process writes. Its commit is visible only after its sync, which is long on a slow disk.
            self._until_s = loop_s(self._loop) + self._written_s
        if self._watch.is_exact and self._handle is None:
            self._poll()
        else:
            self.ensure()

    def stop(self) -> None:
        self._stopped = True
        for handle in filter(None, (self._handle, self._waking)):
            handle.cancel()
        if self._watch is not None:
            if self._asleep:
                self._loop.remove_reader(self._watch.fileno())
            self._watch.close()
            self._watch = None
