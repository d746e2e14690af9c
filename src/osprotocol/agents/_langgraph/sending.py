"""Sends what LangChain's models and tools do in a step as its parts."""

from __future__ import annotations

from collections.abc import AsyncIterator, Iterator
from contextvars import ContextVar
from itertools import takewhile
from typing import Any
from uuid import UUID

from langchain_core.callbacks import BaseCallbackHandler
from langchain_core.messages import BaseMessage, ToolMessage
from langchain_core.outputs import LLMResult
from langchain_core.tracers.context import register_configure_hook
from langgraph.constants import TAG_NOSTREAM
from langgraph.types import Command

from osprotocol.agents._streaming import EVENTS, Stream, open_calls, send_call, send_result
from osprotocol.context import CurrentStep


class Sender(BaseCallbackHandler):
    """Sends text, and with ``events`` tool calls and results. With its last two methods, models write piece by piece.

    Args:
        step: that sends.
        stream: what it sends.
        state: of the node, if the step is one.
    """

    run_inline = True

    def __init__(self, step: CurrentStep, stream: Stream, state: dict[str, Any] | None = None) -> None:
        self._step, self._has_tools, self.is_of_node = step, stream == EVENTS, state is not None
        self._open = dict(open_calls())
        earlier = [*_messages_in(state)] if self._has_tools else []
        self._answered = {one.tool_call_id for one in earlier if isinstance(one, ToolMessage)}
        self._open |= {call["id"]: call["name"] for one in earlier for call in getattr(one, "tool_calls", ())}
        self._written: set[UUID] = set()

    def on_chat_model_start(self, serialized: Any, messages: Any, **kwargs: Any) -> None:
        newest = [*takewhile(lambda one: isinstance(one, ToolMessage), reversed(messages[0]))]
        self.send_results([one for one in reversed(newest) if one.tool_call_id in self._open])

    def on_llm_new_token(self, token: Any, *, chunk: Any = None, run_id: UUID, tags: Any = None, **kwargs: Any) -> None:
        is_hidden = (self._has_tools or self.is_of_node) and TAG_NOSTREAM in (tags or ())
        if (text := token if chunk is None else chunk.text) and not is_hidden:
            self._written.add(run_id)
            self._step.send(text)

    def on_llm_end(self, response: LLMResult, *, run_id: UUID, tags: Any = None, **kwargs: Any) -> None:
        if not self._has_tools or TAG_NOSTREAM in (tags or ()):
            return
        for first, *_ in filter(None, response.generations):
            if first.text and run_id not in self._written:  # from a cache, or a model that cannot stream
                self._step.send(str(first.text))
            for call in getattr(getattr(first, "message", None), "tool_calls", ()):
                self._open[call["id"]] = call["name"]
                self._answered.discard(call["id"])
                send_call(self._step, call["id"], call["name"], call["args"])

    def on_tool_end(self, output: Any, **kwargs: Any) -> None:
        if isinstance(output, ToolMessage):
            self._answered.discard(output.tool_call_id)  # some providers reuse ids
        self.send_results(output)

    def send_results(self, value: Any, only: str | None = None) -> None:
        """Send the new results in what a tool or a node returns; with `only`, that of one call."""
        for one in _messages_in(value) if self._has_tools else ():
            if isinstance(one, ToolMessage) and (id := one.tool_call_id) not in self._answered and only in (None, id):
                self._answered.add(id)
                send_result(self._step, id, one.name or self._open.get(id, ""), one.content)

    def tap_output_aiter(self, run_id: Any, output: AsyncIterator[Any]) -> AsyncIterator[Any]:
        return output

    def tap_output_iter(self, run_id: Any, output: Iterator[Any]) -> Iterator[Any]:
        return output


def _messages_in(value: Any, depth: int = 4) -> Iterator[BaseMessage]:
    value = value.update if isinstance(value, Command) else value
    if isinstance(value, BaseMessage):
        yield value
    elif isinstance(value, dict) and value.get("role") == "tool" and "tool_call_id" in value:
        yield ToolMessage(str(value.get("content")), tool_call_id=str(value["tool_call_id"]), name=value.get("name"))
    elif isinstance(value, dict | list | tuple) and depth:
        for one in value.values() if isinstance(value, dict) else value:
            yield from _messages_in(one, depth - 1)


sender: ContextVar[Sender | None] = ContextVar("osprotocol_langchain_sender", default=None)
register_configure_hook(sender, inheritable=False)
