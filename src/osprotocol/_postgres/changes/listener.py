"""The background thread that exchanges ``LISTEN``/``NOTIFY`` notifications with other processes.

`PostgresStore` creates the listener and provides its callbacks. The thread has a connection of its own, and repeats
`_run_once`: send a heartbeat, send the queued notification, scan, advance the watermark, each if it is due, and then
wait for notifications.

- A *payload* is the content of a notification. It names changed runs, and `follower.py` reads the changes. It is never
  sent inside a commit, because the server would then sync commits one at a time. An *urgent* payload is sent at once.
  Others only report progress, and are *gathered* for a moment and merged.
- A *scan* searches the end of the journal for changes whose notifications were missed. Where notifications cannot be
  received, as behind a pooler, frequent scans replace them, which is *polling*.
- The *watermark* is the event id up to which all commits are visible (`_postgres/reads/watermark.py`).
- While nothing in the process works or waits, the listener *rests*: it closes its connection and sleeps.
"""

import select
import threading
from collections import deque
from collections.abc import Callable, Iterable
from typing import Final

import psycopg

from osprotocol._foundation.clock import monotonic_s
from osprotocol._postgres.changes.heartbeat import HEARTBEAT_INTERVAL_S, Heartbeat
from osprotocol._postgres.changes.wakeup import Wakeup
from osprotocol._postgres.connections.address import Address
from osprotocol._postgres.connections.connection import Connection, translate_error
from osprotocol._postgres.notify_payload import NotifyPayload, parse_payloads
from osprotocol._postgres.reads.watermark import Watermark
from osprotocol._tracing.error_log import ErrorLog

_MIN_SEND_INTERVAL_S: Final = 0.002
"""The shortest interval between two urgent notifications from this thread."""
_GATHER_S: Final = 0.02
"""How long non-urgent changes are collected before they are sent. A quick run ends sooner, so it is read once."""
_POLL_EVERY_S: Final = 0.5
"""The interval between scans of the journal if notifications cannot be received."""
_CHECK_EVERY_S: Final = 5.0
"""The interval between scans while listening. A process may be killed between its commit and its notification."""
_WATERMARK_INTERVAL_S: Final = 0.005
"""The first interval between tries to advance a watermark that an open transaction holds back. It then doubles."""
_LAG_S: Final = 0.03
"""How long a process that `may_lag` lets notifications pile up. With its search and claim, a run waits under 50 ms."""
_RECONNECT_DELAY_S: Final = 0.5
"""The pause before reconnecting after an error."""
_LINGER_S: Final = 2.0
"""How long the listener stays awake after it was last needed."""
_REST_INTERVAL_S: Final = 3.0
"""The interval between calls of `on_rest`."""


class NotificationListener:
    """Sends and receives notifications, sends heartbeats, and polls, on a thread that runs until `close`.

    The callbacks are called on that thread.

    Args:
        address: the database, for error messages.
        watermark: advanced by this thread while visible events wait for an older transaction to end.
        heartbeat: signals when a worker of this process leaves, so that a heartbeat is sent at once.
        connect: opens the listener's connection.
        channel: the channel on which the processes of one schema notify each other.
        may_listen: False if notifications are turned off in the URL.
        on_changes: reads what other processes have committed: the runs that a payload names, or all unseen changes if
            it gets None. Its last argument is True for the polls of a process that receives no notifications.
        on_beat: sends a heartbeat.
        on_readable: called when the watermark has advanced.
        on_rest: called regularly while the listener rests.
        is_needed: returns whether anything in the process works or waits.
        may_lag: returns whether the next notifications can wait a moment, so that they are handled together.
        own_backends: returns the backend pids of this process's write connections, whose notifications are ignored.

    Attributes:
        is_resting: whether the listener rests. It then notices no commits until `stay_awake` is called.
    """

    def __init__(
        self,
        address: Address,
        watermark: Watermark,
        heartbeat: Heartbeat,
        connect: Callable[[], Connection],
        channel: str,
        *,
        may_listen: bool,
        on_changes: Callable[[Connection, NotifyPayload | None, bool], None],
        on_beat: Callable[[Connection], None],
        on_readable: Callable[[], None],
        on_rest: Callable[[], None],
        is_needed: Callable[[], bool],
        may_lag: Callable[[], bool],
        own_backends: Callable[[], set[int]],
    ) -> None:
        self._address = address
        self._watermark = watermark
        self._heartbeat = heartbeat
        self._on_changes = on_changes
        self._on_beat = on_beat
        self._on_readable = on_readable
        self._on_rest = on_rest
        self._is_needed = is_needed
        self._may_lag = may_lag
        self._own_backends = own_backends
        self.is_resting = True
        self._awake_until = 0.0  # The listener does not rest before this time.
        self._is_called = False  # Whether the thread has yet to notice a call of `stay_awake`.
        self._connect = connect
        self._channel = channel
        self._may_listen = may_listen
        # The lock guards `_unsent`, `_queued_at` and `_gather_until`.
        self._lock = threading.Lock()
        self._unsent: NotifyPayload | None = None
        self._local_payloads: deque[NotifyPayload] = deque()
        self._connection: Connection | None = None
        self._is_listening = False
        self._closing = False
        self._errors = ErrorLog()
        self._wakeup = Wakeup()
        # When the last notification was sent, the last scan and heartbeat began, and the last payload was queued. All
        # times in this class are on the monotonic clock.
        self._sent_at = self._polled_at = self._beat_at = self._queued_at = 0.0
        # When this thread last tried to advance the watermark, and how long it waits until the next try.
        self._watermark_checked_at, self._watermark_interval_s = 0.0, _WATERMARK_INTERVAL_S
        # When the collected non-urgent changes are due to be sent; None while none are being collected.
        self._gather_until: float | None = None
        heartbeat.on_leaving = self._wakeup.set
        self._thread = threading.Thread(target=self._run, name="osprotocol-neighbours", daemon=True)
        self._thread.start()

    # -------------------------------------------------------------- any thread

    def stay_awake(self, at_least_s: float) -> None:
        """Stay awake for `at_least_s` or `_LINGER_S`, whichever is longer, and after that as long as `is_needed`."""
        self._awake_until = max(self._awake_until, monotonic_s() + max(at_least_s, _LINGER_S))
        self._is_called = True
        if self.is_resting:
            self._wakeup.set()

    def send(self, payload: NotifyPayload) -> None:
        """Queue a payload for the listener's thread to send, merging it with any that is queued already."""
        with self._lock:
            if self._unsent is None:
                self._unsent = payload
            else:
                self._unsent.merge(payload)
            now = self._queued_at = monotonic_s()
            # While changes are being collected, the thread already knows when to wake up for them.
            must_wake = payload.is_urgent or self._gather_until is None
            if self._gather_until is None:
                self._gather_until = now + _GATHER_S
        if must_wake:
            self._wakeup.set()

    def deliver_locally(self, payload: NotifyPayload) -> None:
        """Have the listener's thread handle a payload as if it had just arrived from another process."""
        self._local_payloads.append(payload)
        self._wakeup.set()

    def take_unsent(self) -> NotifyPayload | None:
        """Remove and return the queued payload, if any, for a commit that is about to send a notification anyway."""
        with self._lock:
            payload, self._unsent = self._unsent, None
        return payload

    @property
    def lag_s(self) -> float:
        """How late commits may be noticed: the polling interval if notifications cannot be received, or else zero."""
        return 0.0 if self._is_listening else _POLL_EVERY_S

    def close(self) -> None:
        """Send what is still queued, and end the thread."""
        self._closing = True
        self._wakeup.set()
        self._thread.join()
        self._wakeup.close()

    # -------------------------------------------------------------- its own thread

    def _run(self) -> None:
        """Run the thread's loop, reconnecting after any error, until `close` is called."""
        while True:
            # The flag is read first, so that a whole iteration follows `close` and sends what is still queued.
            is_last = self._closing
            try:
                self._run_once()
            except Exception as error:  # noqa: BLE001 - without this thread, other processes reap the worker
                if is_last:
                    break
                is_from_driver = isinstance(error, psycopg.Error)
                failure = translate_error(error, self._address.display_url) if is_from_driver else error
                self._errors.report("no notifications from other processes, trying again", failure)
                if self._connection is not None:
                    self._connection.close()
                self._wait((self._wakeup.fileno(),), _RECONNECT_DELAY_S)
            if is_last:
                break
        if self._connection is not None:
            self._connection.close()

    def _update_resting(self) -> None:
        """Set `is_resting` to whether nothing needs the listener.

        `is_needed` only keeps an awake listener awake. A rest is ended by `stay_awake`, `send` or a worker that leaves.
        """
        # A call counts even if its time has run out, because the process may have stood still since.
        is_called, self._is_called = self._is_called, False
        if is_called or monotonic_s() < self._awake_until or self._unsent is not None or self._heartbeat.is_leaving:
            self.is_resting = False
            return
        was_resting = self.is_resting
        # The flag is set first, so that a concurrent `stay_awake` either sees it and wakes the thread, or has already
        # set `_is_called`, which is read again below.
        self.is_resting = True
        if self._is_called or (not was_resting and self._is_needed()):
            self._awake_until = max(self._awake_until, monotonic_s() + _LINGER_S)
            self.is_resting = False

    def _run_once(self) -> None:
        """Do whatever is due, and then wait for notifications until the next thing is due. Or rest for a while."""
        connection = self._connection
        self._update_resting()
        if self.is_resting:
            if connection is not None:
                connection.close()
            self._gather_until = None
            if not self._wait((self._wakeup.fileno(),), _REST_INTERVAL_S):
                self._on_rest()
            return
        if connection is None or connection.is_lost:
            connection = self._open()
        now = monotonic_s()
        heartbeat = self._heartbeat
        if now - self._beat_at >= HEARTBEAT_INTERVAL_S or heartbeat.is_leaving:
            self._beat_at = now
            if heartbeat.is_leaving:
                self.send(NotifyPayload(has_worker_changes=True))
            self._on_beat(connection)
        self._send_due(connection, now)
        if now - self._polled_at >= self._poll_every_s:
            self._polled_at = now
            is_polling = not self._is_listening
            # None asks for a scan.
            self._on_changes(connection, None, is_polling)
        if not self._watermark.is_behind:
            self._watermark_interval_s = _WATERMARK_INTERVAL_S
        elif now - self._watermark_checked_at >= self._watermark_interval_s:
            self._advance_watermark(connection, now)
        # This comes last, because any statement takes notifications off the socket, and the wait would then miss them.
        self._receive(connection)

    def _advance_watermark(self, connection: Connection, now: float) -> None:
        """Try to advance the watermark. If it does not move, wait twice as long before the next try."""
        previous_event_id = self._watermark.event_id
        self._watermark_checked_at = now
        if self._watermark.advance(connection) != previous_event_id:
            self._watermark_interval_s = _WATERMARK_INTERVAL_S
            self._on_readable()
        else:
            self._watermark_interval_s = min(2 * self._watermark_interval_s, _POLL_EVERY_S)

    def _receive(self, connection: Connection) -> None:
        """Wait for notifications until something else is due, and handle them."""
        payload = self._take_notifications(connection)
        if payload is None:
            self._wait((self._wakeup.fileno(), connection.session.fileno()), self._pause_s())
            payload = self._take_notifications(connection)
        if payload is None:
            return
        if payload.has_worker_changes:
            # The heartbeat query reads the other workers, so run it at once.
            self._beat_at = 0.0
        # False: this is not a poll.
        self._on_changes(connection, payload, False)
        if self._may_lag():
            self._wait((self._wakeup.fileno(),), min(_LAG_S, self._pause_s()))

    def _open(self) -> Connection:
        """Connect, start listening if that is possible, and scan for the changes that were missed in the meantime."""
        connection = self._connection = self._connect()
        connection.keep_plans()
        self._is_listening = self._may_listen and not connection.is_pooled
        if self._is_listening:
            connection.execute(f'LISTEN "{self._channel}"')
        self._polled_at = monotonic_s()
        self._on_changes(connection, None, False)  # The scan follows LISTEN, so that no commit falls between them.
        return connection

    def _take_notifications(self, connection: Connection) -> NotifyPayload | None:
        """Return the notifications of other processes since the last call, merged; None if there are none.

        This does not block. The result includes the payloads that were passed to `deliver_locally`.
        """
        notifications = list(connection.notifications())
        if not notifications and not self._local_payloads:
            return None
        own_backends = {connection.backend_pid, *self._own_backends()}
        received = [text for backend, text in notifications if backend not in own_backends]
        if not received and not self._local_payloads:
            return None
        payload = NotifyPayload()
        while self._local_payloads:
            payload.merge(self._local_payloads.popleft())
        for text in received:
            with self._errors.guard("ignoring a notification that is not from osprotocol"):
                payload.merge(parse_payloads([text]))
        return payload

    def _send_due(self, connection: Connection, now: float) -> None:
        """Send the queued payload if it is urgent, has been collected for long enough, or the listener is closing."""
        with self._lock:
            is_gathered = self._gather_until is not None and now >= self._gather_until
            # While commits keep coming, the next period begins at once, so that no commit has to wake this thread.
            if is_gathered:
                self._gather_until = now + _GATHER_S if now - self._queued_at < _GATHER_S else None
            payload = self._unsent
            is_urgent = payload is not None and payload.is_urgent and now - self._sent_at >= _MIN_SEND_INTERVAL_S
            if payload is None or not (is_gathered or is_urgent or self._closing):
                return
            self._unsent = None
        self._sent_at = now
        try:
            # The query "ring" sends one NOTIFY for each text.
            connection.rows("ring", (self._channel, list(payload.texts())))
        except psycopg.Error:
            self.send(payload)  # It is sent again on the next connection.
            raise

    @property
    def _poll_every_s(self) -> float:
        return _CHECK_EVERY_S if self._is_listening else _POLL_EVERY_S

    def _pause_s(self) -> float:
        """Return how long the thread may sleep until the next heartbeat, scan, notification or watermark check."""
        now = monotonic_s()
        pauses = [self._beat_at + HEARTBEAT_INTERVAL_S - now, self._polled_at + self._poll_every_s - now]
        with self._lock:
            if self._gather_until is not None:
                pauses.append(self._gather_until - now)
            if self._unsent is not None and self._unsent.is_urgent:
                pauses.append(self._sent_at + _MIN_SEND_INTERVAL_S - now)
        if self._watermark.is_behind:
            pauses.append(self._watermark_checked_at + self._watermark_interval_s - now)
        return max(0.0, min(pauses))

    def _wait(self, descriptors: Iterable[int], seconds: float) -> bool:
        """Wait until a descriptor is readable, for `seconds` at most. Return False if the time has run out.

        Other threads end the wait by setting `_wakeup`, which is reset here. After `close`, this returns True at once.
        """
        if self._closing:
            return True
        poller = select.poll()
        for descriptor in descriptors:
            poller.register(descriptor, select.POLLIN)
        ready = dict(poller.poll(1_000 * seconds))
        if self._wakeup.fileno() in ready:
            self._wakeup.drain()
        return bool(ready)
