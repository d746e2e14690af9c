"""`WebhookEndpoints`: configures outgoing webhooks and reports their state, for the API and ``osp webhook``.

A webhook posts the events that it subscribes to. Its *cursor* is the id of the last journal event that was read for it.
Each matching event up to there has become a *delivery*, which stays in the outbox until it arrives or is abandoned.
`dispatcher.py` does the reading and sending.
"""

import base64
from collections.abc import Callable, Sequence
from datetime import datetime
from typing import Any, Final
from urllib.parse import urlsplit

from osprotocol._foundation import limits
from osprotocol._foundation.clock import US_PER_S, from_datetime, to_datetime
from osprotocol._foundation.ids import Ids, check_name
from osprotocol._services.journal_cursor import end_of_journal, oldest_unread_at, peek_next_event
from osprotocol._services.webhooks import outbox
from osprotocol._services.webhooks.outbox import Delivery
from osprotocol._store.consumers import Webhook, types_matching
from osprotocol._store.database import Database
from osprotocol._store.interface import Reader
from osprotocol._store.transaction import Transaction
from osprotocol._values.json import decode, encode
from osprotocol.engine import acting
from osprotocol.errors import InvalidOptionError, LimitExceededError, WebhookNotFoundError
from osprotocol.protocol.webhook import FailedDelivery, WebhookInfo

DEFAULT_EVENTS: Final = (
    "run.started", "run.completed", "run.failed", "run.cancelled", "request.opened", "request.closed",
)  # fmt: skip
SECRET_PREFIX: Final = "whsec_"
_SECRET_BITS: Final = 256
_OLD_SECRET_LIFETIME_US: Final = 24 * 3_600 * US_PER_S
"""How long the previous secret also signs deliveries after a rotation, so that the endpoint has time to switch."""
_MAX_SHOWN_FAILURES: Final = 20


class WebhookEndpoints:
    """The ``webhooks`` table. Each change is committed with its audit record, and wakes this process's dispatchers."""

    def __init__(self, database: Database, secret_ids: Ids) -> None:
        self._database, self._secret_ids = database, secret_ids

    async def all(self) -> list[WebhookInfo]:
        """Return all webhooks without their secrets, sorted by name."""
        return await self._database.read(read_all_webhooks)

    async def find(self, name: str) -> Webhook:
        """Return a webhook with its secrets.

        Raises:
            WebhookNotFoundError: there is none with this name.
        """
        webhook = await self._find_or_none(name)
        if webhook is None:
            raise WebhookNotFoundError(name)
        return webhook

    async def info(self, name: str) -> WebhookInfo:
        """Return a webhook without its secrets.

        Raises:
            WebhookNotFoundError: there is none with this name.
        """
        webhook = await self.find(name)
        return await self._database.read(lambda reader: _read_webhook_info(reader, webhook))

    async def set(
        self, name: str, url: str, events: Sequence[str], *, private: bool | None = None, by: str
    ) -> str | None:
        """Add a webhook for the events from now on, and return its secret.

        If the name exists, change the URL and events and return None: the webhook keeps its secret and its unsent
        events.

        Args:
            name: the webhook's name.
            url: where deliveries are posted.
            events: event types, or patterns such as ``run.*``; empty means `DEFAULT_EVENTS`.
            private: whether the URL may lead into the server's network. None keeps the value if the URL is the same,
                and otherwise means False.
            by: the person who makes the change.

        Raises:
            InvalidNameError, InvalidOptionError: the name, the URL or an event is invalid.
        """
        check_name(name, "webhook name")
        patterns = encode(_check_events(events))
        secret = new_secret(self._secret_ids)
        before = await self._find_or_none(name)
        # The stored cursor may lag, because a dispatcher skips unwanted events in memory. Find how far it can move
        # under the old patterns. That may read many events, so it is done outside the transaction.
        skipped_to = 0
        if before is not None:
            skipped_to, _ = await self._database.read(
                lambda reader: peek_next_event(reader, before.cursor, before.event_types)
            )

        def put(transaction: Transaction) -> str | None:
            existing = outbox.find_webhook(transaction.rows, name)
            if private is None:
                is_private = existing is not None and existing.url == url and existing.private
            else:
                is_private = private
            check_url(url, is_private=bool(is_private))
            if existing is None:
                webhook = Webhook(
                    name=name,
                    url=url,
                    events=patterns,
                    private=int(is_private),
                    secret=secret,
                    old_secret=None,
                    old_until=None,
                    cursor=end_of_journal(transaction),
                    failures=0,
                    failing_since=None,
                    next_at=0,
                    off_at=None,
                    off_reason=None,
                    created_at=transaction.now,
                )
                transaction.execute("add_webhook", *webhook)
            else:
                if before is not None and patterns != existing.events:
                    # The new patterns must not select past events that the old ones skipped. The statement changes
                    # nothing if a dispatcher has moved the cursor since `before` was read.
                    transaction.execute("move_webhook", name, before.cursor, skipped_to)
                transaction.execute("change_webhook", name, url, patterns, int(is_private))
            detail = {"webhook": name, "host": urlsplit(url).hostname, "events": decode(patterns)}
            transaction.audit("webhook.set", acting.get(), None, detail | {"private": bool(is_private)}, by=by)
            return secret if existing is None else None

        added_secret = await self._database.write(put)
        self._database.wake_subscribers()
        return added_secret

    async def rotate_secret(self, name: str, *, by: str) -> str:
        """Sign with a new secret and return it. The previous secret also signs for one more day.

        Raises:
            WebhookNotFoundError: there is none with this name.
        """
        secret = new_secret(self._secret_ids)

        def rotate(transaction: Transaction, webhook: Webhook) -> None:
            transaction.execute("rotate_webhook", name, secret, transaction.now + _OLD_SECRET_LIFETIME_US)

        await self._change(name, "webhook.rotate", rotate, by)
        return secret

    async def switch_off(self, name: str, *, by: str) -> None:
        """Stop delivering to a webhook until it is switched on. It keeps its cursor.

        Raises:
            WebhookNotFoundError: there is none with this name.
        """

        def stop(transaction: Transaction, webhook: Webhook) -> None:
            transaction.execute("stop_webhook", name, transaction.now, f"switched off by {by}")

        await self._change(name, "webhook.off", stop, by)

    async def switch_on(self, name: str, *, skip: bool = False, by: str) -> None:
        """Resume delivering to a webhook, starting with its backlog. With `skip`, the backlog is dropped.

        Raises:
            WebhookNotFoundError: there is none with this name.
        """

        def resume(transaction: Transaction, webhook: Webhook) -> None:
            if skip:
                outbox.skip_to_end(transaction, webhook)
            outbox.switch_on(transaction, name)

        await self._change(name, "webhook.on", resume, by, skip=skip)

    async def replay(self, name: str, since: datetime, *, by: str) -> None:
        """Deliver the events since an instant again, including abandoned ones.

        Raises:
            WebhookNotFoundError: there is none with this name.
        """
        await self.find(name)
        at = from_datetime(since)
        [(first_event,)] = await self._database.read(lambda reader: reader.rows("first_event_at", (at,)))

        def rewind(transaction: Transaction, webhook: Webhook) -> None:
            if first_event is not None:
                outbox.rewind(transaction, webhook, first_event - 1)

        await self._change(name, "webhook.replay", rewind, by, since=since.isoformat())

    async def delete(self, name: str, *, by: str) -> None:
        """Delete a webhook with its pending deliveries.

        Raises:
            WebhookNotFoundError: there is none with this name.
        """

        def delete(transaction: Transaction, webhook: Webhook) -> None:
            transaction.execute("delete_deliveries", name)
            transaction.execute("delete_webhook", name)

        await self._change(name, "webhook.delete", delete, by)

    async def _find_or_none(self, name: str) -> Webhook | None:
        return await self._database.read_small(lambda reader: outbox.find_webhook(reader.query, name))

    async def _change(
        self, name: str, action: str, change: Callable[[Transaction, Webhook], None], by: str, **detail: Any
    ) -> None:
        """Call `change` on a webhook and add the audit record `action` in one commit, and then wake the dispatchers."""

        def change_and_audit(transaction: Transaction) -> None:
            webhook = outbox.find_webhook(transaction.rows, name)
            if webhook is None:
                raise WebhookNotFoundError(name)
            change(transaction, webhook)
            transaction.audit(action, acting.get(), None, {"webhook": name, **detail}, by=by)

        await self._database.write(change_and_audit)
        self._database.wake_subscribers()


def new_secret(ids: Ids) -> str:
    """Return a new signing secret, in the format of the Standard Webhooks specification."""
    return SECRET_PREFIX + base64.b64encode(ids.bits(_SECRET_BITS).to_bytes(_SECRET_BITS // 8, "big")).decode()


def check_url(url: str, *, is_private: bool) -> None:
    """Check the form of a URL that the server will post to. Only with `is_private` may it use plain HTTP.

    The host is not resolved here, so this does not check which network it is in.

    Raises:
        InvalidOptionError: the URL is invalid or not allowed.
        LimitExceededError: the URL is too long.
    """
    if len(url) > limits.URL_CHARACTERS:
        raise LimitExceededError("URL of a webhook", len(url), "URL_CHARACTERS", limits.URL_CHARACTERS)
    try:
        parts = urlsplit(url)
        has_host = bool(parts.hostname) and (parts.port is None or parts.port > 0)
    except ValueError:
        raise InvalidOptionError("url", "is not a valid URL") from None
    if not has_host or not url.isprintable() or " " in url or parts.scheme not in ("https", "http"):
        raise InvalidOptionError("url", "must be a URL such as https://ci.example.org/hooks")
    if parts.username is not None or parts.password is not None:
        raise InvalidOptionError("url", "must not contain a user name or password; check the signature instead")
    if parts.scheme == "http" and not is_private:
        advice = "for an address in the network of the server, run 'osp webhook add' with --private"
        raise InvalidOptionError("url", f"must start with https://; {advice}")


def _check_events(patterns: Sequence[str]) -> tuple[str, ...]:
    """Return event patterns without duplicates; `DEFAULT_EVENTS` if there are none.

    Raises:
        InvalidOptionError: a pattern matches no event type.
    """
    for pattern in patterns:
        if not types_matching(pattern):
            raise InvalidOptionError(
                "event", f"{pattern[:60]!r} does not exist; use names such as run.failed or request.*"
            )
    return tuple(dict.fromkeys(patterns)) or DEFAULT_EVENTS


def read_all_webhooks(reader: Reader) -> list[WebhookInfo]:
    """Return every webhook with the state of its deliveries."""
    return reader.read_all(lambda row: _read_webhook_info(reader, Webhook._make(row)), reader.rows("all_webhooks"))


def _read_webhook_info(reader: Reader, webhook: Webhook) -> WebhookInfo:
    [(pending, oldest_at)] = reader.rows("count_deliveries", (webhook.name,))
    failed = [Delivery._make(row) for row in reader.rows("failed_deliveries", (webhook.name, _MAX_SHOWN_FAILURES))]
    # Without a pending delivery, events may still be waiting in the journal, for example if no server runs.
    if oldest_at is None:
        oldest_at = oldest_unread_at(reader, webhook.cursor, webhook.event_types)
    instants = {"off_at": webhook.off_at, "failing_since": webhook.failing_since, "oldest_at": oldest_at}
    return WebhookInfo(
        name=webhook.name,
        url=webhook.url,
        events=tuple(decode(webhook.events)),
        private=bool(webhook.private),
        created_at=to_datetime(webhook.created_at),
        off_reason=webhook.off_reason,
        waiting=pending,
        failed=tuple(map(_failed_delivery, failed)),
        **{name: to_datetime(at) for name, at in instants.items() if at is not None},
    )


def _failed_delivery(delivery: Delivery) -> FailedDelivery:
    return FailedDelivery(
        id=delivery.id,
        at=to_datetime(delivery.at),
        tries=delivery.tries,
        problem=delivery.problem or "",
        next_at=None if delivery.next_at is None else to_datetime(delivery.next_at),
    )
