"""Old releases only: adapts requests and responses for the Python clients of the two 0.1 releases.

These releases are named by commit: `FIRST` is 376b92e (early 0.1) and `SECOND` is 62416b8 (late 0.1). Their clients
send no version, and reject unknown values of a closed set and unknown fields below the top level of a response.
`OldClientMiddleware` recognizes them and has an `_Exchange` rewrite their responses; every other caller costs one check
of the User-Agent. The route that starts runs calls `translate_start`.

The two clients send identical requests, except to start, retry or gate a run (to *gate* is to add a question for people
to a run from outside). The release that such a request *reveals* is kept in a cookie for that client, and in the
database for later clients with the same token. What a response keeps of its nested fields depends on the release:

- `FIRST`: only the fields that both releases accept.
- `SECOND` or `_UNKNOWN`: also the fields that 62416b8 added, unless they have their default value. So 376b92e can read
  the response too, unless such a field is in use.
- None, for a caller that does not seem old: everything.

See docs/upgrading-from-0.1.md.
"""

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

from osprotocol._definition.parameters import Parameters, bare_fields, bare_parameter_name, other_bare_fields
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
from osprotocol.server.http.problems import MEDIA_TYPE as PROBLEM_JSON
from osprotocol.server.http.problems import error_response
from osprotocol.server.http.responses import API, JSON
from osprotocol.server.state import ScopedState
from osprotocol.workflow import known_workflows

FIRST: Final = "376b92e"
SECOND: Final = "62416b8"
_UNKNOWN: Final = "unknown"
"""Stands for a client that appears to be old, but has not revealed which of the two releases it is."""
_COOKIE: Final = "osp_client"
_FIRST_BODY: Final = "osprotocol.first-body"
"""The scope key under which `_Exchange` leaves the raw body of a request from 376b92e for `translate_start`."""
_HTTPX_AGENT: Final = "python-httpx2/"
"""The start of httpx2's default User-Agent, which both old clients send."""
_RELEASE_BY_AGENT: Final = {f"osprotocol/{release}": release for release in (FIRST, SECOND)}
"""The User-Agent values with which an operator can state which release uses a token."""
_AGENTS: Final = tuple(agent.encode() for agent in (_HTTPX_AGENT, *_RELEASE_BY_AGENT))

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
"""By model name, the fields that both clients accept and those that only 62416b8 accepts, separated by spaces.

This describes released code, so it never changes.
"""
_FIRST_WAIT_KINDS: Final = ("approval", "input", "paused", "attention")
"""The kinds of `Waiting` that 376b92e knows."""
_FIRST_FACT_COUNTS: Final = {"idempotency-conflict": 3, "not-an-approver": 4, "request-not-found": 3, "wrong-task": 1}
"""By error code, the number of constructor arguments (``facts``) in 376b92e, for errors that have gained more."""

_log = logging.getLogger("osprotocol.server")


class OldClientMiddleware:
    """ASGI middleware that adapts responses for old clients.

    It runs inside `SecurityMiddleware`, so a request's whole body arrives as one message.
    """

    def __init__(self, app: ASGIApp) -> None:
        self._app = app

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        """Forward a request, through an `_Exchange` if it may come from an old client."""
        agent = next((value for name, value in scope.get("headers", ()) if name == b"user-agent"), b"")
        if agent.startswith(_AGENTS) and _has_client_headers(request := HttpRequest(scope)):
            exchange = _Exchange(request, receive, send)
            receive, send = exchange.receive, exchange.send
        await self._app(scope, receive, send)


# ------------------------------------------------------------------ recognizing


def _has_client_headers(request: HttpRequest) -> bool:
    """Return whether an API request has the headers that old clients send, or states its release in the User-Agent.

    Old clients send a bearer token, an explicit Accept header, and with each POST an Idempotency-Key of 32 hex digits.
    """
    headers = request.headers
    if not request.scope["path"].startswith(API) or not headers.get("authorization", "").startswith("Bearer "):
        return False
    if headers["user-agent"] in _RELEASE_BY_AGENT:
        return True
    if request.method == "POST" and not re.fullmatch("[0-9a-f]{32}", headers.get("idempotency-key", "")):
        return False
    return headers.get("accept") in (JSON, "text/event-stream")


def _is_typical_old_call(request: HttpRequest) -> bool:
    """Return whether a request looks like an old client's first call, such as ``GET /me``.

    The calls of a client that has been connected since before the server's upgrade count too. A user's own httpx2 code
    that makes such a call is mistaken for an old client, and its responses then lack some nested fields.
    """
    path, query = request.url.path.removeprefix(API), request.url.query
    if path == "/events":
        resumes_stream = not query and "last-event-id" in request.headers
        return query == "newest=true&limit=1" or resumes_stream
    return path == "/me" or (path.endswith("/logs") and query == "newest=true&limit=200")


def _release_of_post(path: str, body: bytes) -> str | None:
    """Return the release that wrote the body of a start, retry or gate; None if the body does not reveal it.

    Both releases send every option that they have, unless it is None. So an option that 62416b8 added tells them apart:
    ``headStartMs`` in a start, ``again`` in a retry, and ``channels`` in a gate.
    """
    if path == f"{API}/runs":
        _, separator, options = body.rpartition(b',"options":{')
        if separator and b'"labels":{' in options:
            return SECOND if re.search(rb'"headStartMs":[0-9]', options) else FIRST
    elif path.endswith("/retry"):
        return {b"{}": FIRST, b'{"again":false}': SECOND, b'{"again":true}': SECOND}.get(body)
    elif path.endswith("/requests"):
        # "rejectThreshold" is the last option of 376b92e, and "channels" follows it in 62416b8.
        gate = re.search(rb'"rejectThreshold":[0-9]+(?P<next>\}|,"channels")', body)
        if gate is not None:
            return FIRST if gate["next"] == b"}" else SECOND
    return None


class _Exchange:
    """Wraps the ASGI `receive` and `send` of one request that may come from an old client.

    `receive` inspects the body for the release. When the response starts, `_begin` settles the release. A response that
    needs adapting is held back until its body is there, and `_finish` sends the rewritten form.

    The *client's release* is the first of these that exists:

    1. The release that this request reveals, by its User-Agent or its body.
    2. The release in its cookie.
    3. `_UNKNOWN`, if the request is typical of an old client.

    The response is adapted to that release, with one exception. If neither 1 nor 2 names a release, and the token was
    last used by 376b92e, the response is adapted to 376b92e. That is only a guess, so the cookie does not get it.
    """

    def __init__(self, request: HttpRequest, receive: Receive, send: Send) -> None:
        self._request, self._receive, self._send = request, receive, send
        cookie = request.cookies.get(_COOKIE)
        self._cookie_release = cookie if cookie in (FIRST, SECOND, _UNKNOWN) else None
        """The release in the client's cookie; None if it has no valid cookie."""
        self._revealed_release = _RELEASE_BY_AGENT.get(request.headers["user-agent"])
        """The release that this request has revealed by its User-Agent or its body, if any."""
        self._client_release: str | None = None
        """The client's release, which goes into its cookie; None if it does not seem old. `_identify` sets it."""
        self._is_guessed_first = False
        """Whether 376b92e is assumed only because it last used this token. `_identify` sets it."""
        self._model: type[Wire] | None = None
        """The model of a JSON response that needs adapting; None for an error, or if nothing is adapted."""
        self._held_start: Message | None = None
        """The response's start message, held back until the length of the rewritten body is known."""

    @property
    def _target_release(self) -> str | None:
        """The release that the response is adapted to; None leaves it unchanged."""
        return FIRST if self._is_guessed_first else self._client_release

    async def receive(self) -> Message:
        """Return the next message of the request, and note the release that its body reveals."""
        message, scope = await self._receive(), self._request.scope
        if message.get("body") and scope["method"] == "POST":
            self._revealed_release = self._revealed_release or _release_of_post(scope["path"], message["body"])
            # Without the cookie, it may be a user's own code that happens to send the same options.
            if self._revealed_release == FIRST and self._cookie_release is not None:
                scope[_FIRST_BODY] = message["body"]
        return message

    async def send(self, message: Message) -> None:
        """Send a message of the response, adapted if necessary."""
        if message["type"] == "http.response.start":
            await self._begin(message)
        # The whole body of a response that `_begin` has held back.
        elif self._held_start is not None:
            await self._finish(self._held_start, message["body"])
        elif self._model is not None and message["body"].startswith(b"{") and message["body"].endswith(b"}"):
            # `reply_whole_items` streams a page with each item as a chunk of its own. Adapt it as a page of one.
            item = from_json(message["body"])
            self._adapt(self._model, {"items": [item]})
            await self._send({**message, "body": to_json(item)})
        else:
            await self._send(message)

    async def _begin(self, start: Message) -> None:
        """Handle the start of the response: identify the client, set its cookie, and send or hold back the message."""
        headers = MutableHeaders(scope=start)
        is_authenticated = getattr(self._request.state, "principal", None) is not None
        if is_authenticated:
            await self._identify()
            if self._client_release != self._cookie_release:
                headers.append("Set-Cookie", f"{_COOKIE}={self._client_release}; Path=/; HttpOnly; SameSite=Strict")
        content_type = headers.get("content-type") if self._target_release is not None else None
        if content_type == JSON:
            # FastAPI stores the matched route in the scope. `responses_of` has declared its model for each status.
            self._model = self._request.scope["route"].responses.get(start["status"], {}).get("model")
        needs_adapting = self._model is not None or content_type == PROBLEM_JSON
        # A response without a length is a streamed page, which `send` adapts item by item.
        if needs_adapting and "content-length" in headers:
            self._held_start = start
        else:
            await self._send(start)

    async def _identify(self) -> None:
        """Set `_client_release` and `_is_guessed_first`. A revealed release is also written to the database.

        The stored setting names the release that last used the token. It is the basis of the guess for a request that
        reveals nothing.
        """
        self._client_release = self._revealed_release or self._cookie_release
        if self._client_release is None and _is_typical_old_call(self._request):
            self._client_release = _UNKNOWN
        if self._revealed_release is None and self._cookie_release in (FIRST, SECOND):
            return  # The cookie names the release, so the database is not needed.
        state = ScopedState(self._request)
        setting_name = f"client of {state.principal.via}"  # `via` is "token ID"
        try:
            remembered = await state.services.settings.get(setting_name)
            if self._revealed_release is None:
                self._is_guessed_first = remembered == FIRST
            # Only a stored `FIRST` has any effect, so `SECOND` is stored only to replace it.
            elif self._revealed_release != (remembered or SECOND):
                await state.services.settings.set(setting_name, self._revealed_release)
        except OSProtocolError as error:  # the request itself has been carried out, so it gets its reply
            _log.warning("cannot look up or store which release uses %s: %s", state.principal.via, error)

    async def _finish(self, start: Message, body: bytes) -> None:
        """Send the held response with its rewritten body, or an error response if rewriting raises an error."""
        try:
            body = await self._rewritten(from_json(body))
        except OSProtocolError as error:
            await error_response(error)(self._request.scope, self._receive, self._send)
            return
        MutableHeaders(scope=start)["content-length"] = str(len(body))
        await self._send(start)
        await self._send({"type": "http.response.body", "body": body})

    async def _rewritten(self, data: dict[str, Any]) -> bytes:
        """Return the adapted JSON of a parsed response, which is a problem document if `_model` is None."""
        if self._model is None:
            if self._target_release == FIRST and data["code"] == RequestClosedError.code:
                await self._check_not_final()
            adapt_problem(data, self._target_release)
        else:
            self._adapt(self._model, data)
        # Only a client that is known to be 62416b8 downloads a large result itself.
        if self._model is RunDetail and self._client_release != SECOND:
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
        """Return the JSON of a `RunDetail` with the whole result in place of a preview.

        The client may know neither `large` nor `damaged`, and would mistake the preview for the result.

        Raises:
            NotPermittedError: a viewer with 376b92e may not read a result of that size.
            CorruptDatabaseError: the result is damaged, and the client is 376b92e.
        """
        if detail.get("damaged") and detail["status"] == "completed" and self._target_release == FIRST:
            raise CorruptDatabaseError(f"run {detail['id']}", detail["damaged"])
        large = detail.get("large")
        # Up to this size, the response already has the whole result.
        if large is None or large["size"] <= MAX_INLINE_BYTES:
            return to_json(detail)
        try:
            chunks = [
                chunk async for chunk in ScopedState(self._request).engine.read_value(detail["id"], large["digest"])
            ]
        except NotPermittedError, CorruptDatabaseError:
            if self._target_release == FIRST:
                raise
            return to_json(detail)  # 62416b8 can read the run, and gets the error when it downloads the result
        del detail["result"]
        # Splice in the stored JSON before the closing brace, without parsing it.
        return b"".join([to_json(detail)[:-1], b',"result":', *chunks, b"}"])

    def _adapt(self, model: type[Wire], data: dict[str, Any]) -> None:
        """Adapt the parsed JSON of a response in place."""
        adapt(model, data, self._target_release)
        # This changes user data, so a guessed release is not enough.
        if self._client_release == FIRST and model is Page[Event]:
            for event in data["items"]:
                _unwrap_input(event)


# ---------------------------------------------------------------------- replies


def adapt(model: type[Wire], data: dict[str, Any], release: str | None) -> None:
    """Change a model's parsed JSON in place, recursively, so that a release can read it. User data is not touched.

    376b92e gets only the nested fields that both releases accept. Any other `release` also gets those that 62416b8
    added, unless they have their default value.
    """
    if release == FIRST:
        _use_first_values(model, data)
    if model.__name__ in _NESTED_FIELDS:
        common_fields, added_fields = (names.split() for names in _NESTED_FIELDS[model.__name__])
        for name in data.keys() - common_fields:
            # Fields that are newer than both releases are in neither list, and are always dropped.
            is_accepted = release != FIRST and name in added_fields
            if not is_accepted or data[name] == _defaults(model)[name]:
                del data[name]
    for name, nested_model in _nested_models(model).items():
        value = data.get(name)
        nested_values = value if isinstance(value, list) else [value]
        for nested in nested_values:
            if isinstance(nested, dict):
                adapt(nested_model, nested, release)


def _use_first_values(model: type[Wire], data: dict[str, Any]) -> None:
    """Replace or drop the kinds and statuses that 376b92e does not know."""
    if issubclass(model, RunSnapshot):
        data["waitingOn"] = [wait for wait in data["waitingOn"] if wait["kind"] in _FIRST_WAIT_KINDS]
    elif model is StepRecord and data["status"] == "interrupted":
        data["status"] = "running"
    elif model is Request and data["kind"] == "message":
        data["kind"] = "input"


@cache
def _defaults(model: type[Wire]) -> dict[str, Any]:
    """Return the default of each of a model's fields, by its name in JSON."""
    return {field.alias or name: field.default for name, field in model.model_fields.items()}


@cache
def _nested_models(model: type[Wire]) -> dict[str, type[Wire]]:
    """Return the model of each field that holds a model, a list of models or an optional model, by its name in JSON."""
    return {
        field.alias or name: annotation
        for name, field in model.model_fields.items()
        for annotation in (field.annotation, *get_args(field.annotation))
        if isinstance(annotation, type) and Wire in annotation.__mro__
    }


def adapt_problem(problem: dict[str, Any], release: str | None) -> None:
    """Drop the error arguments that 376b92e does not take from a problem document, so it can rebuild the error.

    If the client may be 62416b8, they are dropped only if they are all empty.
    """
    count = _FIRST_FACT_COUNTS.get(problem["code"])
    if count is not None and (release == FIRST or not any(problem["facts"][count:])):
        del problem["facts"][count:]


def _unwrap_input(event: dict[str, Any]) -> None:
    """Replace ``{"name": value}`` with the bare value in the input of a ``run.started`` event, as 376b92e expects.

    This applies only to a loaded workflow with at most one parameter.
    """
    workflow = known_workflows().get(event["name"]) if event["type"] == "run.started" else None
    if workflow is not None and isinstance(named_input := event["data"].get("input"), dict):
        names = (workflow.parameters.schema or {}).get("properties", {}).keys()
        if len(names) <= 1 and named_input.keys() == names:
            event["data"]["input"] = next(iter(named_input.values()), None)


# ----------------------------------------------------------------------- starts


def translate_start(request: HttpRequest, parameters: Parameters, body: StartBody) -> StartBody:
    """Translate a start from a client of 376b92e to the current form. Any other start is returned unchanged."""
    if _FIRST_BODY not in request.scope:
        return body
    options, raw_fields = body.options, from_json(request.scope[_FIRST_BODY])
    # The client omits options that are None, so a missing "maxDelayMs" means None, not today's default.
    if options is not None and options.retry is not None and "maxDelayMs" not in raw_fields["options"]["retry"]:
        options = replace(options, retry=replace(options.retry, max_delay_ms=None))
    return body.model_copy(update={"input": _named_input(parameters, body.input), "options": options})


def _named_input(parameters: Parameters, value: Any) -> Any:
    """Convert the bare input that 376b92e sends to arguments by name: ``5`` becomes ``{"count": 5}``.

    The value is not wrapped if the workflow has no single main parameter, or if the value does not fit that parameter.
    """
    schema = parameters.schema
    parameter_name = bare_parameter_name(schema)
    if schema is None or parameter_name is None or value is None:
        return value
    # The fields that the parameter's type declares, and the schema of any other fields; None if it takes no others.
    schema_by_field, extra_field_schema = bare_fields(schema), other_bare_fields(schema)
    if isinstance(value, dict):
        # The object has no field that the parameter's type accepts, so it may already be arguments by name.
        if value and extra_field_schema is None and not value.keys() & schema_by_field.keys():
            return value
        value = {
            name: _restore_typed_text(item, schema_by_field.get(name, extra_field_schema), schema)
            for name, item in value.items()
        }
    else:
        value = _restore_typed_text(value, schema["properties"][parameter_name], schema)
    with suppress(InvalidValueError):  # the route reports it, unless the value is valid as arguments by name
        # This only tests whether the wrapped value is valid.
        parameters.read_named({parameter_name: value})
        return {parameter_name: value}
    return value


def _restore_typed_text(value: Any, value_schema: Mapping[str, Any] | None, schema: Mapping[str, Any]) -> Any:
    """Return an integer or boolean as text if `value_schema` allows only strings, and any other value unchanged.

    The old ``osp run`` misreads today's schema, and sends ``5`` where the user typed the text "5". A float stays as it
    is and is rejected, because its spelling is lost. `schema` is the whole schema, for resolving references.
    """
    # Collect the types of all alternatives. Leave out the branches that only refer to others, and strings with a
    # format, such as dates.
    types = {
        str(branch.get("type"))
        for branch in expand_branches([value_schema], schema)
        if not branch.keys() & {"$ref", "anyOf", "format"}
    }
    allows_only_text = types - {"null"} == {"string"}
    return to_json(value).decode() if isinstance(value, int) and allows_only_text else value
