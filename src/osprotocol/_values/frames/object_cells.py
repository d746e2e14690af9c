"""Writes the Python objects in a pandas column of dtype ``object`` as JSON that names their classes.

Such a column has no declared type, and Arrow would guess one for the whole column. So `pandas_arrow.py` stores each
*cell* as a text of its own, and uses the same form for names and ``attrs``. A JSON scalar stays as it is, including
NaN. Anything else becomes a list of a *tag* and the content. Stored values have these forms::

    Decimal, UUID, complex, date, bytes   [tag, text]
    list, tuple, set, frozenset           [tag, item, ...]
    dict                                  ["dict", key, value, ...]
    timedelta                             ["timedelta", days, seconds, microseconds]
    datetime, time, Timestamp             [tag, ISO text, zone name or null, fold, unit or null]
    Timedelta                             ["Timedelta", its numpy scalar]
    NaTType, NAType                       [tag]
    a numpy scalar                        ["numpy", data, note], see `scalars.py`
    a numpy array                         ["ndarray", .npy in base64] or ["objects", item, ...]

For example, ``(1, Decimal("2"))`` is ``["tuple", 1, ["Decimal", "2"]]``. No other class is supported, so reading never
runs user code. `_encode` and `_decode` mirror each other, as do the two functions for library values.
"""

import json
import sys
from base64 import b64decode, b64encode
from collections.abc import Callable
from datetime import date, datetime, time, timedelta
from decimal import Decimal
from io import BytesIO
from typing import Any, Final, NamedTuple
from uuid import UUID
from zoneinfo import ZoneInfo

from osprotocol._foundation import limits
from osprotocol._values.frames import scalars
from osprotocol._values.inspection.kinds import SCALARS


class _TextForm(NamedTuple):
    """How the values of a class are stored as one string."""

    format: Callable[[Any], str]
    parse: Callable[[str], Any]


_TEXT_FORMATS: Final[dict[type, _TextForm]] = {
    Decimal: _TextForm(str, Decimal),
    UUID: _TextForm(str, UUID),
    complex: _TextForm(str, complex),
    date: _TextForm(date.isoformat, date.fromisoformat),
    bytes: _TextForm(lambda data: b64encode(data).decode(), b64decode),
}
"""The classes that are stored as one string."""
_PARSER_BY_TAG: Final = {cls.__name__: form.parse for cls, form in _TEXT_FORMATS.items()}
_COLLECTION_BY_TAG: Final = {cls.__name__: cls for cls in (list, tuple, set, frozenset)}


def write_cell(cell: Any) -> str:
    """Return the JSON text of a cell.

    Raises:
        ValueError: the cell holds an unsupported class, or is nested too deeply.
    """
    return json.dumps(_encode(cell, 0))


def _encode(cell: Any, depth: int) -> Any:
    """Return a cell as JSON data. The keys and values of a dict alternate in one list."""
    cls = type(cell)
    if cls in SCALARS:
        return cell
    if depth > limits.JSON_DEPTH:
        raise ValueError("it is nested too deeply")
    if cls in _TEXT_FORMATS:
        return [cls.__name__, _TEXT_FORMATS[cls].format(cell)]
    if cls is dict or cls in _COLLECTION_BY_TAG.values():
        parts = [part for pair in cell.items() for part in pair] if cls is dict else cell
        return [cls.__name__, *(_encode(part, depth + 1) for part in parts)]
    if cls is timedelta:
        return ["timedelta", cell.days, cell.seconds, cell.microseconds]
    return _encode_library_value(cell)


def _encode_library_value(cell: Any) -> Any:
    """Return the JSON data of a datetime, a time, or a value of numpy or pandas. Reject any other class."""
    cls, np = type(cell), sys.modules["numpy"]
    # This is "numpy" for a numpy scalar, the class's name for a pandas scalar, and otherwise None.
    name = scalars.name_of(cls)
    if cls in (datetime, time) or name == "Timestamp":
        zone = cell.tzinfo
        zone_name = zone.key if isinstance(zone, ZoneInfo) else None
        # Only a named zone or a fixed offset can be restored.
        if zone is not None and zone_name is None and zone.utcoffset(None) is None:
            raise ValueError(f"it holds a time zone of the class {type(zone).__name__}")
        # A fixed offset stays in the text. With a named zone, the text has only the local time.
        text = (cell if zone_name is None else cell.replace(tzinfo=None)).isoformat()
        return [cls.__name__, text, zone_name, cell.fold, getattr(cell, "unit", None)]
    if name == "Timedelta":
        return [name, _encode_library_value(cell.to_timedelta64())]
    if name == "numpy":
        return ["numpy", scalars.to_data(cell), scalars.notes_on(cell)["numpy"]]
    # NaT and NA are singletons, so the tag is enough.
    if name is not None:
        return [name]
    if cls is np.ndarray and not cell.dtype.hasobject:
        np.save(file := BytesIO(), cell, allow_pickle=False)
        return ["ndarray", b64encode(file.getvalue()).decode()]
    if cls is np.ndarray and cell.ndim == 1:  # Arrow converts a list of strings to such an array
        # The high starting depth allows only a little nesting inside the array.
        return ["objects", *(_encode(part, limits.JSON_DEPTH - 2) for part in cell)]
    raise ValueError(f"it holds a {cls.__name__}")


def read_cell(text: str) -> Any:
    """Return the cell for a text that `write_cell` wrote."""
    return _decode(json.loads(text))


def _decode(data: Any) -> Any:
    if type(data) is not list:
        return data
    tag, *parts = data
    if tag in _PARSER_BY_TAG:
        return _PARSER_BY_TAG[tag](*parts)
    if tag in _COLLECTION_BY_TAG:
        return _COLLECTION_BY_TAG[tag](map(_decode, parts))
    if tag == "dict":
        return dict(zip(map(_decode, parts[::2]), map(_decode, parts[1::2]), strict=True))
    if tag == "timedelta":
        return timedelta(*parts)
    return _decode_library_value(tag, parts)


def _decode_library_value(tag: str, parts: list[Any]) -> Any:
    """Rebuild a value that `_encode_library_value` wrote, from its tag and the rest of its list."""
    np, pd = sys.modules["numpy"], sys.modules["pandas"]
    if tag in ("datetime", "time", "Timestamp"):
        text, zone_name, fold, unit = parts
        cls = time if tag == "time" else datetime
        moment = pd.Timestamp(text).as_unit(unit) if tag == "Timestamp" else cls.fromisoformat(text)
        return moment.replace(fold=fold) if zone_name is None else moment.replace(tzinfo=ZoneInfo(zone_name), fold=fold)
    if tag == "Timedelta":
        return pd.Timedelta(_decode(parts[0]))
    if tag == "numpy":
        return scalars.restore_numpy(*parts)
    if tag == "ndarray":
        return np.lib.format.read_array(BytesIO(b64decode(parts[0])), allow_pickle=False)
    if tag == "objects":
        return np.fromiter(map(_decode, parts), object, len(parts))
    return {"NaTType": pd.NaT, "NAType": pd.NA}[tag]
