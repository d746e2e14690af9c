"""The audit page, which lists who did what, and its two downloads.

The list shows the newest entries first. Entries are numbered, and the query parameter ``before`` pages back from a
number. One download has the entries as they are; the other has only the decisions on requests in a period.

`read_audit` leaves out the entries that `state.principal` may not see. Code that reads `state.services.audit_log`
directly must pass `principal.workflows` itself.
"""

from collections.abc import AsyncIterator, Sequence
from typing import Annotated, Literal

from fastapi import Request
from fastapi.responses import HTMLResponse, Response, StreamingResponse

from osprotocol._foundation import limits
from osprotocol._lifecycle.ticks import zone_named
from osprotocol._text.audit_files import as_csv, as_ndjson, parse_period_bound
from osprotocol._values.json import encode
from osprotocol.errors import InvalidOptionError
from osprotocol.protocol.http import AuditEntry
from osprotocol.server.auth.permissions import Permission, Principal, allow
from osprotocol.server.console.rendering import FormValues, render
from osprotocol.server.console.routing import check_filters, integer_parameter, page_router
from osprotocol.server.routes.people import read_audit
from osprotocol.server.state import RequestState, ScopedState

router = page_router()

Auditor = Annotated[Principal, allow(Permission.AUDIT)]
_FILTER_NAMES = ("by", "run", "request")
"""The query parameters that filter the entries: by actor, by run id and by request id."""


def _filters_in(request: Request) -> dict[str, str]:
    """Return the filters that the URL sets, as keyword arguments for `read_audit`."""
    value_by_name = {name: request.query_params.get(name, "").strip()[: limits.ID_CHARACTERS] for name in _FILTER_NAMES}
    return {name: value for name, value in value_by_name.items() if value}


@router.get("/audit")
async def audit_page(request: Request, state: RequestState, principal: Auditor) -> HTMLResponse:
    """Show one page of audit entries. With ``?verify``, also verify that the audit log has not been altered.

    An unknown query parameter is reported above the list, which is still shown.
    """
    problem: InvalidOptionError | None = None
    try:
        check_filters(request, (*_FILTER_NAMES, "before", "verify"))
    except InvalidOptionError as error:
        problem = error
    before, filters = integer_parameter(request, "before"), _filters_in(request)
    entries, next_before = await read_audit(state, **filters, before=before, limit=limits.PAGE_SIZE_DEFAULT)
    return await render(
        request,
        "audit.html",
        status=200 if problem is None else problem.http_status,
        problem=problem,
        entries=entries,
        titles=await _run_titles(state, entries),
        # The `before` of the link to older entries; None on the last page.
        following=next_before,
        # The current filters, which fill the form and are kept in links.
        asked=FormValues(filters),
        before=before,
        # A principal who is restricted to some workflows does not get the names of all users.
        people=sorted(user.name for user in await state.services.users.all()) if principal.workflows is None else (),
        # The number and hash of the newest entry, which the page shows after a successful verification.
        head=await state.services.audit_log.head(),
        # "" means not checked, None that the log is intact, and a number is the first altered entry.
        checked=await state.services.audit_log.verify() if "verify" in request.query_params else "",
    )


async def _run_titles(state: ScopedState, entries: Sequence[AuditEntry]) -> dict[str, str]:
    """Return the titles of the entries' runs, by run id. Runs that no longer exist are left out."""
    runs = await state.scoped.snapshots(list({entry.run_id for entry in entries if entry.run_id is not None}))
    return {run_id: run.title for run_id, run in runs.items()}


@router.get("/audit/export.ndjson")
async def export(request: Request, state: RequestState, principal: Auditor) -> Response:
    """Download all entries that match the filters as NDJSON (one JSON object on each line), newest first."""
    filters = _filters_in(request)

    async def lines() -> AsyncIterator[bytes]:
        before: int | None = None
        while True:
            entries, before = await read_audit(state, **filters, before=before, limit=limits.PAGE_SIZE)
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
    """Download the decisions that people made on requests in a period, as CSV or NDJSON.

    An empty `since` or `until` leaves that end of the period open. `zone` is the time zone of these bounds and of the
    times in a CSV file; the page's script fills in the reader's zone.
    """
    time_zone = zone_named(zone)
    start = parse_period_bound(since, "since", time_zone) if since else None
    end = parse_period_bound(until, "until", time_zone, is_end=True) if until else None
    decisions = state.services.audit_log.export_decisions(start, end, principal.workflows)
    if format == "ndjson":
        chunks, media_type, filename = as_ndjson(decisions), "application/x-ndjson", "decisions.ndjson"
    else:
        delimiter = "," if format == "csv" else ";"
        chunks, media_type, filename = as_csv(decisions, delimiter, time_zone), "text/csv", "decisions.csv"
    return StreamingResponse(
        chunks, media_type=media_type, headers={"Content-Disposition": f'attachment; filename="{filename}"'}
    )
