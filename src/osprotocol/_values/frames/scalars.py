"""The scalars of numpy and pandas: their plain JSON, and the note that brings them back."""

from __future__ import annotations

import math
import sys
from collections.abc import Callable
from datetime import datetime, timedelta
from functools import lru_cache
from typing import Any

from pydantic_core import SchemaValidator, core_schema

from osprotocol._values.type_metadata import Notes

_DURATION = SchemaValidator(core_schema.timedelta_schema())


def _name_of(cls: type) -> str | None:
    numpy, pandas = sys.modules.get("numpy"), sys.modules.get("pandas")
    if numpy is not None and issubclass(cls, numpy.generic) and not issubclass(cls, numpy.void):
        return "numpy"
    if pandas is not None and cls in (pandas.Timestamp, pandas.Timedelta, type(pandas.NaT), type(pandas.NA)):
        return cls.__name__
    return None


name_of: Callable[[type], str | None] = lru_cache(maxsize=1_024)(_name_of)
"""``numpy`` for the class of a numpy scalar, the class's own name for one of pandas, else None."""


def to_data(value: Any) -> Any:
    """JSON data of a scalar that pydantic does not know."""
    if name_of(type(value)) != "numpy":
        return None
    if value.dtype.kind == "m":
        return int(value.astype("int64"))
    plain = value.item()
    if type(plain) is float and not math.isfinite(plain):
        return None
    return plain if value.dtype.kind in "biuf" and type(plain) in (bool, int, float) else str(value)


def notes_on(value: Any) -> Notes:
    """What the JSON of a scalar does not say."""
    name = name_of(type(value))
    if name == "numpy":
        dtype = value.dtype
        odd = [str(float(value))] if dtype.kind == "f" and not math.isfinite(value) else []
        return {"numpy": [dtype.kind if dtype.kind in "SU" else dtype.str, *odd]}
    if name == "Timestamp":
        return {"pandas": [name, value.nanosecond, value.unit]}
    return {"pandas": [name, value.nanoseconds, value.unit] if name == "Timedelta" else [name]}


def as_numpy(value: Any, note: list[str]) -> Any:
    """A numpy scalar from its JSON data. Without numpy, a number stays Python's own, which is equal."""
    dtype, *odd = note
    if odd:
        value = float(odd[0]) if value is None or value != value else value
    try:
        import numpy as np
    except ImportError:
        return value
    if not isinstance(value, str | bytes | int | float | complex | np.generic):
        return value
    wanted = np.dtype(dtype)
    if wanted.kind in "SU":
        return wanted.type(value)
    if wanted.kind not in "biufcmM":
        raise ValueError(f"{dtype} is not the dtype of a scalar")
    return np.array(value.astype("int64") if isinstance(value, np.timedelta64) else value, wanted)[()]


def as_pandas(value: Any, note: list[Any]) -> Any:
    """A scalar of pandas from its JSON data, or from the datetime or timedelta that was made of that.

    Without pandas, it stays Python's own, if that is equal.
    """
    name, *details = note
    try:
        import pandas as pd
    except ImportError:
        if details and not details[0]:
            return value
        raise
    if name in ("NaTType", "NAType"):
        return pd.NaT if name == "NaTType" else pd.NA
    nanoseconds, unit = details
    if name == "Timestamp" and isinstance(value, str | datetime):
        return pd.Timestamp(value).as_unit(unit).replace(nanosecond=nanoseconds)
    if name == "Timedelta" and isinstance(value, str | timedelta):
        span = pd.Timedelta(_DURATION.validate_python(value)).as_unit(unit)
        return span + pd.Timedelta(nanoseconds - span.nanoseconds, "ns") if nanoseconds else span
    return value


def convert(cls: type, value: Any) -> Any:
    """A value as the class that was declared for it.

    Raises:
        ValueError: it is something else.
    """
    if isinstance(value, cls):
        return value
    name, wrong = name_of(cls), f"must be a {cls.__name__}"
    if name in ("NaTType", "NAType"):
        raise ValueError(wrong)
    try:
        if name == "Timedelta":
            return cls(_DURATION.validate_python(value))
        if name == "Timestamp":
            made = cls(value) if isinstance(value, str | datetime) else None
        else:
            made = _numpy_of(cls, value)
    except (TypeError, ArithmeticError, ValueError):
        made = None
    if made is None:
        raise ValueError(wrong)
    return made


def _numpy_of(cls: type, value: Any) -> Any:
    np = sys.modules["numpy"]
    if value is None and issubclass(cls, np.floating):
        value = math.nan
    if not isinstance(value, str | int | float | complex | np.generic):
        return None
    if cls in (np.generic, np.number, np.integer, np.signedinteger, np.unsignedinteger, np.inexact, np.floating):
        made = np.array(value)[()]  # the note has the dtype
        return np.uint64(value) if cls is np.unsignedinteger else made if isinstance(made, cls) else None
    # A bare number has no unit until its note gives it one.
    made = cls(value, "ns") if cls is np.timedelta64 and type(value) is int else cls(value)
    return None if made.dtype.kind in "biu" and made != value else made
