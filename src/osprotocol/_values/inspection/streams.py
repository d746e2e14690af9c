"""Inspects iterators and streams without reading from them.

A step that reads from an iterator changes it for the next reader. A second try of the step would then get fewer items,
and a replay, which skips the step, would leave the iterator unread. The runtime finds such arguments with
`is_single_use` and `sources_of`. `Bookmarks` in `_runtime/operations/steps/single_use.py` calls `bookmark` before a
step's first try, and the returned function before each further try. If that returns False, the step is not tried again.

A *stream* is a file object (`IOBase`). Streams count as iterators; see `kinds.py`.
"""

import gc
import inspect
from collections.abc import Callable
from functools import partial
from io import SEEK_END, BytesIO, IOBase, StringIO
from operator import length_hint
from types import CellType, CoroutineType, GeneratorType
from typing import Any

from osprotocol._values.inspection.kinds import kind_of

_MAX_SOURCES = 64
"""Bounds the search in `sources_of`: how many iterators it collects, and how long a tuple it looks into."""


def is_single_use(value: Any) -> bool:
    """Return whether reading from a value consumes items that its next reader would otherwise get.

    This is true of iterators and readable streams. It is false for coroutines, closed or write-only streams, and
    database cursors without a result set.
    """
    if kind_of(value) != "iterator" or type(value) is CoroutineType:
        return False
    if isinstance(value, IOBase):
        return not value.closed and value.readable()
    # A DB-API cursor has a description only after a statement that returns rows.
    return not hasattr(type(value), "fetchone") or getattr(value, "description", None) is not None


def in_memory_content(iterator: Any) -> tuple[str | bytes, int] | None:
    """Return the whole content and the position of an open in-memory stream; None for any other iterator."""
    if isinstance(iterator, BytesIO | StringIO) and not iterator.closed:
        return iterator.getvalue(), iterator.tell()
    return None


def sources_of(iterator: Any) -> list[Any]:
    """Return an iterator and the iterators that it reads from, as ``islice(rows, 10)`` reads from ``rows``.

    Iterators do not expose their sources, so this follows the references that the garbage collector sees. It may
    include an iterator that is only referred to, and it misses a source that is held in a list, for example.
    """
    source_by_id, pending = {id(iterator): iterator}, [iterator]
    while pending and len(source_by_id) < _MAX_SOURCES:
        source = pending.pop()
        # The search ends at a stream, and does not include the buffers that the stream reads from.
        if isinstance(source, IOBase):
            continue
        for referent in gc.get_referents(source):
            # Look one level deeper into closure cells and short tuples; zip, for example, keeps its sources in a tuple.
            is_holder = type(referent) is CellType or (type(referent) is tuple and len(referent) < _MAX_SOURCES)
            for candidate in gc.get_referents(referent) if is_holder else (referent,):
                if id(candidate) not in source_by_id and is_single_use(candidate):
                    source_by_id[id(candidate)] = candidate
                    pending.append(candidate)
    return list(source_by_id.values())


def bookmark(iterator: Any) -> Callable[[], bool]:
    """Remember an iterator's position, and return a function that tries to bring the iterator back to it.

    That function returns whether the iterator is certainly at the remembered position. Only seekable streams can be
    rewound. For any other iterator, the function merely checks that no item has been taken.
    """
    if isinstance(iterator, IOBase):
        return _stream_bookmark(iterator)
    progress = _progress(iterator)
    # If the progress is unknown, an item may have been taken.
    return lambda: progress is not None and _progress(iterator) == progress


def _stream_bookmark(stream: Any) -> Callable[[], bool]:
    """Return the function of `bookmark` for a stream. It always returns False if the position cannot be read."""
    try:
        state = (stream.tell(), _content_or_size(stream)) if stream.seekable() else None
    except OSError:  # A text file rejects tell() while it is being iterated over.
        state = None
    return partial(_rewind, stream, state)


def _content_or_size(stream: Any) -> Any:
    """Return a value that shows whether a stream has been written to.

    This is the content of an in-memory stream, the size of any other writable stream, and None for a read-only one.
    """
    if (content_and_position := in_memory_content(stream)) is not None:
        content, _ = content_and_position
        return content
    if not stream.writable():
        return None
    position = stream.tell()
    size = stream.seek(0, SEEK_END)
    stream.seek(position)
    return size


def _rewind(stream: Any, state: tuple[int, Any] | None) -> bool:
    """Seek a stream back to a saved position, and return whether it is now as it was then.

    `state` is the saved position and `_content_or_size`, or None if those could not be read. If the stream has been
    written to since, only a `BytesIO` gets its old content back.
    """
    if state is None or stream.closed:
        return False
    position, saved_content_or_size = state
    stream.seek(position)
    if _content_or_size(stream) == saved_content_or_size:
        return True
    if isinstance(stream, BytesIO):
        stream.seek(0)
        stream.truncate()
        stream.write(saved_content_or_size)
        stream.seek(position)
    return isinstance(stream, BytesIO)


def _progress(iterator: Any) -> Any:
    """Return a value that changes whenever an item is taken from an iterator; None if no such value is known."""
    if isinstance(iterator, GeneratorType):
        # A generator shows only whether it has started, and not how far it has got.
        return "new" if inspect.getgeneratorstate(iterator) == inspect.GEN_CREATED else None
    if type(iterator) in (zip, map, filter, enumerate):
        # These wrappers reveal their sources only as the arguments that pickle would rebuild them from.
        source_progress = [_progress(source) for source in iterator.__reduce__()[1] if kind_of(source) == "iterator"]
        return None if None in source_progress else source_progress
    # Only the built-in iterators, such as that of a list, are trusted to report how many items remain.
    if type(iterator).__module__ != "builtins":
        return None
    remaining = length_hint(iterator, -1)  # -1 if the iterator does not know
    return None if remaining < 0 else remaining
