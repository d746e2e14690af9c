"""`ChangeFeed`: delivers the commits of other processes to the event loop.

A *watcher* (`WriteWatcher`) is a file descriptor that becomes readable when another process commits, which is called a
*signal*. On PostgreSQL the watcher is *exact*: every commit is signaled. On SQLite a commit may lack its signal,
because its writer has died, so the feed also has to poll while anyone writes.

`_engine/change_router.py` owns the feed. It and the engine call `ensure_active` when something begins to need changes.
The store's `change_filter` knows whether anything does (`is_interested`): a worker, a subscriber or a run's handle. The
timer (`_poll`) and the watcher (`_on_signal`) both lead to `_deliver`, which reads the changes with `Store.poll`.
"""

import asyncio
from collections.abc import Callable

from osprotocol._store.interface import Store, WriteWatcher
from osprotocol._store.transaction import Change
from osprotocol._store.writer import Writer
from osprotocol._tracing.error_log import ErrorLog

_POLL_S = 0.025
"""The interval between polls if the watcher is missing or not exact."""
_RETRY_S = 0.001
"""The delay before another try if a signaled commit cannot be read, as while this process is committing."""
_WAKE_DELAY_S = 0.005
"""The delay before a resting store is woken.

Code that only starts a run has dropped the run's handle (its `Execution`) by then, and so needs no changes.
"""
_MAX_IRRELEVANT_SIGNALS = 8
"""After this many signals in a row that brought nothing for this process, the feed ignores signals and only polls.

That lasts while this process keeps committing: the signals are its own, and each commit reads those of others anyway.
"""


class ChangeFeed:
    """Reads the commits of other processes for as long as anything in this process depends on them.

    The feed is in one of three states, until `stop` ends it for good. It *listens* (`_is_listening`) while the
    watcher's descriptor is registered with the event loop.

    - *Inactive* (no `_poll_timer`, and not `_is_asleep`): nothing needs changes, and the feed does not listen.
      `ensure_active` starts polling.
    - *Polling* (`_poll_timer` is set): a timer calls `_poll`. Signals deliver commits in between, except while
      listening would only waste time. Each poll chooses the next state: inactive if nothing needs changes, else asleep
      if the database is quiet. Without a watcher, the feed never sleeps.
    - *Asleep* (`_is_asleep`): no timer is set, so an idle process does no work. Only signals deliver commits, so the
      feed must be listening. Polling resumes when a signaled commit cannot be read, and on SQLite with the next write
      to the write-ahead log.

    So on PostgreSQL the feed polls only until a read succeeds, and on SQLite for as long as anyone commits.

    Apart from these states, a PostgreSQL store *rests* (`is_resting`) when it has stopped following its server's
    commits. `_wake_store` makes it follow them again.

    Args:
        store: the store to read from.
        writer: this process's writer, during whose commits the feed does not read.
        distribute: called with the changes, by run key. It may be called with none.
        watch: the watcher; None if the system has none.

    Attributes:
        release_dropped: frees the run handles that other threads have dropped, so that the store is not woken for their
            sake. The blocking client sets it.
    """

    def __init__(
        self, store: Store, writer: Writer, distribute: Callable[[dict[int, Change]], None], watch: WriteWatcher | None
    ) -> None:
        self.release_dropped: Callable[[], None] = lambda: None
        self._store = store
        self._writer = writer
        self._distribute = distribute
        self._poll_timer: asyncio.TimerHandle | None = None
        self._wake_timer: asyncio.TimerHandle | None = None
        self._is_stopped = False
        self._watcher = watch
        self._is_exact = watch is not None and watch.is_exact
        # With an exact watcher, the feed polls only until it can read, and then sleeps.
        self._poll_interval_s = _RETRY_S if self._is_exact else _POLL_S
        self._errors = ErrorLog()
        self._is_asleep = False
        self._is_listening = False
        # The store's counts of this process's commits and of other processes' commits, as of the last poll.
        self._commits = 0
        self._external_commits = 0
        self._irrelevant_signals = 0  # in a row
        self._loop = asyncio.get_running_loop()

    def ensure_active(self) -> None:
        """Activate the feed if anything needs changes, and arrange to wake the store if it rests."""
        if self._is_stopped:
            return
        change_filter = self._store.change_filter
        if self._store.is_resting and self._wake_timer is None and change_filter.is_interested():
            self._wake_timer = self._loop.call_later(_WAKE_DELAY_S, self._wake_store)
        is_inactive = self._poll_timer is None and not self._is_asleep
        if is_inactive and change_filter.is_interested():
            self._poll_in(self._poll_interval_s)
            # With an exact watcher, the first poll starts the listening, once it has been able to read.
            self._set_listening(not self._is_exact and self._irrelevant_signals < _MAX_IRRELEVANT_SIGNALS)

    def resume_signals(self) -> None:
        """React to signals again if they were being ignored, because a caller is waiting for another process."""
        self._irrelevant_signals = 0
        if self._poll_timer is not None and not self._is_exact:
            self._set_listening(True)

    def _wake_store(self) -> None:
        """Make the store follow its server's commits, if anything is still waiting for changes."""
        self._wake_timer = None
        self.release_dropped()
        # Unlike `is_interested`, this does not count the handles of runs that have ended.
        if self._store.change_filter.is_waiting():
            self._store.follow()

    def _set_listening(self, is_on: bool) -> None:
        """Start or stop reacting to the watcher's signals."""
        if self._watcher is not None and is_on != self._is_listening:
            self._is_listening = is_on
            if is_on:
                self._loop.add_reader(self._watcher.fileno(), self._on_signal, self._watcher)
            else:
                self._loop.remove_reader(self._watcher.fileno())

    def _poll_in(self, seconds: float) -> None:
        """Enter the state *polling*: schedule the next poll, in place of any that is already scheduled."""
        if self._poll_timer is not None:
            self._poll_timer.cancel()
        self._is_asleep = False
        self._poll_timer = self._loop.call_later(seconds, self._poll)

    def _poll(self) -> None:
        """Deliver new changes, and then go to sleep, poll again, or become inactive."""
        # `_poll_timer` stays set meanwhile, so a call of `ensure_active` from `distribute` finds the feed active.
        could_read = self._deliver()
        self._poll_timer = None

        counters = self._store.counters
        commits, external_commits = counters.commits, counters.external_commits
        has_committed_here = commits != self._commits
        has_anyone_committed = has_committed_here or external_commits != self._external_commits
        self._commits = commits
        self._external_commits = external_commits
        if could_read and not has_committed_here:
            self._irrelevant_signals = 0  # The next signals are probably not this process's own.

        if self._is_stopped or not self._store.change_filter.is_interested():
            self._set_listening(False)
            return
        if self._is_exact:
            # An exact signal stays pending while the changes cannot be read, so listening to it would spin the loop.
            self._set_listening(could_read)
        else:
            self._set_listening(self._irrelevant_signals < _MAX_IRRELEVANT_SIGNALS)

        # It is safe to sleep if every commit is signaled, or if nobody has committed since the last poll. In both cases
        # the feed is listening: a successful read without a commit of this process has reset `_irrelevant_signals`.
        is_quiet = could_read and (self._is_exact or not has_anyone_committed)
        if not (is_quiet and self._try_to_sleep()):
            self._poll_in(self._poll_interval_s)

    def _try_to_sleep(self) -> bool:
        """Enter the state *asleep* if the watcher can signal every write from now on, and return whether it can."""
        watcher = self._watcher
        # On SQLite, `report_writes(True)` makes any write to the write-ahead log a signal, even from a writer that
        # never signals its commit. On PostgreSQL it does nothing, and returns True.
        if watcher is None or not watcher.report_writes(True):
            return False
        watcher.drain()
        self._is_asleep = True
        if self._store.is_behind():
            self._on_signal(watcher)  # a write came between the last poll and `report_writes`
        return True

    def _deliver(self) -> bool:
        """Distribute what other processes have committed. Return False if the writer is busy or the read has failed."""
        changes = None
        # Never poll while a batch is being committed: the batch would deliver its older states after this poll's newer
        # ones. A writer that is backing off commits soon, and then reads all these changes at once.
        if self._writer.is_between_commits and not self._writer.is_backing_off:
            with self._errors.guard("cannot see what other processes commit"):
                changes = self._store.poll()
        if changes is None:
            return False
        store = self._store
        # Signals are worth reacting to if they bring runs that this worker could claim (`ready_count`), or changes of
        # runs that this process watches. Without `is_served=False`, every run would count as watched in a process that
        # calls the callbacks which workflows declare.
        if not self._is_exact and (
            store.work_hints.ready_count or store.change_filter.filter_watched(set(changes), is_served=False)
        ):
            self._irrelevant_signals = 0
        with self._errors.guard("cannot handle a commit of another process"):
            self._distribute(changes)
        return True

    def _on_signal(self, watch: WriteWatcher) -> None:
        """Deliver the signaled changes, and fall back to polling if they cannot be read or are irrelevant."""
        if self._is_asleep and not self._is_exact:
            # This may be a write whose commit is not visible yet and never gets a signal, so resume polling.
            watch.report_writes(False)
            self._poll_in(_POLL_S)
        watch.drain()
        # `_deliver` resets the count if the changes are relevant.
        self._irrelevant_signals += 1
        if not self._deliver():
            self._set_listening(False)
            self._poll_in(_RETRY_S)
        elif self._irrelevant_signals >= _MAX_IRRELEVANT_SIGNALS and not self._is_exact:
            self._set_listening(False)

    def stop(self) -> None:
        """Stop the feed for good, and close the watcher."""
        self._is_stopped = True
        for handle in filter(None, (self._poll_timer, self._wake_timer)):
            handle.cancel()
        if self._watcher is not None:
            self._set_listening(False)
            self._watcher.close()
            self._watcher = None
