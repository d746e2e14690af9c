"""A blocking start on SQLite goes straight to the writer's thread."""

import asyncio
import threading
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing

import apsw
import pytest

import osprotocol
from osprotocol import blocking, connect
from osprotocol._blocking import background, forks
from osprotocol._blocking.call import BlockingCall
from osprotocol._store.change_feed import ChangeFeed
from osprotocol.errors import BlockingCallError, IdempotencyConflictError, StoreError
from tests.blocking.flows import doubled
from tests.blocking.interrupts import lost_interrupts
from tests.patience import PATIENCE_S
from tests.processes.waiting import until


@pytest.fixture
def engine(tmp_path, monkeypatch):
    monkeypatch.setenv("OSP_URL", str(tmp_path / "runs.db"))
    blocking().runs()
    (shared,) = background.background()._shared_by_target.values()
    yield shared.engine
    background.close_clients()


def ids():
    return [run.id for run in blocking().runs()]


def before_next(monkeypatch, owner, method, act):
    original = getattr(owner, method)

    def once(*args):
        monkeypatch.setattr(owner, method, original)
        act()
        return original(*args)

    monkeypatch.setattr(owner, method, once)


async def finish(run_id):
    async with connect() as worker:
        await (await worker.get(run_id)).wait()


def test_a_start_does_not_wait_for_the_loop(engine, monkeypatch):
    with monkeypatch.context() as patch:
        patch.delattr(BlockingCall, "wait")
        run = blocking().start(doubled, 2)
    asyncio.run(finish(run.id))
    assert run.result() == 4


def test_a_key_is_used_once(engine):
    keyed = doubled.with_options(key="one")
    assert osprotocol.start(keyed, 1) == osprotocol.start(keyed, 1)
    with pytest.raises(IdempotencyConflictError):
        osprotocol.start(keyed, 2)


def test_a_handle_gets_the_changes_that_another_start_has_read_first(engine, monkeypatch):
    deliver = ChangeFeed._deliver
    watched = blocking().start(doubled, 2)
    assert watched.status == "pending"
    with monkeypatch.context() as patch:
        patch.setattr(ChangeFeed, "_deliver", lambda feed: feed is not engine.router.feed and deliver(feed))
        asyncio.run(finish(watched.id))
        osprotocol.start(doubled, 3)
    assert watched.result(PATIENCE_S) == 4


def test_no_changes_pile_up_while_nothing_watches(engine):
    osprotocol.start(doubled, 1)
    assert engine.store.poll() == {}


def test_an_unused_handle_has_the_result_of_a_run_that_was_deleted_since(engine, monkeypatch):
    monkeypatch.setattr("osprotocol._blocking.new_handles._BATCH_DELAY_S", 3_600)
    run = blocking().start(doubled, 2)
    asyncio.run(finish(run.id))
    blocking().delete(run.id)
    assert run.result() == 4


def test_a_handle_that_is_kept_follows_its_run_without_any_call(engine):
    run = blocking().start(doubled, 2)
    asyncio.run(until(lambda: run._held))
    assert list(engine.router.listeners) == [run._started_run._state.key]


def test_a_dropped_handle_does_not_make_the_store_listen(engine, monkeypatch):
    monkeypatch.setattr("osprotocol._blocking.new_handles._BATCH_DELAY_S", 3_600)
    run = blocking().start(doubled, 2)
    assert run.status == "pending"
    route, followed = run._route, []
    monkeypatch.setattr(engine.store, "follow", lambda: followed.append(True))
    del run

    async def decide(client):
        engine.router.feed._wake_store()

    route.call(decide)
    assert followed == []


def test_a_start_that_closing_overtakes_connects_again(engine, monkeypatch):
    before_next(monkeypatch, engine.writer.thread, "call_and_wait", background.close_clients)
    assert [osprotocol.start(doubled, 1)] == ids()


def test_closing_waits_for_a_start_that_has_begun(engine, monkeypatch):
    is_closing, closer = threading.Event(), threading.Thread(target=background.close_clients)
    before_next(monkeypatch, engine.writer.thread, "close", is_closing.set)
    before_next(monkeypatch, engine.store, "commit_alone", lambda: (closer.start(), is_closing.wait(PATIENCE_S)))
    started = osprotocol.start(doubled, 1)
    closer.join()
    assert [started] == ids()


def test_a_fork_would_wait_for_the_commit(engine, monkeypatch):
    blocks = []
    before_next(monkeypatch, engine.store, "commit", lambda: blocks.extend(forks._thread_by_block.values()))
    osprotocol.start(doubled, 1)
    assert blocks == [engine.writer.thread.call_and_wait(threading.get_ident)]


def test_a_deleted_file_is_made_again(engine, tmp_path):
    osprotocol.start(doubled, 1)
    for file in tmp_path.glob("runs.db*"):
        file.unlink()
    assert [osprotocol.start(doubled, 2)] == ids()


def test_a_locked_file_fails_only_that_start(engine):
    engine.store._write_connection.set_busy_timeout(1)
    with closing(apsw.Connection(str(engine.store.path))) as other:
        other.execute("BEGIN IMMEDIATE")
        with pytest.raises(StoreError, match="locked"):
            osprotocol.start(doubled, 1)
    assert [osprotocol.start(doubled, 2)] == ids()


def test_the_starts_that_arrive_meanwhile_share_commits(engine, monkeypatch):
    queued, put = threading.Semaphore(0), engine.writer.put
    monkeypatch.setattr(engine.writer, "put", lambda operation: (put(operation), queued.release()))

    def start_others():
        for number in range(8):
            pool.submit(osprotocol.start, doubled, number)
            assert queued.acquire(timeout=PATIENCE_S)

    before = engine.store.counters.commits
    before_next(monkeypatch, engine.store, "commit", start_others)
    monkeypatch.setattr("osprotocol._store.writer._MAX_BLOCKING_S", 0)  # or the disk's speed decides a batch's size
    with ThreadPoolExecutor(8) as pool:
        osprotocol.start(doubled, 1)
    assert len(ids()) == 9
    assert engine.store.counters.commits - before <= 3


def test_a_signal_handler_may_start_a_run_during_a_start(engine, monkeypatch):
    before_next(monkeypatch, engine.writer.thread, "call_and_wait", lambda: osprotocol.start(doubled, 2))
    osprotocol.start(doubled, 1)
    assert len(ids()) == 2


def test_a_finalizer_that_starts_a_run_inside_the_commit_is_rejected(engine, monkeypatch):
    before_next(monkeypatch, engine.store, "commit", lambda: osprotocol.start(doubled, 2))
    with pytest.raises(BlockingCallError, match="thread that commits"):
        osprotocol.start(doubled, 1)


@pytest.mark.slow
def test_no_interrupt_is_lost_or_sends_later_starts_through_the_loop(engine, monkeypatch):
    monkeypatch.delattr(BlockingCall, "wait")
    assert lost_interrupts(lambda: osprotocol.start(doubled, 1), KeyboardInterrupt) == {}
