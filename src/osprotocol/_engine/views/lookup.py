"""Finds a run or a request by its id, or by a unique prefix of it."""

from __future__ import annotations

from osprotocol._engine.views.snapshots import shown_request
from osprotocol._lifecycle.state import RequestState, RunState
from osprotocol._store.interface import Reading
from osprotocol.errors import AmbiguousRunIdError, RequestNotFoundError, RunNotFoundError
from osprotocol.protocol.request import Request


def find_run(reading: Reading, run_id: str) -> RunState:
    """Return the run with that id or prefix.

    Raises:
        RunNotFoundError, AmbiguousRunIdError: nothing matches, or several do.
    """
    found = reading.find(run_id)
    if found is None and run_id:
        matches = tuple(match for (match,) in reading.rows("find_ids", (run_id,)))
        if len(matches) > 1:
            raise AmbiguousRunIdError(run_id, matches)
        found = reading.find(matches[0]) if matches else None
    if found is None:
        raise RunNotFoundError(run_id)
    return found


def find_request(reading: Reading, request_id: str) -> Request:
    """Return the request with that id or prefix.

    Raises:
        RequestNotFoundError, AmbiguousRunIdError: nothing matches, or several do.
    """
    rows = reading.shown("request_with_run", (request_id,))
    if not rows and request_id:
        matches = tuple(match for (match,) in reading.shown("find_request", (request_id,)))
        if len(matches) > 1:
            raise AmbiguousRunIdError(request_id, matches)
        rows = reading.shown("request_with_run", matches) if matches else []
    for *columns, run_id, workflow in rows:
        if workflow is not None:  # None if the request has lost its run
            return shown_request(RequestState._make(columns), run_id, workflow)
    raise RequestNotFoundError(request_id.rpartition("-")[0], request_id)
