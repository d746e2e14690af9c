"""What can be known about an iterator or a stream without reading from it."""

from __future__ import annotations

import gc
import inspect
from collections.abc import Callable
from functools import partial
from io import SEEK_END, BytesIO, IOBase, StringIO
from operator import length_hint
from types import CellType, CoroutineType, GeneratorType
from typing import Any

from osprotocol._values.inspection.kinds import kind_of

_SOURCES = 64


def is_single_use(value: Any) -> bool:
    """Whether reading from a value takes something from its next reader.

    A stream that is only written to does not, nor does a database cursor without rows.
    """
    if kind_of(value) != "iterator" or type(value) is CoroutineType:
        return False
    if isinstance(value, IOBase):
        return not value.closed and value.readable()
    return not hasattr(type(value), "fetchone") or getattr(value, "description", None) is not None


def unread_content(iterator: Any) -> tuple[str | bytes, int] | None:
    """The content and the position of a stream in memory; None for any other iterator."""
    if isinstance(iterator, BytesIO | StringIO) and not iterator.closed:
        return iterator.getvalue(), iterator.tell()
    return None


def sources_of(iterator: Any) -> list[Any]:
    """An iterator and those that it reads from, as ``islice(rows, 10)`` reads from ``rows``."""
    found, pending = {id(iterator): iterator}, [iterator]
    while pending and len(found) < _SOURCES:
        source = pending.pop()
        for part in () if isinstance(source, IOBase) else gc.get_referents(source):
            is_holder = type(part) is CellType or (type(part) is tuple and len(part) < _SOURCES)
            for one in gc.get_referents(part) if is_holder else (part,):
                if id(one) not in found and is_single_use(one):
                    found[id(one)] = one
                    pending.append(one)
    return list(found.values())


def bookmark(iterator: Any) -> Callable[[], bool]:
    """A function that brings an iterator back to where it is now, and says whether it certainly is there."""
    if isinstance(iterator, IOBase):
        return _stream_bookmark(iterator)
    progress = _progress(iterator)
    return lambda: progress is not None and _progress(iterator) == progress


def _stream_bookmark(stream: Any) -> Callable[[], bool]:
    try:
        state = (stream.tell(), _extent(stream)) if stream.seekable() else None
    except OSError:  # a text file does not tell while it is iterated
        state = None
    return partial(_rewind, stream, state)


def _extent(stream: Any) -> Any:
    """What shows that a stream was written to: its content if that is in memory, else its size."""
    content = unread_content(stream)
    if content is not None or not stream.writable():
        return content and content[0]
    position = stream.tell()
    size = stream.seek(0, SEEK_END)
    stream.seek(position)
    return size


def _rewind(stream: Any, state: tuple[int, Any] | None) -> bool:
    if state is None or stream.closed:
        return False
    position, extent = state
    stream.seek(position)
    if _extent(stream) == extent:
        return True
    if isinstance(stream, BytesIO):
        stream.seek(0)
        stream.truncate()
        stream.write(extent)
        stream.seek(position)
    return isinstance(stream, BytesIO)


def _progress(iterator: Any) -> Any:
    """A value that changes when an item is taken; None if there is none."""
    if isinstance(iterator, GeneratorType):
        return "new" if inspect.getgeneratorstate(iterator) == inspect.GEN_CREATED else None
    if type(iterator) in (zip, map, filter, enumerate):
        inner = [_progress(source) for source in iterator.__reduce__()[1] if kind_of(source) == "iterator"]
        return None if None in inner else inner
    left = length_hint(iterator, -1) if type(iterator).__module__ == "builtins" else -1
    return None if left < 0 else left
