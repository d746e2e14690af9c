"""Modules and names under `server` and `cli` that have moved still import from where they were."""

import importlib
import subprocess
import sys
from pathlib import Path

import pytest

from osprotocol._compat import moved

pytestmark = pytest.mark.slow

LINES = Path(__file__).with_name("moved_names.txt").read_text(encoding="utf-8").splitlines()
NAMES_BY_MODULE = {module: names for module, *names in map(str.split, LINES)}


@pytest.fixture(autouse=True)
def _not_imported_yet():
    for old in moved.MODULES:
        sys.modules.pop(f"osprotocol.{old}", None)
        package, _, name = f"osprotocol.{old}".rpartition(".")
        vars(importlib.import_module(package)).pop(name, None)


@pytest.mark.filterwarnings("ignore::DeprecationWarning")
@pytest.mark.parametrize("module", NAMES_BY_MODULE)
def test_an_old_module_has_all_its_names(module):
    imported = importlib.import_module(f"osprotocol.{module}")
    assert [name for name in NAMES_BY_MODULE[module] if not hasattr(imported, name)] == []


@pytest.mark.filterwarnings("ignore::DeprecationWarning")
def test_import_star_gives_the_old_names_too():
    for module, names in NAMES_BY_MODULE.items():
        imported = {}
        exec(f"from osprotocol.{module} import *", imported)
        if "__all__" not in vars(sys.modules[f"osprotocol.{module}"]):
            assert [name for name in names if name not in imported and not name.startswith("_")] == [], module


def test_an_old_path_is_the_same_module_and_warns_at_the_import():
    with pytest.warns(DeprecationWarning, match=r"use osprotocol\.server\.auth\.passwords") as caught:
        from osprotocol.server import passwords
    assert passwords is importlib.import_module("osprotocol.server.auth.passwords")
    assert [one.filename for one in caught] == [__file__]


def test_an_old_name_is_todays_object():
    with pytest.warns(DeprecationWarning, match="is deprecated"):
        from osprotocol.server.serving import Serving
    assert Serving is importlib.import_module("osprotocol.server.state").AppState


def test_a_path_that_never_existed_is_the_usual_error():
    with pytest.raises(ModuleNotFoundError, match=r"No module named 'osprotocol\.server\.nothing'"):
        importlib.import_module("osprotocol.server.nothing")


def test_the_table_is_not_loaded_without_need():
    code = "import sys, osprotocol.cli.app, osprotocol.server.app; print('osprotocol._compat.moved' in sys.modules)"
    assert subprocess.check_output([sys.executable, "-c", code], text=True) == "False\n"
