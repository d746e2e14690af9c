"""`NotificationDispatcher`: fills the outbox from open requests and run results, and sends the digests that are due."""

from __future__ import annotations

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
from osprotocol._services.notifications.outbox import Digest, Notification, Pace, Settlement
from osprotocol._services.notifications.problems import IncidentSource
from osprotocol._services.notifications.recipients import Destination, OpenRequestRow, Recipients
from osprotocol._store.database import Database
from osprotocol._store.interface import Reader
from osprotocol._store.transaction import Transaction
from osprotocol._tracing.error_log import is_outage
from osprotocol._values.json import encode

Send = Callable[[Digest], Awaitable[str | None]]
"""Sends a digest. Returns why it did not arrive, or None. It may also raise `RetryLaterError`."""

CHANNEL_CONCURRENCY: Final = 4
_ROWS_PER_COMMIT: Final = 100
"""Kept small, so that a commit does not delay runs."""
_MAX_INCREMENTAL_EVENTS: Final = 10_000
"""After this many events since the last scan, all open requests are read instead of those of the changed runs."""
_SCAN_INTERVAL_US: Final = 60 * US_PER_S
"""The longest time between two scans: users, their groups and absences change without an event."""
_GRACE_S: Final = 5.0

_log = logging.getLogger("osprotocol.server")


class _Checkpoint(NamedTuple):
    """Up to which event the outbox matches the open requests, and for which `Recipients.snapshot` and server."""

    event: int
    recipients: tuple[object, ...]
    server: str


class _Work(NamedTuple):
    """The result of a scan.

    Attributes:
        new: the notifications to add.
        closed: the runs that have notifications of closed requests.
        results: the notifications of run results to add.
        has_more: the journal may have more results to read now.
        due: the destinations to which something can be sent now.
        due_at: when something else is due.
        checkpoint: where the next scan continues, once all of this is written.
        with_incidents: the ids of the destinations that have to be told of an incident.
    """

    new: list[Notification]
    closed: list[int]
    results: Batch[Notification] | None
    has_more: bool
    due: list[Destination]
    due_at: int
    checkpoint: _Checkpoint | None
    recipients: Recipients
    with_incidents: set[str]


class NotificationDispatcher(BackgroundService):
    """Notifies people. Several processes may run one each; only one at a time sends to a destination.

    Args:
        database: has the requests and the outbox.
        send: sends a digest.
        channels: the names of this process's channels. Without any, the service does not start.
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
        self._checkpoint: _Checkpoint | None = None

    def start(self) -> None:
        """Start the loop, if there is a channel."""
        if self._semaphore_by_channel:
            super().start()

    async def work(self) -> int:
        """Update the outbox and start sending what is due. Return when to scan again."""
        work = await self._scan(self._find_work)
        is_stale = False
        if work.recipients.problem_destinations:
            with self._errors.guard("cannot look for incidents", unless=is_outage):
                is_stale = await self._watch.check(work.recipients)
        while await self._store(work) or is_stale:
            work, is_stale = await self._scan(self._find_work), False
        for destination in work.due:
            if destination.id not in self._task_by_address:
                delivery = self._deliver(destination, has_incident=destination.id in work.with_incidents)
                task = self._task_by_address[destination.id] = start_task(delivery)
                task.add_done_callback(partial(self._on_finished, destination.id))
        return min(work.due_at, self._watch.due_at) if work.recipients.problem_destinations else work.due_at

    async def drain(self) -> None:
        """Wait until every message in flight has arrived or failed."""
        while self._task_by_address:
            await asyncio.gather(*self._task_by_address.values(), return_exceptions=True)

    async def stop(self) -> None:
        """Stop, after a grace time for messages in flight. A cancelled one is sent again when its claim expires."""
        await super().stop()
        in_flight = list(self._task_by_address.values())
        if in_flight:
            await asyncio.wait(in_flight, timeout=_GRACE_S)
        await cancel_all(*in_flight)

    # --------------------------------------------------------------------- scanning

    def _find_work(self, reader: Reader) -> _Work:
        """Compare the approvers of the open requests with the outbox, and read new results."""
        now = self._database.clock.now()
        recipients = Recipients(reader, now, errors=self._errors)
        newest_event = next((event_id for event_id, *_ in reader.rows_for_display("newest_events", (1,))), 0)
        checkpoint: _Checkpoint | None = _Checkpoint(newest_event, recipients.snapshot, reader.server)
        stored, requests = self._read_changed(reader, recipients)
        stored_revisions = {(row.request, row.address): row.revision for row in stored}
        new, open_keys = list[Notification](), {0}
        delayed_until = cache(partial(outbox.delayed_until, reader))
        for request in requests:
            open_keys.add(request.key)
            try:
                owners = recipients.owners_to_notify(request.approvers, request.rules)
            except Exception as error:
                if is_outage(error):
                    raise
                self._errors.report(f"cannot find whom the request in row {request.key} asks", error)
                checkpoint = self._checkpoint
                continue
            destinations = [one for owner in owners for one in recipients.destinations_of(owner)]
            if request.kind == "attention":
                destinations += recipients.problem_destinations
            for one in dict.fromkeys(destinations):
                if one.channel in self._semaphore_by_channel and (
                    stored_revisions.get((request.key, one.id), 0) < request.revision
                ):
                    due_at = delayed_until(request.run, request.key, now, one.after_us)
                    new.append(Notification(request.run, request.key, one.id, request.revision, due_at))
        closed = sorted({row.run for row in stored if row.revision and row.request not in open_keys})
        due_at_by_address = {} if closed else dict(reader.rows("next_notifications"))
        news = reader.read_all(partial(self._watch.news_for, reader), recipients.problem_destinations)
        with_incidents = {one.id for one in compress(recipients.problem_destinations, news)}
        due_at_by_address |= dict.fromkeys(with_incidents, now)
        due, due_at = self._find_due(reader, recipients.all_destinations(), due_at_by_address, with_incidents, now)
        results, has_more = run_results.read_batch(reader, self._journal, recipients, now, self._errors)
        return _Work(new, closed, results, has_more, due, due_at, checkpoint, recipients, with_incidents)

    def _read_changed(self, reader: Reader, recipients: Recipients) -> tuple[list[Notification], list[OpenRequestRow]]:
        """Return the notifications and open requests of the runs changed since the checkpoint; all if users changed."""
        checkpoint, changed = self._checkpoint, None
        if checkpoint is not None and (checkpoint.recipients, checkpoint.server) == (
            recipients.snapshot,
            reader.server,
        ):
            runs = [run for (run,) in reader.rows("runs_of_events_after", (checkpoint.event, _MAX_INCREMENTAL_EVENTS))]
            if len(runs) < _MAX_INCREMENTAL_EVENTS and 0 not in runs:  # an event of no run means that runs were deleted
                changed = (encode(sorted(set(runs))),)
        if changed is None:
            notifications, requests = reader.rows("all_notifications"), reader.rows("open_questions")
        else:
            notifications = reader.rows("notifications_of_runs", changed)
            requests = reader.rows("open_questions_of_runs", changed)
        return list(map(Notification._make, notifications)), list(map(OpenRequestRow._make, requests))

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
        due, next_at = list[Destination](), now + _SCAN_INTERVAL_US
        for one in destinations:
            if one.id in due_at_by_address and one.channel in self._semaphore_by_channel:
                at, pace = due_at_by_address[one.id], pace_by_address.get(one.id, Pace())
                has_incident = one.id in with_incidents
                at = max(at, outbox.pause_ends_at(reader.query, one.id, pace, max(at, now), has_incident=has_incident))
                if at <= now:
                    due.append(one)
                else:
                    next_at = min(next_at, at)
        return due, next_at

    async def _store(self, work: _Work) -> bool:
        """Write the result of a scan to the outbox. Return whether another scan is needed."""
        for start in range(0, len(work.closed), _ROWS_PER_COMMIT):
            await self._database.commit(partial(_delete_closed, work.closed[start : start + _ROWS_PER_COMMIT]))
        for start in range(0, len(work.new), _ROWS_PER_COMMIT):
            await self._database.commit(partial(_add, work.new[start : start + _ROWS_PER_COMMIT]))
        self._checkpoint = work.checkpoint
        if work.results is not None:
            await self._database.commit(partial(run_results.store_batch, batch=work.results))
        return bool(work.closed or work.new or work.has_more or (work.results is not None and work.results.items))

    # ---------------------------------------------------------------------- sending

    async def _deliver(self, destination: Destination, *, has_incident: bool) -> None:
        """Send what is due at a destination. It runs as a task, so a slow channel delays no other."""
        database = self._database
        async with self._semaphore_by_channel[destination.channel]:
            claimed = await database.commit(partial(outbox.claim, address=destination.id, has_incident=has_incident))
            if claimed is None:
                return
            now = database.clock.now()
            digest, settlements = await database.read(
                partial(outbox.read_digest, destination=destination, now=now, strict=self._strict, errors=self._errors)
            )
            news = await database.read(partial(self._watch.news_for, destination=destination)) if has_incident else []
            digest = digest._replace(problems=(*news, *digest.problems))
            sent = digest.size > 0
            problem, _, wait_us = await self._try_send(digest) if sent else SendResult()
            if sent:
                self._log_first_failure(destination.channel, problem)
            if problem is not None:
                abandoned = outbox.abandoned(settlements, claimed.pace, database.clock.now())
                settlements = [*(one for one in settlements if not one.is_sent), *abandoned]
            elif news:
                await self._watch.record_sent(destination, news)
            await self._settle(destination.id, settlements)
            await database.commit(
                partial(
                    outbox.release,
                    claimed=claimed,
                    problem=problem,
                    sent=sent,
                    wait_us=wait_us,
                    random=database.ids.fraction,
                )
            )

    async def _try_send(self, digest: Digest) -> SendResult:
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
            part = settlements[start : start + _ROWS_PER_COMMIT]
            await self._database.commit(partial(outbox.settle, address=address, settlements=part))

    def _log_first_failure(self, channel: str, problem: str | None) -> None:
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


def _add(notifications: list[Notification], transaction: Transaction) -> None:
    transaction.execute_many("add_notification", notifications)


def _delete_closed(runs: list[int], transaction: Transaction) -> None:
    transaction.execute_many("forget_notifications", [(run,) for run in runs])
