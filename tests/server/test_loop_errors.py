"""The background loops of a server and its clients: one bad item stops no other, and its error is logged once."""

import asyncio
import json
from datetime import timedelta
from types import SimpleNamespace

import pytest

from osprotocol import connect, testing
from osprotocol._http import watches
from osprotocol._http.engine import HttpEngine
from osprotocol._services.background import BackgroundService
from osprotocol._services.notifications import run_results
from osprotocol._services.notifications.recipients import Recipients
from osprotocol._services.webhooks import dispatcher, payloads
from osprotocol.errors import StoreError
from osprotocol.protocol.reach import Address
from osprotocol.server.channels.slack import message_sync, socket
from osprotocol.server.channels.slack.api import CallError
from osprotocol.server.outbound.webhooks import WebhookSender
from osprotocol.server.settings import ServerSettings
from osprotocol.server.streaming import hub
from tests.faults import Faults
from tests.http.servers import asks, defined, site
from tests.notifying import office
from tests.processes.waiting import until
from tests.receiving import Receiving
from tests.server.channels.slack.desk import desk
from tests.server.outbound.webhooks import quick, serving, told
from tests.services.opening import engine_of


@pytest.mark.parametrize("failing", ["announcing", "posting"])
async def test_a_bad_event_keeps_no_other_from_a_webhook(faults: Faults, tmp_path, failing: str) -> None:
    async with (
        connect(tmp_path / "runs.db", durability="off") as client,
        Receiving() as ci,
        serving(client) as services,
    ):
        await services.webhooks.set("ci", ci.url, ["run.started"], private=True, by="ann")
        if failing == "announcing":
            faults.inject(payloads, "delivery_of", lambda _, header, url: header.run == 1)
        else:
            faults.inject(WebhookSender, "_post", lambda *args: '"told"' in args[-1])
        _, good = await asyncio.gather(told.start("Tokyo"), quick.start())
        assert json.loads((await ci.next()).body)["data"]["runId"] == good.id
        store = engine_of(client).store
        await until(lambda: store.loop_reader.rows("count_deliveries", ("ci",))[0][0] == (failing == "posting"))
        assert faults.logged == 1


async def test_a_failing_database_leaves_out_no_event_of_a_webhook(faults: Faults, tmp_path) -> None:
    async with (
        connect(tmp_path / "runs.db", durability="off") as client,
        Receiving() as ci,
        serving(client) as services,
    ):
        await services.webhooks.set("ci", ci.url, ["run.started"], private=True, by="ann")
        faults.inject(payloads, "delivery_of", error=lambda text: StoreError("runs.db", text))
        first = await quick.start()
        await until(lambda: faults.raised)
        faults.heal()
        second = await quick.start()
        assert {json.loads((await ci.next()).body)["data"]["runId"] for _ in range(2)} == {first.id, second.id}


async def test_background_services_survive_errors(faults: Faults, monkeypatch) -> None:
    monkeypatch.setattr(dispatcher, "_PAUSE_S", 0)
    async with testing.connect(autojump=False) as client, serving(client):
        engine = engine_of(client)
        faults.inject(engine.store.loop_reader, "rows", lambda query, *_: query == "all_webhooks")

        class Failing(BackgroundService):
            work = staticmethod(faults.fail)

        async with Failing(engine.database, "work", min_pause_s=0):
            await until(lambda: engine.database.wake_subscribers() or faults.raised > 6)
        assert faults.logged == 2


@pytest.mark.parametrize("failing", ["owners_to_notify", "_addresses_of", "availability", "_send"])
async def test_what_fails_for_one_approver_keeps_no_notification_from_another(faults: Faults, failing: str) -> None:
    async with office() as it:
        await it.ask("ann")
        await it.ask("bo")
        owner, name = it.notifier if failing == "_send" else Recipients, failing
        faults.inject(owner, name, lambda *args: "'ann'" in repr(args) or '"ann"' in repr(args))
        assert await it.look() == ["bo mail"]
        assert await it.wait(timedelta(minutes=2)) == []
        assert faults.logged == 1


async def test_a_bad_outcome_hides_no_other(faults: Faults) -> None:
    async with office() as it:
        await it.reach("cy", Address(channel="mail", to="cy@example.org", outcomes=True))
        runs = [await it.ask("nobody", by="cy") for _ in range(2)]
        faults.inject(run_results, "_notifications_of", lambda _, recipients, header, now: header.run == 1)
        for run in runs:
            await run.cancel(by="bo")
        await it.client.clock.settle()
        await it.look()
        assert [one.run_id for news in it.sent for one in news.results] == [runs[1].id]
        assert faults.logged == faults.raised > 0


@pytest.mark.slow
@pytest.mark.parametrize("error", [RuntimeError, lambda text: CallError(text, is_final=False)])
async def test_a_slack_message_that_cannot_be_updated_keeps_no_other_outdated(faults: Faults, error) -> None:
    async with desk() as it:
        runs = [await it.ask(name, prompt=f"Pay {name}?") for name in ("ann", "bo")]
        await it.look()
        for run in runs:
            await run.cancel()
        await it.it.client.clock.settle()
        first = (await engine_of(it.it.client).readers.read(message_sync.outdated_messages))[0]
        faults.inject(it.board.slack, "call", lambda _, **fields: fields["ts"] == first.id, error)
        for _ in range(2):
            assert await it.board.work() is not None
        assert await engine_of(it.it.client).readers.read(message_sync.outdated_messages) == [first]
        assert faults.logged == 1


@pytest.mark.slow
async def test_the_connection_to_slack_survives_errors(faults: Faults, monkeypatch) -> None:
    monkeypatch.setattr(socket, "_CHECK_INTERVAL_S", 0)
    async with desk() as it:
        connection = socket.SocketModeListener(it.board.slack, lambda _: faults.fail())
        faults.inject(connection._client, "connect_to_new_endpoint")
        connection._dispatch({})
        keeping = asyncio.create_task(connection.keep_open())
        await until(lambda: faults.raised > 3)
        keeping.cancel()
        await connection.close()
        assert faults.logged == 2


async def test_a_bad_event_delays_no_other_in_live_streams(faults: Faults, monkeypatch) -> None:
    monkeypatch.setattr(hub, "_READ_RETRY_S", 3_600)
    async with testing.connect() as client:
        live = hub.Hub(engine_of(client), ServerSettings())
        await live.subscribe(SimpleNamespace(name="ann"), None)
        faults.inject(hub, "EncodedEvent", lambda event: event.type != "run.completed")
        await (await quick.start()).result
        newest = await live.newest_cursor()
        await until(lambda: live._head_cursor == newest)
        await live.close()
        assert faults.logged == 1


@pytest.mark.slow
async def test_a_client_survives_errors_in_its_stream_and_its_reads(faults: Faults, monkeypatch) -> None:
    monkeypatch.setattr(watches, "_RETRY_DELAY_S", 0.001)
    faults.inject(HttpEngine, "_on_message", lambda *_: not faults.raised)
    async with site() as here, defined(asks) as workflow:
        execution = await here.client.create_run(workflow).start()
        await until(lambda: execution.requests)
        await (await here.backend.get(execution.id)).pause()
        await until(lambda: faults.raised)
        faults.inject(watches, "ReceivedUpdate", lambda *_: faults.raised < 3)
        await (await here.backend.get(execution.id)).cancel()
        assert await execution.wait() == "cancelled"
        assert faults.logged == 2
