"""Webhooks on PostgreSQL: events that appear late are told, and several servers share the work."""

import json

import psycopg
import pytest

from osprotocol import connect
from osprotocol._services.background import SendResult
from osprotocol._services.webhooks.outbox import Delivery
from osprotocol._store.consumers import Webhook
from osprotocol.server.outbound.webhooks import WebhookSender
from tests.postgres.harness import new_schema
from tests.postgres.server import Server
from tests.receiving import Receiving
from tests.server.outbound.webhooks import quick, serving
from tests.services.opening import services_of

pytestmark = pytest.mark.postgres


async def test_an_event_that_is_committed_late_is_told(server: Server, monkeypatch: pytest.MonkeyPatch) -> None:
    """Its number is lower than that of others, which wait for it.

    Deliveries of different runs are posted at the same time, so their order shows where they are sent, not on arrival.
    """
    sent: list[str] = []
    post = WebhookSender.send

    async def send(sending: WebhookSender, webhook: Webhook, deliveries: list[Delivery]) -> list[SendResult]:
        sent.extend(json.loads(one.body)["data"]["runId"] for one in deliveries)
        return await post(sending, webhook, deliveries)

    monkeypatch.setattr(WebhookSender, "send", send)
    async with connect(f"{server.url}?schema={new_schema()}") as client, Receiving() as ci, serving(client) as services:
        await services.webhooks.set("ci", ci.url, ["run.started"], private=True, by="ann")
        with psycopg.connect(server.url) as own:
            late = await client.start(quick.with_options(connection=own))
            early = await client.start(quick)
            await early.result
        told = [json.loads((await ci.next()).body)["data"]["runId"] for _ in range(2)]
        assert sent == [late.id, early.id]
        assert sorted(told) == sorted(sent)


async def test_an_event_that_an_open_start_holds_back_counts_as_waiting(server: Server) -> None:
    async with connect(f"{server.url}?schema={new_schema()}", worker=False) as client:
        webhooks = services_of(client).webhooks
        await webhooks.set("ci", "https://ci.example.org", ["run.started"], private=False, by="ann")
        with psycopg.connect(server.url) as own:
            await client.start(quick.with_options(connection=own))
            held_back = await client.start(quick)
            assert (await webhooks.info("ci")).oldest_at == held_back.snapshot.created_at


async def test_two_servers_tell_each_run_in_order(server: Server) -> None:
    """Whichever of them sends."""
    url = f"{server.url}?schema={new_schema()}"
    async with (
        connect(url) as client,
        connect(url, worker=False) as other,
        Receiving() as ci,
        serving(client) as services,
        serving(other),
    ):
        await services.webhooks.set("ci", ci.url, ["run.started", "run.completed"], private=True, by="ann")
        runs = [await client.start(quick) for _ in range(20)]
        numbers_by_run: dict[str, list[int]] = {run.id: [] for run in runs}
        while any(len(numbers) < 2 for numbers in numbers_by_run.values()):
            data = json.loads((await ci.next()).body)["data"]
            numbers = numbers_by_run[data["runId"]]
            if data["number"] not in numbers:
                numbers.append(data["number"])
        assert all(numbers == sorted(numbers) for numbers in numbers_by_run.values())
