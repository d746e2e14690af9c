"""Finding a run or a request by its id, which may be shortened while it is unambiguous."""

from __future__ import annotations

from osprotocol._engine.views.snapshots import shown_request
from osprotocol._lifecycle.state import RequestState, RunState
from osprotocol._store.interface import Reading
from osprotocol.errors import AmbiguousRunIdError, RequestNotFoundError, RunNotFoundError
from osprotocol.protocol.request import Request


def find_run(reading: Reading, run_id: str) -> RunState:
    """The run with that id.

    Raises:
        RunNotFoundError, AmbiguousRunIdError: there is none, or several begin so.
    """
    found = reading.find(run_id)
    if found is None and run_id:
        matches = tuple(row[0] for row in reading.rows("find_ids", (run_id,)))
        if len(matches) > 1:
            raise AmbiguousRunIdError(run_id, matches)
        found = reading.find(matches[0]) if matches else None
    if found is None:
        raise RunNotFoundError(run_id)
    return found


def find_request(reading: Reading, request_id: str) -> Request:
    """The request with that id.

    Raises:
        RequestNotFoundError, AmbiguousRunIdError: there is none, or several begin so.
    """
    rows = reading.shown("request_with_run", (request_id,))
    if not rows and request_id:
        matches = tuple(row[0] for row in reading.shown("find_request", (request_id,)))
        if len(matches) > 1:
            raise AmbiguousRunIdError(request_id, matches)
        rows = reading.shown("request_with_run", matches) if matches else []
    if not rows or rows[0][-1] is None:
        raise RequestNotFoundError(request_id.rpartition("-")[0], request_id)
    *columns, run_id, workflow = rows[0]
    return shown_request(RequestState._make(columns), run_id, workflow)
