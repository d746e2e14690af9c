"""What a value does, as text: two values behave the same if their descriptions are equal."""

import argparse
import dataclasses
import io
import zlib
from array import array
from collections import defaultdict, deque
from collections.abc import (
    ItemsView,
    Iterable,
    Iterator,
    KeysView,
    Mapping,
    MutableMapping,
    MutableSequence,
    ValuesView,
)
from contextlib import suppress
from datetime import datetime, time
from types import SimpleNamespace
from typing import Any
from zoneinfo import ZoneInfo

import attrs
import numpy as np
import pandas as pd
import polars as pl
from pydantic import BaseModel, ValidationError

from tests.oracle.specimens import CONNECTION, LOCK, Plain, Slotted

_SEQUENCES = (MutableSequence, tuple, KeysView, ValuesView, ItemsView)
_LONGEST = 20_000
_SPOILED = "spoiled"


def describe(value: Any) -> str:
    """The type and content of a value, with all that `==` overlooks: dtype, zone, bound, order, unset fields.

    It reads iterators and streams to their end.
    """
    text = _describe(value)
    return text if len(text) <= _LONGEST else f"{text[:80]}... with checksum {zlib.crc32(ascii(text).encode())}"


def _describe(value: Any) -> str:
    name = type(value).__name__.partition("[")[0]
    if value is CONNECTION or value is LOCK:
        return f"the {name}"
    if isinstance(value, np.ndarray | np.generic | pd.DataFrame | pd.Series | pd.Index | pl.DataFrame | pl.Series):
        return f"{type(value).__module__.partition('.')[0]}.{name}({_array(value)})"
    if isinstance(value, datetime | time):
        zone = value.tzinfo.key if isinstance(value.tzinfo, ZoneInfo) else None
        return f"{name}({value.isoformat()}, zone={zone}, fold={value.fold})"
    if isinstance(value, BaseException):
        return f"{name}({_error(value)})"
    if isinstance(value, BaseModel):
        fields = _fields(value) | (value.model_extra or {}) | (value.__pydantic_private__ or {})
        return f"{name}({_named(fields)}, set={sorted(value.model_fields_set)})"
    if isinstance(value, Plain | Slotted):
        return f"{name}({describe(value.content)})"
    if fields := _fields(value):
        return f"{name}({_named(fields)})"
    if isinstance(value, Mapping):
        factory = f", default={value.default_factory}" if isinstance(value, defaultdict) else ""
        return f"{name}({', '.join(f'{describe(key)}: {describe(item)}' for key, item in value.items())}{factory})"
    if isinstance(value, set | frozenset):
        return f"{name}({', '.join(sorted(map(describe, value)))})"
    if isinstance(value, memoryview):
        return f"{name}({value.tolist()}, {value.format})"
    if isinstance(value, io.IOBase):
        return f"{name}({value.read()!r})"
    if isinstance(value, (*_SEQUENCES, Iterator)) and not isinstance(value, bytearray | array):
        return f"{name}({_each(value)}{f', maxlen={value.maxlen}' if isinstance(value, deque) else ''})"
    return repr(value)


def _each(values: Iterable[Any]) -> str:
    return ", ".join(map(describe, values))


def _named(fields: Mapping[str, Any]) -> str:
    return ", ".join(f"{name}={describe(value)}" for name, value in fields.items())


def _fields(value: Any) -> dict[str, Any]:
    if isinstance(value, BaseModel):
        names = list(type(value).model_fields)
    elif dataclasses.is_dataclass(value):
        names = [field.name for field in dataclasses.fields(value)]
    elif attrs.has(type(value)):
        names = list(attrs.fields_dict(type(value)))
    else:
        names = list(vars(value)) if isinstance(value, SimpleNamespace | argparse.Namespace) else []
    return {name: getattr(value, name) for name in names}


def _array(value: Any) -> str:
    if isinstance(value, pd.DataFrame):
        return f"{_array(value.columns)}; {_each(column for _, column in value.items())}"
    if isinstance(value, pd.Series):
        return f"{value.name!r}, {value.tolist()}, {value.dtype!r}, index={_array(value.index)}"
    if isinstance(value, pd.Index):
        return f"{list(value.names)}, {value.tolist()}, {value.dtype!r}"
    if isinstance(value, pl.DataFrame):
        return _each(value.get_columns())
    if isinstance(value, pl.Series):
        return f"{value.name!r}, {value.to_list()}, {value.dtype}"
    flags = "" if isinstance(value, np.generic) or value.flags.writeable else ", read-only"
    return f"{value.tolist()}, {value.dtype}, shape={value.shape}{flags}"


def _error(error: BaseException) -> str:
    if isinstance(error, ValidationError):
        return repr([(one["type"], one["loc"], one["msg"]) for one in error.errors()])
    names = ("errno", "filename", "returncode", "cmd", "item", "missing", "reason", "code")
    return f"{str(error)!r}, {_named({name: getattr(error, name) for name in names if hasattr(error, name)})}"


def spoil(value: Any) -> None:
    """Change all data in a value in place. Live objects stay as they are."""
    if isinstance(value, np.ndarray):
        value[...] = np.zeros_like(value)
    elif isinstance(value, pd.DataFrame | pd.Series):
        if value.size:
            value.iloc[0] = value.iloc[-1]
        value.index = range(7, 7 + len(value))
    elif isinstance(value, pl.DataFrame):
        value.columns = [f"{_SPOILED} {name}" for name in value.columns]
    elif isinstance(value, pl.Series):
        value.append(value.clone())
    elif isinstance(value, bytearray | array):
        value.reverse()
    elif isinstance(value, memoryview):
        if not value.readonly:
            value[0] += 1
    elif fields := _fields(value):
        for name, part in fields.items():
            spoil(part)
            with suppress(AttributeError, ValidationError):  # it is frozen
                setattr(value, name, _SPOILED)
    elif isinstance(value, (Mapping, set, *_SEQUENCES)):
        for part in value.values() if isinstance(value, Mapping) else value:
            spoil(part)
        if isinstance(value, MutableMapping | MutableSequence | set):
            value.clear()
