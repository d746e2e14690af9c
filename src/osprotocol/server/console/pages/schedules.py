"""The pages for schedules, which start runs at set times, and their buttons: run now, pause and resume.

Each page puts a new random nonce, ``once``, into its "run now" forms. `Submission` uses the nonce as an idempotency
key, so that a double click starts only one run. A *tick* is a time at which a schedule is due.
"""

from typing import Annotated, Literal
from urllib.parse import quote, urlencode

from fastapi import Request
from fastapi.responses import HTMLResponse, Response

from osprotocol._foundation.ids import Ids
from osprotocol._lifecycle.schedules import SCHEDULE_LABEL
from osprotocol._lifecycle.ticks import zone_for_display
from osprotocol.engine import Filter
from osprotocol.errors import OSProtocolError, RunError, ScheduleNotFoundError, UsageError
from osprotocol.server.auth.authenticator import acting_as
from osprotocol.server.auth.permissions import Permission, Principal, allow
from osprotocol.server.console.rendering import render
from osprotocol.server.console.routing import page_router, redirect
from osprotocol.server.console.submitting import Submission
from osprotocol.server.console.summaries.schedules import TITLE_BY_GROUP, ScheduleRow, grouped
from osprotocol.server.routes.schedules import find_schedule
from osprotocol.server.state import RequestState, ScopedState

router = page_router()

Reader = Annotated[Principal, allow(Permission.READ)]
Starter = Annotated[Principal, allow(Permission.START)]
_MAX_RECENT_RUNS = 10
_TEXT_BY_OVERLAP = {
    "skip": "No new run starts while the last one has not ended.",
    "allow": "Runs may overlap.",
    "cancel": "A new run cancels the last one if it has not ended.",
}
"""The explanation of each overlap policy, which says what a schedule does while its last run has not ended."""


@router.get("/schedules")
async def schedules_page(request: Request, state: RequestState, principal: Reader) -> HTMLResponse:
    """Show all schedules, with the next tick and the last run of each. Those that need attention come first."""
    groups = grouped(await _read_rows(state))
    return await render(request, "schedules.html", groups=groups, titles=TITLE_BY_GROUP, once=Ids().secret())


@router.get("/schedules/{name}")
async def schedule_page(name: str, request: Request, state: RequestState, principal: Reader) -> HTMLResponse:
    """Show one schedule: its next ticks, its last runs, and the ticks that it skipped or missed."""
    return await _render_schedule(request, state, name)


@router.post("/schedules/{name}/trigger")
async def trigger(name: str, request: Request, state: RequestState, principal: Starter) -> Response:
    """Start a run of the schedule now, and redirect to that run.

    With the overlap policy ``cancel``, this cancels the schedule's unfinished run, `row.replaced_run`. The form must
    name that run in ``cancels``, which shows that the user was warned. Otherwise nothing starts, and the schedule's
    page opens with the confirmation dialog.
    """
    form = await request.form(max_files=0)
    row = await _find_row(state, name)
    submission = Submission(state, str(form.get("once", "")), f"schedule {name}")
    cancels_unannounced = row.replaced_run not in (None, form.get("cancels"))
    # After a double click, the unfinished run may be the one that this very form started. `start_once` then returns it.
    if cancels_unannounced and await submission.earlier_run() is None:
        return redirect(f"/schedules/{quote(name, safe='')}?{urlencode({'sheet': f'run-{name}'})}")
    try:
        run_id = await submission.start_once(lambda: state.engine.trigger(name, principal.name))
    except (RunError, UsageError) as error:
        return await _render_schedule(request, state, name, error)
    return redirect(f"/runs/{quote(run_id, safe='')}?done=started")


@router.post("/schedules/{name}/{action}")
async def change(name: str, action: Literal["pause", "resume"], state: RequestState, principal: Starter) -> Response:
    """Pause or resume a schedule, and redirect to its page."""
    schedule = await find_schedule(state, name)
    with acting_as(principal):
        await state.engine.change_schedule(schedule.name, action, principal.name)
    return redirect(f"/schedules/{quote(name, safe='')}?done=schedule-{action}d")


async def _read_rows(state: ScopedState) -> list[ScheduleRow]:
    return [ScheduleRow(info, details) for info, details in await state.scoped.schedules_with_details()]


async def _find_row(state: ScopedState, name: str) -> ScheduleRow:
    for row in await _read_rows(state):
        if row.info.name == name:
            return row
    raise ScheduleNotFoundError(name)


async def _render_schedule(
    request: Request, state: ScopedState, name: str, problem: OSProtocolError | None = None
) -> HTMLResponse:
    """Render a schedule's page. `problem` is the reason why "run now" failed, if it did."""
    row = await _find_row(state, name)
    runs = await state.engine.list_runs(Filter(labels={SCHEDULE_LABEL: name}), _MAX_RECENT_RUNS, None)
    zone = zone_for_display(row.info.zone)
    return await render(
        request,
        "schedule.html",
        status=200 if problem is None else problem.http_status,
        problem=problem,
        row=row,
        schedule=row.info,
        zone=str(zone),
        ticks=[(tick, tick.astimezone(zone)) for tick in row.info.next_ticks],
        overlap=_TEXT_BY_OVERLAP[row.info.overlap],
        runs=runs.items,
        once=Ids().secret(),
    )
