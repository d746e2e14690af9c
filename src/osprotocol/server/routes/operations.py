"""The routes for operators: controlling many runs, voting on many requests, pruning runs, and managing workers.

A bulk request reports a result for each item, and the failure of one item does not stop the others. The console reuses
`for_each_item`, `control_runs` and `cast_bulk_vote`. A route's docstring is its description in the OpenAPI document.

Writes go through `execute_once` in `http/responses.py`. It calls its first function at most once per Idempotency-Key,
and its second to rebuild a response that was lost or too large to store. But the items of a bulk request are committed
separately, so each gets its own key, derived from the request's. When an interrupted request is repeated, the items
that were already done fail with `DuplicateRequestError`, and this module reports their current state instead.
"""

import asyncio
from collections.abc import Awaitable, Callable, Iterable, Sequence
from functools import partial
from typing import Annotated, Any

from starlette.responses import Response

from osprotocol import errors as e
from osprotocol._client.bulk import ACTION_BY_NAME, RunSelector, apply_command, cancelled_with_parent, failed_result
from osprotocol._lifecycle import commands as c
from osprotocol._lifecycle.interrupts import is_interrupt
from osprotocol.engine import Filter, acting
from osprotocol.protocol._pruning import Removed
from osprotocol.protocol.events import BulkResult, Page, WorkerInfo
from osprotocol.protocol.http import (
    BulkBody,
    BulkResults,
    BulkVote,
    BulkVoteBody,
    BulkVoteResult,
    BulkVoteResults,
    FilterBody,
    PruneBody,
    ReasonBody,
    VoteBody,
)
from osprotocol.server.auth.authenticator import acting_as
from osprotocol.server.auth.permissions import Permission, Principal, allow
from osprotocol.server.http.openapi import READ_ERRORS, WRITE_ERRORS, responses_of
from osprotocol.server.http.responses import WriteRequest, execute_once, json_body, reply, reply_items
from osprotocol.server.routes import api_router
from osprotocol.server.routes.requests import vote
from osprotocol.server.routes.runs import check_not_vetoed
from osprotocol.server.state import RequestState, ScopedState

router = api_router("operations")

_MAX_CONCURRENT_ITEMS = 20
"""How many items of a bulk request are processed concurrently."""
_CLIENT_KEY_LINE = 2
"""The index of the client's Idempotency-Key among the lines of an item's `reply_key`.

`execute_once` joins the user, the method with the path, and the client's key. `for_each_item` appends the item's id.
"""


def _reply_removed(removed: Removed) -> Response:
    return reply(removed.model_dump_json(by_alias=True, exclude_defaults=True).encode())


async def for_each_item[T](ids: Iterable[str], principal: Principal, action: Callable[[str], Awaitable[T]]) -> list[T]:
    """Call `action` concurrently for each distinct id, on behalf of `principal`, and return the results in order.

    If the request has an Idempotency-Key, each call gets its own key, with the id appended. The engine then raises
    `DuplicateRequestError` for an item that an earlier request has already changed.
    """
    # `acting` is the context variable in which `acting_as` passes the caller and the Idempotency-Key to the engine.
    actor = acting.get()
    request_key = None if actor is None else actor.reply_key
    request_digest = "" if actor is None else actor.reply_digest
    semaphore = asyncio.Semaphore(_MAX_CONCURRENT_ITEMS)

    async def run_item(item_id: str) -> T:
        item_key = None if request_key is None else f"{request_key}\n{item_id}"
        async with semaphore:
            with acting_as(principal, item_key, request_digest):
                return await action(item_id)

    return list(await asyncio.gather(*(run_item(item_id) for item_id in dict.fromkeys(ids))))


@router.post("/runs/bulk", responses=responses_of(BulkResults, *WRITE_ERRORS))
async def steer_many(
    state: RequestState,
    principal: Annotated[Principal, allow(Permission.STEER)],
    call: Annotated[WriteRequest[BulkBody], json_body(BulkBody)],
) -> Response:
    """Cancel, pause, resume or retry many runs. Returns a result for each."""
    body = call.body
    if (body.run_ids is None) == (body.filter is None):
        raise e.InvalidOptionError("runIds", "use either runIds or filter, not both")
    if body.limit is not None and body.filter is None:
        raise e.InvalidOptionError("limit", "can only be used with a filter")
    if body.cursor is not None and body.limit is None:
        raise e.InvalidOptionError("cursor", "can only be used with a limit")

    async def execute() -> Response:
        ids, next_cursor = await _select_run_ids(state, body)
        results = await control_runs(state, body, ids)
        # Cancelling a parent on an earlier page has cancelled its children too. Report those as cancelled, not as
        # errors.
        if body.action == "cancel" and body.cursor is not None:
            results = [await cancelled_with_parent(state.unscoped.engine, result) for result in results]
        return reply(BulkResults(items=tuple(results), next_cursor=next_cursor))

    return await execute_once(state, call, execute, rebuild=_reject_repeat(call))


async def control_runs(
    state: ScopedState, body: BulkBody, run_ids: Sequence[str], again: Sequence[str] = ()
) -> list[BulkResult]:
    """Apply the body's action to the given runs, and return a result for each distinct id, in the given order.

    Retries and resumes are executed oldest first. `again` has the ids of runs to retry even though they were retried
    before.
    """
    command = _command_of(body, state.principal.name, again)
    result_by_id = {result.run_id: result async for result in apply_command(state.engine, run_ids, command)}
    duplicate_ids = [result.run_id for result in result_by_id.values() if result.code == e.DuplicateRequestError.code]
    current_results = await for_each_item(duplicate_ids, state.principal, partial(_result_of_duplicate, state, body))
    result_by_id.update(zip(duplicate_ids, current_results, strict=True))
    return [result_by_id[run_id] for run_id in dict.fromkeys(run_ids)]


def _command_of(body: BulkBody, by: str, again: Sequence[str] = ()) -> c.ControlCommand:
    """Return the command for the body's action. `command_with` ignores the options that this command does not have."""
    return ACTION_BY_NAME[body.action].command_with(by=by, again_for=tuple(again), **dict(body))


def _reject_repeat(call: WriteRequest[Any]) -> Callable[[str | None], Awaitable[Response]]:
    """Return a rebuild function for `execute_once` that rejects the repeated request.

    A bulk action is not executed again to rebuild its response, because its filter may match other runs by then.
    """

    async def reject(_: str | None) -> Response:
        raise e.DuplicateRequestError(call.key or "", "was already used, and the response was too large to store")

    return reject


async def _select_run_ids(state: ScopedState, body: BulkBody) -> tuple[Sequence[str], str | None]:
    """Return the ids that the body lists or that its filter selects, and the cursor of the next page, if there is one.

    Without a limit, all matching runs are returned.
    """
    if body.run_ids is not None:
        return body.run_ids, None
    filter_fields = dict(body.filter or FilterBody())
    filter_fields["parent_id"] = filter_fields.pop("parent")  # the only field that `Filter` names differently
    selector = RunSelector(state.engine, _command_of(body, state.principal.name), Filter(**filter_fields))
    if body.limit is None:
        return [run.id for run in await selector.all()], None
    runs, next_cursor = await selector.page(body.limit, body.cursor, state.unscoped.engine.find)
    return [run.id for run in runs], next_cursor


async def _check_same_request(state: ScopedState) -> None:
    """Check that the current item's Idempotency-Key was first used by a request with the same body.

    Call this inside `for_each_item`, after an item has turned out to be a duplicate.

    Raises:
        DuplicateRequestError: the key was used for a different request.
    """
    actor = acting.get()
    assert actor is not None
    assert actor.reply_key is not None
    stored = await state.services.idempotency.find_response(actor.reply_key)
    if stored is None or stored.digest != actor.reply_digest:
        client_key = actor.reply_key.split("\n")[_CLIENT_KEY_LINE]
        raise e.DuplicateRequestError(client_key, "was already used for another request")


async def _result_of_duplicate(state: ScopedState, body: BulkBody, run_id: str) -> BulkResult:
    """Return the result for a run that an earlier request with the same Idempotency-Key has changed."""
    try:
        execution = await state.client.get(run_id)
        await _check_same_request(state)
        await check_not_vetoed(execution, body)
    except e.OSProtocolError as error:
        return failed_result(run_id, error)
    return BulkResult(run_id=run_id, ok=True, status=execution.status)


@router.post("/requests/bulk", responses=responses_of(BulkVoteResults, *WRITE_ERRORS))
async def vote_many(
    state: RequestState,
    principal: Annotated[Principal, allow(Permission.ANSWER)],
    call: Annotated[WriteRequest[BulkVoteBody], json_body(BulkVoteBody)],
) -> Response:
    """Approve or reject many requests. Returns a result for each."""
    body = call.body
    vote_by_id = {ballot.id: ballot for ballot in body.requests}
    if len(vote_by_id) != len(body.requests):
        raise e.InvalidOptionError("requests", "must contain each request only once")

    async def execute() -> Response:
        results = await for_each_item(
            vote_by_id, principal, lambda request_id: cast_bulk_vote(state, body, vote_by_id[request_id])
        )
        return reply(BulkVoteResults(items=tuple(results)))

    return await execute_once(state, call, execute, rebuild=_reject_repeat(call))


async def cast_bulk_vote(state: ScopedState, body: BulkVoteBody, ballot: BulkVote) -> BulkVoteResult:
    """Cast one vote of a bulk request. If the vote does not count, return the error in the result."""
    try:
        request = await state.engine.find_request(ballot.id)
        if is_interrupt(request):  # a LangGraph interrupt may not be a yes/no question, so a person must read it
            raise e.RequestNotFoundError(request.run_id, request.id, "approval", request.kind)
        try:
            vote_body = VoteBody(reason=body.reason, seen=ballot.seen)
            request = await vote(state, request, body.action == "approve", vote_body)
        except e.DuplicateRequestError:
            # An earlier request with the same Idempotency-Key has cast this vote, so report the request's current
            # status.
            await _check_same_request(state)
            request = await state.engine.find_request(ballot.id)
    except e.OSProtocolError as error:
        return BulkVoteResult(id=ballot.id, ok=False, code=error.code, message=str(error))
    return BulkVoteResult(id=ballot.id, ok=True, status=request.status)


@router.post("/runs/prune", responses=responses_of(Removed, *WRITE_ERRORS))
async def prune_runs(
    state: RequestState,
    principal: Annotated[Principal, allow(Permission.DELETE)],
    call: Annotated[WriteRequest[PruneBody], json_body(PruneBody)],
) -> Response:
    """Delete the final runs that ended before a time, and report which runs remain."""
    # A caller who is limited to certain workflows may not prune.
    principal.check_unlimited("prune runs")

    async def execute() -> Response:
        body = call.body
        pruned = await state.client._prune(body.older_than, body.workflow, body.labels, bool(body.started))
        return _reply_removed(pruned)

    return await execute_once(state, call, execute, rebuild=lambda _: execute())


@router.get("/workers", responses=responses_of(Page[WorkerInfo], *READ_ERRORS))
async def list_workers(state: RequestState, principal: Annotated[Principal, allow(Permission.READ)]) -> Response:
    """List running and stopped workers, newest first."""
    return reply_items(await state.client.workers())


@router.post(
    "/workers/{worker_id}/evict",
    responses=responses_of(Removed, *WRITE_ERRORS, e.WorkerNotFoundError, e.AmbiguousRunIdError),
)
async def evict_worker(
    worker_id: str,
    state: RequestState,
    principal: Annotated[Principal, allow(Permission.WORKERS)],
    call: Annotated[WriteRequest[ReasonBody], json_body(ReasonBody, optional=True)],
) -> Response:
    """Take all runs away from a worker that hangs."""

    async def execute() -> Response:
        return _reply_removed(Removed(runs=await state.client.evict(worker_id)))

    async def rebuild(_: str | None) -> Response:
        return _reply_removed(Removed(runs=0))

    return await execute_once(state, call, execute, rebuild)
