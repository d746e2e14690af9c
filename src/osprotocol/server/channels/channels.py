"""`Channels`: all notification channels of a server."""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Iterable
from typing import TYPE_CHECKING, Final

from osprotocol._foundation.extras import has_extra
from osprotocol._services.accounts.slack import SLACK
from osprotocol._services.background import RetryLaterError
from osprotocol._services.notifications.outbox import MAX_LISTED, Digest
from osprotocol._services.notifications.recipients import PUSH, Kind
from osprotocol._store.callback_urls import SECRET_SETTING
from osprotocol.errors import InvalidOptionError
from osprotocol.protocol.reach import Address, ReachTest
from osprotocol.server.channels.apprise import AppriseSender
from osprotocol.server.channels.mail import Mail
from osprotocol.server.channels.messages import NotificationMessage, compose_message, compose_test_message
from osprotocol.server.channels.slack.api import Slack
from osprotocol.server.channels.slack.message_sync import MessageSync
from osprotocol.server.channels.threads import in_thread
from osprotocol.server.outbound.proxy import OutgoingProxy
from osprotocol.server.settings import ChannelSettings, SlackSettings

if TYPE_CHECKING:
    from osprotocol._services.services import Services

_SEND_TIMEOUT_S: Final = 45.0
"""Shorter than the claim on a destination."""


class Channels:
    """Sends each notification through its channel.

    Args:
        settings: of each channel.
        services: of the server.
        count: called after each try, with the channel's name and whether it succeeded.
        proxy: for all channels but mail.

    Attributes:
        address: the server's URL, for links.
        kinds: the kind of address that people enter for each channel.
        names: of the channels, including Web Push, for which nobody enters an address.
        message_sync: keeps the Slack messages about requests up to date; None without Slack.

    Raises:
        MissingExtraError, InvalidOptionError: a channel cannot work.
    """

    def __init__(
        self,
        settings: Iterable[ChannelSettings | SlackSettings],
        services: Services,
        count: Callable[[str, bool], None] = lambda channel, ok: None,
        *,
        proxy: OutgoingProxy | None = None,
    ) -> None:
        self._services, self._count, self._proxy = services, count, proxy
        self.address = ""
        self.kinds: dict[str, Kind] = {}
        self.message_sync: MessageSync | None = None
        self._senders: dict[str, Mail | AppriseSender | Slack] = {}
        for one in settings:
            self.kinds[one.name] = one.kind
            if isinstance(one, SlackSettings):
                slack = self._senders[one.name] = Slack(one, services.clock.now, proxy)
                self.message_sync = MessageSync(slack, services, self._link)
            else:
                self._senders[one.name] = Mail(one) if one.kind == "mail" else AppriseSender(one, proxy)
        self.names = (*self.kinds, PUSH) if has_extra("push") else tuple(self.kinds)

    async def notify(self, digest: Digest) -> str | None:
        """Send a destination's pending notifications as one message; return why that failed, or None.

        Raises:
            RetryLaterError: it failed, and the service has said when to try again.
        """
        is_single_request = len(digest.requests) == digest.size == 1
        if is_single_request and self.message_sync is not None and digest.destination.channel == SLACK:
            problem = await self.message_sync.post(digest)
            self._count(SLACK, problem is None)
            return problem
        channel = digest.destination.channel
        # On a device, a digest only links to the inbox.
        linked = digest.requests[:MAX_LISTED] if is_single_request or channel != PUSH else ()
        # Others may read a channel without addresses, or a digest in Slack, so those links require a sign-in.
        is_shared = self.kinds.get(channel) == "fixed" or (channel == SLACK and not is_single_request)
        person = None if is_shared else digest.person
        links = [await self._link(person, one.request.id) for one in linked]
        message = compose_message(digest, self.address, links)
        if digest.destination.channel == PUSH:
            return await self._push(digest.destination.owner, digest.destination.to, message)
        return await self._send(digest.destination.channel, digest.destination.to, message)

    async def _push(self, owner: str, id: str, message: NotificationMessage) -> str | None:
        """Show the subject on a device, and remove the device if its browser has unsubscribed."""
        from osprotocol.server.outbound.push import push

        device = next((one for one in await self._services.devices.of_user(owner) if one.id == id), None)
        if device is None:
            return None
        secret, now = await self._services.settings.get(SECRET_SETTING) or "", self._services.clock.now()
        result = await push(
            device, message.subject, message.link, secret=secret, address=self.address, now=now, proxy=self._proxy
        )
        if result.is_gone:
            await self._services.devices.remove(owner, id)
        self._count(PUSH, result.problem is None)
        if result.problem is not None and result.wait_us and not result.is_gone:
            raise RetryLaterError(result.problem, result.wait_us)
        return None if result.is_gone else result.problem

    async def _link(self, person: str | None, request_id: str) -> str:
        """Return a link with which `person` answers a request without signing in; for None, a plain link."""
        code = "" if person is None else f"?code={await self._services.links.create_answer(person, request_id)}"
        return f"{self.address}/requests/{request_id}{code}"

    async def test(self, addresses: Iterable[Address]) -> list[ReachTest]:
        """Send a test message to each address."""
        results = []
        for one in addresses:
            if one.channel not in self._senders:
                name = one.channel[:40]
                variable = f"OSP_CHANNEL_{name.upper().replace('-', '_')}"
                raise InvalidOptionError("channel", f"{name!r} is not configured here; set {variable}")
            message = compose_test_message(self.address, self._services.clock.now())
            try:
                problem = await self._send(one.channel, one.to, message)
            except RetryLaterError as error:
                problem = error.problem
            results.append(ReachTest(channel=one.channel, to=one.to, ok=problem is None, problem=problem))
        return results

    async def _send(self, channel: str, to: str, message: NotificationMessage) -> str | None:
        sender = self._senders[channel]
        try:
            async with asyncio.timeout(_SEND_TIMEOUT_S):
                problem = await in_thread(lambda: sender.send(to, message), f"osprotocol-{channel}")
        except TimeoutError:
            problem = f"no answer within {_SEND_TIMEOUT_S:g} s"
        except RetryLaterError:
            self._count(channel, False)
            raise
        self._count(channel, problem is None)
        return problem
