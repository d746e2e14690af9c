"""The releases that today's code stays compatible with: what is recorded of each, and its source."""

import atexit
import io
import os
import subprocess
import tarfile
import tempfile
from functools import cache
from pathlib import Path
from unittest import SkipTest

ROOT = Path(__file__).resolve().parents[2]
RECORDED = Path(__file__).with_name("recorded")
RELEASES = tuple((RECORDED / "releases.txt").read_text(encoding="utf-8").split())
"""Git revisions, oldest first. Each has a folder in `RECORDED`."""


def require_recordings() -> None:
    """Skip the calling test, or the test module that is being imported, if the recordings were left out."""
    if not any((RECORDED / release).is_dir() for release in RELEASES):
        raise SkipTest("the source distribution leaves out the recorded releases; a git checkout has them")


def read_recorded(path: Path) -> bytes:
    """Return the content of a recorded file, or skip the test if the recordings were left out."""
    if path.is_relative_to(RECORDED):
        require_recordings()
    return path.read_bytes()


def is_in_history(release: str) -> bool:
    """Whether git has the release: a shallow clone or a source archive does not."""
    try:
        found = subprocess.run(["git", "-C", ROOT, "cat-file", "-e", f"{release}^{{commit}}"], capture_output=True)
    except FileNotFoundError:
        return False
    return found.returncode == 0


def missing_history() -> str | None:
    """Return why the source of the last release cannot be checked out, or None if it can."""
    if is_in_history(RELEASES[-1]):
        return None
    return f"git does not find the commit {RELEASES[-1]} here"


def check_out(release: str, folder: Path, *paths: str) -> Path:
    """Write the files of a release into a folder, all of them or those under `paths`, and return the folder."""
    archive = subprocess.run(["git", "-C", ROOT, "archive", release, *paths], stdout=subprocess.PIPE, check=True).stdout
    with tarfile.open(fileobj=io.BytesIO(archive)) as files:
        files.extractall(folder, filter="data")
    return folder


@cache
def shared_checkout(release: str) -> Path:
    """The files of a release, for all tests of this process: unpacking and compiling take seconds. Do not edit them."""
    folder = tempfile.TemporaryDirectory(prefix="osp-release-")
    atexit.register(folder.cleanup)
    return check_out(release, Path(folder.name))


def environment_of(checkout: Path) -> dict[str, str]:
    """The environment of a process that imports osprotocol from a checkout."""
    inherited = {name: value for name, value in os.environ.items() if not name.startswith("OSP_")}
    return {**inherited, "PYTHONPATH": str(checkout / "src")}
