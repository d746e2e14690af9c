"""Runs: the list with its filters, and a chart of when they ended."""

from __future__ import annotations

from dataclasses import dataclass, replace
from datetime import datetime, timedelta
from typing import Annotated

from fastapi import Request
from fastapi.responses import HTMLResponse
from starlette.datastructures import QueryParams

from osprotocol._foundation import limits
from osprotocol._foundation.clock import to_datetime
from osprotocol.engine import Filter
from osprotocol.errors import InvalidOptionError, NotPermittedError, OSProtocolError
from osprotocol.protocol.run import FINAL_STATUSES, RunStatus
from osprotocol.server.auth.permissions import Permission, Principal, allow
from osprotocol.server.console.actions import actions_on
from osprotocol.server.console.offers import offers_for
from osprotocol.server.console.rendering import Given, now, render
from osprotocol.server.console.routing import check_filters, linker, page_router
from osprotocol.server.console.selection import FIELDS, PERIODS, TIMES, selected, without, written
from osprotocol.server.console.summaries.chart import Chart, chart, columns_of
from osprotocol.server.state import RequestState, ScopedState

router = page_router()

_CHART_PX = 44
_COLUMNS = {period.length: period.columns for period in PERIODS.values()}
_USUAL = PERIODS["7d"].length
"""What the chart shows of a list without a period."""


@dataclass(frozen=True, slots=True)
class Picture:
    """When the runs of a list ended.

    Attributes:
        until: when the chart ends; None for now.
        runs: how many it shows.
    """

    chart: Chart
    until: datetime | None
    runs: int


@router.get("/runs")
async def runs_page(
    request: Request, state: RequestState, principal: Annotated[Principal, allow(Permission.READ)]
) -> HTMLResponse:
    """The list of runs; its filters are in the address."""
    query, moment = request.query_params, now(request)
    asked = {name: query[name].strip() for name in FIELDS if query.get(name, "").strip()}
    problem: OSProtocolError | None = None
    try:
        check_filters(request, (*FIELDS, "cursor"))
        chosen = selected(query, moment)
        page = await state.engine.list_runs(chosen, limits.PAGE_SIZE_DEFAULT, query.get("cursor"))
    except InvalidOptionError as error:
        problem, chosen = error, selected(QueryParams(), moment)
        page = await state.engine.list_runs(chosen, limits.PAGE_SIZE_DEFAULT, None)
    picture = await _picture(request, state, chosen, moment)
    statistics = await state.client.statistics()
    return await render(
        request,
        "runs.html",
        status=200 if problem is None else problem.http_status,
        problem=problem,
        page=page,
        picture=picture,
        number=await _number(state, chosen, picture) if page.next_cursor else None,
        chosen=chosen,
        asked=Given(asked),
        query=[(name, value) for name, value in query.multi_items() if value and name in FIELDS],
        without=without(query),
        any_time=dict.fromkeys(TIMES),
        statuses=[status.value for status in RunStatus],
        workflows=sorted(set(state.engine._catalog().names) | {one.workflow for one in statistics.workflows}),
        periods={name: period.words for name, period in PERIODS.items()},
        actions=actions_on(chosen.status),
        offers=await offers_for(state, page.items) if principal.may(Permission.STEER) else {},
        may_steer=principal.may(Permission.STEER),
        may_start=principal.may(Permission.START),
        paged="cursor" in query,
    )


async def _number(state: ScopedState, chosen: Filter, picture: Picture | None) -> int | None:
    """How many runs the list has; None where only looking at each could tell.

    What ended is counted, but not what another run continues: that is so for lists of failed and cancelled runs.
    """
    if picture is None or chosen.continued is not False:
        return None
    if chosen.ended_after is not None:
        return picture.runs
    if chosen != Filter(status=chosen.status, workflow=chosen.workflow, children=False, continued=False):
        return None
    found = await state.engine.histogram(replace(chosen, ended_after=to_datetime(0)), 1)
    return found.columns[0].failed + found.columns[0].cancelled


async def _picture(request: Request, state: ScopedState, chosen: Filter, moment: datetime) -> Picture | None:
    """When these runs ended. None if none has, for a text, and for what this person may not count."""
    if (
        chosen.text
        or chosen.arguments
        or chosen.retrying
        or (chosen.status and FINAL_STATUSES.isdisjoint(chosen.status))
    ):
        return None
    end = chosen.ended_before or moment
    start = chosen.ended_after or max(chosen.started_after or end - _USUAL, end - PERIODS["30d"].length)
    columns = _COLUMNS.get(end - start, _COLUMNS[timedelta(days=1)])
    try:
        found = await state.engine.histogram(replace(chosen, ended_after=start), columns)
    except (InvalidOptionError, NotPermittedError):
        return None
    link = linker(request)
    times = dict.fromkeys(TIMES)

    def address(start: datetime, end: datetime) -> str:
        return link(**{**times, "endedAfter": written(start), "endedBefore": written(end)})

    runs = sum(one.completed + one.failed + one.cancelled for one in found.columns)
    return Picture(chart(columns_of(found, address), _CHART_PX), chosen.ended_before, runs)
