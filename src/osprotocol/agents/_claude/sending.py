"""Streams the text and the tool calls of a Claude session as the parts of its step.

Tokens are sent as they arrive, but only as a *draft*, which can be withdrawn. Claude may drop a response to retry it or
to fall back to another model, and then never reports the finished block. Withdrawing such a draft keeps the stream
equal to the conversation.

A *block* is one piece of a message: a text, a tool call or a result. The second argument of `AgentStep.send_part` is
any object, whose identity groups the parts of one draft, and `AgentStep.withdraw` takes that object.
"""

from typing import Any

from claude_agent_sdk import AssistantMessage, Message, StreamEvent, TextBlock, ToolResultBlock, ToolUseBlock

from osprotocol._runtime.adapters import AgentStep
from osprotocol.agents._claude.transcript import TranscriptCall, blocks_of
from osprotocol.agents._streaming import EVENTS, Stream, call_part, encode_part, result_part

_SYNTHETIC_MODEL = "<synthetic>"
"""The model name in the messages that Claude writes itself, such as errors."""


class StreamSender:
    """Streams for one Claude process.

    `session.py` calls `resend` first, `send_message` for each message, and `end_draft` last.

    Attributes:
        _stream: the user's option: false for no streaming, `EVENTS` for text, calls and results, and otherwise text.
        _draft: the tokens of the unfinished block. The list object also identifies these parts to the step.
    """

    def __init__(self, step: AgentStep, stream: Stream) -> None:
        self._step, self._stream = step, stream
        self._draft: list[str] = []
        self._tool_by_id: dict[str, str] = {}

    def resend(self, entries: list[Any], calls: list[TranscriptCall]) -> None:
        """Send again the transcript entries from the step's earlier tries, whose parts readers have discarded.

        `calls` supplies the tool names for results, which have only the id of their call.
        """
        self._tool_by_id = {call.id: call.tool for call in calls}
        if not self._stream:
            return
        for entry in entries:
            for block in blocks_of(entry, "text", "tool_use", "tool_result"):
                if block["type"] == "tool_use":
                    self._send_tool(ToolUseBlock(block["id"], block["name"], block["input"]))
                elif block["type"] == "tool_result":
                    self._send_tool(ToolResultBlock(block["tool_use_id"], block.get("content")))
                # Send only text that a model has written. A user's message has no model, so it is skipped too.
                elif entry["message"].get("model", _SYNTHETIC_MODEL) != _SYNTHETIC_MODEL:
                    self.end_draft(block["text"])

    def send_message(self, message: Message) -> None:
        """Send what a message from Claude adds. Text is sent only for the main agent, and not for subagents."""
        sends_text = self._stream and getattr(message, "parent_tool_use_id", None) is None
        if sends_text and isinstance(message, StreamEvent):
            if (delta := message.event.get("delta", {})).get("type") == "text_delta":
                self._draft.append(delta["text"])
                self._step.send_part(encode_part(delta["text"]), self._draft)
            # A new response begins, so any unfinished block of the previous one was dropped.
            elif message.event.get("type") == "message_start":
                self.end_draft()
        # Finished blocks arrive in messages of their own, after their tokens.
        for block in getattr(message, "content", ()):
            if sends_text and isinstance(message, AssistantMessage) and message.model != _SYNTHETIC_MODEL:
                self.end_draft(block.text if isinstance(block, TextBlock) else "")
            self._send_tool(block)

    def end_draft(self, text: str = "") -> None:
        """End the draft, given the final text of its block. An empty text means that the block was dropped.

        If the text begins with the draft, only the rest is sent. Otherwise, the draft is withdrawn and the whole text
        is sent.
        """
        draft, self._draft = self._draft, []
        if not text.startswith(sent := "".join(draft)):
            self._step.withdraw(draft)
        if rest := text.removeprefix(sent):
            # The new object makes the part a draft that is never withdrawn; see `_send_tool`.
            self._step.send_part(encode_part(rest), object())

    def _send_tool(self, block: object) -> None:
        """Send a block if it is a tool call or a result, and the user has asked for events."""
        # These parts are never withdrawn. They are sent as drafts because the step keeps only drafts, to send them
        # again after it has withdrawn another one.
        if self._stream == EVENTS and isinstance(block, ToolUseBlock):
            self._tool_by_id[block.id] = block.name
            self._step.send_part(call_part(block.id, block.name, block.input), block)
        elif self._stream == EVENTS and isinstance(block, ToolResultBlock):
            id = block.tool_use_id
            self._step.send_part(result_part(id, self._tool_by_id.get(id, ""), block.content), block)
