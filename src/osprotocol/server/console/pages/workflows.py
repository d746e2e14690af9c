"""Workflows: what can be started here, how its runs went, and the form that starts one."""

from __future__ import annotations

import asyncio
from collections.abc import Sequence
from dataclasses import dataclass
from datetime import datetime, timedelta
from typing import Annotated
from urllib.parse import quote

from fastapi import Query
from fastapi import Request as HttpRequest
from fastapi.responses import HTMLResponse, Response

from osprotocol._ids import Ids
from osprotocol._parameters import named_by_shape
from osprotocol._values.parsing import parse
from osprotocol.engine import Filter
from osprotocol.errors import (
    InvalidValueError,
    LimitExceededError,
    OSProtocolError,
    RunError,
    UsageError,
)
from osprotocol.protocol.events import WorkflowInfo
from osprotocol.protocol.run import FINAL_STATUSES
from osprotocol.protocol.statistics import WorkflowStatistics
from osprotocol.server.access import Permission, Principal, allow
from osprotocol.server.console.chart import Chart, chart, columns_of
from osprotocol.server.console.earlier import EarlierRun, earlier_run
from osprotocol.server.console.entries import Entries, entries_in, entries_of, first_of
from osprotocol.server.console.forms import Form, edited
from osprotocol.server.console.rendering import Given, now, render
from osprotocol.server.console.routing import page_router, see
from osprotocol.server.console.starting import ACTIONS, options_of, start
from osprotocol.server.routes.workflows import find_workflow
from osprotocol.server.serving import Here, ServingFor

router = page_router()

Reader = Annotated[Principal, allow(Permission.READ)]
Starter = Annotated[Principal, allow(Permission.START)]
_RECENT = 10
_DAYS = 14
_DAYS_PX = 20


@dataclass(frozen=True, slots=True)
class Line:
    """A workflow in the table.

    Attributes:
        info: None if it cannot be started here.
        counts: None without runs.
        days: when its runs ended; None if none has ended in these days.
        ended: how many did.
        failed: how many of them failed.
    """

    name: str
    info: WorkflowInfo | None
    counts: WorkflowStatistics | None
    days: Chart | None = None
    ended: int = 0
    failed: int = 0


async def _counts(here: ServingFor) -> dict[str, WorkflowStatistics]:
    return {one.workflow: one for one in (await here.client.statistics()).workflows}


@router.get("/workflows")
async def workflows_page(http: HttpRequest, here: Here, who: Reader) -> HTMLResponse:
    """The registry: each workflow, how its runs ended lately, how long they and people take."""
    known = {info.name: info for info in here.client.workflows()}
    counts, start = await _counts(here), now(http) - timedelta(days=_DAYS)
    names = [*known, *sorted(counts.keys() - known.keys())]
    lines = await asyncio.gather(*(_line(here, name, known.get(name), counts.get(name), start) for name in names))
    return await render(http, "workflows.html", lines=lines, days=_DAYS)


async def _line(
    here: ServingFor, name: str, info: WorkflowInfo | None, counts: WorkflowStatistics | None, start: datetime
) -> Line:
    if counts is None or not any(counts.runs.get(status) for status in FINAL_STATUSES):
        return Line(name, info, counts)
    found = await here.engine.histogram(Filter(workflow=name, ended_after=start), _DAYS)
    failed = sum(one.failed for one in found.columns)
    ended = failed + sum(one.completed + one.cancelled for one in found.columns)
    days = chart(columns_of(found, lambda *_: ""), _DAYS_PX) if ended else None
    return Line(name, info, counts, days, ended, failed)


@router.get("/workflows/{name}")
async def workflow_page(name: str, http: HttpRequest, here: Here, who: Reader) -> HTMLResponse:
    """One workflow: what it takes and gives, and its newest runs."""
    info = find_workflow(here, name)
    runs = await here.engine.list_runs(Filter(workflow=name), _RECENT, None)
    counts = (await _counts(here)).get(name)
    form = None if info.input_schema is None else Form(info.input_schema, label="Input")
    return await render(http, "workflow.html", workflow=info, runs=runs.items, counts=counts, form=form)


@router.get("/workflows/{name}/start")
async def start_page(
    name: str,
    http: HttpRequest,
    here: Here,
    who: Starter,
    input: str | None = None,
    run_id: Annotated[str | None, Query(alias="from")] = None,
) -> HTMLResponse:
    """The form that starts a run; ``?input=JSON`` fills it in, and ``?from=RUN`` with the input of another run."""
    info = find_workflow(here, name)
    wish, schema = Given(once=Ids().secret()), info.input_schema
    if run_id is not None:
        earlier = await earlier_run(here, info, run_id)
        wish["labels"] = "\n".join(f"{label}={value}" for label, value in earlier.labels.items())
        return await _show(http, info, earlier.entries, wish, earlier=earlier)
    entries: Entries | None = None
    if schema is not None:
        entries = (
            entries_of(schema) if input is None else entries_of(schema, named_by_shape(parse(input, "input"), schema))
        )
    return await _show(http, info, entries, wish)


@router.post("/workflows/{name}/start")
async def start_run(name: str, http: HttpRequest, here: Here, who: Starter) -> Response:
    """Start a run, or show the form again with what is wrong and what was typed."""
    info = find_workflow(here, name)
    entries = await entries_in(http)
    wish, schema = Given({name: first_of(entries, name) for name in entries}), info.input_schema
    changed = None if schema is None else edited(schema, entries, first_of(entries, "decision"))
    if changed is not None:
        return await _show(http, info, changed, wish)
    options, wrong = options_of(wish)
    if options is None:
        return await _show(http, info, entries, wish, wrong=wrong)
    try:
        run_id = await start(here, name, schema, entries, options, wish["once"])
    except (LimitExceededError, UsageError, RunError) as error:
        return await _show(http, info, entries, wish, error=error)
    return see(f"/runs/{quote(run_id, safe='')}?done=started")


async def _show(
    http: HttpRequest,
    info: WorkflowInfo,
    entries: Entries | None,
    wish: Given,
    *,
    wrong: Sequence[tuple[str, str]] = (),
    error: OSProtocolError | None = None,
    earlier: EarlierRun | None = None,
) -> HTMLResponse:
    problems = error.problems if isinstance(error, InvalidValueError) else ()
    form = None if info.input_schema is None else Form(info.input_schema, entries, problems, label="Input")
    summary = [(field.id, f"{field.place}: {message}") for field, message in (form.problems if form else ())]
    summary += [(f"start-{field}", message) for field, message in wrong]
    if error is not None and not summary:
        summary.append(("", str(error)))
    status = error.http_status if error is not None else 422 if wrong else 200
    return await render(
        http,
        "start.html",
        status=status,
        workflow=info,
        form=form,
        wish=wish,
        actions=ACTIONS,
        problems=summary,
        earlier=earlier,
    )
