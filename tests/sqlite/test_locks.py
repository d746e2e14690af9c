"""Locks that hold whatever the process does with the file. To the system each `PosixLocks` is a process of its own."""

import os
import signal
import sqlite3
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

import apsw
import pytest

from osprotocol._sqlite import locks
from osprotocol._sqlite.locks import PosixLocks
from osprotocol._sqlite.sqlite3_guard import install_sqlite3_guard
from osprotocol._sqlite.store import SqliteStore
from osprotocol.errors import EngineError, SecondLibraryError, StoreError
from tests.patience import PATIENCE_S
from tests.store.stores import commit, open_store, starting

pytestmark = pytest.mark.slow

_ROWS = 2_000


@pytest.fixture
def store(tmp_path: Path) -> Iterator[SqliteStore]:
    """An open database."""
    store = open_store(tmp_path / "runs.db")
    yield store
    store.close()


@pytest.fixture
def other(store: SqliteStore) -> Iterator[PosixLocks]:
    """Another process that has it open as well."""
    locks = PosixLocks(str(store.path))
    yield locks
    locks.close()


def read_files(store: SqliteStore) -> None:
    """What `grep -r` does from inside of this process: SQLite's own locks here are gone."""
    for suffix in ("", "-wal", "-shm"):
        Path(f"{store.path}{suffix}").read_bytes()


def elsewhere(store: SqliteStore, *statements: str) -> str:
    """What another process has to say, with whatever SQLite Python came with: older ones are less careful."""
    code = (
        "import sqlite3, sys\nconnection = sqlite3.connect(sys.argv[1], isolation_level=None)\n"
        "for statement in sys.argv[2:]: print(*connection.execute(statement).fetchall())\n"
        "connection.close()"
    )
    command = [sys.executable, "-c", code, str(store.path), *statements]
    return subprocess.run(command, capture_output=True, text=True, check=True, timeout=PATIENCE_S).stdout


# ------------------------------------------------------------------------------------------ reading the files


def test_the_log_stays_when_another_process_ends_after_the_files_were_read_here(store: SqliteStore) -> None:
    """The last one to close a database removes its log; others must not believe to be the last."""
    commit(store, starting("a"))
    read_files(store)
    assert elsewhere(store, "SELECT id FROM runs") == "('a',)\n"
    assert commit(store, starting("b")).operations[0].error is None
    assert elsewhere(store, "SELECT id FROM runs ORDER BY id") == "('a',) ('b',)\n"


def test_the_shared_memory_is_not_begun_anew_after_the_files_were_read_here(store: SqliteStore) -> None:
    """Whoever opens it first empties it, which would end a process that reads it at that moment."""
    read_files(store)
    first = "import fcntl, sys; fcntl.lockf(open(sys.argv[1], 'r+b'), fcntl.LOCK_EX | fcntl.LOCK_NB, 1, 128)"
    asked = subprocess.run([sys.executable, "-c", first, f"{store.path}-shm"], capture_output=True, check=False)
    assert b"BlockingIOError" in asked.stderr


def test_a_question_is_answered_as_of_its_beginning_though_the_files_are_read_meanwhile(store: SqliteStore) -> None:
    """Another process fills the database anew, and its log as well, while the answer is only half read."""
    elsewhere(
        store,
        "CREATE TABLE numbers (key INTEGER PRIMARY KEY, value INTEGER, filler TEXT)",
        f"WITH RECURSIVE n (x) AS (SELECT 1 UNION ALL SELECT x + 1 FROM n WHERE x < {_ROWS}) "
        "INSERT INTO numbers SELECT x, 0, hex(zeroblob(100)) FROM n",
        "PRAGMA wal_checkpoint",
    )
    with store.loop_reader.reading() as reader:
        rows = reader.execute("SELECT value FROM numbers")
        found = [next(rows)]
        read_files(store)
        elsewhere(store, "UPDATE numbers SET value = 1", "PRAGMA wal_checkpoint", "UPDATE numbers SET value = 2")
        found += rows
    assert {value for (value,) in found} == {0}
    assert len(found) == _ROWS


def test_a_closed_database_is_one_file(tmp_path: Path) -> None:
    """The last to close still finds itself alone, so the log does not stay behind."""
    stores = [open_store(tmp_path / "runs.db") for _ in range(2)]
    commit(stores[0], starting("a"))
    for store in stores:
        read_files(store)
        store.close()
    assert [path.name for path in tmp_path.iterdir()] == ["runs.db"]


def test_a_store_that_cannot_be_opened_leaves_nothing_open(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """However often it is tried."""
    open_store(tmp_path / "runs.db").close()
    monkeypatch.setattr("osprotocol._sqlite.store.open_reader", lambda path, vfs: open_nothing())
    before = len(os.listdir("/dev/fd"))
    for _ in range(3):
        with pytest.raises(StoreError):
            open_store(tmp_path / "runs.db")
    assert len(os.listdir("/dev/fd")) == before
    assert [path.name for path in tmp_path.iterdir()] == ["runs.db"]


def open_nothing() -> apsw.Connection:
    raise apsw.IOError("made by a test")


def test_a_connection_of_the_programs_own_keeps_its_locks_when_the_store_closes(tmp_path: Path) -> None:
    """Another process that ends does not take the log from under it."""
    store = open_store(tmp_path / "runs.db")
    own = apsw.Connection(str(tmp_path / "runs.db"))
    assert own.execute("SELECT count(*) FROM runs").get == 0
    store.close()
    elsewhere(store, "SELECT count(*) FROM runs")
    assert (tmp_path / "runs.db-wal").exists()
    own.close()


def test_a_system_without_such_locks_is_refused(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """In words: the database would not be safe there."""
    monkeypatch.setattr(locks, "_F_OFD_SETLK", 9_999)
    with pytest.raises(EngineError, match="needs open file description locks"):
        open_store(tmp_path / "runs.db")


# ------------------------------------------------------------------------------------------ one writer


def test_one_process_writes_at_a_time(store: SqliteStore, other: PosixLocks) -> None:
    """Even if SQLite's own lock was lost in the middle of a commit."""
    assert store.locks.begin_writing(0)
    assert not other.begin_writing(0.01)
    store.locks.end_writing()
    assert other.begin_writing(0)
    assert not store.begin_at_once([])
    other.end_writing()
    assert commit(store, starting("a")).operations[0].error is None


def test_stores_of_one_process_write_in_turn(store: SqliteStore) -> None:
    """They share their locks, and so have to wait for each other otherwise."""
    second = open_store(store.path)
    assert store.locks.begin_writing(0)
    assert not second.begin_at_once([])
    store.locks.end_writing()
    assert commit(second, starting("a")).operations[0].error is None
    second.close()


# ------------------------------------------------------------------------------------------ who lives


def test_a_worker_lives_until_it_is_dismissed(store: SqliteStore, other: PosixLocks) -> None:
    store.locks.register(7)
    read_files(store)
    assert [locks.is_alive(7) for locks in (store.locks, other)] == [True, True]
    store.locks.unregister(7)
    assert [locks.is_alive(7) for locks in (store.locks, other)] == [False, False]


def test_a_worker_lives_on_when_another_one_with_its_number_could_not_be_stored(
    store: SqliteStore, other: PosixLocks
) -> None:
    """What was rolled back frees its number, and the next one of this process gets it before the first one hears."""
    store.liveness.register(7)
    store.liveness.register(7)
    store.liveness.unregister(7)
    assert other.is_alive(7)
    store.liveness.unregister(7)
    assert not other.is_alive(7)


def test_a_forked_child_does_not_keep_a_dead_worker_alive(store: SqliteStore) -> None:
    """It inherits the descriptors, and lets go of them."""
    code = (
        "import os, pathlib, sys, time\n"
        "from tests.store.stores import open_store\n"
        "store = open_store(pathlib.Path(sys.argv[1]))\n"
        "store.locks.register(7)\n"
        "if not os.fork(): print(os.getpid(), flush=True)\n"
        "time.sleep(600)"
    )
    with subprocess.Popen([sys.executable, "-c", code, str(store.path)], stdout=subprocess.PIPE, text=True) as parent:
        assert parent.stdout is not None
        child = int(parent.stdout.readline())
        try:
            assert store.locks.is_alive(7)
            parent.kill()
            parent.wait()
            assert not store.locks.is_alive(7)
        finally:
            os.kill(child, signal.SIGKILL)


# ------------------------------------------------------------------------------------------ a second SQLite


@pytest.mark.parametrize("name", ["runs.db", "file:runs.db?mode=ro", "link to runs.db"])
def test_pythons_sqlite3_is_refused_the_database_of_this_process(
    store: SqliteStore, name: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    """However it is spelled; the error names the file and says what to use."""
    install_sqlite3_guard()
    monkeypatch.chdir(store.path.parent)
    Path("link to runs.db").symlink_to(store.path)
    with pytest.raises(SecondLibraryError, match=r"runs.db.*apsw\.Connection"):
        sqlite3.connect(name, uri=name.startswith("file:"))


def test_pythons_sqlite3_may_open_anything_else(store: SqliteStore, tmp_path: Path) -> None:
    """Also the same database once nobody here works on it."""
    install_sqlite3_guard()
    for name in (":memory:", "", tmp_path / "new.db", os.fsencode(tmp_path / "new.db")):
        sqlite3.connect(name).close()
    store.close()
    sqlite3.connect(store.path).close()


def test_connections_that_outlive_their_stores_do_not_pile_up_descriptors(tmp_path: Path) -> None:
    counts = []
    for number in range(4):
        store = open_store(tmp_path / f"{number}.db")
        own = apsw.Connection(str(tmp_path / f"{number}.db"))
        store.close()
        own.close()
        counts.append(len(os.listdir("/dev/fd")))
    assert counts[-1] <= counts[0]
