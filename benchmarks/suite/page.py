"""The sections of the documents that the benchmark writes, each between two markers."""

from __future__ import annotations

from pathlib import Path


def heading(title: str) -> str:
    """The start of a section, with a link to its method, which has the same title."""
    return f"## {title}\n\n[Method](../benchmarks/README.md#{title.lower().replace(' ', '-')})."


def replace(document: Path, name: str, text: str) -> None:
    """Put `text` into the section of that name, and leave the rest as it is.

    Raises:
        ValueError: The file does not have both markers, in order.
    """
    first, last = f"<!-- measured: {name} -->", f"<!-- end of {name} -->"
    head, begin, rest = document.read_text(encoding="utf-8").partition(first)
    _, end, tail = rest.partition(last)
    if not (begin and end):
        raise ValueError(f"{document} has no section between {first} and {last}")
    document.write_text(f"{head}{first}\n\n{text.strip()}\n\n{last}{tail}", encoding="utf-8")
