"""How a process learns of the commits of others."""

import asyncio
import os
import select
import sys
import tempfile
from collections.abc import AsyncIterator, Iterator
from contextlib import asynccontextmanager, closing
from pathlib import Path
from unittest.mock import Mock

import apsw
import pytest

from osprotocol import connect, task
from osprotocol._engine.engine import EmbeddedEngine
from osprotocol._sqlite.filewatch import watch_file
from osprotocol._sqlite.locks import PosixLocks
from osprotocol._store import change_feed
from tests.processes.waiting import terminal, until
from tests.services.opening import engine_of
from tests.store.stores import NOBODY, commit, open_store, starting

_NEVER_S = 1e6
_WRITER = """
import os, pathlib, sys
from osprotocol._sqlite.locks import PosixLocks
from tests.store.stores import NOBODY, commit, open_store, starting
{}
commit(open_store(pathlib.Path(sys.argv[1])), starting("a"))
print(flush=True), sys.stdin.read()
"""


@task(name="wakeups.echo")
async def echo(number: int) -> int:
    return number


@pytest.fixture
def path() -> Iterator[Path]:
    """In a folder that other users can reach."""
    with tempfile.TemporaryDirectory() as folder:
        yield Path(folder, "runs.db")


@asynccontextmanager
async def following(path: Path) -> AsyncIterator[EmbeddedEngine]:
    """An engine without heartbeats, whose commits would notice everything."""
    async with terminal(path) as client:
        engine = engine_of(client)
        engine.router.subscribe(asyncio.Event())
        yield engine


async def notices_a_writer(engine: EmbeddedEngine, path: Path, preparation: str) -> None:
    pipe, code = asyncio.subprocess.PIPE, _WRITER.format(preparation)
    writer = await asyncio.create_subprocess_exec(sys.executable, "-c", code, path, stdin=pipe, stdout=pipe)
    try:
        await writer.stdout.readline()
        assert engine.store.loop_reader.load(1) is not None
        await until(lambda: engine.store.ids.run == 1)
    finally:
        writer.stdin.close()
        await writer.communicate()


async def test_a_result_needs_no_poll_after_many_starts_that_nobody_awaited(path, monkeypatch) -> None:
    monkeypatch.setattr(change_feed, "_POLL_S", _NEVER_S)
    async with terminal(path):
        with closing(open_store(path)):
            for number in range(20):
                run = await echo.start(number)
        async with connect(path, durability="off"):
            assert await run.result == 19


@pytest.mark.slow
@pytest.mark.skipif(os.geteuid() != 0, reason="only root can become another user")
async def test_a_process_that_does_not_own_the_files_signals_too(path, monkeypatch) -> None:
    monkeypatch.setattr(change_feed, "_POLL_S", _NEVER_S)
    async with following(path) as engine:
        for one in (path.parent, *path.parent.iterdir()):
            os.chown(one, 0, NOBODY)
            one.chmod(0o770)
        await notices_a_writer(engine, path, "os.setgid(NOBODY); os.setuid(NOBODY)")


@pytest.mark.slow
@pytest.mark.parametrize("instead", ["None", "os._exit(0)"], ids=["older release", "death"])
async def test_a_commit_without_a_signal_is_noticed(path, instead) -> None:
    async with following(path) as engine:
        await until(lambda: engine.router.feed._is_asleep)
        await notices_a_writer(engine, path, f"PosixLocks.signal_commit = lambda _: {instead}")


async def test_a_signal_that_fails_leaves_the_commit_to_the_poll(path, monkeypatch) -> None:
    monkeypatch.setattr("osprotocol._sqlite.locks._touch", Mock(side_effect=PermissionError))
    async with following(path) as engine:
        await until(lambda: engine.router.feed._is_asleep)
        with closing(open_store(path)) as other:
            assert commit(other, starting("a")).operations[0].error is None
            await until(lambda: engine.store.ids.run == 1)


async def test_commits_are_noticed_without_a_watch(path, monkeypatch) -> None:
    monkeypatch.setattr("osprotocol._sqlite.backend.watch_file", lambda _: None)
    async with following(path) as engine:
        engine.store.poll = poll = Mock(wraps=engine.store.poll)
        await until(lambda: poll.call_count > 3)
        with closing(open_store(path)) as other:
            commit(other, starting("a"))
            await until(lambda: engine.store.ids.run == 1)


@pytest.mark.parametrize("is_ours", [True, False])
async def test_the_poll_lasts_as_long_as_somebody_writes(path, is_ours) -> None:
    """After a slow sync, a commit becomes visible without another write."""
    async with following(path) as engine:
        engine.store.poll = poll = Mock(wraps=engine.store.poll)
        with closing(PosixLocks(str(path))) as locks, closing(apsw.Connection(str(path))) as program:
            assert locks.begin_writing(0) if is_ours else program.execute("BEGIN IMMEDIATE")
            await until(lambda: poll.call_count > 8)
        await until(lambda: engine.router.feed._is_asleep)


async def test_a_bystander_does_not_read_after_every_commit(path, monkeypatch) -> None:
    """Also if it defines a callback, for which it loads every run that changes."""
    monkeypatch.setattr("osprotocol._engine.worker.callbacks.Callbacks.may_call", True)
    monkeypatch.setattr(change_feed, "_POLL_S", _NEVER_S)
    async with following(path) as engine, terminal(path):
        for number in range(50):
            await echo.start(number)
        assert 0 < engine.store.counters.external_commits <= change_feed._MAX_IRRELEVANT_SIGNALS


def test_a_process_that_is_alone_sends_no_signal(path) -> None:
    with closing(open_store(path)) as store, closing(watch_file(Path(f"{path}-wal"))) as watch:
        commit(store, starting("a"))
        assert not select.select([watch], [], [], 0)[0]
