"""The Python objects in a column of a frame, which has no declared type: each as JSON that names its class."""

from __future__ import annotations

import json
import sys
from base64 import b64decode, b64encode
from collections.abc import Callable
from datetime import date, datetime, time, timedelta
from decimal import Decimal
from io import BytesIO
from typing import Any, Final
from uuid import UUID
from zoneinfo import ZoneInfo

from osprotocol._foundation import limits
from osprotocol._values.frames import scalars
from osprotocol._values.inspection.kinds import SCALARS

_AS_TEXT: Final[dict[type, tuple[Callable[[Any], str], Callable[[str], Any]]]] = {
    Decimal: (str, Decimal),
    UUID: (str, UUID),
    complex: (str, complex),
    date: (date.isoformat, date.fromisoformat),
    bytes: (lambda data: b64encode(data).decode(), b64decode),
}
_READERS: Final = {cls.__name__: read for cls, (_, read) in _AS_TEXT.items()}
_COLLECTIONS: Final = {cls.__name__: cls for cls in (list, tuple, set, frozenset)}


def write_cell(cell: Any) -> str:
    """JSON of a cell: a scalar of JSON, NaN included, or a list of the name of a class and its content.

    Raises:
        ValueError: it cannot be stored.
    """
    return json.dumps(_data(cell, 0))


def _data(cell: Any, depth: int) -> Any:
    cls = type(cell)
    if cls in SCALARS:
        return cell
    if depth > limits.JSON_DEPTH:
        raise ValueError("it is nested too deeply")
    if cls in _AS_TEXT:
        return [cls.__name__, _AS_TEXT[cls][0](cell)]
    if cls is dict or cls in _COLLECTIONS.values():
        parts = [part for pair in cell.items() for part in pair] if cls is dict else cell
        return [cls.__name__, *(_data(part, depth + 1) for part in parts)]
    if cls is timedelta:
        return ["timedelta", cell.days, cell.seconds, cell.microseconds]
    return _library_data(cell)


def _library_data(cell: Any) -> Any:
    cls, np = type(cell), sys.modules["numpy"]
    name = scalars.name_of(cls)
    if cls in (datetime, time) or name == "Timestamp":
        zone = cell.tzinfo
        key = zone.key if isinstance(zone, ZoneInfo) else None
        if zone is not None and key is None and zone.utcoffset(None) is None:
            raise ValueError(f"it holds a time zone of the class {type(zone).__name__}")
        text = (cell if key is None else cell.replace(tzinfo=None)).isoformat()
        return [cls.__name__, text, key, cell.fold, getattr(cell, "unit", None)]
    if name == "Timedelta":
        return [name, _library_data(cell.to_timedelta64())]
    if name == "numpy":
        return ["numpy", scalars.to_data(cell), scalars.notes_on(cell)["numpy"]]
    if name is not None:
        return [name]
    if cls is np.ndarray and not cell.dtype.hasobject:
        np.save(file := BytesIO(), cell, allow_pickle=False)
        return ["ndarray", b64encode(file.getvalue()).decode()]
    if cls is np.ndarray and cell.ndim == 1:  # as Arrow reads a list of texts
        return ["objects", *(_data(part, limits.JSON_DEPTH - 2) for part in cell)]
    raise ValueError(f"it holds a {cls.__name__}")


def read_cell(text: str) -> Any:
    """The cell that `write_cell` wrote."""
    return _value(json.loads(text))


def _value(data: Any) -> Any:
    if type(data) is not list:
        return data
    name, *parts = data
    if name in _READERS:
        return _READERS[name](*parts)
    if name in _COLLECTIONS:
        return _COLLECTIONS[name](map(_value, parts))
    if name == "dict":
        return dict(zip(map(_value, parts[::2]), map(_value, parts[1::2]), strict=True))
    if name == "timedelta":
        return timedelta(*parts)
    return _library_value(name, parts)


def _library_value(name: str, parts: list[Any]) -> Any:
    np, pd = sys.modules["numpy"], sys.modules["pandas"]
    if name in ("datetime", "time", "Timestamp"):
        text, key, fold, unit = parts
        plain = time if name == "time" else datetime
        moment = pd.Timestamp(text).as_unit(unit) if name == "Timestamp" else plain.fromisoformat(text)
        return moment.replace(fold=fold) if key is None else moment.replace(tzinfo=ZoneInfo(key), fold=fold)
    if name == "Timedelta":
        return pd.Timedelta(_value(parts[0]))
    if name == "numpy":
        return scalars.as_numpy(*parts)
    if name == "ndarray":
        return np.lib.format.read_array(BytesIO(b64decode(parts[0])), allow_pickle=False)
    if name == "objects":
        return np.fromiter(map(_value, parts), object, len(parts))
    return {"NaTType": pd.NaT, "NAType": pd.NA}[name]
