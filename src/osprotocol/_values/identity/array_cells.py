"""The cells of arrays and frames, in a form that does not depend on how a version of their library stores them."""

from __future__ import annotations

import sys
from math import isnan
from typing import Any

from osprotocol._values.inspection.kinds import library_of
from osprotocol._values.json import digest

_WIDEST = {"b": "?", "i": "<i8", "u": "<u8", "f": "<f8"}


def cells_in(array: Any) -> list[Any] | None:
    """Return the labels and cells of an array or frame; None for a numpy array whose bytes say the same."""
    readers = {"numpy": _numpy, "pandas": _pandas, "polars": _polars, "pyarrow": _arrow}
    return readers[library_of(type(array))](array)


def without_unit(times: Any) -> list[str]:
    """Return digests of the seconds and the nanoseconds of numpy's instants or durations."""
    if times.dtype.str.endswith(("ps]", "fs]", "as]")):  # too fine to convert
        return [times.dtype.str, digest(times.tobytes())]
    seconds = times.astype(f"<{times.dtype.kind}8[s]")
    rest = (times - seconds).astype("<m8[ns]") if times.dtype.str[-2:] == "s]" else seconds - seconds
    return [times.dtype.kind, digest(seconds.tobytes()), digest(rest.tobytes())]


def zone_of(tzinfo: Any) -> str:
    """Return the name of a time zone of zoneinfo or pytz; nothing for UTC and other offsets."""
    name = getattr(tzinfo, "key", None) or getattr(tzinfo, "zone", None) or ""
    return "" if name == "UTC" else name


def _numpy(array: Any) -> list[Any] | None:
    if hasattr(array, "mask"):
        return None
    if array.dtype.kind in "mM":
        return [list(array.shape), without_unit(array)]
    if array.dtype.kind not in "OTU":
        return None
    cells = [None if type(one) is float and isnan(one) else one for one in array.ravel().tolist()]
    return [list(array.shape), cells]


def _pandas(value: Any) -> list[Any]:
    pandas = sys.modules["pandas"]
    if isinstance(value, pandas.DataFrame):
        return [value.index, value.columns, *(_column(column) for _, column in value.items())]
    if isinstance(value, pandas.Series):
        return [value.index, value.name, _column(value)]
    if isinstance(value, pandas.Index):
        levels = map(value.get_level_values, range(value.nlevels))
        return [list(value.names), *(_column(pandas.Series(level, dtype=level.dtype)) for level in levels)]
    if isinstance(value.dtype, pandas.StringDtype):  # pandas 2 gives a numpy array in its place
        return [[len(value)], value.to_numpy(object, na_value=None).tolist()]
    return _column(pandas.Series(value))


def _column(column: Any) -> list[Any]:
    pandas = sys.modules["pandas"]
    if isinstance(column.dtype, pandas.CategoricalDtype):
        return [column.cat.ordered, column.cat.categories, _column(column.cat.codes)]
    is_missing = column.isna().to_numpy(bool)
    gaps, present = digest(is_missing.tobytes()), column[~is_missing] if is_missing.any() else column
    if present.dtype == object or (isinstance(present.dtype, pandas.ArrowDtype) and present.dtype.kind in "mM"):
        is_mixed = pandas.api.types.infer_dtype(present) == "mixed-integer-float"  # its integers would be rounded
        present = present if is_mixed else present.astype(object).infer_objects()
    kind = present.dtype.kind if len(present) else "O"
    if kind in _WIDEST:
        return [gaps, kind, getattr(present.dtype, "itemsize", 8), digest(present.to_numpy(_WIDEST[kind]).tobytes())]
    if isinstance(present.dtype, pandas.DatetimeTZDtype):
        local, utc = present.dt.tz_localize(None), present.dt.tz_convert(None)
        return [gaps, zone_of(present.dt.tz), local.to_numpy(), utc.to_numpy()]
    return [gaps, present.to_numpy() if kind in "mM" else present.tolist()]


def _polars(value: Any) -> list[Any]:
    if hasattr(value, "get_columns"):
        return list(value.get_columns())
    if unit := getattr(value.dtype, "time_unit", None):
        zone = getattr(value.dtype, "time_zone", "duration")
        return [value.name, zone, _nanoseconds(value.to_physical().to_list(), unit)]
    if value.dtype.is_temporal():
        return [value.name, value.dtype.base_type().__name__, value.to_physical().to_list()]
    is_number = value.dtype.is_integer() or value.dtype.is_float()
    return [value.name, value.dtype.base_type().__name__ if is_number else "", value.to_list()]


def _arrow(value: Any) -> list[Any]:
    if hasattr(value, "column_names"):
        return [value.column_names, *value.columns]
    if isinstance(value.type, (sys.modules["pyarrow"].TimestampType, sys.modules["pyarrow"].DurationType)):
        return [getattr(value.type, "tz", "duration"), _nanoseconds(value.cast("int64").to_pylist(), value.type.unit)]
    types = sys.modules["pyarrow"].types
    is_number = types.is_integer(value.type) or types.is_floating(value.type)
    return [str(value.type) if is_number else "", value.to_pylist()]


def _nanoseconds(counts: list[int | None], unit: str) -> list[int | None]:
    factor = 1_000 ** ("ns", "us", "ms", "s").index(unit)
    return [count and count * factor for count in counts]
