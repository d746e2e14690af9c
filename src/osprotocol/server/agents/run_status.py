"""Describes a run to an outside agent: its result, its error, or what it waits for and how to answer.

`state_of` builds the description as JSON, which MCP tools return as it is and `a2a_tasks.py` converts to a task's
status. `message_of` renders it as text, for clients that read nothing else. Language models read these keys and texts,
so they are part of the server's interface.
"""

from collections.abc import Mapping
from contextlib import suppress
from typing import Any

from osprotocol._client.attend import open_requests
from osprotocol._text.status import describe_wait, ending, with_reason
from osprotocol._values.attachments import attachments_in
from osprotocol._values.json import decode, encode
from osprotocol.engine import Update
from osprotocol.errors import NotPermittedError
from osprotocol.protocol.large import preview
from osprotocol.protocol.request import Request
from osprotocol.protocol.run import RunStatus
from osprotocol.protocol.snapshot import RunSnapshot
from osprotocol.server.agents.gateway import Gateway

_TEXT = {"type": "string"}
_OBJECTS = {"type": "array", "items": {"type": "object"}}
STATE_SCHEMA = {
    "type": "object",
    "properties": {
        "run": {**_TEXT, "description": "Id of the run."},
        "workflow": _TEXT,
        "status": {**_TEXT, "enum": [status.value for status in RunStatus]},
        "result": {"description": "What the workflow returned, if the run has completed."},
        "error": {**_TEXT, "description": "Why the run or the call failed."},
        "progress": _TEXT,
        "requests": {**_OBJECTS, "description": "What the run asks people."},
        "waitsFor": {"type": "array", "items": _TEXT, "description": "What else the run waits for."},
    },
}
"""The output schema of the MCP tools. It allows keys that it does not list, such as ``waitingOn``, so it matches any
result of `state_of`. A workflow's own output schema would not do, because a result may be redacted or come from older
code."""
_RUN_FIELDS = {"cancelling", "spending", "start_at", "timeout_at"}
"""The fields of `RunSnapshot` that `state_of` adds for an unfinished run, if they are set."""
_LABEL_BY_DETAIL = {
    "payload": "About",
    "original": "Before approvers changed it",
    "files": "Files",
    "schema": "JSON Schema",
    "message": "Note",
    "expiresAt": "Expires at",
}
"""The fields of a request that `_details_of` renders, each with its label."""


async def result_of(gateway: Gateway, update: Update) -> Any:
    """Return a completed run's result. A person who may not read all of a large result gets its preview."""
    # A large result is stored separately, and the update holds only a preview and the digest to read it by.
    result_or_preview, large = preview(update.result)
    if large is not None:
        with suppress(NotPermittedError):
            return decode(b"".join([chunk async for chunk in gateway.engine.read_value(update.run_id, large.digest)]))
    return result_or_preview


def text_of(value: Any) -> str:
    """Return a string unchanged, and any other value as JSON."""
    return value if isinstance(value, str) else encode(value)


def failure_of(run: RunSnapshot) -> str | None:
    """Return why an ended run has no result; None if the run has a result."""
    # `damaged` describes what is wrong with the run's stored record, whatever its status.
    if run.damaged is not None:
        return f"run {run.id}: {run.damaged}"
    match run.status:
        case RunStatus.COMPLETED:
            return None
        case RunStatus.CANCELLED:
            return with_reason(f"run {run.id} {ending(run.status)}", run.cancel_reason)
        case _:
            error = "" if run.error is None else f"{run.error.type}: {run.error.message}"
            return f"run {run.id} failed: {error}"


async def state_of(gateway: Gateway, update: Update) -> dict[str, Any]:
    """Return a JSON description of a run, which always has ``run``, ``workflow`` and ``status``.

    A run that has ended adds ``result`` or ``error``. An unfinished run adds those of the following that apply:

    - ``progress``: its progress message.
    - ``requests``: its open requests, each with instructions in ``toAnswer``.
    - ``waitsFor`` and ``waitingOn``: its other waits, as texts and as data. The texts also say why the run is stuck.
    - The fields in `_RUN_FIELDS`, in camel case.
    """
    run = update.read()
    state: dict[str, Any] = {"run": run.id, "workflow": run.workflow, "status": run.status.value}
    if run.status.is_final:
        error = failure_of(run)
        if error is not None:
            return {**state, "error": error}
        return {**state, "result": await result_of(gateway, update)}
    if run.progress.message:
        state["progress"] = run.progress.message
    # These include the requests of the child runs that the run waits for.
    requests = await open_requests(gateway.engine, update)
    if requests:
        state["requests"] = [await _request_fields(gateway, request) for request in requests]
    # Waits for people are already in "requests". A wait for a message has a request id too, but `open_requests` does
    # not list it, so it belongs here.
    other_waits = [wait for wait in run.waiting_on if wait.request_id is None or wait.kind == "message"]
    wait_texts = [describe_wait(wait) for wait in other_waits]
    # `stuck` says why the run cannot continue, for example that no worker has its workflow.
    if run.stuck:
        wait_texts.append(run.stuck)
    if wait_texts:
        state["waitsFor"] = wait_texts
    if other_waits:
        state["waitingOn"] = [
            wait.model_dump(mode="json", by_alias=True, exclude_defaults=True) for wait in other_waits
        ]
    return state | run.model_dump(mode="json", by_alias=True, exclude_defaults=True, include=_RUN_FIELDS)


async def _request_fields(gateway: Gateway, request: Request) -> dict[str, Any]:
    """Return a request's fields as in the HTTP API, plus the URLs of its files and instructions for answering."""
    fields: dict[str, Any] = {"request": request.id, "kind": request.kind, "prompt": request.prompt}
    # An approval always has a payload here, even if it is None, which the dump below would omit.
    if request.kind == "approval":
        fields["payload"] = request.payload
    fields |= request.model_dump(mode="json", by_alias=True, exclude_defaults=True, exclude={"id", "status", "digest"})
    files = attachments_in([request.payload, request.original])
    if files:
        fields["files"] = [{**file._asdict(), "url": gateway.file_url(request, file.sha256)} for file in files]
    # `seen` is the request's version. An answer that quotes it is rejected if the request has changed since.
    return {**fields, "seen": request.seen, "toAnswer": await gateway.answer_instructions(request)}


def message_of(state: Mapping[str, Any]) -> str:
    """Render what `state_of` returns for an unfinished run as text: its progress, requests and other waits."""
    requests = state.get("requests", ())
    clauses = [state["progress"]] if "progress" in state else []
    if state.get("cancelling"):
        clauses.append("is being cancelled")
    clauses += [f"{request['prompt']} ({request['toAnswer']})" for request in requests]
    clauses += [f"waits for {wait}" for wait in state.get("waitsFor", ())]
    paragraphs = ["; ".join(clauses), *map(_details_of, requests)]
    return "\n\n".join(paragraph for paragraph in paragraphs if paragraph)


def _details_of(request: Mapping[str, Any]) -> str:
    """Return what a client that reads only text needs to answer a request."""
    details = [(label, request[name]) for name, label in _LABEL_BY_DETAIL.items() if request.get(name) is not None]
    lines = [f"{label}: {text_of(value)}" for label, value in details]
    return "\n".join([f"Request {request['request']} ({request['kind']}, seen {request['seen']})", *lines])
