"""The Agent2Agent protocol, version 1.0, over JSON-RPC: each run is a task for other agents."""

from __future__ import annotations

import hashlib
from collections.abc import Awaitable, Callable
from functools import partial
from typing import Annotated, Any

from fastapi import APIRouter, Request
from pydantic_core import to_json
from starlette.responses import Response

from osprotocol import errors as e
from osprotocol._client.attend import open_requests
from osprotocol._foundation import limits
from osprotocol._foundation.encodings import as_utf8
from osprotocol._values.identity.content import canonical
from osprotocol._values.parsing import parse
from osprotocol._values.redaction import redact_text
from osprotocol.engine import Filter, Update
from osprotocol.protocol.events import WorkflowInfo
from osprotocol.protocol.run import RunOptions, RunStatus
from osprotocol.server.agents.a2a_messages import UnsupportedPartError, answer, check_message, value_in
from osprotocol.server.agents.a2a_responses import KeptAlive, TaskStream
from osprotocol.server.agents.a2a_tasks import CONTEXT, MESSAGE, STATES, card_of, context_of, task_of
from osprotocol.server.agents.gateway import ServerGateway, find, wait_until
from osprotocol.server.agents.tools import PATIENCE_S, is_at_rest
from osprotocol.server.auth.permissions import Permission, Principal, allow
from osprotocol.server.http.middleware import BODY_BYTES
from osprotocol.server.http.responses import JSON
from osprotocol.server.routes.workflows import find_workflow
from osprotocol.server.state import RequestState, ScopedState

router = APIRouter(include_in_schema=False)
Reader = Annotated[Principal, allow(Permission.READ)]

VERSION = "1.0"
_CODES = {
    "TASK_NOT_FOUND": -32001,
    "TASK_NOT_CANCELABLE": -32002,
    "PUSH_NOTIFICATION_NOT_SUPPORTED": -32003,
    "UNSUPPORTED_OPERATION": -32004,
    "CONTENT_TYPE_NOT_SUPPORTED": -32005,
    "VERSION_NOT_SUPPORTED": -32009,
}
_NOT_JSON, _NO_REQUEST, _NO_METHOD, _INVALID, _INTERNAL = -32700, -32600, -32601, -32602, -32603
_CLEANUP_S = 10.0
"""How long a cancel waits for the cleanup of its run."""
_PAGE = 50
_COUNTED = 10
"""Pages that are read to say how many tasks there are."""


class A2AError(Exception):
    """An error of the protocol: a JSON-RPC code, or the name of one of A2A's own errors."""

    def __init__(self, kind: int | str, message: str) -> None:
        super().__init__(kind, message)
        self.kind, self.message = kind, message

    def shown(self) -> dict[str, Any]:
        """As it goes out."""
        told = {"code": _CODES.get(str(self.kind), self.kind), "message": redact_text(self.message)}
        if isinstance(self.kind, int):
            return told
        info = {"@type": "type.googleapis.com/google.rpc.ErrorInfo", "reason": self.kind, "domain": "a2a-protocol.org"}
        return {**told, "data": [info]}


_TOLD = (A2AError, UnsupportedPartError, e.OSProtocolError)
"""The errors that go out as errors of JSON-RPC."""


def _error_of(error: Exception) -> A2AError:
    match error:
        case A2AError():
            return error
        case UnsupportedPartError():
            return A2AError("CONTENT_TYPE_NOT_SUPPORTED", str(error))
        case e.RunNotFoundError():
            return A2AError("TASK_NOT_FOUND", str(error))
        case e.OSProtocolError() if error.http_status < 500:
            return A2AError(_INVALID, str(error))
        case e.OSProtocolError():
            return A2AError(_INTERNAL, str(error))
        case _:
            raise error


# ------------------------------------------------------------------------------------------------------------ routes


@router.get("/.well-known/agent-card.json")
async def get_card(state: RequestState, principal: Reader) -> Response:
    """The card of an agent that has every workflow as a skill."""
    return _card(card_of(state.client.workflows(), "osprotocol", f"{state.address}/a2a"))


@router.get("/a2a/{workflow}/.well-known/agent-card.json")
async def get_card_of_workflow(workflow: str, state: RequestState, principal: Reader) -> Response:
    """The card of an agent that does one thing, so that a text is all that it needs."""
    info = find_workflow(state, workflow)
    return _card(card_of([info], info.name, f"{state.address}/a2a/{workflow}"))


def _card(card: dict[str, Any]) -> Response:
    body = to_json(card)
    headers = {"ETag": f'"{hashlib.sha256(body).hexdigest()[:32]}"', "Cache-Control": "private, max-age=60"}
    return Response(body, headers=headers, media_type=JSON)


@router.post("/a2a")
async def answer_agent(request: Request, state: RequestState, principal: Reader) -> Response:
    """Answer another agent. Each method asks for its own permission."""
    return await _answer(request, state, None)


@router.post("/a2a/{workflow}")
async def answer_agent_of_workflow(workflow: str, request: Request, state: RequestState, principal: Reader) -> Response:
    """As `answer_agent`, for the tasks of one workflow."""
    return await _answer(request, state, find_workflow(state, workflow).name)


async def _answer(request: Request, state: ScopedState, workflow: str | None) -> Response:
    call: dict[str, Any] = {}
    try:
        try:
            body = parse(as_utf8(await request.body()), "body", limit=BODY_BYTES)
        except e.UsageError as error:
            raise A2AError(_NOT_JSON, str(error)) from None
        if not isinstance(body, dict) or body.get("jsonrpc") != "2.0" or not isinstance(body.get("method"), str):
            raise A2AError(_NO_REQUEST, "the body must be a JSON-RPC 2.0 request")
        call = body
        if request.headers.get("a2a-version", VERSION) not in (VERSION, ""):
            raise A2AError("VERSION_NOT_SUPPORTED", f"the version must be {VERSION}")
        params = call.get("params") or {}
        if not isinstance(params, dict):
            raise A2AError(_INVALID, "params must be an object")
        methods = _Methods(ServerGateway(state, "a2a"), workflow)
        if call["method"] in ("SendStreamingMessage", "SubscribeToTask"):
            is_new = call["method"] == "SendStreamingMessage"
            update = await (methods.take_message(params) if is_new else methods.find_unfinished(params))
            subscription = await state.hub.subscribe(state.principal, update.run_id)
            return TaskStream(request, state, methods.gateway, subscription, call.get("id"), to_question=is_new)
        return KeptAlive(partial(_result, methods, call, params), state.hub.pace)
    except _TOLD as error:
        return Response(_reply(call, error=_error_of(error).shown()), media_type=JSON)


async def _result(methods: _Methods, call: dict[str, Any], params: dict[str, Any]) -> bytes:
    try:
        return _reply(call, result=await methods.call(call["method"], params))
    except _TOLD as error:
        return _reply(call, error=_error_of(error).shown())


def _reply(call: dict[str, Any], **told: Any) -> bytes:
    return to_json({"jsonrpc": "2.0", "id": call.get("id"), **told})


# ----------------------------------------------------------------------------------------------------------- methods


class _Methods:
    """What other agents can call.

    Args:
        gateway: the runs, for whoever asks.
        workflow: whose runs are tasks here; None for all.
    """

    def __init__(self, gateway: ServerGateway, workflow: str | None) -> None:
        self.gateway = gateway
        self._workflow = workflow

    async def call(self, method: str, params: dict[str, Any]) -> Any:
        """Do it.

        Raises:
            A2AError: there is no such method, or it does not allow that.
        """
        methods: dict[str, Callable[[dict[str, Any]], Awaitable[Any]]] = {
            "SendMessage": self._send,
            "GetTask": self._get,
            "ListTasks": self._list,
            "CancelTask": self._cancel,
        }
        if method in methods:
            return await methods[method](params)
        if "PushNotificationConfig" in method:
            raise A2AError("PUSH_NOTIFICATION_NOT_SUPPORTED", "use SubscribeToTask or GetTask")
        if method == "GetExtendedAgentCard":
            raise A2AError("UNSUPPORTED_OPERATION", "the agent card has everything")
        raise A2AError(_NO_METHOD, f"no method {method[:80]!r}")

    async def _find(self, task_id: Any) -> Update:
        update = await find(self.gateway.engine, str(task_id or "-"))
        if self._workflow not in (None, update.read().workflow):
            raise e.RunNotFoundError(update.run_id)
        return update

    async def find_unfinished(self, params: dict[str, Any]) -> Update:
        """The task that is to be followed."""
        update = await self._find(params.get("id"))
        if update.status.is_final:
            raise A2AError("UNSUPPORTED_OPERATION", f"task {update.run_id} is {update.status.value}; use GetTask")
        return update

    async def take_message(self, params: dict[str, Any]) -> Update:
        """Start a run with a message, or give it to the run that it names."""
        message = check_message(params.get("message"))
        if message.get("taskId"):
            return await self._take_answer(message)
        workflow, digest = self._workflow_for(message), _digest(self.gateway.person, message)
        options = RunOptions(
            labels={
                CONTEXT: message.get("contextId") or digest[:32],
                MESSAGE: message["messageId"][: limits.LABEL_VALUE_CHARACTERS],
            },
            # Agents send a message again when they get no answer; another one may have the same id.
            idempotency_key=f"a2a-{digest}",
        )
        value = None if workflow.input_schema is None else value_in(message["parts"])  # agents always say something
        return await self.gateway.start(workflow.name, value, options)

    def _workflow_for(self, message: dict[str, Any]) -> WorkflowInfo:
        """The workflow that a message is for: that of the address, the only one, or the one that it names."""
        catalog = self.gateway.engine._catalog()
        metadata = message.get("metadata")
        name = self._workflow or (metadata.get("skill") if isinstance(metadata, dict) else None)
        if name is None and len(catalog.names) == 1:
            [name] = catalog.names
        if not isinstance(name, str) or name not in catalog.names:
            names = ", ".join(sorted(catalog.names))
            problem = f"name a workflow in its metadata, as 'skill': {names}; or send it to /a2a/WORKFLOW"
            raise e.InvalidValueError("message", (("$.message.metadata.skill", problem),))
        return catalog.describe(name)

    async def _take_answer(self, message: dict[str, Any]) -> Update:
        update = await self._find(message["taskId"])
        if message.get("contextId") not in (None, "", context_of(update)):
            problem = f"task {update.run_id} belongs to another context"
            raise e.InvalidValueError("message", (("$.message.contextId", problem),))
        asked = [one for one in await open_requests(self.gateway.engine, update) if one.kind in ("approval", "input")]
        if update.status.is_final or not asked:
            state = update.status.value if update.status.is_final else "not waiting for a message"
            raise A2AError("UNSUPPORTED_OPERATION", f"task {update.run_id} is {state}")
        await answer(self.gateway, update.run_id, asked, message["parts"])
        return await self.gateway.engine.get(update.run_id)

    async def _send(self, params: dict[str, Any]) -> Any:
        update = await self.take_message(params)
        configuration = params.get("configuration")
        if not (isinstance(configuration, dict) and configuration.get("returnImmediately")):
            update = await wait_until(self.gateway.engine, update.run_id, is_at_rest, PATIENCE_S)
        return {"task": await task_of(self.gateway, update)}

    async def _get(self, params: dict[str, Any]) -> Any:
        return await task_of(self.gateway, await self._find(params.get("id")))

    async def _cancel(self, params: dict[str, Any]) -> Any:
        update = await self._find(params.get("id"))
        if update.status.is_final:
            raise A2AError("TASK_NOT_CANCELABLE", f"task {update.run_id} is already {update.status.value}")
        try:
            await self.gateway.cancel(update.run_id, None)
        except (e.InvalidTransitionError, e.CancelVetoedError) as error:
            raise A2AError("TASK_NOT_CANCELABLE", str(error)) from None
        update = await wait_until(self.gateway.engine, update.run_id, lambda now: now.status.is_final, _CLEANUP_S)
        return await task_of(self.gateway, update)

    async def _list(self, params: dict[str, Any]) -> Any:
        size, state, context = params.get("pageSize", _PAGE), params.get("status"), params.get("contextId")
        if not isinstance(size, int) or not 1 <= size <= 100:
            raise A2AError(_INVALID, "pageSize must be from 1 to 100")
        for name in ("contextId", "pageToken", "status"):
            if not isinstance(params.get(name, ""), str):
                raise A2AError(_INVALID, f"{name} must be a text")
        statuses = [status for status, name in STATES.items() if name == state]
        if state == "TASK_STATE_INPUT_REQUIRED":
            statuses = [RunStatus.AWAITING]
        elif state == "TASK_STATE_WORKING":
            statuses.append(RunStatus.AWAITING)
        elif state and not statuses:
            raise A2AError(_INVALID, f"no task has the status {str(state)[:40]!r}")
        chosen = Filter(tuple(statuses), self._workflow, {CONTEXT: context} if context else {})
        engine = self.gateway.engine
        page = await engine.list_runs(chosen, size, params.get("pageToken") or None)
        updates = [await engine.get(run.id) for run in page.items]
        with_artifacts = bool(params.get("includeArtifacts"))
        tasks = [await task_of(self.gateway, update, with_artifacts=with_artifacts) for update in updates]
        tasks = [task for task in tasks if not state or task["status"]["state"] == state]
        tasks.sort(key=lambda task: str(task["status"]["timestamp"]), reverse=True)
        total = len(tasks) if page.next_cursor is None and not params.get("pageToken") else await self._count(chosen)
        return {"tasks": tasks, "nextPageToken": page.next_cursor or "", "pageSize": size, "totalSize": total}

    async def _count(self, chosen: Filter) -> int:
        count, cursor = 0, None
        for _ in range(_COUNTED):
            page = await self.gateway.engine.list_runs(chosen, limits.PAGE_SIZE, cursor)
            count, cursor = count + len(page.items), page.next_cursor
            if cursor is None:
                break
        return count


def _digest(person: str, message: dict[str, Any]) -> str:
    return hashlib.sha256(canonical([person, message])).hexdigest()
