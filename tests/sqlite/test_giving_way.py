"""A worker that keeps up with a stream of starts leaves the write lock to them for a moment."""

from contextlib import closing

import pytest

from osprotocol import connect, task
from osprotocol._sqlite.locks import PosixLocks
from osprotocol._sqlite.store import SqliteStore
from osprotocol._store.writer import Writer
from tests.processes.waiting import until
from tests.store.stores import open_store


@task(name="giving-way")
async def echo(number: int) -> int:
    return number


def test_a_lock_is_contended_only_while_another_process_writes(tmp_path):
    with closing(open_store(tmp_path / "runs.db")) as store, closing(PosixLocks(str(store.path))) as other:
        assert other.begin_writing(0)
        assert not store.locks.begin_writing(0)
        assert (store.is_contended, other.is_contended) == (True, False)


@pytest.mark.parametrize(
    ("is_contended", "runs", "concurrency", "pauses"),
    [(True, 3, 10, 1), (False, 3, 10, 0), (True, 1, 10, 0), (True, 3, 2, 0)],
    ids=["a stream", "no contention", "a single run", "a backlog"],
)
async def test_when_a_worker_gives_way(tmp_path, monkeypatch, is_contended, runs, concurrency, pauses):
    calls, give_way = [], Writer.back_off
    monkeypatch.setattr(SqliteStore, "is_contended", is_contended)
    monkeypatch.setattr(Writer, "back_off", lambda writer: calls.append(give_way(writer)))
    async with connect(tmp_path / "runs.db", worker=False) as web:
        run_ids = await web.start_many(echo, range(runs))
        async with connect(tmp_path / "runs.db", concurrency=concurrency):
            assert [await (await web.get(run_id)).result for run_id in run_ids] == [*range(runs)]
    assert len(calls) == pauses


async def test_only_a_start_or_a_decision_is_committed_meanwhile(tmp_path):
    async with connect(tmp_path / "runs.db", worker=False) as client:
        writer, committed = client._engine.writer, []
        await writer.drain()
        writer.is_backing_off = True
        writer.execute_nowait(committed.append)
        await until(lambda: not writer._is_flush_scheduled)
        before_start = len(committed)
        await client.start(echo, 1)
        writer._end_backoff()
    assert (before_start, len(committed)) == (0, 1)
