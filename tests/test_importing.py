"""What `import osprotocol` gives, and what it does not load for that."""

import inspect
import subprocess
import sys

import pytest

import osprotocol
from osprotocol import agents, testing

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


PUBLIC = {name: getattr(module, name) for module in (osprotocol, testing, agents) for name in module.__all__}


@pytest.mark.parametrize("name", [name for name, found in PUBLIC.items() if callable(found)])
def test_public_signatures_can_be_read(name):
    """Mocks and web frameworks read them, which evaluates the annotations."""
    found = PUBLIC[name]
    for function in (
        [found] if inspect.isfunction(found) else dict(inspect.getmembers(found, inspect.isfunction)).values()
    ):
        assert isinstance(inspect.signature(function), inspect.Signature)


_AFTER_A_FREEZE = """
import freezegun, osprotocol, sys
with freezegun.freeze_time("2020-01-01"):
    pass
@osprotocol.workflow
async def today(ctx):
    return ctx.now().year > 2020
print(osprotocol.run(today), *sys.modules.keys() & {"django", "fastapi", "pandas", "psycopg", "sqlalchemy"})
"""


@pytest.mark.slow
def test_a_tool_that_resolves_all_lazy_imports_loads_no_extra(tmp_path):
    """freezegun reads every attribute of every module."""
    told = subprocess.run([sys.executable, "-c", _AFTER_A_FREEZE], capture_output=True, text=True, cwd=tmp_path)
    assert told.stdout.split() == ["True"], told.stderr


def test_dir_shows_what_is_public() -> None:
    """Not the modules that it is made of."""
    assert set(dir(osprotocol)) == {*osprotocol.__all__, "errors"}


def test_a_name_that_is_not_there_is_an_error() -> None:
    """The usual one, from which Python finds the name that was meant."""
    with pytest.raises(AttributeError, match="module 'osprotocol' has no attribute 'Flow'"):
        getattr(osprotocol, "Flow")  # noqa: B009
