"""Collected tests as plain data."""

import inspect
import json
import subprocess
import sys
import tempfile
from collections.abc import Iterable
from collections.abc import Set as AbstractSet
from dataclasses import astuple, dataclass
from functools import cached_property
from pathlib import Path

import pytest

from tests.files import ROOT
from tests.gate.sets import set_of


class CollectionError(Exception):
    """pytest could not collect the tests. The text is its output."""


@dataclass(frozen=True)
class Case:
    """A test with one set of parameters."""

    id: str
    set_name: str
    source: str | None = None
    """The file that has the test's real body: that of its conformance scenario, or the page of its code block."""

    @property
    def file(self) -> str:
        return self.id.partition("::")[0]

    @property
    def function(self) -> str:
        return self.id.partition("[")[0]

    @cached_property
    def names(self) -> set[str]:
        """Everything that selects this test: its id, function, file, folders and source."""
        parts = self.file.split("/")
        paths = ["/".join(parts[: depth + 1]) for depth in range(len(parts))]
        return {self.id, self.function, *paths, self.source or self.file}

    def is_in(self, names: AbstractSet[str]) -> bool:
        return not self.names.isdisjoint(names)


def set_of_item(item: pytest.Item) -> str:
    return set_of({mark.name for mark in item.iter_markers()})


def case_of(item: pytest.Item) -> Case:
    return Case(item.nodeid, set_of_item(item), _source_of(item))


def _source_of(item: pytest.Item) -> str | None:
    parameters = item.callspec.params if hasattr(item, "callspec") else {}
    if check := getattr(parameters.get("scenario"), "check", None):
        return inspect.unwrap(check).__module__.replace(".", "/") + ".py"
    return getattr(parameters.get("block"), "document", None)


def write_cases(items: Iterable[pytest.Item], file: Path) -> None:
    file.write_text(json.dumps([astuple(case_of(item)) for item in items]), encoding="utf-8")


def collect(*arguments: str) -> list[Case]:
    """Return the tests that pytest would run with these arguments."""
    with tempfile.TemporaryDirectory() as folder:
        file = Path(folder, "cases.json")
        command = [sys.executable, "-m", "pytest", "--collect-only", "-qq", f"--list-cases={file}", *arguments]
        done = subprocess.run(command, cwd=ROOT, capture_output=True, text=True)
        if done.returncode not in (pytest.ExitCode.OK, pytest.ExitCode.NO_TESTS_COLLECTED):
            raise CollectionError(done.stdout + done.stderr)
        return [Case(*fields) for fields in json.loads(file.read_text(encoding="utf-8"))]
