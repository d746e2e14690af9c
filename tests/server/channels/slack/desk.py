"""`Desk`: a server that uses a fake Slack, and looks for news when a test lets it."""

from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from typing import Any

from osprotocol._services.incidents.watch import IncidentWatch
from osprotocol._services.notifications.dispatcher import NotificationDispatcher
from osprotocol.execution import Execution
from osprotocol.protocol.reach import Address
from osprotocol.protocol.request import Request
from osprotocol.server.channels.channels import Channels
from osprotocol.server.channels.slack.interactions import InteractionHandler
from osprotocol.server.channels.slack.message_sync import MessageSync
from osprotocol.server.settings import ServerSettings
from tests.notifying import asking
from tests.server.security.world import BASE, World, world
from tests.services.opening import signed_in, without_jitter
from tests.slacking import Call, FakeSlack, click

ANN, BO, EVE = "U0ANN000", "U0BO0000", "U0EVE000"
TEAM = "C0TEAM00"


class Desk:
    """The approvers ann and bo have confirmed Slack accounts there; eve has one, but is no user.

    Attributes:
        it: the server.
        slack: what it sends to.
    """

    def __init__(self, it: World, slack: FakeSlack) -> None:
        self.it, self.slack = it, slack
        channels: Channels = it.app.state.channels
        channels.address = BASE
        assert channels.message_sync is not None
        self.board: MessageSync = channels.message_sync
        self.clicks = InteractionHandler(self.board, it.app.state.shared, BASE)
        self._notifier = NotificationDispatcher(
            without_jitter(it.services.database), channels.notify, channels.kinds, IncidentWatch(it.services.database)
        )

    async def reach(self, owner: str, *members: str) -> None:
        """Where somebody is notified in Slack."""
        await self.it.services.addresses.set(owner, [Address(channel="slack", to=one) for one in members], by="setup")

    async def confirm(self, name: str, member: str) -> None:
        """A user proves to own a Slack account."""
        assert await self.it.services.slack_accounts.confirm(
            name, member, await self.it.services.slack_accounts.create_code(name, member)
        )

    async def ask(self, *approvers: str, prompt: str = "Pay?", by: str = "cy", **options: Any) -> Execution[str]:
        """A run that waits for an approval."""
        with signed_in(by):
            run = await asking.start({"approvers": list(approvers), **options}, prompt)
        await self.it.client.clock.settle()
        return run

    async def look(self) -> list[Call]:
        """Let the server send and rewrite what is due; gives all messages as they are then."""
        await self._notifier.work()
        await self._notifier.drain()
        await self.board.work()
        return list(self.slack.messages.values())

    async def press(self, message: Call, name: str, member: str) -> None:
        """A person presses a button, and the run does what comes of that."""
        await self.clicks.handle(click(message, name, member))
        await self.it.client.clock.settle()

    async def told(self) -> tuple[str, str]:
        """Whom Slack shows the next private message, and what it says."""
        call = await self.slack.next("chat.postEphemeral")
        return call["user"], call["text"]

    async def request(self, run: Execution[Any]) -> Request:
        """The request of a run."""
        return (await self.it.client.requests(run_id=run.id, open=None)).items[0]


@asynccontextmanager
async def desk() -> AsyncIterator[Desk]:
    """A server with Slack."""
    async with FakeSlack() as slack, world(ServerSettings(channels=(slack.settings,))) as it:
        await it.services.addresses.set_channels(it.app.state.channels.kinds)
        made = Desk(it, slack)
        for name, member in (("ann", ANN), ("bo", BO)):
            await it.services.users.add(name, ["approver"], by="setup")
            await made.reach(name, member)
            await made.confirm(name, member)
        await made.reach("@finance", TEAM)
        yield made
