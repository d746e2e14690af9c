"""The routes for requests: listing them, answering them, delegating them, and putting gates on runs.

In this module, a `Request` is a run's question to people, and `call` is the HTTP request with its parsed body. A client
names a request by its id (`_act_on_request`), or by its run if only one suitable request is open there
(`_act_on_open_request`). Both then apply one of three actions, which the console, Slack and the agent endpoints reuse:

- `vote` approves or rejects an approval. It also answers an *interrupt*, an input request from LangGraph's
  ``interrupt()``, with True or False.
- `respond` gives a value to an input or attention request.
- `hand_on` delegates a request to another user.

A *gate* is a request that an operator puts on a run from outside. `principal` is the authenticated caller, and
declaring that parameter checks the permission. Writes go through `execute_once` in `http/responses.py`, which calls
`execute` at most once per Idempotency-Key, and `rebuild` to replace a response that was lost. A route's docstring is
its description in the OpenAPI document.
"""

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
from osprotocol.server.http.responses import (
    WriteRequest,
    execute_once,
    json_body,
    reply,
    reply_items,
    reply_whole_items,
)
from osprotocol.server.routes import api_router
from osprotocol.server.state import RequestState, ScopedState

router = api_router("requests")

Reader = Annotated[Principal, allow(Permission.READ)]
Answerer = Annotated[Principal, allow(Permission.ANSWER)]
Responder = Annotated[Principal, allow(Permission.RESPOND)]
# Of the permissions above, ANSWER covers approvals and inputs. RESPOND also admits operators, so `respond` checks the
# permission for the request's kind. The types below parse the body of a write.
ApproveCall = Annotated[WriteRequest[ApproveBody], json_body(ApproveBody, optional=True)]
RejectCall = Annotated[WriteRequest[VoteBody], json_body(VoteBody, optional=True)]
RespondCall = Annotated[WriteRequest[RespondBody], json_body(RespondBody)]
DelegateCall = Annotated[WriteRequest[DelegateBody], json_body(DelegateBody)]
Kind = Literal["approval", "input", "attention"]

_ANSWER_ERRORS = (
    e.RequestNotFoundError, e.RequestClosedError, e.StaleRequestError, e.NotAnApproverError, e.ChannelNotAllowedError,
    e.VoteConflictError, e.InvalidAnswerError, e.InvalidTransitionError,
)  # fmt: skip
"""The errors with which a vote or answer can be rejected. This tuple and the next three only feed the OpenAPI
document."""
_VOTE_ERRORS = (*WRITE_ERRORS, *REQUEST_LOOKUP_ERRORS, *_ANSWER_ERRORS)
_VOTE_ON_RUN_ERRORS = (*WRITE_ERRORS, *RUN_LOOKUP_ERRORS, *_ANSWER_ERRORS, e.AmbiguousRequestError)
_DELEGATE_ERRORS = (
    *WRITE_ERRORS, e.UserNotFoundError, e.RequestNotFoundError, e.RequestClosedError, e.NotAnApproverError,
    e.InvalidTransitionError,
)  # fmt: skip
_OPEN_FILTER_BY_TEXT: dict[str, bool | None] = {"true": True, "false": False, "all": None}
"""`RequestFilter.open` for each value of the query parameter ``open``."""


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
        principal.check(Permission.AUDIT)  # the result reveals that person's groups
    request_filter = RequestFilter(
        open=_OPEN_FILTER_BY_TEXT[open], person=principal.name if mine else person, kind=kind, run_id=run
    )
    page = await state.engine.requests(request_filter, limit, cursor)
    return reply_whole_items(state.engine, page.items, page.next_cursor)


@router.get("/requests/{request_id}", responses=responses_of(Request, *REQUEST_LOOKUP_ERRORS))
async def get_request(request_id: str, state: RequestState, principal: Reader) -> Response:
    """Get a request. The first characters of its id are enough if they are unique."""
    # `whole` loads a large value in place of its preview.
    request = await state.engine.whole(await state.engine.find_request(request_id))
    # `_gate_type_metadata` is the type metadata of an approval's payload or an input's answer.
    if not request._gate_type_metadata:
        return reply(request)
    field = "payload" if request.kind == "approval" else "answer"
    value = encode(getattr(request, field)) + request._gate_type_metadata
    return reply(with_notes(json_of(request), {f"/{field}": value}))


@router.get(
    "/requests/{request_id}/files/{sha256}",
    response_class=Response,
    responses=responses_of(None, *REQUEST_LOOKUP_ERRORS, e.AttachmentNotFoundError, kind=UNKNOWN_TYPE),
)
async def get_file(request_id: str, sha256: str, state: RequestState, principal: Reader) -> Response:
    """Download a file in the payload of a request, by its ``sha256``. Viewers may not."""
    return await file_response(state, request_id, sha256)


# --------------------------------------------------------------------- answering


def _responder_for(state: ScopedState, request: Request) -> _responder.Responder:
    """Return the `Responder` that sends votes and answers to the request's run, without reading the run again."""
    return _responder.Responder(state.engine, request.run_id)


async def vote(
    state: ScopedState, request: Request, approved: bool, body: VoteBody, *, is_named: bool = True
) -> Request:
    """Approve or reject a request as the caller, and return the updated request.

    Pass ``is_named=False`` if the caller has named only the run. If `request` is an interrupt, the engine then selects
    the request again when it commits, because an open approval takes precedence over an interrupt.

    Raises:
        RequestError: the vote does not count. The message says why.
    """
    edited_payload = body.value if isinstance(body, ApproveBody) else None
    person = state.principal.name
    responder = _responder_for(state, request)
    engine_selects = not is_named and is_interrupt(request)
    request_id = None if engine_selects else request.id
    # `seen` says which version of the request the voter saw, so that a vote on a changed request is rejected.
    return await responder.vote(approved, body.reason, request_id, person, body.seen, body.channel, edited_payload)


RequestAction = Callable[[Request], Awaitable[Request]]
"""Votes on, answers or delegates a request, and returns the updated request."""


async def _act_on_request(
    state: ScopedState, call: WriteRequest[Any], request_id: str, action: RequestAction
) -> Response:
    """Apply `action` to the request with this id, at most once per Idempotency-Key, and respond with the request."""
    request = await state.engine.find_request(request_id)

    async def execute() -> Response:
        return reply(await action(request))

    async def rebuild(_: str | None) -> Response:
        return reply(await state.engine.whole(await state.engine.find_request(request.id)))

    return await execute_once(state, call, execute, rebuild)


async def _act_on_open_request(
    state: ScopedState,
    call: WriteRequest[Any],
    run_id: str,
    kinds: tuple[str, ...],
    action: RequestAction,
    value: object = None,
) -> Response:
    """Like `_act_on_request`, but for the run's only open request of the given kinds.

    Errors name the first of the `kinds`. `value` is the answer, which can select among several attention requests; see
    `_find_only_open_request`.
    """
    # Expand an abbreviated id, and raise if the caller cannot see such a run.
    run_id = (await state.engine.get(run_id)).run_id

    async def execute() -> Response:
        try:
            request = await _find_only_open_request(state, run_id, kinds, value)
        except successors.REJECTIONS as error:
            # If the run has ended and another run continues it, name that run in the error.
            await successors.add_successor_note(state.unscoped.engine.readers, error)
            raise
        return reply(await action(request))

    async def rebuild(_: str | None) -> Response:
        # The lost response does not say which request it was, so take the newest that the caller has answered or
        # delegated.
        requests = await _requests_of_run(state, run_id, kinds)
        handled_by_caller = [request for request in requests if _has_handled(state.principal.name, request)]
        if not handled_by_caller:
            raise e.RequestNotFoundError(run_id, request_id="", kind=kinds[0])
        return reply(await state.engine.whole(handled_by_caller[-1]))

    return await execute_once(state, call, execute, rebuild)


def _has_handled(person: str, request: Request) -> bool:
    """Return whether a person has answered or delegated a request."""
    has_answered = any(response.by == person for response in request.responses)
    return has_answered or any(delegation.by == person for delegation in request.delegations)


async def _requests_of_run(state: ScopedState, run_id: str, kinds: tuple[str, ...]) -> list[Request]:
    """Return a run's open and closed requests of the given kinds, oldest first.

    An interrupt also counts as an approval.
    """
    engine = state.engine
    request_filter = RequestFilter(open=None, run_id=run_id)
    all_requests = every(lambda cursor: engine.requests(request_filter, limits.PAGE_SIZE, cursor))
    return [request async for request in all_requests if counts_as(request, kinds)]


async def _find_only_open_request(state: ScopedState, run_id: str, kinds: tuple[str, ...], value: object) -> Request:
    """Return a run's only open request of the given kinds. `value` is the answer that the caller wants to give.

    Raises:
        AmbiguousRequestError: several such requests are open.
        RequestClosedError: none is open, and someone has already answered the last one.
        InvalidTransitionError: the run has ended without an answer.
        RequestNotFoundError: none is open for any other reason.
    """
    requests = await _requests_of_run(state, run_id, kinds)
    # For a vote, interrupts are candidates only if no approval is open.
    candidates = open_requests_for(requests, kinds)
    # The attention request that holds a restored run accepts only "retry". So that answer selects it, and any other
    # answer selects the other requests.
    if "attention" in kinds:
        matching_ids = request_ids_meant_by(value, {request.id: request.payload for request in candidates})
        candidates = [request for request in candidates if request.id in matching_ids]
    if len(candidates) > 1:
        raise ambiguous_request_error(run_id, candidates, kinds)
    if candidates:
        return candidates[0]
    status = (await state.engine.get(run_id)).status
    if requests:
        # If somebody was quicker, raise an error that says who.
        last = requests[-1]
        check_not_decided(run_id, status.is_final, last.id, last.status, [response.by for response in last.responses])
    if status.is_final:
        raise e.InvalidTransitionError(run_id, f"answer its {kinds[0]}", status.value)
    raise e.RequestNotFoundError(run_id, request_id="", kind=kinds[0])


@router.post("/requests/{request_id}/approve", responses=responses_of(Request, *_VOTE_ERRORS))
async def approve_request(request_id: str, state: RequestState, principal: Answerer, call: ApproveCall) -> Response:
    """Approve a request, or answer an interrupt with ``true``. The voter is the signed-in person."""
    return await _act_on_request(
        state, call, request_id, lambda request: vote(state, request, approved=True, body=call.body)
    )


@router.post("/requests/{request_id}/reject", responses=responses_of(Request, *_VOTE_ERRORS))
async def reject_request(request_id: str, state: RequestState, principal: Answerer, call: RejectCall) -> Response:
    """Reject a request, or answer an interrupt with ``false``."""
    return await _act_on_request(
        state, call, request_id, lambda request: vote(state, request, approved=False, body=call.body)
    )


async def respond(state: ScopedState, request: Request, body: RespondBody) -> Request:
    """Answer an input or attention request as the caller, and return the updated request.

    Raises:
        NotPermittedError: the caller lacks the permission for this kind of request.
        RequestError: the answer does not count. The message says why.
    """
    state.principal.check(permission_to_answer(request.kind))
    return await _responder_for(state, request).respond(body.value, request.id, state.principal.name, body.seen)


@router.post("/requests/{request_id}/respond", responses=responses_of(Request, *_VOTE_ERRORS))
async def respond_to_request(request_id: str, state: RequestState, principal: Responder, call: RespondCall) -> Response:
    """Answer an input or attention request. Attention needs the role operator."""
    return await _act_on_request(state, call, request_id, lambda request: respond(state, request, call.body))


@router.post("/runs/{run_id}/approve", responses=responses_of(Request, *_VOTE_ON_RUN_ERRORS))
async def approve_run(run_id: str, state: RequestState, principal: Answerer, call: ApproveCall) -> Response:
    """Approve the only open approval of a run, or else its only open interrupt."""
    return await _act_on_open_request(
        state,
        call,
        run_id,
        ("approval",),
        lambda request: vote(state, request, approved=True, body=call.body, is_named=False),
    )


@router.post("/runs/{run_id}/reject", responses=responses_of(Request, *_VOTE_ON_RUN_ERRORS))
async def reject_run(run_id: str, state: RequestState, principal: Answerer, call: RejectCall) -> Response:
    """Reject the only open approval of a run, or else its only open interrupt."""
    return await _act_on_open_request(
        state,
        call,
        run_id,
        ("approval",),
        lambda request: vote(state, request, approved=False, body=call.body, is_named=False),
    )


@router.post("/runs/{run_id}/respond", responses=responses_of(Request, *_VOTE_ON_RUN_ERRORS))
async def respond_to_run(run_id: str, state: RequestState, principal: Responder, call: RespondCall) -> Response:
    """Answer the only open input or attention request of a run."""
    return await _act_on_open_request(
        state, call, run_id, ("input", "attention"), lambda request: respond(state, request, call.body), call.body.value
    )


async def hand_on(state: ScopedState, request: Request, body: DelegateBody) -> Request:
    """Delegate a request, so that another user may answer in the caller's place, and return the updated request.

    Raises:
        UserNotFoundError, InvalidOptionError, RequestError: the request cannot be delegated to that user.
    """
    return await _responder_for(state, request).delegate(body.to, body.reason, request.id, state.principal.name)


@router.post(
    "/requests/{request_id}/delegate", responses=responses_of(Request, *_DELEGATE_ERRORS, *REQUEST_LOOKUP_ERRORS)
)
async def delegate_request(request_id: str, state: RequestState, principal: Answerer, call: DelegateCall) -> Response:
    """Let another person answer a request in your place. You can still answer it until that person does."""
    return await _act_on_request(state, call, request_id, lambda request: hand_on(state, request, call.body))


@router.post(
    "/runs/{run_id}/delegate",
    responses=responses_of(Request, *_DELEGATE_ERRORS, *RUN_LOOKUP_ERRORS, e.AmbiguousRequestError),
)
async def delegate_run(run_id: str, state: RequestState, principal: Answerer, call: DelegateCall) -> Response:
    """Let another person answer the only open approval or input of a run in your place."""
    return await _act_on_open_request(
        state, call, run_id, ("approval", "input"), lambda request: hand_on(state, request, call.body)
    )


@router.post(
    "/requests/reassign", responses=responses_of(Page[Reassignment], *_DELEGATE_ERRORS, *REQUEST_LOOKUP_ERRORS)
)
async def reassign_requests(
    state: RequestState,
    principal: Annotated[Principal, allow(Permission.PEOPLE)],
    call: Annotated[WriteRequest[ReassignBody], json_body(ReassignBody)],
) -> Response:
    """Give the open requests of one person to another. With ``requestId``, a refusal is an error."""
    body = call.body

    async def execute() -> Response:
        return reply_items(
            await state.services.reassignment.reassign(
                body.from_, body.to, body.request_id, body.reason, by=principal.name
            )
        )

    async def rebuild(_: str | None) -> Response:
        # Approximate the lost response with the open requests that have been reassigned to the recipient.
        request_filter = RequestFilter(person=body.to)
        recipient_requests = every(lambda cursor: state.engine.requests(request_filter, limits.PAGE_SIZE, cursor))
        return reply_items(
            [
                Reassignment(request_id=request.id, workflow=request.workflow, outcome="reassigned")
                async for request in recipient_requests
                # The id may be abbreviated. Without an id, every request matches.
                if request.id.startswith(body.request_id or "")
                if any(delegation.reassigned and delegation.to == body.to for delegation in request.delegations)
            ]
        )

    return await execute_once(state, call, execute, rebuild)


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
    call: Annotated[WriteRequest[GateBody], json_body(GateBody)],
) -> Response:
    """Put a gate on a run: it stops before its next step until people answer."""
    execution = await state.client.get(run_id)
    command = _gate_command(call.body)

    async def execute() -> Response:
        return _reply_created((await state.engine.execute(execution.id, command)).reply)

    async def rebuild(_: str | None) -> Response:
        # Find the gate among the run's open and closed requests by the digest of its content, or else take the last
        # request of the page.
        page = await state.engine.requests(RequestFilter(open=None, run_id=execution.id), limits.PAGE_SIZE, None)
        matching_gates = [request for request in page.items if request.gate and request.digest == command.digest]
        return _reply_created((matching_gates or page.items)[-1])

    return await execute_once(state, call, execute, rebuild)


def _reply_created(request: Request) -> Response:
    return reply(request, 201, f"/requests/{request.id}")


def _gate_payload(payload: Any) -> str | None:
    """Return the payload of an approval gate as JSON text to store; None if there is no payload.

    The contents of attached files are taken out of the value before it is encoded, and added to the text afterwards.
    """
    data, metadata = payload if isinstance(payload, ValueWithMetadata) else (payload, "")
    contents: dict[str, bytes] = {}
    without_contents = None if data is None else ValueWithMetadata(extract_contents(data, contents), metadata)
    text = approval_text(without_contents, "payload", "editable")
    # `text` is None if there is no payload.
    return text and with_files(text, contents)


def _gate_command(body: GateBody) -> c.OpenRequest:
    """Validate a gate, and return the command that opens its approval or input request.

    A gate has no epoch or position, because it does not come from the workflow's code. The run's `key` is a
    placeholder, since the engine gets the run's id along with the command.
    """
    check_prompt(body.prompt, "prompt")
    return _approval_gate_command(body) if body.kind == "approval" else _input_gate_command(body)


def _approval_gate_command(body: GateBody) -> c.OpenRequest:
    if body.timeout_ms is not None:
        raise e.InvalidOptionError("kind", "an approval takes a config, not timeoutMs")
    config = body.config or ApprovalConfig()
    check_config(config)
    payload = _gate_payload(body.payload)
    return approval_request(
        key=0,
        epoch=None,
        position=None,
        message=body.prompt,
        config=config,
        payload=payload,
        on_reject=body.on_reject,
        # With a schema, approvers may edit the payload, and their edit must fit the schema.
        editable=None if body.schema_ is None else Editable(body.schema_, payload),
    )


def _input_gate_command(body: GateBody) -> c.OpenRequest:
    if body.config is not None or body.payload is not None:
        raise e.InvalidOptionError("kind", "an input takes a schema and timeoutMs, not a config or payload")
    # The schema must be storable as JSON, and then also be a valid JSON Schema.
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
        # The digest covers what a person is shown, which for an input is the prompt and the schema.
        digest=shown_digest(body.prompt, encode(without_type_mark(schema))),
        schema=encode(schema),
        timeout_ms=body.timeout_ms,
    )
