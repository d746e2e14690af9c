"""The database file on Windows: its names, its locks, its backups and its upgrades."""

import shutil
import threading
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from unittest import mock

import pytest

from osprotocol import connect
from osprotocol._foundation.systems import win32
from osprotocol._sqlite import database
from osprotocol._sqlite.locks import WindowsLocks
from osprotocol.errors import StoreError, UnsupportedFilesystemError
from tests.patience import PATIENCE_S
from tests.releases import databases, dumps
from tests.releases.catalog import RELEASES, ROOT
from tests.store.stores import open_store


@pytest.mark.parametrize(
    "form", ["{native}", "{slashes}", "sqlite:{native}", "sqlite:///{native}", "sqlite:///{slashes}"]
)
async def test_each_spelling_of_a_path_names_the_same_file(desktop, caplog, form):
    path = desktop.folder / "ann@corp" / "runs.db"
    async with connect(form.format(native=path, slashes=path.as_posix()), worker=False):
        assert path.exists()
    assert caplog.messages == []


async def test_a_closed_client_leaves_no_file_open(tmp_path):
    async with connect(tmp_path / "data" / "runs.db") as client:
        await client.runs()
    assert [file.name for file in (tmp_path / "data").iterdir()] == ["runs.db"]
    shutil.rmtree(tmp_path / "data")


def test_a_network_drive_is_rejected(tmp_path, monkeypatch):
    monkeypatch.setattr(win32, "is_network_drive", lambda root: root == tmp_path.anchor)
    with pytest.raises(UnsupportedFilesystemError, match="not reliable on a network drive"):
        open_store(tmp_path / "runs.db")


def test_locking_keeps_a_last_byte_that_is_ctrl_z(tmp_path):
    (tmp_path / "runs.db").write_bytes(b"data\x1a")
    WindowsLocks(str(tmp_path / "runs.db")).close()
    assert (tmp_path / "runs.db").read_bytes() == b"data\x1a"


@pytest.fixture
def locks(tmp_path):
    """Those of two processes, as far as Windows can tell."""
    with closing(open_store(tmp_path / "runs.db")) as store, closing(WindowsLocks(str(store.path))) as other:
        yield store.locks, other


def test_one_process_writes_at_a_time(locks):
    ours, theirs = locks
    assert ours.begin_writing(0)
    assert theirs.is_anyone_writing()
    assert not theirs.begin_writing(0)
    ours.end_writing()
    assert theirs.begin_writing(0)


def test_a_worker_lives_until_it_is_unregistered(locks):
    ours, theirs = locks
    ours.register(7)
    assert (theirs.is_alive(7), theirs.is_alive(8)) == (True, False)
    ours.unregister(7)
    assert not theirs.is_alive(7)


def test_stores_that_create_one_database_together_all_open_it(tmp_path):
    together = threading.Barrier(3, timeout=PATIENCE_S)

    def create(path):
        together.wait()
        open_store(path).close()

    with ThreadPoolExecutor(together.parties) as pool:
        for number in range(10):
            path = tmp_path / str(number) / ".osp" / "runs.db"
            list(pool.map(create, [path] * together.parties))
            assert database.find_database(path.parents[1]) == path


def test_a_backup_beside_a_worker_has_its_runs(desktop):
    desktop.open("osp", "worker", "flows.py").expect("Ctrl-C")
    run_id = desktop.osp("run", "flows.py:ask", "--detach")
    desktop.osp("backup", desktop.folder / "my copy.db")
    assert run_id in desktop.osp("list", "--db", ".\\my copy.db")


def dump_of(release):
    """The runs of the first release, whose program needs no other package, in the schema of this one."""
    return dumps.path_of(release, "sqlite", started_by=RELEASES[0])


@pytest.mark.parametrize("release", RELEASES)
def test_the_runs_of_a_release_finish_after_the_upgrade(tmp_path, release):
    manifest = databases.manifest_of(dump_of(release))
    finished = databases.finish(ROOT, databases.load_sqlite(dump_of(release), tmp_path / "runs.db"), manifest)
    # They were recorded on Linux. Here, a `Path` argument has other slashes, so its run stops and asks.
    with_a_path = "values: identifiers"
    assert finished["results"][with_a_path]["status"] == "awaiting"
    assert finished["results"] == manifest["results"] | {with_a_path: mock.ANY}
    assert sorted([*finished["effects"], "take"]) == sorted(manifest["effects"]), "all but its last step"
    assert len(list(tmp_path.glob("runs.db.v*.bak"))) == 1


def test_an_interrupted_upgrade_replaces_its_earlier_copy(tmp_path):
    path = tmp_path / "runs.db"
    databases.load_sqlite(dump_of(RELEASES[-1]), path)
    with (
        mock.patch.dict(database.MIGRATIONS, {database.SCHEMA_VERSION: "FAIL"}),
        pytest.raises(StoreError, match="FAIL"),
    ):
        open_store(path)
    open_store(path).close()
    assert len(list(tmp_path.glob("runs.db.*"))) == 1
