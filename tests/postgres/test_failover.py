"""The primary server dies, or hangs, and a standby takes over."""

import asyncio
import signal
from datetime import datetime
from pathlib import Path

import psycopg
import pytest

from osprotocol import Client, Context, connect, workflow
from osprotocol._foundation.clock import SystemClock
from osprotocol._postgres.connections import failover
from osprotocol._postgres.connections.address import parse_address
from osprotocol._postgres.store import PostgresStore
from osprotocol.errors import EngineError, RunNotFoundError
from tests.postgres.failover import url_of
from tests.postgres.server import Server
from tests.postgres.stores import commit, noting, start
from tests.processes.programs import Ledger, pair
from tests.processes.waiting import until, until_it

pytestmark = pytest.mark.postgres


@workflow(name="asked-over-a-failover")
async def asked(ctx: Context) -> str:
    """Wait for a person."""
    return (await ctx.wait_for_approval("Go on?")).outcome


async def _is_asked(client: Client) -> bool:
    return bool((await client.requests()).items)


def newest_session(server: Server) -> datetime | None:
    """When a process of ours last connected to it."""
    with psycopg.connect(server.url) as asking:
        found = "SELECT max(backend_start) FROM pg_stat_activity WHERE application_name ~ '^osprotocol '"
        row = asking.execute(found).fetchone()
    return None if row is None else row[0]


async def test_runs_go_on_without_a_restart(primary: Server, standby: Server, tmp_path: Path) -> None:
    """Nothing that was acknowledged is lost, nobody is told of an error, and no completed step is executed again."""
    ledger = Ledger(tmp_path / "ledger")
    async with connect(url_of(primary, standby)) as client:
        started = [await client.start(pair, str(ledger.path)) for _ in range(20)]
        await asyncio.to_thread(primary.stop, "immediate")  # which is a crash
        starting = asyncio.ensure_future(client.start(pair, str(ledger.path)))
        await asyncio.to_thread(standby.promote)
        started.append(await starting)
        for execution in started:
            assert len(await execution.result) == 2
        assert len([run async for run in client.runs()]) == 21
    effects = ledger.effects()
    assert (len(effects), set(effects.values())) == (42, {1})


@pytest.mark.parametrize("durability", ["full", "normal"])
def test_a_crash_takes_nothing_that_was_told(primary: Server, durability: str) -> None:
    """Workers outlive the server, and go on with what they were told."""
    primary.set("wal_writer_delay", "10s")  # else it brings everything to the disk soon
    store = PostgresStore(parse_address(primary.url), SystemClock(), durability)
    try:
        key = start(store, "run")
        commit(store, noting(key))
        primary.stop("immediate")
        primary.start()
        assert len(store.loop_reader.rows("events_of_run", (key, 0, 100))) == 2
    finally:
        store.close()


async def test_a_start_that_finds_only_standbys_says_so(primary: Server, standby: Server) -> None:
    """The primary that does not answer is named least."""
    await asyncio.to_thread(primary.stop, "immediate")
    with pytest.raises(EngineError, match=r"\(session is read-only\); only standby servers answer"):
        await connect(url_of(standby, primary)).open()


async def test_a_primary_that_hangs_is_left_for_the_one_that_took_its_place(
    primary: Server, standby: Server, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Its machine still acknowledges what is sent, so that the system does not say that nobody is there."""
    monkeypatch.setattr(failover, "_HANGING_AFTER_S", 0.5)
    monkeypatch.setattr(failover, "_CHECK_EVERY_S", 0.1)
    ledger = Ledger(tmp_path / "ledger")
    async with connect(url_of(standby, primary)) as client:
        assert (await client.runs()).items == ()
        primary.signal(signal.SIGSTOP)
        try:
            starting = asyncio.ensure_future(client.start(pair, str(ledger.path)))
            await asyncio.to_thread(standby.promote)
            execution = await starting
            assert len(await execution.result) == 2
        finally:
            primary.signal(signal.SIGCONT)
        # It answers again, and knows nothing of what happened since.
        assert [run.id async for run in client.runs()] == [execution.id]


async def test_a_client_closes_although_no_server_answers(
    primary: Server, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Whoever waits for the server gets an error once the client's grace time is over."""
    monkeypatch.setattr(failover, "_RETRY_WINDOW_S", 1e9)
    async with connect(url_of(primary), grace=0.1) as client:
        await asyncio.to_thread(primary.stop, "immediate")
        starting = asyncio.ensure_future(client.start(pair, str(tmp_path / "ledger")))
        await asyncio.sleep(0)
    with pytest.raises(EngineError):
        await starting


async def test_a_run_that_a_deposed_primary_does_not_know_is_not_taken_for_deleted(
    primary: Server, standby: Server, monkeypatch: pytest.MonkeyPatch
) -> None:
    """A primary that hung takes writes for a moment until it is told that it leads no more."""
    monkeypatch.setattr(failover, "_HANGING_AFTER_S", 0.5)
    monkeypatch.setattr(failover, "_CHECK_EVERY_S", 0.1)
    async with connect(url_of(primary, standby)) as client:
        primary.signal(signal.SIGSTOP)
        starting = asyncio.ensure_future(client.start(asked))
        await asyncio.to_thread(standby.promote)
        execution = await starting
        primary.signal(signal.SIGCONT)
        before = newest_session(primary)
        with psycopg.connect(standby.url, autocommit=True) as owner:
            ours = "SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE application_name ~ '^osprotocol '"
            owner.execute(ours)
        await until(lambda: newest_session(primary) != before)
        await asyncio.sleep(1)
        await asyncio.to_thread(primary.stop, "immediate")
        async with connect(standby.url, worker=False) as other:
            await until_it(lambda: _is_asked(other))
            await (await other.get(execution.id)).approve()
        await until(lambda: execution.status.is_final)


async def test_waiting_for_a_run_that_a_failover_lost_raises(
    primary: Server, standby: Server, monkeypatch: pytest.MonkeyPatch
) -> None:
    """With asynchronous replication, the standby may take over without the newest commits."""
    monkeypatch.setattr(failover, "_REJECT_BEHIND_S", 0.1)
    primary.set("synchronous_standby_names", "")
    async with connect(url_of(primary, standby), worker=False) as client:
        await asyncio.to_thread(standby.stop, "fast")
        execution = await client.start(asked)
        await asyncio.to_thread(primary.stop, "immediate")
        await asyncio.to_thread(standby.start)
        await asyncio.to_thread(standby.promote)
        with pytest.raises(RunNotFoundError):
            await execution.result
