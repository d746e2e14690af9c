"""pandas' frames, series and indexes as Arrow streams.

Arrow's own conversion turns labels into text, guesses the type of object columns and forgets frequencies. So the table
has the columns and then the levels of the index by position, and its metadata has the layout: how to put them together.
"""

from __future__ import annotations

import json
from base64 import b64decode, b64encode
from typing import Any, Final
from zoneinfo import ZoneInfo

import pyarrow as pa

from osprotocol._values.frames.object_cells import read_cell, write_cell
from osprotocol._values.identity.content import canonical

_LAYOUT: Final = b"osprotocol"


def write_table(table: Any) -> bytes:
    """An Arrow table as a stream."""
    sink = pa.BufferOutputStream()
    with pa.ipc.new_stream(sink, table.schema) as stream:
        stream.write_table(table)
    return bytes(sink.getvalue())


def read_table(data: bytes) -> Any:
    """The Arrow table of a stream."""
    table = pa.ipc.open_stream(data).read_all()
    table.validate(full=True)  # Arrow trusts offsets, and this data may come from outside
    return table


def write(value: Any) -> bytes:
    """A frame, series or index as a stream.

    Raises:
        ValueError: a column cannot be stored.
    """
    import pandas as pd

    index, layout = value, dict[str, Any]()
    columns: list[tuple[str, Any]] = []
    if isinstance(value, pd.DataFrame):
        columns = [(f"column {label!r}", column) for label, column in value.items()]
        index, layout["labels"] = value.index, _nested(value.columns)
    elif isinstance(value, pd.Series):
        columns = [("the series", value)]
        index, layout["name"] = value.index, write_cell(value.name)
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
        is_named = freq is not None and not isinstance(index, pd.PeriodIndex) and _has_name(pd, freq)
        layout["index"]["freq"] = freq.freqstr if freq is not None and is_named else None
        columns += [("the index", index.get_level_values(level)) for level in range(index.nlevels)]
    written = [_write_column(what, pd.Series(one.array, dtype=one.dtype, copy=False)) for what, one in columns]
    layout["columns"] = [how for _, how in written]
    table = pa.table({str(position): array for position, (array, _) in enumerate(written)})
    return write_table(table.replace_schema_metadata({_LAYOUT: json.dumps(layout)}))


def _has_name(pd: Any, freq: Any) -> bool:
    """Whether the text of a frequency says all of it, as it does not of one with holidays."""
    try:
        return bool(pd.tseries.frequencies.to_offset(freq.freqstr) == freq)
    except ValueError:
        return False


def _nested(index: Any) -> str:
    return b64encode(write(index)).decode()


def _write_column(what: str, column: Any) -> tuple[Any, dict[str, Any]]:
    """The Arrow array of a column, and how to read it."""
    import pandas as pd

    dtype = column.dtype
    try:
        if isinstance(dtype, pd.CategoricalDtype):
            return pa.array(column.cat.codes), {"categories": _nested(dtype.categories), "ordered": bool(dtype.ordered)}
        if pd.api.types.is_object_dtype(dtype):
            return _write_objects(column.tolist())
        if isinstance(dtype, pd.ArrowDtype):
            return pa.array(column), {"arrow": True}
        if isinstance(dtype, pd.StringDtype):
            return pa.array(column), {"storage": dtype.storage, "nan": dtype.na_value is not pd.NA}
        if isinstance(getattr(dtype, "tz", None), ZoneInfo) and pd.api.types.pandas_dtype(str(dtype)) != dtype:
            return pa.array(column), {"zone": dtype.tz.key}  # pandas 2 would read the name as an unequal zone of pytz
        return pa.array(column), {"dtype": str(dtype)}
    except (pa.ArrowException, TypeError, ValueError, OverflowError) as error:
        why = str(error.args[0] if error.args else error).splitlines()[0]
        raise ValueError(f"{what} of dtype {dtype} cannot be stored ({why}); convert it with astype()") from None


def _write_objects(cells: list[Any]) -> tuple[Any, dict[str, Any]]:
    """Python objects: texts as they are, anything else as the JSON of `object_cells.py`."""
    if set(map(type, cells)) <= {str, type(None)}:
        return pa.array(cells, pa.large_string()), {"objects": "text"}
    return pa.array(list(map(write_cell, cells)), pa.large_string()), {"objects": "cells"}


def read(name: str, data: bytes) -> Any:
    """The frame, series or index of a stream; `name` is that of its class."""
    import pandas as pd

    table = read_table(data)
    layout = json.loads(table.schema.metadata[_LAYOUT])
    columns = [_read_column(pd, array, how) for array, how in zip(table.columns, layout["columns"], strict=True)]
    labels = _read_nested(layout["labels"]) if name == "pandas.DataFrame" else None
    count = int(name == "pandas.Series") if labels is None else len(labels)
    index = _read_index(pd, columns[count:], layout["index"])
    if name == "pandas.Index":
        return index
    if labels is None:
        value = columns[0].copy()
        value.name = read_cell(layout["name"])
    else:
        value = pd.DataFrame(dict(enumerate(columns[:count])), index=pd.RangeIndex(len(index)), copy=True)
        value.columns = labels
    value.index, value.attrs = index, read_cell(layout["attrs"]) if "attrs" in layout else {}
    return value


def _read_nested(text: str) -> Any:
    return read("pandas.Index", b64decode(text))


def _read_index(pd: Any, columns: list[Any], how: dict[str, Any]) -> Any:
    levels = [pd.Index(column, dtype=column.dtype, tupleize_cols=False) for column in columns]
    if "range" in how:
        index = pd.RangeIndex(*how["range"])
    elif how["multi"]:
        index = pd.MultiIndex.from_arrays(levels)
    else:
        index = levels[0]
        if how["freq"] is not None:
            index = type(index)(index, freq=how["freq"])
    index.names = read_cell(how["names"])
    return index


def _read_column(pd: Any, array: Any, how: dict[str, Any]) -> Any:
    if "categories" in how:
        return pd.Series(pd.Categorical.from_codes(array.to_numpy(), _read_nested(how["categories"]), how["ordered"]))
    if "objects" in how:
        cells = array.to_pylist()
        return pd.Series(cells if how["objects"] == "text" else list(map(read_cell, cells)), dtype=object)
    if "arrow" in how:
        dtype = pd.ArrowDtype(array.type)
    elif "storage" in how:
        dtype = pd.StringDtype(how["storage"], float("nan")) if how["nan"] else pd.StringDtype(how["storage"])
    elif pa.types.is_timestamp(array.type):
        column = array.to_pandas().rename(None)
        return column.dt.tz_convert(ZoneInfo(how["zone"])) if "zone" in how else column
    else:
        dtype = pd.api.types.pandas_dtype(how["dtype"])
    if hasattr(dtype, "__from_arrow__"):
        return pd.Series(dtype.__from_arrow__(array))
    return pd.Series(array.to_numpy(), dtype=dtype)


def difference(one: Any, other: Any) -> str | None:
    """How two frames, series or indexes differ; None if they do not."""
    import pandas as pd

    try:
        if isinstance(one, pd.Index):
            pd.testing.assert_index_equal(one, other, exact=True)
        else:
            check = pd.testing.assert_frame_equal if isinstance(one, pd.DataFrame) else pd.testing.assert_series_equal
            check(one, other, check_exact=True, check_flags=False)
    except AssertionError as error:
        if "values are different" in str(error) and canonical(one) == canonical(other):
            return None  # for pandas, a NaN in a list in a cell equals nothing
        return " ".join(str(error).split())[:200]
    return None
