"""Builds one-line excerpts of a call's arguments, and the text that names a failed item. Pure.

An *item* is one element of a fan-out such as `ctx.map`. When it fails, a text like ``item [27]: path=part27.csv`` is
stored with the error, so that people can see which input was at fault. Callers must redact the values first.
"""

from collections.abc import Iterator, Mapping, Sequence
from itertools import islice
from typing import Any, Final

from osprotocol._foundation.invisible import escape_invisible
from osprotocol._values.json import encode

MAX_EXCERPT_CHARACTERS: Final = 120
MAX_VALUE_CHARACTERS: Final = 48
"""The most characters of one value in an excerpt that has several. A single value gets twice as many."""
_ITEMS_FIELD: Final = "items"
"""The field in the ``details`` of a stored error that names the failed items."""


def leaves(value: Any, path: str = "") -> Iterator[tuple[str, str]]:
    """Yield the dotted path and text of each string, number and boolean in a JSON value.

    List items have the path of their list: ``{"a": {"b": [1, 2]}}`` yields ``("a.b", "1")`` and ``("a.b", "2")``.
    """
    if isinstance(value, dict):
        for name, child in value.items():
            yield from leaves(child, f"{path}.{name}" if path else name)
    elif isinstance(value, list):
        for child in value:
            yield from leaves(child, path)
    elif value is not None:
        yield path, value if isinstance(value, str) else encode(value)


def truncate_line(text: str, max_characters: int) -> str:
    """Return a text on one line, truncated with an ellipsis if it is longer than `max_characters`."""
    # Replace NUL characters, which a database may reject, by their visible symbol.
    line = " ".join(text.replace("\x00", "␀").split())
    return line if len(line) <= max_characters else f"{line[: max_characters - 1]}…"


def arguments_text(arguments: Mapping[str, Any]) -> str:
    """Return the arguments of a call in one short line, such as ``path=part27.csv, size=3``."""
    # Each value takes at least one character, so no more than this many can fit.
    paths_and_texts = list(islice(leaves(dict(arguments)), MAX_EXCERPT_CHARACTERS))
    max_value_characters = MAX_VALUE_CHARACTERS if len(paths_and_texts) > 1 else 2 * MAX_VALUE_CHARACTERS
    argument_texts: list[str] = []
    previous_path = None
    for path, value in paths_and_texts:
        name = path.rpartition(".")[2]
        # The items of a list share one name. The arguments of a built-in function have numbers instead of names.
        needs_name = path != previous_path and not name.isdigit()
        label = f"{truncate_line(name, MAX_VALUE_CHARACTERS)}=" if needs_name else ""
        argument_texts.append(label + _shorten_value(value, max_value_characters))
        previous_path = path
        if len(", ".join(argument_texts)) > MAX_EXCERPT_CHARACTERS and len(argument_texts) > 1:
            argument_texts[-1] = "…"  # drop it whole, because truncating it again would lose a file name
            break
    return escape_invisible(", ".join(argument_texts))


def _shorten_value(text: str, max_characters: int) -> str:
    """Shorten a value. A single line loses its middle, because paths and URLs differ at their ends.

    A text with several lines, or one that already ends in an ellipsis, loses its end instead.
    """
    is_already_truncated = text.endswith("…")
    if len(text) <= max_characters or is_already_truncated or "\n" in text:
        return truncate_line(text, max_characters)
    head_length = max_characters // 6
    tail_length = max_characters - head_length - 1  # the ellipsis takes one character
    return truncate_line(f"{text[:head_length]}…{text[-tail_length:]}", max_characters)


def item_text(indexes: Sequence[int], arguments: Mapping[str, Any]) -> str:
    """Return ``item [27]: path=part27.csv``. The indexes count from 0, and begin with the outermost fan-out."""
    position = "".join(f"[{index}]" for index in indexes)
    excerpt = arguments_text(arguments)
    return f"item {position}: {excerpt}" if excerpt else f"item {position}"


def item_details(items: Sequence[str]) -> dict[str, Any]:
    """Return what the ``details`` of a stored error say about its failed items; empty if it has none."""
    return {_ITEMS_FIELD: list(items)} if items else {}


def items_in(details: Any) -> list[str]:
    """Return the failed items that the ``details`` of an error name. There may be none."""
    items = details.get(_ITEMS_FIELD) if isinstance(details, dict) else None
    return [str(item) for item in items] if isinstance(items, list) else []


def with_items(text: str, items: Sequence[str]) -> str:
    """Return a log line with the first failed item appended in parentheses, if there is one."""
    if not items:
        return text
    return f"{text} ({items[0]}{', and others' if len(items) > 1 else ''})"
