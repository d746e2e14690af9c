"""A process that waits for nothing, or serves another queue, costs the server nothing, and misses nothing."""

import json
import threading
from datetime import timedelta

import psycopg
import pytest

from osprotocol import RunStatus, connect, task
from osprotocol._postgres.changes import listener
from osprotocol._postgres.notify_payload import NotifyPayload, parse_payloads
from osprotocol._postgres.reads import reader
from tests.postgres.stores import result_of
from tests.processes.waiting import until

pytestmark = pytest.mark.postgres


@task(name="bystanders.mail")
async def mail(number: int) -> int:
    return number


@task(name="bystanders.report", queue="reports")
async def report() -> None: ...


@pytest.fixture
def quick_to_rest(monkeypatch):
    for module, name in (
        (listener, "_LINGER_S"),
        (listener, "_REST_INTERVAL_S"),
        (listener, "HEARTBEAT_INTERVAL_S"),
        (reader, "_IDLE_S"),
    ):
        monkeypatch.setattr(module, name, 0.02)


def rested(client):
    return until(lambda: client._engine.store._has_rested and client._engine.store.is_resting)


async def test_a_process_that_only_starts_runs_never_listens(url, trips):
    async with connect(f"{url}&application_name=web", worker=False) as web:
        await web.start_many(mail, [1])
    assert not [sql for trip in trips["web"] for sql in trip if "LISTEN" in sql]


@pytest.mark.usefixtures("quick_to_rest")
async def test_after_a_result_a_process_keeps_one_connection(url, server):
    async with connect(url), connect(f"{url}&application_name=kept", worker=False) as web:
        run = await web.start(mail, 1)
        assert (await run.result, run.logs, len((await web.runs()).items)) == (1, [], 1)
        with psycopg.connect(server.url, autocommit=True) as owner:
            count = "SELECT count(*) FROM pg_stat_activity WHERE application_name = 'kept'"
            await until(lambda: owner.execute(count).fetchone() == (1,))


async def test_a_worker_listens_although_its_listener_wakes_later_than_it_would_linger(url, monkeypatch):
    monkeypatch.setattr(listener, "_LINGER_S", 0)  # as if the process stood still for that long
    async with connect(url) as worker:
        await until(lambda: worker._engine.store._listener._is_listening)
        async with connect(url, worker=False) as web:
            assert await (await web.start(mail, 1)).result == 1


@pytest.mark.usefixtures("quick_to_rest")
async def test_a_handle_learns_what_happened_before_its_process_listened(url, monkeypatch):
    async with connect(url) as worker, connect(url, worker=False) as web:
        await rested(web)
        with monkeypatch.context() as deaf:
            deaf.setattr(web._engine.store, "follow", lambda: None)
            run = await web.start(mail, 1)
            await (await worker.get(run.id)).result
        web._engine.store.follow()
        assert await run.result == 1


@pytest.mark.usefixtures("only_when_told")
async def test_a_run_that_ends_before_its_start_returns_needs_no_periodic_check(url, monkeypatch):
    async with connect(url), connect(url, worker=False) as web:
        store, has_heard_end = web._engine.store, threading.Event()
        store.follow(3_600)
        await until(lambda: store.counters.external_commits)
        announce, signal = store._publish_commit, store._wake_blocking_callers

        def hear(runs):
            signal(runs)
            if runs and all(runs_reader.load(key).is_final for key in runs):
                has_heard_end.set()

        runs_reader = store.open_reader(lambda: False)
        monkeypatch.setattr(store, "_wake_blocking_callers", hear)
        monkeypatch.setattr(
            store, "_publish_commit", lambda *args, **more: has_heard_end.wait() and announce(*args, **more)
        )
        assert await (await web.start(mail, 1)).result == 1


@pytest.mark.usefixtures("quick_to_rest")
async def test_a_handle_that_is_only_held_stays_current(url):
    async with connect(url, worker=False) as web:
        await rested(web)
        run = await web.start(mail, 1)
        async with connect(url):
            await until(lambda: run.status is RunStatus.COMPLETED)


@pytest.mark.usefixtures("quick_to_rest")
async def test_a_key_that_was_pruned_and_used_again_unnoticed_leads_to_the_new_run(url):
    keyed = mail.with_options(key="one")
    async with connect(url, worker=False) as web, connect(url, worker=False) as other:
        await (await web.start(keyed, 1)).cancel()
        await rested(web)
        await other.prune(older_than=timedelta(0))
        again = await other.start(keyed, 1)
        assert await (await web.get(again.id)).cancel() == "cancelled"


async def test_a_worker_of_another_queue_does_not_search_for_a_run(url, trips):
    async with connect(f"{url}&application_name=other", queues=["reports"]) as other, connect(url, worker=False) as web:
        store = other._engine.store
        for number in range(30):
            heard = store.counters.external_commits
            await web.start_many(mail, [number])
            await until(lambda heard=heard: other._engine.router._external_commits > heard)
            await other._engine.writer.drain()
        await result_of(web, report)
    searches = [trip for trip in trips["other"] if "osprotocol.locked" in "".join(trip)]
    assert 0 < len(searches) < 10  # a few when it joins, and one for its own run


def test_release_0_2_0_reads_the_same_runs_from_a_notification_with_workflows():
    [text] = NotifyPayload({7: 1, 8: 2}, lane_checksums={123}).texts()
    _ready, _due_at, _has_deleted, _has_workers, runs = json.loads(text)
    assert dict(runs) == {7: 1, 8: 2}


def test_a_notification_of_release_0_2_0_concerns_every_worker():
    assert parse_payloads(["[1,null,false,false,[[7,1]]]"]).concerns(["any"])


def test_the_largest_notification_fits():
    runs, workflows = dict.fromkeys(range(2**62, 2**62 + 999), 99_999_999), set(range(2**32 - 50, 2**32))
    assert max(map(len, NotifyPayload(runs, 999, 2**62, lane_checksums=workflows).texts())) < 8_000
