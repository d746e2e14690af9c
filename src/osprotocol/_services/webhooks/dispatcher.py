"""The background jobs that deliver outgoing webhooks: a dispatcher for each, and a supervisor that starts them.

A *delivery* is one event to be posted to one webhook. A dispatcher turns new events into deliveries, sends those that
are due, and records the results. `outbox.py` has the claims and the retry rules, and `server/outbound/webhooks.py`
makes the HTTP requests. Each webhook has its own dispatcher, so a slow endpoint delays no other.
"""

import asyncio
import logging
from collections.abc import Awaitable, Callable
from functools import partial
from typing import Final, NamedTuple

from osprotocol._services.background import BackgroundService, SendResult
from osprotocol._services.journal_cursor import Batch, EventHeader, JournalCursor
from osprotocol._services.webhooks import outbox, payloads
from osprotocol._services.webhooks.outbox import BATCH_SIZE, MAX_PENDING, Delivery, DeliveryResults
from osprotocol._store.consumers import Webhook
from osprotocol._store.database import Database
from osprotocol._store.interface import Reader
from osprotocol._store.queries import ALL_ROWS
from osprotocol._tracing.error_log import ErrorLog, is_outage
from osprotocol.errors import EngineClosedError

Send = Callable[[Webhook, list[Delivery]], Awaitable[list[SendResult]]]
"""Tries deliveries of different runs concurrently, and returns their results in the same order."""

_PAUSE_S: Final = 0.05

_log = logging.getLogger("osprotocol.server")


class _WebhookWork(NamedTuple):
    """What there is to do for a webhook.

    Attributes:
        batch: the new deliveries and journal cursor to store; None if there is nothing to store.
        due_at: when the next try is due; None if no delivery is pending.
        has_more: the journal may have more events to read now.
    """

    batch: Batch[Delivery] | None = None
    due_at: int | None = None
    has_more: bool = False


class WebhookDispatcher(BackgroundService):
    """Reads the journal for one webhook and sends its deliveries. Several processes may each run one for it.

    Args:
        database: the database with the journal and the outbox.
        name: the webhook's name.
        send: tries deliveries.
        server_url: the start of the links in payloads.
    """

    def __init__(self, database: Database, name: str, send: Send, server_url: str) -> None:
        super().__init__(database, f"webhook {name}", min_pause_s=_PAUSE_S)
        self._name, self._send, self._server_url = name, send, server_url
        self._journal = JournalCursor()

    async def work(self) -> int | None:
        """Send everything that is due, and return when the next try is due; None if nothing is pending."""
        database = self._database
        # The results of one round are stored by the next round's commit, which also adds and claims the next
        # deliveries.
        results: DeliveryResults = []
        while True:
            await asyncio.sleep(0)  # SQLite reads on the event loop, which a long backlog must not block
            work = await database.read_small(self._find_work)
            is_due = work.due_at is not None and work.due_at <= database.clock.now()
            if not (results or work.batch or is_due):
                if work.has_more:
                    continue
                return work.due_at
            webhook, claimed = await database.commit(
                partial(
                    outbox.advance, name=self._name, results=results, batch=work.batch, random=database.ids.fraction
                )
            )
            if webhook is not None and webhook.off_at is not None and results:
                _log.warning("webhook %s is off: %s; 'osp webhook on %s'", self._name, webhook.off_reason, self._name)
            results = await self._deliver(webhook, claimed) if webhook is not None and claimed else []

    async def _deliver(self, webhook: Webhook, claimed: list[Delivery]) -> DeliveryResults:
        """Try the claimed deliveries, and return each with its result. If cancelled, release the claims."""
        try:
            results = await self._send(webhook, claimed)
        except asyncio.CancelledError:
            await self._database.commit(partial(outbox.release, name=self._name, claimed=claimed))
            raise
        problem = next((result.problem for result in results if result.problem is not None), None)
        # Log only the first failure of a series.
        if problem is not None and not webhook.failures:
            _log.warning("webhook %s: %s; it is tried again", self._name, problem)
        return list(zip(claimed, results, strict=True))

    def _find_work(self, reader: Reader) -> _WebhookWork:
        """Read the next events unless the outbox is full, and find when the next try is due."""
        webhook = outbox.find_webhook(reader.query, self._name)
        if webhook is None or webhook.off_at is not None:
            return _WebhookWork()
        batch, has_more = None, False
        [(pending_count, _oldest_at)] = reader.rows("count_deliveries", (self._name,))
        if pending_count < MAX_PENDING:
            deliveries_of = partial(self._deliveries_of, reader)
            batch = self._journal.read(reader, webhook.cursor, webhook.event_types, deliveries_of, max_items=BATCH_SIZE)
            has_more = self._journal.has_more
        # With `ALL_ROWS` in place of the current instant, the query returns the next delivery even if it is not due
        # yet.
        next_delivery = next(map(Delivery._make, reader.rows("due_deliveries", (self._name, ALL_ROWS, 1))), None)
        due_at = None if next_delivery is None else max(next_delivery.next_at or 0, webhook.next_at)
        return _WebhookWork(batch, due_at, has_more)

    def _deliveries_of(self, reader: Reader, header: EventHeader) -> list[Delivery]:
        """Return an event's delivery in a list. The list is empty if there is none, or if the event cannot be read."""
        delivery = None
        with self._errors.guard(f"webhook {self._name} leaves out event {header.id}", unless=is_outage):
            delivery = payloads.delivery_of(reader, header, self._server_url)
        return [] if delivery is None else [delivery]


class WebhookSupervisor(BackgroundService):
    """Runs a `WebhookDispatcher` for each webhook, including those that are added later.

    The dispatcher of a deleted webhook keeps running, and finds nothing to do.
    """

    def __init__(self, database: Database, send: Send, server_url: str) -> None:
        super().__init__(database, "webhooks", min_pause_s=_PAUSE_S)
        self._send, self._server_url = send, server_url
        self._dispatchers_by_name: dict[str, WebhookDispatcher] = {}
        self._read_errors = ErrorLog("osprotocol.server")

    async def work(self) -> None:
        """Start the dispatchers of new webhooks."""
        try:
            rows = await self._database.rows("all_webhooks")
        except EngineClosedError:
            raise
        except Exception as error:  # noqa: BLE001 - they are read again after the next commit
            self._read_errors.report("cannot read the webhooks", error)
            return
        for webhook in map(Webhook._make, rows):
            if webhook.name not in self._dispatchers_by_name:
                dispatcher = WebhookDispatcher(self._database, webhook.name, self._send, self._server_url)
                self._dispatchers_by_name[webhook.name] = dispatcher
                dispatcher.start()

    async def stop(self) -> None:
        """Stop all dispatchers, which release their claims."""
        try:
            await super().stop()  # Stop the supervisor first, so that it starts no further dispatcher.
        finally:
            await asyncio.gather(*(dispatcher.stop() for dispatcher in self._dispatchers_by_name.values()))
