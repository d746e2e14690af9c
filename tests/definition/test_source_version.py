"""What counts as other code: the workflow's own file, and those that it imports from the same project."""

import importlib.util
import sys
from collections.abc import Iterator
from pathlib import Path

import pytest

from osprotocol._definition.source_version import digest_of_source

_FILES = {
    "osp_types.py": "class Order: ...\n",
    "osp_other.py": "text = 'not imported'\n",
    "osp_flow.py": "from osp_types import Order\n\n\nasync def sell(ctx, order: Order): ...\n",
}


@pytest.fixture
def project(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[Path]:
    """A folder with modules that can be imported."""
    monkeypatch.syspath_prepend(str(tmp_path))
    for name, text in _FILES.items():
        (tmp_path / name).write_text(text, encoding="utf-8")
    yield tmp_path
    _forget()


def _forget() -> None:
    for name in _FILES:
        sys.modules.pop(name.removesuffix(".py"), None)
    importlib.invalidate_caches()


def _digest() -> str:
    """As a new process has it."""
    _forget()
    return digest_of_source(importlib.import_module("osp_flow").sell)


@pytest.mark.parametrize(("file", "is_other"), [("osp_flow.py", True), ("osp_types.py", True), ("osp_other.py", False)])
def test_code_is_other_code_when_a_file_of_it_changes(file: str, is_other: bool, project: Path) -> None:
    """Its own, or one that it imports; files that it does not use do not count."""
    before = _digest()
    (project / file).write_text(f"{_FILES[file]}\nedited = True\n", encoding="utf-8")
    assert (_digest() != before) is is_other


def test_the_same_code_in_another_folder_is_the_same(project: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """Each release may have a folder of its own."""
    before = _digest()
    release = project / "release"
    release.mkdir()
    for name, text in _FILES.items():
        (release / name).write_text(text, encoding="utf-8")
    monkeypatch.syspath_prepend(str(release))
    assert _digest() == before


@pytest.mark.parametrize(
    ("folder", "is_other"),
    [(".venv/lib/site-packages", False), ("lib/dist-packages", False), (".venv/src/types", False), ("libs", True)],
)
def test_only_packages_outside_of_the_environment_count(
    folder: str, is_other: bool, project: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    (project / folder).mkdir(parents=True)
    library = (project / "osp_types.py").rename(project / folder / "osp_types.py")
    monkeypatch.syspath_prepend(str(library.parent))
    monkeypatch.setattr(sys, "prefix", str(project / ".venv"))
    before = _digest()
    library.write_text("class Order:\n    upgraded = True\n", encoding="utf-8")
    assert (_digest() != before) is is_other


def test_the_files_of_an_installed_application_count(project: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    package = project / ".venv/lib/site-packages/osp_flow"
    package.mkdir(parents=True)
    (package / "__init__.py").write_text("from . import prices\nasync def sell(ctx): ...\n", encoding="utf-8")
    monkeypatch.syspath_prepend(str(package.parent))
    monkeypatch.setattr(sys, "prefix", str(project / ".venv"))
    digests = set()
    for text in ("PRICE = 9", "PRICE = 10"):
        (package / "prices.py").write_text(text, encoding="utf-8")
        digests.add(_digest())
        del sys.modules["osp_flow.prices"]
    assert len(digests) == 2
