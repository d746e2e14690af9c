"""The pages about workflows: the list of all workflows, the page of one workflow, and the form that starts a run.

A workflow can be started here only if this server has loaded its definition. Others are known only from their runs and
queues, and are shown without a start form.

The start form has two kinds of fields. The fields for the workflow's input are generated from its JSON Schema (see
``schema_forms/``). The fixed fields are the run's options, and these:

- ``once``: a nonce, so that submitting the form twice starts only one run.
- ``from`` and ``input``: the source of the initial input, as the id of an earlier run or as JSON.
- ``decision``: the button that was pressed, which is ``start`` or an edit of a list (see `Form.edited`).
"""

from collections.abc import Sequence
from dataclasses import dataclass, replace
from datetime import datetime, timedelta
from typing import Annotated, Any
from urllib.parse import quote, urlencode

from fastapi import Query
from fastapi import Request as HttpRequest
from fastapi.responses import HTMLResponse, Response

from osprotocol._definition.parameters import as_named_fields_by_shape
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
from osprotocol.server.console.language import current_decimal_mark
from osprotocol.server.console.rendering import FormValues, now, render
from osprotocol.server.console.routing import page_router, redirect
from osprotocol.server.console.schema_forms.earlier_input import EarlierRun, read_earlier_run
from osprotocol.server.console.schema_forms.entries import Entries, entries_in, first_of
from osprotocol.server.console.schema_forms.fields import Form
from osprotocol.server.console.schema_forms.shapes import ABSENT
from osprotocol.server.console.schema_forms.start import TIMEOUT_ACTIONS, parse_run_options, start
from osprotocol.server.console.selection import format_instant
from osprotocol.server.console.summaries.chart import Chart, chart, columns_of
from osprotocol.server.console.summaries.trends import trends_of
from osprotocol.server.routes.workflows import describe_workflow
from osprotocol.server.state import RequestState, ScopedState

router = page_router()

Reader = Annotated[Principal, allow(Permission.READ)]
Starter = Annotated[Principal, allow(Permission.START)]
_MAX_RECENT_RUNS = 10
_DAYS = 14
_SPARKLINE_HEIGHT_PX = 20


@dataclass(frozen=True, slots=True)
class WorkflowRow:
    """A row in the table of workflows. All fields after `counts` cover the last `_DAYS` days.

    Attributes:
        name: the workflow's name.
        info: the workflow's definition; None if this server has not loaded it, and so cannot start it.
        counts: the numbers of runs by status; None if the workflow has no runs.
        days: a sparkline of the runs that ended on each day; None if no run ended.
        ended: how many runs ended.
        failed: how many runs failed.
        duration: the median duration of the runs that ended.
        wait: the median time that people took to answer the workflow's requests.
    """

    name: str
    info: WorkflowInfo | None
    counts: WorkflowStatistics | None
    days: Chart | None = None
    ended: int = 0
    failed: int = 0
    duration: Median | None = None
    wait: Median | None = None


async def _statistics_by_workflow(state: ScopedState) -> dict[str, WorkflowStatistics]:
    return {statistics.workflow: statistics for statistics in (await state.client.statistics()).workflows}


@router.get("/workflows")
async def workflows_page(http: HttpRequest, state: RequestState, principal: Reader) -> HTMLResponse:
    """List the workflows, with the outcomes and durations of their recent runs and the time that answers took."""
    info_by_name = {info.name: info for info in state.client.workflows()}
    statistics_by_name = await _statistics_by_workflow(state)
    period_start = now(http) - timedelta(days=_DAYS)
    queues = await state.engine.queues()
    # The workflows that this server has loaded come first, then those that are known only from runs or queues.
    names_in_database = {*statistics_by_name, *(queue.workflow for queue in queues if queue.workflow)}
    names = [*info_by_name, *sorted(names_in_database - info_by_name.keys())]
    troubled_names = {queue.workflow for queue in queues if queue.troubled_runs or queue.pauses}
    # Move the workflows that have a problem or a pause to the top. The sort is stable.
    names.sort(key=lambda name: name not in troubled_names)
    names_with_ended_runs = [
        name
        for name, statistics in statistics_by_name.items()
        if any(statistics.runs.get(status) for status in FINAL_STATUSES)
    ]
    histogram_list = await state.scoped.histograms(
        [Filter(workflow=name, ended_after=period_start) for name in names_with_ended_runs], _DAYS
    )
    histogram_by_name = dict(zip(names_with_ended_runs, histogram_list, strict=True))
    duration_by_name = await state.services.diagnostics.median_durations(histogram_by_name)
    answer_times = await state.services.diagnostics.answers_since(period_start)
    rows = [
        _workflow_row(name, info_by_name.get(name), statistics_by_name.get(name), histogram_by_name.get(name))
        for name in names
    ]
    rows = [replace(row, duration=duration_by_name.get(row.name), wait=answer_times.median([row.name])) for row in rows]
    return await render(
        http, "workflows.html", lines=rows, days=_DAYS, since=format_instant(period_start), queues=queues
    )


def _workflow_row(
    name: str, info: WorkflowInfo | None, counts: WorkflowStatistics | None, histogram: Histogram | None
) -> WorkflowRow:
    """Return a workflow's row without its medians. `histogram` is None if none of the workflow's runs has ended."""
    if histogram is None:
        return WorkflowRow(name, info, counts)
    failed = sum(column.failed for column in histogram.columns)
    ended = count_runs_in(histogram)
    # The columns of a sparkline are not links, so their URLs are empty.
    days = chart(columns_of(histogram, lambda *_: ""), _SPARKLINE_HEIGHT_PX) if ended else None
    return WorkflowRow(name, info, counts, days, ended, failed)


@router.get("/workflows/{name}")
async def workflow_page(name: str, http: HttpRequest, state: RequestState, principal: Reader) -> HTMLResponse:
    """Show a workflow's incidents, trends and newest runs, and its input and result if this server has loaded it."""

    def url_for(status: str, start: datetime, end: datetime) -> str:
        # The charts count child runs and retried runs, which the list hides unless these flags are set.
        bounds = {
            "endedAfter": format_instant(start),
            "endedBefore": format_instant(end),
            "continued": "too",
            "children": "too",
        }
        return f"/runs?{urlencode({'workflow': name, 'status': status, **bounds})}"

    incidents, queues, _ = await state.scoped.incidents(name)
    # A workflow that has queues exists, even if this server has not loaded it. For any other unknown name,
    # `describe_workflow` raises.
    is_defined_elsewhere = queues and name not in state.engine._catalog().names
    info = None if is_defined_elsewhere else describe_workflow(state, name)
    return await render(
        http,
        "workflow.html",
        named=name,
        workflow=info,
        queues=queues,
        incidents=incidents,
        trends=trends_of(await state.services.diagnostics.history(name), now(http), url_for),
        runs=(await state.engine.list_runs(Filter(workflow=name), _MAX_RECENT_RUNS, None)).items,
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
    """Show the form that starts a run. ``?input=JSON`` prefills it, and ``?from=RUN`` copies another run's input."""
    info = describe_workflow(state, name)
    form_values = FormValues({"once": Ids().secret(), "from": run_id or "", "input": input or ""})
    initial_input, earlier = await _initial_input(state, info, form_values)
    if earlier is not None:
        form_values["labels"] = "\n".join(f"{label}={value}" for label, value in earlier.labels.items())
    return await _render_start_form(http, info, initial_input, None, form_values, earlier=earlier)


@router.post("/workflows/{name}/start")
async def start_run(name: str, http: HttpRequest, state: RequestState, principal: Starter) -> Response:
    """Start a run and redirect to its page, or show the form again with everything that was typed.

    The form is shown again if a value is invalid, if the start is rejected, or if the button only added or removed a
    row.
    """
    info = describe_workflow(state, name)
    entries = await entries_in(http)
    form_values = FormValues({field: first_of(entries, field) for field in entries})
    try:
        initial_input, _ = await _initial_input(state, info, form_values)
    except RunNotFoundError as error:
        # The run that prefilled the form has been deleted. Show the submitted entries again, without an initial input.
        form_values["from"] = ""
        return await _render_start_form(http, info, ABSENT, entries, form_values, error=error)
    form = _input_form(info, initial_input, entries)
    # The buttons that add or remove a row of a list also submit the form, so that they work without JavaScript.
    edited_entries = None if form is None else form.edited(form_values["decision"])
    if edited_entries is not None:
        return await _render_start_form(http, info, initial_input, edited_entries, form_values)
    options, option_problems = parse_run_options(form_values)
    if options is None:
        return await _render_start_form(
            http, info, initial_input, entries, form_values, option_problems=option_problems
        )
    try:
        run_id = await start(state, name, form, options, form_values["once"])
    except (LimitExceededError, UsageError, RunError) as error:
        return await _render_start_form(http, info, initial_input, entries, form_values, error=error)
    return redirect(f"/runs/{quote(run_id, safe='')}?done=started")


async def _initial_input(
    state: ScopedState, info: WorkflowInfo, form_values: FormValues
) -> tuple[Any, EarlierRun | None]:
    """Return the form's initial input (`ABSENT` if there is none), and the earlier run that it is copied from, if any.

    The form sends back ``from`` and ``input`` as hidden fields, so a submission finds the same initial input again.
    """
    if form_values["from"]:
        earlier = await read_earlier_run(state, info, form_values["from"])
        return earlier.input, earlier
    if not form_values["input"] or info.input_schema is None:
        return ABSENT, None
    return as_named_fields_by_shape(parse(form_values["input"], "input"), info.input_schema), None


def _input_form(
    info: WorkflowInfo, initial_input: Any, entries: Entries | None, problems: Sequence[tuple[str, str]] = ()
) -> Form | None:
    """Return the form for the workflow's input; None if the workflow takes no input."""
    if info.input_schema is None:
        return None
    return Form(info.input_schema, entries, problems, initial=initial_input, mark=current_decimal_mark(), label="Input")


async def _render_start_form(
    http: HttpRequest,
    info: WorkflowInfo,
    initial_input: Any,
    entries: Entries | None,
    form_values: FormValues,
    *,
    option_problems: Sequence[tuple[str, str]] = (),
    error: OSProtocolError | None = None,
    earlier: EarlierRun | None = None,
) -> HTMLResponse:
    """Render the start form, with a summary of its problems at the top.

    Args:
        http: the HTTP request.
        info: the workflow to start.
        initial_input: the input that prefills the form; `ABSENT` for the schema's defaults.
        entries: the submitted entries; None if the form has not been submitted.
        form_values: the values of the fixed fields, by name.
        option_problems: the field name and message of each invalid run option.
        error: why the run could not be started.
        earlier: the run that the input is copied from, to mention above the form.
    """
    form = _input_form(info, initial_input, entries, error.problems if isinstance(error, InvalidValueError) else ())
    # Each item is the id of the element to link to ("" for none), and a message.
    summary = [(field.id, f"{field.full_label}: {message}") for field, message in (form.problems if form else ())]
    summary += [(f"start-{field}", message) for field, message in option_problems]
    if error is not None and not summary:
        summary.append(("", str(error)))
    if error is not None:
        status = error.http_status
    else:
        status = 422 if option_problems else 200
    return await render(
        http,
        "start.html",
        status=status,
        workflow=info,
        form=form,
        wish=form_values,
        actions=TIMEOUT_ACTIONS,
        problems=summary,
        earlier=earlier,
    )
