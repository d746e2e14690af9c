"""Webhooks: which other systems are told what happens, and what they have yet to be told."""

from __future__ import annotations

import base64
from collections.abc import Callable, Sequence
from datetime import datetime
from typing import Any, Final
from urllib.parse import urlsplit

from osprotocol import _limits
from osprotocol._clock import US_PER_S, from_datetime, to_datetime
from osprotocol._ids import Ids, check_name
from osprotocol._services.accounts.sso import SignOns
from osprotocol._services.webhooks import outbox
from osprotocol._services.webhooks.outbox import Delivery, Webhook
from osprotocol._services.webhooks.payloads import check_events, next_wanted
from osprotocol._store.interface import Reading
from osprotocol._store.transaction import Transaction
from osprotocol._values.json import decode, encode
from osprotocol.engine import acting
from osprotocol.errors import InvalidOptionError, LimitExceededError, WebhookNotFoundError
from osprotocol.protocol.webhook import FailedDelivery, WebhookInfo

SECRET_PREFIX: Final = "whsec_"
_SECRET_BITS: Final = 256
_OLD_SECRET_US: Final = 24 * 3_600 * US_PER_S
_SHOWN: Final = 20


class Webhooks(SignOns):
    """The webhooks in the database of an engine. What changes them is durable with its audit record."""

    async def webhooks(self) -> list[WebhookInfo]:
        """All of them, by name."""
        return await self._engine.readers.ask(_every_webhook)

    async def find_webhook(self, name: str) -> Webhook:
        """The webhook of that name, with its secrets.

        Raises:
            WebhookNotFoundError: there is none.
        """
        rows = await self._rows("find_webhook", name)
        if not rows:
            raise WebhookNotFoundError(name)
        return Webhook._make(rows[0])

    async def webhook_info(self, name: str) -> WebhookInfo:
        """The webhook of that name, without its secrets.

        Raises:
            WebhookNotFoundError: there is none.
        """
        webhook = await self.find_webhook(name)
        return await self._engine.readers.ask(lambda reading: _shown(reading, webhook))

    async def set_webhook(
        self, name: str, url: str, events: Sequence[str], *, private: bool | None = None, by: str
    ) -> str | None:
        """Add a webhook, which is told of what happens from now on; gives its secret.

        If there is one of that name, change its URL and events, and give None: it keeps its secret and its place.

        Args:
            name: of it.
            url: where messages go.
            events: their types; none means the usual ones.
            private: whether the URL may lead into the server's network; None leaves that as it is for this URL.
            by: who does it.

        Raises:
            InvalidNameError, InvalidOptionError: the name, the URL or an event cannot be one.
        """
        check_name(name, "webhook name")
        wanted, secret = encode(check_events(events)), new_secret(self._ids)
        before = [Webhook._make(row) for row in await self._rows("find_webhook", name)]
        upto = await self._engine.readers.ask(lambda reading: next_wanted(reading, before[0])[0]) if before else 0

        def put(transaction: Transaction) -> str | None:
            known = outbox.find_webhook(transaction, name)
            is_private = private if private is not None else known is not None and known.url == url and known.private
            check_url(url, is_private=bool(is_private))
            if known is None:
                place, now = outbox.newest_event(transaction), transaction.now
                made = Webhook(
                    name, url, wanted, int(is_private), secret, None, None, place, 0, None, 0, None, None, now
                )
                transaction.change("add_webhook", *made)
            else:
                if before and wanted != known.events:
                    # What it did not want so far, it does not want later either.
                    transaction.change("move_webhook", name, before[0].place, upto)
                transaction.change("change_webhook", name, url, wanted, int(is_private))
            detail = {"webhook": name, "host": urlsplit(url).hostname, "events": decode(wanted)}
            transaction.note("webhook.set", acting.get(), None, detail | {"private": bool(is_private)}, by=by)
            return secret if known is None else None

        made: str | None = await self._steer(put)
        return made

    async def rotate_webhook(self, name: str, *, by: str) -> str:
        """Sign with a new secret, which this gives, and for a day also with the one before.

        Raises:
            WebhookNotFoundError: there is none.
        """
        secret = new_secret(self._ids)

        def rotate(transaction: Transaction, webhook: Webhook) -> None:
            transaction.change("rotate_webhook", name, secret, transaction.now + _OLD_SECRET_US)

        await self._change(name, "webhook.rotate", rotate, by)
        return secret

    async def switch_webhook_off(self, name: str, *, by: str) -> None:
        """Tell it nothing until it is on again. It keeps its place.

        Raises:
            WebhookNotFoundError: there is none.
        """

        def stop(transaction: Transaction, webhook: Webhook) -> None:
            transaction.change("stop_webhook", name, transaction.now, f"switched off by {by}")

        await self._change(name, "webhook.off", stop, by)

    async def switch_webhook_on(self, name: str, *, skip: bool = False, by: str) -> None:
        """Tell it what waits, and what happens from now on.

        Args:
            name: of it.
            skip: leave out what it was not told yet.
            by: who does it.

        Raises:
            WebhookNotFoundError: there is none.
        """

        def resume(transaction: Transaction, webhook: Webhook) -> None:
            if skip:
                outbox.move_to_end(transaction, webhook)
            outbox.switch_on(transaction, name)

        await self._change(name, "webhook.on", resume, by, skip=skip)

    async def replay_webhook(self, name: str, since: datetime, *, by: str) -> None:
        """Tell it once more what has happened since, also what was given up.

        Raises:
            WebhookNotFoundError: there is none.
        """
        await self.find_webhook(name)
        at = from_datetime(since)
        [(first,)] = await self._engine.readers.ask(lambda reading: reading.rows("first_event_at", (at,)))

        def rewind(transaction: Transaction, webhook: Webhook) -> None:
            if first is not None:
                outbox.move_back(transaction, webhook, first - 1)

        await self._change(name, "webhook.replay", rewind, by, since=since.isoformat())

    async def delete_webhook(self, name: str, *, by: str) -> None:
        """Tell it nothing any more, and forget what waits.

        Raises:
            WebhookNotFoundError: there is none.
        """

        def delete(transaction: Transaction, webhook: Webhook) -> None:
            transaction.change("delete_deliveries", name)
            transaction.change("delete_webhook", name)

        await self._change(name, "webhook.delete", delete, by)

    async def _change(
        self, name: str, action: str, change: Callable[[Transaction, Webhook], None], by: str, **detail: Any
    ) -> None:
        def do(transaction: Transaction) -> None:
            webhook = outbox.find_webhook(transaction, name)
            if webhook is None:
                raise WebhookNotFoundError(name)
            change(transaction, webhook)
            transaction.note(action, acting.get(), None, {"webhook": name, **detail}, by=by)

        await self._steer(do)

    async def _steer(self, change: Callable[[Transaction], Any]) -> Any:
        done = await self._write(change)
        self._engine.wake_readers()  # a courier of this process goes by it at once
        return done


def new_secret(ids: Ids) -> str:
    """A secret as Standard Webhooks have it."""
    return SECRET_PREFIX + base64.b64encode(ids.bits(_SECRET_BITS).to_bytes(_SECRET_BITS // 8, "big")).decode()


def check_url(url: str, *, is_private: bool) -> None:
    """Refuse what is no URL for webhooks.

    Raises:
        InvalidOptionError: with what is wrong.
        LimitExceededError: it is too long.
    """
    if len(url) > _limits.URL_CHARACTERS:
        raise LimitExceededError("URL of a webhook", len(url), "URL_CHARACTERS", _limits.URL_CHARACTERS)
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


def _every_webhook(reading: Reading) -> list[WebhookInfo]:
    return [_shown(reading, Webhook._make(row)) for row in reading.rows("all_webhooks")]


def _shown(reading: Reading, webhook: Webhook) -> WebhookInfo:
    [(waiting, oldest_at)] = reading.rows("count_deliveries", (webhook.name,))
    failed = [Delivery._make(row) for row in reading.rows("failed_deliveries", (webhook.name, _SHOWN))]
    instants = {
        "off_at": webhook.off_at,
        "failing_since": webhook.failing_since,
        "oldest_at": next_wanted(reading, webhook)[1] if oldest_at is None else oldest_at,
    }
    return WebhookInfo(
        name=webhook.name,
        url=webhook.url,
        events=tuple(decode(webhook.events)),
        private=bool(webhook.private),
        created_at=to_datetime(webhook.created_at),
        off_reason=webhook.off_reason,
        waiting=waiting,
        failed=tuple(map(_failed, failed)),
        **{name: to_datetime(at) for name, at in instants.items() if at is not None},
    )


def _failed(delivery: Delivery) -> FailedDelivery:
    return FailedDelivery(
        id=delivery.id,
        at=to_datetime(delivery.at),
        tries=delivery.tries,
        problem=delivery.problem or "",
        next_at=None if delivery.next_at is None else to_datetime(delivery.next_at),
    )
