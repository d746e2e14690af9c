"""`JournalCursor`: how webhooks and notifications read the events of all runs, in the order of their ids.

A *consumer* (a webhook, or the notifications of run results) turns some events into *items* for its outbox. Its
*cursor* is the id of the last event that it has handled, and is stored in the database.

The consumer calls `JournalCursor.read`, and then stores the batch's items and its new cursor in one transaction, but
only if no other process has moved the cursor meanwhile. So each event yields its items once, however many servers read
it. No event is missed, because the query ``heads_since`` holds an event back while one with a lower id can still
commit, which is possible on PostgreSQL.
"""

from collections.abc import Callable, Container
from typing import Final, NamedTuple

from osprotocol._lifecycle.state import Event
from osprotocol._store.interface import Reader
from osprotocol._store.transaction import Transaction

_PAGE_EVENTS: Final = 500
_MAX_UNSTORED_EVENTS: Final = 20 * _PAGE_EVENTS
"""A cursor is stored once it has skipped this many events. Until then, a consumer that finds nothing writes nothing."""


class EventHeader(NamedTuple):
    """An event without its data, which is cheap to read.

    Attributes:
        id: the event's place among the events of all runs.
        run: the key of the event's run.
        number: the event's place in that run's journal, from 1.
    """

    id: int
    run: int
    number: int
    at: int
    type: str


class Batch[T](NamedTuple):
    """The items to store for the events after `cursor`, up to and including `next_cursor`."""

    cursor: int
    next_cursor: int
    items: list[T]


class JournalCursor:
    """How far this process has read the journal for one consumer.

    That may be ahead of the stored cursor, by events that yielded no items. Remembering those in memory saves a commit
    for each of them.

    Attributes:
        has_more: the last `read` may have stopped before the end of the journal, so the caller should read again.
    """

    def __init__(self) -> None:
        self.has_more = False
        # The id of the last event read. It counts only while the stored cursor, the event types and the database server
        # are those in `_valid_for`. After a failover to another server, event ids may be reused.
        self._last_read_id = 0
        self._valid_for: tuple[int, Container[str], str] | None = None

    def read[T](
        self,
        reader: Reader,
        cursor: int,
        types: Container[str],
        items_of: Callable[[EventHeader], list[T]],
        *,
        max_items: int | None = None,
    ) -> Batch[T] | None:
        """Read the next page of events, and return the batch that the caller must store; None if there is none.

        Args:
            reader: reads the database.
            cursor: the stored cursor. If it, `types` or the database server has changed, reading restarts from it.
            types: the event types that the consumer handles.
            items_of: returns the items for an event of these types.
            max_items: stop once the batch has this many items.
        """
        last_read_id = self._last_read_id if self._valid_for == (cursor, types, reader.server) else cursor
        headers, items = _read_page(reader, last_read_id), list[T]()
        self.has_more = len(headers) == _PAGE_EVENTS
        for header in headers:
            last_read_id = header.id
            if header.type in types:
                items += items_of(header)
                if max_items is not None and len(items) >= max_items:
                    self.has_more = True
                    break
        if items or last_read_id - cursor >= _MAX_UNSTORED_EVENTS:
            reader.require_durable()
            # `_last_read_id` stays behind, so that these events are read again if the batch is never stored.
            return Batch(cursor, last_read_id, items)
        self._valid_for, self._last_read_id = (cursor, types, reader.server), last_read_id
        return None


def peek_next_event(
    reader: Reader, cursor: int, types: Container[str], query: str = "heads_since"
) -> tuple[int, int | None]:
    """Return how far a cursor can move without passing an event of `types`, and the instant of that event.

    The instant is None if there is no such event among the next `_MAX_UNSTORED_EVENTS`. `query` names the query that
    reads a page of headers.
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
    """Return the instant of the next event of `types` after a cursor; None if `peek_next_event` finds none.

    An event counts even if consumers cannot read it yet, because an open transaction holds it back.
    """
    return peek_next_event(reader, cursor, types, "visible_heads_since")[1]


def read_event(reader: Reader, header: EventHeader) -> Event | None:
    """Return the whole event for a header, without verifying its checksum; None if the event was deleted."""
    # Read at most one event of the run: the first with a number above `header.number - 1`.
    for event_id, _run, *columns, _checksum in reader.rows_for_display(
        "events_of_run", (header.run, header.number - 1, 1)
    ):
        if event_id == header.id:
            return Event._make(columns)
    return None


def end_of_journal(transaction: Transaction) -> int:
    """Return the cursor at which a new consumer starts, which is the highest event id given out so far.

    An event with a lower id may still commit later. The consumer skips it, because its write began earlier.
    """
    [(event_id,)] = transaction.rows("last_event")
    return int(event_id)


def _read_page(reader: Reader, after: int, query: str = "heads_since") -> list[EventHeader]:
    return list(map(EventHeader._make, reader.rows(query, (after, _PAGE_EVENTS))))
