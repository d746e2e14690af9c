"""Renders a run's requests as MCP elicitations, and reads back what was entered. These functions do no I/O.

An *elicitation* is MCP's way to have a client ask its user something. It is either a form, which the client shows
itself, or a URL, which it opens in a browser. A form can have only one level of simple fields, so other requests are
sent as a link to their page in the console. `mcp.py` chooses between the two and sends them.
"""

from collections.abc import Mapping
from typing import Any

from osprotocol._text.status import note_of, starters_text
from osprotocol._values.attachments import attachments_in, with_documents_described
from osprotocol._values.schemas.reader import is_text, plain_schema
from osprotocol.protocol.request import Request
from osprotocol.server.agents.run_status import text_of

_MAX_MESSAGE_CHARACTERS = 2_000
"""The longest message of a form. A longer request gets no form, and is read in full in the console."""
_KEYWORDS_BY_TYPE: dict[str, tuple[str, ...]] = {
    "string": ("enum", "minLength", "maxLength"),
    "integer": ("minimum", "maximum"),
    "number": ("minimum", "maximum"),
    "boolean": (),
}
"""The field types that a form supports, each with the JSON Schema keywords that are passed on for it."""
_FORMATS = ("date", "date-time", "email", "uri")
"""The string formats that a form supports."""
_APPROVAL_FORM_SCHEMA = {
    "type": "object",
    "properties": {
        "decision": {"type": "string", "title": "Decision", "enum": ["approve", "reject"]},
        "reason": {"type": "string", "title": "Reason", "description": "Recorded with your vote."},
    },
    "required": ["decision"],
}
_SINGLE_FIELD = "value"
"""The name of a form's only field when the answer is not an object."""


def elicitation_key(request: Request) -> str:
    """Return the key under which a client gets a request's elicitation and returns the response.

    The key includes `request.seen`, the request's version, so a response to an older version matches nothing.
    """
    return f"{request.id}/{request.seen}"


def form_message(request: Request, page: str | None) -> str:
    """Return the message of a form: the request's prompt, and everything that a person needs to decide.

    `page` is the request's URL in the console, or None without a console. The message refers to it for what a form
    cannot do: opening files, and changing the payload.
    """
    paragraphs = [f"{request.workflow}: {request.prompt}"]
    if request.payload is not None:
        paragraphs.append(_payload_text(request.payload))
    if request.original is not None:
        paragraphs.append(f"Before approvers changed it:\n{_payload_text(request.original)}")
    if request.started_by:
        paragraphs.append(starters_text(request.started_by, "Started by ") + ".")
    if request.message:
        paragraphs.append(note_of(request))
    if request.expires_at is not None:
        consequence = " Then it counts as approved." if request.auto_approve_on_timeout else ""
        paragraphs.append(f"Expires at {request.to_wire()['expiresAt']}.{consequence}")
    if page is not None and attachments_in(request.payload):
        paragraphs.append(f"To open the files: {page}")
    if page is not None and request.kind == "approval" and request.schema_ is not None:
        paragraphs.append(f"To approve it with changes: {page}")
    return "\n\n".join(paragraphs)


def _payload_text(payload: Any) -> str:
    """Render a payload as text, with one ``name: value`` line for each field of an object."""
    described = with_documents_described(payload)
    fields = described.items() if isinstance(described, dict) else [("", described)]
    return "\n".join(f"{name}: {text_of(value)}" if name else text_of(value) for name, value in fields)


def form_of(request: Request, page: str | None = None) -> dict[str, Any] | None:
    """Return the parameters of a form elicitation; None if the schema is too complex or the message too long."""
    message = form_message(request, page)
    schema = _APPROVAL_FORM_SCHEMA if request.kind == "approval" else _form_schema(request.schema_ or {})
    if schema is None or len(message) > _MAX_MESSAGE_CHARACTERS:
        return None
    return {"mode": "form", "message": message, "requestedSchema": schema}


def link_to(request: Request, page: str) -> dict[str, Any]:
    """Return the parameters of a URL elicitation that opens `page`, the request's page in the console."""
    return {
        "mode": "url",
        "message": f"{request.workflow} asks: {request.prompt[:_MAX_MESSAGE_CHARACTERS]}",
        "url": page,
    }


def value_of(request: Request, content: Mapping[str, Any]) -> Any:
    """Return the answer to an input request from the `content` of its form, undoing the wrapping of `_form_schema`."""
    schema = request.schema_ or {}
    return dict(content) if plain_schema(schema).get("type") == "object" else content.get(_SINGLE_FIELD)


def _form_schema(schema: Mapping[str, Any]) -> dict[str, Any] | None:
    """Convert an answer's JSON Schema to a form's schema; None if a form cannot express it.

    A schema that is not an object is wrapped in an object with the single field `_SINGLE_FIELD`. `plain_schema` follows
    references, and drops the null alternative of optional types.
    """
    root = plain_schema(schema)
    if root.get("type") != "object":
        root = {"properties": {_SINGLE_FIELD: {"title": "Answer", **root}}, "required": [_SINGLE_FIELD]}
    fields: dict[str, Any] = {}
    for name, field_schema in root.get("properties", {}).items():
        field = _form_field(field_schema, schema)
        if field is None:
            return None
        fields[name] = field
    if not fields:
        return None  # The schema allows any object, so there are no fields to show.
    return {"type": "object", "properties": fields, "required": list(root.get("required", ()))}


def _form_field(schema: Any, root: Mapping[str, Any]) -> dict[str, Any] | None:
    """Convert the schema of one field to a form field; None if it is not a scalar or a multiple choice of strings.

    `root` is the whole schema, against which references are resolved.
    """
    schema = plain_schema(schema, root)
    labels = _keywords(schema, ("title", "description"))
    if schema.get("type") == "array":
        items = plain_schema(schema.get("items", {}), root)
        if not _is_string_list(items.get("enum")):
            return None
        choices = {"type": "string", "enum": items["enum"]}
        return {**labels, **_keywords(schema, ("minItems", "maxItems")), "type": "array", "items": choices}
    if is_text(schema):
        # Turn a string constant into a single choice, and drop None from the choices of an optional string.
        allowed = [schema["const"]] if "const" in schema else schema.get("enum")
        if allowed:
            schema = {**schema, "type": "string", "enum": [choice for choice in allowed if choice is not None]}
    if schema.get("type") not in _KEYWORDS_BY_TYPE:
        return None
    if "enum" in schema and not _is_string_list(schema["enum"]):
        return None
    field = {**labels, "type": schema["type"], **_keywords(schema, _KEYWORDS_BY_TYPE[schema["type"]])}
    if schema.get("format") in _FORMATS:
        field["format"] = schema["format"]
    if schema.get("default") is not None:
        field["default"] = schema["default"]
    return field


def _keywords(schema: Mapping[str, Any], names: tuple[str, ...]) -> dict[str, Any]:
    """Return those of the named keywords that a schema has, with their values."""
    return {name: schema[name] for name in names if name in schema}


def _is_string_list(choices: Any) -> bool:
    return isinstance(choices, list) and all(isinstance(choice, str) for choice in choices)
