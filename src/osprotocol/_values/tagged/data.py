"""Converts data without a declared type to JSON and back, tagging each part that JSON would lose with its class.

JSON's own values stay as they are. Anything else becomes an object whose ``$type`` names its class, so ``(1, 2)`` is
written as ``{"$type": "tuple", "value": [1, 2]}``. These forms are stored, so their meaning must never change. The
other keys of a tagged object are:

    value    the items of a plain tuple, set or dict; or the value as the `Codec` of its class writes it
    json     the text from the `Codec`, where parsing it would lose something, such as its type metadata
    items    the items of any other container, with the ``factory`` of a defaultdict or the ``maxlen`` of a deque
    scalar   the plain value of an instance of a subclass of `str`, `int`, `float` or `bytes`
    http     a request, a response or headers; see `http_messages.py`
    fields   the attributes; a model also has ``set`` (the fields that were set), ``extra`` and ``private``

The form depends on the value's *kind*, which `inspection/kinds.py` assigns; the table below has all kinds. The *parts*
of a value are its items and attributes. Shared and cyclic references survive: mutable objects are numbered from 0 in
the order in which they are written, and ``{"$type": "same", "value": 3}`` refers to number 3. `TaggedWriter` and
`TaggedReader` must therefore call `_remember` for the same objects, each before its parts:

    kind                                        form                                 numbered
    atom: a number, date, range, enum member    JSON's own, scalar, or by `Codec`    no
    tuple, frozenset and their subclasses       value or items                       no
    any other sequence, set or mapping          JSON's own, value or items           yes
    record: a model, dataclass or namespace     fields                               yes
    UserDict, UserList, ChainMap                fields                               yes
    buffer, array, or any other data            by `Codec`; a bytearray in hex       yes
    live: an iterator, callable, other object   http, or as a subclass decides       as a subclass decides

Reading calls no constructor or validator of a container or record, and it never imports a module: only classes that are
already loaded are found (see `class_names.py`).
"""

import math
from collections import ChainMap, UserDict, UserList, defaultdict, deque
from dataclasses import MISSING, fields, is_dataclass
from enum import Enum
from types import SimpleNamespace
from typing import Any, Final

from pydantic import BaseModel

from osprotocol._foundation import limits
from osprotocol._values.identity.content import canonical
from osprotocol._values.inspection.kinds import (
    LIVE_KINDS,
    SCALARS,
    attributes_of,
    container_base_of,
    kind_of,
    kind_of_class,
    set_attribute,
)
from osprotocol._values.json import decode, encode
from osprotocol._values.problems import find_problem
from osprotocol._values.serialization.codec import Codec
from osprotocol._values.serialization.provenance import digest_form
from osprotocol._values.tagged import http_messages
from osprotocol._values.tagged.class_names import class_named, stored_class_name
from osprotocol.errors import OSProtocolError

TYPE_KEY: Final = "$type"
"""The key of the tag that names a value's class."""
_REFERENCE_TAG = "same"
"""The tag of a reference to an object that was written earlier."""
_BUILTIN_CONTAINER_BY_TAG = {"tuple": tuple, "set": set, "frozenset": frozenset, "dict": dict}
"""The built-in containers that are tagged with a bare name, without a module."""


class UnstorableError(Exception):
    """A part of a value cannot be stored."""

    def __init__(self, part: Any) -> None:
        super().__init__(f"a value of type {type(part).__name__} cannot be stored")
        self.part = part


class TaggedWriter:
    """Writes values as tagged JSON data. Objects that the values of one writer share stay shared.

    `ExceptionWriter` (`exceptions.py`) and `ObjectWriter` (`objects.py`) override `_write_live_object`, to also store
    exceptions and instances of plain classes.

    Args:
        depth: how deeply the values are already nested in an enclosing value.

    Attributes:
        lost: descriptions of the parts that were dropped from values which could otherwise be stored.
    """

    def __init__(self, depth: int = 0) -> None:
        self.lost: list[str] = []
        self._depth = depth
        self._written: dict[int, tuple[int, Any]] = {}
        """By `id`, the number of each mutable object written so far, and the object, which keeps the id from being
        reused."""

    def write(self, value: Any) -> Any:
        """Return a value as tagged JSON data.

        Raises:
            UnstorableError: a part is not data, or is nested too deeply.
        """
        cls: type = type(value)
        if cls is float and not math.isfinite(value):
            return {TYPE_KEY: "float", "value": repr(value)}
        # `find_problem` says why JSON cannot hold a value, such as a string that is not valid Unicode. Such a scalar
        # continues to `write_with_codec`, which rejects it.
        if cls in SCALARS and find_problem(value) is None:
            return value
        if id(value) in self._written:
            number, _ = self._written[id(value)]
            return {TYPE_KEY: _REFERENCE_TAG, "value": number}
        # One level of a value can take several levels of JSON: the tagged object, its list of items, and a pair.
        if self._depth > limits.JSON_DEPTH // 4:
            raise UnstorableError(value)
        self._depth += 1
        try:
            return self._write_by_kind(value)
        finally:
            self._depth -= 1

    def _write_by_kind(self, value: Any) -> Any:
        """Write a value that is neither a JSON scalar nor a reference to an earlier object.

        Each form has its counterpart in `TaggedReader.read` or `TaggedReader._read_tagged`. A new form for an atom
        belongs in `_write_atom`, because atoms return before the tests of classes below.
        """
        cls: type = type(value)
        # `base` is the standard container that the class is or derives from, such as `dict` or `deque`; otherwise None.
        kind, base = kind_of_class(cls), container_base_of(cls)
        if kind in LIVE_KINDS:
            return self._write_live_object(value)
        if kind == "atom":
            return self._write_atom(value)
        # The reader can create a tuple or a frozenset only after its items, so these get no number.
        if base not in (tuple, frozenset):
            self._remember(value)
        if cls is list:
            return [self.write(item) for item in value]
        # A dict is written as a JSON object only if its keys are valid strings and none of them looks like the tag.
        if cls is dict and all(type(key) is str and key != TYPE_KEY and find_problem(key) is None for key in value):
            return {key: self.write(item) for key, item in value.items()}
        if cls is bytearray:
            return {TYPE_KEY: "bytearray", "value": value.hex()}
        if cls in _BUILTIN_CONTAINER_BY_TAG.values():
            return {TYPE_KEY: cls.__name__, "value": self._write_items(value, base)}
        if base is not None:
            return self._write_container(value, base)
        # The three wrappers keep their items in an attribute. What has no fields is a buffer, an array or a view.
        has_fields = kind == "record" or isinstance(value, UserDict | UserList | ChainMap)
        return self._write_fields(value) if has_fields else write_with_codec(value, self.lost)

    def _remember(self, value: Any) -> None:
        """Give an object the next number, so that later occurrences are written as references to it."""
        self._written[id(value)] = len(self._written), value

    def _write_live_object(self, value: Any) -> Any:
        """Write an iterator, a callable or an instance of an unknown class. Only httpx objects can be stored here."""
        message = http_messages.dump_message(value)
        if message is None:
            raise UnstorableError(value)
        return {TYPE_KEY: stored_class_name(type(value)), "http": message}

    def _write_atom(self, value: Any) -> dict[str, Any]:
        """Write an immutable value without parts, such as a date, an enum member or an instance of a `str` subclass."""
        cls: type = type(value)
        # `base` is None unless the class is a proper subclass of one of these four.
        base: Any = next((base for base in (str, int, float, bytes) if base in cls.__mro__[1:]), None)
        # Enum members and numpy scalars may derive from these bases too, but the codec has forms of its own for them.
        if base is None or isinstance(value, Enum) or cls.__module__.startswith("numpy"):
            return write_with_codec(value, self.lost)
        # This returns the value as its base class, and bypasses overrides such as __str__.
        (plain,) = base.__getnewargs__(value)
        return {
            TYPE_KEY: stored_class_name(cls),
            "scalar": self.write(plain),
            "fields": self._write_values(attributes_of(value)),
        }

    def _write_items(self, value: Any, base: Any) -> list[Any]:
        """Write a container's items, or a dict's pairs. Using the methods of `base` bypasses any overrides."""
        if isinstance(value, dict):
            return [[self.write(key), self.write(item)] for key, item in base.items(value)]
        return [self.write(item) for item in base.__iter__(value)]

    def _write_container(self, value: Any, base: Any) -> dict[str, Any]:
        """Write a deque or a subclass of a built-in container, with its items and its attributes."""
        data: dict[str, Any] = {TYPE_KEY: stored_class_name(type(value)), "items": self._write_items(value, base)}
        if isinstance(value, deque):
            data["maxlen"] = value.maxlen
        if isinstance(value, defaultdict) and value.default_factory is not None:
            if not isinstance(value.default_factory, type):
                raise UnstorableError(value.default_factory)
            data["factory"] = stored_class_name(value.default_factory)
        attributes = {name: attribute for name, attribute in attributes_of(value).items() if name != "default_factory"}
        return {**data, "fields": self._write_values(attributes)} if attributes else data

    def _write_fields(self, value: Any) -> dict[str, Any]:
        """Write an object as its attributes. A model also keeps its extra, private and explicitly set fields."""
        data: dict[str, Any] = {TYPE_KEY: stored_class_name(type(value))}
        if not isinstance(value, BaseModel):
            return {**data, "fields": self._write_values(attributes_of(value))}
        data |= {"fields": self._write_values(value.__dict__), "set": sorted(value.__pydantic_fields_set__)}
        for key, part in (("extra", value.__pydantic_extra__), ("private", value.__pydantic_private__)):
            if part is not None:
                data[key] = self._write_values(part)
        return data

    def _write_values(self, parts: dict[str, Any]) -> dict[str, Any]:
        """Write each value of a dict whose keys are attribute names."""
        return {name: self.write(part) for name, part in parts.items()}


def write_with_codec(value: Any, lost: list[str]) -> dict[str, Any]:
    """Return a value as a tagged object whose content the `Codec` of its class has written.

    A description of each part that the codec drops is appended to `lost`.

    Raises:
        UnstorableError: the value would not be read back the same.
    """
    cls: type = type(value)
    try:
        # The class is looked up by its stored name, as the reader will do. "a value" is how the codec's errors name the
        # value.
        text, restored = Codec[Any](class_named(stored_class_name(cls)), "a value").dump(
            value, lambda _, losses: lost.extend(f"a part of a {cls.__name__} ({loss.text})" for loss in losses)
        )
    except OSProtocolError, LookupError:
        raise UnstorableError(value) from None
    # `canonical` reduces a value to JSON, so that arrays and classes without an `__eq__` can be compared too.
    if type(restored) is not cls or canonical(restored) != canonical(value):
        raise UnstorableError(value)
    # `canonical` sees only the mask of a secret such as a `SecretStr`, so the secret itself is compared too.
    if hasattr(value, "get_secret_value") and restored != value:
        raise UnstorableError(value)
    # `digest_form` is borrowed here to drop the type metadata that reading the value does not need.
    text = digest_form(text)
    # Store parsed data instead of text if that loses nothing, so that secrets in it are redacted like any others.
    data = decode(text)
    if encode(data) == text.decode():
        return {TYPE_KEY: stored_class_name(cls), "value": data}
    return {TYPE_KEY: stored_class_name(cls), "json": text.decode()}


class TaggedReader:
    """Reads what one `TaggedWriter` wrote. The values must be read in the order in which they were written.

    Subclasses override `_read_live_object` to read more kinds of objects.
    """

    def __init__(self) -> None:
        self._objects: list[Any] = []
        """The mutable objects read so far. An object's index is the number that the writer gave it."""

    def read(self, data: Any) -> Any:
        """Return the value that tagged JSON data describes.

        Raises:
            LookupError: the data names a class that is not loaded.
        """
        if isinstance(data, list):
            # A container gets its number before its items are read, because they may refer to it.
            items = self._remember([])
            items.extend(map(self.read, data))
            return items
        if not isinstance(data, dict):
            return data
        if TYPE_KEY not in data:
            mapping = self._remember({})
            mapping.update(self._read_values(data))
            return mapping
        return self._read_tagged(data[TYPE_KEY], data)

    def _read_tagged(self, name: str, data: dict[str, Any]) -> Any:
        """Read an object whose ``$type`` is `name`. Its other keys say in which form it was written."""
        if name == "float":
            return float(data["value"])
        if name == _REFERENCE_TAG:
            return self._objects[data["value"]]
        if name == "bytearray":
            return self._remember(bytearray.fromhex(data["value"]))
        if name in _BUILTIN_CONTAINER_BY_TAG:
            # A built-in container has its items under "value", where a subclass has them under "items".
            return self._read_container(_BUILTIN_CONTAINER_BY_TAG[name], {"items": data["value"]})
        cls = class_named(name)
        if "scalar" in data:
            plain = self.read(data["scalar"])
            # For a subclass of `str`, this is ``str.__new__(cls, plain)``, which bypasses the subclass's constructor.
            return self._set_attributes(type(plain).__new__(cls, plain), data)
        if "items" in data:
            return self._read_container(cls, data)
        if "fields" in data:
            return self._read_fields(cls, data)
        if kind_of_class(cls) in LIVE_KINDS:
            return self._read_live_object(cls, data)
        # What remains was written by `write_with_codec`. Of that, the writer has numbered all but the atoms.
        value = Codec[Any](cls, "a value").load(data.get("json") or encode(data["value"]))
        return value if kind_of(value) == "atom" else self._remember(value)

    def _remember(self, value: Any) -> Any:
        """Give an object the next number, as `TaggedWriter._remember` did, and return the object."""
        self._objects.append(value)
        return value

    def _read_live_object(self, cls: type, data: dict[str, Any]) -> Any:
        """Read an object that `TaggedWriter._write_live_object` wrote."""
        # The class was data when the value was written, or the value needs the reader of a subclass.
        if "http" not in data:
            raise LookupError(f"the class {stored_class_name(cls)} is not one of data")
        return http_messages.load_message(cls, data["http"])

    def _read_container(self, cls: Any, data: dict[str, Any]) -> Any:
        """Create a container and fill it with the methods of its built-in base, so that a subclass's do not run."""
        base = container_base_of(cls)
        if base in (tuple, frozenset):
            # As in the writer, these two get no number.
            container = base.__new__(cls, [self.read(item) for item in data["items"]])
        else:
            container = self._remember(base.__new__(cls))
            if issubclass(base, dict):
                for key, item in data["items"]:
                    base.__setitem__(container, self.read(key), self.read(item))
            elif base is deque:
                base.__init__(container, list(map(self.read, data["items"])), data["maxlen"])
            else:
                base.__init__(container, list(map(self.read, data["items"])))
        if "factory" in data:
            container.default_factory = class_named(data["factory"])
        return self._set_attributes(container, data)

    def _set_attributes(self, instance: Any, data: dict[str, Any]) -> Any:
        """Set the stored attributes on an instance, and return the instance."""
        for name, value in self._read_values(data.get("fields", {})).items():
            set_attribute(instance, name, value)
        return instance

    def _read_fields(self, cls: Any, data: dict[str, Any]) -> Any:
        """Create an instance from its stored attributes, without calling its constructor or validators."""
        base: Any = SimpleNamespace if issubclass(cls, SimpleNamespace) else object
        instance = self._remember(base.__new__(cls))
        attributes = self._read_values(data["fields"])
        if issubclass(cls, BaseModel):
            # pydantic expects None, and not an empty dict, where the writer found None.
            for key in ("extra", "private"):
                part_by_name = self._read_values(data[key]) if key in data else None
                object.__setattr__(instance, f"__pydantic_{key}__", part_by_name)
            object.__setattr__(instance, "__pydantic_fields_set__", set(data["set"]))
        for name, value in (attributes | _new_defaults(cls, attributes)).items():
            set_attribute(instance, name, value)
        return instance

    def _read_values(self, data: dict[str, Any]) -> dict[str, Any]:
        """Read each value of a dict whose keys are strings."""
        return {name: self.read(part) for name, part in data.items()}


def _new_defaults(cls: Any, stored: dict[str, Any]) -> dict[str, Any]:
    """Return the defaults of the fields that a class has gained since the `stored` attributes were written."""
    if issubclass(cls, BaseModel):
        new_fields = {
            name: field for name, field in cls.model_fields.items() if name not in stored and not field.is_required()
        }
        return {
            name: field.get_default(call_default_factory=True, validated_data=stored)
            for name, field in new_fields.items()
        }
    defaults = {}
    for field in fields(cls) if is_dataclass(cls) else ():
        if field.name in stored:
            continue
        if field.default_factory is not MISSING:
            defaults[field.name] = field.default_factory()
        elif field.default is not MISSING:
            defaults[field.name] = field.default
    return defaults
