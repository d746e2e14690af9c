"""A released package finds private names that have moved, although its files still spell the old ones."""

import sys
from importlib import import_module

import pytest

from tests.releases.last_scenarios.redirects import Redirects, ReleasedPackage

TODAY = """
BATCH_SIZE = 100

class Registry:
    def _open(self):
        return "today's"

    def connect(self):
        return self._open()

def batch_size():
    return BATCH_SIZE
"""
MOVED = {"shop._old": "shop._new"}
RENAMED = {"_AT_ONCE": "BATCH_SIZE", "_begin": "_open"}


@pytest.fixture
def folder(tmp_path):
    (tmp_path / "release/released").mkdir(parents=True)
    (tmp_path / "release/released/__init__.py").touch()
    return tmp_path / "release/released"


@pytest.fixture
def load(folder, tmp_path, monkeypatch):
    """Returns a function that imports source as a module of the release. Today's code is ``shop._new.services``."""
    (tmp_path / "today/shop/_new").mkdir(parents=True)
    (tmp_path / "today/shop/_new/services.py").write_text(TODAY)
    monkeypatch.syspath_prepend(tmp_path / "today")

    def load(source, imports=MOVED, attributes=RENAMED):
        (folder / "scenario.py").write_text(source)
        finder = ReleasedPackage("released", folder, Redirects(imports, attributes))
        monkeypatch.setattr(sys, "meta_path", [finder, *sys.meta_path])
        return import_module("released.scenario")

    yield load
    for name in [name for name in sys.modules if name.partition(".")[0] in ("shop", "released")]:
        del sys.modules[name]


@pytest.mark.parametrize(
    ("source", "imports"),
    [
        ("from shop._old.services import Registry as found", MOVED),
        ("from shop._old import services\nfound = services.Registry", MOVED),
        ("import shop._old.services as services\nfound = services.Registry", MOVED),
        ("def find():\n    from shop._old.services import Registry\n    return Registry\nfound = find()", MOVED),
        ("from shop import _books\nfound = _books.Registry", {"shop._books": "shop._new.services"}),
        ("from shop._books import Books\nfound = Books", {"shop._books.Books": "shop._new.services.Registry"}),
        (
            "from shop._old.services import Books as found, batch_size",
            MOVED | {"shop._old.services.Books": "shop._new.services.Registry"},
        ),
    ],
    ids=["package", "module of it", "import as", "in a function", "module", "name", "longest entry"],
)
def test_an_old_import_finds_todays_class(load, source, imports):
    assert load(source, imports).found is import_module("shop._new.services").Registry


def test_an_entry_does_not_match_a_longer_word(load):
    with pytest.raises(ModuleNotFoundError, match=r"shop\._older"):
        load("from shop._older import services")


def test_a_renamed_attribute_is_found(load):
    assert load("from shop._old import services\nfound = services._AT_ONCE").found == 100


def test_a_patch_of_a_renamed_constant_reaches_todays_code(load):
    source = """
from unittest import mock
from shop._old import services

with mock.patch.object(services, "_AT_ONCE", 5):
    found = services.batch_size()
"""
    assert load(source).found == 5


def test_a_renamed_method_is_still_overridden(load):
    source = """
from shop._old.services import Registry

class Mine(Registry):
    def _begin(self):
        return "the scenario's"
"""
    assert load(source).Mine().connect() == "the scenario's"


def test_a_text_that_looks_like_a_renamed_attribute_stays(load):
    assert load("found = max('', '_AT_ONCE')").found == "_AT_ONCE"


def test_a_failed_assert_has_its_values_and_the_line_of_the_released_file(load):
    with pytest.raises(AssertionError, match="assert 100 == 5") as failure:
        load("from shop._old.services import BATCH_SIZE, Registry\nassert BATCH_SIZE == 5")
    assert failure.traceback[-1].lineno + 1 == 2


def test_entries_that_no_module_needs_are_found(folder):
    (folder / "scenario.py").write_text("from shop._old import services\nservices._AT_ONCE")
    assert Redirects(MOVED | {"shop._gone": "shop._new"}, RENAMED).unused_in(folder) == ["_begin", "shop._gone"]
