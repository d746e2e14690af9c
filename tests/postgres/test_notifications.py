"""Notifications on PostgreSQL: several servers share the work."""

import asyncio

import pytest

from osprotocol import connect
from osprotocol._services.incidents.watch import IncidentWatch
from osprotocol._services.notifications.dispatcher import NotificationDispatcher
from osprotocol._services.notifications.outbox import Digest
from osprotocol.protocol.reach import Address
from tests.notifying import CHANNELS, asking
from tests.patience import PATIENCE_S
from tests.postgres.harness import new_schema
from tests.postgres.server import Server
from tests.services.opening import engine_of, services_of

pytestmark = pytest.mark.postgres


async def test_two_servers_tell_each_person_once(server: Server) -> None:
    """Whichever of them sends."""
    url, sent = f"{server.url}?schema={new_schema()}", asyncio.Queue[Digest]()

    async def tell(news: Digest) -> None:
        sent.put_nowait(news)

    async with connect(url) as client, connect(url, worker=False) as other:
        services = services_of(client)
        await services.addresses.set_channels(CHANNELS)
        for name in ("ann", "bo"):
            await services.users.add(name, ["approver"], by="setup")
            await services.addresses.set(name, [Address(channel="chat")], by="setup")

        def notify(database):
            return NotificationDispatcher(database, tell, CHANNELS, IncidentWatch(database))

        async with notify(services.database), notify(engine_of(other).database):
            run = await client.start(asking, {"approvers": ["ann", "bo"], "required": 2})
            told = [await asyncio.wait_for(sent.get(), PATIENCE_S) for _ in range(2)]
            assert {one.destination.owner for one in told} == {"ann", "bo"}
            await run.approve(by="ann")
            await run.approve(by="bo")
            await run.result
        assert sent.empty()
