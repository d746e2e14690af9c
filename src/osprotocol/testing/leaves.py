"""Flattens a value into strings by path, so that `verify` can compare two values part by part.

Some parts of a result vary by themselves, such as a generated id. Comparing each *leaf* separately lets
`verification.py` ignore those parts and still notice a difference in the others. For example, ``{"ids": [7]}``
becomes::

    ""                   a dict of 1
    "['ids']"            a list of 1
    "['ids'][0]"         7
    "['ids'][0] (type)"  int

Paths and strings appear in the messages of `verify`.
"""

import re
from typing import Any, TypeAlias

from osprotocol._runtime.calls.describe import arguments_digest
from osprotocol._values.inspection.kinds import kind_of, parts_of

Leaves: TypeAlias = dict[str, str]
"""By path, such as ``.items[2]``: the `repr` of a scalar, or the type and size of a container. The root is ``""``."""
ABSENT = "nothing"
"""What a message shows for a path that a value does not have."""

_MAX_LEAVES = 2_000
"""An ordered container that would raise the number of leaves above this is represented by a digest of its content."""
_MAX_DEPTH = 20
_MAX_SHOWN_CHARACTERS = 160
_ADDRESS = re.compile(r" at 0x[0-9a-f]+")
"""A memory address in a default `repr`. It is removed from error messages, because it differs in every run."""


class _Summary(str):
    """The text of a leaf that stands for a whole container or object. `_outline_of` selects leaves by this class."""

    __slots__ = ()


def leaves_of(value: Any, *, is_ordered: bool = True) -> Leaves:
    """Return the leaves of a value. If `is_ordered` is False, the order of items and of lines of text is ignored."""
    leaves: Leaves = {}
    _add_leaves(leaves, "", value, is_ordered, ancestor_ids=())
    return leaves


def _add_leaves(leaves: Leaves, path: str, value: Any, is_ordered: bool, ancestor_ids: tuple[int, ...]) -> None:
    """Add the leaves of `value` to `leaves`, under `path`.

    `ancestor_ids` holds the `id` of each enclosing container, to stop at cycles and at the maximum depth.
    """
    kind, type_name = kind_of(value), type(value).__name__
    if isinstance(value, BaseException):
        leaves[path] = type_name
        leaves[f"{path} (message)"] = _ADDRESS.sub("", repr(str(value)))
    elif isinstance(value, str | bytes) and not is_ordered and len(lines := value.splitlines()) > 1:
        _add_leaves(leaves, path, lines, is_ordered, ancestor_ids)
    # An atom is a value without parts, such as a number or a string.
    elif kind == "atom":
        # Python limits the number of digits when it converts an integer to decimal, but not to hexadecimal.
        leaves[path] = hex(value) if type(value) is int and value.bit_length() > 4_096 else repr(value)
        leaves[f"{path} (type)"] = type_name
    elif kind in ("array", "buffer"):
        leaves[path] = _Summary(f"a {type_name} with the digest {arguments_digest((value,), {})}")
        leaves[f"{path} (shape)"] = str(value.shape if hasattr(value, "shape") else len(value))
    elif (
        kind not in ("sequence", "set", "mapping", "record")
        or id(value) in ancestor_ids
        or len(ancestor_ids) > _MAX_DEPTH
    ):
        # The value is opaque, part of a cycle or nested too deeply, so only its type is compared.
        leaves[path] = _Summary(f"a {type_name}")
    else:
        _add_container(leaves, path, value, kind, is_ordered, ancestor_ids)


def _add_container(
    leaves: Leaves, path: str, value: Any, kind: str, is_ordered: bool, ancestor_ids: tuple[int, ...]
) -> None:
    """Add a summary of a sequence, set, mapping or record to `leaves`, and then the leaves of its parts."""
    type_name = type(value).__name__
    # Each part is a pair of an index, key or field name and its value. A record is an object with named fields.
    parts = list(parts_of(value))
    leaves[path] = _Summary(f"a {type_name}" if kind == "record" else f"a {type_name} of {len(parts)}")
    # The digest depends on the order of the items, so it cannot be used if order is to be ignored.
    if len(leaves) + len(parts) > _MAX_LEAVES and is_ordered:
        leaves[f"{path} (content)"] = f"the digest {arguments_digest((value,), {})}"
        return
    inner_ids = (*ancestor_ids, id(value))
    if kind == "set" or (kind == "sequence" and not is_ordered):
        members = sorted((part for _, part in parts), key=lambda part: _sort_key(part, inner_ids))
        parts = list(enumerate(members))
    for key, part in parts:
        inner_path = f"{path}.{key}" if kind == "record" else f"{path}[{key!r}]"
        _add_leaves(leaves, inner_path, part, is_ordered, inner_ids)


def _sort_key(value: Any, ancestor_ids: tuple[int, ...]) -> list[tuple[str, str]]:
    """Return a sort key that works for any value, to put the items of an unordered container in a fixed order."""
    leaves: Leaves = {}
    _add_leaves(leaves, "", value, is_ordered=False, ancestor_ids=ancestor_ids)
    return sorted(leaves.items())


def _outline_of(leaves: Leaves) -> Leaves:
    """Return only the root leaf and the types and sizes of the containers. `verification.py` checks `reset` with it."""
    return {path: text for path, text in leaves.items() if not path or isinstance(text, _Summary)}


def first_difference(one: Leaves, other: Leaves) -> str | None:
    """Return the first path at which two values differ; None if they are the same."""
    return next((path for path in (*one, *other) if one.get(path) != other.get(path)), None)


def shown(leaves: Leaves, path: str) -> str:
    """Return the text of the leaf at `path`, shortened for a message, or `ABSENT` if there is no such leaf."""
    text = leaves.get(path, ABSENT)
    return text if len(text) <= _MAX_SHOWN_CHARACTERS else f"{text[: _MAX_SHOWN_CHARACTERS - 1]}…"
