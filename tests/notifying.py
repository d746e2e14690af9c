"""`Office`: a notifier that a test lets look, and what it would have sent."""

import asyncio
from collections.abc import AsyncIterator, Sequence
from contextlib import asynccontextmanager
from datetime import timedelta
from typing import Any

from osprotocol import Context, testing, workflow
from osprotocol._services.incidents.watch import IncidentWatch
from osprotocol._services.notifications.dispatcher import NotificationDispatcher
from osprotocol._services.notifications.outbox import Digest
from osprotocol._services.notifications.recipients import PUSH, ChannelKind
from osprotocol.execution import Execution
from osprotocol.protocol.reach import Address
from osprotocol.testing.client import VirtualClient
from tests.services.opening import engine_of, services_of, signed_in, without_jitter

CHANNELS: dict[str, ChannelKind] = {"mail": "mail", "phone": "address", "chat": "fixed"}


@workflow(name="notified", title="{prompt}")
async def asking(ctx: Context, options: dict[str, Any], prompt: str = "Pay?") -> str:
    approval = await ctx.wait_for_approval(prompt, **options)
    return approval.outcome


class Office:
    """Users with addresses, and one server that notifies them.

    Attributes:
        sent: what was sent, oldest first.
        broken: channels that fail.
        others: further servers, which look at the same time.
    """

    def __init__(self, client: VirtualClient) -> None:
        self.client, self.engine = client, engine_of(client)
        self.services = services_of(client)
        self.sent: list[Digest] = []
        self.broken = set[str]()
        self.notifier = self.new_notifier()
        self.others: list[NotificationDispatcher] = []

    def new_notifier(self, *, strict: bool = True) -> NotificationDispatcher:
        """One more server, or this one after a crash."""
        return NotificationDispatcher(
            without_jitter(self.engine.database),
            self.tell,
            (*CHANNELS, PUSH),
            IncidentWatch(self.engine.database),
            strict=strict,
        )

    async def tell(self, news: Digest) -> str | None:
        """What a channel does."""
        self.sent.append(news)
        return "it is down" if news.destination.channel in self.broken else None

    async def add(self, name: str, *groups: str, mail: bool = True, roles: Sequence[str] = ("approver",)) -> None:
        """An approver with an e-mail address."""
        await self.services.users.add(name, roles, groups=groups, by="setup")
        if mail:
            await self.reach(name, Address(channel="mail", to=f"{name}@example.org"))

    async def reach(self, owner: str, *addresses: Address) -> None:
        """Where somebody is notified from now on."""
        await self.services.addresses.set(owner, addresses, by="setup")

    async def ask(self, *approvers: str, by: str | None = None, prompt: str = "Pay?", **options: Any) -> Execution[str]:
        """A run that waits for an approval; `by` started it."""
        given = {"approvers": list(approvers) or None, **options}
        if by is None:
            run = await asking.start(given, prompt)
        else:
            with signed_in(by):
                run = await asking.start(given, prompt)
        await self.client.clock.settle()
        return run

    async def beat(self) -> None:
        """Write the worker's heartbeat. That follows real time, so after a jump the worker seems to be blocked."""
        if self.engine.store.owned.worker_key is not None:
            self.engine._membership._send_heartbeat()
            await self.engine.writer.drain()

    async def look(self) -> list[str]:
        """Let the server look until it has nothing to do; gives who was told, where, since the last time."""
        before = len(self.sent)
        await self.beat()
        while True:
            known = len(self.sent)
            await asyncio.gather(*(one.work() for one in (self.notifier, *self.others)))
            await asyncio.gather(*(one.drain() for one in (self.notifier, *self.others)))
            if len(self.sent) == known:
                return sorted(f"{one.destination.owner} {one.destination.channel}" for one in self.sent[before:])

    async def wait(self, length: timedelta) -> list[str]:
        """Let time pass, with a look each minute; gives who was told."""
        told = list[str]()
        for _ in range(int(length / timedelta(minutes=1))):
            await self.client.clock.advance(timedelta(minutes=1))
            told += await self.look()
        return told


@asynccontextmanager
async def office(given: VirtualClient | None = None, **settings: Any) -> AsyncIterator[Office]:
    """An office in which ann, bo and cy get mail."""
    async with given or testing.connect(autojump=False, **settings) as client:
        made = Office(client)
        await made.services.addresses.set_channels(CHANNELS)
        for name in ("ann", "bo", "cy"):
            await made.add(name)
        yield made
