"""`NotificationDispatcher`: the background job that fills the notification outbox and sends what is due.

Each call of `work` has three stages:

1. Scan (`_find_work`): compare the open requests with the outbox, and read new run results from the journal.
2. Store (`_store_scan`): write the differences to the outbox, and scan again until there are none.
3. Send (`_deliver`): in a task for each due destination, claim it, send one message, and record the result.

A *destination* is one address of a user or group in one channel, and a variable called `address` holds its id. A
*digest* is the content of one message: everything that is due there. `outbox.py` has the rows, the claims and the rate
limits. An *incident* is a problem of the installation, such as a queue without workers (see ``_services/incidents``).
Its start and end have no rows in the outbox: the dispatcher asks its `IncidentSource` for them.
"""

import asyncio
import logging
from collections.abc import Awaitable, Callable, Collection, Iterable
from functools import cache, partial
from itertools import compress
from typing import Final, NamedTuple

from osprotocol._foundation.clock import US_PER_S
from osprotocol._foundation.tasks import cancel_all, start_task
from osprotocol._services.background import BackgroundService, RetryLaterError, SendResult
from osprotocol._services.journal_cursor import Batch, JournalCursor
from osprotocol._services.notifications import outbox, run_results
from osprotocol._services.notifications.outbox import (
    NO_REQUEST,
    RESULT_REVISION,
    Digest,
    Notification,
    Pace,
    Settlement,
)
from osprotocol._services.notifications.problems import IncidentSource
from osprotocol._services.notifications.recipients import Destination, OpenRequestRow, Recipients
from osprotocol._store.database import Database
from osprotocol._store.interface import Reader
from osprotocol._store.transaction import Transaction
from osprotocol._tracing.error_log import is_outage
from osprotocol._values.json import encode

Send = Callable[[Digest], Awaitable[str | None]]
"""Sends a digest, and returns why it did not arrive; None if it did. It may also raise `RetryLaterError`."""

CHANNEL_CONCURRENCY: Final = 4
"""How many messages this process sends through one channel at a time."""
_ROWS_PER_COMMIT: Final = 100
"""Kept small, so that a commit does not delay runs."""
_MAX_INCREMENTAL_EVENTS: Final = 10_000
"""After this many events since the last scan, all open requests are read instead of those of the changed runs."""
_NO_RUN: Final = 0
"""The run key of an event that belongs to no run. Such an event means that runs were deleted."""
_SCAN_INTERVAL_US: Final = 60 * US_PER_S
"""The longest time between two scans: users, their groups and absences change without an event."""
_GRACE_S: Final = 5.0
"""How long `stop` waits for the messages in flight."""

_log = logging.getLogger("osprotocol.server")


class _ScanCheckpoint(NamedTuple):
    """How far the outbox is known to match the open requests, so that the next scan reads only what has changed.

    Attributes:
        event: the id of the newest event at the scan.
        recipients: the `Recipients.snapshot` at the scan. If it changes, all requests are read again.
        server: the database server that answered. After a failover, event ids may be reused.
    """

    event: int
    recipients: tuple[object, ...]
    server: str


class _ScanResult(NamedTuple):
    """The result of a scan.

    Attributes:
        new: the notifications of open requests to add.
        closed: the keys of the runs that still have notifications of closed requests, which are to be deleted.
        results: the notifications of run results to add, with the new journal cursor; None if there is nothing to
            store.
        has_more: the journal may have more results to read now.
        due: the destinations to which something can be sent now.
        due_at: when to scan again at the latest.
        checkpoint: where the next scan continues, once all of this is written; None if it must read everything.
        recipients: the users and destinations that the scan saw.
        with_incidents: the ids of the destinations that have yet to be notified of an incident's start or end.
    """

    new: list[Notification]
    closed: list[int]
    results: Batch[Notification] | None
    has_more: bool
    due: list[Destination]
    due_at: int
    checkpoint: _ScanCheckpoint | None
    recipients: Recipients
    with_incidents: set[str]


class NotificationDispatcher(BackgroundService):
    """Notifies people. Several processes may each run a dispatcher; only one at a time sends to a destination.

    Args:
        database: the database with the requests and the outbox.
        send: sends a digest.
        channels: the names of the channels through which this process can send. Without any, the service does not
            start.
        watch: finds incidents.
        strict: people cannot approve a run that they started, unless they are named or nobody else could.
    """

    def __init__(
        self, database: Database, send: Send, channels: Collection[str], watch: IncidentSource, *, strict: bool = True
    ) -> None:
        super().__init__(database, "notifications")
        self._send, self._strict = send, strict
        self._semaphore_by_channel = {name: asyncio.Semaphore(CHANNEL_CONCURRENCY) for name in channels}
        self._task_by_address: dict[str, asyncio.Task[None]] = {}
        self._failing_channels = set[str]()
        self._watch = watch
        self._journal = JournalCursor()
        self._checkpoint: _ScanCheckpoint | None = None

    def start(self) -> None:
        """Start the loop, if there is a channel."""
        if self._semaphore_by_channel:
            super().start()

    async def work(self) -> int:
        """Update the outbox and start sending what is due. Return when to scan again."""
        scan = await self._scan(self._find_work)
        is_stale = False
        if scan.recipients.problem_destinations:
            with self._errors.guard("cannot look for incidents", unless=is_outage):
                # True means that the incidents were checked again, so the scan above may have missed some.
                is_stale = await self._watch.check(scan.recipients)
        while await self._store_scan(scan) or is_stale:
            scan, is_stale = await self._scan(self._find_work), False
        for destination in scan.due:
            if destination.id not in self._task_by_address:
                delivery = self._deliver(destination, has_incident=destination.id in scan.with_incidents)
                task = self._task_by_address[destination.id] = start_task(delivery)
                task.add_done_callback(partial(self._on_finished, destination.id))
        return min(scan.due_at, self._watch.due_at) if scan.recipients.problem_destinations else scan.due_at

    async def drain(self) -> None:
        """Wait until every message in flight has arrived or failed."""
        while self._task_by_address:
            # Unlike `gather`, this yields even if all tasks are done, so that `_on_finished` can remove them.
            await asyncio.wait(self._task_by_address.values())

    async def stop(self) -> None:
        """Stop, after a grace period for messages in flight. A cancelled message is resent when its claim expires."""
        await super().stop()
        in_flight = list(self._task_by_address.values())
        if in_flight:
            await asyncio.wait(in_flight, timeout=_GRACE_S)
        await cancel_all(*in_flight)

    # --------------------------------------------------------------------- scanning

    def _find_work(self, reader: Reader) -> _ScanResult:
        """Return what to change in the outbox and which destinations are due. This only reads."""
        now = self._database.clock.now()
        recipients = Recipients(reader, now, errors=self._errors)
        newest_event = next((event_id for event_id, *_ in reader.rows_for_display("newest_events", (1,))), 0)
        checkpoint: _ScanCheckpoint | None = _ScanCheckpoint(newest_event, recipients.snapshot, reader.server)
        notifications, requests = self._read_changed(reader, recipients)
        new_notifications, is_complete = self._find_new(reader, recipients, requests, notifications, now)
        if not is_complete:
            # Keep the old checkpoint, so that the next scan reads the skipped requests again.
            checkpoint = self._checkpoint
        runs_with_closed_requests = _runs_with_closed_requests(notifications, requests)
        # Rows of closed requests would make their destinations look due. Another scan follows once they are deleted.
        due_at_by_address = {} if runs_with_closed_requests else dict(reader.rows("next_notifications"))
        incident_updates = reader.read_all(partial(self._watch.news_for, reader), recipients.problem_destinations)
        with_incidents = {destination.id for destination in compress(recipients.problem_destinations, incident_updates)}
        due_at_by_address |= dict.fromkeys(with_incidents, now)
        due, due_at = self._find_due(reader, recipients.all_destinations(), due_at_by_address, with_incidents, now)
        results, has_more = run_results.read_batch(reader, self._journal, recipients, now, self._errors)
        return _ScanResult(
            new=new_notifications,
            closed=runs_with_closed_requests,
            results=results,
            has_more=has_more,
            due=due,
            due_at=due_at,
            checkpoint=checkpoint,
            recipients=recipients,
            with_incidents=with_incidents,
        )

    def _find_new(
        self,
        reader: Reader,
        recipients: Recipients,
        requests: list[OpenRequestRow],
        stored: list[Notification],
        now: int,
    ) -> tuple[list[Notification], bool]:
        """Return the notifications that the open requests still lack, and whether every request could be checked.

        A destination is notified once for each revision of a request. `stored` are the rows that the outbox has.
        """
        stored_revisions = {(row.request, row.address): row.revision for row in stored}
        delayed_until = cache(partial(outbox.delayed_until, reader))
        new_notifications: list[Notification] = []
        is_complete = True
        for request in requests:
            try:
                owners = recipients.owners_to_notify(request.approvers, request.rules)
            except Exception as error:
                if is_outage(error):
                    raise
                self._errors.report(f"cannot find whom the request in row {request.key} asks", error)
                is_complete = False
                continue
            destinations = [destination for owner in owners for destination in recipients.destinations_of(owner)]
            if request.kind == "attention":
                destinations += recipients.problem_destinations
            for destination in dict.fromkeys(destinations):
                if destination.channel not in self._semaphore_by_channel:
                    continue  # This process lacks the channel, and leaves it to other servers.
                # Revisions count from 1, so the default is older than any.
                if stored_revisions.get((request.key, destination.id), 0) < request.revision:
                    due_at = delayed_until(request.run, request.key, now, destination.after_us)
                    new_notifications.append(
                        Notification(request.run, request.key, destination.id, request.revision, due_at)
                    )
        return new_notifications, is_complete

    def _read_changed(self, reader: Reader, recipients: Recipients) -> tuple[list[Notification], list[OpenRequestRow]]:
        """Return the notifications and open requests of the changed runs, or of all runs if those are unknown."""
        run_keys = self._changed_runs(reader, recipients)
        if run_keys is None:
            notifications = reader.rows("all_notifications")
            requests = reader.rows("open_questions")
        else:
            query_arguments = (encode(run_keys),)
            notifications = reader.rows("notifications_of_runs", query_arguments)
            requests = reader.rows("open_questions_of_runs", query_arguments)
        return list(map(Notification._make, notifications)), list(map(OpenRequestRow._make, requests))

    def _changed_runs(self, reader: Reader, recipients: Recipients) -> list[int] | None:
        """Return the keys of the runs that have changed since the checkpoint; None if all runs must be read."""
        checkpoint = self._checkpoint
        if checkpoint is None:
            return None
        if (checkpoint.recipients, checkpoint.server) != (recipients.snapshot, reader.server):
            return None
        rows = reader.rows("runs_of_events_after", (checkpoint.event, _MAX_INCREMENTAL_EVENTS))
        run_keys = [run_key for (run_key,) in rows]
        if len(run_keys) >= _MAX_INCREMENTAL_EVENTS or _NO_RUN in run_keys:
            return None
        return sorted(set(run_keys))

    def _find_due(
        self,
        reader: Reader,
        destinations: Iterable[Destination],
        due_at_by_address: dict[str, int],
        with_incidents: set[str],
        now: int,
    ) -> tuple[list[Destination], int]:
        """Return the destinations to which something can be sent now, and when to scan again."""
        pace_by_address = outbox.pace_by_address(reader.query)
        due, next_scan_at = list[Destination](), now + _SCAN_INTERVAL_US
        for destination in destinations:
            if destination.id not in due_at_by_address or destination.channel not in self._semaphore_by_channel:
                continue
            due_at = due_at_by_address[destination.id]
            pace = pace_by_address.get(destination.id, Pace())
            has_incident = destination.id in with_incidents
            pause_ends_at = outbox.pause_ends_at(
                reader.query, destination.id, pace, max(due_at, now), has_incident=has_incident
            )
            send_at = max(due_at, pause_ends_at)
            if send_at <= now:
                due.append(destination)
            else:
                next_scan_at = min(next_scan_at, send_at)
        return due, next_scan_at

    async def _store_scan(self, scan: _ScanResult) -> bool:
        """Write the result of a scan to the outbox. Return whether another scan is needed."""
        for start in range(0, len(scan.closed), _ROWS_PER_COMMIT):
            await self._database.commit(partial(_delete_closed, scan.closed[start : start + _ROWS_PER_COMMIT]))
        for start in range(0, len(scan.new), _ROWS_PER_COMMIT):
            await self._database.commit(partial(_add_notifications, scan.new[start : start + _ROWS_PER_COMMIT]))
        self._checkpoint = scan.checkpoint
        if scan.results is not None:
            await self._database.commit(partial(run_results.store_batch, batch=scan.results))
        return bool(scan.closed or scan.new or scan.has_more or (scan.results is not None and scan.results.items))

    # ---------------------------------------------------------------------- sending

    async def _deliver(self, destination: Destination, *, has_incident: bool) -> None:
        """Claim a destination, send what is due there, record the result, and release the claim.

        This runs as its own task, so a slow channel delays no other. Nothing happens if the destination cannot be
        claimed.
        """
        database = self._database
        async with self._semaphore_by_channel[destination.channel]:
            claimed = await database.commit(partial(outbox.claim, address=destination.id, has_incident=has_incident))
            if claimed is None:
                return
            now = database.clock.now()
            digest, settlements = await database.read(
                partial(outbox.read_digest, destination=destination, now=now, strict=self._strict, errors=self._errors)
            )
            incident_updates = (
                await database.read(partial(self._watch.news_for, destination=destination)) if has_incident else []
            )
            digest = digest._replace(problems=(*incident_updates, *digest.problems))
            # The digest is empty if nothing that was due still concerns the recipient.
            has_content = digest.size > 0
            problem, _, wait_us = await self._try_send(digest) if has_content else SendResult()
            if has_content:
                self._log_first_failure(destination.channel, problem)
            if problem is not None:
                # The message failed, so its notifications stay due. Settle only those that it left out, and those that
                # have failed for too long.
                abandoned = outbox.abandoned_settlements(settlements, claimed.pace, database.clock.now())
                left_out = [settlement for settlement in settlements if not settlement.is_sent]
                settlements = [*left_out, *abandoned]
            elif incident_updates:
                await self._watch.record_sent(destination, incident_updates)
            await self._settle(destination.id, settlements)
            await database.commit(
                partial(
                    outbox.release,
                    claimed=claimed,
                    problem=problem,
                    sent=has_content,
                    wait_us=wait_us,
                    random=database.ids.fraction,
                )
            )

    async def _try_send(self, digest: Digest) -> SendResult:
        """Send a digest, and return any failure as a result. Only an outage of the database is raised."""
        try:
            return SendResult(await self._send(digest))
        except RetryLaterError as error:
            return SendResult(error.problem, wait_us=error.wait_us)
        except Exception as error:
            if is_outage(error):
                raise
            self._errors.report(f"cannot send a notification by {digest.destination.channel}", error)
            return SendResult(f"unexpected {type(error).__name__}; see the server's log")

    async def _settle(self, address: str, settlements: list[Settlement]) -> None:
        for start in range(0, len(settlements), _ROWS_PER_COMMIT):
            chunk = settlements[start : start + _ROWS_PER_COMMIT]
            await self._database.commit(partial(outbox.settle, address=address, settlements=chunk))

    def _log_first_failure(self, channel: str, problem: str | None) -> None:
        """Log a channel's failure unless its previous message failed too. `problem` is None after a success."""
        if problem is None:
            self._failing_channels.discard(channel)
        elif channel not in self._failing_channels:
            self._failing_channels.add(channel)
            _log.warning("notifications by %s fail: %s; they are tried again for a day", channel, problem)

    def _on_finished(self, address: str, task: asyncio.Task[None]) -> None:
        del self._task_by_address[address]
        error = None if task.cancelled() else task.exception()
        if error is not None:
            self._errors.report("cannot send a notification", error)
        self._database.wake_subscribers()  # more may be due at this destination


def _runs_with_closed_requests(notifications: list[Notification], open_requests: list[OpenRequestRow]) -> list[int]:
    """Return the keys of the runs whose notifications still ask for an answer to a request that has closed."""
    keys_to_keep = {NO_REQUEST, *(request.key for request in open_requests)}
    # A result must outlive its request.
    asking = (row for row in notifications if row.revision != RESULT_REVISION)
    return sorted({row.run for row in asking if row.request not in keys_to_keep})


def _add_notifications(notifications: list[Notification], transaction: Transaction) -> None:
    transaction.execute_many("add_notification", notifications)


def _delete_closed(runs: list[int], transaction: Transaction) -> None:
    transaction.execute_many("forget_notifications", [(run,) for run in runs])
