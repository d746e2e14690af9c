"""A chat model of LangChain that says what a script tells it to."""

from collections.abc import AsyncIterator, Callable, Sequence
from typing import Any

from langchain_core.language_models import BaseChatModel
from langchain_core.messages import AIMessage, AIMessageChunk, BaseMessage
from langchain_core.outputs import ChatGeneration, ChatGenerationChunk, ChatResult

Script = Callable[[int, list[BaseMessage]], AIMessage]
"""Gives the answer for the number of answers that a conversation has, and for its messages."""


class Scripted(BaseChatModel):
    """A model without a network."""

    script: Script

    @property
    def _llm_type(self) -> str:
        return "scripted"

    def bind_tools(self, tools: Sequence[Any], **kwargs: Any) -> Any:
        """The script knows its tools."""
        return self

    def _generate(self, messages: list[BaseMessage], *args: Any, **kwargs: Any) -> ChatResult:
        turn = sum(isinstance(message, AIMessage) for message in messages)
        return ChatResult(generations=[ChatGeneration(message=self.script(turn, messages))])


class Streaming(Scripted):
    """A model that gives its text word by word if somebody listens."""

    async def _astream(
        self, messages: list[BaseMessage], *args: Any, **kwargs: Any
    ) -> AsyncIterator[ChatGenerationChunk]:
        for word in self.script(0, messages).text.split(" "):
            yield ChatGenerationChunk(message=AIMessageChunk(f"{word} "))


def calls(*several: tuple[str, str, dict[str, Any]]) -> AIMessage:
    """An answer that calls tools: their ids, names and arguments."""
    return AIMessage("", tool_calls=[{"id": id, "name": name, "args": args} for id, name, args in several])
