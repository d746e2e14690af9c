"""The pages for contributors and the tree agree."""

import re
from pathlib import Path
from typing import get_args

from osprotocol._runtime.stored.markers import Marker

ROOT = Path(__file__).resolve().parents[2]
SRC = ROOT / "src" / "osprotocol"
TEXT = (ROOT / "ARCHITECTURE.md").read_text(encoding="utf-8")
FORMAT = (ROOT / "STORAGE-FORMAT.md").read_text(encoding="utf-8")
GUIDED_PACKAGES = ("celery", "_engine/runs", "_introspection", "_lifecycle", "_postgres")
OTHER_PAGES = (ROOT / "CONTRIBUTING.md", *(SRC / package / "README.md" for package in GUIDED_PACKAGES))
OTHERS = "".join(path.read_text(encoding="utf-8") for path in OTHER_PAGES)


def packages(pattern):
    return {path.parent.relative_to(SRC).as_posix() for path in SRC.glob(pattern) if path.parent.name != "sql"}


def test_the_diagram_has_every_package():
    diagram = TEXT.split("```")[1]
    assert packages("*/__init__.py") - set(re.findall(r"\w+", diagram)) == set()


def test_every_subpackage_is_named():
    assert {name for name in packages("*/*/__init__.py") if f"`{name}/`" not in TEXT} == set()


def test_every_path_that_is_named_exists():
    paths = re.findall(r"`([\w/]+(?:\.py|\.sql|/))`", TEXT + FORMAT + OTHERS)
    assert paths
    assert [path for path in paths if not (SRC / path).exists() and not (ROOT / path).exists()] == []


def test_every_name_is_in_the_file_that_is_named_with_it():
    pairs = re.findall(r"`(\w+)` in `(_[\w/]+\.\w+)`", TEXT + FORMAT + OTHERS)
    assert pairs
    assert [(name, path) for name, path in pairs if name not in (SRC / path).read_text(encoding="utf-8")] == []


def test_every_marker_is_listed():
    assert [kind for kind in get_args(Marker) if f"| `{kind.__name__}` |" not in FORMAT] == []
