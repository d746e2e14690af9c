"""What `import osprotocol` gives, and what it does not load for that."""

import subprocess
import sys

import pytest

import osprotocol

_LOADED = """
import sys
before = set(sys.modules)
from osprotocol import Context, Retry, RunOptions, TerminalError, Timeout, connect, step, workflow
print(*set(sys.modules) - before)
"""


@pytest.fixture(scope="module")
def loaded() -> set[str]:
    """The modules that a fresh interpreter loads with what a program with workflows imports."""
    told = subprocess.run([sys.executable, "-c", _LOADED], capture_output=True, text=True, check=True)
    return set(told.stdout.split())


def test_importing_loads_no_other_package(loaded: set[str]) -> None:
    """Pydantic and apsw come when something needs them: they take longer to import than all that is ours."""
    packages = {name.partition(".")[0] for name in loaded}
    standard = {*sys.stdlib_module_names, "_missing_stdlib_info"}  # which is written when Python is built
    assert packages - standard == {"osprotocol"}


def test_importing_leaves_out_what_only_some_programs_need(loaded: set[str]) -> None:
    """Parts of the standard library that are long to import too."""
    assert not loaded & {
        "difflib",
        "email",
        "http",
        "importlib.metadata",
        "logging.config",
        "multiprocessing",
        "sqlite3",
        "uuid",
    }


def test_every_public_name_is_there() -> None:
    """Those as well whose modules are only loaded when somebody asks for them."""
    given: dict[str, object] = {}
    exec("from osprotocol import *", given)
    assert set(osprotocol.__all__) <= set(given)


def test_dir_shows_what_is_public() -> None:
    """Not the modules that it is made of."""
    assert set(dir(osprotocol)) == {*osprotocol.__all__, "errors"}


def test_a_name_that_is_not_there_is_an_error() -> None:
    """The usual one, from which Python finds the name that was meant."""
    with pytest.raises(AttributeError, match="module 'osprotocol' has no attribute 'Flow'"):
        getattr(osprotocol, "Flow")  # noqa: B009
