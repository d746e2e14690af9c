"""The routes for statistics: counts, the health of queues, failures, and a histogram of ended runs.

`FilterQuery` reads the same filter from the query as ``GET /runs``. A route's docstring is its description in the
OpenAPI document. Declaring the parameter `principal` checks the caller's permission.
"""

from typing import Annotated

from fastapi import Query
from starlette.responses import Response

from osprotocol import errors as e
from osprotocol._foundation import limits
from osprotocol.protocol._queues import QueueHealth
from osprotocol.protocol.events import Page
from osprotocol.protocol.failures import COLUMNS, Failures, Histogram
from osprotocol.protocol.statistics import Statistics
from osprotocol.server.auth.permissions import Permission, Principal, allow
from osprotocol.server.http.openapi import READ_ERRORS, responses_of
from osprotocol.server.http.responses import reply
from osprotocol.server.routes import api_router
from osprotocol.server.routes.runs import FilterQuery
from osprotocol.server.state import RequestState

router = api_router("statistics")

Reader = Annotated[Principal, allow(Permission.READ)]
Columns = Annotated[
    int, Query(ge=1, le=limits.PAGE_SIZE, description="In how many parts of the period the runs are counted.")
]


@router.get("/statistics", responses=responses_of(Statistics, *READ_ERRORS))
async def get_statistics(state: RequestState, principal: Reader) -> Response:
    """Get counts of runs and requests. They can be a few seconds old."""
    return reply(await state.engine.statistics())


@router.get("/queues", responses=responses_of(Page[QueueHealth], *READ_ERRORS))
async def list_queues(state: RequestState, principal: Reader) -> Response:
    """Get, for each workflow and queue, the runs that are ready, executing, retrying or stopped, and its workers."""
    return reply(Page[QueueHealth](items=tuple(await state.engine.queues())))


@router.get("/statistics/failures", responses=responses_of(Failures, *READ_ERRORS, e.InvalidOptionError))
async def get_failures(
    state: RequestState, principal: Reader, chosen: FilterQuery, columns: Columns = COLUMNS
) -> Response:
    """Get the reasons why runs failed, by default in the last 24 hours, with the number of runs for each.

    These are the runs that ``POST /runs/bulk`` retries with the same filter. ``text`` cannot be used here.
    """
    return reply(await state.engine.failures(chosen, columns))


@router.get("/statistics/histogram", responses=responses_of(Histogram, *READ_ERRORS, e.InvalidOptionError))
async def get_histogram(
    state: RequestState, principal: Reader, chosen: FilterQuery, columns: Columns = COLUMNS
) -> Response:
    """Get how many runs ended when, by default in the last 24 hours. ``text`` cannot be used here."""
    return reply(await state.engine.histogram(chosen, columns))
