"""Streams a large value from the database in chunks.

A value over 64 KiB is stored once under its SHA-256 digest, split into numbered rows that the SQL calls parts. They are
unrelated to the parts that steps stream. Each row is read separately, so the whole value is never in memory.
"""

from collections.abc import AsyncIterator
from functools import partial
from hashlib import sha256

from osprotocol._lifecycle.state import RunState
from osprotocol._store.interface import Reader
from osprotocol._store.queries import scalar
from osprotocol._store.reader_pool import ReaderPool
from osprotocol.errors import CorruptDatabaseError, ValueNotFoundError


async def read_chunks(readers: ReaderPool, run: RunState, digest: str) -> AsyncIterator[bytes]:
    """Yield the JSON of one of a run's large values, chunk by chunk.

    Raises:
        ValueNotFoundError: the run has no value with this digest.
        CorruptDatabaseError: the chunks do not match the digest. This is raised after the last chunk.
    """
    # The query ``find_use`` returns a row if the run uses this value. ``needs=()`` lets a read share round trips with
    # other reads.
    if not await readers.read_small(lambda reader: reader.rows("find_use", (run.key, digest)), needs=()):
        raise ValueNotFoundError(run.id, digest)
    number, hasher = 0, sha256()
    while (chunk := await readers.read(partial(_read_chunk, digest, number), needs=())) is not None:
        hasher.update(chunk)
        yield chunk
        number += 1
    if hasher.hexdigest() != digest:
        raise CorruptDatabaseError(f"large value {digest[:12]}", "it is damaged, or was deleted meanwhile")


def _read_chunk(digest: str, number: int, reader: Reader) -> bytes | None:
    """Return the chunk with this number, counted from 0; None after the last chunk."""
    chunk: bytes | None = scalar(reader.rows("value_part", (digest, number)))
    return chunk
