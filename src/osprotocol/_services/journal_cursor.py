"""`JournalCursor`: how webhooks and notifications read the journal of all runs, in the order of its event ids.

A consumer stores its cursor in the transaction that stores the items it derived from the events, and only if no other
process has moved the cursor meanwhile. A reader returns an event only once no event with a lower id can still commit.
"""

from __future__ import annotations

from collections.abc import Callable, Container
from typing import Final, Generic, NamedTuple, TypeVar

from osprotocol._lifecycle.state import Event
from osprotocol._store.interface import Reader
from osprotocol._store.transaction import Transaction

T = TypeVar("T")

_PAGE_EVENTS: Final = 500
_MAX_UNSTORED_EVENTS: Final = 20 * _PAGE_EVENTS
"""A cursor is stored once it has skipped this many events. Until then, a consumer that finds nothing writes nothing."""


class EventHeader(NamedTuple):
    """An event without its data.

    Attributes:
        id: its position in the journal of all runs.
        run: the key of its run.
        number: its position in that run.
    """

    id: int
    run: int
    number: int
    at: int
    type: str


class Batch(NamedTuple, Generic[T]):
    """The items to store for the events after `cursor`, up to and including `next_cursor`."""

    cursor: int
    next_cursor: int
    items: list[T]


class JournalCursor:
    """One consumer's position in this process. It may be ahead of the stored cursor, by events that had no items.

    Attributes:
        has_more: the last `read` stopped before the end of the journal, or may have.
    """

    def __init__(self) -> None:
        self.has_more = False
        self._position = 0
        self._valid_for: tuple[int, Container[str], str] | None = None

    def read(
        self,
        reader: Reader,
        cursor: int,
        types: Container[str],
        items_of: Callable[[EventHeader], list[T]],
        *,
        max_items: int | None = None,
    ) -> Batch[T] | None:
        """Read the next page of events. Return the batch that the caller must store; None if there is none.

        Args:
            reader: the database.
            cursor: the stored cursor. When it, `types` or the server has changed, reading restarts there.
            types: the event types that the consumer handles.
            items_of: returns the items for an event of these types.
            max_items: stop once there are this many.
        """
        position = self._position if self._valid_for == (cursor, types, reader.server) else cursor
        headers, items = _read_page(reader, position), list[T]()
        self.has_more = len(headers) == _PAGE_EVENTS
        for header in headers:
            position = header.id
            if header.type in types:
                items += items_of(header)
                if max_items is not None and len(items) >= max_items:
                    self.has_more = True
                    break
        if items or position - cursor >= _MAX_UNSTORED_EVENTS:
            reader.require_durable()
            return Batch(cursor, position, items)
        self._valid_for, self._position = (cursor, types, reader.server), position
        return None


def peek(reader: Reader, cursor: int, types: Container[str], query: str = "heads_since") -> tuple[int, int | None]:
    """Return how far a cursor can move without passing an event of some types, and the instant of that event.

    The instant is None if there is no such event among the next `_MAX_UNSTORED_EVENTS`.
    """
    for _ in range(0, _MAX_UNSTORED_EVENTS, _PAGE_EVENTS):
        headers = _read_page(reader, cursor, query)
        for header in headers:
            if header.type in types:
                return cursor, header.at
            cursor = header.id
        if len(headers) < _PAGE_EVENTS:
            break
    return cursor, None


def oldest_unread_at(reader: Reader, cursor: int, types: Container[str]) -> int | None:
    """Return the instant of the next event of some types, even if an open transaction holds it back."""
    return peek(reader, cursor, types, "visible_heads_since")[1]


def read_event(reader: Reader, header: EventHeader) -> Event | None:
    """Return the whole event, without verifying its checksum; None if it was deleted."""
    for event_id, _run, *columns, _checksum in reader.rows_for_display(
        "events_of_run", (header.run, header.number - 1, 1)
    ):
        if event_id == header.id:
            return Event._make(columns)
    return None


def end_of_journal(transaction: Transaction) -> int:
    """Return the cursor of a new consumer. Events up to it began earlier, even if they are committed later."""
    [(event_id,)] = transaction.rows("last_event")
    return int(event_id)


def _read_page(reader: Reader, after: int, query: str = "heads_since") -> list[EventHeader]:
    return list(map(EventHeader._make, reader.rows(query, (after, _PAGE_EVENTS))))
