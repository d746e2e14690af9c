"""Requests: the inbox, votes and answers, and gates put on a run from outside."""

from __future__ import annotations

from collections.abc import Awaitable, Callable
from typing import Annotated, Any, Literal

from fastapi import Query
from starlette.responses import Response

from osprotocol import errors as e
from osprotocol._client import responder as _responder
from osprotocol._foundation import limits
from osprotocol._lifecycle import commands as c
from osprotocol._lifecycle.edits import Editable, shown_digest
from osprotocol._lifecycle.eligibility import identity
from osprotocol._lifecycle.holds import request_ids_meant_by
from osprotocol._lifecycle.interrupts import counts_as, is_interrupt, open_requests_for
from osprotocol._lifecycle.request_checks import approval_request, approval_text, check_config, check_prompt
from osprotocol._lifecycle.schema import problems_of_schema, without_type_mark
from osprotocol._lifecycle.votes import ambiguous_request_error, check_not_decided
from osprotocol._store import successors
from osprotocol._values.attachments import extract_contents, with_files
from osprotocol._values.json import encode
from osprotocol._values.notes_field import with_notes
from osprotocol._values.problems import find_problem
from osprotocol._values.type_metadata import ValueWithMetadata
from osprotocol.documents import UNKNOWN_TYPE
from osprotocol.engine import RequestFilter, every
from osprotocol.protocol._wire import json_of
from osprotocol.protocol.approval import ApprovalConfig
from osprotocol.protocol.events import Page
from osprotocol.protocol.http import (
    ApproveBody,
    DelegateBody,
    GateBody,
    ReassignBody,
    Reassignment,
    RespondBody,
    VoteBody,
)
from osprotocol.protocol.request import Request
from osprotocol.server.auth.permissions import Permission, Principal, allow, permission_to_answer
from osprotocol.server.http.files import file_response
from osprotocol.server.http.openapi import (
    READ_ERRORS,
    REQUEST_LOOKUP_ERRORS,
    RUN_LOOKUP_ERRORS,
    WRITE_ERRORS,
    responses_of,
)
from osprotocol.server.http.responses import Call, execute_once, json_body, reply, reply_items, reply_whole_items
from osprotocol.server.routes import api_router
from osprotocol.server.state import RequestState, ScopedState

router = api_router("requests")

Reader = Annotated[Principal, allow(Permission.READ)]
Answerer = Annotated[Principal, allow(Permission.ANSWER)]
Responder = Annotated[Principal, allow(Permission.RESPOND)]
Approving = Annotated[Call[ApproveBody], json_body(ApproveBody, optional=True)]
Rejecting = Annotated[Call[VoteBody], json_body(VoteBody, optional=True)]
Answered = Annotated[Call[RespondBody], json_body(RespondBody)]
Delegating = Annotated[Call[DelegateBody], json_body(DelegateBody)]
Kind = Literal["approval", "input", "attention"]

_NOT_COUNTED = (
    e.RequestNotFoundError, e.RequestClosedError, e.StaleRequestError, e.NotAnApproverError, e.ChannelNotAllowedError,
    e.VoteConflictError, e.InvalidAnswerError, e.InvalidTransitionError,
)  # fmt: skip
_VOTING = (*WRITE_ERRORS, *REQUEST_LOOKUP_ERRORS, *_NOT_COUNTED)
_VOTING_ON_RUN = (*WRITE_ERRORS, *RUN_LOOKUP_ERRORS, *_NOT_COUNTED, e.AmbiguousRequestError)
_DELEGATING = (
    *WRITE_ERRORS, e.UserNotFoundError, e.RequestNotFoundError, e.RequestClosedError, e.NotAnApproverError,
    e.InvalidTransitionError,
)  # fmt: skip
_OPEN: dict[str, bool | None] = {"true": True, "false": False, "all": None}


@router.get("/requests", responses=responses_of(Page[Request], *READ_ERRORS, e.InvalidOptionError))
async def list_inbox(
    state: RequestState,
    principal: Reader,
    open: Annotated[
        Literal["true", "false", "all"],
        Query(description="``true`` for open requests, ``false`` for closed ones, ``all`` for both."),
    ] = "true",
    kind: Kind | None = None,
    run: Annotated[str | None, Query(description="Only requests of this run.")] = None,
    mine: Annotated[bool, Query(description="Only requests that you may answer.")] = False,
    person: Annotated[
        str | None,
        Query(max_length=limits.NAME_CHARACTERS, description="Only requests that this person may answer."),
    ] = None,
    limit: Annotated[int, Query(ge=1, le=limits.PAGE_SIZE)] = limits.PAGE_SIZE_DEFAULT,
    cursor: Annotated[str | None, Query(description="``nextCursor`` of the previous page.")] = None,
) -> Response:
    """List requests, oldest first."""
    if person is not None and identity(person) != identity(principal.name):
        principal.check(Permission.AUDIT)  # it tells who is in which group
    chosen = RequestFilter(_OPEN[open], principal.name if mine else person, kind, run)
    page = await state.engine.requests(chosen, limit, cursor)
    return reply_whole_items(state.engine, page.items, page.next_cursor)


@router.get("/requests/{request_id}", responses=responses_of(Request, *REQUEST_LOOKUP_ERRORS))
async def get_request(request_id: str, state: RequestState, principal: Reader) -> Response:
    """Get a request. The first characters of its id are enough if they are unique."""
    request = await state.engine.whole(await state.engine.find_request(request_id))
    if not request._annex:
        return reply(request)
    name = "payload" if request.kind == "approval" else "answer"
    value = encode(getattr(request, name)) + request._annex
    return reply(with_notes(json_of(request) + request._annex.encode(), {f"/{name}": value}))


@router.get(
    "/requests/{request_id}/files/{sha256}",
    response_class=Response,
    responses=responses_of(None, *REQUEST_LOOKUP_ERRORS, e.AttachmentNotFoundError, kind=UNKNOWN_TYPE),
)
async def get_file(request_id: str, sha256: str, state: RequestState, principal: Reader) -> Response:
    """Download a file in the payload of a request, by its ``sha256``. Viewers may not."""
    return await file_response(state, request_id, sha256)


# --------------------------------------------------------------------- answering


def _answering(state: ScopedState, request: Request) -> _responder.Responder:
    """What takes the answers to a request that this person has found, without reading its run again."""
    return _responder.Responder(state.engine, request.run_id)


async def vote(
    state: ScopedState, request: Request, approved: bool, body: VoteBody, *, is_named: bool = True
) -> Request:
    """One person's yes or no, with everything that is checked before it counts.

    If the person has named only the run, the engine chooses an interrupt again: an approval may precede it.

    Raises:
        RequestError: the vote does not count, and why.
    """
    value = body.value if isinstance(body, ApproveBody) else None
    person, responder = state.principal.name, _answering(state, request)
    request_id = request.id if is_named or not is_interrupt(request) else None
    return await responder.vote(approved, body.reason, request_id, person, body.seen, body.channel, value)


Act = Callable[[Request], Awaitable[Request]]


async def _answered(state: ScopedState, call: Call[Any], request_id: str, act: Act) -> Response:
    request = await state.engine.find_request(request_id)

    async def answer() -> Response:
        return reply(await act(request))

    async def again(_: str | None) -> Response:
        return reply(await state.engine.whole(await state.engine.find_request(request.id)))

    return await execute_once(state, call, answer, again)


async def _answered_on_run(
    state: ScopedState, call: Call[Any], run_id: str, kinds: tuple[str, ...], act: Act, value: object = None
) -> Response:
    """As `_answered`, for the only open request of these kinds of a run."""
    run_id = (await state.engine.get(run_id)).run_id

    async def answer() -> Response:
        try:
            request = await _only_open(state, run_id, kinds, value)
        except successors.REJECTIONS as error:
            await successors.add_successor_note(state.unscoped.engine.readers, error)
            raise
        return reply(await act(request))

    async def again(_: str | None) -> Response:
        own = [
            one
            for one in await _asked(state, run_id, kinds)
            if state.principal.name in [told.by for told in one.responses] + [told.by for told in one.delegations]
        ]
        if not own:
            raise e.RequestNotFoundError(run_id, "", kinds[0])
        return reply(await state.engine.whole(own[-1]))

    return await execute_once(state, call, answer, again)


async def _asked(state: ScopedState, run_id: str, kinds: tuple[str, ...]) -> list[Request]:
    """Every request of these kinds of a run, oldest first."""
    engine, chosen = state.engine, RequestFilter(None, run_id=run_id)
    found = every(lambda cursor: engine.requests(chosen, limits.PAGE_SIZE, cursor))
    return [request async for request in found if counts_as(request, kinds)]


async def _only_open(state: ScopedState, run_id: str, kinds: tuple[str, ...], value: object) -> Request:
    """The only open request of these kinds of a run.

    Raises:
        RequestClosedError: somebody answered the last one before.
        InvalidTransitionError: the run has ended, and nobody had answered.
        AmbiguousRequestError, RequestNotFoundError: there are several, or there never was one.
    """
    asked = await _asked(state, run_id, kinds)
    found = open_requests_for(asked, kinds)
    if "attention" in kinds:
        meant = request_ids_meant_by(value, {one.id: one.payload for one in found})
        found = [one for one in found if one.id in meant]
    if len(found) > 1:
        raise ambiguous_request_error(run_id, found, kinds)
    if found:
        return found[0]
    status = (await state.engine.get(run_id)).status
    if asked:
        last = asked[-1]
        check_not_decided(run_id, status.is_final, last.id, last.status, [response.by for response in last.responses])
    if status.is_final:
        raise e.InvalidTransitionError(run_id, f"answer its {kinds[0]}", status.value)
    raise e.RequestNotFoundError(run_id, "", kinds[0])


@router.post("/requests/{request_id}/approve", responses=responses_of(Request, *_VOTING))
async def approve_request(request_id: str, state: RequestState, principal: Answerer, call: Approving) -> Response:
    """Approve a request, or answer an interrupt with ``true``. The voter is the signed-in person."""
    return await _answered(state, call, request_id, lambda found: vote(state, found, True, call.body))


@router.post("/requests/{request_id}/reject", responses=responses_of(Request, *_VOTING))
async def reject_request(request_id: str, state: RequestState, principal: Answerer, call: Rejecting) -> Response:
    """Reject a request, or answer an interrupt with ``false``."""
    return await _answered(state, call, request_id, lambda found: vote(state, found, False, call.body))


async def respond(state: ScopedState, request: Request, body: RespondBody) -> Request:
    """One person's answer.

    Raises:
        NotPermittedError: that is not for them to answer. RequestError: it does not count, and why.
    """
    state.principal.check(permission_to_answer(request.kind))
    return await _answering(state, request).respond(body.value, request.id, state.principal.name, body.seen)


@router.post("/requests/{request_id}/respond", responses=responses_of(Request, *_VOTING))
async def respond_to_request(request_id: str, state: RequestState, principal: Responder, call: Answered) -> Response:
    """Answer an input or attention request. Attention needs the role operator."""
    return await _answered(state, call, request_id, lambda found: respond(state, found, call.body))


@router.post("/runs/{run_id}/approve", responses=responses_of(Request, *_VOTING_ON_RUN))
async def approve_run(run_id: str, state: RequestState, principal: Answerer, call: Approving) -> Response:
    """Approve the only open approval of a run, or else its only open interrupt."""
    return await _answered_on_run(
        state, call, run_id, ("approval",), lambda request: vote(state, request, True, call.body, is_named=False)
    )


@router.post("/runs/{run_id}/reject", responses=responses_of(Request, *_VOTING_ON_RUN))
async def reject_run(run_id: str, state: RequestState, principal: Answerer, call: Rejecting) -> Response:
    """Reject the only open approval of a run, or else its only open interrupt."""
    return await _answered_on_run(
        state, call, run_id, ("approval",), lambda request: vote(state, request, False, call.body, is_named=False)
    )


@router.post("/runs/{run_id}/respond", responses=responses_of(Request, *_VOTING_ON_RUN))
async def respond_to_run(run_id: str, state: RequestState, principal: Responder, call: Answered) -> Response:
    """Answer the only open input or attention request of a run."""
    return await _answered_on_run(
        state, call, run_id, ("input", "attention"), lambda request: respond(state, request, call.body), call.body.value
    )


async def hand_on(state: ScopedState, request: Request, body: DelegateBody) -> Request:
    """Let another person answer in somebody's place.

    Raises:
        UserNotFoundError, InvalidOptionError, RequestError: it is not possible, and why.
    """
    return await _answering(state, request).delegate(body.to, body.reason, request.id, state.principal.name)


@router.post("/requests/{request_id}/delegate", responses=responses_of(Request, *_DELEGATING, *REQUEST_LOOKUP_ERRORS))
async def delegate_request(request_id: str, state: RequestState, principal: Answerer, call: Delegating) -> Response:
    """Let another person answer a request in your place. You can still answer it until that person does."""
    return await _answered(state, call, request_id, lambda found: hand_on(state, found, call.body))


@router.post(
    "/runs/{run_id}/delegate",
    responses=responses_of(Request, *_DELEGATING, *RUN_LOOKUP_ERRORS, e.AmbiguousRequestError),
)
async def delegate_run(run_id: str, state: RequestState, principal: Answerer, call: Delegating) -> Response:
    """Let another person answer the only open approval or input of a run in your place."""
    return await _answered_on_run(
        state, call, run_id, ("approval", "input"), lambda request: hand_on(state, request, call.body)
    )


@router.post("/requests/reassign", responses=responses_of(Page[Reassignment], *_DELEGATING, *REQUEST_LOOKUP_ERRORS))
async def reassign_requests(
    state: RequestState,
    principal: Annotated[Principal, allow(Permission.PEOPLE)],
    call: Annotated[Call[ReassignBody], json_body(ReassignBody)],
) -> Response:
    """Give the open requests of one person to another. With ``requestId``, a refusal is an error."""
    body = call.body

    async def act() -> Response:
        return reply_items(
            await state.services.reassignment.reassign(
                body.from_, body.to, body.request_id, body.reason, by=principal.name
            )
        )

    async def again(_: str | None) -> Response:
        chosen = RequestFilter(person=body.to)
        theirs = every(lambda cursor: state.engine.requests(chosen, limits.PAGE_SIZE, cursor))
        return reply_items(
            [
                Reassignment(request_id=one.id, workflow=one.workflow, outcome="reassigned")
                async for one in theirs
                if one.id.startswith(body.request_id or "")
                if any(told.reassigned and told.to == body.to for told in one.delegations)
            ]
        )

    return await execute_once(state, call, act, again)


# ------------------------------------------------------------------------- gates


@router.post(
    "/runs/{run_id}/requests",
    status_code=201,
    responses=responses_of(Request, *WRITE_ERRORS, *RUN_LOOKUP_ERRORS, e.InvalidTransitionError, status=201),
)
async def put_gate(
    run_id: str,
    state: RequestState,
    principal: Annotated[Principal, allow(Permission.STEER)],
    call: Annotated[Call[GateBody], json_body(GateBody)],
) -> Response:
    """Put a gate on a run: it stops before its next step until people answer."""
    execution, command = await state.client.get(run_id), _gate_command(call.body)

    async def act() -> Response:
        return _made((await state.engine.execute(execution.id, command)).reply)

    async def again(_: str | None) -> Response:
        page = await state.engine.requests(RequestFilter(None, run_id=execution.id), limits.PAGE_SIZE, None)
        mine = [one for one in page.items if one.gate and one.digest == command.digest]
        return _made((mine or page.items)[-1])

    return await execute_once(state, call, act, again)


def _made(request: Request) -> Response:
    return reply(request, 201, f"/requests/{request.id}")


def _gate_payload(payload: Any) -> str | None:
    data, metadata = payload if isinstance(payload, ValueWithMetadata) else (payload, "")
    contents: dict[str, bytes] = {}
    text = approval_text(
        None if data is None else ValueWithMetadata(extract_contents(data, contents), metadata), "payload", "editable"
    )
    return text and with_files(text, contents)


def _gate_command(body: GateBody) -> c.OpenRequest:
    check_prompt(body.prompt, "prompt")
    if body.kind == "approval":
        if body.timeout_ms is not None:
            raise e.InvalidOptionError("kind", "an approval takes a config, not timeoutMs")
        config = body.config or ApprovalConfig()
        check_config(config)
        shown = _gate_payload(body.payload)
        editable = None if body.schema_ is None else Editable(body.schema_, shown)
        return approval_request(0, None, None, body.prompt, config, shown, body.on_reject, editable)
    if body.config is not None or body.payload is not None:
        raise e.InvalidOptionError("kind", "an input takes a schema and timeoutMs, not a config or payload")
    problem = find_problem(body.schema_)
    problems = (problem,) if problem is not None else problems_of_schema(body.schema_ or {})
    if problems:
        raise e.InvalidValueError("schema", problems)
    schema = body.schema_ if body.schema_ is not None else {"type": "string"}
    return c.OpenRequest(
        epoch=None,
        key=0,
        kind="input",
        position=None,
        prompt=body.prompt,
        payload=None,
        digest=shown_digest(body.prompt, encode(without_type_mark(schema))),
        schema=encode(schema),
        timeout_ms=body.timeout_ms,
    )
