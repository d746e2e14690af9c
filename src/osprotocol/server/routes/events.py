"""The routes that return events, as pages of JSON or as a live stream of server-sent events.

The ``Accept`` header selects the form. An event has two positions: its *number* within its run, and its *cursor* among
the events of all runs. Routes for a single run use numbers, and ``/events`` uses cursors. The routes here only set up a
stream; `streaming/stream.py` sends it. In the engine's reads, a negative limit selects that many of the newest items.

A route's docstring is its description in the OpenAPI document. `principal` is the authenticated caller; declaring that
parameter checks the permission.
"""

from functools import partial
from itertools import accumulate
from typing import Annotated

from fastapi import Header, Query, Request
from starlette.responses import Response

from osprotocol import errors as e
from osprotocol._engine.views.stream import parse_cursor
from osprotocol._foundation import limits
from osprotocol.engine import Update
from osprotocol.protocol._previews import bytes_to_inline
from osprotocol.protocol.events import Event, Page
from osprotocol.protocol.run import FINAL_STATUSES
from osprotocol.server.auth.authenticator import authenticator_of
from osprotocol.server.auth.permissions import Permission, Principal, allow
from osprotocol.server.http.openapi import READ_ERRORS, RUN_LOOKUP_ERRORS, responses_of
from osprotocol.server.http.responses import reply_items, reply_whole_items
from osprotocol.server.routes import api_router
from osprotocol.server.state import RequestState, ScopedState
from osprotocol.server.streaming.frames import MEDIA_TYPE, control_frame
from osprotocol.server.streaming.stream import EventStream, ItemStream

router = api_router("events")

Reader = Annotated[Principal, allow(Permission.READ)]
After = Annotated[
    int, Query(ge=0, le=limits.NUMBER, description="Only events after this number (one run) or cursor (all runs).")
]
Limit = Annotated[int, Query(ge=1, le=limits.PAGE_SIZE, description="Items per page. A stream has no limit.")]
LastEventId = Annotated[
    str | None, Header(alias="Last-Event-ID", description="Where a stream resumes. Overrides ``after``.")
]
Newest = Annotated[
    bool,
    Query(description="The newest events, regardless of ``after``. To continue with a stream, use ``nextCursor``."),
]
LogsAfter = Annotated[
    int | None,
    Query(
        alias="logsAfter",
        ge=0,
        le=limits.NUMBER,
        description="A stream sends only log lines after this number. Default: new lines only.",
    ),
]
_STREAM_ENDED_RESPONSE = responses_of(None, status=204)
"""Documents the response 204 for a stream that has already ended. It keeps a browser's ``EventSource`` from
reconnecting."""
_MAX_PAGES_SCANNED = 20
"""How many pages one request reads at most in search of an event that the caller may see."""
_MAX_PAGE_BYTES = 16 * 1_048_576
"""A page ends early when its large values add up to this."""


def _trim_to_page_bytes(events: list[Event]) -> list[Event]:
    """Return the leading events whose large values together fit into `_MAX_PAGE_BYTES`."""
    sizes = accumulate(bytes_to_inline(event) for event in events)
    return [event for event, size in zip(events, sizes, strict=True) if size <= _MAX_PAGE_BYTES]


def _wants_stream(request: Request) -> bool:
    media_types = [entry.partition(";")[0].strip().lower() for entry in request.headers.get("accept", "").split(",")]
    return MEDIA_TYPE in media_types


def _resume_position(last_event_id: str | None, after: int) -> int:
    """Return the position after which a stream resumes: the ``Last-Event-ID`` header if present, and otherwise `after`.

    Raises:
        InvalidValueError: the header is not a number of at most 16 digits.
    """
    if not last_event_id:
        return after
    if not (last_event_id.isascii() and last_event_id.isdigit() and len(last_event_id) <= 16):
        raise e.InvalidValueError("Last-Event-ID", (("$", "must be an event id from this server"),))
    return int(last_event_id)


async def _open_stream(
    state: ScopedState, request: Request, run: Update | None, newest: int, after: int, logs_after: int = 0
) -> Response:
    """Subscribe to the hub, and return a live stream of events.

    Args:
        state: the server's state for the caller.
        request: carries the credentials, which the stream checks again while it runs.
        run: the run to follow; None for all runs.
        newest: the position of the newest stored event.
        after: the position of the last event that the client has.
        logs_after: the number of the last log line that the client has.
    """
    # The client has events that the database lacks, for example after a restore or a failover.
    if after > newest:
        return Response(control_frame("reset", reason="history-gone"), media_type=MEDIA_TYPE)
    authenticator, hub = authenticator_of(request), state.hub
    subscription = await hub.subscribe(state.principal, None if run is None else run.run_id)
    return EventStream(
        hub,
        state.engine,
        subscription,
        rights_change=lambda: authenticator.wait_for_rights_change(request, state.principal, hub.intervals.recheck_s),
        is_unchanged=authenticator.make_rights_check(request, state.principal),
        after=after,
        status=None if run is None else run.status,
        logs_after=logs_after,
        previews="return=minimal" in request.headers.get("prefer", ""),
    )


@router.get(
    "/runs/{run_id}/events",
    responses=responses_of(Page[Event], *RUN_LOOKUP_ERRORS, kind=MEDIA_TYPE) | _STREAM_ENDED_RESPONSE,
)
async def list_run_events(
    run_id: str,
    request: Request,
    state: RequestState,
    principal: Reader,
    after: After = 0,
    limit: Limit = limits.PAGE_SIZE,
    newest: Newest = False,
    logs_after: LogsAfter = None,
    last_event_id: LastEventId = None,
) -> Response:
    """List events of a run, oldest first. ``Accept: text/event-stream`` adds live events until the run ends."""
    update, engine = await state.engine.get(run_id), state.engine
    if _wants_stream(request):
        # `update.event` is the number of the run's newest event. A browser's EventSource, which sends no token,
        # reconnects after the end until it gets 204. Clients with a token expect the frame "end" instead.
        if update.status.is_final and last_event_id == str(update.event) and "authorization" not in request.headers:
            return Response(status_code=204)
        if logs_after is None:
            # Start after the newest line.
            lines = await engine.logs(update.run_id, 0, -1)
            logs_after = lines[-1].number if lines else 0
        after = _resume_position(last_event_id, after)
        return await _open_stream(state, request, run=update, newest=update.event, after=after, logs_after=logs_after)
    stored = await engine.read_events(update.run_id, after, -limit if newest else limit)
    events = stored if newest else _trim_to_page_bytes(stored)
    may_have_more = len(stored) == limit or len(events) < len(stored)
    last_number = events[-1].number if events else after
    # With `newest`, there is always a cursor, so that the client can continue from it with a stream.
    return reply_whole_items(engine, events, str(last_number) if newest or may_have_more else None)


@router.get(
    "/runs/{run_id}/stream",
    response_class=Response,
    responses=responses_of(None, *RUN_LOOKUP_ERRORS, e.InvalidValueError, kind=MEDIA_TYPE) | _STREAM_ENDED_RESPONSE,
)
async def stream_run(
    run_id: str,
    request: Request,
    state: RequestState,
    principal: Reader,
    after: Annotated[str | None, Query(description="Only the items after the one with this cursor.")] = None,
    last_event_id: LastEventId = None,
) -> Response:
    """Follow a run's parts, requests, outcomes, state and end as server-sent events. Each is a ``StreamItem``.

    Without ``Accept: text/event-stream``, the response ends after the items that exist now.
    """
    run, cursor = await state.engine.get(run_id), last_event_id or after
    number = parse_cursor(cursor, run.run_id, run.event).event  # of the event that the client has reached
    # If a reconnecting client has already received the event that ended the run, stop it from reconnecting again.
    if last_event_id and run.status.is_final and _wants_stream(request):
        events = await state.engine.read_events(run.run_id, number - 1, 1)
        if any(event.number == number and event.status in FINAL_STATUSES for event in events):
            return Response(status_code=204)
    authenticator, hub = authenticator_of(request), state.hub
    rights_change = partial(authenticator.wait_for_rights_change, request, principal, hub.intervals.recheck_s)
    subscription = await hub.subscribe(principal, run.run_id)
    is_unchanged = authenticator.make_rights_check(request, principal)
    return ItemStream(
        hub, state.engine, subscription, rights_change, is_unchanged, cursor=cursor, waits=_wants_stream(request)
    )


@router.get("/events", responses=responses_of(Page[Event], *READ_ERRORS, kind=MEDIA_TYPE))
async def list_events(
    request: Request,
    state: RequestState,
    principal: Reader,
    after: After = 0,
    limit: Limit = limits.PAGE_SIZE,
    newest: Newest = False,
    last_event_id: LastEventId = None,
) -> Response:
    """List events of all runs, oldest first. ``Accept: text/event-stream`` adds live events."""
    if _wants_stream(request):
        newest_cursor = await state.hub.newest_cursor()
        after = _resume_position(last_event_id, after)
        return await _open_stream(state, request, run=None, newest=newest_cursor, after=after)
    engine = state.engine
    if newest:
        stored = await engine.read_events(None, 0, -limit)
        events = await state.hub.visible_events(principal, stored)
        return reply_whole_items(engine, events, next_cursor=str(stored[-1].cursor if stored else 0))
    # All events of a page may be hidden from the caller. Skip such pages, but only up to a limit, and then return an
    # empty page with a cursor.
    for _ in range(_MAX_PAGES_SCANNED):
        stored = await engine.read_events(None, after, limit)
        fitting = _trim_to_page_bytes(stored)
        events = await state.hub.visible_events(principal, fitting)
        after = fitting[-1].cursor if fitting else after
        is_last_page = len(stored) < limit and len(fitting) == len(stored)
        if is_last_page:
            return reply_whole_items(engine, events, next_cursor=None)
        if events:
            return reply_whole_items(engine, events, str(after))
    return reply_items((), str(after))
