"""Notifies the workers of runs that were started in the application's own transaction, once it has committed.

A ``NOTIFY`` inside that transaction would make PostgreSQL commit the application's transactions one at a time. Not
every driver has a hook for its commit, so a background thread polls the server until the transaction has ended. If this
process exits first, the workers' periodic scan finds the run.
"""

import threading
from collections.abc import Callable
from typing import Final

from osprotocol._foundation.clock import monotonic_s
from osprotocol._lifecycle.state import RunState
from osprotocol._postgres.connections.arrays import bigint_array
from osprotocol._postgres.connections.connection import Connection, translating_errors
from osprotocol._postgres.notify_payload import NotifyPayload
from osprotocol._tracing.error_log import ErrorLog

_MIN_POLL_INTERVAL_S, _MAX_POLL_INTERVAL_S = 0.002, 0.1
"""The shortest and the longest pause between two polls."""
_IDLE_S: Final = 2.0
"""How long the thread and its connection outlive the last transaction, and how long it pauses after an error."""


class CallerCommitWatcher:
    """Polls the open transactions that have started runs, and sends a notification for each that commits.

    `store_start` in `transaction.py` calls `add` for each run, and `PostgresStore` calls `close`. The thread starts on
    demand and ends when it is idle. This process receives the notifications like any other.

    Args:
        connect: opens a connection for the thread.
        borrow: calls a function with one of the store's open connections and returns its result, or returns a false
            value if none is available. This saves opening another connection.
        channel: the name of the notification channel.
    """

    def __init__(
        self, connect: Callable[[], Connection], borrow: Callable[[Callable[[Connection], bool]], object], channel: str
    ) -> None:
        self._connect, self._borrow, self._channel = connect, borrow, channel
        # The condition guards changes to the next four attributes. Only the thread removes transactions.
        self._condition = threading.Condition()
        self._runs_by_transaction: dict[int, list[RunState]] = {}
        self._thread: threading.Thread | None = None
        self._added_at = 0.0  # when the newest transaction was added, on the monotonic clock
        self._closing = False
        self._errors = ErrorLog()

    def add(self, transaction_id: int, run: RunState) -> None:
        """Announce `run` to the workers when the transaction with this id has ended, unless the run was rolled back."""
        with self._condition:
            if transaction_id not in self._runs_by_transaction:
                # Wake the thread only if it is idle or has backed off, so that a burst of starts shares its polls.
                if not self._runs_by_transaction or self._poll_interval_s() > _MIN_POLL_INTERVAL_S:
                    self._condition.notify()
                self._added_at = monotonic_s()
            self._runs_by_transaction.setdefault(transaction_id, []).append(run)
            if self._thread is None:
                self._thread = threading.Thread(target=self._run, name="osprotocol-caller-commits", daemon=True)
                self._thread.start()

    def close(self) -> None:
        """Poll one last time, and wait for the thread to end."""
        with self._condition:
            self._closing = True
            thread = self._thread
            self._condition.notify()
        if thread is not None:
            thread.join()

    def _run(self) -> None:
        """Poll on the background thread until it has been idle for a while, or `close` is called."""
        connection: Connection | None = None
        is_last = False
        while not is_last and self._wait():
            # The flag is read first, so that a whole poll follows `close`.
            is_last = self._closing
            try:
                # Poll on a borrowed connection if possible. Once the thread has had to open its own, it keeps using
                # that.
                if connection is None and self._borrow(self._notify_committed):
                    continue
                if connection is None or connection.is_lost:
                    connection = self._connect()
                with translating_errors(connection.display_url):
                    self._notify_committed(connection)
            except Exception as error:  # noqa: BLE001 - the workers' scan finds these runs
                self._errors.report("cannot notify the workers of runs that a transaction has started", error)
                with self._condition:
                    # Give up on these runs, which the workers' periodic scan finds.
                    self._runs_by_transaction.clear()
                    self._condition.wait_for(lambda: self._closing, _IDLE_S)
        if connection is not None:
            connection.close()

    def _wait(self) -> bool:
        """Wait until the next poll is due. Return False if the thread is no longer needed."""
        with self._condition:
            self._condition.wait_for(lambda: self._runs_by_transaction or self._closing, _IDLE_S)
            if not self._runs_by_transaction:
                self._thread = None
                return False
            if not self._closing:
                self._condition.wait(self._poll_interval_s())
            return True

    def _poll_interval_s(self) -> float:
        """Return the pause before the next poll: a quarter of the time since the newest transaction was added.

        So a short transaction is noticed quickly, and a long one is polled rarely.
        """
        return min(max(_MIN_POLL_INTERVAL_S, (monotonic_s() - self._added_at) / 4), _MAX_POLL_INTERVAL_S)

    def _notify_committed(self, connection: Connection) -> bool:
        """Send a notification for the runs whose transactions have ended and committed them.

        Always returns True, so that the result of `borrow` shows whether this method was called.
        """
        ended_transactions = connection.rows("ended_transactions", (bigint_array(list(self._runs_by_transaction)),))
        with self._condition:
            run_by_key = {
                run.key: run
                for (transaction_id,) in ended_transactions
                for run in self._runs_by_transaction.pop(transaction_id)
            }
        payload = NotifyPayload()
        # ``latest_events`` has a row for each run that exists. A run that was rolled back, perhaps only to a savepoint,
        # has none and so is left out.
        if ended_transactions:
            for key, _ in connection.rows("latest_events", (bigint_array(list(run_by_key)),)):
                # The run is new, so all its events, from number 1, are news to the workers.
                payload.add_changed_run(run_by_key[key], first_event=1)
        if payload.first_event_by_run:
            # The query ``ring`` sends the notifications.
            connection.rows("ring", (self._channel, list(payload.texts())))
        return True
