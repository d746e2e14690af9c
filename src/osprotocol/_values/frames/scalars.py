"""Converts the scalars of numpy and pandas to plain JSON and back.

A scalar such as ``np.float32(1.5)`` is stored as the plain ``1.5``, which any client can read. A *note* in the value's
type metadata says how to restore it. Stored values have these notes:

    numpy    [dtype], or [dtype, text] for NaN and the infinities, whose JSON is null
    pandas   [class name, nanoseconds, unit] for a Timestamp or Timedelta; [class name] for NaT and NA

`_values/serialization/` writes a scalar with `to_data` and `notes_on`. It loads one in two stages. First pydantic
validates the JSON, and calls `convert` if the declared type is a scalar class. Then `restore_numpy` or `restore_pandas`
applies the note to that *loaded value*. A named time zone has a note of its own, which `serialization/restoration.py`
applies afterward.

A dtype's ``kind`` is one of numpy's letters: b boolean, i and u integer, f float, c complex, m timedelta, M datetime, S
bytes and U string. Both libraries are optional, and are imported only to restore a scalar.
"""

import math
import sys
from collections.abc import Callable
from datetime import datetime, timedelta
from functools import lru_cache
from typing import Any

from pydantic_core import SchemaValidator, core_schema

from osprotocol._values.type_metadata import Notes

_TIMEDELTA_VALIDATOR = SchemaValidator(core_schema.timedelta_schema())


def _name_of(cls: type) -> str | None:
    numpy, pandas = sys.modules.get("numpy"), sys.modules.get("pandas")
    # A `numpy.void` is a row of a structured array, which does not count as a scalar.
    if numpy is not None and issubclass(cls, numpy.generic) and not issubclass(cls, numpy.void):
        return "numpy"
    if pandas is not None and cls in (pandas.Timestamp, pandas.Timedelta, type(pandas.NaT), type(pandas.NA)):
        return cls.__name__
    return None


name_of: Callable[[type], str | None] = lru_cache(maxsize=1_024)(_name_of)
"""Returns ``"numpy"`` for the class of a numpy scalar, the class's name for a pandas scalar, and otherwise None."""


def to_data(value: Any) -> Any:
    """Return the JSON data of a scalar that pydantic cannot write.

    NaN, the infinities, and the NaT and NA of pandas become None. The NaT of numpy is written like other values of its
    dtype.
    """
    # Of the pandas scalars, only NaT and NA come here. Timestamp and Timedelta subclass Python's types, which pydantic
    # writes.
    if name_of(type(value)) != "numpy":
        return None
    # A timedelta64 is stored as a count. Its unit is part of the dtype in the note.
    if value.dtype.kind == "m":
        return int(value.astype("int64"))
    plain = value.item()
    if type(plain) is float and not math.isfinite(plain):
        return None
    # Booleans, integers and floats stay as they are. Others, such as complex numbers and dates, become strings.
    return plain if value.dtype.kind in "biuf" and type(plain) in (bool, int, float) else str(value)


def notes_on(value: Any) -> Notes:
    """Return the note from which a numpy or pandas scalar can be restored."""
    name = name_of(type(value))
    if name == "numpy":
        dtype = value.dtype
        non_finite = [str(float(value))] if dtype.kind == "f" and not math.isfinite(value) else []
        # The dtype of bytes ("S") or a string ("U") includes the length, which the note does not need.
        return {"numpy": [dtype.kind if dtype.kind in "SU" else dtype.str, *non_finite]}
    if name == "Timestamp":
        return {"pandas": [name, value.nanosecond, value.unit]}
    return {"pandas": [name, value.nanoseconds, value.unit] if name == "Timedelta" else [name]}


def restore_numpy(value: Any, note: list[str]) -> Any:
    """Restore a numpy scalar from its loaded value and its note.

    The value is returned unchanged if it is not a scalar. Without numpy it stays a Python value, which for a number is
    equal to the original.

    Raises:
        ValueError: the note's dtype is not that of a scalar.
    """
    dtype_name, *non_finite = note
    # The JSON is null, which a declared type may already have turned into NaN. Only NaN is unequal to itself.
    if non_finite and (value is None or value != value):
        value = float(non_finite[0])
    try:
        import numpy as np
    except ImportError:
        return value
    if not isinstance(value, str | bytes | int | float | complex | np.generic):
        return value
    dtype = np.dtype(dtype_name)
    if dtype.kind in "SU":
        return dtype.type(value)
    if dtype.kind not in "biufcmM":
        raise ValueError(f"{dtype_name} is not the dtype of a scalar")
    # `convert` may have given a timedelta64 a provisional unit, so only its count is used. Indexing with () extracts
    # the scalar.
    return np.array(value.astype("int64") if isinstance(value, np.timedelta64) else value, dtype)[()]


def restore_pandas(value: Any, note: list[Any]) -> Any:
    """Restore a pandas scalar from its note and its loaded value: JSON data, a datetime or a timedelta.

    A value that does not fit the note is returned unchanged.

    Raises:
        ImportError: pandas is not installed, and no Python value is equal, as for NaT, NA or a time with nanoseconds.
    """
    name, *details = note
    try:
        import pandas as pd
    except ImportError:
        # `details[0]` is the nanoseconds. Without any, Python's own datetime or timedelta is equal.
        if details and not details[0]:
            return value
        raise
    if name in ("NaTType", "NAType"):
        return pd.NaT if name == "NaTType" else pd.NA
    nanoseconds, unit = details
    if name == "Timestamp" and isinstance(value, str | datetime):
        return pd.Timestamp(value).as_unit(unit).replace(nanosecond=nanoseconds)
    if name == "Timedelta" and isinstance(value, str | timedelta):
        span = pd.Timedelta(_TIMEDELTA_VALIDATOR.validate_python(value)).as_unit(unit)
        # Add only the nanoseconds that the loaded value has lost.
        return span + pd.Timedelta(nanoseconds - span.nanoseconds, "ns") if nanoseconds else span
    return value


def convert(cls: type, value: Any) -> Any:
    """Convert a value to a declared scalar class. Pydantic calls this as the validator of that class.

    Raises:
        ValueError: the value cannot be converted.
    """
    if isinstance(value, cls):
        return value
    name, message = name_of(cls), f"must be a {cls.__name__}"
    if name in ("NaTType", "NAType"):
        raise ValueError(message)
    try:
        if name == "Timedelta":
            return cls(_TIMEDELTA_VALIDATOR.validate_python(value))
        if name == "Timestamp":
            scalar = cls(value) if isinstance(value, str | datetime) else None
        else:
            scalar = _convert_to_numpy(cls, value)
    except TypeError, ArithmeticError, ValueError:
        scalar = None
    if scalar is None:
        raise ValueError(message)
    return scalar


def _convert_to_numpy(cls: type, value: Any) -> Any:
    """Convert a value to a numpy scalar class. Return None if it does not fit, as 1.5 does not fit an integer."""
    np = sys.modules["numpy"]
    if value is None and issubclass(cls, np.floating):
        value = math.nan
    if not isinstance(value, str | int | float | complex | np.generic):
        return None
    if cls in (np.generic, np.number, np.integer, np.signedinteger, np.unsignedinteger, np.inexact, np.floating):
        scalar = np.array(value)[()]  # the class is abstract, so the note supplies the exact dtype later
        # numpy reads a Python int as signed if it fits, so `scalar` would fail the check of its class below.
        if cls is np.unsignedinteger:
            return np.uint64(value)
        return scalar if isinstance(scalar, cls) else None
    # A bare number has no unit, so nanoseconds stand in until `restore_numpy` applies the note.
    scalar = cls(value, "ns") if cls is np.timedelta64 and type(value) is int else cls(value)
    # A conversion to a boolean or an integer must not change the value.
    return None if scalar.dtype.kind in "biu" and scalar != value else scalar
