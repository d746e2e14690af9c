"""Schedules: what starts runs at set times, with its next times and last runs; pause and resume."""

from __future__ import annotations

from typing import Annotated, Literal
from urllib.parse import quote

from fastapi import Request
from fastapi.responses import HTMLResponse, Response

from osprotocol._lifecycle.ticks import zone_for_display
from osprotocol.engine import Filter
from osprotocol.server.auth.authenticator import acting_as
from osprotocol.server.auth.permissions import Permission, Principal, allow
from osprotocol.server.console.rendering import render
from osprotocol.server.console.routing import page_router, see
from osprotocol.server.routes.schedules import find_schedule
from osprotocol.server.state import Here

router = page_router()

Reader = Annotated[Principal, allow(Permission.READ)]
_RECENT = 10
_OVERLAPS = {
    "skip": "No new run starts while the last one has not ended.",
    "allow": "Runs may overlap.",
    "cancel": "A new run cancels the last one if it has not ended.",
}


@router.get("/schedules")
async def schedules_page(request: Request, here: Here, who: Reader) -> HTMLResponse:
    """All schedules, with the next time and the last run of each."""
    found = await here.engine.schedules()
    run_by_id = await here.scoped.snapshots([one.last_run for one in found if one.last_run is not None])
    last = {one.name: run_by_id.get(one.last_run or "") for one in found}
    return await render(request, "schedules.html", schedules=found, last=last)


@router.get("/schedules/{name}")
async def schedule_page(name: str, request: Request, here: Here, who: Reader) -> HTMLResponse:
    """One schedule: its next times, its last runs, and what it skipped or missed."""
    schedule = await find_schedule(here, name)
    runs = await here.engine.list_runs(Filter(labels={"schedule": name}), _RECENT, None)
    zone = zone_for_display(schedule.zone)
    return await render(
        request,
        "schedule.html",
        schedule=schedule,
        zone=str(zone),
        ticks=[(tick, tick.astimezone(zone)) for tick in schedule.next_ticks],
        overlap=_OVERLAPS[schedule.overlap],
        runs=runs.items,
    )


@router.post("/schedules/{name}/{action}")
async def change(
    name: str, action: Literal["pause", "resume"], here: Here, who: Annotated[Principal, allow(Permission.START)]
) -> Response:
    """Pause or resume, as a button asks."""
    schedule = await find_schedule(here, name)
    with acting_as(who):
        await here.engine.change_schedule(schedule.name, action, who.name)
    return see(f"/schedules/{quote(name, safe='')}?done=schedule-{action}d")
