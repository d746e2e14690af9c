"""Builds and sends the parts that an agent streams, in the same format for every adapter.

A part is one JSON value, encoded as bytes. A model's text is a JSON string. With ``stream="events"``, tool calls and
their results are sent too, as objects of the types ``tool_call`` and ``tool_result``. `agents/_transcript.py` decides
when to send which part. *Readers* are the clients that follow the run's stream. They group parts by the step that sent
them.
"""

from collections.abc import Iterable
from contextlib import suppress
from typing import Any, Final, Literal

from pydantic_core import from_json, to_json

from osprotocol._runtime.adapters import workflow_run
from osprotocol._values.serialization.untyped import dump_untyped
from osprotocol.errors import InvalidValueError, LimitExceededError

Stream = bool | Literal["events"]
"""The `stream` option of an adapter: False sends nothing, True sends text, and ``"events"`` adds tool calls and
results."""
EVENTS: Final = "events"
_MAX_TEXT_CHARACTERS = 65_536
"""The length at which the text of a result, or of unusable arguments, is cut off."""


def call_part(id: str, tool: str, arguments: Any) -> bytes:
    """Return the part for a tool call. `arguments` may be a dict or JSON text.

    Arguments that are not a JSON object, or are too large for a part, are sent as text under the key ``input``.
    """
    part = {"type": "tool_call", "id": id, "tool": tool}
    with suppress(ValueError, TypeError, InvalidValueError, LimitExceededError):
        # Empty text and None both stand for a call without arguments.
        parsed = from_json(arguments) if arguments and isinstance(arguments, str) else arguments or {}
        if isinstance(parsed, dict):
            return encode_part(part | {"arguments": parsed})
    return encode_part(part | {"arguments": {"input": _text_of(arguments)}})


def result_part(id: str, tool: str, result: Any) -> bytes:
    """Return the part for a tool's result, which is converted to text.

    This must not fail for any result, because the tool has already had its effect.
    """
    return encode_part({"type": "tool_result", "id": id, "tool": tool, "result": _text_of(result)})


def encode_part(data: Any) -> bytes:
    """Encode a text or other data as a part."""
    # The second argument names the value in error messages. The third says that the JSON is only for display.
    return dump_untyped(data, "what an agent streams", "shown").encode()


def send_final(name: str, key: str, parts: Iterable[bytes], *, replaces: bool = False) -> None:
    """Send parts outside any step, so that they remain even if the running step fails. Do nothing outside a run.

    Args:
        name: the name of the step under which readers see the parts.
        key: stands for that step's position. Readers discard what an earlier claim of the run sent with the same name
            and key.
        parts: the encoded parts.
        replaces: whether readers should also discard what the current claim has sent with that name and key.
    """
    if (run := workflow_run()) is not None:
        run.send_parts(name, key, parts, replaces=replaces)


def _text_of(value: Any) -> str:
    """Return any value as valid Unicode text, cut off with an ellipsis if it is too long."""
    # Frameworks often represent text as a list of content blocks, such as ``[{"type": "text", "text": "hi"}]``.
    is_block_list = isinstance(value, list) and len(value) > 0
    if is_block_list and all(isinstance(block, dict) and block.get("type") == "text" for block in value):
        value = "".join(str(block.get("text", "")) for block in value)
    try:
        text = value if isinstance(value, str) else to_json(value, fallback=str, bytes_mode="base64").decode()
    except ValueError:
        text = str(value)
    ellipsis = "…" if len(text) > _MAX_TEXT_CHARACTERS else ""
    # Encoding replaces lone surrogates, which are not valid in UTF-8.
    return text[:_MAX_TEXT_CHARACTERS].encode(errors="replace").decode() + ellipsis
