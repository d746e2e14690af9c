"""Finds a run or a request by its id, or by a unique prefix of it; a run also by its short id."""

from __future__ import annotations

from collections.abc import Callable, Sequence

from osprotocol._engine.views.snapshots import wire_request
from osprotocol._foundation.ids import id_ending, typed_id
from osprotocol._lifecycle.state import RequestState, RunState
from osprotocol._store.interface import Reader
from osprotocol._store.rows import RUN_KEY
from osprotocol.errors import AmbiguousRunIdError, OSProtocolError, RequestNotFoundError, RunNotFoundError
from osprotocol.protocol.request import Request

Find = Callable[[Reader, str], RunState]


def find_run(reader: Reader, run_id: str) -> RunState:
    """Return the run with that id, prefix or short id. A prefix comes first.

    A short id reads all ids, so keep it off the event loop. An index of their ends would slow every start.

    Raises:
        RunNotFoundError, AmbiguousRunIdError: nothing matches, or several do.
    """
    found = reader.find(run_id)
    if found is None and run_id:
        matches = tuple(match for (match,) in reader.rows("find_ids", (run_id,)))
        if not matches and (ending := id_ending(run_id)):
            matches = tuple(sorted(match for (match,) in reader.rows("find_ids_by_ending", (ending,))))
        if len(matches) > 1:
            raise AmbiguousRunIdError(run_id, matches)
        found = reader.find(matches[0]) if matches else None
    if found is None:
        raise RunNotFoundError(run_id)
    return found


def find_key(reader: Reader, run_id: str) -> int:
    """Return the key of `find_run`, without a round trip for the run's requests."""
    rows = reader.prefetch("load_run_by_id", [(run_id,)])
    return int(rows[0][RUN_KEY]) if rows else find_run(reader, run_id).key


def find_each(reader: Reader, names: Sequence[str], find: Find) -> dict[str, RunState | OSProtocolError]:
    """Return the run, or the error of `find`, for each id or prefix."""

    def find_or_error(name: str) -> RunState | OSProtocolError:
        try:
            return find(reader, typed_id(name))
        except OSProtocolError as error:
            return error

    return dict(zip(names, reader.map(find_or_error, names), strict=True))


def find_request(reader: Reader, request_id: str) -> Request:
    """Return the request with that id or prefix.

    Raises:
        RequestNotFoundError, AmbiguousRunIdError: nothing matches, or several do.
    """
    rows = reader.rows_for_display("request_with_run", (request_id,))
    if not rows and request_id:
        matches = tuple(match for (match,) in reader.rows_for_display("find_request", (request_id,)))
        if len(matches) > 1:
            raise AmbiguousRunIdError(request_id, matches)
        rows = reader.rows_for_display("request_with_run", matches) if matches else []
    for *columns, run_id, workflow in rows:
        if workflow is not None:  # None if the request has lost its run
            request = RequestState._make(columns)
            if request.status != "open":
                reader.require_durable()
            return wire_request(request, run_id, workflow)
    raise RequestNotFoundError(request_id.rpartition("-")[0], request_id)
