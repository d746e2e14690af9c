"""The threads of the PostgreSQL store survive errors, and log each once."""

import psycopg
import pytest

from osprotocol import connect
from osprotocol._postgres.changes import listener
from osprotocol._postgres.connections import failover
from tests.engine.flows import waits
from tests.faults import Faults
from tests.postgres.harness import new_schema
from tests.postgres.server import Server
from tests.processes.waiting import until

pytestmark = pytest.mark.postgres


async def test_a_worker_hears_others_after_errors_and_foreign_notifications(
    server: Server, faults: Faults, monkeypatch
) -> None:
    monkeypatch.setattr(listener, "_RECONNECT_DELAY_S", 0)
    schema = new_schema()
    url = f"{server.url}?schema={schema}"
    faults.inject(listener.NotificationListener, "_take_notifications", lambda *_: faults.raised < 3)
    async with connect(url) as client:
        await until(lambda: faults.raised == 3)
        with psycopg.connect(server.url, autocommit=True) as other:

            def is_ignored() -> bool:
                other.execute("SELECT pg_notify(%s, 'hello')", (f"osprotocol {schema}",))
                return any("ignoring a notification" in line for line in faults.lines)

            await until(is_ignored)
        run = await client.start(waits)
        async with connect(url, worker=False) as sender:
            await sender.send("word", "hi", key="k")
        assert (await run.result, faults.logged) == ("hi", 1)


async def test_the_watch_for_a_failover_survives_errors(faults: Faults, monkeypatch) -> None:
    monkeypatch.setattr(failover, "_CHECK_EVERY_S", 0.001)
    watch = failover.Failover(faults.fail, lambda _: False, lambda _: None)
    watch._connections = [type("Hanging", (), {"waiting_since": -1e9})()]
    await until(lambda: faults.raised > 2)
    watch.close()
    assert faults.logged == 1
