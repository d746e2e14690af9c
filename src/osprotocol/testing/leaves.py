"""Values as flat lists of texts by path, so that what varies by itself can be told from what differs."""

from __future__ import annotations

import re
from typing import Any, TypeAlias

from osprotocol._runtime.calls.describe import arguments_digest
from osprotocol._values.inspection.kinds import kind_of, parts_of

Leaves: TypeAlias = dict[str, str]
"""By path, such as ``.items[2]``: the text of a scalar, or the type and size of what has parts."""
ABSENT = "nothing"

_MOST_LEAVES = 2_000
_DEEPEST = 20
_SHOWN_CHARACTERS = 160
_ADDRESS = re.compile(r" at 0x[0-9a-f]+")


class _Summary(str):
    """The text of a leaf that stands for a whole container or object."""

    __slots__ = ()


def leaves_of(value: Any, *, is_ordered: bool = True) -> Leaves:
    """The leaves of a value. Unless it `is_ordered`, the order of items and of the lines of a text does not count."""
    leaves: Leaves = {}
    _add(leaves, "", value, is_ordered, ())
    return leaves


def _add(leaves: Leaves, path: str, value: Any, is_ordered: bool, above: tuple[int, ...]) -> None:
    kind, name = kind_of(value), type(value).__name__
    if isinstance(value, BaseException):
        leaves[path], leaves[f"{path} (message)"] = name, _ADDRESS.sub("", repr(str(value)))
    elif isinstance(value, str | bytes) and not is_ordered and len(lines := value.splitlines()) > 1:
        _add(leaves, path, lines, is_ordered, above)
    elif kind == "atom":
        leaves[path] = hex(value) if type(value) is int and value.bit_length() > 4_096 else repr(value)
        leaves[f"{path} (type)"] = name
    elif kind in ("array", "buffer"):
        leaves[path] = _Summary(f"a {name} with the digest {arguments_digest((value,), {})}")
        leaves[f"{path} (shape)"] = str(value.shape if hasattr(value, "shape") else len(value))
    elif kind not in ("sequence", "set", "mapping", "record") or id(value) in above or len(above) > _DEEPEST:
        leaves[path] = _Summary(f"a {name}")
    else:
        parts = list(parts_of(value))
        leaves[path] = _Summary(f"a {name}" if kind == "record" else f"a {name} of {len(parts)}")
        if len(leaves) + len(parts) > _MOST_LEAVES and is_ordered:
            leaves[f"{path} (content)"] = f"the digest {arguments_digest((value,), {})}"
            return
        if kind == "set" or (kind == "sequence" and not is_ordered):
            parts = list(
                enumerate(sorted((part for _, part in parts), key=lambda part: _order(part, (*above, id(value)))))
            )
        for key, part in parts:
            _add(
                leaves,
                f"{path}.{key}" if kind == "record" else f"{path}[{key!r}]",
                part,
                is_ordered,
                (*above, id(value)),
            )


def _order(value: Any, above: tuple[int, ...]) -> list[tuple[str, str]]:
    leaves: Leaves = {}
    _add(leaves, "", value, False, above)
    return sorted(leaves.items())


def _outline_of(leaves: Leaves) -> Leaves:
    """The root of a value, and the types and sizes of its containers, without their atoms."""
    return {path: text for path, text in leaves.items() if not path or isinstance(text, _Summary)}


def first_difference(one: Leaves, other: Leaves) -> str | None:
    """The first path at which two values differ; None if they are the same."""
    return next((path for path in (*one, *other) if one.get(path) != other.get(path)), None)


def shown(leaves: Leaves, path: str) -> str:
    """A leaf, short enough for a message."""
    text = leaves.get(path, ABSENT)
    return text if len(text) <= _SHOWN_CHARACTERS else f"{text[: _SHOWN_CHARACTERS - 1]}…"
