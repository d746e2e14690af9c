"""Events: pages of them, or a live stream."""

from __future__ import annotations

from functools import partial
from itertools import accumulate
from typing import Annotated

from fastapi import Header, Query, Request
from starlette.responses import Response

from osprotocol import errors as e
from osprotocol._engine.views.stream import parse_cursor
from osprotocol._foundation import limits
from osprotocol.engine import Update
from osprotocol.protocol._previews import whole_bytes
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
_ENDED = responses_of(None, status=204)
"""Only this status keeps an ``EventSource`` from reconnecting."""
_PAGES_AT_ONCE = 20
_PAGE_BYTES = 16 * 1_048_576
"""A page ends early when its large values add up to this."""


def _fitting(events: list[Event]) -> list[Event]:
    """The first events, as far as their large values fit into a page."""
    sizes = accumulate(whole_bytes(event) for event in events)
    return [event for event, size in zip(events, sizes, strict=True) if size <= _PAGE_BYTES]


def _wants_stream(request: Request) -> bool:
    kinds = [one.partition(";")[0].strip().lower() for one in request.headers.get("accept", "").split(",")]
    return MEDIA_TYPE in kinds


def _position(last_event_id: str | None, after: int) -> int:
    """Where a stream goes on.

    Raises:
        InvalidValueError: the header is no number of ours.
    """
    if not last_event_id:
        return after
    if not (last_event_id.isascii() and last_event_id.isdigit() and len(last_event_id) <= 16):
        raise e.InvalidValueError("Last-Event-ID", (("$", "must be an event id from this server"),))
    return int(last_event_id)


async def _stream(
    state: ScopedState, request: Request, run: Update | None, newest: int, after: int, logs: int = 0
) -> Response:
    if after > newest:
        return Response(control_frame("reset", reason="history-gone"), media_type=MEDIA_TYPE)
    authenticator, hub = authenticator_of(request), state.hub
    subscription = await hub.subscribe(state.principal, None if run is None else run.run_id)
    return EventStream(
        hub,
        state.engine,
        subscription,
        lambda: authenticator.wait_for_rights_change(request, state.principal, hub.pace.recheck_s),
        authenticator.watch(request, state.principal),
        after,
        None if run is None else run.status,
        logs,
        previews="return=minimal" in request.headers.get("prefer", ""),
    )


@router.get("/runs/{run_id}/events", responses=responses_of(Page[Event], *RUN_LOOKUP_ERRORS, kind=MEDIA_TYPE) | _ENDED)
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
        # A browser's EventSource has no token. Clients with one wait for the frame ``end``.
        if update.status.is_final and last_event_id == str(update.event) and "authorization" not in request.headers:
            return Response(status_code=204)
        if logs_after is None:
            lines = await engine.logs(update.run_id, 0, -1)
            logs_after = lines[-1].number if lines else 0
        return await _stream(state, request, update, update.event, _position(last_event_id, after), logs_after)
    found = await engine.read_events(update.run_id, after, -limit if newest else limit)
    events = found if newest else _fitting(found)
    more = newest or len(found) == limit or len(events) < len(found)
    return reply_whole_items(engine, events, str(events[-1].number if events else after) if more else None)


@router.get(
    "/runs/{run_id}/stream",
    response_class=Response,
    responses=responses_of(None, *RUN_LOOKUP_ERRORS, e.InvalidValueError, kind=MEDIA_TYPE) | _ENDED,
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
    number = parse_cursor(cursor, run.run_id, run.event).event
    if last_event_id and run.status.is_final and _wants_stream(request):
        events = await state.engine.read_events(run.run_id, number - 1, 1)
        if any(one.number == number and one.status in FINAL_STATUSES for one in events):
            return Response(status_code=204)
    authenticator, hub = authenticator_of(request), state.hub
    rights_change = partial(authenticator.wait_for_rights_change, request, principal, hub.pace.recheck_s)
    subscription = await hub.subscribe(principal, run.run_id)
    response = ItemStream(hub, state.engine, subscription, rights_change, authenticator.watch(request, principal), 0)
    response.cursor, response.waits = cursor, _wants_stream(request)
    return response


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
        return await _stream(state, request, None, await state.hub.newest_cursor(), _position(last_event_id, after))
    engine = state.engine
    if newest:
        found = await engine.read_events(None, 0, -limit)
        return reply_whole_items(
            engine, await state.hub.visible_events(principal, found), str(found[-1].cursor if found else 0)
        )
    for _ in range(_PAGES_AT_ONCE):
        found = await engine.read_events(None, after, limit)
        fitting = _fitting(found)
        events = await state.hub.visible_events(principal, fitting)
        after = fitting[-1].cursor if fitting else after
        if len(fitting) == len(found) < limit:
            return reply_whole_items(engine, events)
        if events:
            return reply_whole_items(engine, events, str(after))
    return reply_items((), str(after))
