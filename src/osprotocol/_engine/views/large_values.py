"""Reads the large values of a run."""

from __future__ import annotations

from collections.abc import AsyncIterator
from functools import partial
from hashlib import sha256

from osprotocol._lifecycle.state import RunState
from osprotocol._store.interface import Reader
from osprotocol._store.queries import scalar
from osprotocol._store.reader_pool import ReaderPool
from osprotocol.errors import CorruptDatabaseError, ValueNotFoundError


async def read_parts(readers: ReaderPool, run: RunState, digest: str) -> AsyncIterator[bytes]:
    """Yield the JSON of a value part by part, and check it against its digest."""
    if not await readers.read_small(lambda reader: reader.rows("find_use", (run.key, digest)), needs=()):
        raise ValueNotFoundError(run.id, digest)
    number, read = 0, sha256()
    while (found := await readers.read(partial(_read_part, digest, number), needs=())) is not None:
        read.update(found)
        yield found
        number += 1
    if read.hexdigest() != digest:
        raise CorruptDatabaseError(f"large value {digest[:12]}", "it is damaged, or was deleted meanwhile")


def _read_part(digest: str, number: int, reader: Reader) -> bytes | None:
    """Return one part of a large value; None after the last."""
    part: bytes | None = scalar(reader.rows("value_part", (digest, number)))
    return part
