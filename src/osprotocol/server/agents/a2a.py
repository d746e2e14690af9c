"""The endpoint of the Agent2Agent protocol (A2A) 1.0, through which other agents start and follow runs.

An agent reads the *agent card* to learn the *skills* on offer, which are the workflows. It then sends a *message* over
JSON-RPC, which starts a run or answers a request of a run. A2A calls the run a *task*, and a conversation of several
tasks a *context*. ``/a2a`` offers every workflow, and ``/a2a/WORKFLOW`` offers a single one.

`_handle_call` validates each call and dispatches it to `_A2AMethods`. `a2a_messages.py` reads incoming messages,
`a2a_tasks.py` renders runs as tasks, and `a2a_responses.py` sends the responses that take time. An `Update`
(see `engine.py`) is the current state of a run, and its ``read()`` returns the whole snapshot.

`state` is the server's state, with a client that is limited to the caller's permissions. A *task state* is A2A's name
for a run's status, such as ``TASK_STATE_WORKING``. A message's *parts* are its pieces of content.
"""

import hashlib
from codecs import BOM_UTF8
from collections.abc import Awaitable, Callable
from functools import partial
from typing import Annotated, Any

from fastapi import APIRouter, Request
from pydantic_core import to_json
from starlette.responses import Response

from osprotocol import errors as e
from osprotocol._client.attend import open_requests
from osprotocol._foundation import limits
from osprotocol._values.identity.content import canonical
from osprotocol._values.parsing import parse
from osprotocol._values.redaction import redact_text
from osprotocol.engine import Filter, Update
from osprotocol.protocol.events import WorkflowInfo
from osprotocol.protocol.run import RunOptions, RunStatus
from osprotocol.server.agents.a2a_messages import UnsupportedPartError, answer_request, check_message, message_value
from osprotocol.server.agents.a2a_responses import KeepAliveResponse, TaskStream
from osprotocol.server.agents.a2a_tasks import (
    CONTEXT_LABEL,
    MESSAGE_LABEL,
    TASK_STATE_BY_STATUS,
    agent_card,
    context_of,
    task_of,
)
from osprotocol.server.agents.gateway import ServerGateway, find, wait_until
from osprotocol.server.agents.tools import CALL_TIMEOUT_S, is_final_or_awaiting
from osprotocol.server.auth.permissions import Permission, Principal, allow
from osprotocol.server.http.middleware import BODY_BYTES
from osprotocol.server.http.responses import JSON
from osprotocol.server.routes.workflows import describe_workflow
from osprotocol.server.state import RequestState, ScopedState

router = APIRouter(include_in_schema=False)
Reader = Annotated[Principal, allow(Permission.READ)]
"""The type of a route parameter that makes FastAPI authenticate the caller and require the permission to read."""

VERSION = "1.0"
_ERROR_CODE_BY_NAME = {
    "TASK_NOT_FOUND": -32001,
    "TASK_NOT_CANCELABLE": -32002,
    "PUSH_NOTIFICATION_NOT_SUPPORTED": -32003,
    "UNSUPPORTED_OPERATION": -32004,
    "CONTENT_TYPE_NOT_SUPPORTED": -32005,
    "VERSION_NOT_SUPPORTED": -32009,
}
"""The JSON-RPC code of each error that A2A defines, by the error's name."""
# The standard error codes of JSON-RPC 2.0.
_PARSE_ERROR = -32700
_INVALID_REQUEST = -32600
_METHOD_NOT_FOUND = -32601
_INVALID_PARAMS = -32602
_INTERNAL_ERROR = -32603
_CANCEL_TIMEOUT_S = 10.0
"""How long ``CancelTask`` waits for the run to finish its cleanup before it returns the task as it is."""
_DEFAULT_PAGE_SIZE = 50
_MAX_PAGES_COUNTED = 10
"""The maximum number of pages that ``ListTasks`` reads for ``totalSize``. Beyond that, the total is too low."""


class A2AError(Exception):
    """An error of the protocol: a JSON-RPC code, or the name of one of A2A's own errors.

    Attributes:
        kind: a standard JSON-RPC code, or a key of `_ERROR_CODE_BY_NAME`.
        message: the explanation for the caller.
    """

    def __init__(self, kind: int | str, message: str) -> None:
        super().__init__(kind, message)
        self.kind, self.message = kind, message

    def shown(self) -> dict[str, Any]:
        """Return the ``error`` object of a JSON-RPC response, with tokens redacted from the message."""
        fields = {"code": _ERROR_CODE_BY_NAME.get(str(self.kind), self.kind), "message": redact_text(self.message)}
        if isinstance(self.kind, int):
            return fields
        info = {"@type": "type.googleapis.com/google.rpc.ErrorInfo", "reason": self.kind, "domain": "a2a-protocol.org"}
        return {**fields, "data": [info]}


_REPORTED_ERRORS = (A2AError, UnsupportedPartError, e.OSProtocolError)
"""The exceptions that are sent to the caller as JSON-RPC errors. Any other exception propagates."""


def _to_a2a_error(error: Exception) -> A2AError:
    """Translate an exception of `_REPORTED_ERRORS` into an A2A error. Any other exception is raised again."""
    match error:
        case A2AError():
            return error
        case UnsupportedPartError():
            return A2AError("CONTENT_TYPE_NOT_SUPPORTED", str(error))
        case e.RunNotFoundError():
            return A2AError("TASK_NOT_FOUND", str(error))
        case e.OSProtocolError() if error.http_status < 500:
            return A2AError(_INVALID_PARAMS, str(error))
        case e.OSProtocolError():
            return A2AError(_INTERNAL_ERROR, str(error))
        case _:
            raise error


# ------------------------------------------------------------------------------------------------------------ routes


@router.get("/.well-known/agent-card.json")
async def get_card(state: RequestState, principal: Reader) -> Response:
    """The card of an agent that has every workflow as a skill."""
    return _card_response(agent_card(state.client.workflows(), "osprotocol", f"{state.address}/a2a"))


@router.get("/a2a/{workflow}/.well-known/agent-card.json")
async def get_card_of_workflow(workflow: str, state: RequestState, principal: Reader) -> Response:
    """The card of an agent with a single workflow as its skill, so that a message need not name the skill."""
    # This raises if the caller has no such workflow.
    info = describe_workflow(state, workflow)
    return _card_response(agent_card([info], info.name, f"{state.address}/a2a/{workflow}"))


def _card_response(card: dict[str, Any]) -> Response:
    """Return the HTTP response for an agent card. Only private caches may keep it, as it depends on the caller."""
    body = to_json(card)
    headers = {"ETag": f'"{hashlib.sha256(body).hexdigest()[:32]}"', "Cache-Control": "private, max-age=60"}
    return Response(body, headers=headers, media_type=JSON)


@router.post("/a2a")
async def answer_agent(request: Request, state: RequestState, principal: Reader) -> Response:
    """Answer another agent. Each method asks for its own permission."""
    return await _handle_call(request, state, workflow=None)


@router.post("/a2a/{workflow}")
async def answer_agent_of_workflow(workflow: str, request: Request, state: RequestState, principal: Reader) -> Response:
    """As `answer_agent`, for the tasks of one workflow."""
    return await _handle_call(request, state, describe_workflow(state, workflow).name)


async def _handle_call(request: Request, state: ScopedState, workflow: str | None) -> Response:
    """Validate a JSON-RPC call, and return its response: an event stream, a JSON result or a JSON-RPC error.

    `workflow` is the workflow in the URL, or None for ``/a2a``. JSON-RPC errors have the HTTP status 200.
    """
    # This stays empty until the body is known to be valid, so that earlier errors are sent with a null id.
    call: dict[str, Any] = {}
    try:
        call = await _read_call(request)
        if request.headers.get("a2a-version", VERSION) not in (VERSION, ""):
            raise A2AError("VERSION_NOT_SUPPORTED", f"the version must be {VERSION}")
        params = call.get("params") or {}
        if not isinstance(params, dict):
            raise A2AError(_INVALID_PARAMS, "params must be an object")
        methods = _A2AMethods(ServerGateway(state, "a2a"), workflow)
        if call["method"] in ("SendStreamingMessage", "SubscribeToTask"):
            sends_message = call["method"] == "SendStreamingMessage"
            update = await (methods.handle_message(params) if sends_message else methods.find_unfinished(params))
            # The hub distributes the server's live events. `TaskStream` unsubscribes when the response ends.
            subscription = await state.hub.subscribe(state.principal, update.run_id)
            return TaskStream(
                request, state, methods.gateway, subscription, call.get("id"), ends_on_input_required=sends_message
            )
        # The method runs only when Starlette sends this response, so `_run_method` has to catch errors itself.
        return KeepAliveResponse(partial(_run_method, methods, call, params), state.hub.intervals)
    except _REPORTED_ERRORS as error:
        return Response(_encode_response(call, error=_to_a2a_error(error).shown()), media_type=JSON)


async def _read_call(request: Request) -> dict[str, Any]:
    """Return the JSON-RPC request in the body.

    Raises:
        A2AError: the body is not JSON, or not a JSON-RPC 2.0 request.
    """
    try:
        body = parse((await request.body()).removeprefix(BOM_UTF8), "body", limit=BODY_BYTES)
    except e.UsageError as error:
        raise A2AError(_PARSE_ERROR, str(error)) from None
    if not isinstance(body, dict) or body.get("jsonrpc") != "2.0" or not isinstance(body.get("method"), str):
        raise A2AError(_INVALID_REQUEST, "the body must be a JSON-RPC 2.0 request")
    return body


async def _run_method(methods: _A2AMethods, call: dict[str, Any], params: dict[str, Any]) -> bytes:
    """Run a method that does not stream, and return the JSON-RPC response with its result or error."""
    try:
        return _encode_response(call, result=await methods.call(call["method"], params))
    except _REPORTED_ERRORS as error:
        return _encode_response(call, error=_to_a2a_error(error).shown())


def _encode_response(call: dict[str, Any], **outcome: Any) -> bytes:
    """Return the JSON-RPC response to a call. Pass either ``result=`` or ``error=``."""
    return to_json({"jsonrpc": "2.0", "id": call.get("id"), **outcome})


# ----------------------------------------------------------------------------------------------------------- methods


class _A2AMethods:
    """The JSON-RPC methods of A2A, for one HTTP request.

    Args:
        gateway: acts on runs with the caller's permissions.
        workflow: the only workflow whose runs are tasks at this URL; None for all workflows.
    """

    def __init__(self, gateway: ServerGateway, workflow: str | None) -> None:
        self.gateway = gateway
        self._workflow = workflow

    async def call(self, method: str, params: dict[str, Any]) -> Any:
        """Run a method that does not stream, and return its JSON result.

        Raises:
            A2AError: the method is unknown or unsupported, or it rejects the call.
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
        raise A2AError(_METHOD_NOT_FOUND, f"no method {method[:80]!r}")

    async def _find(self, task_id: Any) -> Update:
        """Return the state of a task's run. A run of another workflow than the URL's counts as not found."""
        # A missing id is replaced with a placeholder, whose lookup fails.
        update = await find(self.gateway.engine, str(task_id or "-"))
        if self._workflow not in (None, update.read().workflow):
            raise e.RunNotFoundError(update.run_id)
        return update

    async def find_unfinished(self, params: dict[str, Any]) -> Update:
        """Return the run that ``SubscribeToTask`` names. A run that has ended is rejected."""
        update = await self._find(params.get("id"))
        if update.status.is_final:
            raise A2AError("UNSUPPORTED_OPERATION", f"task {update.run_id} is {update.status.value}; use GetTask")
        return update

    async def handle_message(self, params: dict[str, Any]) -> Update:
        """Start a run from a message, or answer the run that its ``taskId`` names. Return the run's state."""
        message = check_message(params.get("message"))
        if message.get("taskId"):
            return await self._answer_task(message)
        workflow = self._workflow_for(message)
        digest = _message_digest(self.gateway.person, message)
        options = RunOptions(
            labels={
                # A message without a context begins a new one, whose id stays the same if the message is resent.
                CONTEXT_LABEL: message.get("contextId") or digest[:32],
                MESSAGE_LABEL: message["messageId"][: limits.LABEL_VALUE_CHARACTERS],
            },
            # Agents resend a message when they get no response, and that must not start a second run. The key covers
            # the sender and the whole message, because different messages may have the same id.
            idempotency_key=f"a2a-{digest}",
        )
        # A message always has at least one part, so ignore the parts if the workflow takes no input.
        value = None if workflow.input_schema is None else message_value(message["parts"])
        return await self.gateway.start(workflow.name, value, options)

    def _workflow_for(self, message: dict[str, Any]) -> WorkflowInfo:
        """Return the workflow that a message starts: the URL's, else its ``metadata.skill``, else the only one."""
        # Unlike `Engine.workflows`, the catalog gives the names without describing every workflow.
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

    async def _answer_task(self, message: dict[str, Any]) -> Update:
        """Answer an open approval or input request of the message's task, and return the run's new state."""
        update = await self._find(message["taskId"])
        if message.get("contextId") not in (None, "", context_of(update)):
            problem = f"task {update.run_id} belongs to another context"
            raise e.InvalidValueError("message", (("$.message.contextId", problem),))
        answerable = [
            request
            for request in await open_requests(self.gateway.engine, update)
            if request.kind in ("approval", "input")
        ]
        if update.status.is_final or not answerable:
            description = update.status.value if update.status.is_final else "not waiting for a message"
            raise A2AError("UNSUPPORTED_OPERATION", f"task {update.run_id} is {description}")
        await answer_request(self.gateway, update.run_id, answerable, message["parts"])
        return await self.gateway.engine.get(update.run_id)

    async def _send(self, params: dict[str, Any]) -> Any:
        """Handle ``SendMessage``. By default, wait a limited time for the run to end or to start awaiting something."""
        update = await self.handle_message(params)
        configuration = params.get("configuration")
        if not (isinstance(configuration, dict) and configuration.get("returnImmediately")):
            update = await wait_until(self.gateway.engine, update.run_id, is_final_or_awaiting, CALL_TIMEOUT_S)
        return {"task": await task_of(self.gateway, update)}

    async def _get(self, params: dict[str, Any]) -> Any:
        return await task_of(self.gateway, await self._find(params.get("id")))

    async def _cancel(self, params: dict[str, Any]) -> Any:
        update = await self._find(params.get("id"))
        if update.status.is_final:
            raise A2AError("TASK_NOT_CANCELABLE", f"task {update.run_id} is already {update.status.value}")
        try:
            # None is the reason.
            await self.gateway.cancel(update.run_id, None)
        except (e.InvalidTransitionError, e.CancelVetoedError) as error:
            raise A2AError("TASK_NOT_CANCELABLE", str(error)) from None
        update = await wait_until(
            self.gateway.engine, update.run_id, lambda current: current.status.is_final, _CANCEL_TIMEOUT_S
        )
        return await task_of(self.gateway, update)

    async def _list(self, params: dict[str, Any]) -> Any:
        """Handle ``ListTasks``. A page that is filtered by state may have fewer than ``pageSize`` tasks."""
        size = params.get("pageSize", _DEFAULT_PAGE_SIZE)
        task_state = params.get("status")
        context = params.get("contextId")
        if not isinstance(size, int) or not 1 <= size <= 100:
            raise A2AError(_INVALID_PARAMS, "pageSize must be from 1 to 100")
        for name in ("contextId", "pageToken", "status"):
            if not isinstance(params.get(name, ""), str):
                raise A2AError(_INVALID_PARAMS, f"{name} must be a text")
        labels = {CONTEXT_LABEL: context} if context else {}
        run_filter = Filter(status=_statuses_for(task_state), workflow=self._workflow, labels=labels)
        engine = self.gateway.engine
        page = await engine.list_runs(run_filter, size, params.get("pageToken") or None)
        updates = [await engine.get(run.id) for run in page.items]
        with_artifacts = bool(params.get("includeArtifacts"))
        tasks = [await task_of(self.gateway, update, with_artifacts=with_artifacts) for update in updates]
        # The store has filtered by run status, which is coarser than the task state; see `_statuses_for`.
        if task_state:
            tasks = [task for task in tasks if task["status"]["state"] == task_state]
        # A2A lists the most recently changed task first. The store orders by start, so this holds only within a page.
        tasks.sort(key=lambda task: str(task["status"]["timestamp"]), reverse=True)
        # If this is the only page, it gives the exact total. Otherwise count the runs that match the store's filter.
        is_only_page = page.next_cursor is None and not params.get("pageToken")
        total = len(tasks) if is_only_page else await self._count(run_filter)
        return {"tasks": tasks, "nextPageToken": page.next_cursor or "", "pageSize": size, "totalSize": total}

    async def _count(self, run_filter: Filter) -> int:
        """Count the runs that match a filter, reading at most `_MAX_PAGES_COUNTED` pages."""
        count = 0
        cursor = None
        for _ in range(_MAX_PAGES_COUNTED):
            page = await self.gateway.engine.list_runs(run_filter, limits.PAGE_SIZE, cursor)
            count += len(page.items)
            cursor = page.next_cursor
            if cursor is None:
                break
        return count


def _statuses_for(task_state: str | None) -> tuple[RunStatus, ...]:
    """Return the statuses that a run in a task state can have; an empty tuple, which matches all, without a state.

    Raises:
        A2AError: no task has that state.
    """
    statuses = tuple(status for status, name in TASK_STATE_BY_STATUS.items() if name == task_state)
    # An awaiting run is INPUT_REQUIRED if it has a request that an agent could answer, and WORKING otherwise. The store
    # cannot filter on that, so both states read all awaiting runs, and the caller filters the tasks.
    if task_state in ("TASK_STATE_INPUT_REQUIRED", "TASK_STATE_WORKING"):
        return (*statuses, RunStatus.AWAITING)
    if task_state and not statuses:
        raise A2AError(_INVALID_PARAMS, f"no task has the status {task_state[:40]!r}")
    return statuses


def _message_digest(person: str, message: dict[str, Any]) -> str:
    """Return a hash of a message and its sender, which is the same when the message is sent again."""
    return hashlib.sha256(canonical([person, message])).hexdigest()
