"""Each test is in exactly one set, which its marks decide. Each set has a make target."""

import re
from collections.abc import Collection
from pathlib import Path

from tests.files import ROOT

SETS = ("windows", "agents", "long", "postgres", "counts", "image", "provider", "slow", "medium", "quick")
"""A test is in the first of these that it has as a mark. Without any, it is quick."""

MARK_BY_FOLDER = {
    ROOT / "tests/agents": "agents",
    ROOT / "tests/browser": "slow",
    ROOT / "tests/deploy": "slow",
    ROOT / "tests/examples": "slow",
    ROOT / "tests/lab": "slow",
    ROOT / "tests/typing": "slow",
    ROOT / "tests/platforms/windows": "windows",
    ROOT / "tests/postgres": "postgres",
}

STRIDE = 7
"""A sample has every seventh. It is a prime, so that the sample of a product of short lists varies in each of them."""

ALWAYS_QUICK = frozenset(
    ROOT / "tests" / name
    for name in ("docs/test_architecture.py", "docs/test_pages.py", "test_complexity.py", "test_importing.py")
)
"""Cheap checks of the whole repository, which any change may break. They are not sampled."""

_MARKED_IN_THE_FILE = ("agents", "counts", "image", "provider")
"""Sets whose mark no fixture or shared list of parameters adds."""


def set_of(marks: Collection[str]) -> str:
    return next((name for name in SETS if name in marks), "quick")


def may_have_tests_of(wanted: str, path: Path) -> bool:
    """Whether a folder or module is worth importing for a set: each worker needs seconds to import them all."""
    marks = {mark for folder, mark in MARK_BY_FOLDER.items() if path.is_relative_to(folder)}
    if path.match("test_*.py"):
        text = path.read_text(encoding="utf-8")
        if wanted in _MARKED_IN_THE_FILE:
            return wanted in marks or f"mark.{wanted}" in text
        marks.update(re.findall(r"^pytestmark = pytest\.mark\.(\w+)$", text, re.MULTILINE))
    return SETS.index(wanted) <= SETS.index(set_of(marks))
