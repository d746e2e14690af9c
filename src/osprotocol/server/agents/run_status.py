"""What programs are told of a run, in the words of its result, of its error, or of what it waits for."""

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
from osprotocol.server.agents.gateway import Desk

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
"""Fits whatever `state_of` returns. A workflow's own schema would not: a result may be redacted, or of older code."""
_RUN_FACTS = {"cancelling", "spending", "start_at", "timeout_at"}
_LABEL_BY_DETAIL = {
    "payload": "About",
    "original": "Before approvers changed it",
    "files": "Files",
    "schema": "JSON Schema",
    "message": "The last answer was rejected",
    "expiresAt": "Expires at",
}


async def result_of(desk: Desk, update: Update) -> Any:
    """What a completed run returned. Whoever may not read all of a large result gets its beginning."""
    shown, large = preview(update.result)
    if large is not None:
        with suppress(NotPermittedError):
            return decode(b"".join([part async for part in desk.engine.read_value(update.run_id, large.digest)]))
    return shown


def text_of(value: Any) -> str:
    """A text as it is, and any other value as JSON."""
    return value if isinstance(value, str) else encode(value)


def failure_of(run: RunSnapshot) -> str | None:
    """Why a final run has no result; None if it has one."""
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


async def state_of(desk: Desk, update: Update) -> dict[str, Any]:
    """Where a run stands, with its result, or with what it waits for and what to do."""
    run = update.read()
    told: dict[str, Any] = {"run": run.id, "workflow": run.workflow, "status": run.status.value}
    if run.status.is_final:
        error = failure_of(run)
        return {**told, "result": await result_of(desk, update)} if error is None else {**told, "error": error}
    if run.progress.message:
        told["progress"] = run.progress.message
    asked = await open_requests(desk.engine, update)
    if asked:
        told["requests"] = [await _question(desk, one) for one in asked]
    others = [one for one in run.waiting_on if one.request_id is None or one.kind == "message"]
    if others or run.stuck:
        told["waitsFor"] = [*map(awaited, others), *([run.stuck] if run.stuck else [])]
    if others:
        told["waitingOn"] = [one.model_dump(mode="json", by_alias=True, exclude_defaults=True) for one in others]
    return told | run.model_dump(mode="json", by_alias=True, exclude_defaults=True, include=_RUN_FACTS)


async def _question(desk: Desk, request: Request) -> dict[str, Any]:
    """A request with every field of the HTTP API that is set, and how to answer it."""
    told: dict[str, Any] = {"request": request.id, "kind": request.kind, "prompt": request.prompt}
    if request.kind == "approval":
        told["payload"] = request.payload
    told |= request.model_dump(mode="json", by_alias=True, exclude_defaults=True, exclude={"id", "status", "digest"})
    files = attachments_in([request.payload, request.original])
    if files:
        told["files"] = [{**one._asdict(), "url": desk.url_of_file(request, one.sha256)} for one in files]
    return {**told, "seen": request.seen, "toAnswer": await desk.way_to_answer(request)}


def message_of(state: Mapping[str, Any]) -> str:
    """What `state_of` tells of an unfinished run, in words: how far it is, what it asks, and what else it waits for."""
    asked = state.get("requests", ())
    parts = [state["progress"]] if "progress" in state else []
    parts += ["is being cancelled"] if state.get("cancelling") else []
    parts += [f"{one['prompt']} ({one['toAnswer']})" for one in asked]
    parts += [f"waits for {one}" for one in state.get("waitsFor", ())]
    return "\n\n".join(filter(None, ["; ".join(parts), *map(_details_of, asked)]))


def _details_of(question: Mapping[str, Any]) -> str:
    """What somebody who reads only text needs to answer a request."""
    found = [(label, question[name]) for name, label in _LABEL_BY_DETAIL.items() if question.get(name) is not None]
    lines = [f"{label}: {text_of(value)}" for label, value in found]
    return "\n".join([f"Request {question['request']} ({question['kind']}, seen {question['seen']})", *lines])
