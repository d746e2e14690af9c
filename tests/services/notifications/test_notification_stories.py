"""Notifications at random: servers die between any two commits, channels fail, and people answer meanwhile."""

import os
import random
from collections import Counter
from collections.abc import Awaitable, Callable
from contextlib import suppress
from datetime import timedelta
from typing import Any

import pytest

from osprotocol._services.notifications.dispatcher import NotificationDispatcher
from osprotocol._services.notifications.outbox import MIN_GAP_US, Digest
from osprotocol.errors import OSProtocolError
from osprotocol.protocol.reach import Address
from osprotocol.protocol.request import Request
from tests.notifying import Office, office

pytestmark = pytest.mark.slow

PEOPLE = ("ann", "bo", "cy")
DELAYS_MS = {"ann": 0, "bo": 300_000, "cy": 0}
STORIES = int(os.environ.get("STORIES", "6"))
MINUTE = timedelta(minutes=1)


class Died(Exception):
    """A server ended here."""


class Story:
    """Two servers and three people.

    Attributes:
        told: how often a person was told of a request, if the message arrived.
        deaths: of servers.
    """

    def __init__(self, it: Office, seed: int) -> None:
        self.it, self.chance = it, random.Random(seed)
        self.told = Counter[tuple[str, str]]()
        self.deaths, self.is_calm = 0, False
        self.last_at: dict[str, int] = {}
        self.servers = [self.new_server() for _ in range(2)]

    def new_server(self) -> NotificationDispatcher:
        """One that may die before and after each commit and message."""
        made = self.it.new_notifier()
        made._database.commit = self.mortal(made._database.commit)  # type: ignore[method-assign,assignment]
        made._send = self.mortal(self.tell)
        return made

    def mortal(self, do: Callable[..., Awaitable[Any]]) -> Callable[..., Awaitable[Any]]:
        async def done(*given: Any) -> Any:
            self.may_die()
            result = await do(*given)
            self.may_die()
            return result

        return done

    def may_die(self) -> None:
        if not self.is_calm and self.chance.random() < 0.04:
            self.deaths += 1
            raise Died

    async def tell(self, news: Digest) -> str | None:
        """What a channel does; everything in the message has to be true at this instant."""
        owner, now = news.destination.owner, self.it.client.clock.now()
        for request, *_ in news.requests:
            found = await self.it.engine.find_request(request.id)
            assert found.status == "open"
            assert owner in found.approvers
            assert owner not in [one.by for one in found.responses]
            assert now - request.opened_at >= DELAYS_MS[owner] * 1_000
        if news.destination.channel in self.it.broken:
            return "it is down"
        if owner in self.last_at and not self.deaths:
            assert now - self.last_at[owner] >= MIN_GAP_US
        self.last_at[owner] = now
        self.told.update((owner, question.request.id) for question in news.requests)
        return None

    async def look(self, number: int) -> None:
        """Let a server look; if it dies, another one takes its place."""
        server, deaths = self.servers[number], self.deaths
        with suppress(Died):
            await server.work()
        await server.drain()
        if self.deaths > deaths:
            self.servers[number] = self.new_server()

    async def answer(self) -> None:
        """Somebody votes, if they may."""
        found: list[Request] = [request async for request in self.it.client.requests()]
        if found:
            with suppress(OSProtocolError):  # it may not be for them
                await self.chance.choice(found).approve(by=self.chance.choice(PEOPLE))
            await self.it.client.clock.settle()

    async def step(self) -> None:
        """Something happens."""
        turn = self.chance.random()
        if turn < 0.25:
            asked = self.chance.sample(PEOPLE, self.chance.randint(1, 3))
            await self.it.ask(*asked, required=self.chance.randint(1, len(asked)))
        elif turn < 0.4:
            await self.answer()
        elif turn < 0.65:
            await self.it.client.clock.advance(self.chance.choice((1, 30, 61, 400)))
        elif turn < 0.7:
            self.it.broken ^= {"mail"}
        else:
            await self.look(self.chance.randrange(2))


@pytest.mark.parametrize("seed", range(STORIES))
async def test_whoever_can_answer_is_told_in_the_end(seed: int, caplog: pytest.LogCaptureFixture) -> None:
    """Once, unless a server died; and never of what is over."""
    async with office() as it:
        for name, after_ms in DELAYS_MS.items():
            await it.reach(name, Address(channel="mail", to=f"{name}@example.org", after_ms=after_ms))
        story = Story(it, seed)
        for _ in range(60):
            await story.step()
        story.is_calm = True
        it.broken.clear()
        for _ in range(200):
            await it.client.clock.advance(MINUTE)
            await story.look(0)
        wrong = [one for one in caplog.records if one.exc_info and not isinstance(one.exc_info[1], Died)]
        assert not wrong, wrong[0].exc_info
        async for request in it.client.requests():
            waiting = set(request.approvers) - {one.by for one in request.responses}
            assert not {name for name in waiting if not story.told[name, request.id]}
        assert story.deaths or set(story.told.values()) <= {1}
