"""The committed slice: its number, and the files that have changed since its issue began."""

import subprocess
import tomllib
from dataclasses import dataclass
from pathlib import Path

from tests.files import ROOT

SLICES = 8
"""This many slices in a row are the whole suite."""
FILE = "tests/gate/slice.toml"
_TEMPLATE = """\
# Written by `make next-slice`, once at the start of each issue.
number = {number}
since = "{since}"
"""


class NoHistoryError(Exception):
    """Git lacks a commit, as in a source archive or a shallow clone."""


@dataclass(frozen=True)
class Slice:
    number: int
    """Only ever rises, so that each issue also gets new seeds."""
    since: str
    """The last commit before the issue. CI has no other branch to compare with."""


def current_slice(root: Path = ROOT) -> Slice:
    return Slice(**tomllib.loads((root / FILE).read_text(encoding="utf-8")))


def advance(since: str, root: Path = ROOT) -> Slice:
    """Move on to the next slice, unless the current one already begins at that commit."""
    current = current_slice(root)
    commit = _resolve(since, root)
    if commit != current.since:
        (root / FILE).write_text(_TEMPLATE.format(number=current.number + 1, since=commit), encoding="utf-8")
    return current_slice(root)


def changed_files(root: Path = ROOT) -> frozenset[str]:
    """Return the paths that the current issue has changed or added, whether or not it has committed them."""
    since = _resolve(current_slice(root).since, root)
    changed = _git(root, "diff", "--name-only", "--relative", "-z", since)
    untracked = _git(root, "ls-files", "--others", "--exclude-standard", "-z")
    return frozenset((changed + untracked).split("\0")) - {""}


def _resolve(revision: str, root: Path) -> str:
    try:
        return _git(root, "rev-parse", "--verify", f"{revision}^{{commit}}").strip()
    except (FileNotFoundError, subprocess.CalledProcessError) as error:
        raise NoHistoryError(f"git does not find the commit {revision} here") from error


def _git(root: Path, *arguments: str) -> str:
    return subprocess.run(["git", "-C", root, *arguments], capture_output=True, text=True, check=True).stdout
