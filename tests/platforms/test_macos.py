"""What macOS does differently, simulated."""

import os
import resource
import subprocess
import sys
from pathlib import Path
from types import SimpleNamespace
from unittest.mock import Mock

import pytest

from osprotocol._foundation.systems import posix
from osprotocol._sqlite.database import check_filesystem
from osprotocol.errors import UnsupportedFilesystemError
from tests.patience import PATIENCE_S

DISK = "/dev/disk3s1s1 on / (apfs, sealed, local, journaled)\nmap auto_home on /System/Volumes/Data/home (autofs)\n"


@pytest.fixture
def mount(monkeypatch):
    """The program that lists the mounts."""
    program = Mock(return_value=SimpleNamespace(stdout=DISK.encode()))
    monkeypatch.setattr(posix, "sys", SimpleNamespace(platform="darwin"))
    monkeypatch.setattr(subprocess, "run", program)
    posix._bsd_mounts.cache_clear()
    yield program
    posix._bsd_mounts.cache_clear()


@pytest.mark.parametrize("details", ["nfs", "smbfs, nodev, mounted by ann", "macfuse, nodev", "osxfuse"])
def test_a_share_is_rejected(mount, tmp_path, details):
    share = tmp_path / "Work on Zoë (old)"
    share.mkdir()
    mount.return_value.stdout = os.fsencode(f"{DISK}server:/export on {share} ({details})\n")
    with pytest.raises(UnsupportedFilesystemError, match=f"on {details.partition(',')[0]};"):
        check_filesystem(share)


def test_the_mounts_are_listed_once_for_a_disk(mount, tmp_path):
    assert [posix.filesystem_of(folder) for folder in (tmp_path, tmp_path.parent)] == ["apfs", "apfs"]
    assert mount.call_count == 1


def test_a_list_of_mounts_that_hangs_is_a_warning(mount, tmp_path, caplog):
    mount.side_effect = subprocess.TimeoutExpired("/sbin/mount", 5)
    check_filesystem(tmp_path)
    assert "cannot tell whether the database is on a local disk" in caplog.text


def test_the_limit_on_open_files_rises_although_the_system_hides_its_maximum(monkeypatch):
    monkeypatch.setattr(resource, "getrlimit", lambda _: (256, resource.RLIM_INFINITY))
    monkeypatch.setattr(resource, "setrlimit", Mock(side_effect=[ValueError, None]))
    posix.raise_descriptor_limit(65_536)
    resource.setrlimit.assert_called_with(resource.RLIMIT_NOFILE, (10_240, resource.RLIM_INFINITY))


LIMIT = """
import os, resource, osprotocol

@osprotocol.task
def limit():
    print(resource.getrlimit(resource.RLIMIT_NOFILE)[0], flush=True)
    os._exit(0)

if __name__ == "__main__":
    osprotocol.run(limit)
"""


@pytest.mark.slow
@pytest.mark.parametrize(
    ("command", "limit"),
    [
        ("osp run limit.py --detach >&2; osp worker limit.py", 1_000),
        ("osp run limit.py", 1_000),
        ("python limit.py", 256),
    ],
)
def test_only_our_own_workers_raise_their_limit_on_open_files(tmp_path, command, limit):
    (tmp_path / "limit.py").write_text(LIMIT, encoding="utf-8")
    script = f'PATH="$0:$PATH"; ulimit -Sn 256; ulimit -Hn 1000; {command}'
    printed = subprocess.check_output(
        ["bash", "-c", script, Path(sys.executable).parent], cwd=tmp_path, timeout=PATIENCE_S
    )
    assert int(printed) == limit
