"""ARCHITECTURE.md and the tree agree."""

import re
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
SRC = ROOT / "src" / "osprotocol"
TEXT = (ROOT / "ARCHITECTURE.md").read_text(encoding="utf-8")


def packages(pattern):
    return {path.parent.relative_to(SRC).as_posix() for path in SRC.glob(pattern) if path.parent.name != "sql"}


def test_the_diagram_has_every_package():
    diagram = TEXT.split("```")[1]
    assert packages("*/__init__.py") - set(re.findall(r"\w+", diagram)) == set()


def test_every_subpackage_is_named():
    assert {name for name in packages("*/*/__init__.py") if f"`{name}/`" not in TEXT} == set()


def test_every_path_that_is_named_exists():
    paths = re.findall(r"`([\w/]+(?:\.py|\.sql|/))`", TEXT)
    assert paths
    assert [path for path in paths if not (SRC / path).exists() and not (ROOT / path).exists()] == []
