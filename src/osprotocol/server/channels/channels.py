"""`Channels`: all ways in which a server notifies people."""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Iterable
from typing import TYPE_CHECKING, Final

from osprotocol._extras import has_extra
from osprotocol._services.accounts.slack import SLACK
from osprotocol._services.notifications.outbox import LISTED, News
from osprotocol._services.notifications.recipients import PUSH, Kind
from osprotocol._store.callback_urls import SECRET
from osprotocol.errors import InvalidOptionError
from osprotocol.protocol.reach import Address, ReachTest
from osprotocol.server.channels.apprise import Service
from osprotocol.server.channels.mail import Mail
from osprotocol.server.channels.messages import Letter, trial_letter, write_letter
from osprotocol.server.channels.slack.api import Slack
from osprotocol.server.channels.slack.message_sync import Board
from osprotocol.server.channels.threads import in_thread
from osprotocol.server.settings import ChannelSettings, SlackSettings

if TYPE_CHECKING:
    from osprotocol._services.services import Services

_PATIENCE_S: Final = 45.0
"""Less than an address is claimed for."""


class Channels:
    """Sends what people are told.

    Args:
        settings: of each channel.
        services: of the server.
        count: called after each try, with the channel's name and whether it succeeded.

    Attributes:
        address: of the server, for links.
        kinds: what people enter for each channel.
        names: of the channels, with the one to people's devices, where nobody enters anything.
        board: the messages in Slack that show requests; None without Slack.

    Raises:
        MissingExtraError, InvalidOptionError: a channel cannot work.
    """

    def __init__(
        self,
        settings: Iterable[ChannelSettings | SlackSettings],
        services: Services,
        count: Callable[[str, bool], None] = lambda channel, ok: None,
    ) -> None:
        self._services, self._count = services, count
        self.address = ""
        self.kinds: dict[str, Kind] = {}
        self.board: Board | None = None
        self._senders: dict[str, Mail | Service | Slack] = {}
        for one in settings:
            self.kinds[one.name] = one.kind
            if isinstance(one, SlackSettings):
                slack = self._senders[one.name] = Slack(one, services.clock.now)
                self.board = Board(slack, services, self._link)
            else:
                self._senders[one.name] = Mail(one) if one.kind == "mail" else Service(one)
        self.names = (*self.kinds, PUSH) if has_extra("push") else tuple(self.kinds)

    async def tell(self, news: News) -> str | None:
        """Send some news; gives why they did not arrive, or None."""
        is_question = len(news.questions) == 1 and not news.outcomes
        if is_question and self.board is not None and news.destination.channel == SLACK:
            problem = await self.board.post(news)
            self._count(SLACK, problem is None)
            return problem
        # Of several, a device and Slack show what they are, and lead to the inbox.
        asked = news.questions[:LISTED] if is_question or news.destination.channel not in (PUSH, SLACK) else ()
        # What a channel without addresses sends, others read too.
        person = None if self.kinds.get(news.destination.channel) == "fixed" else news.person
        links = [await self._link(person, one.request.id) for one in asked]
        letter = write_letter(news, self.address, links)
        if news.destination.channel == PUSH:
            return await self._push(news.destination.owner, news.destination.to, letter)
        return await self._send(news.destination.channel, news.destination.to, letter)

    async def _push(self, owner: str, id: str, letter: Letter) -> str | None:
        """Show the subject on a device, which is forgotten if its browser wants no more."""
        from osprotocol.server.outbound.push import push

        device = next((one for one in await self._services.devices.of_user(owner) if one.id == id), None)
        if device is None:
            return None
        secret, now = await self._services.settings.get(SECRET) or "", self._services.clock.now()
        answer = await push(device, letter.subject, letter.link, secret=secret, address=self.address, now=now)
        if answer.is_gone:
            await self._services.devices.remove(owner, id)
        self._count(PUSH, answer.problem is None)
        return None if answer.is_gone else answer.problem

    async def _link(self, person: str | None, request_id: str) -> str:
        """Where a person answers a request without signing in; without `person`, one signs in."""
        code = "" if person is None else f"?code={await self._services.links.create_answer(person, request_id)}"
        return f"{self.address}/requests/{request_id}{code}"

    async def test(self, addresses: Iterable[Address]) -> list[ReachTest]:
        """Send a message that tells of nothing."""
        results = []
        for one in addresses:
            if one.channel not in self._senders:
                name = one.channel[:40]
                variable = f"OSP_CHANNEL_{name.upper().replace('-', '_')}"
                raise InvalidOptionError("channel", f"{name!r} is not configured here; set {variable}")
            letter = trial_letter(self.address, self._services.clock.now())
            problem = await self._send(one.channel, one.to, letter)
            results.append(ReachTest(channel=one.channel, to=one.to, ok=problem is None, problem=problem))
        return results

    async def _send(self, channel: str, to: str, letter: Letter) -> str | None:
        sender = self._senders[channel]
        try:
            async with asyncio.timeout(_PATIENCE_S):
                problem = await in_thread(lambda: sender.send(to, letter), f"osprotocol-{channel}")
        except TimeoutError:
            problem = f"no answer within {_PATIENCE_S:g} s"
        self._count(channel, problem is None)
        return problem
