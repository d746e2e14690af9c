"""The parts for tool calls and their results, which every adapter sends with ``stream="events"``."""

from __future__ import annotations

from collections.abc import Iterable
from contextlib import suppress
from typing import Any, Final, Literal

from pydantic_core import from_json, to_json

from osprotocol._runtime.adapters import workflow_run
from osprotocol._values.serialization.untyped import dump_untyped
from osprotocol.errors import InvalidValueError, LimitExceededError

Stream = bool | Literal["events"]
EVENTS: Final = "events"
_CHARACTERS = 65_536


def call_part(id: str, tool: str, arguments: Any) -> bytes:
    """The part for a call. Arguments that are no JSON object, or too large for a part, go as text under ``input``."""
    part = {"type": "tool_call", "id": id, "tool": tool}
    with suppress(ValueError, TypeError, InvalidValueError, LimitExceededError):
        parsed = from_json(arguments) if arguments and isinstance(arguments, str) else arguments or {}
        if isinstance(parsed, dict):
            return as_part(part | {"arguments": parsed})
    return as_part(part | {"arguments": {"input": _text_of(arguments)}})


def result_part(id: str, tool: str, result: Any) -> bytes:
    """The part for a result, as text. No value may raise an error: its tool has had its effect."""
    return as_part({"type": "tool_result", "id": id, "tool": tool, "result": _text_of(result)})


def as_part(data: Any) -> bytes:
    """The part for a text, or other data."""
    return dump_untyped(data, "what an agent streams", "shown").encode()


def send_final(name: str, key: str, parts: Iterable[bytes], *, replaces: bool = False) -> None:
    """Send parts that stay if the running step fails.

    Readers discard what an earlier claim has sent with that name and key; with `replaces`, also what this one has.
    """
    if (run := workflow_run()) is not None:
        run.send_parts(name, key, parts, replaces=replaces)


def _text_of(value: Any) -> str:
    if isinstance(value, list) and value and all(isinstance(one, dict) and one.get("type") == "text" for one in value):
        value = "".join(str(one.get("text", "")) for one in value)
    try:
        text = value if isinstance(value, str) else to_json(value, fallback=str, bytes_mode="base64").decode()
    except ValueError:
        text = str(value)
    return text[:_CHARACTERS].encode(errors="replace").decode() + "…" * (len(text) > _CHARACTERS)
