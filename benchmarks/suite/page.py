"""The sections of the documents that the benchmark writes, each between two markers."""

from __future__ import annotations

from pathlib import Path


def heading(title: str) -> str:
    """The start of a section, with a link to its method, which has the same title."""
    return f"## {title}\n\n[Method](../benchmarks/README.md#{title.lower().replace(' ', '-')})."


def section(text: str, name: str) -> str:
    """The content of the section of that name."""
    first, last = _markers(name)
    return text.partition(first)[2].partition(last)[0].strip()


def first_table(text: str, name: str) -> dict[tuple[str, str], str]:
    """The cells of a section's first table, without emphasis, by the titles of their row and column."""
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


def _markers(name: str) -> tuple[str, str]:
    return f"<!-- measured: {name} -->", f"<!-- end of {name} -->"


def _cells(line: str) -> list[str]:
    return [cell.strip(" *") for cell in line.split("|")[1:-1]]
