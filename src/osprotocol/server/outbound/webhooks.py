"""Signs the payloads of outgoing webhooks and posts them.

The dispatcher in `_services/webhooks/` decides what to deliver and when to retry, and calls `WebhookSender.send` for
each try. The headers follow the Standard Webhooks specification, so that an endpoint can verify the sender.
"""

import asyncio
from collections.abc import Callable
from types import TracebackType
from typing import TYPE_CHECKING, Self

from osprotocol import __version__
from osprotocol._foundation.clock import US_PER_S, Clock
from osprotocol._foundation.ids import Ids
from osprotocol._services.background import SendResult
from osprotocol._services.webhooks.outbox import Delivery
from osprotocol._services.webhooks.payloads import encode_payload
from osprotocol._store.consumers import Webhook
from osprotocol._tracing.error_log import ErrorLog
from osprotocol.server.outbound.proxy import OutgoingProxy
from osprotocol.server.signatures import sign

if TYPE_CHECKING:
    from osprotocol.server.outbound.http import Poster


class WebhookSender:
    """Posts to webhook endpoints. Use it with ``async with``, which closes its connections at the end.

    Args:
        clock: provides the timestamps in signatures.
        count: called after each try, with the name of the webhook and whether the try succeeded.
        proxy: the proxy through which to send, if any.
    """

    def __init__(
        self,
        clock: Clock,
        count: Callable[[str, bool], None] = lambda name, ok: None,
        *,
        proxy: OutgoingProxy | None = None,
    ) -> None:
        self._clock, self._proxy = clock, proxy
        self._count = count
        self._errors = ErrorLog("osprotocol.server", handles_credentials=True)
        self._poster_by_private: dict[bool, Poster] = {}

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(
        self, kind: type[BaseException] | None, error: BaseException | None, traceback: TracebackType | None
    ) -> None:
        for poster in self._poster_by_private.values():
            await poster.close()

    async def send(self, webhook: Webhook, deliveries: list[Delivery]) -> list[SendResult]:
        """Try the deliveries concurrently, and return the result of each."""
        return list(await asyncio.gather(*(self._deliver(webhook, delivery) for delivery in deliveries)))

    async def _deliver(self, webhook: Webhook, delivery: Delivery) -> SendResult:
        """Post one delivery. An unexpected exception is logged and returned as a failed result."""
        try:
            return await self._post(webhook, delivery.id, delivery.body)
        except Exception as error:  # noqa: BLE001 - the results of the other deliveries must count
            self._errors.report(f"cannot send to webhook {webhook.name}", error)
            self._count(webhook.name, False)
            return SendResult(f"unexpected {type(error).__name__}; see the server's log")

    async def test(self, webhook: Webhook) -> SendResult:
        """Send a ``webhook.test`` event to a webhook, and return the result."""
        body = encode_payload("webhook.test", self._clock.now(), {"webhook": webhook.name})
        return await self._post(webhook, f"test-{Ids().token_id()}", body)

    async def _post(self, webhook: Webhook, id: str, body: str) -> SendResult:
        now, data = self._clock.now(), body.encode()
        secrets, timestamp = [webhook.secret], str(now // US_PER_S)
        # For a while after a secret is rotated, sign with both, so that the endpoint has time to switch.
        if webhook.old_secret is not None and now < (webhook.old_until or 0):
            secrets.append(webhook.old_secret)
        headers = {
            "Content-Type": "application/json",
            "User-Agent": f"osprotocol/{__version__}",
            "webhook-id": id,
            "webhook-timestamp": timestamp,
            "webhook-signature": " ".join(sign(secret, id, timestamp, data) for secret in secrets),
        }
        result = await self._poster(private=bool(webhook.private)).post(webhook.url, headers, data)
        self._count(webhook.name, result.problem is None)
        return result

    def _poster(self, *, private: bool) -> Poster:
        """Return the HTTP client that may or may not call private addresses, creating it on first use."""
        # Import lazily, because most servers have no webhooks and need no HTTP client.
        from osprotocol.server.outbound.http import Poster

        if private not in self._poster_by_private:
            self._poster_by_private[private] = Poster(private=private, proxy=self._proxy)
        return self._poster_by_private[private]
