"""What the pages of runs (`lists.py`) and of requests (`request_lists.py`) share: slices, entries and cursors.

Few filters have an index, so filling one page may require a scan of every row that was ever stored. The scan therefore
proceeds in *slices*, which are ranges of row keys. Each slice is a separate read, so other queries can run in between
and the caller can cancel. The cursor of a page is the key of its last row.
"""

from collections.abc import Sequence
from typing import Any, NamedTuple

from osprotocol.errors import InvalidOptionError
from osprotocol.protocol.events import Page
from osprotocol.protocol.request import Request
from osprotocol.protocol.snapshot import RunSnapshot

ROWS_AT_ONCE = 10_000
"""How many rows a slice has. With the slowest filter, a slice takes a few hundredths of a second."""


class PageEntry(NamedTuple):
    """A run or a request on a page."""

    key: int  # of its row; the cursor of the next page is made from it
    item: RunSnapshot | Request


def page_of(listed: Sequence[PageEntry], limit: int) -> Page[Any]:
    """Return the first `limit` entries as a page, with a cursor if there are more entries.

    So the caller must look for at least one entry beyond `limit`, or the page counts as the last.
    """
    next_cursor = str(listed[limit - 1].key) if len(listed) > limit else None
    return Page(items=tuple(entry.item for entry in listed[:limit]), next_cursor=next_cursor)


def key_in_cursor(cursor: str | None, default: int) -> int:
    """Return the row key in a cursor, or `default` if there is no cursor.

    Raises:
        InvalidOptionError: the cursor is malformed.
    """
    if cursor is None:
        return default
    # Any number of up to 18 digits fits into the database's 64-bit integers.
    if not cursor.isascii() or not cursor.isdigit() or len(cursor) > 18:
        raise InvalidOptionError("cursor", f"{cursor[:40]!r} is not valid; use the next_cursor of a page")
    return int(cursor)
