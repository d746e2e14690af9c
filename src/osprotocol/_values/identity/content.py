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

from osprotocol._compat import NEWER_OPTIONS
from osprotocol._foundation import limits
from osprotocol._values.identity import array_content
from osprotocol._values.identity.array_cells import cells_in, without_unit, zone_of
from osprotocol._values.inspection.columns import MANY, address
from osprotocol._values.inspection.kinds import LIVE, SCALARS, fields_of, kind_of, kind_of_class
from osprotocol._values.json import digest
from osprotocol.documents import Document

Path: TypeAlias = "tuple[Path, str | int] | None"
"""Where a part is: the path of its container, and its key there."""

_LIVE = "<live>"
NEWER_FIELDS: dict[tuple[str, str], tuple[str, ...]] = {
    ("osprotocol.protocol.run", "RunOptions"): tuple(NEWER_OPTIONS),
    ("osprotocol.protocol.snapshot", "RunSnapshot"): ("queue", "retrying", "excerpt"),
}
"""What our own records have gained since release 0.2.0. Unless it is set, their digests stay as they were."""
_MAPPED_ADDRESS = re.compile(r"(?<=^::ffff:)(\d+)\.(\d+)\.(\d+)\.(\d+)")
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
        is_portable: leave out what depends on the version of Python or of a library, such as how a frame is stored.

    Attributes:
        types: what tells values with the same JSON apart, such as classes and time zones.
        keys: the keys of the mappings that are not in a record.
        live: the parts that are not data.
        private: the private attributes of models, which are state and not content.
        left: how many more parts it may read.
        has_array: it has read an array or a frame.
        has_secret: the content of a secret is never read.
        is_cut: the value is too deep to be read to its end.
        has_legacy_digest: `is_portable` has made a difference. Release 0.2.0 read every value without it.
    """

    __slots__ = (
        "_for_people",
        "_open",
        "_records",
        "has_array",
        "has_legacy_digest",
        "has_secret",
        "is_cut",
        "is_portable",
        "keys",
        "left",
        "live",
        "private",
        "types",
    )  # fmt: skip

    def __init__(self, limit: float = float("inf"), *, for_people: bool = False, is_portable: bool = False) -> None:
        self.types: list[tuple[Path, str]] = []
        self.keys: list[tuple[Path, str]] = []
        self.live: list[tuple[Path, Any]] = []
        self.private: list[tuple[Path, dict[str, Any]]] = []
        self.has_array = self.has_secret = self.is_cut = self.has_legacy_digest = False
        self.left = limit
        self._for_people, self.is_portable = for_people, is_portable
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
        if key in self._open or len(self._open) > 2 * limits.JSON_DEPTH:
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
        if self.is_portable and type(key).__module__ == "ipaddress":
            return str(content)
        return str(key) if kind_of(key) == "atom" else as_json(content).decode("utf-8", "surrogatepass")

    def _record(self, record: Any, path: Path) -> dict[str, Any]:
        fields, cls = fields_of(record), type(record)
        for name in NEWER_FIELDS.get((cls.__module__, cls.__name__), ()):
            if fields.get(name) in (None, ()):
                fields.pop(name, None)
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
        self.has_array = True
        if self.is_portable and (parts := cells_in(array)) is not None:
            self.has_legacy_digest = True
            self.types[-1] = (path, "cells")  # in place of its class
        else:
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
        if self.is_portable and (portable := _portable(atom, library)) is not None:
            self.has_legacy_digest = True
            self.types[-1] = (path, type(atom).__name__)
            return portable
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


def _portable(atom: Any, library: str) -> str | None:
    """One text for an atom whose usual text or type depends on a version; None for any other."""
    if library == "ipaddress" and (found := _MAPPED_ADDRESS.search(str(atom))):  # older Pythons write it in hex
        number = int.from_bytes(map(int, found.groups()))
        return _MAPPED_ADDRESS.sub(f"{number >> 16:x}:{number & 0xFFFF:x}", str(atom))
    if library == "pandas" and (zone := zone_of(getattr(atom, "tzinfo", None))):
        return f"{atom} {zone}"
    if library == "numpy" and type(atom).__name__ in ("datetime64", "timedelta64"):
        return " ".join(without_unit(atom))
    return None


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
