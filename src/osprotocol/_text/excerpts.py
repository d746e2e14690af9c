"""One-line excerpts of arguments, and the wording of a failed item. Pure. Callers redact the values first."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from itertools import islice
from typing import Any, Final

from osprotocol._foundation.invisible import escape_invisible
from osprotocol._values.json import encode

EXCERPT_CHARACTERS: Final = 120
VALUE_CHARACTERS: Final = 48
"""The share of one value in an excerpt that has several."""
_ITEMS: Final = "items"
"""The field in the ``details`` of a stored error that names the failed items."""


def leaves(value: Any, path: str = "") -> Iterator[tuple[str, str]]:
    """Yield each text, number and truth value, with the names that lead to it. Items have their list's name."""
    if isinstance(value, dict):
        for name, one in value.items():
            yield from leaves(one, f"{path}.{name}" if path else name)
    elif isinstance(value, list):
        for one in value:
            yield from leaves(one, path)
    elif value is not None:
        yield path, value if isinstance(value, str) else encode(value)


def cut(text: str, most: int) -> str:
    """Return the beginning of a text in one line of at most `most` characters."""
    line = " ".join(text.replace("\x00", "␀").split())
    return line if len(line) <= most else f"{line[: most - 1]}…"


def arguments_text(arguments: Mapping[str, Any]) -> str:
    """Return the arguments of a call in one short line, such as ``path=part27.csv, size=3``."""
    pairs = list(islice(leaves(dict(arguments)), EXCERPT_CHARACTERS))
    share = VALUE_CHARACTERS if len(pairs) > 1 else 2 * VALUE_CHARACTERS
    parts: list[str] = []
    previous_path = None
    for path, value in pairs:
        name = path.rpartition(".")[2]
        needs_name = path != previous_path and not name.isdigit()  # a built-in's arguments have only numbers
        label = f"{cut(name, VALUE_CHARACTERS)}=" if needs_name else ""
        parts.append(label + _cut_value(value, share))
        previous_path = path
        if len(", ".join(parts)) > EXCERPT_CHARACTERS and len(parts) > 1:
            parts[-1] = "…"  # a part that is cut again would lose its file name
            break
    return escape_invisible(", ".join(parts))


def _cut_value(text: str, most: int) -> str:
    """Shorten a value. A single line loses its middle, because paths and URLs differ at their ends."""
    has_lost_end = text.endswith("…")
    if len(text) <= most or has_lost_end or "\n" in text:
        return cut(text, most)
    head = most // 6
    return cut(f"{text[:head]}…{text[head + 1 - most :]}", most)


def item_text(indexes: Sequence[int], arguments: Mapping[str, Any]) -> str:
    """Return ``item [27]: path=part27.csv``. The indexes count from 0, and begin with the outermost fan-out."""
    position = "".join(f"[{index}]" for index in indexes)
    excerpt = arguments_text(arguments)
    return f"item {position}: {excerpt}" if excerpt else f"item {position}"


def item_details(items: Sequence[str]) -> dict[str, Any]:
    """Return what the ``details`` of a stored error say about its failed items; empty if it has none."""
    return {_ITEMS: list(items)} if items else {}


def items_in(details: Any) -> list[str]:
    """Return the failed items that the ``details`` of an error name. Releases up to 0.5.0 stored none."""
    items = details.get(_ITEMS) if isinstance(details, dict) else None
    return [str(item) for item in items] if isinstance(items, list) else []


def with_items(text: str, items: Sequence[str]) -> str:
    """Return a line of a log, followed by the first failed item that it is about."""
    if not items:
        return text
    return f"{text} ({items[0]}{', and others' if len(items) > 1 else ''})"
