"""Real permissions of files. tests/platforms/test_windows_rules.py judges those that Wine cannot store."""

import subprocess
from contextlib import closing

import pytest

from osprotocol._foundation.platform import system
from osprotocol._foundation.systems import win32
from osprotocol._sqlite.database import find_database
from osprotocol.engine import operating_system_user
from osprotocol.errors import UntrustedDatabaseError
from tests.platforms.windows.desktop import IS_WINE
from tests.store.stores import open_store


def open_to_all(path):
    win32.set_permissions(path, "D:P(A;OICI;FA;;;WD)")


@pytest.fixture
def found(desktop):
    open_store(desktop.database).close()
    return desktop.database


def test_our_own_database_is_found_from_below_even_in_an_open_folder(desktop):
    open_to_all(desktop.folder)
    open_store(desktop.database).close()
    assert find_database(desktop.folder / "app") == desktop.database


def test_the_database_of_another_user_in_a_parent_folder_is_not_taken(desktop, found, monkeypatch):
    monkeypatch.setattr(win32, "own_sid", lambda kind: "S-1-5-21-1-2-3-1234")
    with pytest.raises(UntrustedDatabaseError, match=f"belongs to {operating_system_user()}"):
        find_database(desktop.folder / "app")


@pytest.mark.parametrize("opened", [".osp", ".osp/runs.db"])
def test_a_database_that_all_can_write_is_not_taken(desktop, found, opened):
    open_to_all(desktop.folder / opened)
    with pytest.raises(UntrustedDatabaseError, match="all users can write"):
        find_database(desktop.folder)


def test_all_files_are_private_in_an_open_folder(tmp_path):
    open_to_all(tmp_path)
    with closing(open_store(tmp_path / "runs.db")) as store:
        store.backup(tmp_path / "copy.db", 0)
        is_private = {file.name: system.access_to(file).is_private for file in tmp_path.iterdir()}
    assert is_private == dict.fromkeys(("runs.db", "runs.db-wal", "runs.db-shm", "copy.db"), True)


def test_a_server_rejects_a_database_that_all_can_open(desktop, found):
    open_to_all(found)
    assert "run: icacls '" in desktop.run("osp", "serve", "--db", found, "--port", "0", code=2).stderr


@pytest.mark.skipif(IS_WINE, reason="Wine's icacls and PowerShell do nothing")
def test_the_remedy_makes_the_database_private(found):
    open_to_all(found)
    subprocess.run(["powershell", "-NoProfile", "-Command", system.access_to(found).remedy], check=True)
    assert system.access_to(found).is_private


def test_a_variable_does_not_change_who_votes(monkeypatch):
    name = operating_system_user()
    for variable in ("LOGNAME", "USER", "LNAME", "USERNAME"):
        monkeypatch.setenv(variable, "boss")
    assert operating_system_user() == name
