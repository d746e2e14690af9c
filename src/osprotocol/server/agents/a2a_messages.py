"""Reads the messages that other agents send over A2A, as a workflow's input or as an answer to a request.

A message has a list of *parts*, each either ``{"text": ...}`` or ``{"data": JSON}``; files are not supported. (These
are A2A's parts, not the parts that a step streams.) Many agents send only text, so answers such as "yes" or "42" are
converted to what the request expects. `a2a.py` calls `check_message` first, and then `message_value` or
`answer_request`.
"""

from collections.abc import Mapping, Sequence
from typing import Any

from pydantic_core import from_json

from osprotocol._lifecycle.interrupts import is_interrupt
from osprotocol._values.schemas.reader import is_text
from osprotocol.errors import InvalidAnswerError, InvalidValueError
from osprotocol.protocol.request import Request
from osprotocol.server.agents.a2a_tasks import MEDIA_TYPES
from osprotocol.server.agents.gateway import Gateway

_APPROVE_WORDS = ("approve", "approved", "yes")
_REJECT_WORDS = ("reject", "rejected", "no")


class UnsupportedPartError(Exception):
    """A part of a message is neither text nor JSON."""


def check_message(message: Any) -> dict[str, Any]:
    """Validate the ``message`` parameter of a call, and return it unchanged.

    Raises:
        InvalidValueError: a required field is missing or empty, or a field has the wrong type.
        UnsupportedPartError: a part is neither text nor JSON data, for example a file.
    """
    if not isinstance(message, dict):
        raise InvalidValueError("params", (("$.message", "must be a message"),))
    problems = []
    for name in ("messageId", "role"):  # required
        if not isinstance(message.get(name), str) or not message[name]:
            problems.append((f"$.message.{name}", "must be a text"))
    for name in ("taskId", "contextId"):  # optional
        if not isinstance(message.get(name), str | None):
            problems.append((f"$.message.{name}", "must be a text"))
    parts = message.get("parts")
    if not isinstance(parts, list) or not parts or not all(isinstance(part, dict) for part in parts):
        problems.append(("$.message.parts", "must be a list of parts"))
    if problems:
        raise InvalidValueError("params", tuple(problems))
    for part in message["parts"]:
        _check_part(part)
    return message


def _check_part(part: dict[str, Any]) -> None:
    """Raise `UnsupportedPartError` unless a part of a message is text or JSON data."""
    has_content = "text" in part or "data" in part
    has_supported_type = "mediaType" not in part or part["mediaType"] in MEDIA_TYPES
    if not has_content or not has_supported_type:
        raise UnsupportedPartError(f"a part must be text or JSON data, not {part.get('mediaType') or 'a file'}")


def message_value(parts: Sequence[Mapping[str, Any]]) -> Any:
    """Return the value of a message: its only data part, a list of its data parts, or else its text parts joined."""
    data = [part["data"] for part in parts if "data" in part]
    if data:
        return data[0] if len(data) == 1 else data
    return "\n".join(str(part["text"]) for part in parts)


async def answer_request(
    gateway: Gateway, run_id: str, requests: Sequence[Request], parts: Sequence[Mapping[str, Any]]
) -> None:
    """Answer one of a run's open `requests` with the parts of a message.

    If a single request is open, the message may be just the answer: "approve", or the value for an input. If several
    are open, a data part has to name the request:

    - ``{"request": ID, "value": ...}`` answers an input.
    - ``{"request": ID, "decision": "approve"}`` votes. It may also have a ``reason``, a changed payload as ``value``,
      and ``seen``, which identifies the version of the request that the person was shown.

    An *interrupt* is an input request from LangGraph that also accepts a vote, meaning true or false.

    Raises:
        InvalidValueError: the message does not identify exactly one open request.
        OSProtocolError: the answer is rejected.
    """
    value = message_value(parts)
    # The *envelope* is a data part that names a request; empty if the message is just the answer.
    envelope = value if isinstance(value, dict) and "request" in value else {}
    # If the message names no request, every open request matches.
    matches = [candidate for candidate in requests if candidate.id == envelope.get("request", candidate.id)]
    if len(matches) != 1:
        request_ids = ", ".join(candidate.id for candidate in requests)
        problem = f"name one of the open requests in a data part, as 'request': {request_ids}"
        raise InvalidValueError(f"message to task {run_id}", (("$.message.parts", problem),))
    request = matches[0]
    # Unwrap "value", unless it stands beside an approval's "decision". There it is the changed payload, and `_vote`
    # needs the whole envelope.
    is_vote_in_envelope = request.kind == "approval" and "decision" in envelope
    if not is_vote_in_envelope:
        value = envelope.get("value", value)
    # A "decision" is a vote on an interrupt only beside "request". Otherwise it may be the data that the graph expects.
    decides_interrupt = is_interrupt(request) and "decision" in envelope and "value" not in envelope
    if request.kind == "approval" or decides_interrupt:
        await _vote(gateway, request, value, envelope)
    else:
        await gateway.respond(request, _parse_text_answer(value, request.schema_ or {}))


async def _vote(gateway: Gateway, request: Request, value: Any, envelope: Mapping[str, Any]) -> None:
    """Approve or reject a request.

    Args:
        gateway: records the vote.
        request: an approval or an interrupt.
        value: a word such as "Yes!", or an object with ``decision`` and optionally ``reason``, ``seen`` and ``value``.
        envelope: the data part that names the request; empty if there is none. Its ``seen`` takes precedence.
    """
    fields = value if isinstance(value, dict) else {"decision": value}
    decision = str(fields.get("decision", "")).strip().lower().rstrip(".!")
    if decision not in (*_APPROVE_WORDS, *_REJECT_WORDS):
        raise InvalidAnswerError(request.run_id, request.id, (("$", "must be approve or reject"),))
    await gateway.vote(
        request,
        approved=decision in _APPROVE_WORDS,
        reason=_optional_text(fields.get("reason")),
        seen=_optional_text(envelope.get("seen", fields.get("seen"))),
        value=fields.get("value"),
    )


def _optional_text(value: Any) -> str | None:
    return None if value is None else str(value)


def _parse_text_answer(value: Any, schema: Mapping[str, Any]) -> Any:
    """Parse a text answer as JSON, unless the request's schema asks for a string.

    For an integer schema, "42" becomes 42. A text that is not JSON is returned unchanged, and is validated as a string.
    """
    if not isinstance(value, str) or schema.get("type") == "string":
        return value
    try:
        parsed = from_json(value)
    except ValueError:
        return value
    # For an optional string, "null" becomes None, but "42" stays a string.
    return value if is_text(schema) and not isinstance(parsed, str | None) else parsed
