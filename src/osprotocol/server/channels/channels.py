"""Sends each notification through the channel of its destination: mail, Apprise, Slack or Web Push.

The dispatcher in `_services/notifications/dispatcher.py` calls `Channels.notify` with a *digest*, which holds
everything that is due at one *destination* (one address of a user or group in one channel). This module creates the
links, has the message composed, and passes it to the channel's sender. An *answer link* contains a code with which one
person can answer a request without signing in, so it must not go where others can read it.
"""

import asyncio
from collections.abc import Callable, Iterable
from typing import Final

from osprotocol._foundation.extras import has_extra
from osprotocol._services.accounts.slack import SLACK
from osprotocol._services.background import RetryLaterError
from osprotocol._services.notifications.outbox import MAX_LISTED, Digest
from osprotocol._services.notifications.recipients import PUSH, ChannelKind
from osprotocol._store.callback_urls import SECRET_SETTING
from osprotocol.errors import InvalidOptionError
from osprotocol.protocol.reach import Address, ReachTest
from osprotocol.server.channels.apprise import AppriseSender
from osprotocol.server.channels.mail import MailSender
from osprotocol.server.channels.messages import NotificationMessage, compose_message, compose_test_message
from osprotocol.server.channels.slack.api import SlackClient
from osprotocol.server.channels.slack.message_sync import MessageSync
from osprotocol.server.channels.threads import run_in_daemon_thread
from osprotocol.server.outbound.proxy import OutgoingProxy
from osprotocol.server.settings import ChannelSettings, SlackSettings
lazy from osprotocol._services.services import Services

_SEND_TIMEOUT_S: Final = 45.0
"""Shorter than the claim on a destination (`CLAIM_US` in `outbox.py`), after which another server may send there."""


class Channels:
    """The notification channels of a server, each with its sender.

    Args:
        settings: the settings of each channel.
        services: the server's services.
        count: called after each try to send, with the channel's name and whether the try succeeded.
        proxy: the outgoing proxy for all channels except mail.

    Attributes:
        address: the server's URL, for links. The owner sets it before anything is sent; see `server/serve.py`.
        kinds: the kind of address that people enter for each channel, by the channel's name.
        names: the names of the channels, including Web Push, for which nobody enters an address.
        message_sync: keeps the Slack messages about requests up to date; None without Slack.

    Raises:
        MissingExtraError, InvalidOptionError: a channel cannot work as it is configured.
    """

    def __init__(
        self,
        settings: Iterable[ChannelSettings | SlackSettings],
        services: Services,
        count: Callable[[str, bool], None] = lambda channel, ok: None,
        *,
        proxy: OutgoingProxy | None = None,
    ) -> None:
        self._services, self._count_try, self._proxy = services, count, proxy
        self.address = ""
        self.kinds: dict[str, ChannelKind] = {}
        self.message_sync: MessageSync | None = None
        self._senders: dict[str, MailSender | AppriseSender | SlackClient] = {}
        for channel_settings in settings:
            self.kinds[channel_settings.name] = channel_settings.kind
            if isinstance(channel_settings, SlackSettings):
                slack = self._senders[channel_settings.name] = SlackClient(channel_settings, services.clock.now, proxy)
                self.message_sync = MessageSync(slack, services, self._create_link)
            elif channel_settings.kind == "mail":
                self._senders[channel_settings.name] = MailSender(channel_settings)
            else:
                self._senders[channel_settings.name] = AppriseSender(channel_settings, proxy)
        self.names = (*self.kinds, PUSH) if has_extra("push") else tuple(self.kinds)

    async def notify(self, digest: Digest) -> str | None:
        """Send a digest as one message. Return why sending failed, or None on success.

        Raises:
            RetryLaterError: sending failed, and the service has said when to try again.
        """
        is_single_request = len(digest.requests) == digest.size == 1
        # In Slack, a single request gets a message of its own kind, which can have buttons and is kept up to date.
        if is_single_request and self.message_sync is not None and digest.destination.channel == SLACK:
            problem = await self.message_sync.post(digest)
            self._count_try(SLACK, problem is None)
            return problem
        channel = digest.destination.channel
        # A push notification has only one link, so with several items it links to none of the requests.
        linked_requests = digest.requests[:MAX_LISTED] if is_single_request or channel != PUSH else ()
        # Others may read a "fixed" channel (one destination for everybody) or a digest in Slack. Such messages get
        # plain links, which require a sign-in.
        is_shared = self.kinds.get(channel) == "fixed" or (channel == SLACK and not is_single_request)
        person = None if is_shared else digest.person
        links = [await self._create_link(person, pending.request.id) for pending in linked_requests]
        message = compose_message(digest, self.address, links)
        if digest.destination.channel == PUSH:
            return await self._push(digest.destination.owner, digest.destination.to, message)
        return await self._send(digest.destination.channel, digest.destination.to, message)

    async def _push(self, owner: str, device_id: str, message: NotificationMessage) -> str | None:
        """Send the subject and the link to one of a user's devices by Web Push. Return why that failed, or None.

        A device whose browser has unsubscribed is removed. A device that no longer exists is not a failure.

        Raises:
            RetryLaterError: sending failed, and the push service has said when to try again.
        """
        from osprotocol.server.outbound.push import push

        devices = await self._services.devices.of_user(owner)
        device = next((candidate for candidate in devices if candidate.id == device_id), None)
        if device is None:
            return None
        secret = await self._services.settings.get(SECRET_SETTING) or ""
        now = self._services.clock.now()
        result = await push(
            device, message.subject, message.link, secret=secret, address=self.address, now=now, proxy=self._proxy
        )
        if result.is_gone:
            await self._services.devices.remove(owner, device_id)
        self._count_try(PUSH, result.problem is None)
        if result.is_gone:
            return None
        if result.problem is not None and result.wait_us:
            raise RetryLaterError(result.problem, result.wait_us)
        return result.problem

    async def _create_link(self, person: str | None, request_id: str) -> str:
        """Create an answer link to a request for `person`. If `person` is None, return a plain link."""
        code = "" if person is None else f"?code={await self._services.links.create_answer(person, request_id)}"
        return f"{self.address}/requests/{request_id}{code}"

    async def test(self, addresses: Iterable[Address]) -> list[ReachTest]:
        """Send a test message to each address, and return the result for each.

        Raises:
            InvalidOptionError: the channel of an address is not configured.
        """
        results = []
        for recipient in addresses:
            if recipient.channel not in self._senders:
                name = recipient.channel[:40]
                variable = f"OSP_CHANNEL_{name.upper().replace('-', '_')}"
                raise InvalidOptionError("channel", f"{name!r} is not configured here; set {variable}")
            message = compose_test_message(self.address, self._services.clock.now())
            try:
                problem = await self._send(recipient.channel, recipient.to, message)
            except RetryLaterError as error:
                problem = error.problem
            results.append(ReachTest(channel=recipient.channel, to=recipient.to, ok=problem is None, problem=problem))
        return results

    async def _send(self, channel: str, to: str, message: NotificationMessage) -> str | None:
        """Call a channel's blocking sender in a thread, and count the try. Return why sending failed, or None."""
        sender = self._senders[channel]
        try:
            async with asyncio.timeout(_SEND_TIMEOUT_S):
                problem = await run_in_daemon_thread(lambda: sender.send(to, message), f"osprotocol-{channel}")
        except TimeoutError:
            problem = f"no answer within {_SEND_TIMEOUT_S:g} s"
        except RetryLaterError:
            self._count_try(channel, False)
            raise
        self._count_try(channel, problem is None)
        return problem
