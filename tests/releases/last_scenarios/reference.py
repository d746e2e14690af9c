"""The names that the generated reference pages of a manual show. Other tests keep today's pages equal to the code."""

import re
from collections.abc import Iterator
from pathlib import Path

_CELL = re.compile(r"\| `([^`]+)`")
_MEMBER = re.compile(r"(?:await |async with |with |@)?(?:current_step\(\)\.)?([\w.]+)(?:\((.*)\))?")


def names_in(docs: Path) -> set[str]:
    """Return the names of Python, `osp`, the HTTP API, the errors, the events and the variables."""
    errors = re.findall(r"^\| `(\S+)` \| \d+ \| `(\w+)`", _generated(docs / "errors.md"), re.MULTILINE)
    return {
        *python_names(_generated(docs / "python.md")),
        *commands(_generated(docs / "cli.md")),
        *(route for page in docs.glob("http/*.md") for route in routes(_generated(page))),
        *(f"{name} with the code {code}" for code, name in errors),
        *(f"the event {name}" for name in _first_cells(_generated(docs / "events.md"))),
        *_first_cells(_generated(docs / "configuration.md")),
    }


def python_names(text: str) -> Iterator[str]:
    """Yield names such as ``Context``, ``Context.sleep`` and ``Context.sleep(duration)``."""
    owner = ""
    for line in text.splitlines():
        if line.startswith("#"):
            owner = line.partition("`")[2].rstrip("`")
            if owner:
                yield owner
        elif line.startswith(("Fields: ", "One of ")):
            yield from (f"{owner}.{name}" for name in re.findall(r"`([^`]+)`", line))
        elif cell := _CELL.match(line):
            path, parameters = _MEMBER.match(cell[1].partition(" -> ")[0]).groups("")
            name = f"{owner}.{path.rpartition('.')[2]}" if owner else path
            yield name
            yield from (f"{name}({one})" for one in re.findall(r"(?:^|, )(\**\w+)", parameters))


def commands(text: str) -> Iterator[str]:
    """Yield names such as ``osp run`` and ``osp run --key``."""
    for command, section in re.findall(r"^### `(osp(?: [a-z-]+)+)(.*?)(?=^#|\Z)", text, re.MULTILINE | re.DOTALL):
        yield command
        for cell in _first_cells(section):
            yield from (f"{command} {flag}" for flag in re.findall(r"(?<![\w-])--?[a-z][\w-]*", cell))


def routes(text: str) -> Iterator[str]:
    """Yield names such as ``GET /api/v1/runs`` and ``GET /api/v1/runs?limit``."""
    for route, section in re.findall(r"^## `([A-Z]+ /\S*)`(.*?)(?=^## |\Z)", text, re.MULTILINE | re.DOTALL):
        yield route
        yield from (f"{route}?{name}" for name in re.findall(r"^\| `(\w+)` \(query\)", section, re.MULTILINE))


def _generated(page: Path) -> str:
    return "".join(re.findall(r"<!-- generated: \w+ -->(.*?)<!-- end -->", page.read_text(encoding="utf-8"), re.DOTALL))


def _first_cells(text: str) -> list[str]:
    return [cell[1] for line in text.splitlines() if (cell := _CELL.match(line))]
