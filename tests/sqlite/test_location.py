"""Whose database it is, and who else can get at it."""

import os
import pwd
import stat
import subprocess
import sys
import tempfile
from collections.abc import Iterator
from pathlib import Path

import pytest

from osprotocol._foundation.platform import system
from osprotocol._sqlite.database import check_filesystem, find_database
from osprotocol.engine import operating_system_user
from osprotocol.errors import StoreError, UnsupportedFilesystemError, UntrustedDatabaseError
from tests.patience import PATIENCE_S
from tests.store.stores import NOBODY, as_ordinary_user, commit, open_store, starting

as_root = pytest.mark.skipif(os.geteuid() != 0, reason="only root can give files away")


@pytest.fixture
def found(tmp_path: Path) -> Path:
    """A database that is found from its project's folder."""
    path = tmp_path / ".osp" / "runs.db"
    open_store(path).close()
    return path


# ------------------------------------------------------------------------------------------ who may write it


@as_root
@pytest.mark.parametrize("given_away", [".osp", ".osp/runs.db"])
def test_somebody_elses_database_is_not_taken(tmp_path: Path, found: Path, given_away: str) -> None:
    """Runs that another user planted would execute as us; the error names who and how to insist."""
    os.chown(tmp_path / given_away, NOBODY, NOBODY)
    with pytest.raises(UntrustedDatabaseError, match=f"{given_away} belongs to nobody.*--db {found}"):
        find_database(tmp_path)


@pytest.mark.parametrize("opened", [".osp", ".osp/runs.db"])
def test_a_database_that_everybody_may_write_is_not_taken(tmp_path: Path, found: Path, opened: str) -> None:
    (tmp_path / opened).chmod(0o777)
    with pytest.raises(UntrustedDatabaseError, match=f"all users can write to {tmp_path / opened}"):
        find_database(tmp_path)


def test_a_first_start_in_an_untrusted_folder_works_and_warns_once(
    tmp_path: Path, caplog: pytest.LogCaptureFixture
) -> None:
    """A job on an emptyDir of Kubernetes may never start a second time."""
    path = tmp_path / ".osp" / "runs.db"
    path.parent.mkdir()
    path.parent.chmod(0o777)
    assert [find_database(tmp_path), find_database(tmp_path)] == [path, path]
    [warning] = caplog.messages
    assert warning.startswith(f"all users can write to {path.parent}")
    assert warning.endswith(f"set OSP_URL={path}")


def test_a_first_start_in_a_private_folder_does_not_warn(tmp_path: Path, caplog: pytest.LogCaptureFixture) -> None:
    (tmp_path / ".osp").mkdir(mode=0o700)
    find_database(tmp_path)
    assert caplog.messages == []


@as_root
def test_root_takes_the_database_of_who_became_root(
    tmp_path: Path, found: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """With sudo, that person decides what root does in any case; nobody else's database is taken."""
    for place in (found.parent, found):
        os.chown(place, NOBODY, NOBODY)
    monkeypatch.setenv("SUDO_UID", str(NOBODY))
    assert find_database(tmp_path) == found
    monkeypatch.setenv("SUDO_UID", str(NOBODY - 1))
    with pytest.raises(UntrustedDatabaseError):
        find_database(tmp_path)


@as_root
@pytest.mark.slow
def test_a_database_that_is_named_is_taken_whoever_it_belongs_to(tmp_path: Path, found: Path) -> None:
    """On the command line too, where without a name it is refused."""
    os.chown(found, NOBODY, NOBODY)
    listed = _osp("list", folder=tmp_path)
    assert listed.returncode != 0
    assert "belongs to nobody" in listed.stderr
    assert "Traceback" not in listed.stderr
    assert _osp("--db", str(found), "list", folder=tmp_path).returncode == 0


def _osp(*arguments: str, folder: Path) -> subprocess.CompletedProcess[str]:
    command = [sys.executable, "-c", "import sys; from osprotocol.cli import main; sys.exit(main())", *arguments]
    return subprocess.run(command, cwd=folder, capture_output=True, text=True, check=False, timeout=PATIENCE_S)


@as_root
@pytest.mark.slow
def test_what_root_does_on_a_services_database_leaves_it_to_the_service() -> None:
    """Every file beside it is the service's, also those that a killed process leaves behind."""
    with tempfile.TemporaryDirectory() as name:
        os.chown(name, NOBODY, NOBODY)
        path = Path(name) / "runs.db"
        assert as_ordinary_user(path) == "opened\n"
        store = open_store(path)
        commit(store, starting("a"))
        store.locks.register(1)
        assert {file.name: file.stat().st_uid for file in path.parent.iterdir()} == dict.fromkeys(
            ("runs.db", "runs.db-wal", "runs.db-shm"), NOBODY
        )
        assert as_ordinary_user(path) == "opened\n"
        store.close()


def test_the_person_of_a_terminal_is_the_user_that_the_process_runs_as(monkeypatch: pytest.MonkeyPatch) -> None:
    """Not whoever a variable names: a vote is counted by person."""
    for name in ("LOGNAME", "USER", "LNAME", "USERNAME"):
        monkeypatch.setenv(name, "boss")
    assert operating_system_user() == pwd.getpwuid(os.getuid()).pw_name


# ------------------------------------------------------------------------------------------ what is made


@pytest.fixture
def open_umask() -> Iterator[None]:
    """New files and folders are for everybody unless their maker says otherwise."""
    before = os.umask(0)
    yield
    os.umask(before)


@pytest.mark.usefixtures("open_umask")
def test_every_folder_that_is_made_for_a_database_is_private(tmp_path: Path) -> None:
    """Whatever the umask; a folder that was there keeps its mode."""
    there = tmp_path / "there"
    there.mkdir(mode=0o755)
    path = there / "new" / "below" / ".osp" / "runs.db"
    open_store(path).close()
    modes = {stat.S_IMODE(folder.stat().st_mode) for folder in (path.parent, *path.parents[1:3])}
    assert (modes, stat.S_IMODE(there.stat().st_mode)) == ({0o700}, 0o755)


# ------------------------------------------------------------------------------------------ names and mounts


def test_a_folder_is_no_database(tmp_path: Path) -> None:
    with pytest.raises(StoreError, match="is a folder; name the file in it"):
        open_store(tmp_path)


def test_a_file_with_two_names_is_refused(tmp_path: Path) -> None:
    """Through each of them SQLite would keep a log of its own."""
    path, copy = tmp_path / "runs.db", tmp_path / "copy.db"
    open_store(path).close()
    os.link(path, copy)
    for name in (path, copy):
        with pytest.raises(StoreError, match=r"2 hard links.*copy the file"):
            open_store(name)
    copy.unlink()
    open_store(path).close()


@pytest.mark.parametrize(("kind", "is_taken"), [("fuse", False), ("fuse.sshfs", False), ("fuseblk", True)])
def test_of_programs_file_systems_only_local_disks_are_taken(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, kind: str, is_taken: bool
) -> None:
    """NTFS and exFAT disks are ``fuseblk``; what calls itself just ``fuse`` may be anything."""
    monkeypatch.setattr(system, "filesystem_of", lambda path: kind)
    if is_taken:
        check_filesystem(tmp_path)
    else:
        with pytest.raises(UnsupportedFilesystemError, match=kind):
            check_filesystem(tmp_path)
