"""Serves the Python clients of the releases 376b92e and 62416b8, which send no version and read replies strictly.

Both reject unknown values of a closed set, and unknown fields below the top level of a reply. `OldClients` recognizes
them and rewrites their replies. For every other caller it costs one check of the User-Agent.

The two send identical requests, except to start, retry or gate a run. What such a request reveals is kept in a cookie
for that client, and in the database for later clients with the same token. A client of unknown release gets all that
62416b8 reads, but no field that has its default: 376b92e can read that unless a newer field is in use.
"""

from __future__ import annotations

import logging
import re
from collections.abc import Mapping
from contextlib import suppress
from dataclasses import replace
from functools import cache
from typing import Any, Final, get_args

from pydantic_core import from_json, to_json
from starlette.datastructures import MutableHeaders
from starlette.requests import Request as HttpRequest
from starlette.types import ASGIApp, Message, Receive, Scope, Send

from osprotocol._definition.parameters import Parameters, bare_fields, only_name, other_bare_fields
from osprotocol._values.large import MAX_INLINE_BYTES
from osprotocol._values.schemas.reader import expand_branches
from osprotocol.errors import (
    CorruptDatabaseError,
    InvalidTransitionError,
    InvalidValueError,
    NotPermittedError,
    OSProtocolError,
    RequestClosedError,
)
from osprotocol.protocol._wire import Wire
from osprotocol.protocol.events import Event, Page, StepRecord
from osprotocol.protocol.http import RunDetail, StartBody
from osprotocol.protocol.request import Request
from osprotocol.protocol.snapshot import RunSnapshot
from osprotocol.server.http.problems import MEDIA_TYPE, error_response
from osprotocol.server.http.responses import API, JSON
from osprotocol.server.state import ScopedState
from osprotocol.workflow import known_workflows

FIRST: Final = "376b92e"
SECOND: Final = "62416b8"
_UNKNOWN: Final = "unknown"
_COOKIE: Final = "osp_client"
_FIRST_BODY: Final = "osprotocol.first-body"
"""The scope key of the raw body of a request from 376b92e."""
_HTTPX: Final = "python-httpx2/"
_RELEASE_BY_AGENT: Final = {f"osprotocol/{release}": release for release in (FIRST, SECOND)}
"""With these, an operator states the release that uses a token."""
_AGENTS: Final = tuple(agent.encode() for agent in (_HTTPX, *_RELEASE_BY_AGENT))

_NESTED_FIELDS: Final = {
    "Away": ("until deputy", ""),
    "Delegation": ("by to reason", ""),
    "ErrorInfo": ("type message code details", "traceback"),
    "ExecutionProgress": ("current total message", ""),
    "Failure": ("id workflow type message runs firstAt lastAt runIds columns", ""),
    "HistogramColumn": ("start end completed failed cancelled", ""),
    "LargeValue": ("digest size", ""),
    "Origin": ("kind runId afterStep", ""),
    "Response": ("by approved reason at", "changed onBehalfOf group"),
    "Spending": ("usd tokens budgetUsd budgetTokens", ""),
    "Waiting": ("kind since who until requestId settled prompt runId", "key"),
    "WorkflowStatistics": ("workflow runs medianWaitMs", "continued medianMs"),
}
"""The fields of nested models that both clients accept, and those that only 62416b8 accepts. It never changes."""
_FIRST_WAITS: Final = ("approval", "input", "paused", "attention")
_FIRST_FACT_COUNTS: Final = {"idempotency-conflict": 3, "not-an-approver": 4, "request-not-found": 3, "wrong-task": 1}
"""Errors whose constructors took fewer arguments in 376b92e."""

_log = logging.getLogger("osprotocol.server")


class OldClients:
    """ASGI middleware that adapts the replies to old clients. It runs after `SecurityMiddleware` has read the body."""

    def __init__(self, app: ASGIApp) -> None:
        self._app = app

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        """Pass a request on, through an `_Exchange` if it may come from an old client."""
        agent = next((value for name, value in scope.get("headers", ()) if name == b"user-agent"), b"")
        if agent.startswith(_AGENTS) and _has_client_headers(request := HttpRequest(scope)):
            exchange = _Exchange(request, receive, send)
            receive, send = exchange.receive, exchange.send
        await self._app(scope, receive, send)


# ------------------------------------------------------------------ recognizing


def _has_client_headers(request: HttpRequest) -> bool:
    headers = request.headers
    if not request.scope["path"].startswith(API) or not headers.get("authorization", "").startswith("Bearer "):
        return False
    if headers["user-agent"] in _RELEASE_BY_AGENT:
        return True
    if request.method == "POST" and not re.fullmatch("[0-9a-f]{32}", headers.get("idempotency-key", "")):
        return False
    return headers.get("accept") in (JSON, "text/event-stream")


def _is_typical(request: HttpRequest) -> bool:
    """Return whether a request is a client's first call, or one from a client connected since before the upgrade."""
    path, query = request.url.path.removeprefix(API), request.url.query
    if path == "/events":
        return query == "newest=true&limit=1" or (not query and "last-event-id" in request.headers)
    return path == "/me" or (path.endswith("/logs") and query == "newest=true&limit=200")


def _release_of_post(path: str, body: bytes) -> str | None:
    """Return the release that wrote a body. Both send every option that they have, unless it is None."""
    if path == f"{API}/runs":
        _, found, options = body.rpartition(b',"options":{')
        if found and b'"labels":{' in options:
            return SECOND if re.search(rb'"headStartMs":[0-9]', options) else FIRST
    elif path.endswith("/retry"):
        return {b"{}": FIRST, b'{"again":false}': SECOND, b'{"again":true}': SECOND}.get(body)
    elif path.endswith("/requests") and (gate := re.search(rb'"rejectThreshold":[0-9]+(\}|,"channels")', body)):
        return FIRST if gate[1] == b"}" else SECOND
    return None


class _Exchange:
    """One request that may come from an old client, and its reply."""

    def __init__(self, request: HttpRequest, receive: Receive, send: Send) -> None:
        self._request, self._receive, self._send = request, receive, send
        cookie = request.cookies.get(_COOKIE)
        self._cookie = cookie if cookie in (FIRST, SECOND, _UNKNOWN) else None
        self._revealed = _RELEASE_BY_AGENT.get(request.headers["user-agent"])
        self._own: str | None = None
        """The release that this client's own requests have revealed."""
        self._release: str | None = None
        """The release that the reply is adapted to; None leaves it unchanged."""
        self._model: type[Wire] | None = None
        self._held: Message | None = None

    async def receive(self) -> Message:
        message, scope = await self._receive(), self._request.scope
        if message.get("body") and scope["method"] == "POST":
            self._revealed = self._revealed or _release_of_post(scope["path"], message["body"])
            # Without the cookie, it may be a user's own code that happens to send the same options.
            if self._revealed == FIRST and self._cookie is not None:
                scope[_FIRST_BODY] = message["body"]
        return message

    async def send(self, message: Message) -> None:
        if message["type"] == "http.response.start":
            await self._begin(message)
        elif self._held is not None:
            await self._finish(self._held, message["body"])
        elif self._model is not None and message["body"].startswith(b"{") and message["body"].endswith(b"}"):
            item = from_json(message["body"])  # of a page from `reply_whole_items`
            self._adapt(self._model, {"items": [item]})
            await self._send({**message, "body": to_json(item)})
        else:
            await self._send(message)

    async def _begin(self, start: Message) -> None:
        headers = MutableHeaders(scope=start)
        if getattr(self._request.state, "principal", None) is not None:
            await self._identify()
            if self._own != self._cookie:
                headers.append("Set-Cookie", f"{_COOKIE}={self._own}; Path=/; HttpOnly; SameSite=Strict")
        kind = headers.get("content-type") if self._release is not None else None
        if kind == JSON:
            self._model = self._request.scope["route"].responses.get(start["status"], {}).get("model")
        if (self._model is not None or kind == MEDIA_TYPE) and "content-length" in headers:
            self._held = start
        else:
            await self._send(start)

    async def _identify(self) -> None:
        self._own = self._release = self._revealed or self._cookie or (_UNKNOWN if _is_typical(self._request) else None)
        if self._revealed is None and self._own in (FIRST, SECOND):
            return
        state = ScopedState(self._request)
        name = f"client of {state.principal.via}"
        try:
            remembered = await state.services.settings.get(name)
            if self._revealed is None:
                self._release = FIRST if remembered == FIRST else self._own
            elif self._revealed != (remembered or SECOND):
                await state.services.settings.set(name, self._revealed)
        except OSProtocolError as error:  # the request itself has been carried out, so it gets its reply
            _log.warning("cannot look up or store which release uses %s: %s", state.principal.via, error)

    async def _finish(self, start: Message, body: bytes) -> None:
        try:
            body = await self._rewritten(from_json(body))
        except OSProtocolError as error:
            await error_response(error)(self._request.scope, self._receive, self._send)
            return
        MutableHeaders(scope=start)["content-length"] = str(len(body))
        await self._send(start)
        await self._send({"type": "http.response.body", "body": body})

    async def _rewritten(self, data: dict[str, Any]) -> bytes:
        if self._model is None:
            if self._release == FIRST and data["code"] == RequestClosedError.code:
                await self._check_not_final()
            adapt_problem(data, self._release)
        else:
            self._adapt(self._model, data)
        if self._model is RunDetail and self._own != SECOND:
            return await self._with_whole_result(data)
        return to_json(data)

    async def _check_not_final(self) -> None:
        """Raise the error that 376b92e expects for a late answer that names only the run.

        Raises:
            InvalidTransitionError: the run has ended.
        """
        run_id = self._request.path_params.get("run_id")
        if run_id is not None and (run := await ScopedState(self._request).engine.get(run_id)).status.is_final:
            kind = "input" if self._request.url.path.endswith("/respond") else "approval"
            raise InvalidTransitionError(run.run_id, f"answer its {kind}", run.status.value)

    async def _with_whole_result(self, detail: dict[str, Any]) -> bytes:
        """Return the JSON of a run for a client that may know neither `large` nor `damaged`, and takes `result` as is.

        Raises:
            NotPermittedError: a viewer with 376b92e may not read a result of that size.
            CorruptDatabaseError: the result is damaged.
        """
        if detail.get("damaged") and detail["status"] == "completed" and self._release == FIRST:
            raise CorruptDatabaseError(f"run {detail['id']}", detail["damaged"])
        large = detail.get("large")
        if large is None or large["size"] <= MAX_INLINE_BYTES:
            return to_json(detail)
        try:
            parts = [part async for part in ScopedState(self._request).engine.read_value(detail["id"], large["digest"])]
        except (NotPermittedError, CorruptDatabaseError):
            if self._release == FIRST:
                raise
            return to_json(detail)  # 62416b8 can read the run, and gets the error when it downloads the result
        del detail["result"]
        return b"".join([to_json(detail)[:-1], b',"result":', *parts, b"}"])

    def _adapt(self, model: type[Wire], data: dict[str, Any]) -> None:
        adapt(model, data, self._release)
        if self._own == FIRST and model is Page[Event]:
            for event in data["items"]:
                _unname_input(event)


# ---------------------------------------------------------------------- replies


def adapt(model: type[Wire], data: dict[str, Any], release: str | None) -> None:
    """Change the wire form of a model in place, so that a release can read it. User data is not touched."""
    if release == FIRST:
        _use_first_values(model, data)
    if model.__name__ in _NESTED_FIELDS:
        common, added = (names.split() for names in _NESTED_FIELDS[model.__name__])
        for name in data.keys() - common:
            if release == FIRST or name not in added or data[name] == _defaults(model)[name]:
                del data[name]
    for name, inner in _nested_models(model).items():
        value = data.get(name)
        for item in value if isinstance(value, list) else [value]:
            if isinstance(item, dict):
                adapt(inner, item, release)


def _use_first_values(model: type[Wire], data: dict[str, Any]) -> None:
    if issubclass(model, RunSnapshot):
        data["waitingOn"] = [wait for wait in data["waitingOn"] if wait["kind"] in _FIRST_WAITS]
    elif model is StepRecord and data["status"] == "interrupted":
        data["status"] = "running"
    elif model is Request and data["kind"] == "message":
        data["kind"] = "input"


@cache
def _defaults(model: type[Wire]) -> dict[str, Any]:
    return {field.alias or name: field.default for name, field in model.model_fields.items()}


@cache
def _nested_models(model: type[Wire]) -> dict[str, type[Wire]]:
    return {
        field.alias or name: kind
        for name, field in model.model_fields.items()
        for kind in (field.annotation, *get_args(field.annotation))
        if isinstance(kind, type) and Wire in kind.__mro__
    }


def adapt_problem(problem: dict[str, Any], release: str | None) -> None:
    """Drop the facts that would keep 376b92e from rebuilding an error, unless 62416b8 may need them."""
    count = _FIRST_FACT_COUNTS.get(problem["code"])
    if count is not None and (release == FIRST or not any(problem["facts"][count:])):
        del problem["facts"][count:]


def _unname_input(event: dict[str, Any]) -> None:
    """Unwrap the input of ``run.started``, which is the bare value in 376b92e."""
    workflow = known_workflows().get(event["name"]) if event["type"] == "run.started" else None
    if workflow is not None and isinstance(given := event["data"].get("input"), dict):
        names = (workflow.parameters.schema or {}).get("properties", {}).keys()
        if len(names) <= 1 and given.keys() == names:
            event["data"]["input"] = next(iter(given.values()), None)


# ----------------------------------------------------------------------- starts


def translate_start(request: HttpRequest, parameters: Parameters, body: StartBody) -> StartBody:
    """Translate a start from a client of 376b92e to the current form. Any other start is returned unchanged."""
    if _FIRST_BODY not in request.scope:
        return body
    options, sent = body.options, from_json(request.scope[_FIRST_BODY])
    if options is not None and options.retry is not None and "maxDelayMs" not in sent["options"]["retry"]:
        options = replace(options, retry=replace(options.retry, max_delay_ms=None))
    return body.model_copy(update={"input": _named_input(parameters, body.input), "options": options})


def _named_input(parameters: Parameters, value: Any) -> Any:
    schema = parameters.schema
    only = only_name(schema)
    if schema is None or only is None or value is None:
        return value
    declared, other = bare_fields(schema), other_bare_fields(schema)
    if isinstance(value, dict):
        if value and other is None and not value.keys() & declared.keys():
            return value
        value = {name: _as_typed(item, declared.get(name, other), schema) for name, item in value.items()}
    else:
        value = _as_typed(value, schema["properties"][only], schema)
    with suppress(InvalidValueError):  # the route reports it, unless the value is valid as arguments by name
        parameters.read_named({only: value})
        return {only: value}
    return value


def _as_typed(value: Any, kind: Mapping[str, Any] | None, schema: Mapping[str, Any]) -> Any:
    """Turn a value back into the typed text where only a string fits: the old ``osp run`` misreads today's schema.

    A float stays as it is and is rejected, because its spelling is lost.
    """
    types = {
        str(one.get("type")) for one in expand_branches([kind], schema) if not one.keys() & {"$ref", "anyOf", "format"}
    }
    return to_json(value).decode() if isinstance(value, int) and types - {"null"} == {"string"} else value
