"""Each interface but Python has the person who starts a run, so `four_eyes` works there without `by`."""

import pytest

from osprotocol import Context, workflow
from osprotocol._services.webhooks.receivers import Receiver
from tests.conformance.scenarios.http import HttpHarness
from tests.server.agents.calls import TASKS, agents, call
from tests.server.console.reading import send
from tests.server.console.visits import opened
from tests.server.routes.senders import SECRET, github
from tests.server.security.world import world

pytestmark = pytest.mark.slow


@workflow(name="named-pay")
async def pay(ctx: Context, order: dict | None = None) -> None:
    """Pay."""
    (await ctx.wait_for_approval("Pay?", four_eyes=True)).require()


async def starters(client):
    await client.clock.settle()
    [request] = (await client.requests()).items
    return request.started_by


async def test_plain_http_has_the_user_of_its_token():
    async with world() as made:
        await made.start("operator", pay.name, {})
        assert await starters(made.client) == ("operator",)


async def test_the_console_has_the_user_of_its_session():
    async with world() as made:
        path = f"/workflows/{pay.name}/start"
        await send(*await opened(made, "operator", path), path, "start")
        assert await starters(made.client) == ("operator",)


async def test_an_mcp_client_has_the_user_of_its_token():
    async with agents() as made:
        await call(made, "clerk", pay.name, TASKS)
        assert await starters(made.client) == ("clerk",)


async def test_a_webhook_needs_no_name():
    async with world() as made, made.http() as http:
        await made.services.receivers.set(Receiver("hub", "github", SECRET, None, pay.name), by="root")
        await http.post("/webhooks/hub", content=b"{}", headers=github(b"{}", 0))
        assert await starters(made.client) == (made.client.person,)


@pytest.mark.parametrize(("flow", "status"), [(pay, "failed"), (pay.with_options(by="cy"), "awaiting")])
async def test_a_batch_from_python_through_a_server_needs_a_name(flow, status):
    async with HttpHarness() as h:
        [run_id] = await h.client.start_many(flow, [{}])
        assert await h.status(await h.client.get(run_id)) == status
