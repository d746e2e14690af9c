"""Reads the content of the tabs on a run's page: timeline, log, input and output, and history.

`run.py` calls `tab_variables` for the selected tab only, and passes the result to the template. A timeline has one
*bar* for each operation or request of the run. Events are numbered from 1, and `read_events` takes the number *after*
which to begin and a limit: ``(n - 1, 1)`` reads event ``n``, and ``(0, -1)`` reads the last event.

`state.engine` and `state.scoped` are the same `ScopedEngine`, which returns only what the user may see.
"""

import math
from contextlib import suppress
from typing import Any, NamedTuple

from fastapi import Request

from osprotocol._engine.runs.previews import FOR_ONE_RUN, Fork
from osprotocol._engine.views.checkpoints import ShownCheckpoint
from osprotocol._foundation import limits
from osprotocol._text.excerpts import items_in
from osprotocol.engine import Filter, RequestFilter
from osprotocol.errors import OSProtocolError
from osprotocol.protocol.events import Event
from osprotocol.protocol.run import RunStatus
from osprotocol.protocol.snapshot import RunSnapshot
from osprotocol.server.auth.permissions import Permission, Principal
from osprotocol.server.console.offers import previews_of
from osprotocol.server.console.pages.run_logs import LINES_PER_PAGE, LogPage, log_page
from osprotocol.server.console.rendering import now
from osprotocol.server.console.routing import integer_parameter
from osprotocol.server.console.summaries.failure import cause_of, is_cause_of_failure
from osprotocol.server.console.timelines.groups import ViewOptions
from osprotocol.server.console.timelines.timeline import Bar, Timeline
from osprotocol.server.console.timelines.waterfall import waterfall
from osprotocol.server.routes.people import read_audit
from osprotocol.server.state import ScopedState

TABS = {"timeline": "Timeline", "logs": "Log", "values": "Input and output", "events": "History"}
"""The label of each tab, by its value of ``?tab=``."""
HISTORY_FILTERS = {"events": "All events", "requests": "Requests", "audit": "Actions of people"}
"""The labels of the filters within the history tab. Each filter has its own value of ``?tab=``."""
EVENTS_PER_PAGE = 100
_MAX_AUDIT_ENTRIES = 200


def history_filters_for(principal: Principal) -> dict[str, str]:
    """Return the history filters that a principal may use."""
    return {key: label for key, label in HISTORY_FILTERS.items() if key != "audit" or principal.may(Permission.AUDIT)}


async def tab_variables(
    tab: str, request: Request, state: ScopedState, run: RunSnapshot, timeline: Timeline
) -> dict[str, Any]:
    """Return the template variables for a key of `TABS` or `HISTORY_FILTERS`.

    The caller must check with `history_filters_for` that the user may see the tab.
    """
    match tab:
        case "logs":
            return {"logs": await _read_log_page(request, state, run)}
        case "values":
            return await _values_tab(state, run)
        case "requests":
            # `open=None` lists both open and closed requests.
            request_filter, cursor = RequestFilter(open=None, run_id=run.id), request.query_params.get("cursor")
            return {"asked": await state.engine.requests(request_filter, limits.PAGE_SIZE_DEFAULT, cursor)}
        case "events":
            return await _events_tab(request, state, run)
        case "audit":
            # `read_audit` also returns where the next page begins, which this tab does not offer.
            entries, _ = await read_audit(state, run=run.id, limit=_MAX_AUDIT_ENTRIES)
            return {"entries": entries}
        case _:
            return await _timeline_tab(request, state, run, timeline)


async def _read_log_page(request: Request, state: ScopedState, run: RunSnapshot) -> LogPage:
    """Return the log lines that the URL asks for. ``q`` is the search text, and ``of`` the position of a step."""
    query, after = request.query_params, integer_parameter(request, "after")
    if after is not None:  # the page's script is following the log: only new lines
        return LogPage(await state.engine.logs(run.id, after, LINES_PER_PAGE))
    return await log_page(
        state.engine,
        run,
        level=query.get("level", ""),
        text=query.get("q", ""),
        key=query.get("of", ""),
        page=integer_parameter(request, "page") or 1,
    )


async def _values_tab(state: ScopedState, run: RunSnapshot) -> dict[str, Any]:
    """Return the variables of the tab "Input and output": the run's input, result and child runs.

    The input is in the first event of the current chapter, and the result in the last event. ``large_input`` and
    ``large_result`` are set if the event has only a preview of a large value.
    """
    first_events = await state.engine.read_events(run.id, run.chapter_event - 1, 1)
    last_events: list[Event] = []
    if run.status is RunStatus.COMPLETED:
        last_events = await state.engine.read_events(run.id, 0, -1)
    # Only the first page of children is shown, so the cursor is None.
    children = await state.engine.list_runs(Filter(parent_id=run.id), limits.PAGE_SIZE_DEFAULT, None)
    return {
        "input": last_event_data(first_events).get("input"),
        "large_input": first_events[-1].large if first_events else None,
        "result": last_event_data(last_events).get("result"),
        "large_result": last_events[-1].large if last_events else None,
        "children": children.items,
        # None if all children are listed.
        "more_children": children.next_cursor,
    }


async def _events_tab(request: Request, state: ScopedState, run: RunSnapshot) -> dict[str, Any]:
    """Return the variables for one page of events. Page 1 has the oldest, and the default is the last page."""
    # `run.event` is the number of the newest event.
    pages = max(1, math.ceil(run.event / EVENTS_PER_PAGE))
    page = min(max(integer_parameter(request, "page") or pages, 1), pages)
    events_before_page = (page - 1) * EVENTS_PER_PAGE
    fetched = await state.engine.read_events(run.id, events_before_page, EVENTS_PER_PAGE)
    # If events of earlier chapters were deleted, the read returns events that belong on a later page.
    events = [event for event in fetched if event.number <= events_before_page + EVENTS_PER_PAGE]
    return {"events": events, "page": page, "pages": pages}


async def _timeline_tab(request: Request, state: ScopedState, run: RunSnapshot, timeline: Timeline) -> dict[str, Any]:
    """Return the variables of the timeline tab: the waterfall chart and the details of the selected bar.

    ``?step=`` selects a bar; the default is the operation that failed the run. ``only``, ``group`` and ``rows`` are
    explained in `ViewOptions`. ``scale`` says whether long idle intervals are drawn to scale (``real``) or compressed
    (``cut``); without it, `waterfall` decides.
    """
    query = request.query_params
    # An outline is a short summary of a run. The bars of child runs show the child's current state from it.
    outline_by_id = await state.scoped.outlines([bar.run_id for bar in timeline.bars if bar.run_id])
    timeline = timeline.with_runs(outline_by_id)
    requested_bar = timeline.find(query["step"]) if "step" in query else None
    # The bar of the operation that failed the run; None if there is none.
    cause = cause_of(run, timeline)
    selected = requested_bar or cause
    view = ViewOptions(
        only=query["only"] if query.get("only") in ("failed", "all") else "",
        group=query.get("group", ""),
        rows=integer_parameter(request, "rows") or 0,
        selected=selected,
    )
    return {
        "picture": waterfall(
            timeline, now(request), view, folded={"real": False, "cut": True}.get(query.get("scale", ""))
        ),
        "only": view.only,
        "shows_unfinished_runs": not all(outline.has_ended for outline in outline_by_id.values()),
        "selected": selected,
        # Whether the URL selected the bar, as opposed to the default.
        "is_chosen": requested_bar is not None,
        "checkpoint": await _checkpoint_of(state, run, timeline, selected),
        "detail": None if selected is None else await _bar_detail(state, run, selected, is_cause=selected is cause),
        "fork_point": await _fork_point(state, run, selected),
    }


async def _checkpoint_of(
    state: ScopedState, run: RunSnapshot, timeline: Timeline, bar: Bar | None
) -> ShownCheckpoint | None:
    """Return the checkpoint from which a bar's step would continue; None if it has none, or has completed."""
    if bar is None or bar.kind != "step" or bar.outcome == "completed" or not timeline.may_have_checkpoints:
        return None
    # Read at most one checkpoint, that of the step's position.
    checkpoints = await state.scoped.checkpoints(run.id, 1, bar.key)
    return next((checkpoint for checkpoint in checkpoints if checkpoint.step == bar.name), None)


async def _bar_detail(state: ScopedState, run: RunSnapshot, bar: Bar, *, is_cause: bool) -> dict[str, Any]:
    """Return the details of one bar for `_run_detail.html`: its request, its error or its result.

    `is_cause` says that the bar is the operation that failed the run. The top of the page already shows that error with
    a retry button, so ``can_retry`` is set only for other bars that a retry would execute again.
    """
    engine = state.engine
    events = await engine.read_events(run.id, bar.event - 1, 1) if bar.event else []
    event_data = last_event_data(events)
    detail: dict[str, Any] = {"error": None, "request": None}
    if bar.is_request:
        with suppress(OSProtocolError):  # the request may belong to the run that this one was made from
            detail["request"] = await engine.find_request(bar.key)
    elif bar.outcome == "failed" or (bar.kind == "child" and bar.outcome not in ("", "completed")):
        # The event of a child run has the error in a field. The event of a failed step is the error itself.
        error = event_data.get("error") if bar.kind == "child" else event_data
        detail["error"] = error or {"type": "", "message": bar.outcome}
        # The texts that name the failed items of a fan-out.
        detail["failed_items"] = items_in(event_data.get("details"))
    elif bar.outcome == "completed" and "result" in event_data:
        detail["result"], detail["large"] = event_data["result"], events[-1].large
    detail["is_cause"] = is_cause
    # Several failures can lead to the run's error. `is_cause` holds for the main one, and `is_cause_of_failure` for
    # each.
    detail["can_retry"] = (
        not is_cause and bar.outcome in ("failed", "cancelled") and is_cause_of_failure(run, bar.position)
    )
    return detail


class ForkPoint(NamedTuple):
    """Whether a run can be forked after an operation, that is, copied into a new run that continues from there.

    Attributes:
        after_step: the name or position by which the engine accepts the operation; "" if no fork is offered.
        obstacle: why the engine would reject the fork; "" if it would not, or was not asked.
    """

    after_step: str = ""
    obstacle: str = ""


async def _fork_point(state: ScopedState, run: RunSnapshot, bar: Bar | None) -> ForkPoint:
    """Ask the engine whether the run could be forked after a bar, and return how the form should name that operation.

    The step's name is preferred to its position, because people read it in the audit log.
    """
    if bar is None or bar.position is None or not state.principal.may(Permission.STEER):
        return ForkPoint()
    # A bar is not *lasting* if a retry has superseded it, or if it is an undo or was rolled back.
    is_finished = bar.outcome not in ("", "abandoned", "failed", "cancelled") and bar.is_lasting
    if not is_finished or bar.kind == "attention":
        return ForkPoint()
    # While the run continues, another step of that name may complete before the button is pressed.
    has_stable_name = run.status.is_final and bar.kind in ("step", "child")
    names_to_try = [bar.name, bar.position] if has_stable_name else [bar.position]
    # The arguments of `Fork` are who forks, and the operation after which to fork.
    forks = {after_step: Fork(state.principal.name, after_step) for after_step in names_to_try}
    # This is a dry run. `unchecked` has the references whose check would have needed too many reads.
    obstacles, unchecked = (await previews_of(state).verdicts({run.id: forks}, FOR_ONE_RUN))[run.id]
    if bar.position in obstacles:
        # The page shows the reason beside the operation, so "it" reads better than the position.
        return ForkPoint(obstacle=obstacles[bar.position].replace(repr(bar.position), "it"))
    is_name_accepted = has_stable_name and bar.name not in obstacles and not unchecked
    return ForkPoint(bar.name if is_name_accepted else bar.position)


def last_event_data(events: list[Event]) -> dict[str, Any]:
    """Return the data of the last event; empty if there is none."""
    return events[-1].data if events and isinstance(events[-1].data, dict) else {}
