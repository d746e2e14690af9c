"""A target without workflows of its own stands for those that its import registers."""

import subprocess
import sys
from pathlib import Path

import pytest

from osprotocol.cli.exits import CommandError
from osprotocol.cli.target import load_selection, load_workflows
from tests.cli.conftest import Osp
from tests.patience import PATIENCE_S

TASK = "from osprotocol import task\n@task\ndef {0}() -> str: return '{0} done'\n"
DYNAMIC = "import importlib\nimportlib.import_module('store.mail')"
STATEMENTS = [
    "from . import mail",
    "from store import mail as renamed",
    "import store.mail",
    "from .mail import task",
    "from . import indirect",
    "from store import *",
    "try:\n    from . import mail\nexcept ImportError:\n    pass",
]


@pytest.fixture(autouse=True)
def package(folder: Path) -> None:
    (folder / "store").mkdir()
    write(__init__="__all__ = ['mail']", mail=TASK.format("send"), billing=TASK.format("bill"))
    write(indirect="from . import mail, entry")


def write(**text_by_module: str) -> None:
    for module, text in text_by_module.items():
        Path("store", f"{module}.py").write_text(text)


def names_of(*targets: str) -> list[str]:
    return [defined.name for defined in load_workflows(targets)]


@pytest.mark.parametrize("target", ["store.entry", "store/entry.py"])
@pytest.mark.parametrize("statement", [*STATEMENTS[:4], DYNAMIC])
def test_an_entry_module_stands_for_what_it_imports_each_time(target: str, statement: str) -> None:
    write(entry=statement)
    assert names_of(target) == names_of(target) == ["send"]


@pytest.mark.parametrize("statement", STATEMENTS)
def test_an_earlier_import_neither_hides_nor_adds_a_workflow(statement: str) -> None:
    write(entry=statement)
    load_workflows(["store.mail", "store.billing"])
    assert names_of("store.entry") == ["send"]


@pytest.mark.parametrize("target", ["store", "store/__init__.py"])
def test_a_package_can_be_the_entry_module(target: str) -> None:
    write(__init__="from . import billing, mail")
    assert names_of(target) == ["bill", "send"]


@pytest.mark.parametrize(
    "text",
    [
        "",
        "import json, osprotocol, store",
        "def later():\n    from . import mail",
        "from typing import TYPE_CHECKING\nif TYPE_CHECKING:\n    from . import mail",
    ],
)
def test_a_module_that_imports_no_workflow_is_rejected_even_after_another_target(text: str) -> None:
    write(entry=text)
    with pytest.raises(CommandError, match=r"store\.entry has no workflow"):
        load_workflows(["store.mail", "store.entry"])


@pytest.mark.parametrize(("text", "name"), [(TASK.format("own"), "own"), ("from .billing import bill\n", "bill")])
def test_a_module_with_a_workflow_stands_only_for_that(text: str, name: str) -> None:
    write(entry=f"{text}from . import mail")
    assert names_of("store.entry") == [name]


def test_a_worker_selects_an_entry_module_beside_a_name() -> None:
    write(entry="from . import mail")
    assert load_selection(["flow.py:greet", "store.entry"]) == {"greet", "send"}


def test_run_takes_the_only_workflow_of_an_entry_module(osp: Osp) -> None:
    write(entry="from . import mail")
    assert osp("run", "store.entry", "-q").out == "send done\n"


def test_run_lists_the_workflows_of_an_entry_module_that_has_several(osp: Osp) -> None:
    write(entry="from . import billing, mail")
    assert "has the workflows bill, send; choose one with store.entry:WORKFLOW" in osp("run", "store.entry").err


def test_check_replays_the_runs_of_an_entry_module(osp: Osp, waiting: str) -> None:
    write(entry="import flow")
    assert "publish: 1 of 1 runs would continue" in osp("check", "store.entry").out


@pytest.mark.slow
def test_django_may_have_imported_the_modules_already() -> None:
    write(tasks="from . import billing, mail", entry="from . import mail")
    write(settings="INSTALLED_APPS = ['osprotocol.django', 'store']")
    command = [sys.executable, "-m", "django", "osp", "workflows", "store.entry", "--settings", "store.settings"]
    listed = subprocess.check_output(command, text=True, timeout=PATIENCE_S)
    assert [line.split()[0] for line in listed.splitlines()] == ["send"]
