"""Today: what needs somebody, why runs failed and how to retry them, and what waits for people."""

from __future__ import annotations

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
from osprotocol.errors._wording import cause_in
from osprotocol.protocol.failures import Failure, Failures
from osprotocol.protocol.snapshot import RunSnapshot
from osprotocol.server import eligibility
from osprotocol.server.auth.permissions import Permission, Principal, allow
from osprotocol.server.console.offers import offers_for
from osprotocol.server.console.rendering import now, render
from osprotocol.server.console.routing import page_router, see
from osprotocol.server.console.selection import PERIODS, written
from osprotocol.server.console.summaries.chart import Chart, Column, chart, columns_of
from osprotocol.server.console.summaries.overview import Overview, sentences
from osprotocol.server.state import RequestState, ScopedState

router = page_router()

Reader = Annotated[Principal, allow(Permission.READ)]
_CHOICES = ("24h", "7d")
_REASONS = 6
_REQUESTS = 6
_SPARK_PX = 20


@dataclass(frozen=True, slots=True)
class Reason:
    """Runs that failed for one reason.

    Attributes:
        matching: the address of exactly these runs.
        titles: some of them, the last ones, for the question before they are retried.
        rejected: how many of those the engine would not retry.
    """

    failure: Failure
    text: str
    when: Chart
    matching: str
    titles: Sequence[RunSnapshot] = ()
    rejected: int = 0


@router.get("/")
async def first_page(request: Request, state: RequestState, principal: Reader) -> Response:
    """Where people begin: with the inbox if all that they do is approve."""
    only_answers = principal.may(Permission.ANSWER) and not (
        principal.may(Permission.STEER) or principal.may(Permission.PEOPLE)
    )
    return see("/inbox") if only_answers else await today_page(request, state, principal)


@router.get("/today")
async def today_page(request: Request, state: RequestState, principal: Reader) -> HTMLResponse:
    """The last day, or the last week with ``?ended=7d``."""
    choice = request.query_params.get("ended", "")
    choice = choice if choice in _CHOICES else _CHOICES[0]
    period, moment = PERIODS[choice], now(request)
    chosen = Filter(ended_after=moment - period.length)
    failures = await state.engine.failures(chosen, period.columns // 2)
    histogram = await state.engine.histogram(chosen, period.columns)
    failed = sum(one.failed for one in histogram.columns)
    figures = await state.services.diagnostics.figures_beside(histogram, principal.workflows)
    incidents, queues, workers = await state.scoped.incidents()
    people = [None, principal.name] if principal.may(Permission.ANSWER) else [None]
    (asked, asked_more), *own = await asyncio.gather(*(eligibility.oldest(state, person) for person in people))
    mine = [request for requests, _ in own for request in requests]
    overview = Overview(
        workers=workers,
        incidents=incidents,
        queues=queues,
        period=period.words,
        ended=count_runs_in(histogram),
        failed=failed,
        same_cause=failures.items[0].runs if failures.items else 0,
        open_requests=len(asked),
        has_more_requests=asked_more,
        mine=len(mine),
        oldest=min((one.opened_at for one in asked), default=None),
        working=figures.in_progress,
    )
    may_steer = principal.may(Permission.STEER)
    reasons = await _reasons(state, failures)
    return await render(
        request,
        "today.html",
        overview=overview,
        sentences=sentences(overview, moment),
        median_duration=figures.duration,
        median_wait=figures.wait,
        choice=choice,
        choices=[(one, PERIODS[one].words) for one in _CHOICES],
        picture=chart(columns_of(histogram, _address)),
        reasons=reasons,
        other_reasons=len(failures.items) - len(reasons),
        asked=sorted(asked, key=eligibility.urgency)[:_REQUESTS],
        mine={one.id for one in mine},
        soon=moment + timedelta(hours=1),
        may_steer=may_steer,
    )


def _address(start: datetime, end: datetime) -> str:
    return f"/runs?{urlencode({'endedAfter': written(start), 'endedBefore': written(end)})}"


async def _reasons(state: ScopedState, failures: Failures) -> list[Reason]:
    """Return the most frequent reasons. Whoever may retry also gets their last runs, and what prevents a retry."""
    shown = failures.items[:_REASONS]
    examples = (
        [run_id for failure in shown for run_id in failure.run_ids] if state.principal.may(Permission.STEER) else []
    )
    run_by_id = await state.scoped.snapshots(examples)
    offers = await offers_for(state, list(run_by_id.values()))
    rejected = {run_id for run_id, offer in offers.items() if "retry" not in offer.actions}
    return [_reason(failure, failures, run_by_id, rejected) for failure in shown]


def _reason(failure: Failure, failures: Failures, run_by_id: dict[str, RunSnapshot], rejected: set[str]) -> Reason:
    columns = [Column(failures.start, "", {"failed": number}) for number in failure.columns]
    bounds = {"endedAfter": written(failures.start), "endedBefore": written(failures.end)}
    return Reason(
        failure,
        cause_in(error_line(failure.type, failure.message)),
        chart(columns, _SPARK_PX),
        urlencode({"failure": failure.id, **bounds}),
        [run_by_id[one] for one in failure.run_ids if one in run_by_id],
        len(rejected.intersection(failure.run_ids)),
    )
