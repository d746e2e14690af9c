"""Reads the cells of arrays and frames in a form that does not depend on the version of their library.

The digest of a step's arguments must survive an upgrade of pandas, although versions differ in how they store the same
data: in the dtype of strings, the marker of a missing value, or the unit of times. `ContentReader` in `content.py`
calls `portable_parts` when its `is_portable` is set. Otherwise, or if the result is None, it uses the form of
`array_content.py`.

The *parts* of an array are a list of whatever identifies it, such as its shape, labels and cells. They are only hashed,
and never read back. A part may itself be an array, such as a frame's index, which then comes back here. Journals have
digests of these lists, so their form must not change.

A dtype's ``kind`` is one of numpy's letters: b boolean, i and u integer, f float, m timedelta, M datetime, O object,
and T and U string.
"""

import sys
from math import isnan
from typing import Any

from osprotocol._values.inspection.kinds import library_of
from osprotocol._values.json import digest

_WIDEST_DTYPE_BY_KIND = {"b": "?", "i": "<i8", "u": "<u8", "f": "<f8"}
"""For each numeric dtype kind, the widest little-endian dtype, to which a column is converted before it is hashed."""


def portable_parts(array: Any) -> list[Any] | None:
    """Return the labels and cells of an array or frame, as a list of parts.

    Return None for a numpy array that needs no portable form: a masked one, or one of numbers, bytes or structured
    rows.
    """
    readers = {"numpy": _numpy_parts, "pandas": _pandas_parts, "polars": _polars_parts, "pyarrow": _arrow_parts}
    return readers[library_of(type(array))](array)


def time_digests(times: Any) -> list[str]:
    """Return digests of a numpy datetime64 or timedelta64 value or array that do not depend on its unit.

    The whole seconds and the remaining nanoseconds are hashed separately. Units finer than nanoseconds are hashed as
    they are.
    """
    if times.dtype.str.endswith(("ps]", "fs]", "as]")):  # a dtype's text ends in its unit, as in "<M8[ps]"
        return [times.dtype.str, digest(times.tobytes())]
    seconds = times.astype(f"<{times.dtype.kind}8[s]")
    # Only the units s, ms, us and ns can leave a remainder. For coarser ones it is zero.
    nanoseconds = (times - seconds).astype("<m8[ns]") if times.dtype.str[-2:] == "s]" else seconds - seconds
    return [times.dtype.kind, digest(seconds.tobytes()), digest(nanoseconds.tobytes())]


def zone_name_of(tzinfo: Any) -> str:
    """Return the name of a zoneinfo or pytz time zone, or an empty string for UTC, a fixed offset or None."""
    name = getattr(tzinfo, "key", None) or getattr(tzinfo, "zone", None) or ""
    return "" if name == "UTC" else name


def _numpy_parts(array: Any) -> list[Any] | None:
    if hasattr(array, "mask"):
        return None
    if array.dtype.kind in "mM":
        return [list(array.shape), time_digests(array)]
    if array.dtype.kind not in "OTU":
        return None
    # NaN and None both mark a missing value, so they count as the same.
    cells = [None if type(cell) is float and isnan(cell) else cell for cell in array.ravel().tolist()]
    return [list(array.shape), cells]


def _pandas_parts(value: Any) -> list[Any]:
    pandas = sys.modules["pandas"]
    if isinstance(value, pandas.DataFrame):
        return [value.index, value.columns, *(_column_parts(column) for _, column in value.items())]
    if isinstance(value, pandas.Series):
        return [value.index, value.name, _column_parts(value)]
    if isinstance(value, pandas.Index):
        levels = map(value.get_level_values, range(value.nlevels))
        return [list(value.names), *(_column_parts(pandas.Series(level, dtype=level.dtype)) for level in levels)]
    # What remains is an extension array, the values of a column without an index.
    if isinstance(value.dtype, pandas.StringDtype):  # match the numpy array that pandas 2 has in its place
        return [[len(value)], value.to_numpy(object, na_value=None).tolist()]
    return _column_parts(pandas.Series(value))


def _column_parts(column: Any) -> list[Any]:
    """Return the parts of a pandas series without its index: where values are missing, and all other values."""
    pandas = sys.modules["pandas"]
    if isinstance(column.dtype, pandas.CategoricalDtype):
        return [column.cat.ordered, column.cat.categories, _column_parts(column.cat.codes)]
    is_missing = column.isna().to_numpy(bool)
    missing_digest = digest(is_missing.tobytes())
    present = column[~is_missing] if is_missing.any() else column
    # Infer a native dtype, so that the same values look alike whether they are held as objects, by Arrow or by numpy.
    if present.dtype == object or (isinstance(present.dtype, pandas.ArrowDtype) and present.dtype.kind in "mM"):
        is_mixed = pandas.api.types.infer_dtype(present) == "mixed-integer-float"  # inference would round integers
        present = present if is_mixed else present.astype(object).infer_objects()
    # A column without any values counts as one of objects, whatever its dtype.
    kind = present.dtype.kind if len(present) else "O"
    if kind in _WIDEST_DTYPE_BY_KIND:
        return [
            missing_digest,
            kind,
            getattr(present.dtype, "itemsize", 8),
            digest(present.to_numpy(_WIDEST_DTYPE_BY_KIND[kind]).tobytes()),
        ]
    if isinstance(present.dtype, pandas.DatetimeTZDtype):
        local, utc = present.dt.tz_localize(None), present.dt.tz_convert(None)
        return [missing_digest, zone_name_of(present.dt.tz), local.to_numpy(), utc.to_numpy()]
    return [missing_digest, present.to_numpy() if kind in "mM" else present.tolist()]


def _polars_parts(value: Any) -> list[Any]:
    if hasattr(value, "get_columns"):  # a frame
        return list(value.get_columns())
    if unit := getattr(value.dtype, "time_unit", None):
        # Only datetimes and durations have a unit, and only datetimes have a zone. `to_physical` returns the integer
        # counts.
        zone = getattr(value.dtype, "time_zone", "duration")
        return [value.name, zone, _to_nanoseconds(value.to_physical().to_list(), unit)]
    if value.dtype.is_temporal():
        return [value.name, value.dtype.base_type().__name__, value.to_physical().to_list()]
    is_number = value.dtype.is_integer() or value.dtype.is_float()
    return [value.name, value.dtype.base_type().__name__ if is_number else "", value.to_list()]


def _arrow_parts(value: Any) -> list[Any]:
    if hasattr(value, "column_names"):  # a table or a batch
        return [value.column_names, *value.columns]
    if isinstance(value.type, (sys.modules["pyarrow"].TimestampType, sys.modules["pyarrow"].DurationType)):
        return [
            getattr(value.type, "tz", "duration"),
            _to_nanoseconds(value.cast("int64").to_pylist(), value.type.unit),
        ]
    types = sys.modules["pyarrow"].types
    is_number = types.is_integer(value.type) or types.is_floating(value.type)
    return [str(value.type) if is_number else "", value.to_pylist()]


def _to_nanoseconds(counts: list[int | None], unit: str) -> list[int | None]:
    """Convert counts of a time unit to nanoseconds. None stays None."""
    factor = 1_000 ** ("ns", "us", "ms", "s").index(unit)
    return [None if count is None else count * factor for count in counts]
