"""The routes that manage schedules, which start runs of a workflow at set times.

``state.engine`` returns only the schedules of workflows that the caller may see. A route's docstring is its description
in the OpenAPI document.

Writes go through `execute_once` in `http/responses.py`. It calls its first function at most once per Idempotency-Key.
If the response was lost, a repeated request calls the second function, with the id of the affected run if there is one,
to rebuild it. Only these functions look up the schedule, so that a repeated request gets its stored response even if
the schedule has been deleted.
"""

from typing import Annotated, Any

from starlette.responses import Response

from osprotocol import errors as e
from osprotocol._foundation.ids import check_name
from osprotocol.engine import NewSchedule, ScheduleAction
from osprotocol.protocol.events import Page
from osprotocol.protocol.http import BackfillBody, ReasonBody, RunDetail, RunIds, ScheduleBody
from osprotocol.protocol.run import no_options
from osprotocol.protocol.schedule import ScheduleInfo
from osprotocol.server.auth.permissions import Permission, Principal, allow
from osprotocol.server.http.openapi import READ_ERRORS, WRITE_ERRORS, responses_of
from osprotocol.server.http.responses import WriteRequest, execute_once, json_body, reply, reply_items, run_detail_json
from osprotocol.server.routes import api_router
from osprotocol.server.routes.runs import find_startable
from osprotocol.server.state import RequestState, ScopedState

router = api_router("schedules")

Starter = Annotated[Principal, allow(Permission.START)]
ReasonCall = Annotated[WriteRequest[ReasonBody], json_body(ReasonBody, optional=True)]
_CHANGE_ERRORS = (*WRITE_ERRORS, e.ScheduleNotFoundError)
"""The errors that the OpenAPI document lists for changes to an existing schedule."""


async def find_schedule(state: ScopedState, name: str) -> ScheduleInfo:
    """Return the schedule with this name.

    Raises:
        ScheduleNotFoundError: the schedule does not exist, or the caller may not see its workflow.
    """
    for schedule in await state.engine.schedules():
        if schedule.name == name:
            return schedule
    raise e.ScheduleNotFoundError(name)


@router.get("/schedules", responses=responses_of(Page[ScheduleInfo], *READ_ERRORS))
async def list_schedules(state: RequestState, principal: Annotated[Principal, allow(Permission.READ)]) -> Response:
    """List schedules by name."""
    return reply_items(await state.engine.schedules())


@router.post("/schedules", responses=responses_of(ScheduleInfo, *WRITE_ERRORS, e.UnknownWorkflowError))
async def set_schedule(
    state: RequestState, principal: Starter, call: Annotated[WriteRequest[ScheduleBody], json_body(ScheduleBody)]
) -> Response:
    """Create a schedule, or replace the schedule of that name. A paused schedule stays paused."""
    body = call.body
    workflow = find_startable(state, body.workflow)
    input_json = workflow.parameters.dump_given(body.input)
    name = check_name(body.name, "schedule name")
    new_schedule = NewSchedule(
        name, body.rule, body.zone, body.overlap, workflow.name, input_json, body.options or no_options()
    )
    # Names are shared by all workflows, so search the hidden schedules too. A caller who is limited to certain
    # workflows must not replace the schedule of another workflow, and `check_unlimited` raises for such a caller.
    existing = [schedule for schedule in await state.unscoped.engine.schedules() if schedule.name == name]
    if existing and not principal.sees(existing[0].workflow):
        principal.check_unlimited(f"replace schedule {name}")

    async def execute() -> Response:
        return reply(await state.engine.set_schedule(new_schedule, principal.name))

    return await execute_once(state, call, execute, rebuild=lambda _: _reply_schedule(state, name))


async def _reply_schedule(state: ScopedState, name: str) -> Response:
    """Respond with the schedule's current state."""
    return reply(await find_schedule(state, name))


async def _change_schedule(state: ScopedState, call: WriteRequest[Any], name: str, action: ScheduleAction) -> Response:
    """Pause, resume or delete a schedule, and respond with it."""

    async def execute() -> Response:
        schedule = await find_schedule(state, name)
        return reply(await state.engine.change_schedule(schedule.name, action, state.principal.name))

    return await execute_once(state, call, execute, rebuild=lambda _: _reply_schedule(state, name))


@router.post("/schedules/{name}/pause", responses=responses_of(ScheduleInfo, *_CHANGE_ERRORS))
async def pause_schedule(name: str, state: RequestState, principal: Starter, call: ReasonCall) -> Response:
    """Pause a schedule."""
    return await _change_schedule(state, call, name, "pause")


@router.post("/schedules/{name}/resume", responses=responses_of(ScheduleInfo, *_CHANGE_ERRORS))
async def resume_schedule(name: str, state: RequestState, principal: Starter, call: ReasonCall) -> Response:
    """Resume a schedule."""
    return await _change_schedule(state, call, name, "resume")


@router.post("/schedules/{name}/delete", responses=responses_of(ScheduleInfo, *_CHANGE_ERRORS))
async def delete_schedule(name: str, state: RequestState, principal: Starter, call: ReasonCall) -> Response:
    """Delete a schedule, and return it. Its runs stay."""
    return await _change_schedule(state, call, name, "delete")


@router.post(
    "/schedules/{name}/trigger",
    status_code=201,
    responses=responses_of(RunDetail, *_CHANGE_ERRORS, e.InvalidTransitionError, e.UnknownWorkflowError, status=201),
)
async def trigger_schedule(name: str, state: RequestState, principal: Starter, call: ReasonCall) -> Response:
    """Start one run as if the schedule were due now, even if it is paused.

    Returns 409 if the schedule skips overlapping runs, and one of its runs has not ended.
    """

    async def reply_created(run_id: str | None) -> Response:
        update = await state.engine.get(run_id or "")
        return reply(await run_detail_json(state.engine, update), 201, f"/runs/{update.run_id}")

    async def execute() -> Response:
        schedule = await find_schedule(state, name)
        return await reply_created(await state.engine.trigger(schedule.name, principal.name))

    return await execute_once(state, call, execute, rebuild=reply_created)


@router.post("/schedules/{name}/backfill", responses=responses_of(RunIds, *_CHANGE_ERRORS))
async def backfill_schedule(
    name: str,
    state: RequestState,
    principal: Starter,
    call: Annotated[WriteRequest[BackfillBody], json_body(BackfillBody)],
) -> Response:
    """Start the runs of a schedule that were due in a period and did not start."""
    body = call.body

    async def execute() -> Response:
        schedule = await find_schedule(state, name)
        ids = await state.engine.backfill(schedule.name, body.start, body.end, principal.name)
        return reply(RunIds(run_ids=tuple(ids)))

    return await execute_once(state, call, execute, rebuild=lambda _: execute())
