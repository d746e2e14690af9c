"""No pause, delay or backoff of notifications outlasts a deadline."""

from datetime import timedelta
from functools import partial

import pytest

from osprotocol import Context, Timeout, workflow
from osprotocol._services.background import RetryLaterError
from osprotocol._services.notifications.outbox import claim
from osprotocol.protocol.reach import Address
from tests.notifying import asking, office

ANN, MAIL = {"approvers": ["ann"]}, ["ann mail"]
WALL = Timeout(ms=20_000, clock="wall")


@workflow(name="notified-parent")
async def parent(ctx: Context) -> str:
    return await ctx.run(asking, ANN)


STARTS = {
    "expiry": lambda: asking.start(ANN | {"timeout": 20}),
    "escalation": lambda: asking.start(ANN | {"escalate": 20, "escalate_to": ["bo"]}),
    "timeout": lambda: asking.with_options(timeout=WALL).start(ANN),
    "parent's timeout": lambda: parent.with_options(timeout=WALL).start(),
}


async def after(it, seconds):
    await it.client.clock.advance(timedelta(seconds=seconds))
    return await it.look()


@pytest.mark.parametrize("deadline", STARTS)
async def test_a_pause_takes_a_tenth_of_the_time_and_a_delay_half(client, deadline):
    async with office(client) as it:
        phone = Address(channel="phone", to="ann", after_ms=600_000)
        await it.reach("ann", Address(channel="mail", to="ann@example.org"), phone)
        await it.ask("ann")
        await it.look()
        await STARTS[deadline]()
        await client.clock.settle()
        assert [await after(it, seconds) for seconds in (0, 2, 8)] == [[], MAIL, ["ann phone"]]


async def test_a_backoff_ends_before_a_deadline(client):
    async with office(client) as it:
        it.broken.add("mail")
        await it.ask("ann", timeout=45)
        assert [await after(it, seconds) for seconds in (0, 5, 1, 3)] == [MAIL, MAIL, [], MAIL]


async def test_a_deadline_does_not_shorten_the_wait_that_a_service_asks_for():
    async def busy(digest):
        it.sent.append(digest)
        raise RetryLaterError("busy", 30_000_000)

    async with office() as it:
        it.tell = busy
        it.notifier = it.new_notifier()
        await it.ask("ann", timeout=45)
        assert [await after(it, seconds) for seconds in (0, 29, 1)] == [MAIL, [], MAIL]


async def test_a_deadline_does_not_break_the_claim_of_another_server(client):
    async with office(client) as it:
        await it.ask("ann")
        await it.look()
        await it.ask("ann", timeout=20)
        await it.look()
        await client.clock.advance(timedelta(seconds=2))
        assert await it.engine.database.commit(partial(claim, address=it.sent[0].destination.id))
        assert await after(it, 10) == []


async def test_a_summary_lists_the_earliest_deadline_first():
    async with office() as it:
        for timeout in (None, 900, 60):
            await it.ask("ann", prompt=str(timeout), timeout=timeout)
        await it.look()
        assert [one.request.prompt for one in it.sent[0].requests] == ["60", "900", "None"]
