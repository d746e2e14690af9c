"""A run's status as agents get it: its result, its error, or what it waits for."""

from __future__ import annotations

from collections.abc import Mapping
from contextlib import suppress
from typing import Any

from osprotocol._client.attend import open_requests
from osprotocol._text.status import awaited, ending, with_reason
from osprotocol._values.attachments import attachments_in
from osprotocol._values.json import decode, encode
from osprotocol.engine import Update
from osprotocol.errors import NotPermittedError
from osprotocol.protocol.large import preview
from osprotocol.protocol.request import Request
from osprotocol.protocol.run import RunStatus
from osprotocol.protocol.snapshot import RunSnapshot
from osprotocol.server.agents.gateway import Gateway

_TEXT, _OBJECTS = {"type": "string"}, {"type": "array", "items": {"type": "object"}}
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
"""Matches any result of `state_of`. A workflow's own schema would not: a result may be redacted, or of older code."""
_RUN_FIELDS = {"cancelling", "spending", "start_at", "timeout_at"}
_LABEL_BY_DETAIL = {
    "payload": "About",
    "original": "Before approvers changed it",
    "files": "Files",
    "schema": "JSON Schema",
    "message": "Note",
    "expiresAt": "Expires at",
}


async def result_of(gateway: Gateway, update: Update) -> Any:
    """Return a completed run's result. A person who may not read all of a large result gets its preview."""
    shown, large = preview(update.result)
    if large is not None:
        with suppress(NotPermittedError):
            return decode(b"".join([part async for part in gateway.engine.read_value(update.run_id, large.digest)]))
    return shown


def text_of(value: Any) -> str:
    """Return a string unchanged, and any other value as JSON."""
    return value if isinstance(value, str) else encode(value)


def failure_of(run: RunSnapshot) -> str | None:
    """Return why a final run has no result; None if it has one."""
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
    """Return a run's state, with its result or error, or with what it waits for and how to answer."""
    run = update.read()
    state: dict[str, Any] = {"run": run.id, "workflow": run.workflow, "status": run.status.value}
    if run.status.is_final:
        error = failure_of(run)
        return {**state, "result": await result_of(gateway, update)} if error is None else {**state, "error": error}
    if run.progress.message:
        state["progress"] = run.progress.message
    requests = await open_requests(gateway.engine, update)
    if requests:
        state["requests"] = [await _request_fields(gateway, one) for one in requests]
    others = [one for one in run.waiting_on if one.request_id is None or one.kind == "message"]
    if others or run.stuck:
        state["waitsFor"] = [*map(awaited, others), *([run.stuck] if run.stuck else [])]
    if others:
        state["waitingOn"] = [one.model_dump(mode="json", by_alias=True, exclude_defaults=True) for one in others]
    return state | run.model_dump(mode="json", by_alias=True, exclude_defaults=True, include=_RUN_FIELDS)


async def _request_fields(gateway: Gateway, request: Request) -> dict[str, Any]:
    """Return every field of a request that the HTTP API sets, and how to answer it."""
    fields: dict[str, Any] = {"request": request.id, "kind": request.kind, "prompt": request.prompt}
    if request.kind == "approval":
        fields["payload"] = request.payload
    fields |= request.model_dump(mode="json", by_alias=True, exclude_defaults=True, exclude={"id", "status", "digest"})
    files = attachments_in([request.payload, request.original])
    if files:
        fields["files"] = [{**one._asdict(), "url": gateway.file_url(request, one.sha256)} for one in files]
    return {**fields, "seen": request.seen, "toAnswer": await gateway.answer_instructions(request)}


def message_of(state: Mapping[str, Any]) -> str:
    """Render what `state_of` returns for an unfinished run as text: its progress, requests and other waits."""
    requests = state.get("requests", ())
    parts = [state["progress"]] if "progress" in state else []
    parts += ["is being cancelled"] if state.get("cancelling") else []
    parts += [f"{one['prompt']} ({one['toAnswer']})" for one in requests]
    parts += [f"waits for {one}" for one in state.get("waitsFor", ())]
    return "\n\n".join(filter(None, ["; ".join(parts), *map(_details_of, requests)]))


def _details_of(request: Mapping[str, Any]) -> str:
    """Return what a client that reads only text needs to answer a request."""
    found = [(label, request[name]) for name, label in _LABEL_BY_DETAIL.items() if request.get(name) is not None]
    lines = [f"{label}: {text_of(value)}" for label, value in found]
    return "\n".join([f"Request {request['request']} ({request['kind']}, seen {request['seen']})", *lines])
