"""Workflows: what can be started here, how its runs went, and the form that starts one."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, replace
from datetime import datetime, timedelta
from typing import Annotated, Any
from urllib.parse import quote, urlencode

from fastapi import Query
from fastapi import Request as HttpRequest
from fastapi.responses import HTMLResponse, Response

from osprotocol._definition.parameters import named_by_shape
from osprotocol._engine.views.period_medians import Median, count_runs_in
from osprotocol._foundation.ids import Ids
from osprotocol._values.parsing import parse
from osprotocol.engine import Filter
from osprotocol.errors import (
    InvalidValueError,
    LimitExceededError,
    OSProtocolError,
    RunError,
    RunNotFoundError,
    UsageError,
)
from osprotocol.protocol.events import WorkflowInfo
from osprotocol.protocol.failures import Histogram
from osprotocol.protocol.run import FINAL_STATUSES
from osprotocol.protocol.statistics import WorkflowStatistics
from osprotocol.server.auth.permissions import Permission, Principal, allow
from osprotocol.server.console.language import readers_mark
from osprotocol.server.console.rendering import Given, now, render
from osprotocol.server.console.routing import page_router, see
from osprotocol.server.console.schema_forms.earlier_input import EarlierRun, earlier_run
from osprotocol.server.console.schema_forms.entries import Entries, entries_in, first_of
from osprotocol.server.console.schema_forms.fields import Form
from osprotocol.server.console.schema_forms.shapes import ABSENT
from osprotocol.server.console.schema_forms.start import ACTIONS, options_of, start
from osprotocol.server.console.selection import written
from osprotocol.server.console.summaries.chart import Chart, chart, columns_of
from osprotocol.server.console.summaries.trends import trends_of
from osprotocol.server.routes.workflows import find_workflow
from osprotocol.server.state import RequestState, ScopedState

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
        duration: their median duration.
        wait: the median time until people answered its requests in these days.
    """

    name: str
    info: WorkflowInfo | None
    counts: WorkflowStatistics | None
    days: Chart | None = None
    ended: int = 0
    failed: int = 0
    duration: Median | None = None
    wait: Median | None = None


async def _counts(state: ScopedState) -> dict[str, WorkflowStatistics]:
    return {one.workflow: one for one in (await state.client.statistics()).workflows}


@router.get("/workflows")
async def workflows_page(http: HttpRequest, state: RequestState, principal: Reader) -> HTMLResponse:
    """The registry: each workflow, how its runs ended lately, how long they and people take."""
    known = {info.name: info for info in state.client.workflows()}
    counts, start = await _counts(state), now(http) - timedelta(days=_DAYS)
    queues = await state.engine.queues()
    names = [*known, *sorted({*counts, *(one.workflow for one in queues if one.workflow)} - known.keys())]
    troubled = {one.workflow for one in queues if one.troubled_runs or one.pauses}
    names.sort(key=lambda name: name not in troubled)
    ended = [name for name, one in counts.items() if any(one.runs.get(status) for status in FINAL_STATUSES)]
    found = await state.scoped.histograms([Filter(workflow=name, ended_after=start) for name in ended], _DAYS)
    histograms = dict(zip(ended, found, strict=True))
    durations = await state.services.diagnostics.median_durations(histograms)
    answers = await state.services.diagnostics.answers_since(start)
    lines = [_line(name, known.get(name), counts.get(name), histograms.get(name)) for name in names]
    lines = [replace(line, duration=durations.get(line.name), wait=answers.median([line.name])) for line in lines]
    return await render(http, "workflows.html", lines=lines, days=_DAYS, since=written(start), queues=queues)


def _line(name: str, info: WorkflowInfo | None, counts: WorkflowStatistics | None, found: Histogram | None) -> Line:
    if found is None:
        return Line(name, info, counts)
    failed = sum(one.failed for one in found.columns)
    ended = count_runs_in(found)
    days = chart(columns_of(found, lambda *_: ""), _DAYS_PX) if ended else None
    return Line(name, info, counts, days, ended, failed)


@router.get("/workflows/{name}")
async def workflow_page(name: str, http: HttpRequest, state: RequestState, principal: Reader) -> HTMLResponse:
    """One workflow: how it is doing, its newest runs, and, if it can be started here, what it takes and gives."""

    def url_for(status: str, start: datetime, end: datetime) -> str:
        bounds = {"endedAfter": written(start), "endedBefore": written(end), "continued": "too", "children": "too"}
        return f"/runs?{urlencode({'workflow': name, 'status': status, **bounds})}"

    incidents, queues, _ = await state.scoped.incidents(name)
    is_elsewhere = queues and name not in state.engine._catalog().names
    info = None if is_elsewhere else find_workflow(state, name)
    return await render(
        http,
        "workflow.html",
        named=name,
        workflow=info,
        queues=queues,
        incidents=incidents,
        trends=trends_of(await state.services.diagnostics.history(name), now(http), url_for),
        runs=(await state.engine.list_runs(Filter(workflow=name), _RECENT, None)).items,
        counts=await state.services.diagnostics.statistics_of(name),
        form=None if info is None or info.input_schema is None else Form(info.input_schema, label="Input"),
    )


@router.get("/workflows/{name}/start")
async def start_page(
    name: str,
    http: HttpRequest,
    state: RequestState,
    principal: Starter,
    input: str | None = None,
    run_id: Annotated[str | None, Query(alias="from")] = None,
) -> HTMLResponse:
    """The form that starts a run; ``?input=JSON`` fills it in, and ``?from=RUN`` with the input of another run."""
    info = find_workflow(state, name)
    wish = Given({"once": Ids().secret(), "from": run_id or "", "input": input or ""})
    known, earlier = await _known(state, info, wish)
    if earlier is not None:
        wish["labels"] = "\n".join(f"{label}={value}" for label, value in earlier.labels.items())
    return await _show(http, info, known, None, wish, earlier=earlier)


@router.post("/workflows/{name}/start")
async def start_run(name: str, http: HttpRequest, state: RequestState, principal: Starter) -> Response:
    """Start a run, or show the form again with what is wrong and what was typed."""
    info = find_workflow(state, name)
    entries = await entries_in(http)
    wish = Given({name: first_of(entries, name) for name in entries})
    try:
        known, _ = await _known(state, info, wish)
    except RunNotFoundError as error:
        wish["from"] = ""  # deleted meanwhile: the form comes back with what it showed
        return await _show(http, info, ABSENT, entries, wish, error=error)
    form = _form(info, known, entries)
    changed = None if form is None else form.edited(wish["decision"])
    if changed is not None:
        return await _show(http, info, known, changed, wish)
    options, wrong = options_of(wish)
    if options is None:
        return await _show(http, info, known, entries, wish, wrong=wrong)
    try:
        run_id = await start(state, name, form, options, wish["once"])
    except (LimitExceededError, UsageError, RunError) as error:
        return await _show(http, info, known, entries, wish, error=error)
    return see(f"/runs/{quote(run_id, safe='')}?done=started")


async def _known(state: ScopedState, info: WorkflowInfo, wish: Given) -> tuple[Any, EarlierRun | None]:
    """The input that the form starts with, and the run that it comes from. The form sends back where that was."""
    if wish["from"]:
        earlier = await earlier_run(state, info, wish["from"])
        return earlier.input, earlier
    if not wish["input"] or info.input_schema is None:
        return ABSENT, None
    return named_by_shape(parse(wish["input"], "input"), info.input_schema), None


def _form(
    info: WorkflowInfo, known: Any, entries: Entries | None, problems: Sequence[tuple[str, str]] = ()
) -> Form | None:
    if info.input_schema is None:
        return None
    return Form(info.input_schema, entries, problems, known=known, mark=readers_mark(), label="Input")


async def _show(
    http: HttpRequest,
    info: WorkflowInfo,
    known: Any,
    entries: Entries | None,
    wish: Given,
    *,
    wrong: Sequence[tuple[str, str]] = (),
    error: OSProtocolError | None = None,
    earlier: EarlierRun | None = None,
) -> HTMLResponse:
    form = _form(info, known, entries, error.problems if isinstance(error, InvalidValueError) else ())
    summary = [(field.id, f"{field.full_label}: {message}") for field, message in (form.problems if form else ())]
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
