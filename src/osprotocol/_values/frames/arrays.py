"""Converts arrays and data frames to data URLs and back, so that they can be stored as JSON strings.

JSON lists would lose dtypes and indexes, and unpickling runs code. So a numpy array is written in the ``.npy`` format,
and everything else as an Arrow IPC stream, both in base64. The prefix of the URL names the class. The libraries are
optional, so each is imported only when its data is encountered.

`_values/serialization/` calls `to_data_url` and `from_data_url`, and `describe_difference` to check that a value reads
back unchanged. A `name` is a key of `_URL_PREFIX_BY_CLASS`. To support another class, add it there, and to `_write`,
`_read` and `describe_difference`. `pandas_arrow.py` handles pandas values and Arrow tables.
"""

import sys
from base64 import b64decode, b64encode
from io import BytesIO
from typing import Any, Final

from osprotocol._foundation import limits
from osprotocol.errors import LimitExceededError

_ARROW_URL_PREFIX: Final = "data:application/vnd.apache.arrow.stream;class="
_URL_PREFIX_BY_CLASS: Final = {
    "numpy.ndarray": "data:application/x-npy;base64,",
    **{
        name: f"{_ARROW_URL_PREFIX}{name};base64,"
        for name in (
            *("pandas.DataFrame", "pandas.Series", "pandas.Index"),
            *("polars.DataFrame", "polars.Series", "pyarrow.Table"),
        )
    },
}
"""The prefix of the data URL for each supported class. Stored values have these prefixes."""


def name_of(cls: type) -> str | None:
    """Return the stored name of an array or frame class, such as ``pandas.DataFrame``; None for any other class.

    Subclasses are not supported, except those of `pandas.Index`.
    """
    for name in _URL_PREFIX_BY_CLASS:
        module, _, class_name = name.partition(".")
        # If a library is not loaded, the class cannot come from it, and `base` is None.
        base = getattr(sys.modules.get(module), class_name, None)
        if cls is base or (name == "pandas.Index" and base in cls.__mro__):
            return name
    return None


def to_data_url(value: Any) -> str:
    """Return the data URL of an array or frame.

    Raises:
        ValueError: the value cannot be stored. The message says why, and what to do.
        LimitExceededError: a numpy array is larger than ``VALUE_BYTES``.
    """
    name = name_of(type(value))
    if name is None:
        raise ValueError(f"a {type(value).__name__} cannot be stored; convert it to a plain array, series or frame")
    try:
        data = _write(name, value)
    except ImportError as error:
        raise ValueError(_missing_library_message(name, error)) from None
    return _URL_PREFIX_BY_CLASS[name] + b64encode(data).decode()


def _write(name: str, value: Any) -> bytes:
    if name == "numpy.ndarray":
        if value.dtype.hasobject:
            raise ValueError(f"an array of dtype {value.dtype} cannot be stored; convert it with astype() or tolist()")
        if value.nbytes > limits.VALUE_BYTES:
            raise LimitExceededError("an array", value.nbytes, "VALUE_BYTES", limits.VALUE_BYTES)
        sys.modules["numpy"].save(file := BytesIO(), value, allow_pickle=False)
        return file.getvalue()
    if name.startswith("polars."):
        frame = value.to_frame() if name == "polars.Series" else value
        for column, dtype in frame.schema.items():
            if dtype.is_object():
                raise ValueError(f"column {column!r} holds Python objects, which cannot be stored; cast it")
        frame.write_ipc_stream(file := BytesIO())
        return file.getvalue()
    # This imports pyarrow, which numpy and polars do not need.
    from osprotocol._values.frames import pandas_arrow

    return pandas_arrow.write_table(value) if name == "pyarrow.Table" else pandas_arrow.write(value)


def from_data_url(text: str) -> Any:
    """Return the array or frame that a data URL holds. The result can be changed in place.

    Raises:
        ValueError: the text is not a valid data URL of an array, or the library that it needs is not installed.
    """
    name = next((name for name, head in _URL_PREFIX_BY_CLASS.items() if text.startswith(head)), None)
    if name is None:
        raise ValueError("must be an array or frame, or the data URL of one")
    try:
        return _read(name, b64decode(text[len(_URL_PREFIX_BY_CLASS[name]) :], validate=True))
    except ImportError as error:
        raise ValueError(_missing_library_message(name, error)) from None
    except Exception as error:  # noqa: BLE001 - each library has its own errors for damaged data
        raise ValueError(f"is not a valid {name}: {error}") from None


def _read(name: str, data: bytes) -> Any:
    if name == "numpy.ndarray":
        from numpy.lib.format import read_array

        return read_array(BytesIO(data), allow_pickle=False)
    if name.startswith("polars."):
        import polars

        try:
            frame = polars.read_ipc_stream(BytesIO(data))
        # A panic derives from `BaseException`, so `from_data_url` would not catch it.
        except polars.exceptions.PanicException as panic:
            raise ValueError(str(panic)) from None
        return frame.to_series() if name == "polars.Series" else frame
    from osprotocol._values.frames import pandas_arrow

    return pandas_arrow.read_table(data) if name == "pyarrow.Table" else pandas_arrow.read(name, data)


def _missing_library_message(name: str, error: ImportError) -> str:
    """Return the error message for a library that is not installed."""
    package = (error.name or "pyarrow").partition(".")[0]
    return f"storing or reading a {name} needs {package}; install it with 'pip install {package}'"


def describe_difference(first: Any, second: Any) -> str | None:
    """Describe how two arrays or frames of the same class differ; return None if they are equal. NaN equals NaN."""
    name = name_of(type(first)) or ""
    if name.startswith("pandas."):
        from osprotocol._values.frames import pandas_arrow

        return pandas_arrow.describe_difference(first, second)
    if name == "numpy.ndarray":
        has_same_form = (first.dtype, first.shape) == (second.dtype, second.shape)
        is_same = has_same_form and _cell_bytes(first) == _cell_bytes(second)
    elif name.startswith("polars."):
        if name == "polars.Series":
            first, second = first.to_frame(), second.to_frame()
        is_same = first.schema == second.schema and first.equals(second)
    elif name == "pyarrow.Table":
        # Arrow's `equals` is false for tables with NaN, so their serialized forms are compared too.
        is_same = first is second or first.equals(second) or to_data_url(first) == to_data_url(second)
    else:
        is_same = first is second
    return None if is_same else "its values or dtypes differ"


def _cell_bytes(array: Any) -> Any:
    """Return the bytes of a numpy array. A structured array is read field by field, to skip its arbitrary padding."""
    return [_cell_bytes(array[name]) for name in array.dtype.names] if array.dtype.names else array.tobytes()
