"""Data without a declared type, as JSON and back: a part that JSON would not bring back names its class.

Stored values have these forms, so their meaning never changes. Beside ``$type``, which names a class, there is:

    value, json   the part as the codec of that class writes it; the items of a plain tuple, set or dict
    items         the items of another container, with the `factory` of a defaultdict or the `maxlen` of a deque
    scalar        the text or number that an instance of a subclass is
    http          a request or response; see `http_messages.py`
    fields        its attributes; for a model also which were `set`, and its `extra` and `private` ones

``{"$type": "same", "value": 3}`` is the very object that was the fourth to be written, of those that can change.
No constructor or validator of a container or record is called, and only classes that are already loaded are looked up.
"""

from __future__ import annotations

import math
import sys
from collections import ChainMap, UserDict, UserList, defaultdict, deque
from collections.abc import Iterator
from dataclasses import MISSING, fields, is_dataclass
from enum import Enum
from types import SimpleNamespace
from typing import Any, Final

from pydantic import BaseModel

from osprotocol._foundation import limits
from osprotocol._foundation.packages import is_installed
from osprotocol._values.identity.content import canonical
from osprotocol._values.inspection.kinds import (
    LIVE,
    SCALARS,
    attributes_of,
    base_of,
    kind_of,
    kind_of_class,
    set_attribute,
)
from osprotocol._values.json import decode, encode
from osprotocol._values.problems import find_problem
from osprotocol._values.serialization.codec import Codec
from osprotocol._values.serialization.provenance import comparable
from osprotocol._values.tagged import http_messages
from osprotocol.errors import OSProtocolError

TYPE: Final = "$type"
_SAME = "same"
_PLAIN = {"tuple": tuple, "set": set, "frozenset": frozenset, "dict": dict}
STAND_IN = "__osp_stand_in__"
"""Marks a class that only has the name of another one, for a log. A stored name never refers to it."""


class UnstorableError(Exception):
    """A part of a value cannot be stored."""

    def __init__(self, part: Any) -> None:
        super().__init__(f"a value of type {type(part).__name__} cannot be stored")
        self.part = part


def name_of(cls: type) -> str:
    """The name under which a class is stored."""
    return f"{cls.__module__}.{cls.__qualname__}"


def subclass_named(name: str, *bases: type) -> Any:
    """The class with this name among some classes and their subclasses, or None."""
    return next((cls for cls in _with_subclasses(bases) if name_of(cls) == name), None)


def _with_subclasses(bases: tuple[type, ...]) -> Iterator[type]:
    pending, seen = list(bases), set[int]()
    for cls in pending:
        yield cls
        subclasses: list[type] = type.__subclasses__(cls)
        below = [one for one in reversed(subclasses) if id(one) not in seen and STAND_IN not in vars(one)]
        seen.update(map(id, below))
        pending += below


def class_named(name: str) -> Any:
    """The loaded class that has this name.

    Raises:
        LookupError: there is none.
    """
    module, _, last = name.replace("pathlib._local.", "pathlib.").rpartition(".")  # as Python 3.13 names it
    named = getattr(sys.modules.get(module), last, None)
    if isinstance(named, type):
        return named
    found = subclass_named(name, object) or _in_other_role(name)
    if found is None:
        raise LookupError(f"the class {name} is not loaded")
    return found


def _in_other_role(name: str) -> type | None:
    """One process runs a file as a script, and another one imports it."""
    inner = name.removeprefix("__main__.")
    if inner == name:
        found = getattr(sys.modules.get("__main__"), name.rpartition(".")[2], None)
        return found if isinstance(found, type) else None
    alike = [cls for cls in _with_subclasses((object,)) if cls.__qualname__ == inner]
    alike = [cls for cls in alike if not is_installed(str(cls.__module__))]
    return alike[0] if len(alike) == 1 else None


class Writer:
    """Writes values that belong together. What they lose is added to `lost`."""

    def __init__(self, depth: int = 0) -> None:
        self.lost: list[str] = []
        self._depth = depth
        self._written: dict[int, tuple[int, Any]] = {}

    def write(self, value: Any) -> Any:
        """A value as JSON data.

        Raises:
            UnstorableError: a part is not data, or is nested too deeply.
        """
        cls: type = type(value)
        if cls is float and not math.isfinite(value):
            return {TYPE: "float", "value": repr(value)}
        if cls in SCALARS and find_problem(value) is None:
            return value
        if id(value) in self._written:
            return {TYPE: _SAME, "value": self._written[id(value)][0]}
        if self._depth > limits.JSON_DEPTH // 4:
            raise UnstorableError(value)
        self._depth += 1
        try:
            return self._compound(value)
        finally:
            self._depth -= 1

    def _compound(self, value: Any) -> Any:
        cls: type = type(value)
        kind, base = kind_of_class(cls), base_of(cls)
        if kind in LIVE:
            return self._live(value)
        if kind == "atom":
            return self._atom(value)
        if base not in (tuple, frozenset):
            self._note(value)
        if cls is list:
            return [self.write(item) for item in value]
        if cls is dict and all(type(key) is str and key != TYPE and find_problem(key) is None for key in value):
            return {key: self.write(item) for key, item in value.items()}
        if cls is bytearray:
            return {TYPE: "bytearray", "value": value.hex()}
        if cls in _PLAIN.values():
            return {TYPE: cls.__name__, "value": self._items(value, base)}
        if base is not None:
            return self._container(value, base)
        has_fields = kind == "record" or isinstance(value, UserDict | UserList | ChainMap)
        return self._by_fields(value) if has_fields else by_codec(value, self.lost)

    def _note(self, value: Any) -> None:
        self._written[id(value)] = len(self._written), value

    def _live(self, value: Any) -> Any:
        message = http_messages.parts_of(value)
        if message is None:
            raise UnstorableError(value)
        return {TYPE: name_of(type(value)), "http": message}

    def _atom(self, value: Any) -> dict[str, Any]:
        cls: type = type(value)
        base: Any = next((base for base in (str, int, float, bytes) if base in cls.__mro__[1:]), None)
        if base is None or isinstance(value, Enum) or cls.__module__.startswith("numpy"):
            return by_codec(value, self.lost)
        (plain,) = base.__getnewargs__(value)
        return {TYPE: name_of(cls), "scalar": self.write(plain), "fields": self._named(attributes_of(value))}

    def _items(self, value: Any, base: Any) -> list[Any]:
        if isinstance(value, dict):
            return [[self.write(key), self.write(item)] for key, item in base.items(value)]
        return [self.write(item) for item in base.__iter__(value)]

    def _container(self, value: Any, base: Any) -> dict[str, Any]:
        data: dict[str, Any] = {TYPE: name_of(type(value)), "items": self._items(value, base)}
        if isinstance(value, deque):
            data["maxlen"] = value.maxlen
        if isinstance(value, defaultdict) and value.default_factory is not None:
            if not isinstance(value.default_factory, type):
                raise UnstorableError(value.default_factory)
            data["factory"] = name_of(value.default_factory)
        attributes = {name: one for name, one in attributes_of(value).items() if name != "default_factory"}
        return {**data, "fields": self._named(attributes)} if attributes else data

    def _by_fields(self, value: Any) -> dict[str, Any]:
        data: dict[str, Any] = {TYPE: name_of(type(value))}
        if not isinstance(value, BaseModel):
            return {**data, "fields": self._named(attributes_of(value))}
        data |= {"fields": self._named(value.__dict__), "set": sorted(value.__pydantic_fields_set__)}
        for key, part in (("extra", value.__pydantic_extra__), ("private", value.__pydantic_private__)):
            if part is not None:
                data[key] = self._named(part)
        return data

    def _named(self, parts: dict[str, Any]) -> dict[str, Any]:
        return {name: self.write(part) for name, part in parts.items()}


def by_codec(value: Any, lost: list[str]) -> dict[str, Any]:
    """A value as the codec of its class writes it.

    Raises:
        UnstorableError: it would not come back the same.
    """
    cls: type = type(value)
    try:
        text, back = Codec[Any](class_named(name_of(cls)), "a value").dump(
            value, lambda _, losses: lost.extend(f"a part of a {cls.__name__} ({loss.text})" for loss in losses)
        )
    except (OSProtocolError, LookupError):
        raise UnstorableError(value) from None
    is_secret = hasattr(value, "get_secret_value")
    if type(back) is not cls or canonical(back) != canonical(value) or (is_secret and back != value):
        raise UnstorableError(value)
    text = comparable(text)
    # As data where that keeps all of it, so that secrets in it are redacted like any others.
    is_plain = encode(data := decode(text)) == text.decode()
    return {TYPE: name_of(cls), "value": data} if is_plain else {TYPE: name_of(cls), "json": text.decode()}


class Reader:
    """Reads what one `Writer` wrote, in the same order."""

    def __init__(self) -> None:
        self._made: list[Any] = []

    def read(self, data: Any) -> Any:
        """The value of JSON data.

        Raises:
            LookupError: it names a class that is not loaded.
        """
        if isinstance(data, list):
            items = self._note([])
            items.extend(map(self.read, data))
            return items
        if not isinstance(data, dict):
            return data
        if TYPE not in data:
            found = self._note({})
            found.update(self._named(data))
            return found
        return self._tagged(data[TYPE], data)

    def _tagged(self, name: str, data: dict[str, Any]) -> Any:
        if name == "float":
            return float(data["value"])
        if name == _SAME:
            return self._made[data["value"]]
        if name == "bytearray":
            return self._note(bytearray.fromhex(data["value"]))
        if name in _PLAIN:
            return self._container(_PLAIN[name], {"items": data["value"]})
        cls = class_named(name)
        if "scalar" in data:
            plain = self.read(data["scalar"])
            return self._with_fields(type(plain).__new__(cls, plain), data)
        if "items" in data:
            return self._container(cls, data)
        if "fields" in data:
            return self._by_fields(cls, data)
        if kind_of_class(cls) in LIVE:
            return self._live(cls, data)
        value = Codec[Any](cls, "a value").load(data.get("json") or encode(data["value"]))
        return value if kind_of(value) == "atom" else self._note(value)

    def _note(self, value: Any) -> Any:
        self._made.append(value)
        return value

    def _live(self, cls: type, data: dict[str, Any]) -> Any:
        if "http" not in data:
            raise LookupError(f"the class {name_of(cls)} is not one of data")
        return http_messages.made(cls, data["http"])

    def _container(self, cls: Any, data: dict[str, Any]) -> Any:
        base = base_of(cls)
        if base in (tuple, frozenset):
            made = base.__new__(cls, [self.read(item) for item in data["items"]])
        else:
            made = self._note(base.__new__(cls))
            if issubclass(base, dict):
                for key, item in data["items"]:
                    base.__setitem__(made, self.read(key), self.read(item))
            else:
                base.__init__(made, list(map(self.read, data["items"])), *([data["maxlen"]] if base is deque else []))
        if "factory" in data:
            made.default_factory = class_named(data["factory"])
        return self._with_fields(made, data)

    def _with_fields(self, made: Any, data: dict[str, Any]) -> Any:
        for name, value in self._named(data.get("fields", {})).items():
            set_attribute(made, name, value)
        return made

    def _by_fields(self, cls: Any, data: dict[str, Any]) -> Any:
        made = self._note((SimpleNamespace if issubclass(cls, SimpleNamespace) else object).__new__(cls))
        attributes = self._named(data["fields"])
        if issubclass(cls, BaseModel):
            for key in ("extra", "private"):
                object.__setattr__(made, f"__pydantic_{key}__", self._named(data[key]) if key in data else None)
            object.__setattr__(made, "__pydantic_fields_set__", set(data["set"]))
        for name, value in (attributes | _new_defaults(cls, attributes)).items():
            set_attribute(made, name, value)
        return made

    def _named(self, data: dict[str, Any]) -> dict[str, Any]:
        return {name: self.read(part) for name, part in data.items()}


def _new_defaults(cls: Any, stored: dict[str, Any]) -> dict[str, Any]:
    """The defaults of fields that a class has gained since one of its instances was stored."""
    if issubclass(cls, BaseModel):
        new = {name: one for name, one in cls.model_fields.items() if name not in stored and not one.is_required()}
        return {name: one.get_default(call_default_factory=True, validated_data=stored) for name, one in new.items()}
    found = {}
    for field in fields(cls) if is_dataclass(cls) else ():
        if field.name in stored:
            continue
        if field.default_factory is not MISSING:
            found[field.name] = field.default_factory()
        elif field.default is not MISSING:
            found[field.name] = field.default
    return found
