"""Turns the stream of an agent with ``stream="events"`` into the events that Pydantic AI's UI encoders take."""

from collections.abc import AsyncIterator
from dataclasses import dataclass
from typing import Any

import pydantic_ai as ai

from osprotocol import Execution


@dataclass(kw_only=True)
class RunItem(ai.CustomEvent, name="osp"):
    """A request, outcome, state, discard, gap or end; or ``key``, which names the key of the parts that follow.

    Neither protocol can take a message back. On a ``discard``, the front end drops what came under its key.
    """

    kind: str
    value: Any


async def items_of(execution: Execution[Any]) -> AsyncIterator[Any]:
    """The stream. If the run has ended, discarded parts are left out."""
    last_discard_by_key = {}
    if execution.status.is_final:
        last_discard_by_key = {one.key: one.cursor async for one in execution.stream() if one.kind == "discard"}
    async for item in execution.stream():
        if item.key not in last_discard_by_key:
            yield item
        elif item.cursor == last_discard_by_key[item.key]:
            del last_discard_by_key[item.key]


async def ui_events(execution: Execution[Any]) -> AsyncIterator[ai.AgentStreamEvent]:
    text, key = "", None
    async for item in items_of(execution):
        data, is_text = item.data, item.kind == "part" and isinstance(item.data, str)
        if text and not (is_text and item.key == key):
            yield ai.PartEndEvent(index=0, part=ai.TextPart(text))
            text = ""
        if item.kind == "part" and item.key != key:
            yield RunItem(kind="key", value={"key": item.key})
        key = item.key if item.kind == "part" else None
        if item.kind != "part":
            yield RunItem(kind=item.kind, value=data)
        elif is_text:
            if data and text:
                yield ai.PartDeltaEvent(index=0, delta=ai.TextPartDelta(data))
            elif data:
                yield ai.PartStartEvent(index=0, part=ai.TextPart(data))
            text += data
        elif data["type"] == "tool_call":
            call = ai.ToolCallPart(data["tool"], data["arguments"], data["id"])
            yield ai.PartStartEvent(index=1, part=call)
            yield ai.PartEndEvent(index=1, part=call)
            yield ai.FunctionToolCallEvent(call, args_valid=True)
        elif data["type"] == "tool_result":
            yield ai.FunctionToolResultEvent(ai.ToolReturnPart(data["tool"], data["result"], data["id"]))
    await execution.result  # the encoders report its error
