"""What of the last release no longer holds. Each exception quotes the entry of the changelog that tells users so."""

import re
import tomllib
from collections.abc import Collection, Mapping
from pathlib import Path

import pytest

from tests.files import ROOT

FILE = Path(__file__).with_name("exceptions.toml")
KINDS = ("scenarios", "examples", "agent_examples", "reference")


def read(kind: str, file: Path = FILE) -> dict[str, str]:
    """Return the quotes of one table, by the names that they excuse."""
    tables = tomllib.loads(file.read_text(encoding="utf-8"))
    if unknown := sorted(tables.keys() - KINDS):
        raise ValueError(f"{file.name} has {', '.join(unknown)} outside the tables {', '.join(KINDS)}")
    return tables.get(kind, {})


def unreleased_entries(changelog: str) -> list[str]:
    """Return the list items under the newest release, each in one line; none if that release has a date."""
    heading, _, text = re.split(r"^## ", changelog, flags=re.MULTILINE)[1].partition("\n")
    if not heading.endswith("unreleased"):
        return []
    return [" ".join(entry.split()) for entry in re.findall(r"^- (.*(?:\n+ .*)*)", text, re.MULTILINE)]


def problems_of(quote_by_name: Mapping[str, str], names: Collection[str], changelog: str) -> list[str]:
    """Return a line for each exception that is not among `names`, or does not quote one entry of the changelog."""
    problems, entries = [], unreleased_entries(changelog)
    for name, quote in quote_by_name.items():
        if name not in names:
            problems.append(f"the exception {name} names nothing of the last release")
        words = " ".join(quote.split())
        if (count := sum(bool(words) and words in entry for entry in entries)) != 1:
            problems.append(f"the exception {name} must quote one unreleased entry of CHANGELOG.md, and quotes {count}")
    return problems


def changelog() -> str:
    return (ROOT / "CHANGELOG.md").read_text(encoding="utf-8")


def parameter_of(value: object, name: str, quote: str | None):
    """Return a test's parameter, with which the test must fail if it has a quote."""
    marks = [] if quote is None else [pytest.mark.xfail(reason=f"listed in exceptions.toml: {quote}", strict=True)]
    return pytest.param(value, id=name, marks=marks)
