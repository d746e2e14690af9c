"""Classifies Python values into a few kinds, and reads and writes their parts.

Digests, copies, excerpts and storage all use this module, so that they agree on what is data. `Kind` lists the kinds.
The *parts* of a value are the items of a container or the fields of a record, and a *record* is an object with named
fields, such as a dataclass.

Only `set_field` and `set_attribute` change a value, and nothing consumes one. No library is imported, because a value
can only come from a library that is already loaded.

A new class needs an entry in `_BASES_BY_KIND` or `_LIBRARY_CLASSES`; its kind decides its digest and its stored form.
An array of a new library also needs `library_of`, `identity/array_content.py` and `array_cells.py` to know it. A new
kind needs a case wherever code dispatches on kinds, above all in `identity/content.py`, `identity/copies.py`,
`serialization/roundtrip.py`, `state/shallow_copies.py` and `tagged/data.py`.
"""

import re
import sys
from array import array
from collections import ChainMap, OrderedDict, UserDict, UserList, UserString, deque
from collections.abc import AsyncIterator, Callable, Iterator
from dataclasses import MISSING, fields, is_dataclass
from datetime import date, time, timedelta, tzinfo
from decimal import Decimal
from enum import Enum
from fractions import Fraction
from functools import lru_cache, partial
from io import IOBase
from pathlib import PurePath
from types import (
    BuiltinFunctionType,
    CoroutineType,
    EllipsisType,
    FunctionType,
    MappingProxyType,
    MemberDescriptorType,
    MethodType,
    NoneType,
    SimpleNamespace,
)
from typing import Any, Final, Literal, TypeAlias
from uuid import UUID

from pydantic import BaseModel

from osprotocol.documents import Document

Kind: TypeAlias = Literal[
    "atom", "sequence", "set", "mapping", "record", "buffer", "array", "iterator", "callable", "object"
]
"""
atom: immutable and without parts, such as a number, a string, a date or an enum member.
sequence, set, mapping: the containers of the standard library, their subclasses, and views of dicts.
record: an object with named fields: a pydantic model, a dataclass, an attrs class or a namespace.
buffer: mutable bytes or numbers: `bytearray`, `memoryview`, `array.array`.
array: an array, frame, series, index or table of numpy, pandas, polars or Arrow.
iterator: can be read only once: a generator, `zip`, a stream, an open file.
callable: a function, a method, a partial or a class.
object: an instance of any other class, such as a client or a lock.
"""

SCALARS: Final = frozenset((str, int, float, bool, type(None)))
"""The classes of JSON's own scalars."""
LIVE_KINDS: Final = frozenset(("iterator", "callable", "object"))
"""The kinds that are not data: they are never copied, and their content is not known for certain."""

_ATOMS: Final = (
    *(str, int, float, complex, bytes, NoneType, EllipsisType, range, slice, Enum),
    *(date, time, timedelta, tzinfo, Decimal, Fraction, PurePath, UUID, UserString, re.Pattern, Document),
)
_VIEWS: Final[tuple[type, ...]] = (type({}.keys()), type({}.values()), type({}.items()))
_BASES_BY_KIND: Final[tuple[tuple[Kind, tuple[type, ...]], ...]] = (
    ("atom", _ATOMS),
    ("record", (BaseModel, SimpleNamespace)),
    ("sequence", (list, tuple, deque, UserList, *_VIEWS)),
    ("set", (set, frozenset)),
    ("mapping", (dict, UserDict, ChainMap, MappingProxyType)),
    ("buffer", (bytearray, memoryview, array)),
    ("callable", (FunctionType, MethodType, BuiltinFunctionType, partial, type)),
    ("iterator", (Iterator, AsyncIterator, IOBase, CoroutineType)),
)
"""The base classes of each kind. The first match wins, so an enum member is an atom whatever else it derives from."""
_LIBRARY_CLASSES: Final[tuple[tuple[Kind, str, str], ...]] = (
    ("atom", "numpy", "number bool_ datetime64 dtype"),
    ("atom", "pandas", "Period Interval"),
    ("atom", "pandas.tseries.offsets", "BaseOffset"),
    ("atom", "pandas.api.typing", "NAType"),
    ("atom", "ipaddress", "IPv4Address IPv6Address IPv4Network IPv6Network"),
    ("atom", "pydantic.networks", "AnyUrl _BaseMultiHostUrl NameEmail"),
    ("atom", "pydantic.types", "_SecretBase"),
    ("atom", "pydantic_core", "Url MultiHostUrl"),
    ("record", "argparse", "Namespace"),
    ("array", "numpy", "ndarray void"),
    ("array", "pandas", "DataFrame Series Index"),
    ("array", "pandas.api.extensions", "ExtensionArray"),
    ("array", "polars", "DataFrame Series"),
    ("array", "pyarrow", "Table RecordBatch Array ChunkedArray"),
)
"""Classes that are looked up only if their module is loaded, as (kind, module, space-separated class names)."""
_CONTAINER_BASES: tuple[Any, ...] = (OrderedDict, dict, list, deque, set, frozenset, tuple)
"""The containers that `container_base_of` returns. `OrderedDict` must come before `dict`, from which it derives."""
_NOT_DATA_CLASSES: Final = {"unittest.mock": ("NonCallableMock",), "numpy": ("memmap",)}
"""By module, the classes that only look like iterators or data: a mock has every method, and a memory map is a file."""


@lru_cache(maxsize=1_024)
def kind_of_class(cls: type) -> Kind:
    """Return the kind of a class's instances.

    The first match wins, in this order: `_NOT_DATA_CLASSES`, `_BASES_BY_KIND`, `_LIBRARY_CLASSES`, dataclasses and
    attrs classes. So a dataclass that derives from `dict` is a mapping, and a named tuple is a sequence.
    """
    if any(base.__name__ in _NOT_DATA_CLASSES.get(base.__module__, ()) for base in cls.__mro__):
        return "object"
    for kind, bases in _BASES_BY_KIND:
        if issubclass(cls, bases):
            return kind
    for kind, module, names in _LIBRARY_CLASSES:
        library_classes = (getattr(sys.modules.get(module), name, None) for name in names.split())
        if any(base in cls.__mro__ for base in library_classes):
            return kind
    return "record" if is_dataclass(cls) or hasattr(cls, "__attrs_attrs__") else "object"


def kind_of(value: Any) -> Kind:
    """Return the kind of a value, which depends only on its class."""
    return kind_of_class(type(value))  # type: ignore[arg-type]


def library_of(cls: type) -> str:
    """Return the name of the library that an array class comes from, even for a subclass defined elsewhere."""
    libraries = (base.__module__.partition(".")[0] for base in cls.__mro__)
    return next(name for name in libraries if name in ("numpy", "pandas", "polars", "pyarrow"))


def attributes_of(instance: Any) -> dict[str, Any]:
    """Return a new dict of the attributes in an instance's `__dict__` and slots, private ones included.

    No property or `__getattr__` is called. In contrast, `fields_of` returns only the fields of a record.
    """
    state: Any = object.__getstate__(instance)
    # With slots, the state is a pair: the instance dict or None, and the values of the slots.
    if isinstance(state, tuple):
        attributes, slots = state
        return {**(attributes or {}), **slots}
    return dict(state or {})


def is_native(cls: type) -> bool:
    """Return whether a class is implemented in C, at least in part, so that `attributes_of` may miss some state."""
    # Every class inherits the built-in __new__ of object, so that last base is skipped.
    if any(isinstance(vars(base).get("__new__"), BuiltinFunctionType) for base in cls.__mro__[:-1]):
        return True
    # The instances of a class that is written in Python have a `__dict__` (a nonzero offset) or slots.
    return not cls.__dictoffset__ and not hasattr(cls, "__slots__")


def fields_of(record: Any) -> dict[str, Any]:
    """Return a record's fields by name, including a model's extra fields. Fields without a value are omitted."""
    cls = type(record)
    if isinstance(record, BaseModel):
        attributes = record.__dict__
        declared = {name: attributes[name] for name in cls.model_fields if name in attributes}
        return declared | (record.__pydantic_extra__ or {})
    names = _field_names(cls)  # type: ignore[arg-type]
    if names is None:
        # A namespace declares no fields, so all its attributes count.
        return dict(vars(record))
    return {name: getattr(record, name) for name in names if hasattr(record, name)}


@lru_cache(maxsize=1_024)
def _field_names(cls: type) -> list[str] | None:
    """Return the field names of a dataclass or an attrs class; None for a class that declares no fields."""
    declared = fields(cls) if is_dataclass(cls) else getattr(cls, "__attrs_attrs__", None)
    return None if declared is None else [field.name for field in declared]


def fields_at_default(record: Any) -> list[str]:
    """Return the names of the fields that still have their defaults.

    For a pydantic model, these are the fields that were never set. Other records do not track that, so the `repr` of
    each value is compared with that of its default, which calls the default factories. A field that was explicitly
    given its default value then counts too.
    """
    cls, values = type(record), fields_of(record)
    if isinstance(record, BaseModel):
        return [name for name in values if name not in record.model_fields_set]
    if is_dataclass(cls):
        defaults = {
            field.name: field.default if field.default_factory is MISSING else field.default_factory()
            for field in fields(cls)
        }
    else:
        defaults = {field.name: _attrs_default(field.default, record) for field in getattr(cls, "__attrs_attrs__", ())}
    return [name for name, default in defaults.items() if name in values and repr(default) == repr(values[name])]


def _attrs_default(default: Any, record: Any) -> Any:
    """Return the default of an attrs field, calling its factory if it has one."""
    if type(default).__name__ != "Factory":
        return default
    return default.factory(record) if default.takes_self else default.factory()


_PART_ITERATOR_BY_KIND: Final[dict[Kind, Callable[[Any], Any]]] = {
    "sequence": enumerate,
    "set": enumerate,
    "mapping": lambda mapping: iter(mapping.items()),
    "record": lambda record: iter(fields_of(record).items()),
}


def parts_of(value: Any) -> Iterator[tuple[Any, Any]]:
    """Iterate over the parts of a container or record, as (index, key or name, part). Other kinds have no parts."""
    iterate_parts = _PART_ITERATOR_BY_KIND.get(kind_of(value))
    return iter(()) if iterate_parts is None else iterate_parts(value)


def set_field(record: Any, name: str, part: Any) -> None:
    """Set a field without validating it or marking it as set, even if the record is frozen."""
    if not isinstance(record, BaseModel):
        object.__setattr__(record, name, part)
    elif name in (record.__pydantic_extra__ or ()):
        record.__pydantic_extra__[name] = part  # type: ignore[index]
    else:
        record.__dict__[name] = part


def container_base_of(cls: type) -> Any:
    """Return the standard container class, such as `dict` or `deque`, that a class derives from; None if none."""
    return next((base for base in _CONTAINER_BASES if issubclass(cls, base)), None)


def set_attribute(instance: Any, name: str, value: Any) -> None:
    """Set an attribute directly in an instance's slot or `__dict__`. No property or `__setattr__` is called."""
    if isinstance(getattr(type(instance), name, None), MemberDescriptorType) or not hasattr(instance, "__dict__"):
        object.__setattr__(instance, name, value)
    else:
        instance.__dict__[name] = value
