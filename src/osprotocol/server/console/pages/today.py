"""The Today page, which is the console's dashboard and its start page.

It shows the current incidents, a chart of the runs that ended, the most frequent reasons for failures with buttons to
retry those runs, and the open requests to people. This module reads the data for ``today.html``. The sentences at the
top of the page come from ``summaries/overview.py``.
"""

import asyncio
from collections.abc import Sequence
from dataclasses import dataclass
from datetime import datetime, timedelta
from typing import Annotated
from urllib.parse import urlencode

from fastapi import Request
from fastapi.responses import HTMLResponse, Response

from osprotocol._engine.views.period_medians import count_runs_in
from osprotocol._text.status import error_line
from osprotocol.engine import Filter
from osprotocol.errors._wording import strip_step_prefix
from osprotocol.protocol.failures import Failure, Failures
from osprotocol.protocol.snapshot import RunSnapshot
from osprotocol.server import eligibility
from osprotocol.server.auth.permissions import Permission, Principal, allow
from osprotocol.server.console.offers import offers_for
from osprotocol.server.console.rendering import now, render
from osprotocol.server.console.routing import page_router, redirect
from osprotocol.server.console.selection import PERIODS, format_instant
from osprotocol.server.console.summaries.chart import Chart, Column, chart, columns_of
from osprotocol.server.console.summaries.overview import Overview, sentences
from osprotocol.server.state import RequestState, ScopedState

router = page_router()

Reader = Annotated[Principal, allow(Permission.READ)]
_PERIOD_KEYS = ("24h", "7d")
"""The keys of `PERIODS` that the page offers. The first is the default."""
_MAX_REASONS = 6
_MAX_REQUESTS = 6
_SPARKLINE_HEIGHT_PX = 20


@dataclass(frozen=True, slots=True)
class FailureReason:
    """A row in the list of failures: the runs that failed for the same reason.

    Attributes:
        failure: the engine's statistics on these runs.
        text: the error, shortened to its cause.
        when: a sparkline of when the runs failed.
        matching: the query string that selects exactly these runs. The retry form posts it to ``/runs/bulk``.
        titles: the latest of the runs, which the dialog lists before a retry; empty if the user may not retry runs.
        rejected: how many of the runs in `titles` the engine would not retry.
    """

    failure: Failure
    text: str
    when: Chart
    matching: str
    titles: Sequence[RunSnapshot] = ()
    rejected: int = 0


@router.get("/")
async def first_page(request: Request, state: RequestState, principal: Reader) -> Response:
    """Show the Today page, or redirect to the inbox if the user answers requests but manages no runs or users."""
    only_answers = principal.may(Permission.ANSWER) and not (
        principal.may(Permission.STEER) or principal.may(Permission.PEOPLE)
    )
    return redirect("/inbox") if only_answers else await today_page(request, state, principal)


@router.get("/today")
async def today_page(request: Request, state: RequestState, principal: Reader) -> HTMLResponse:
    """Show the dashboard for the last 24 hours, or for the last week with ``?ended=7d``."""
    period_key = request.query_params.get("ended", "")
    period_key = period_key if period_key in _PERIOD_KEYS else _PERIOD_KEYS[0]
    period, current_time = PERIODS[period_key], now(request)
    run_filter = Filter(ended_after=current_time - period.length)
    # The sparklines of the failures have half as many columns as the main chart.
    failures = await state.engine.failures(run_filter, period.columns // 2)
    histogram = await state.engine.histogram(run_filter, period.columns)
    failed = sum(column.failed for column in histogram.columns)
    figures = await state.services.diagnostics.figures_beside(histogram, principal.workflows)
    incidents, queues, workers = await state.scoped.incidents()
    # Read everyone's open requests (None) and, if the user may answer requests, also those that wait for this user.
    people = [None, principal.name] if principal.may(Permission.ANSWER) else [None]
    (open_requests, has_more_requests), *own_results = await asyncio.gather(
        *(eligibility.oldest_requests(state, person) for person in people)
    )
    own_requests = [own_request for requests, _ in own_results for own_request in requests]
    overview = Overview(
        workers=workers,
        incidents=incidents,
        queues=queues,
        period=period.words,
        ended=count_runs_in(histogram),
        failed=failed,
        same_cause=failures.items[0].runs if failures.items else 0,
        open_requests=len(open_requests),
        has_more_requests=has_more_requests,
        mine=len(own_requests),
        oldest=min((open_request.opened_at for open_request in open_requests), default=None),
        working=figures.in_progress,
    )
    may_steer = principal.may(Permission.STEER)
    reasons = await _failure_reasons(state, failures)
    return await render(
        request,
        "today.html",
        overview=overview,
        sentences=sentences(overview, current_time),
        median_duration=figures.duration,
        median_wait=figures.wait,
        choice=period_key,
        choices=[(key, PERIODS[key].words) for key in _PERIOD_KEYS],
        picture=chart(columns_of(histogram, _ended_runs_url)),
        reasons=reasons,
        other_reasons=len(failures.items) - len(reasons),
        asked=sorted(open_requests, key=eligibility.urgency_key)[:_MAX_REQUESTS],
        mine={own_request.id for own_request in own_requests},
        soon=current_time + timedelta(hours=1),
        may_steer=may_steer,
    )


def _ended_runs_url(start: datetime, end: datetime) -> str:
    """Return the URL of the list of the runs that ended between two instants."""
    return f"/runs?{urlencode({'endedAfter': format_instant(start), 'endedBefore': format_instant(end)})}"


async def _failure_reasons(state: ScopedState, failures: Failures) -> list[FailureReason]:
    """Return the rows for the most frequent reasons of failure.

    If the user may retry runs, also read the latest runs of each reason, and check which of them cannot be retried.
    """
    top_failures = failures.items[:_MAX_REASONS]
    example_run_ids = (
        [run_id for failure in top_failures for run_id in failure.run_ids]
        if state.principal.may(Permission.STEER)
        else []
    )
    run_by_id = await state.scoped.snapshots(example_run_ids)
    offers = await offers_for(state, list(run_by_id.values()))
    unretryable_ids = {run_id for run_id, offer in offers.items() if "retry" not in offer.actions}
    return [_failure_reason(failure, failures, run_by_id, unretryable_ids) for failure in top_failures]


def _failure_reason(
    failure: Failure, failures: Failures, run_by_id: dict[str, RunSnapshot], unretryable_ids: set[str]
) -> FailureReason:
    # A sparkline shows neither times nor links, so all columns get the same start and an empty URL.
    columns = [Column(failures.start, "", {"failed": run_count}) for run_count in failure.columns]
    bounds = {"endedAfter": format_instant(failures.start), "endedBefore": format_instant(failures.end)}
    return FailureReason(
        failure=failure,
        text=strip_step_prefix(error_line(failure.type, failure.message)),
        when=chart(columns, _SPARKLINE_HEIGHT_PX),
        matching=urlencode({"failure": failure.id, **bounds}),
        titles=[run_by_id[run_id] for run_id in failure.run_ids if run_id in run_by_id],
        rejected=len(unretryable_ids.intersection(failure.run_ids)),
    )
