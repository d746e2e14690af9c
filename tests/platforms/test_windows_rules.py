"""What can be checked about Windows without it. The folder `windows` has the tests that need it."""

import re
import signal
from pathlib import Path
from unittest.mock import Mock

import pytest

from osprotocol._foundation.systems import win32, windows
from osprotocol._sqlite import database
from osprotocol.cli import interrupt
from tests.files import ROOT, own_files

SOURCE = ROOT / "src/osprotocol"
ME, COLLEAGUE, DOMAIN_USERS = (f"S-1-5-21-1-2-3-{number}" for number in (1001, 1513, 513))
SYSTEM, ADMINISTRATORS, USERS, AUTHENTICATED = "S-1-5-18", "S-1-5-32-544", "S-1-5-32-545", "S-1-5-11"
FULL, MODIFY, READ, TRAVERSE = 0x1F01FF, 0x1301BF, 0x1200A9, 0x100020
PROFILE = [(SYSTEM, FULL), (ADMINISTRATORS, FULL), (ME, FULL)]
FILE = Path("runs.db")


@pytest.fixture
def secure(monkeypatch):
    def set_security(grants=(), owner=ME, default_owner=ME):
        monkeypatch.setattr(win32, "security_of", lambda path: win32.Security(owner, [*PROFILE, *grants]))
        monkeypatch.setattr(win32, "own_sid", {win32.TOKEN_USER: ME, win32.TOKEN_OWNER: default_owner}.get)
        monkeypatch.setattr(win32, "account_name", str)

    return set_security


@pytest.mark.parametrize(
    ("security", "reason"),
    [
        ({}, None),
        ({"grants": [(USERS, READ), (COLLEAGUE, MODIFY)]}, None),
        ({"owner": ADMINISTRATORS, "default_owner": ADMINISTRATORS}, None),
        ({"owner": ADMINISTRATORS}, f"runs.db belongs to {ADMINISTRATORS}"),
        ({"owner": COLLEAGUE, "default_owner": ADMINISTRATORS}, f"runs.db belongs to {COLLEAGUE}"),
        ({"grants": [(AUTHENTICATED, MODIFY)]}, "all users can write to runs.db"),
        ({"grants": [(DOMAIN_USERS, MODIFY)]}, "all users can write to runs.db"),
    ],
)
def test_only_our_own_file_that_not_all_can_write_is_trusted(secure, security, reason):
    secure(**security)
    assert windows.why_untrusted(FILE) == reason


@pytest.mark.parametrize(
    ("grant", "is_private", "is_open_to_all"),
    [((USERS, TRAVERSE), True, False), ((COLLEAGUE, READ), False, False), ((USERS, READ), False, True)],
)
def test_who_can_read_a_file_can_open_it(secure, grant, is_private, is_open_to_all):
    secure([grant])
    access = windows.access_to(FILE)
    assert (access.is_private, access.is_open_to_all) == (is_private, is_open_to_all)


@pytest.mark.parametrize(
    ("text", "path"), [("///C:/a.db", "C:/a.db"), ("///a.db", "/a.db"), ("//host/share/a.db", "//host/share/a.db")]
)
def test_the_slashes_of_a_url_do_not_name_a_share(text, path):
    assert windows.path_in_url(text) == path


def test_a_device_name_may_have_an_extension():
    names = ["CON", "aux.tar.gz", "com1 .txt", "contract.pdf", "com10.txt", "a.nul"]
    assert list(filter(windows.is_device_name, names)) == names[:3]


@pytest.fixture
def retry_while_busy(monkeypatch):
    monkeypatch.setattr(database, "system", windows)
    monkeypatch.setattr(database, "blocking_sleep", lambda seconds: None)
    return database.retry_while_busy


def test_a_rename_outlasts_a_virus_scanner(retry_while_busy):
    rename = Mock(side_effect=[PermissionError, PermissionError, None])
    retry_while_busy(rename)
    assert rename.call_count == 3


def test_a_rename_that_keeps_failing_raises(retry_while_busy):
    with pytest.raises(PermissionError):
        retry_while_busy(Mock(side_effect=PermissionError))


@pytest.mark.parametrize(("is_supervised", "presses"), [(True, 2), (False, 1)])
def test_the_ctrl_c_behind_a_supervisors_sigterm_is_not_a_second_one(monkeypatch, is_supervised, presses):
    monkeypatch.setattr(interrupt, "is_supervised", lambda: is_supervised)
    interrupts = interrupt.Interrupts()
    interrupts.received, interrupts._exit_immediately = signal.SIGTERM, Mock()
    for _ in range(presses):
        interrupts._on_signal(signal.SIGINT, None)
    assert interrupts._exit_immediately.call_count == 1


def files_with(pattern):
    found = [path for path in own_files(SOURCE, "**/*.py") if re.search(pattern, path.read_text(encoding="utf-8"))]
    return {path.relative_to(SOURCE).as_posix() for path in found}


def test_only_the_platform_and_the_locks_ask_whether_this_is_windows():
    assert files_with(r"is_windows\(|sys\.platform.*win32|os\.name\b") == {
        "_foundation/platform.py",
        "_sqlite/locks.py",
    }


def test_what_runs_on_windows_leaves_posix_to_the_platform():
    posix = (
        r"import (fcntl|grp|pwd|resource|termios)\b|os\.(gete?uid|chown)\(|shlex(\.| import )quote|add_signal_handler\("
    )
    supported = {file for file in files_with(posix) if not file.startswith(("celery/", "_postgres/"))}
    assert supported == {"_foundation/systems/posix.py", "_sqlite/locks.py"}
