"""Takes arrays and frames of numpy, pandas, polars and Arrow apart for digests, and copies them.

`ContentReader` in `content.py` calls `parts_of`. The *parts* of an array are a list of whatever identifies it, such as
its shape, labels and cells; they are only hashed, and never read back. This form reflects how the installed version of
a library stores the data, and `array_cells.py` has one that does not. Journals have digests of both, so neither may
change.

`copies.py` calls `copy_of`. No library is imported here: if a value exists, its library is already in `sys.modules`.
"""

import sys
from collections.abc import Callable
from typing import Any

from osprotocol._values.inspection.kinds import library_of
from osprotocol._values.json import digest


def parts_of(array: Any) -> tuple[str, list[Any]]:
    """Return a description of the element type of an array or frame, and its content as a list of parts.

    A part may itself be an array, such as a frame's index or column, which the caller takes apart in turn. The
    description is empty where the parts carry the types.
    """
    return _READER_BY_LIBRARY[library_of(type(array))](array)


def _numpy_parts(array: Any) -> tuple[str, list[Any]]:
    if array.dtype.names:  # a structured array has arbitrary padding between its fields
        parts = [array[name] for name in array.dtype.names]
    elif hasattr(array, "mask") or array.dtype.hasobject or array.dtype.kind == "T":
        # The bytes of masked cells, objects and variable-width strings ("T") do not show their values.
        parts = [array.tolist()]
    elif array.dtype.char in "gG":  # long doubles have arbitrary padding too
        parts = [array.astype(str).tolist()]
    else:
        parts = [array.dtype.str, digest(array.tobytes())]
    return str(array.dtype), [list(array.shape), *parts]


def _pandas_parts(value: Any) -> tuple[str, list[Any]]:
    pandas = sys.modules["pandas"]
    if isinstance(value, pandas.DataFrame):
        return "", [value.index, value.columns, *(_column_values(column) for _, column in value.items())]
    if isinstance(value, pandas.Series):
        return "", [value.index, value.name, _column_values(value)]
    if isinstance(value, pandas.Index):
        return "", [list(value.names), _column_values(value)]
    # What remains are extension arrays, such as those that `_column_values` returns.
    if isinstance(value, pandas.Categorical):
        return f"ordered {value.ordered}", [value.categories, value.codes]
    if isinstance(value.dtype, pandas.DatetimeTZDtype):
        return "", [str(value.dtype), value.tz_convert(None).to_numpy()]
    return str(value.dtype), [value.tolist()]


def _column_values(column: Any) -> Any:
    """Return the values of a pandas series or index: a numpy array, or an extension array for other dtypes."""
    if not isinstance(column.dtype, sys.modules["numpy"].dtype):
        return column.array
    return column.to_numpy()


def _polars_parts(value: Any) -> tuple[str, list[Any]]:
    if hasattr(value, "get_columns"):  # a frame
        return "", value.get_columns()
    if value.dtype.is_temporal():  # use the integer counts, because Python's types have no nanoseconds
        return "", [value.name, str(value.dtype), value.to_physical().to_list()]
    return str(value.dtype), [value.name, value.to_list()]


def _arrow_parts(value: Any) -> tuple[str, list[Any]]:
    if hasattr(value, "column_names"):  # a table or a batch
        return "", [value.column_names, *value.columns]
    return str(value.type), [value.to_pylist()]


_READER_BY_LIBRARY: dict[str, Callable[[Any], tuple[str, list[Any]]]] = {
    "numpy": _numpy_parts,
    "pandas": _pandas_parts,
    "polars": _polars_parts,
    "pyarrow": _arrow_parts,
}


def copy_of(array: Any, copy_cell: Callable[[Any], Any]) -> Any:
    """Return a copy of an array or frame that shares nothing mutable with the original.

    `copy_cell` is called to copy each Python object in an array or column of dtype ``object``.
    """
    library = library_of(type(array))
    if library == "pyarrow":
        return array  # immutable
    if library == "polars":
        return array.clone()
    if library == "numpy":
        copy = array.copy(order="K")
        if copy.dtype == object:
            for index, cell in enumerate(array.flat):
                # Assigning a boxed cell to a slice keeps numpy from unpacking a cell that is a list.
                copy.flat[index : index + 1] = _object_array([copy_cell(cell)])
        return copy
    pandas = sys.modules["pandas"]
    # Even a deep copy by pandas shares the Python objects in its cells, so those are copied separately.
    copy = array.copy()
    if isinstance(array, pandas.DataFrame):
        for index, dtype in enumerate(array.dtypes):
            if dtype == "object":
                cells = _object_array([copy_cell(cell) for cell in array.iloc[:, index]])
                copy.isetitem(index, pandas.Series(cells, index=copy.index, dtype=object))
    elif isinstance(array, pandas.Series) and array.dtype == object:
        copy.iloc[:] = _object_array([copy_cell(cell) for cell in array])
    return copy


def _object_array(cells: list[Any]) -> Any:
    """Return a one-dimensional object array with one cell for each item, even if the items are lists."""
    return sys.modules["numpy"].fromiter(cells, dtype=object, count=len(cells))
