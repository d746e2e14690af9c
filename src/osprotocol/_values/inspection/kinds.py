"""The one model of values: which kind a value is, and what its parts are.

Digests, copies, excerpts and storage all ask here. Looking at a value never consumes or changes it, and never imports a
library: a value can only come from one that is already loaded.
"""

from __future__ import annotations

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
atom: immutable and without parts, such as a number, a text, a date or an enum member.
sequence, set, mapping: the containers of the standard library, their subclasses, and views of dicts.
record: named fields: a pydantic model, a dataclass, an attrs class, a namespace.
buffer: mutable bytes or numbers: `bytearray`, `memoryview`, `array.array`.
array: an array, frame, series, index or table of numpy, pandas, polars or Arrow.
iterator: can be read only once: a generator, `zip`, a stream, an open file.
callable: a function, a method, a partial or a class.
object: an instance of any other class, such as a client or a lock.
"""

SCALARS: Final = frozenset((str, int, float, bool, type(None)))
"""The classes of JSON's own scalars."""
LIVE: Final = frozenset(("iterator", "callable", "object"))
"""The kinds that are not data: they are never copied, and their content is not known for certain."""

_ATOMS: Final = (
    *(str, int, float, complex, bytes, NoneType, EllipsisType, range, slice, Enum),
    *(date, time, timedelta, tzinfo, Decimal, Fraction, PurePath, UUID, UserString, re.Pattern, Document),
)
_VIEWS: Final[tuple[type, ...]] = (type({}.keys()), type({}.values()), type({}.items()))
_BY_BASE: Final[tuple[tuple[Kind, tuple[type, ...]], ...]] = (
    ("atom", _ATOMS),
    ("record", (BaseModel, SimpleNamespace)),
    ("sequence", (list, tuple, deque, UserList, *_VIEWS)),
    ("set", (set, frozenset)),
    ("mapping", (dict, UserDict, ChainMap, MappingProxyType)),
    ("buffer", (bytearray, memoryview, array)),
    ("callable", (FunctionType, MethodType, BuiltinFunctionType, partial, type)),
    ("iterator", (Iterator, AsyncIterator, IOBase, CoroutineType)),
)
_BY_LIBRARY: Final[tuple[tuple[Kind, str, str], ...]] = (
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
_BASES: tuple[Any, ...] = (OrderedDict, dict, list, deque, set, frozenset, tuple)
_NO_DATA: Final = {"unittest.mock": ("NonCallableMock",), "numpy": ("memmap",)}
"""Classes that look like iterators or data and are not: a mock has every method, and a memory map is a file."""


@lru_cache(maxsize=1_024)
def kind_of_class(cls: type) -> Kind:
    """The kind of the instances of a class."""
    if any(base.__name__ in _NO_DATA.get(base.__module__, ()) for base in cls.__mro__):
        return "object"
    for kind, bases in _BY_BASE:
        if issubclass(cls, bases):
            return kind
    for kind, module, names in _BY_LIBRARY:
        found = (getattr(sys.modules.get(module), name, None) for name in names.split())
        if any(base in cls.__mro__ for base in found):
            return kind
    return "record" if is_dataclass(cls) or hasattr(cls, "__attrs_attrs__") else "object"


def kind_of(value: Any) -> Kind:
    """The kind of a value."""
    return kind_of_class(type(value))  # type: ignore[arg-type]


def library_of(cls: type) -> str:
    """The library of an array's class, also if the class is a subclass from elsewhere."""
    libraries = (base.__module__.partition(".")[0] for base in cls.__mro__)
    return next(name for name in libraries if name in ("numpy", "pandas", "polars", "pyarrow"))


def attributes_of(instance: Any) -> dict[str, Any]:
    """What an instance stores in its dictionary and its slots. No property or `__getattr__` is called."""
    state: Any = object.__getstate__(instance)
    if isinstance(state, tuple):
        return {**(state[0] or {}), **state[1]}
    return dict(state or {})


def is_native(cls: type) -> bool:
    """Whether its instances have state outside of their attributes."""
    if any(isinstance(vars(base).get("__new__"), BuiltinFunctionType) for base in cls.__mro__[:-1]):
        return True
    return not cls.__dictoffset__ and not hasattr(cls, "__slots__")


def fields_of(record: Any) -> dict[str, Any]:
    """The fields of a record by name, a model's extra fields included. One that has no value yet is left out."""
    cls = type(record)
    if isinstance(record, BaseModel):
        held = record.__dict__
        return {name: held[name] for name in cls.model_fields if name in held} | (record.__pydantic_extra__ or {})
    names = _field_names(cls)  # type: ignore[arg-type]
    if names is None:
        return dict(vars(record))
    return {name: getattr(record, name) for name in names if hasattr(record, name)}


@lru_cache(maxsize=1_024)
def _field_names(cls: type) -> list[str] | None:
    declared = fields(cls) if is_dataclass(cls) else getattr(cls, "__attrs_attrs__", None)
    return None if declared is None else [field.name for field in declared]


def fields_at_default(record: Any) -> list[str]:
    """The fields of a record that nobody gave a value other than the one that its class gives them."""
    cls, values = type(record), fields_of(record)
    if isinstance(record, BaseModel):
        return [name for name in values if name not in record.model_fields_set]
    if is_dataclass(cls):
        defaults = {
            one.name: one.default if one.default_factory is MISSING else one.default_factory() for one in fields(cls)
        }
    else:
        defaults = {one.name: _attrs_default(one.default, record) for one in getattr(cls, "__attrs_attrs__", ())}
    return [name for name, default in defaults.items() if name in values and repr(default) == repr(values[name])]


def _attrs_default(default: Any, record: Any) -> Any:
    if type(default).__name__ != "Factory":
        return default
    return default.factory(record) if default.takes_self else default.factory()


_PARTS: Final[dict[Kind, Callable[[Any], Any]]] = {
    "sequence": enumerate,
    "set": enumerate,
    "mapping": lambda mapping: iter(mapping.items()),
    "record": lambda record: iter(fields_of(record).items()),
}


def parts_of(value: Any) -> Iterator[tuple[Any, Any]]:
    """The parts of a container or record, each with its index, key or name. Other kinds have none."""
    parts = _PARTS.get(kind_of(value))
    return iter(()) if parts is None else parts(value)


def set_field(record: Any, name: str, part: Any) -> None:
    """Put a value in a field, also of a frozen record, without validation and without marking it as set."""
    if not isinstance(record, BaseModel):
        object.__setattr__(record, name, part)
    elif name in (record.__pydantic_extra__ or ()):
        record.__pydantic_extra__[name] = part  # type: ignore[index]
    else:
        record.__dict__[name] = part


def base_of(cls: type) -> Any:
    """The container of the standard library whose items the instances of a class have; None if they have none."""
    return next((base for base in _BASES if issubclass(cls, base)), None)


def set_attribute(instance: Any, name: str, value: Any) -> None:
    """Put a value where `attributes_of` finds it. No property and no `__setattr__` is called."""
    if isinstance(getattr(type(instance), name, None), MemberDescriptorType) or not hasattr(instance, "__dict__"):
        object.__setattr__(instance, name, value)
    else:
        instance.__dict__[name] = value
