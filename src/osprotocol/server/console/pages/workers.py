"""The pages about workers, the processes that execute runs: a list of all workers, and a page for each.

They show each worker's code, its capacity and the runs that it has claimed. The rows are computed in
``summaries/workers.py``.
"""

from typing import Annotated

from fastapi import Request
from fastapi.responses import HTMLResponse

from osprotocol._foundation import limits
from osprotocol.errors import WorkerNotFoundError
from osprotocol.server.auth.permissions import Permission, Principal, allow
from osprotocol.server.console.rendering import now, render
from osprotocol.server.console.routing import page_router
from osprotocol.server.console.summaries.workers import by_urgency, short_digest, worker_rows
from osprotocol.server.state import RequestState

router = page_router()

Reader = Annotated[Principal, allow(Permission.READ)]


@router.get("/workers")
async def workers_page(request: Request, state: RequestState, principal: Reader) -> HTMLResponse:
    """List the workers. Those that are no longer relevant (see `WorkerRow.is_current`) are in a collapsed section."""
    rows, current_time = worker_rows(await state.scoped.workers_with_details()), now(request)
    current = by_urgency([row for row in rows if row.is_current(current_time)])
    past = sorted((row for row in rows if not row.is_current(current_time)), key=lambda row: row.ended_at, reverse=True)
    return await render(request, "workers.html", current=current, past=past)


@router.get("/workers/{worker_id}")
async def worker_page(worker_id: str, request: Request, state: RequestState, principal: Reader) -> HTMLResponse:
    """Show one worker, with the runs that it holds and the code of its workflows.

    Raises:
        WorkerNotFoundError: no worker has that id, or it has no workflow that the user may see.
    """
    rows = worker_rows(await state.scoped.workers_with_details())
    worker = next((row for row in rows if row.info.id == worker_id), None)
    if worker is None:
        raise WorkerNotFoundError(worker_id)
    runs, total_claimed = await state.scoped.runs_of_worker(worker_id, limits.PAGE_SIZE)
    return await render(request, "worker.html", worker=worker, runs=runs, held=total_claimed, short_digest=short_digest)
