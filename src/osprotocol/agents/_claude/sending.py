"""Sends a session's conversation to the stream of its run."""

from __future__ import annotations

from typing import Any

from claude_agent_sdk import AssistantMessage, Message, StreamEvent, TextBlock, ToolResultBlock, ToolUseBlock

from osprotocol._runtime.adapters import AgentStep
from osprotocol.agents._claude.transcript import TranscriptCall, blocks_of
from osprotocol.agents._streaming import EVENTS, Stream, as_part, call_part, result_part

_NO_MODEL = "<synthetic>"
"""The model of the messages that Claude writes itself, such as errors."""


class Sender:
    """Tokens are a draft until Claude reports their block. It reports none that it drops for a retry or a fallback."""

    def __init__(self, step: AgentStep, stream: Stream) -> None:
        self._step, self._stream = step, stream
        self._draft: list[str] = []
        self._tool_by_id: dict[str, str] = {}

    def repeat(self, entries: list[Any], calls: list[TranscriptCall]) -> None:
        """Send what the conversation keeps of the step's earlier tries, whose parts readers have discarded."""
        self._tool_by_id = {one.id: one.tool for one in calls}
        for entry in entries if self._stream else ():
            for block in blocks_of(entry, "text", "tool_use", "tool_result"):
                if block["type"] == "tool_use":
                    self._send_tool(ToolUseBlock(block["id"], block["name"], block["input"]))
                elif block["type"] == "tool_result":
                    self._send_tool(ToolResultBlock(block["tool_use_id"], block.get("content")))
                elif entry["message"].get("model", _NO_MODEL) != _NO_MODEL:
                    self.settle(block["text"])

    def note(self, message: Message) -> None:
        """Send what a message adds."""
        is_main = self._stream and getattr(message, "parent_tool_use_id", None) is None
        if is_main and isinstance(message, StreamEvent):
            if (delta := message.event.get("delta", {})).get("type") == "text_delta":
                self._draft.append(delta["text"])
                self._step.send_part(as_part(delta["text"]), self._draft)
            elif message.event.get("type") == "message_start":
                self.settle()
        for block in getattr(message, "content", ()):
            if is_main and isinstance(message, AssistantMessage) and message.model != _NO_MODEL:
                self.settle(block.text if isinstance(block, TextBlock) else "")
            self._send_tool(block)

    def settle(self, text: str = "") -> None:
        """End the draft with the text that the conversation has."""
        draft, self._draft = self._draft, []
        if not text.startswith(sent := "".join(draft)):
            self._step.withdraw(draft)
        if rest := text.removeprefix(sent):
            self._step.send_part(as_part(rest), object())

    def _send_tool(self, block: object) -> None:
        # As a draft, a part is kept, to be sent again when another one is withdrawn.
        if self._stream == EVENTS and isinstance(block, ToolUseBlock):
            self._tool_by_id[block.id] = block.name
            self._step.send_part(call_part(block.id, block.name, block.input), block)
        elif self._stream == EVENTS and isinstance(block, ToolResultBlock):
            id = block.tool_use_id
            self._step.send_part(result_part(id, self._tool_by_id.get(id, ""), block.content), block)
