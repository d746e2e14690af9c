"""Audit: what people did, as a list with filters and as a file."""

from __future__ import annotations

from collections.abc import AsyncIterator, Sequence
from typing import Annotated, Literal

from fastapi import Request
from fastapi.responses import HTMLResponse, Response, StreamingResponse

from osprotocol._foundation import limits
from osprotocol._lifecycle.ticks import zone_named
from osprotocol._text.audit_files import as_csv, as_ndjson, read_bound
from osprotocol._values.json import encode
from osprotocol.errors import InvalidOptionError
from osprotocol.protocol.http import AuditEntry
from osprotocol.server.auth.permissions import Permission, Principal, allow
from osprotocol.server.console.rendering import Given, render
from osprotocol.server.console.routing import check_filters, number_in, page_router
from osprotocol.server.routes.people import read_audit
from osprotocol.server.state import RequestState, ScopedState

router = page_router()

Auditor = Annotated[Principal, allow(Permission.AUDIT)]
_FIELDS = ("by", "run", "request")


def _asked(request: Request) -> dict[str, str]:
    """The filter in the address."""
    found = {name: request.query_params.get(name, "").strip()[: limits.ID_CHARACTERS] for name in _FIELDS}
    return {name: value for name, value in found.items() if value}


@router.get("/audit")
async def audit_page(request: Request, state: RequestState, principal: Auditor) -> HTMLResponse:
    """The newest records, or those before a number."""
    problem: InvalidOptionError | None = None
    try:
        check_filters(request, (*_FIELDS, "before", "verify"))
    except InvalidOptionError as error:
        problem = error
    start, asked = number_in(request, "before"), _asked(request)
    entries, following = await read_audit(state, **asked, before=start, limit=limits.PAGE_SIZE_DEFAULT)
    return await render(
        request,
        "audit.html",
        status=200 if problem is None else problem.http_status,
        problem=problem,
        entries=entries,
        titles=await _titles(state, entries),
        following=following,
        asked=Given(asked),
        before=start,
        people=sorted(user.name for user in await state.services.users.all()) if principal.workflows is None else (),
        head=await state.services.audit_log.head(),
        checked=await state.services.audit_log.verify() if "verify" in request.query_params else "",
    )


async def _titles(state: ScopedState, entries: Sequence[AuditEntry]) -> dict[str, str]:
    """What the runs are about, by their ids, as far as they still exist."""
    runs = await state.scoped.snapshots(list({entry.run_id for entry in entries if entry.run_id is not None}))
    return {run_id: run.title for run_id, run in runs.items()}


@router.get("/audit/export.ndjson")
async def export(request: Request, state: RequestState, principal: Auditor) -> Response:
    """Every record under the filter, a JSON object a line, newest first."""
    asked = _asked(request)

    async def lines() -> AsyncIterator[bytes]:
        before: int | None = None
        while True:
            entries, before = await read_audit(state, **asked, before=before, limit=limits.PAGE_SIZE)
            if entries:
                yield "".join(f"{encode(entry.to_wire())}\n" for entry in entries).encode()
            if before is None:
                return

    headers = {"Content-Disposition": 'attachment; filename="audit.ndjson"'}
    return StreamingResponse(lines(), media_type="application/x-ndjson", headers=headers)


@router.get("/audit/decisions")
async def export_decisions(
    state: RequestState,
    principal: Auditor,
    since: str = "",
    until: str = "",
    zone: str = "UTC",
    format: Literal["csv", "csv-semicolon", "ndjson"] = "csv",
) -> Response:
    """What people decided in a period, as a file. The script of the page fills in the reader's time zone."""
    place = zone_named(zone)
    start = read_bound(since, "since", place) if since else None
    end = read_bound(until, "until", place, is_end=True) if until else None
    found = state.services.audit_log.export_decisions(start, end, principal.workflows)
    if format == "ndjson":
        chunks, kind, name = as_ndjson(found), "application/x-ndjson", "decisions.ndjson"
    else:
        chunks, kind, name = as_csv(found, "," if format == "csv" else ";", place), "text/csv", "decisions.csv"
    return StreamingResponse(chunks, media_type=kind, headers={"Content-Disposition": f'attachment; filename="{name}"'})
