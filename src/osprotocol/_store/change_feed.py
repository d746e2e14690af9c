"""`ChangeFeed`: delivers the commits of other processes."""

from __future__ import annotations

import asyncio
from collections.abc import Callable

from osprotocol._store.interface import Store, WriteWatcher
from osprotocol._store.transaction import Change
from osprotocol._store.writer import Writer
from osprotocol._tracing.error_log import ErrorLog

_POLL_S = 0.025
_SOON_S = 0.001
"""A signalled commit is readable unless one of our own is in flight. Then it is read so much later."""
_DROPPED_S = 0.005
"""Code that only starts a run has dropped its handle by then, and needs no connection that listens."""
_MOST_NEEDLESS = 8
"""After so many signals in a row that brought nothing for this process, it waits for the next poll.
While it keeps committing, it only polls: the signals are its own, and each commit reads those of others anyway."""


class ChangeFeed:
    """Reads the commits of other processes when they are signalled, as long as anything here depends on them.

    On SQLite a commit may lack its signal: its writer is an older release, or has died. So the first write to the log
    also starts a poll, which continues until nobody writes. Without a watch, it never ends.

    Attributes:
        release_dropped: frees the handles that other threads have dropped, so that no store listens for their sake.
    """

    def __init__(
        self, store: Store, writer: Writer, distribute: Callable[[dict[int, Change]], None], watch: WriteWatcher | None
    ) -> None:
        self.release_dropped: Callable[[], None] = lambda: None
        self._store = store
        self._writer = writer
        self._distribute = distribute
        self._handle: asyncio.TimerHandle | None = None
        self._waking: asyncio.TimerHandle | None = None
        self._stopped = False
        self._watch = watch
        self._is_exact = watch is not None and watch.is_exact
        self._pause_s = _SOON_S if self._is_exact else _POLL_S
        self._errors = ErrorLog()
        self._asleep = self._is_listening = False
        self._commits = self._external_commits = self._needless = 0
        self._loop = asyncio.get_running_loop()

    def ensure(self) -> None:
        """Start polling, unless the feed is already active."""
        change_filter = self._store.change_filter
        if self._store.is_resting and self._waking is None and not self._stopped and change_filter.is_interested():
            self._waking = self._loop.call_later(_DROPPED_S, self._wake_store)
        if self._handle is None and not self._asleep and not self._stopped and change_filter.is_interested():
            self._poll_in(self._pause_s)
            self._listen(not self._is_exact and self._needless < _MOST_NEEDLESS)

    def hurry(self) -> None:
        """Heed the next signals, because a caller waits for another process."""
        self._needless = 0
        if self._handle is not None and not self._is_exact:
            self._listen(True)

    def _wake_store(self) -> None:
        self._waking = None
        self.release_dropped()
        if self._store.change_filter.is_waiting():
            self._store.follow()

    def _listen(self, is_on: bool) -> None:
        if self._watch is not None and is_on != self._is_listening:
            self._is_listening = is_on
            if is_on:
                self._loop.add_reader(self._watch.fileno(), self._on_signal, self._watch)
            else:
                self._loop.remove_reader(self._watch.fileno())

    def _poll_in(self, seconds: float) -> None:
        if self._handle is not None:
            self._handle.cancel()
        self._asleep, self._handle = False, self._loop.call_later(seconds, self._poll)

    def _poll(self) -> None:
        is_read, store, watch = self._deliver(), self._store, self._watch
        if is_read and store.counters.commits == self._commits:
            self._needless = 0
        commits = store.counters.commits, store.counters.external_commits
        is_quiet = is_read and (self._is_exact or commits == (self._commits, self._external_commits))
        self._handle, (self._commits, self._external_commits) = None, commits
        is_wanted = not self._stopped and store.change_filter.is_interested()
        self._listen(is_wanted and (is_read if self._is_exact else self._needless < _MOST_NEEDLESS))
        if is_wanted and is_quiet and watch is not None and watch.report_writes(True):
            watch.drain()
            self._asleep = True
            if store.is_behind():
                self._on_signal(watch)  # written between the last poll and the start of the watch
        elif is_wanted:
            self._poll_in(self._pause_s)

    def _deliver(self) -> bool:
        """Distribute what other processes have committed. Return False if it cannot be read now."""
        changes = None
        # Never poll while a batch is in flight: the older state that it read would be delivered after ours.
        # One that gives way reads these commits soon, all at once.
        if self._writer.is_settled and not self._writer.is_giving_way:
            with self._errors.guard("cannot see what other processes commit"):
                changes = self._store.poll()
        if changes is not None:
            store = self._store
            if not self._is_exact and (
                store.pending_work.ready or store.change_filter.watched_among(set(changes), False)
            ):
                self._needless = 0
            with self._errors.guard("cannot handle a commit of another process"):
                self._distribute(changes)
        return changes is not None

    def _on_signal(self, watch: WriteWatcher) -> None:
        if self._asleep and not self._is_exact:
            watch.report_writes(False)
            self._poll_in(_POLL_S)
        watch.drain()
        self._needless += 1
        if not self._deliver():
            self._listen(False)
            self._poll_in(_SOON_S)
        elif self._needless >= _MOST_NEEDLESS and not self._is_exact:
            self._listen(False)

    def stop(self) -> None:
        self._stopped = True
        for handle in filter(None, (self._handle, self._waking)):
            handle.cancel()
        if self._watch is not None:
            self._listen(False)
            self._watch.close()
            self._watch = None
