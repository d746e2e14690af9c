"""The model of a Pydantic AI agent while a step asks it."""

from __future__ import annotations

from collections.abc import AsyncGenerator, AsyncIterator, Iterator
from contextlib import asynccontextmanager
from typing import Any, cast

from pydantic_ai.messages import ModelMessage, ModelResponse, PartDeltaEvent, PartStartEvent, TextPart, TextPartDelta
from pydantic_ai.models import Model, ModelRequestParameters, StreamedResponse
from pydantic_ai.models.wrapper import WrapperModel
from pydantic_ai.settings import ModelSettings
from pydantic_ai.tools import RunContext

from osprotocol.agents._pydantic_ai.usage import spend_response
from osprotocol.agents._streaming import EVENTS, Stream, send_call, send_open_results
from osprotocol.context import CurrentStep


class AskedInStep(WrapperModel):
    """A model that is asked in a step, which tells what was spent, and what the model writes."""

    def __init__(self, wrapped: Model, step: CurrentStep, *, streams: Stream) -> None:
        super().__init__(wrapped)
        self._step = step
        self._streams = streams

    async def request(
        self,
        messages: list[ModelMessage],
        model_settings: ModelSettings | None,
        model_request_parameters: ModelRequestParameters,
    ) -> ModelResponse:
        if not self._streams:
            response = await super().request(messages, model_settings, model_request_parameters)
            spend_response(self._step, response)
            return response
        async with self.request_stream(messages, model_settings, model_request_parameters) as stream:
            async for _ in stream:
                pass
        return stream.get()

    @asynccontextmanager
    async def request_stream(
        self,
        messages: list[ModelMessage],
        model_settings: ModelSettings | None,
        model_request_parameters: ModelRequestParameters,
        run_context: RunContext[Any] | None = None,
    ) -> AsyncGenerator[StreamedResponse]:
        if self._streams == EVENTS:
            send_open_results(self._step, _results_in(messages[-1]))
        async with super().request_stream(messages, model_settings, model_request_parameters, run_context) as stream:
            yield cast(StreamedResponse, _Sent(stream, self._step)) if self._streams else stream
        spend_response(self._step, stream.get())
        for call in stream.get().tool_calls if self._streams == EVENTS else ():
            send_call(self._step, call.tool_call_id, call.tool_name, call.args)


def _results_in(message: ModelMessage) -> Iterator[tuple[str, Any]]:
    for part in message.parts:
        if part.part_kind in ("tool-return", "retry-prompt"):
            yield part.tool_call_id, part.content


class _Sent:
    """A stream whose text also goes to `Execution.parts`, whoever reads it."""

    def __init__(self, stream: StreamedResponse, step: CurrentStep) -> None:
        vars(self).update(_stream=stream, _step=step)

    def __getattr__(self, name: str) -> Any:
        return getattr(self._stream, name)

    def __setattr__(self, name: str, value: Any) -> None:
        setattr(self._stream, name, value)

    async def __aiter__(self) -> AsyncIterator[Any]:
        async for event in self._stream:
            if isinstance(event, PartStartEvent) and isinstance(event.part, TextPart):
                self._step.send(event.part.content)
            elif isinstance(event, PartDeltaEvent) and isinstance(event.delta, TextPartDelta):
                self._step.send(event.delta.content_delta)
            yield event
