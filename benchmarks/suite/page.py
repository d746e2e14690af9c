"""The sections of the documents that the benchmark writes, each between two markers."""

import re
import subprocess
from datetime import datetime
from pathlib import Path

from suite.machine import Machine
from suite.places import CHECKOUT
from suite.report import LOSS

_MACHINES = "machines"
_MACHINE = re.compile(r"^- Machine (\d+): (.+)\.$", re.MULTILINE)
_USE_OF_MACHINE = re.compile(r"on machine (\d+)")


def provenance(began: datetime) -> str:
    """The part of a sentence that says which code a measurement ran, and when."""
    return f"at {_commit()} on {began:%Y-%m-%d}"


def publish(document: Path, name: str, *, title: str, facts: str, machine: Machine, tables: str) -> None:
    """Replace a section with a new measurement. The section "machines" describes each machine once, by a number."""
    listed = section(document.read_text(encoding="utf-8"), _MACHINES)
    number_by_hardware = {hardware: int(number) for number, hardware in _MACHINE.findall(listed)}
    number = number_by_hardware.setdefault(machine.hardware, max(number_by_hardware.values(), default=0) + 1)
    where = f"on machine {number} ({machine.sync_ms:.2f} ms/sync)"
    replace(document, name, f"{_heading(title)} {facts}, {where}.\n\n{tables}")

    used = {int(number) for number in _USE_OF_MACHINE.findall(document.read_text(encoding="utf-8"))}
    lines = [f"- Machine {number}: {hardware}." for hardware, number in number_by_hardware.items() if number in used]
    replace(document, _MACHINES, "\n".join(lines))


def section(text: str, name: str) -> str:
    """The content of the section of that name."""
    first, last = _markers(name)
    return text.partition(first)[2].partition(last)[0].strip()


def first_table(text: str, name: str) -> dict[tuple[str, str], str]:
    """The cells of a section's first table, without marks, by the titles of their row and column."""
    paragraphs = section(text, name).split("\n\n")
    table = next(paragraph for paragraph in paragraphs if paragraph.startswith("|"))
    (_, *columns), _, *rows = map(_cells, table.splitlines())
    return {(title, column): cell for title, *cells in rows for column, cell in zip(columns, cells, strict=True)}


def replace(document: Path, name: str, text: str) -> None:
    """Put `text` into the section of that name, and leave the rest as it is.

    Raises:
        ValueError: The file does not have both markers, in order.
    """
    first, last = _markers(name)
    head, begin, rest = document.read_text(encoding="utf-8").partition(first)
    _, end, tail = rest.partition(last)
    if not (begin and end):
        raise ValueError(f"{document} has no section between {first} and {last}")
    document.write_text(f"{head}{first}\n\n{text.strip()}\n\n{last}{tail}", encoding="utf-8")


def _heading(title: str) -> str:
    """The start of a section, with a link to its method, which has the same title."""
    return f"## {title}\n\n[Method](../benchmarks/README.md#{title.lower().replace(' ', '-')})."


def _commit() -> str:
    def git(*arguments: str) -> str:
        return subprocess.run(["git", *arguments], cwd=CHECKOUT, capture_output=True, text=True).stdout.strip()

    is_changed = git("status", "--porcelain", "src", "benchmarks")
    return (git("rev-parse", "--short", "HEAD") or "an unknown commit") + (" with changes" if is_changed else "")


def _markers(name: str) -> tuple[str, str]:
    return f"<!-- measured: {name} -->", f"<!-- end of {name} -->"


def _cells(line: str) -> list[str]:
    return [cell.strip(f" {LOSS}") for cell in line.split("|")[1:-1]]
