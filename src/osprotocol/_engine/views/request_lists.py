"""Reads pages of requests, for lists and inboxes.

`RequestPage` finds the candidates for a page in one of three ways:

- Open requests usually come from the *inbox index*, which lists them by who may answer; see `inbox_index.py`.
- Other open requests, and the requests of one run, come from an ordinary query.
- Any other filter scans the table one *slice* (a range of row keys) at a time, so that no read takes long.

If the filter names a person, each candidate is then checked against the rules on who may answer. In the SQL, ``q`` is
the table of requests and ``r`` the table of runs, and every value from a caller is bound as a parameter.
"""

from functools import cache
from typing import Any, NamedTuple

from osprotocol._engine.views.filters import one_of
from osprotocol._engine.views.inbox_index import Inbox, inboxes_for, is_indexed
from osprotocol._engine.views.paging import ROWS_AT_ONCE, PageEntry, key_in_cursor, page_of
from osprotocol._engine.views.snapshots import wire_request
from osprotocol._lifecycle.state import REQUEST_COLUMNS, RequestState
from osprotocol._store.directory import eligibility_of, eligibility_queries, may_answer
from osprotocol._store.interface import Reader
from osprotocol._store.queries import ALL_ROWS, scalar
from osprotocol._store.reader import Need
from osprotocol._values.json import encode
from osprotocol.engine import RequestFilter, page_size
from osprotocol.protocol.events import Page
from osprotocol.protocol.request import Request

_REQUESTS_AFTER = "SELECT max(key) FROM (SELECT key FROM requests WHERE key > ? ORDER BY key LIMIT ?) s"
"""Returns the highest key of the slice just above a key; NULL if no request is left."""
_REQUEST_COLUMNS_SQL = ", ".join(f"q.{column}" for column in REQUEST_COLUMNS)


class _RequestRow(NamedTuple):
    state: RequestState
    run_id: str
    workflow: str


def _needs_of(filter: RequestFilter, now: int) -> list[Need] | None:
    """Return the queries to fetch before a small read of a page; None if the read may be large."""
    needs = [] if filter.person is None else [*eligibility_queries(filter.person, now), ("quoted_inbox_names", ())]
    is_small_read = is_indexed(filter) or filter.run_id is not None
    return needs if is_small_read else None


class RequestPage:
    """Collects one page of requests, slice by slice, oldest first.

    The engine (`_read_page` in `_engine/engine.py`) calls `read` until that returns True, and then `page`.

    Attributes:
        needs: the queries that `ReaderPool.read` can fetch in advance; None if a read may be too large to share a
            snapshot with other reads.
        _inboxes: the ranges of the inbox index to read; None until the first read that uses the index.
        _after: the key after which the scan continues.
        _needs_no_slices: whether an index makes it cheap to query the whole remaining range at once.
        _entries: the matches so far. One more than the limit shows that another page follows.
    """

    def __init__(self, filter: RequestFilter, limit: int, cursor: str | None, now: int) -> None:
        self._limit = page_size(limit)
        self._filter, self._now = filter, now
        self._inboxes: list[Inbox] | None = None
        # Without a cursor, the scan begins after key 0, which is before all rows.
        self._after = key_in_cursor(cursor, 0)
        self._where: list[str] = []
        self._values: list[Any] = []
        # `_where` has the SQL conditions, and `_values` their parameters in the same order. The query of the inbox
        # index uses neither, so a new filter must also be handled in `inbox_index.py`.
        if filter.open is not None:
            self._where.append("q.status = 'open'" if filter.open else "q.status <> 'open'")
        if filter.kind is not None:
            self._where.append("q.kind = ?")
            self._values.append(filter.kind)
        else:
            self._where.append("q.kind <> 'message'")  # these wait for a program, not a person
        if filter.run_id is not None:
            self._where.append("q.run = (SELECT key FROM runs WHERE id = ?)")
            self._values.append(filter.run_id)
        if filter.workflows is not None:
            # The concatenation hides the column from the planner, which would otherwise begin by reading all runs of
            # these workflows.
            self._where.append(one_of("r.workflow || ''", filter.workflows))
            self._values += filter.workflows
        self._needs_no_slices = filter.open or filter.run_id is not None or not self._where
        self._entries: list[PageEntry] = []
        self.needs = _needs_of(filter, now)

    def _candidates(self, reader: Reader, last_key: int) -> list[tuple[Any, ...]]:
        """Return the next rows that match the filter, without checking who may answer.

        Each row has the columns of a request, and then the id and workflow of its run. There is at most one row more
        than a page holds. `last_key` is the end of the slice.
        """
        if is_indexed(self._filter):
            if self._inboxes is None:
                self._inboxes = inboxes_for(reader.query, self._filter, self._now)
            return reader.rows_for_display("requests_in_inboxes", (encode(self._inboxes), self._after, self._limit + 1))
        condition = " AND ".join(("q.key BETWEEN ? AND ?", *self._where))
        sql = (
            f"SELECT {_REQUEST_COLUMNS_SQL}, r.id, r.workflow FROM requests q JOIN runs r ON r.key = q.run "  # noqa: S608 - fixed
            f"WHERE {condition} ORDER BY q.key LIMIT {self._limit + 1}"
        )
        return reader.rows_for_display(sql, (self._after + 1, last_key, *self._values))

    def read(self, reader: Reader) -> bool:
        """Scan the next slice, add its matches to the page, and return whether the page is complete."""
        # The slice ends at this key. `ALL_ROWS` is above all keys, and None means that no request is left.
        last_key = (
            ALL_ROWS if self._needs_no_slices else scalar(reader.rows(_REQUESTS_AFTER, (self._after, ROWS_AT_ONCE)))
        )
        if last_key is None:
            return True
        rows = [
            _RequestRow(RequestState._make(columns), run_id, workflow)
            for *columns, run_id, workflow in self._candidates(reader, last_key)
        ]
        # A request whose run no longer exists has no run id.
        matches = [row for row in rows if row.run_id]
        if self._filter.person is not None:
            matches = self._answerable_by(reader, self._filter.person, matches)
        self._entries += [PageEntry(row.state.key, wire_request(*row)) for row in matches]
        # If the query reached its limit, the next call continues within this slice.
        is_slice_done = len(rows) <= self._limit
        self._after = last_key if is_slice_done else rows[-1].state.key
        return len(self._entries) > self._limit or (is_slice_done and last_key == ALL_ROWS)

    def _answerable_by(self, reader: Reader, person: str, rows: list[_RequestRow]) -> list[_RequestRow]:
        """Return the rows of the requests that a person may answer."""
        # An eligibility is what the user directory knows about the person, such as the person's groups.
        eligibility_by_workflow = {}
        query = cache(reader.query)  # Each query about the users is made once for all workflows.
        for workflow in {row.workflow for row in rows}:
            states = [row.state for row in rows if row.workflow == workflow]
            eligibility_by_workflow[workflow] = eligibility_of(
                query, person, states, self._now, strict=self._filter.strict, workflow=workflow
            )
        return [row for row in rows if may_answer(row.state, person, eligibility_by_workflow[row.workflow])]

    def page(self) -> Page[Request]:
        """Return the collected requests, with the cursor of the next page if there is one."""
        return page_of(self._entries, self._limit)
