"""Writes pandas frames, series and indexes as Arrow IPC streams, and reads them back unchanged.

Arrow's own conversion turns labels into strings, guesses the type of object columns and forgets frequencies. So the
table here holds the data columns and then the levels of the index, named only by position. Its metadata has a *layout*,
a JSON object that says how to put them together. Stored values have these keys:

    labels    for a frame, its column labels as a nested stream in base64
    name      for a series, its name
    attrs     the ``attrs`` of the value, if it has any
    index     the index's ``names``, whether it is ``multi``, and its ``range`` or ``freq``
    columns   for each column of the table, the *encoding* that `_write_column` returned

`arrays.py` calls `write` and `read`, which mirror each other, as do `_write_column` and `_read_column`. Names,
``attrs`` and the cells of object columns are Python objects, and are written by `object_cells.py`. pandas is imported
inside functions, because plain Arrow tables (`write_table`, `read_table`) do not need it.
"""

import json
from base64 import b64decode, b64encode
from typing import Any, Final
from zoneinfo import ZoneInfo

import pyarrow as pa

from osprotocol._values.frames.object_cells import read_cell, write_cell
from osprotocol._values.identity.content import canonical

_LAYOUT_KEY: Final = b"osprotocol"
"""The key of the layout in the metadata of the table's schema."""


def write_table(table: Any) -> bytes:
    """Return an Arrow table as an IPC stream."""
    sink = pa.BufferOutputStream()
    with pa.ipc.new_stream(sink, table.schema) as stream:
        stream.write_table(table)
    return bytes(sink.getvalue())


def read_table(data: bytes) -> Any:
    """Read an Arrow table from an IPC stream, and validate it."""
    table = pa.ipc.open_stream(data).read_all()
    table.validate(full=True)  # Arrow trusts offsets, and this data may come from outside
    return table


def write(value: Any) -> bytes:
    """Return a frame, series or index as an IPC stream.

    Raises:
        ValueError: a column, a name or the ``attrs`` cannot be stored.
    """
    import pandas as pd

    # A bare index is its own index, and has no data columns. Each entry of `columns` has a description for errors, and
    # the values.
    index = value
    layout: dict[str, Any] = {}
    columns: list[tuple[str, Any]] = []
    if isinstance(value, pd.DataFrame):
        columns = [(f"column {label!r}", column) for label, column in value.items()]
        index = value.index
        layout["labels"] = _write_nested(value.columns)
    elif isinstance(value, pd.Series):
        columns = [("the series", value)]
        index = value.index
        layout["name"] = write_cell(value.name)
    if attrs := getattr(value, "attrs", None):
        try:
            layout["attrs"] = write_cell(attrs)
        except ValueError as error:
            raise ValueError(f"its attrs cannot be stored ({error}); convert or clear them") from None
    layout["index"] = {"names": write_cell(list(index.names)), "multi": isinstance(index, pd.MultiIndex)}
    if isinstance(index, pd.RangeIndex):
        layout["index"]["range"] = [index.start, index.stop, index.step]
    else:
        freq = getattr(index, "freq", None)
        # A PeriodIndex has its frequency in its dtype. A frequency that its string cannot restore is dropped.
        stores_freq = (
            freq is not None and not isinstance(index, pd.PeriodIndex) and _is_restorable_from_string(pd, freq)
        )
        layout["index"]["freq"] = freq.freqstr if freq is not None and stores_freq else None
        columns += [("the index", index.get_level_values(level)) for level in range(index.nlevels)]
    written = [
        _write_column(description, pd.Series(column.array, dtype=column.dtype, copy=False))
        for description, column in columns
    ]
    layout["columns"] = [encoding for _, encoding in written]
    table = pa.table({str(position): array for position, (array, _) in enumerate(written)})
    return write_table(table.replace_schema_metadata({_LAYOUT_KEY: json.dumps(layout)}))


def _is_restorable_from_string(pd: Any, freq: Any) -> bool:
    """Return whether a frequency can be rebuilt from its string, which a calendar with custom holidays cannot."""
    try:
        return bool(pd.tseries.frequencies.to_offset(freq.freqstr) == freq)
    except ValueError:
        return False


def _write_nested(index: Any) -> str:
    """Return an index as a stream in base64, to embed in the layout."""
    return b64encode(write(index)).decode()


def _write_column(description: str, column: Any) -> tuple[Any, dict[str, Any]]:
    """Return a column's Arrow array, and its encoding: a dict that tells `_read_column` how to restore the dtype.

    `description` is how errors name the column. The encoding's keys depend on the dtype::

        categorical             categories (a nested stream), ordered; the array has the codes
        object                  objects: "text" or "cells"
        backed by Arrow         arrow
        string                  storage, nan (whether NaN and not NA marks a missing value)
        times with a ZoneInfo   zone, if the dtype's name would not restore it
        any other               dtype, its name
    """
    import pandas as pd

    dtype = column.dtype
    try:
        if isinstance(dtype, pd.CategoricalDtype):
            return pa.array(column.cat.codes), {
                "categories": _write_nested(dtype.categories),
                "ordered": bool(dtype.ordered),
            }
        if pd.api.types.is_object_dtype(dtype):
            return _write_objects(column.tolist())
        if isinstance(dtype, pd.ArrowDtype):
            return pa.array(column), {"arrow": True}
        if isinstance(dtype, pd.StringDtype):
            return pa.array(column), {"storage": dtype.storage, "nan": dtype.na_value is not pd.NA}
        if isinstance(getattr(dtype, "tz", None), ZoneInfo) and pd.api.types.pandas_dtype(str(dtype)) != dtype:
            return pa.array(column), {"zone": dtype.tz.key}  # pandas 2 would read the name as an unequal pytz zone
        return pa.array(column), {"dtype": str(dtype)}
    except (pa.ArrowException, TypeError, ValueError, OverflowError) as error:
        reason = str(error.args[0] if error.args else error).splitlines()[0]
        raise ValueError(
            f"{description} of dtype {dtype} cannot be stored ({reason}); convert it with astype()"
        ) from None


def _write_objects(cells: list[Any]) -> tuple[Any, dict[str, Any]]:
    """Write an object column. If it has only strings and None they stay as they are; otherwise each cell is JSON."""
    if set(map(type, cells)) <= {str, type(None)}:
        return pa.array(cells, pa.large_string()), {"objects": "text"}
    return pa.array(list(map(write_cell, cells)), pa.large_string()), {"objects": "cells"}


def read(class_name: str, data: bytes) -> Any:
    """Read a frame, series or index from an IPC stream. `class_name` says which, for example ``pandas.Series``."""
    import pandas as pd

    table = read_table(data)
    layout = json.loads(table.schema.metadata[_LAYOUT_KEY])
    columns = [
        _read_column(pd, array, encoding) for array, encoding in zip(table.columns, layout["columns"], strict=True)
    ]
    # From here on, `labels` is None unless the value is a frame.
    labels = _read_nested(layout["labels"]) if class_name == "pandas.DataFrame" else None
    # A series has one data column, and an index has none. The remaining columns are the levels of the index.
    if labels is not None:
        data_column_count = len(labels)
    else:
        data_column_count = 1 if class_name == "pandas.Series" else 0
    index = _read_index(pd, columns[data_column_count:], layout["index"])
    if class_name == "pandas.Index":
        return index
    if labels is None:
        value = columns[0].copy()
        value.name = read_cell(layout["name"])
    else:
        value = pd.DataFrame(dict(enumerate(columns[:data_column_count])), index=pd.RangeIndex(len(index)), copy=True)
        value.columns = labels
    value.index = index
    value.attrs = read_cell(layout["attrs"]) if "attrs" in layout else {}
    return value


def _read_nested(text: str) -> Any:
    return read("pandas.Index", b64decode(text))


def _read_index(pd: Any, columns: list[Any], index_layout: dict[str, Any]) -> Any:
    """Build an index from the columns that hold its levels, and from the entry ``index`` of the layout."""
    # Without `tupleize_cols=False`, a level of tuples would become a MultiIndex.
    levels = [pd.Index(column, dtype=column.dtype, tupleize_cols=False) for column in columns]
    if "range" in index_layout:
        index = pd.RangeIndex(*index_layout["range"])
    elif index_layout["multi"]:
        index = pd.MultiIndex.from_arrays(levels)
    else:
        index = levels[0]
        if index_layout["freq"] is not None:
            index = type(index)(index, freq=index_layout["freq"])
    index.names = read_cell(index_layout["names"])
    return index


def _read_column(pd: Any, array: Any, encoding: dict[str, Any]) -> Any:
    """Return the series for an Arrow array and the encoding that `_write_column` returned with it."""
    if "categories" in encoding:
        return pd.Series(
            pd.Categorical.from_codes(array.to_numpy(), _read_nested(encoding["categories"]), encoding["ordered"])
        )
    if "objects" in encoding:
        cells = array.to_pylist()
        return pd.Series(cells if encoding["objects"] == "text" else list(map(read_cell, cells)), dtype=object)
    if "arrow" in encoding:
        dtype = pd.ArrowDtype(array.type)
    elif "storage" in encoding:
        dtype = (
            pd.StringDtype(encoding["storage"], float("nan"))
            if encoding["nan"]
            else pd.StringDtype(encoding["storage"])
        )
    elif pa.types.is_timestamp(array.type):
        column = array.to_pandas().rename(None)
        return column.dt.tz_convert(ZoneInfo(encoding["zone"])) if "zone" in encoding else column
    else:
        dtype = pd.api.types.pandas_dtype(encoding["dtype"])
    # The extension dtypes of pandas convert from Arrow themselves, and numpy's do not.
    if hasattr(dtype, "__from_arrow__"):
        return pd.Series(dtype.__from_arrow__(array))
    return pd.Series(array.to_numpy(), dtype=dtype)


def describe_difference(first: Any, second: Any) -> str | None:
    """Describe how two frames, series or indexes differ; return None if they are equal."""
    import pandas as pd

    try:
        if isinstance(first, pd.Index):
            pd.testing.assert_index_equal(first, second, exact=True)
        else:
            check = pd.testing.assert_frame_equal if isinstance(first, pd.DataFrame) else pd.testing.assert_series_equal
            check(first, second, check_exact=True, check_flags=False)
    except AssertionError as error:
        if "values are different" in str(error) and canonical(first) == canonical(second):
            return None  # pandas treats a NaN inside a list in a cell as unequal to itself
        return " ".join(str(error).split())[:200]
    return None
