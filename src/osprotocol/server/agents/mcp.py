"""The MCP server: each workflow is a tool, and its run a task for clients that know tasks.

A client gets the most that it declares with a request: a task; else the questions of the run, to put to the person in
front of it; else a text that says where people answer.
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Collection, Mapping, Sequence
from contextlib import suppress
from typing import Any, NamedTuple

import mcp_types as types
from mcp.server.context import ServerRequestContext
from mcp.server.lowlevel.server import Server
from mcp.server.request_state import RequestStateBoundary, RequestStateSecurity
from mcp.shared.exceptions import MCPError
from mcp.shared.inbound import MCP_METHOD_HEADER, MCP_NAME_HEADER, decode_header_value
from mcp_types.version import MODERN_PROTOCOL_VERSIONS

from osprotocol import __version__, _compat
from osprotocol._client.attend import open_requests
from osprotocol._values.json import encode
from osprotocol._values.redaction import redact, redact_text
from osprotocol.engine import Update
from osprotocol.errors import (
    CancelVetoedError,
    InvalidAnswerError,
    InvalidTransitionError,
    OSProtocolError,
    RequestClosedError,
    StaleRequestError,
)
from osprotocol.protocol.request import Request
from osprotocol.protocol.run import RunStatus
from osprotocol.server.agents.elicitation import form_of, key_of, link_to, value_of
from osprotocol.server.agents.gateway import Gateway, find, wait_until
from osprotocol.server.agents.mcp_back_channel import back_channel_of
from osprotocol.server.agents.run_status import message_of, state_of, text_of
from osprotocol.server.agents.tools import MOMENT_S, PATIENCE_S, RUN_TOOLS, is_at_rest, tools_of, workflow_of_tool

TASKS = "io.modelcontextprotocol/tasks"
STATE_S = 86_400.0
"""How long a person may take to answer a question that a client was given."""
_POLL_MS = 1_000
_INSTRUCTIONS = (
    "Each workflow is a tool that starts a run. A run can wait for people. If a call returns before its run has ended, "
    "it says what the run waits for. Tell the user, then use get_run."
)

Context = ServerRequestContext[Any, Any]
GatewayOf = Callable[[Context], Gateway]
Asks = dict[str, dict[str, Any]]


class TaskParams(types.RequestParams):
    """Names a task: a run."""

    task_id: str


class TaskUpdateParams(TaskParams):
    """Answers to what a task asks."""

    input_responses: dict[str, Any]


class Declared(NamedTuple):
    """What a client can do, as it says with each request, or once on older connections."""

    tasks: bool
    form: bool
    url: bool
    is_modern: bool


def declared(ctx: Context) -> Declared:
    """What the client of a request can do."""
    capabilities = ctx.session.client_capabilities
    is_modern = ctx.protocol_version in MODERN_PROTOCOL_VERSIONS
    asks = capabilities.elicitation if capabilities is not None else None
    channel = back_channel_of(ctx.request)
    if channel is not None and not is_modern:
        form, url = "form" in channel.modes, "url" in channel.modes
    elif asks is None or not (is_modern or ctx.session.can_send_request):
        form = url = False
    else:
        url = asks.url is not None
        form = asks.form is not None or not url
    extensions = (capabilities.extensions if capabilities is not None else None) or {}
    return Declared(is_modern and TASKS in extensions, form, url, is_modern)


def mcp_server(gateway_of: GatewayOf, keys: Sequence[str] | None = None, patience_s: float = PATIENCE_S) -> Server[Any]:
    """An MCP server for runs.

    Args:
        gateway_of: the runs for whoever sends a request.
        keys: seal what clients bring back. Servers of the same runs share them; by default they end with the process.
        patience_s: how long a call waits for its run, for clients without tasks.
    """
    handlers = _Handlers(gateway_of, patience_s)
    server: Server[Any] = Server("osprotocol", version=__version__, instructions=_INSTRUCTIONS)
    server.add_request_handler("tools/list", types.PaginatedRequestParams, handlers.list_tools)
    server.add_request_handler("tools/call", types.CallToolRequestParams, handlers.call_tool)
    server.add_request_handler("tasks/get", TaskParams, _for_tasks(handlers.get_task))
    server.add_request_handler("tasks/update", TaskUpdateParams, _for_tasks(handlers.update_task))
    server.add_request_handler("tasks/cancel", TaskParams, _for_tasks(handlers.cancel_task))
    server.extensions[TASKS] = {}

    def person_of(ctx: Context) -> str:
        return gateway_of(ctx).person

    security = (
        RequestStateSecurity.ephemeral(ttl=STATE_S)
        if keys is None
        else RequestStateSecurity(keys=keys, ttl=STATE_S, bind_principal=person_of)
    )
    server.middleware.append(RequestStateBoundary(security, default_audience="osprotocol"))
    return server


def content(data: dict[str, Any], text: str | None = None, *, is_error: bool = False) -> dict[str, Any]:
    """The result of a tool as data and as text, by default its JSON, without what has the shape of a secret."""
    return {
        "resultType": "complete",
        "content": [{"type": "text", "text": redact_text(encode(data) if text is None else text)}],
        "structuredContent": redact(data, fully=False),
        "isError": is_error,
    }


async def _outcome(gateway: Gateway, update: Update) -> dict[str, Any]:
    """The result of a workflow's tool for a final run. Its text is the run's result or error alone."""
    state = await state_of(gateway, update)
    is_error = "error" in state
    return content(state, text_of(state["error" if is_error else "result"]), is_error=is_error)


def _for_tasks(handle: Callable[[Context, Any], Awaitable[dict[str, Any]]]) -> Callable[..., Any]:
    """A method of the extension: for clients that declare it, and only if the headers name the same task."""

    async def handle_task(ctx: Context, params: TaskParams) -> dict[str, Any]:
        if not declared(ctx).tasks:
            missing: dict[str, Any] = {"requiredCapabilities": {"extensions": {TASKS: {}}}}
            code = types.MISSING_REQUIRED_CLIENT_CAPABILITY
            raise MCPError(code=code, message=f"the client did not declare {TASKS}", data=missing)
        if ctx.request is not None and decode_header_value(ctx.request.headers.get(MCP_NAME_HEADER)) != params.task_id:
            raise MCPError(code=types.HEADER_MISMATCH, message="the header Mcp-Name is not the taskId of the body")
        try:
            return await handle(ctx, params)
        except OSProtocolError as error:
            raise MCPError(code=types.INVALID_PARAMS, message=redact_text(str(error))) from None

    return handle_task


def _called_tool(ctx: Context) -> str | None:
    """The tool that an HTTP request calls. The SDK lists the tools before each call, to find the schema of that one."""
    if ctx.request is None or ctx.request.headers.get(MCP_METHOD_HEADER) != "tools/call":
        return None
    return decode_header_value(ctx.request.headers.get(MCP_NAME_HEADER))


class _Handlers:
    """The methods of the server."""

    def __init__(self, gateway_of: GatewayOf, patience_s: float) -> None:
        self._gateway_of = gateway_of
        self._patience_s = patience_s

    async def list_tools(self, ctx: Context, params: Any) -> dict[str, Any]:
        tools = tools_of(self._gateway_of(ctx), only=_called_tool(ctx))
        return {"resultType": "complete", "tools": tools, "ttlMs": 0, "cacheScope": "private"}

    async def call_tool(self, ctx: Context, params: types.CallToolRequestParams) -> dict[str, Any]:
        gateway, given = self._gateway_of(ctx), params.arguments or {}
        try:
            tool = RUN_TOOLS.get(params.name)
            if tool is not None:
                return content(await tool.call(gateway, given))
            run_id = params.request_state  # sealed: ours, for this person and these arguments
            if run_id is None:
                workflow = workflow_of_tool(gateway, params.name)
                if workflow is None:
                    raise MCPError(code=types.INVALID_PARAMS, message=f"unknown tool: {params.name[:80]}")
                run_id = (await gateway.start(workflow, given)).run_id
            responses = {key: one.model_dump(by_alias=True) for key, one in (params.input_responses or {}).items()}
            return await self._follow(ctx, gateway, run_id, responses)
        except OSProtocolError as error:
            return content({"error": str(error)}, str(error), is_error=True)

    async def _follow(self, ctx: Context, gateway: Gateway, run_id: str, responses: dict[str, Any]) -> dict[str, Any]:
        """Wait for a run and put its questions to the client, each once; else say where the run stands."""
        can, heard = declared(ctx), set[str]()
        while True:
            heard |= responses.keys()
            opened = await take_answers(gateway, can, run_id, responses)

            def is_enough(update: Update, opened: set[str] = opened) -> bool:
                asked = {one.request_id for one in update.read().waiting_on}
                return is_at_rest(update) and (update.status.is_final or not opened & asked)

            update = await wait_until(gateway.engine, run_id, is_enough, MOMENT_S if can.tasks else self._patience_s)
            if update.status.is_final:
                return await _outcome(gateway, update)
            asks = {key: ask for key, ask in (await asks_of(gateway, can, update)).items() if key not in heard}
            if not asks:
                break
            if can.is_modern:
                return {"resultType": "input_required", "inputRequests": asks, "requestState": run_id}
            responses = {key: await _ask_back(ctx, gateway, run_id, key, ask["params"]) for key, ask in asks.items()}
        if can.tasks:
            return {"resultType": "task", **_task(update), "status": "working"}
        advice = "tell the user what the run waits for; it continues by itself, and get_run shows its result"
        return content({**await state_of(gateway, update), "next": advice})

    async def get_task(self, ctx: Context, params: TaskParams) -> dict[str, Any]:
        gateway = self._gateway_of(ctx)
        update = await find(gateway.engine, params.task_id)
        if update.status is RunStatus.CANCELLED:
            return {**_task(update), "status": "cancelled"}
        if update.status.is_final:
            return {**_task(update), "status": "completed", "result": await _outcome(gateway, update)}
        asks = await asks_of(gateway, declared(ctx), update)
        told: dict[str, Any] = {"status": "input_required", "inputRequests": asks} if asks else {"status": "working"}
        message = message_of(await state_of(gateway, update))
        return {**_task(update), **told, **({"statusMessage": redact_text(message)} if message else {})}

    async def update_task(self, ctx: Context, params: TaskUpdateParams) -> dict[str, Any]:
        gateway = self._gateway_of(ctx)
        await find(gateway.engine, params.task_id)
        await take_answers(gateway, declared(ctx), params.task_id, params.input_responses)
        return {}

    async def cancel_task(self, ctx: Context, params: TaskParams) -> dict[str, Any]:
        gateway = self._gateway_of(ctx)
        await find(gateway.engine, params.task_id)
        with suppress(InvalidTransitionError, CancelVetoedError):  # it has ended, is about to, or goes on
            await gateway.cancel(params.task_id, None)
        return {}


def _task(update: Update) -> dict[str, Any]:
    run = update.read().to_wire()
    shown = {"taskId": run["id"], "createdAt": run["createdAt"], "lastUpdatedAt": run["updatedAt"]}
    return {**shown, "ttlMs": None, "pollIntervalMs": _POLL_MS}


# --------------------------------------------------------------------------------------------------------- questions


async def asks_of(gateway: Gateway, can: Declared, update: Update) -> Asks:
    """What a client can put to its person now, of all that a run asks."""
    found = {key_of(one): await _ask_of(gateway, can, one) for one in await open_requests(gateway.engine, update)}
    return {key: {"method": "elicitation/create", "params": ask} for key, ask in found.items() if ask is not None}


async def _ask_of(gateway: Gateway, can: Declared, request: Request) -> dict[str, Any] | None:
    """A form, if its answer counts; else a link to the console. None if this person or client cannot help."""
    if request.kind not in ("approval", "input") or not await gateway.can_answer(request):
        return None
    page = gateway.page_url(request)
    form = form_of(request, page) if can.form and gateway.accepts_answer(request) else None
    return form or (link_to(request, page) if can.url and page is not None else None)


async def take_answers(gateway: Gateway, can: Declared, run_id: str, responses: Mapping[str, Any]) -> set[str]:
    """Give to a run what a person entered. Gives the requests that the person opened in the console instead.

    An answer to what is not asked any more, or was changed meanwhile, is passed over.

    Raises:
        OSProtocolError: an answer does not count, and why.
    """
    opened = set[str]()
    if not responses:
        return opened
    for request in await open_requests(gateway.engine, await gateway.engine.get(run_id)):
        response, ask = responses.get(key_of(request)), await _ask_of(gateway, can, request)
        if not isinstance(response, dict) or ask is None:
            continue
        sent = response.get("content")
        entered = sent if isinstance(sent, dict) else {}
        is_accepted = response.get("action") == "accept"
        if ask["mode"] == "url":
            opened |= {request.id} if is_accepted else set()
            continue
        with suppress(RequestClosedError, StaleRequestError):  # somebody was quicker
            if request.kind == "approval" and response.get("action") != "cancel":
                reason = str(entered.get("reason") or "") or None
                await gateway.vote(request, _is_approved(request, is_accepted, entered), reason, request.seen)
            elif request.kind == "input" and is_accepted:
                await gateway.respond(request, value_of(request, entered))
    return opened


async def take_late_answer(gateway: Gateway, modes: Collection[str], run_id: str, key: str, response: Any) -> None:
    """Give to a run what a client of 2025 answers to a call that does not wait in this process."""
    can = Declared(tasks=False, form="form" in modes, url="url" in modes, is_modern=False)
    await take_answers(gateway, can, run_id, {key: response})


def _is_approved(request: Request, is_accepted: bool, entered: Mapping[str, Any]) -> bool:
    """Whether a person said yes. Who declines the form says no; sending it without a decision is neither.

    Raises:
        InvalidAnswerError: there is none.
    """
    decision = entered.get("decision") if is_accepted else "reject"
    if decision not in ("approve", "reject"):
        raise InvalidAnswerError(request.run_id, request.id, (("$.decision", "must be approve or reject"),))
    return bool(decision == "approve")


async def _ask_back(ctx: Context, gateway: Gateway, run_id: str, key: str, ask: Mapping[str, Any]) -> Any:
    """Ask over a connection of the time before clients brought answers back themselves."""
    channel = back_channel_of(ctx.request)
    if channel is not None:

        async def is_asked() -> bool:
            return key in await asks_of(gateway, declared(ctx), await gateway.engine.get(run_id))

        return await channel.ask(run_id, key, ask, is_asked)
    session, related = ctx.session, ctx.request_id
    try:
        if ask["mode"] == "url":
            result = await session.elicit_url(ask["message"], ask["url"], key, related)
        else:
            result = await session.elicit_form(ask["message"], ask["requestedSchema"], related)
    except MCPError:
        return {"action": "cancel"}
    return result.model_dump(by_alias=True)


_compat.forward_moved_names(__name__)
