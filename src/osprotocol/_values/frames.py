"""pandas' frames, series and indexes as Arrow streams.

Arrow's own conversion turns labels into text, guesses the type of object columns and forgets frequencies. So the table
has the columns and then the levels of the index by position, and its metadata has the layout: how to put them together.
"""

from __future__ import annotations

import json
from base64 import b64decode, b64encode
from typing import Any, Final

import pyarrow as pa

from osprotocol._values.survey import PLAIN, classes_in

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
        index, layout["name"] = value.index, _names([value.name])
    if attrs := getattr(value, "attrs", None):
        if not _is_json(attrs):
            raise ValueError("its attrs are not plain JSON data; convert or clear them")
        layout["attrs"] = attrs
    layout["index"] = {"names": _names(index.names), "multi": isinstance(index, pd.MultiIndex)}
    if isinstance(index, pd.RangeIndex):
        layout["index"]["range"] = [index.start, index.stop, index.step]
    else:
        layout["index"]["freq"] = getattr(index, "freqstr", None)
        columns += [("the index", index.get_level_values(level)) for level in range(index.nlevels)]
    written = [_write_column(what, pd.Series(one.array, dtype=one.dtype, copy=False)) for what, one in columns]
    layout["columns"] = [how for _, how in written]
    table = pa.table({str(position): array for position, (array, _) in enumerate(written)})
    return write_table(table.replace_schema_metadata({_LAYOUT: json.dumps(layout)}))


def _nested(index: Any) -> str:
    return b64encode(write(index)).decode()


def _names(names: Any) -> list[Any]:
    """Names, which may be anything that can be a label."""
    import pandas as pd

    return [name if type(name) in (str, int, type(None)) else {"label": _nested(pd.Index([name]))} for name in names]


def _is_json(value: Any) -> bool:
    """Whether `json` brings a value back as it is."""
    try:
        return classes_in(value) <= PLAIN and repr(json.loads(json.dumps(value))) == repr(value)
    except (ValueError, RecursionError):
        return False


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
        return pa.array(column), {"dtype": str(dtype)}
    except (pa.ArrowException, TypeError, ValueError, OverflowError) as error:
        why = str(error.args[0] if error.args else error).splitlines()[0]
        raise ValueError(f"{what} of dtype {dtype} cannot be stored ({why}); convert it with astype()") from None


def _write_objects(cells: list[Any]) -> tuple[Any, dict[str, Any]]:
    """Python objects: as one Arrow type if that brings them back as they are, else each as JSON."""
    import pandas as pd

    classes = set(map(type, cells))
    if classes <= {str, type(None)}:
        return pa.array(cells, pa.large_string()), {"objects": "arrow"}
    if _is_json(cells):
        return pa.array(map(json.dumps, cells), pa.large_string()), {"objects": "json"}
    gaps = {
        name: found
        for name, gap in _gaps(pd).items()
        if (found := [row for row, cell in enumerate(cells) if type(cell) is type(gap) and pd.isna(cell)])
    }
    filled = _filled(list(cells), gaps, dict.fromkeys(gaps))
    array = pa.array(filled)
    classes = set(map(type, filled)) - {type(None)}
    how = "numpy" if classes and all(cls.__module__ == "numpy" for cls in classes) else "arrow"
    how = "tuples" if classes == {tuple} else how
    back = _objects(array, how)
    if list(map(type, back)) != list(map(type, filled)) or (how != "numpy" and back != filled):
        raise ValueError(f"it holds {', '.join(sorted(cls.__name__ for cls in classes))}, which would change")
    return array, {"objects": how, "gaps": gaps}


def _gaps(pd: Any) -> dict[str, Any]:
    """What stands for a missing value, besides None."""
    return {"nan": float("nan"), "NA": pd.NA, "NaT": pd.NaT}


def _filled(cells: list[Any], gaps: dict[str, list[int]], fillers: dict[str, Any]) -> list[Any]:
    for name, rows in gaps.items():
        for row in rows:
            cells[row] = fillers[name]
    return cells


def _objects(array: Any, how: str) -> list[Any]:
    if how == "numpy":
        present = iter(array.drop_null().to_numpy(zero_copy_only=False))
        return [next(present).copy() if is_valid else None for is_valid in array.is_valid().to_pylist()]
    cells: list[Any] = array.to_pylist()
    if how == "arrow":
        return cells
    return [None if cell is None else json.loads(cell) if how == "json" else tuple(cell) for cell in cells]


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
        value.name = _read_names(layout["name"])[0]
    else:
        value = pd.DataFrame(dict(enumerate(columns[:count])), index=pd.RangeIndex(len(index)), copy=True)
        value.columns = labels
    value.index, value.attrs = index, layout.get("attrs", {})
    return value


def _read_nested(text: str) -> Any:
    return read("pandas.Index", b64decode(text))


def _read_names(names: list[Any]) -> list[Any]:
    return [_read_nested(name["label"]).tolist()[0] if isinstance(name, dict) else name for name in names]


def _read_index(pd: Any, columns: list[Any], how: dict[str, Any]) -> Any:
    levels = [pd.Index(column, dtype=column.dtype, tupleize_cols=False) for column in columns]
    if "range" in how:
        index = pd.RangeIndex(*how["range"])
    elif how["multi"]:
        index = pd.MultiIndex.from_arrays(levels)
    else:
        index = levels[0]
        if how["freq"] is not None and not isinstance(index, pd.PeriodIndex):
            index = type(index)(index, freq=how["freq"])
    index.names = _read_names(how["names"])
    return index


def _read_column(pd: Any, array: Any, how: dict[str, Any]) -> Any:
    if "categories" in how:
        return pd.Series(pd.Categorical.from_codes(array.to_numpy(), _read_nested(how["categories"]), how["ordered"]))
    if "objects" in how:
        return pd.Series(_filled(_objects(array, how["objects"]), how.get("gaps", {}), _gaps(pd)), dtype=object)
    if "arrow" in how:
        dtype = pd.ArrowDtype(array.type)
    elif "storage" in how:
        dtype = pd.StringDtype(how["storage"], float("nan")) if how["nan"] else pd.StringDtype(how["storage"])
    elif pa.types.is_timestamp(array.type):
        return array.to_pandas().rename(None)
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
        return " ".join(str(error).split())[:200]
    return None
