"""Arrays and frames as JSON: a data URL with `.npy` or an Arrow stream. A library is imported when its data is met."""

from __future__ import annotations

import sys
from base64 import b64decode, b64encode
from io import BytesIO
from typing import Any, Final

from osprotocol._foundation import limits
from osprotocol.errors import LimitExceededError

_ARROW: Final = "data:application/vnd.apache.arrow.stream;class="
_HEADS: Final = {
    "numpy.ndarray": "data:application/x-npy;base64,",
    **{
        name: f"{_ARROW}{name};base64,"
        for name in (
            *("pandas.DataFrame", "pandas.Series", "pandas.Index"),
            *("polars.DataFrame", "polars.Series", "pyarrow.Table"),
        )
    },
}


def name_of(cls: type) -> str | None:
    """The name under which the instances of a class are stored as an array; None if they are not."""
    for name in _HEADS:
        module, _, own = name.partition(".")
        base = getattr(sys.modules.get(module), own, None)
        if cls is base or (name == "pandas.Index" and base in cls.__mro__):
            return name
    return None


def to_text(value: Any) -> str:
    """The data URL of an array or frame.

    Raises:
        ValueError: it cannot be stored; the text says why, and what to do.
        LimitExceededError: it is too large.
    """
    name = name_of(type(value))
    if name is None:
        raise ValueError(f"a {type(value).__name__} cannot be stored; convert it to a plain array, series or frame")
    try:
        data = _write(name, value)
    except ImportError as error:
        raise ValueError(_missing(name, error)) from None
    return _HEADS[name] + b64encode(data).decode()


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
    from osprotocol._values.frames import pandas_arrow

    return pandas_arrow.write_table(value) if name == "pyarrow.Table" else pandas_arrow.write(value)


def from_text(text: str) -> Any:
    """The array or frame of a data URL. It is writable.

    Raises:
        ValueError: the text is none, or its library is not installed.
    """
    name = next((name for name, head in _HEADS.items() if text.startswith(head)), None)
    if name is None:
        raise ValueError("must be an array or frame, or the data URL of one")
    try:
        return _read(name, b64decode(text[len(_HEADS[name]) :], validate=True))
    except ImportError as error:
        raise ValueError(_missing(name, error)) from None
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
        except polars.exceptions.PanicException as panic:  # not an Exception
            raise ValueError(str(panic)) from None
        return frame.to_series() if name == "polars.Series" else frame
    from osprotocol._values.frames import pandas_arrow

    return pandas_arrow.read_table(data) if name == "pyarrow.Table" else pandas_arrow.read(name, data)


def _missing(name: str, error: ImportError) -> str:
    package = (error.name or "pyarrow").partition(".")[0]
    return f"storing or reading a {name} needs {package}; install it with 'pip install {package}'"


def difference(one: Any, other: Any) -> str | None:
    """How two arrays or frames of the same class differ; None if they do not. NaN equals NaN."""
    name = name_of(type(one)) or ""
    if name.startswith("pandas."):
        from osprotocol._values.frames import pandas_arrow

        return pandas_arrow.difference(one, other)
    if name == "numpy.ndarray":
        is_same = (one.dtype, one.shape) == (other.dtype, other.shape) and _cells(one) == _cells(other)
    elif name.startswith("polars."):
        frame, back = (one.to_frame(), other.to_frame()) if name == "polars.Series" else (one, other)
        is_same = frame.schema == back.schema and frame.equals(back)
    else:
        is_same = one is other or (name == "pyarrow.Table" and (one.equals(other) or to_text(one) == to_text(other)))
    return None if is_same else "its values or dtypes differ"


def _cells(array: Any) -> Any:
    """The content of an array, without the padding between the fields of a structured one."""
    return [_cells(array[name]) for name in array.dtype.names] if array.dtype.names else array.tobytes()
