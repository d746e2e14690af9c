"""The content of a value: what JSON makes of it, and what JSON would leave out. Digests and excerpts are made of it."""

from __future__ import annotations

import json
import re
from collections import OrderedDict, defaultdict, deque
from datetime import datetime, time
from enum import Enum
from typing import Any, TypeAlias

from pydantic import BaseModel
from pydantic_core import PydanticSerializationError, from_json, to_json

from osprotocol import _limits
from osprotocol._values import array_content
from osprotocol._values.columns import MANY, address
from osprotocol._values.json import digest
from osprotocol._values.kinds import LIVE, SCALARS, fields_of, kind_of, kind_of_class
from osprotocol.documents import Document

Path: TypeAlias = "tuple[Path, str | int] | None"
"""Where a part is: the path of its container, and its key there."""

_LIVE = "<live>"
_ENCODER = json.JSONEncoder(sort_keys=True, separators=(",", ":"), ensure_ascii=False, check_circular=False)
_SCALARS_PER_PART = 50
"""A list of numbers or texts is read in compiled code, so its items count less toward a limit."""


class TooLargeError(Exception):
    """A value has more parts than its reader wanted to look at."""


class Content:
    """Reads values without consuming or changing them.

    Args:
        limit: how many parts to read at most.
        for_people: name what is not data, and describe arrays instead of digesting them.

    Attributes:
        types: what tells values with the same JSON apart, such as classes and time zones.
        keys: the keys of the mappings that are not in a record.
        live: the parts that are not data.
        private: the private attributes of models, which are state and not content.
        left: how many more parts it may read.
        has_secret: the content of a secret is never read.
        is_cut: the value is too deep to be read to its end.
    """

    __slots__ = ("_for_people", "_open", "_records", "has_secret", "is_cut", "keys", "left", "live", "private", "types")

    def __init__(self, limit: float = float("inf"), *, for_people: bool = False) -> None:
        self.types: list[tuple[Path, str]] = []
        self.keys: list[tuple[Path, str]] = []
        self.live: list[tuple[Path, Any]] = []
        self.private: list[tuple[Path, dict[str, Any]]] = []
        self.has_secret = self.is_cut = False
        self.left = limit
        self._for_people = for_people
        self._open: set[int] = set()
        self._records = 0

    def read(self, value: Any, path: Path = None) -> Any:
        """A value as JSON data: records by their fields, sets in order, a placeholder for what is not data.

        Raises:
            TooLargeError: the limit is reached.
        """
        cls: type = type(value)
        if cls in SCALARS:
            return value
        self._count(1)
        if cls is list and SCALARS.issuperset(map(type, value)):
            self._count(len(value) / _SCALARS_PER_PART)
            return value
        kind = kind_of_class(cls)
        if kind == "atom":
            return self._atom(value, path)
        if kind in LIVE:
            self.live.append((path, value))
            return f"<{cls.__module__}.{cls.__qualname__}>" if self._for_people else _LIVE
        key = address(value)
        if key in self._open or len(self._open) > 2 * _limits.JSON_DEPTH:
            self.is_cut |= key not in self._open  # a cycle has nothing that was not read
            return "…"
        if cls is not list and cls is not dict:
            self.types.append((path, cls.__name__ if kind == "record" else _type_of(value)))
        self._open.add(key)
        try:
            return _READERS[kind](self, value, path)
        finally:
            self._open.remove(key)

    def _count(self, parts: float) -> None:
        self.left -= parts
        if self.left < 0:
            raise TooLargeError

    def _sequence(self, items: Any, path: Path) -> list[Any]:
        self._count(len(items) / _SCALARS_PER_PART)
        if SCALARS.issuperset(map(type, items)):
            return list(items)
        return self._items(items, range(len(items)), path)

    def _items(self, items: Any, keys: Any, path: Path) -> list[Any]:
        """The content of each item of a container, which has it under an index or a key."""
        return [self.read(item, (path, key)) for item, key in zip(items, keys, strict=False)]

    def _set(self, items: Any, path: Path) -> list[Any]:
        self._count(len(items))
        return sorted((self.read(item, (path, "")) for item in items), key=lambda one: json.dumps(one, sort_keys=True))

    def _mapping(self, mapping: Any, path: Path) -> dict[str, Any]:
        self._count(len(mapping) / _SCALARS_PER_PART)
        found: dict[str, Any] = {}
        if type(mapping) is dict and len(mapping) >= MANY and {str}.issuperset(map(type, mapping)):
            found = mapping.copy()
            if not SCALARS.issuperset(map(type, found.values())):
                found = dict(zip(found, self._items(found.values(), found, path), strict=True))
        else:
            for key, child in mapping.items():
                name = key if type(key) is str else self._key(key, path)
                while name in found:  # 1 and "1"
                    name += "+"
                found[name] = child if type(child) in SCALARS else self.read(child, (path, name))
        if found:
            (self.types if self._records else self.keys).append((path, repr(sorted(found))))
        return found

    def _key(self, key: Any, path: Path) -> str:
        self.types.append((path, f"key {type(key).__name__}"))
        content = self.read(key, (path, ""))
        return str(key) if kind_of(key) == "atom" else as_json(content).decode("utf-8", "surrogatepass")

    def _record(self, record: Any, path: Path) -> dict[str, Any]:
        fields = fields_of(record)
        self._records += 1
        found = {name: one if type(one) in SCALARS else self.read(one, (path, name)) for name, one in fields.items()}
        self._records -= 1
        if isinstance(record, BaseModel):
            if record.__pydantic_private__:
                self.private.append((path, record.__pydantic_private__))
            declared = type(record).__pydantic_fields__
            given = [name for name in record.__pydantic_fields_set__ if name in declared]
            self.types += [((path, name), "set") for name in given if not declared[name].is_required()]
        return found

    def _buffer(self, buffer: Any, path: Path) -> Any:
        return _bytes(bytes(buffer))

    def _array(self, array: Any, path: Path) -> Any:
        if self._for_people:
            return f"<{type(array).__name__} of shape {array.shape if hasattr(array, 'shape') else (len(array),)}>"
        types, parts = array_content.parts_of(array)
        self.types.append((path, types))
        return f"<array {digest(as_json(self._sequence(parts, path)))}>"

    def _atom(self, atom: Any, path: Path) -> Any:
        self.types.append((path, _type_of(atom)))
        library = type(atom).__module__.partition(".")[0]
        if isinstance(atom, Enum):
            return self.read(atom.value, path) if kind_of(atom.value) not in LIVE else atom.name
        if isinstance(atom, bytes):
            return _bytes(atom)
        if isinstance(atom, Document):
            return repr(atom)  # with the digest of a file
        if library == "pandas":
            return str(atom)  # with its nanoseconds
        if library == "numpy":
            number = atom.item() if atom.shape == () and hasattr(atom, "item") and atom.dtype.kind in "biufU" else None
            return number if number is not None and type(number) in SCALARS else str(atom)
        self.has_secret |= hasattr(atom, "get_secret_value")
        try:
            return from_json(to_json(atom))
        except (PydanticSerializationError, ValueError):
            text = str(atom)
            return type(atom).__name__ if " at 0x" in text else text


_READERS = {
    "sequence": Content._sequence,
    "set": Content._set,
    "mapping": Content._mapping,
    "record": Content._record,
    "buffer": Content._buffer,
    "array": Content._array,
}


def _type_of(value: Any) -> str:
    """The class of a value, and whatever else changes how it behaves and is not in its JSON."""
    name = type(value).__name__
    if isinstance(value, datetime | time):
        return f"{name} {getattr(value.tzinfo, 'key', '')} {value.fold}"
    if isinstance(value, re.Pattern):
        return f"{name} {value.flags}"
    if isinstance(value, deque):
        return f"{name} {value.maxlen}"
    if isinstance(value, defaultdict):
        return f"{name} {getattr(value.default_factory, '__name__', '')}"
    if isinstance(value, OrderedDict):
        return f"{name} {[str(key) for key in value if kind_of(key) == 'atom']}"
    if isinstance(value, memoryview):
        return f"{name} {value.format} {value.shape}"
    return f"{name} {value.typecode}" if name == "array" and kind_of(value) == "buffer" else name


def _bytes(data: bytes) -> str:
    try:
        return data.decode()
    except UnicodeDecodeError:
        return f"<bytes {digest(data)}>"


def plain(value: Any) -> Any:
    """A value as JSON data, for people to read."""
    return Content(for_people=True).read(value)


def as_json(content: Any) -> bytes:
    """One text for equal JSON data: sorted keys, no spaces."""
    if type(content) is int or (type(content) is str and content.isascii()):
        return to_json(content)
    return _ENCODER.encode(content).encode("utf-8", "surrogatepass")


def canonical(value: Any) -> bytes:
    """One text for values with the same content."""
    return as_json(Content().read(value))
