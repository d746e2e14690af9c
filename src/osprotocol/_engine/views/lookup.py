"""Finds the run or request that a user means by a full or abbreviated id.

Either can be named by any unique prefix of its id. A run can also be named by its *short id*, the last characters of
its id, which the console displays.
"""

from collections.abc import Callable, Sequence

from osprotocol._engine.views.snapshots import wire_request
from osprotocol._foundation.ids import normalize_id, parse_id_suffix
from osprotocol._lifecycle.state import RequestState, RunState
from osprotocol._store.interface import Reader
from osprotocol._store.rows import RUN_KEY
from osprotocol.errors import AmbiguousRunIdError, OSProtocolError, RequestNotFoundError, RunNotFoundError
from osprotocol.protocol.request import Request

RunFinder = Callable[[Reader, str], RunState]
"""A function like `find_run`. The server passes one that finds only the runs that the user may see."""


def find_run(reader: Reader, run_id: str) -> RunState:
    """Return the run that has this id, id prefix or short id, tried in that order.

    A lookup by short id scans all ids, so do not call this on the event loop if the id may be a short one. There is no
    index of the ends of ids, because it would slow down every start.

    Raises:
        RunNotFoundError: no run matches.
        AmbiguousRunIdError: several runs match.
    """
    run = reader.find(run_id)
    if run is None and run_id:
        # ``find_ids`` searches by prefix. `parse_id_suffix` returns nothing for a text that cannot be a short id.
        matches = tuple(match for (match,) in reader.rows("find_ids", (run_id,)))
        if not matches and (ending := parse_id_suffix(run_id)):
            matches = tuple(sorted(match for (match,) in reader.rows("find_ids_by_ending", (ending,))))
        if len(matches) > 1:
            raise AmbiguousRunIdError(run_id, matches)
        run = reader.find(matches[0]) if matches else None
    if run is None:
        raise RunNotFoundError(run_id)
    return run


def find_key(reader: Reader, run_id: str) -> int:
    """Return the key of the run that `find_run` finds, without reading the run's requests if the id is complete."""
    # On a store without round trips, `prefetch` returns no rows, and `find_run` does the lookup.
    rows = reader.prefetch("load_run_by_id", [(run_id,)])
    return int(rows[0][RUN_KEY]) if rows else find_run(reader, run_id).key


def find_each(reader: Reader, run_ids: Sequence[str], find: RunFinder) -> dict[str, RunState | OSProtocolError]:
    """Look up several ids or prefixes with `find`, and return for each one the run or the error that was raised."""

    def find_or_error(run_id: str) -> RunState | OSProtocolError:
        try:
            # `normalize_id` accepts an id in any letter case.
            return find(reader, normalize_id(run_id))
        except OSProtocolError as error:
            return error

    # `read_all` calls the function for each id, and lets the calls share their round trips.
    return dict(zip(run_ids, reader.read_all(find_or_error, run_ids), strict=True))


def find_request(reader: Reader, request_id: str) -> Request:
    """Return the request that has this id or id prefix, in its wire form.

    Raises:
        RequestNotFoundError: no request matches.
        AmbiguousRunIdError: several requests match.
    """
    rows = reader.rows_for_display("request_with_run", (request_id,))
    if not rows and request_id:
        matches = tuple(match for (match,) in reader.rows_for_display("find_request", (request_id,)))
        if len(matches) > 1:
            raise AmbiguousRunIdError(request_id, matches)
        # `matches` has exactly one id here, so it serves as the query's tuple of arguments.
        rows = reader.rows_for_display("request_with_run", matches) if matches else []
    for *columns, run_id, workflow in rows:  # there is at most one
        if workflow is not None:  # it is None if the request's run no longer exists
            request = RequestState._make(columns)
            # The caller may act on the outcome, so a failover must not be able to undo it.
            if request.status != "open":
                reader.require_durable()
            return wire_request(request, run_id, workflow)
    # A request's id is its run's id, a hyphen and a number.
    raise RequestNotFoundError(request_id.rpartition("-")[0], request_id)
