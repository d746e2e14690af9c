"""Messages of other agents: what they give to a workflow, and what they answer."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Any

from pydantic_core import from_json

from osprotocol._lifecycle.interrupts import is_interrupt
from osprotocol._values.schemas.reader import is_text
from osprotocol.errors import InvalidAnswerError, InvalidValueError
from osprotocol.protocol.request import Request
from osprotocol.server.agents.a2a_tasks import MODES
from osprotocol.server.agents.gateway import Gateway

_YES, _NO = ("approve", "approved", "yes"), ("reject", "rejected", "no")


class UnsupportedPartError(Exception):
    """A part of a message is neither text nor JSON."""


def check_message(message: Any) -> dict[str, Any]:
    """A message, with everything that it has to have.

    Raises:
        InvalidValueError: something is missing, or of another type.
        UnsupportedPartError: it has a file.
    """
    if not isinstance(message, dict):
        raise InvalidValueError("params", (("$.message", "must be a message"),))
    problems = [
        (f"$.message.{name}", "must be a text")
        for name, is_needed in (("messageId", True), ("role", True), ("taskId", False), ("contextId", False))
        if not isinstance(message.get(name), str if is_needed else str | None) or (is_needed and not message[name])
    ]
    parts = message.get("parts")
    if not isinstance(parts, list) or not parts or not all(isinstance(part, dict) for part in parts):
        problems.append(("$.message.parts", "must be a list of parts"))
    if problems:
        raise InvalidValueError("params", tuple(problems))
    for part in message["parts"]:
        if not {"text", "data"} & part.keys() or part.get("mediaType", MODES[0]) not in MODES:
            raise UnsupportedPartError(f"a part must be text or JSON data, not {part.get('mediaType') or 'a file'}")
    return message


def value_in(parts: Sequence[Mapping[str, Any]]) -> Any:
    """What a message says: its data if it has some, else its text."""
    data = [part["data"] for part in parts if "data" in part]
    if data:
        return data[0] if len(data) == 1 else data
    return "\n".join(str(part["text"]) for part in parts)


async def answer(
    gateway: Gateway, run_id: str, requests: Sequence[Request], parts: Sequence[Mapping[str, Any]]
) -> None:
    """Give a message to the question that it answers.

    With several open questions, a data part names one: ``{"request": ID, "value": …}``. For an approval, it may
    have the ``seen`` of what the person was shown, and beside the ``decision`` a changed payload as ``value``.

    Raises:
        InvalidValueError: it names none of several.
        OSProtocolError: the answer does not count, and why.
    """
    value = value_in(parts)
    named = value if isinstance(value, dict) and "request" in value else {}
    found = [one for one in requests if one.id == named.get("request", one.id)]
    if len(found) != 1:
        names = ", ".join(one.id for one in requests)
        problem = f"name one of the open requests in a data part, as 'request': {names}"
        raise InvalidValueError(f"message to task {run_id}", (("$.message.parts", problem),))
    request = found[0]
    if not (request.kind == "approval" and "decision" in named):
        value = named.get("value", value)
    # Without "request", a "decision" may be the data that the graph expects.
    decides_interrupt = is_interrupt(request) and "decision" in named and "value" not in named
    if request.kind == "approval" or decides_interrupt:
        await _vote(gateway, request, value, named)
    else:
        await gateway.respond(request, _typed(value, request.schema_ or {}))


async def _vote(gateway: Gateway, request: Request, value: Any, named: Mapping[str, Any]) -> None:
    given = value if isinstance(value, dict) else {"decision": value}
    decision, reason = str(given.get("decision", "")).strip().lower().rstrip(".!"), given.get("reason")
    if decision not in (*_YES, *_NO):
        raise InvalidAnswerError(request.run_id, request.id, (("$", "must be approve or reject"),))
    reason, seen = (None if text is None else str(text) for text in (reason, named.get("seen", given.get("seen"))))
    await gateway.vote(request, decision in _YES, reason, seen, given.get("value"))


def _typed(value: Any, schema: Mapping[str, Any]) -> Any:
    """A text as the JSON that it is, where no text is asked for."""
    if not isinstance(value, str) or schema.get("type") == "string":
        return value
    try:
        parsed = from_json(value)
    except ValueError:
        return value
    return value if is_text(schema) and not isinstance(parsed, str | None) else parsed
