"""Operations on many: bulk steering and voting, pruning, workers."""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable, Iterable, Sequence
from functools import partial
from typing import Annotated, Any, TypeVar

from starlette.responses import Response

from osprotocol import errors as e
from osprotocol._client.bulk import ACTION_BY_NAME, Selector, cancelled_with_parent, rejected, steer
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
from osprotocol.server.http.responses import Call, execute_once, json_body, reply, reply_items
from osprotocol.server.routes import api_router
from osprotocol.server.routes.requests import vote
from osprotocol.server.routes.runs import check_steered
from osprotocol.server.state import RequestState, ScopedState

router = api_router("operations")

T = TypeVar("T")
_AT_ONCE = 20


def _reply_removed(removed: Removed) -> Response:
    return reply(removed.model_dump_json(by_alias=True, exclude_defaults=True).encode())


async def each(names: Iterable[str], principal: Principal, act: Callable[[str], Awaitable[T]]) -> list[T]:
    """Do something to each, some at a time; what was done under an Idempotency-Key is not done again."""
    outer = acting.get()
    places = asyncio.Semaphore(_AT_ONCE)

    async def one(name: str) -> T:
        key = None if outer is None or outer.reply_key is None else f"{outer.reply_key}\n{name}"
        async with places:
            with acting_as(principal, key, "" if outer is None else outer.reply_digest):
                return await act(name)

    return list(await asyncio.gather(*(one(name) for name in dict.fromkeys(names))))


@router.post("/runs/bulk", responses=responses_of(BulkResults, *WRITE_ERRORS))
async def steer_many(
    state: RequestState,
    principal: Annotated[Principal, allow(Permission.STEER)],
    call: Annotated[Call[BulkBody], json_body(BulkBody)],
) -> Response:
    """Cancel, pause, resume or retry many runs. Returns a result for each."""
    body = call.body
    if (body.run_ids is None) == (body.filter is None):
        raise e.InvalidOptionError("runIds", "use either runIds or filter, not both")
    if body.limit is not None and body.filter is None:
        raise e.InvalidOptionError("limit", "can only be used with a filter")
    if body.cursor is not None and body.limit is None:
        raise e.InvalidOptionError("cursor", "can only be used with a limit")

    async def act() -> Response:
        ids, following = (body.run_ids, None) if body.run_ids is not None else await _found(state, body)
        results = await steer_named(state, body, ids)
        if body.action == "cancel" and body.cursor is not None:
            results = [await cancelled_with_parent(state.unscoped.engine, one) for one in results]
        return reply(BulkResults(items=tuple(results), next_cursor=following))

    return await execute_once(state, call, act, _not_again(call))


async def steer_named(
    state: ScopedState, body: BulkBody, run_ids: Sequence[str], again: Sequence[str] = ()
) -> list[BulkResult]:
    """Do to some runs what a body says. A retry or resume goes oldest first; results are in the given order."""
    command = _command_of(body, state.principal.name, again)
    result_by_id = {one.run_id: one async for one in steer(state.engine, run_ids, command)}
    repeated = [one.run_id for one in result_by_id.values() if one.code == e.DuplicateRequestError.code]
    result_by_id.update(
        zip(repeated, await each(repeated, state.principal, partial(_done_before, state, body)), strict=True)
    )
    return [result_by_id[run_id] for run_id in dict.fromkeys(run_ids)]


def _command_of(body: BulkBody, by: str, again: Sequence[str] = ()) -> c.ControlCommand:
    return ACTION_BY_NAME[body.action].command_with(by=by, again_for=tuple(again), **dict(body))


def _not_again(call: Call[Any]) -> Callable[[str | None], Awaitable[Response]]:
    """What is done to many is not done again: by now a filter may find others."""

    async def refuse(_: str | None) -> Response:
        raise e.DuplicateRequestError(call.key or "", "was already used, and the response was too large to store")

    return refuse


async def _found(state: ScopedState, body: BulkBody) -> tuple[Sequence[str], str | None]:
    given = dict(body.filter or FilterBody())
    selector = Selector(
        state.engine, _command_of(body, state.principal.name), Filter(parent_id=given.pop("parent"), **given)
    )
    if body.limit is None:
        return [run.id for run in await selector.all()], None
    runs, following = await selector.page(body.limit, body.cursor, state.unscoped.engine.find)
    return [run.id for run in runs], following


async def _check_same(state: ScopedState) -> None:
    """A member was done before the answer to an earlier request of this key was lost: make sure it was this request.

    Raises:
        DuplicateRequestError: it was another.
    """
    now = acting.get()
    assert now is not None
    assert now.reply_key is not None
    kept = await state.services.idempotency.find_response(now.reply_key)
    if kept is None or kept.digest != now.reply_digest:
        key = now.reply_key.split("\n")[2]
        raise e.DuplicateRequestError(key, "was already used for another request")


async def _done_before(state: ScopedState, body: BulkBody, run_id: str) -> BulkResult:
    """Return the result for a run that an earlier request with the same Idempotency-Key has changed."""
    try:
        execution = await state.client.get(run_id)
        await _check_same(state)
        await check_steered(execution, body)
    except e.OSProtocolError as error:
        return rejected(run_id, error)
    return BulkResult(run_id=run_id, ok=True, status=execution.status)


@router.post("/requests/bulk", responses=responses_of(BulkVoteResults, *WRITE_ERRORS))
async def vote_many(
    state: RequestState,
    principal: Annotated[Principal, allow(Permission.ANSWER)],
    call: Annotated[Call[BulkVoteBody], json_body(BulkVoteBody)],
) -> Response:
    """Approve or reject many requests. Returns a result for each."""
    body = call.body
    votes = {one.id: one for one in body.requests}
    if len(votes) != len(body.requests):
        raise e.InvalidOptionError("requests", "must contain each request only once")

    async def act() -> Response:
        results = await each(votes, principal, lambda request_id: decide(state, body, votes[request_id]))
        return reply(BulkVoteResults(items=tuple(results)))

    return await execute_once(state, call, act, _not_again(call))


async def decide(state: ScopedState, body: BulkVoteBody, one: BulkVote) -> BulkVoteResult:
    """Vote on one request as a body says. A refusal is a result too."""
    try:
        request = await state.engine.find_request(one.id)
        if is_interrupt(request):  # it may not be a question of yes or no, so a person has to read it
            raise e.RequestNotFoundError(request.run_id, request.id, "approval", request.kind)
        try:
            given = VoteBody(reason=body.reason, seen=one.seen)
            request = await vote(state, request, body.action == "approve", given)
        except e.DuplicateRequestError:
            await _check_same(state)
            request = await state.engine.find_request(one.id)
    except e.OSProtocolError as error:
        return BulkVoteResult(id=one.id, ok=False, code=error.code, message=str(error))
    return BulkVoteResult(id=one.id, ok=True, status=request.status)


@router.post("/runs/prune", responses=responses_of(Removed, *WRITE_ERRORS))
async def prune_runs(
    state: RequestState,
    principal: Annotated[Principal, allow(Permission.DELETE)],
    call: Annotated[Call[PruneBody], json_body(PruneBody)],
) -> Response:
    """Delete the final runs that ended before a time, and report which runs remain."""
    principal.check_unlimited("prune runs")

    async def act() -> Response:
        body = call.body
        pruned = await state.client._prune(body.older_than, body.workflow, body.labels, bool(body.started))
        return _reply_removed(pruned)

    return await execute_once(state, call, act, lambda _: act())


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
    call: Annotated[Call[ReasonBody], json_body(ReasonBody, optional=True)],
) -> Response:
    """Take all runs away from a worker that hangs."""

    async def act() -> Response:
        return _reply_removed(Removed(runs=await state.client.evict(worker_id)))

    async def again(_: str | None) -> Response:
        return _reply_removed(Removed(runs=0))

    return await execute_once(state, call, act, again)
