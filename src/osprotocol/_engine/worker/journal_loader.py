"""Reads the journal of a claimed run in pages, and yields to the event loop between them."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator
from functools import partial
from typing import Any

from osprotocol._lifecycle.state import Event, RunState
from osprotocol._store.reader import Reader
from osprotocol._store.reader_pool import ReaderPool
from osprotocol._store.transaction import checksum, event_of_row
from osprotocol.errors import CorruptDatabaseError

_PAGE = 200
_REMOTE_ROWS = 10_000
"""Rows per query where each query is a round trip, which a thread waits for."""


async def pages_of(readers: ReaderPool, run: RunState, first: int, *, is_local: bool) -> AsyncIterator[list[Event]]:
    """Yield the events of a run from number `first` up to the last that its state knows.

    Raises:
        CorruptDatabaseError: a row does not match its checksum, or a number is missing.
        StoreError: the read failed.
    """
    while first <= run.event:
        most = min(run.event - first + 1, _PAGE if is_local else _REMOTE_ROWS)
        rows = await readers.read_small(partial(_rows, run.key, first, most))
        if not rows:
            raise CorruptDatabaseError(f"journal of run {run.key}", f"records after number {first - 1} are missing")
        for start in range(0, len(rows), _PAGE):
            page = [_checked(run.key, number, row) for number, row in enumerate(rows[start : start + _PAGE], first)]
            first += len(page)
            yield page
            if first <= run.event:
                await asyncio.sleep(0)


def _rows(key: int, first: int, most: int, reader: Reader) -> list[tuple[Any, ...]]:
    return reader.rows("events_of_run", (key, first - 1, most))


def _checked(key: int, number: int, row: tuple[Any, ...]) -> Event:
    _id, _run, *columns, stored = row
    event = event_of_row(columns)
    if event.number != number or checksum(key, event) != stored:
        raise CorruptDatabaseError(f"journal of run {key}", f"record {event.number} is damaged")
    return event
