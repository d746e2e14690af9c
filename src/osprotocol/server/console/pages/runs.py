"""The list of runs, with its filters and a chart of when the listed runs ended.

The filters are query parameters, which `selection.py` turns into a `Filter`. The form for acting on several runs posts
to `bulk_actions.py`.
"""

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
from osprotocol.server.console.actions import actions_for_statuses
from osprotocol.server.console.offers import offers_for
from osprotocol.server.console.rendering import FormValues, now, render
from osprotocol.server.console.routing import check_filters, linker, page_router
from osprotocol.server.console.selection import (
    FILTER_PARAMETERS,
    PERIODS,
    TIME_PARAMETERS,
    filter_from_query,
    format_instant,
    without,
)
from osprotocol.server.console.summaries.chart import Chart, chart, columns_of
from osprotocol.server.state import RequestState, ScopedState

router = page_router()

_CHART_HEIGHT_PX = 44
_COLUMNS_BY_PERIOD = {period.length: period.columns for period in PERIODS.values()}
"""The number of columns in the chart, by the length of its period."""
_DEFAULT_CHART_PERIOD = PERIODS["7d"].length
"""The period of the chart if the filter sets none."""


@dataclass(frozen=True, slots=True)
class EndedRunsChart:
    """The histogram of when the listed runs ended.

    Attributes:
        chart: the columns, ready to be drawn.
        until: the end of the chart's period; None for now.
        runs: the number of runs in the chart.
    """

    chart: Chart
    until: datetime | None
    runs: int


@router.get("/runs")
async def runs_page(
    request: Request, state: RequestState, principal: Annotated[Principal, allow(Permission.READ)]
) -> HTMLResponse:
    """Show one page of the runs that match the URL's filters. Invalid filters give an error and the default list."""
    query, current_time = request.query_params, now(request)
    filter_values = {name: query[name].strip() for name in FILTER_PARAMETERS if query.get(name, "").strip()}
    problem: OSProtocolError | None = None
    try:
        check_filters(request, (*FILTER_PARAMETERS, "cursor"))
        run_filter = filter_from_query(query, current_time)
        page = await state.engine.list_runs(run_filter, limits.PAGE_SIZE_DEFAULT, query.get("cursor"))
    except InvalidOptionError as error:
        problem, run_filter = error, filter_from_query(QueryParams(), current_time)
        page = await state.engine.list_runs(run_filter, limits.PAGE_SIZE_DEFAULT, None)
    histogram = await _ended_runs_chart(request, state, run_filter, current_time)
    statistics = await state.client.statistics()
    return await render(
        request,
        "runs.html",
        status=200 if problem is None else problem.http_status,
        problem=problem,
        page=page,
        picture=histogram,
        number=await _count_matching_runs(state, run_filter, histogram) if page.next_cursor else None,
        chosen=run_filter,
        asked=FormValues(filter_values),
        query=[(name, value) for name, value in query.multi_items() if value and name in FILTER_PARAMETERS],
        # For the template's links: `without` builds the URL without one filter, and `any_time` clears all filters on
        # time.
        without=without(query),
        any_time=dict.fromkeys(TIME_PARAMETERS),
        statuses=[status.value for status in RunStatus],
        workflows=sorted(
            set(state.engine._catalog().names)
            | {workflow_statistics.workflow for workflow_statistics in statistics.workflows}
        ),
        periods={name: period.words for name, period in PERIODS.items()},
        actions=actions_for_statuses(run_filter.status),
        offers=await offers_for(state, page.items) if principal.may(Permission.STEER) else {},
        may_steer=principal.may(Permission.STEER),
        may_start=principal.may(Permission.START),
        paged="cursor" in query,
    )


async def _count_matching_runs(
    state: ScopedState, run_filter: Filter, chart_histogram: EndedRunsChart | None
) -> int | None:
    """Return the total number of runs that match a filter; None if a histogram cannot provide it.

    Counting in general would mean reading every run. The engine's histogram counts the ended runs that no other run
    continues. That is exactly what a list of failed or cancelled runs shows by default, and such a list has
    ``continued=False``.
    """
    if chart_histogram is None or run_filter.continued is not False:
        return None
    # The chart covers the same period as the filter.
    if run_filter.ended_after is not None:
        return chart_histogram.runs
    # Otherwise count over all time, in a single column, but only if the filter has nothing besides status and workflow.
    if run_filter != Filter(status=run_filter.status, workflow=run_filter.workflow, children=False, continued=False):
        return None
    all_time_histogram = await state.engine.histogram(replace(run_filter, ended_after=to_datetime(0)), 1)
    return all_time_histogram.columns[0].failed + all_time_histogram.columns[0].cancelled


async def _ended_runs_chart(
    request: Request, state: ScopedState, run_filter: Filter, current_time: datetime
) -> EndedRunsChart | None:
    """Return the histogram of when the matching runs ended.

    Return None if the filter searches text or arguments, or matches only unfinished runs, or if the engine rejects the
    filter for a histogram or does not let this user count the runs.
    """
    is_search = run_filter.text or run_filter.arguments
    matches_only_unfinished = run_filter.retrying or (
        run_filter.status and FINAL_STATUSES.isdisjoint(run_filter.status)
    )
    if is_search or matches_only_unfinished:
        return None
    end = run_filter.ended_before or current_time
    start = run_filter.ended_after
    if start is None:
        # Without a bound on when the runs ended, begin where they may have started, but at most 30 days back.
        earliest_start = run_filter.started_after or (end - _DEFAULT_CHART_PERIOD)
        start = max(earliest_start, end - PERIODS["30d"].length)
    columns = _COLUMNS_BY_PERIOD.get(end - start, _COLUMNS_BY_PERIOD[timedelta(days=1)])
    try:
        histogram = await state.engine.histogram(replace(run_filter, ended_after=start), columns)
    except InvalidOptionError, NotPermittedError:
        return None
    link = linker(request)
    cleared_time_filters = dict.fromkeys(TIME_PARAMETERS)

    # Each column links to the same list, narrowed to the runs that ended in the column's interval.
    def column_url(start: datetime, end: datetime) -> str:
        return link(**{**cleared_time_filters, "endedAfter": format_instant(start), "endedBefore": format_instant(end)})

    run_count = sum(column.completed + column.failed + column.cancelled for column in histogram.columns)
    return EndedRunsChart(
        chart(columns_of(histogram, column_url), _CHART_HEIGHT_PX), run_filter.ended_before, run_count
    )
