"""Requests as elicitations: the forms and links with which MCP clients ask the person in front of them. Pure."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from osprotocol._text.status import note_of, starters_text
from osprotocol._values.attachments import attachments_in, with_documents_described
from osprotocol._values.schemas.reader import is_text, plain_schema
from osprotocol.protocol.request import Request
from osprotocol.server.agents.run_status import text_of

_SHOWN_CHARACTERS = 2_000
"""Of what a decision is about. More is read in the console, where nothing is cut off."""
_KEPT: dict[str, tuple[str, ...]] = {
    "string": ("enum", "minLength", "maxLength"),
    "integer": ("minimum", "maximum"),
    "number": ("minimum", "maximum"),
    "boolean": (),
}
_FORMATS = ("date", "date-time", "email", "uri")
_APPROVAL = {
    "type": "object",
    "properties": {
        "decision": {"type": "string", "title": "Decision", "enum": ["approve", "reject"]},
        "reason": {"type": "string", "title": "Reason", "description": "Recorded with your vote."},
    },
    "required": ["decision"],
}
_ALONE = "value"
"""The field of an answer that is not an object."""


def key_of(request: Request) -> str:
    """The name of a question for a client. It changes with the question, so an answer is to what was read."""
    return f"{request.id}/{request.seen}"


def asked_with(request: Request, page: str | None) -> str:
    """The question with everything that it is about, and the `page` in the console for what a form cannot do."""
    parts = [f"{request.workflow}: {request.prompt}"]
    if request.payload is not None:
        parts.append(_lines(request.payload))
    if request.original is not None:
        parts.append(f"Before approvers changed it:\n{_lines(request.original)}")
    if request.started_by:
        parts.append(starters_text(request.started_by, "Started by ") + ".")
    if request.message:
        parts.append(note_of(request))
    if request.expires_at is not None:
        then = " Then it counts as approved." if request.auto_approve_on_timeout else ""
        parts.append(f"Expires at {request.to_wire()['expiresAt']}.{then}")
    if page is not None and attachments_in(request.payload):
        parts.append(f"To open the files: {page}")
    if page is not None and request.kind == "approval" and request.schema_ is not None:
        parts.append(f"To approve it with changes: {page}")
    return "\n\n".join(parts)


def _lines(payload: Any) -> str:
    shown = with_documents_described(payload)
    parts = shown.items() if isinstance(shown, dict) else [("", shown)]
    return "\n".join(f"{name}: {text_of(value)}" if name else text_of(value) for name, value in parts)


def form_of(request: Request, page: str | None = None) -> dict[str, Any] | None:
    """Parameters of an elicitation with a form; None if a form cannot ask it or cannot show all of it."""
    message = asked_with(request, page)
    schema = _APPROVAL if request.kind == "approval" else _flat(request.schema_ or {})
    if schema is None or len(message) > _SHOWN_CHARACTERS:
        return None
    return {"mode": "form", "message": message, "requestedSchema": schema}


def link_to(request: Request, page: str) -> dict[str, Any]:
    """Parameters of an elicitation that opens the console."""
    return {"mode": "url", "message": f"{request.workflow} asks: {request.prompt[:_SHOWN_CHARACTERS]}", "url": page}


def value_of(request: Request, content: Mapping[str, Any]) -> Any:
    """The answer to an input from what was entered in its form."""
    schema = request.schema_ or {}
    return dict(content) if plain_schema(schema).get("type") == "object" else content.get(_ALONE)


def _flat(schema: Mapping[str, Any]) -> dict[str, Any] | None:
    """The schema of a form: one level of texts, numbers, choices and ticks. None if it takes more."""
    root = plain_schema(schema)
    if root.get("type") != "object":
        root = {"properties": {_ALONE: {"title": "Answer", **root}}, "required": [_ALONE]}
    fields: dict[str, Any] = {}
    for name, kind in root.get("properties", {}).items():
        field = _field(kind, schema)
        if field is None:
            return None
        fields[name] = field
    if not fields:
        return None  # any object
    return {"type": "object", "properties": fields, "required": list(root.get("required", ()))}


def _field(kind: Any, root: Mapping[str, Any]) -> dict[str, Any] | None:
    kind = plain_schema(kind, root)
    told = {name: kind[name] for name in ("title", "description") if name in kind}
    if kind.get("type") == "array":
        items = plain_schema(kind.get("items", {}), root)
        chosen = {name: kind[name] for name in ("minItems", "maxItems") if name in kind}
        choices = {"type": "string", "enum": items.get("enum")}
        return {**told, **chosen, "type": "array", "items": choices} if _are_texts(items.get("enum")) else None
    if is_text(kind) and (texts := [kind["const"]] if "const" in kind else kind.get("enum")):
        kind = {**kind, "type": "string", "enum": [one for one in texts if one is not None]}
    if kind.get("type") not in _KEPT or ("enum" in kind and not _are_texts(kind["enum"])):
        return None
    made = {**told, "type": kind["type"], **{name: kind[name] for name in _KEPT[kind["type"]] if name in kind}}
    if kind.get("format") in _FORMATS:
        made["format"] = kind["format"]
    if kind.get("default") is not None:
        made["default"] = kind["default"]
    return made


def _are_texts(choices: Any) -> bool:
    return isinstance(choices, list) and all(isinstance(one, str) for one in choices)
