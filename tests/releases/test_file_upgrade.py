"""The upgrade of a file can be undone, and the copies of a Restate ledger have a way over."""

import contextlib
import os
import shutil
import stat
from types import SimpleNamespace

import apsw
import pytest

from osprotocol import connect
from osprotocol._sqlite.database import SCHEMA_VERSION
from osprotocol._sqlite.replay_check import check_replays
from osprotocol.errors import EngineError, InvalidOptionError, StorageFullError
from tests.releases import databases, dumps
from tests.releases.catalog import RELEASES, ROOT, is_in_history, shared_checkout

REPLICA = """
CREATE TABLE replica (
  key INTEGER PRIMARY KEY CHECK (key = 1), source TEXT NOT NULL, version INTEGER NOT NULL, chain TEXT NOT NULL
) STRICT;
INSERT INTO replica VALUES (1, 'restate:shop', 42, 'abc')
"""


def dump_of(release):
    return dumps.path_of(release, "sqlite")


@pytest.fixture
def file(tmp_path):
    databases.load_sqlite(dump_of("376b92e"), tmp_path / "runs.db")
    return tmp_path / "runs.db"


@pytest.fixture
def full_disk(monkeypatch):
    monkeypatch.setattr(shutil, "disk_usage", lambda path: SimpleNamespace(total=10**9, used=10**9, free=4_096))


def query(path, sql):
    with contextlib.closing(apsw.Connection(str(path))) as connection:
        return connection.execute(sql).get


def copies_of(file):
    return sorted(one.name for one in file.parent.glob("*.bak*"))


async def open_and_close(file):
    async with connect(file, worker=False):
        pass


async def test_the_copy_has_all_that_the_file_had(file):
    with contextlib.closing(apsw.Connection(str(file))) as writer:
        writer.execute("INSERT INTO settings VALUES ('only', 'in the write-ahead log')")
        before = databases.dump_sqlite(str(file))
        await open_and_close(file)
    assert databases.dump_sqlite(f"{file}.v2.bak") == before


async def test_the_copy_has_the_permissions_of_the_file(file):
    await open_and_close(file)
    assert stat.S_IMODE(file.with_name("runs.db.v2.bak").stat().st_mode) == 0o600


async def test_one_line_says_how_to_go_back_and_when_to_delete_the_copy(file, caplog):
    await open_and_close(file)
    await open_and_close(file)
    [line] = "\n".join(caplog.messages).splitlines()
    assert all(words in line for words in (f"{file}.v2.bak", "To go back", "delete it once"))


async def test_another_copy_is_not_overwritten(file):
    file.with_name("runs.db.v2.bak").write_text("mine")
    await open_and_close(file)
    assert (copies_of(file), file.with_name("runs.db.v2.bak").read_text()) == (
        ["runs.db.v2.2.bak", "runs.db.v2.bak"],
        "mine",
    )


async def test_the_rest_of_an_interrupted_copy_is_replaced(file):
    file.with_name("runs.db.bak.part").write_text("half")
    await open_and_close(file)
    assert copies_of(file) == ["runs.db.v2.bak"]


async def test_a_new_file_gets_no_copy(tmp_path):
    await open_and_close(tmp_path / "runs.db")
    assert copies_of(tmp_path / "runs.db") == []


async def test_a_check_leaves_the_file_alone(file, caplog):
    assert [one async for one in check_replays(file, "no-such-workflow")] == []
    assert (query(file, "PRAGMA user_version"), copies_of(file), caplog.messages) == (2, [], [])


async def test_without_room_for_the_copy_the_file_is_not_upgraded(file, full_disk):
    with pytest.raises(StorageFullError, match="OSP_UPGRADE_WITHOUT_COPY=1"):
        await open_and_close(file)
    assert (query(file, "PRAGMA user_version"), copies_of(file)) == (2, [])


async def test_a_file_can_be_upgraded_without_a_copy(file, full_disk, monkeypatch):
    monkeypatch.setenv("OSP_UPGRADE_WITHOUT_COPY", "1")
    await open_and_close(file)
    assert (query(file, "PRAGMA user_version"), copies_of(file)) == (SCHEMA_VERSION, [])


async def test_a_file_is_not_upgraded_under_a_running_worker(tmp_path):
    async with connect(tmp_path / "runs.db"):
        query(tmp_path / "runs.db", f"PRAGMA user_version = {SCHEMA_VERSION - 1}")
        with pytest.raises(EngineError, match=rf"stop that process first.*:{os.getpid()}"):
            await open_and_close(tmp_path / "runs.db")


def is_upgraded(release):
    return f"PRAGMA user_version = {SCHEMA_VERSION};" not in dumps.read(dump_of(release))


@pytest.mark.slow
@pytest.mark.parametrize("release", [*filter(is_upgraded, RELEASES)])
async def test_the_old_release_finishes_its_runs_in_the_copy(release, tmp_path):
    if not is_in_history(release):
        pytest.skip(f"this checkout lacks {release}")
    file, manifest = tmp_path / "runs.db", databases.manifest_of(dump_of(release))
    await open_and_close(databases.load_sqlite(dump_of(release), file))
    [copy] = copies_of(file)
    for suffix in ("-wal", "-shm"):
        file.with_name(f"runs.db{suffix}").unlink(missing_ok=True)
    file.with_name(copy).rename(file)
    assert databases.finish(shared_checkout(release), str(file), manifest)["results"] == manifest["results"]


@pytest.mark.parametrize("address", ["restate:http://127.0.0.1:8080/shop", "RESTATE:https://localhost", "restate:shop"])
def test_a_restate_url_names_the_way_over(address):
    with pytest.raises(InvalidOptionError, match=r"old-data\.md#leave-restate"):
        connect(address)


async def test_opening_a_restate_copy_warns_that_only_one_may_be_used(file, caplog):
    query(file, REPLICA)
    await open_and_close(file)
    assert "restate:shop, at version 42. Use only one copy" in caplog.text


@pytest.mark.postgres
def test_the_runs_of_a_restate_copy_finish_after_a_move(file, server):
    from tests.postgres.harness import new_schema

    query(file, REPLICA)
    target, manifest = f"{server.url}?schema={new_schema()}", databases.manifest_of(dump_of("376b92e"))
    databases.osp(ROOT, "move", str(file), target)
    assert databases.finish(ROOT, target, manifest)["results"] == manifest["results"]
