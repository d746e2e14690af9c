"""What can be known about an iterator or a stream without reading from it."""

from __future__ import annotations

import gc
import inspect
from collections.abc import Callable
from functools import partial
from io import BytesIO, IOBase, StringIO
from operator import length_hint
from types import CellType, GeneratorType
from typing import Any

from osprotocol._values.kinds import kind_of

_SOURCES = 64


def is_single_use(value: Any) -> bool:
    """Whether reading from a value takes something from its next reader.

    A stream that is only written to does not, nor does a database cursor without rows.
    """
    if kind_of(value) != "iterator":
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
    content = unread_content(stream)
    try:
        position = stream.tell() if stream.seekable() and (content is not None or not stream.writable()) else None
    except OSError:  # a text file does not tell while it is iterated
        position = None
    return partial(_rewind, stream, position, None if content is None else content[0])


def _rewind(stream: Any, position: int | None, content: str | bytes | None) -> bool:
    if position is None or stream.closed or (isinstance(stream, StringIO) and stream.getvalue() != content):
        return False
    if isinstance(stream, BytesIO) and stream.getvalue() != content:
        stream.seek(0)
        stream.truncate()
        stream.write(content)  # type: ignore[arg-type]
    stream.seek(position)
    return True


def _progress(iterator: Any) -> Any:
    """A value that changes when an item is taken; None if there is none."""
    if isinstance(iterator, GeneratorType):
        return "new" if inspect.getgeneratorstate(iterator) == inspect.GEN_CREATED else None
    if type(iterator) in (zip, map, filter, enumerate):
        inner = [_progress(source) for source in iterator.__reduce__()[1] if kind_of(source) == "iterator"]
        return None if None in inner else inner
    left = length_hint(iterator, -1) if type(iterator).__module__ == "builtins" else -1
    return None if left < 0 else left
