"""The model of a Pydantic AI agent while a step asks it."""

from __future__ import annotations

import copy
from collections.abc import AsyncGenerator, AsyncIterator, Iterator, Sequence
from contextlib import asynccontextmanager
from itertools import takewhile
from typing import Any, cast

from pydantic_ai.exceptions import ModelHTTPError
from pydantic_ai.messages import ModelMessage, ModelResponse, PartDeltaEvent, PartStartEvent, TextPart, TextPartDelta
from pydantic_ai.models import Model, ModelRequestParameters, StreamedResponse
from pydantic_ai.models.fallback import FallbackModel
from pydantic_ai.models.wrapper import WrapperModel
from pydantic_ai.settings import ModelSettings
from pydantic_ai.tools import RunContext

from osprotocol.agents._hosted import warn
from osprotocol.agents._pydantic_ai.run import AgentRun, call_of
from osprotocol.agents._pydantic_ai.usage import spend_response
from osprotocol.agents._transcript import Draft, Said
from osprotocol.agents._usage import names_usage_option
from osprotocol.context import CurrentStep


class AskedInStep(WrapperModel):
    """A model that is asked in a step, which tells what was spent, and what the model writes."""

    def __init__(self, wrapped: Model, step: CurrentStep, run: AgentRun) -> None:
        super().__init__(wrapped)
        self._step = step
        self._run, self._transcript = run, run.transcript

    async def request(
        self,
        messages: list[ModelMessage],
        model_settings: ModelSettings | None,
        model_request_parameters: ModelRequestParameters,
    ) -> ModelResponse:
        if self._transcript.stream and isinstance(self.wrapped, FallbackModel):  # it abandons no stream that has begun
            fallback = copy.copy(self.wrapped)
            fallback.models = [AskedInStep(one, self._step, self._run) for one in fallback.models]
            return await fallback.request(messages, model_settings, model_request_parameters)
        if self._transcript.stream:
            try:
                async with self.request_stream(messages, model_settings, model_request_parameters) as stream:
                    async for _ in stream:
                        pass
                return stream.get()
            except ModelHTTPError as error:
                if not names_usage_option(error):  # which Pydantic AI sends with every stream
                    raise
            warn(f"model {self.model_name!r} does not stream, because its server rejects stream_options", in_steps=True)
        response = await super().request(messages, model_settings, model_request_parameters)
        spend_response(self._step, response)
        if self._transcript.stream and not self._run.hides_tokens:
            self._transcript.revise(self._transcript.draft(), said_in(response))
        return response

    @asynccontextmanager
    async def request_stream(
        self,
        messages: list[ModelMessage],
        model_settings: ModelSettings | None,
        model_request_parameters: ModelRequestParameters,
        run_context: RunContext[Any] | None = None,
    ) -> AsyncGenerator[StreamedResponse]:
        self._transcript.send_results(results_in(messages))
        draft = self._transcript.draft() if self._transcript.stream else None
        shown = None if self._run.hides_tokens else draft
        asked = super().request_stream(messages, model_settings, model_request_parameters, run_context)
        try:
            async with asked as stream:
                yield stream if shown is None else cast(StreamedResponse, _Sent(stream, shown))
        except Exception:
            if shown is not None:
                self._transcript.fail(shown)
            raise
        spend_response(self._step, stream.get())
        if shown is not None:
            self._transcript.revise(shown, said_in(stream.get()))


def said_in(response: ModelResponse) -> Said:
    """What the stream shows of a response."""
    text = "".join(part.content for part in response.parts if isinstance(part, TextPart))
    return Said(text, [*map(call_of, response.tool_calls)])


def results_in(messages: Sequence[ModelMessage]) -> Iterator[tuple[str, Any]]:
    """The results that follow the last response."""
    for message in takewhile(lambda one: not isinstance(one, ModelResponse), reversed(messages)):
        for part in message.parts:
            if part.part_kind in ("tool-return", "retry-prompt"):
                yield part.tool_call_id, part.content


class _Sent:
    """A stream whose text also goes to `Execution.parts`, whoever reads it."""

    def __init__(self, stream: StreamedResponse, draft: Draft) -> None:
        vars(self).update(_stream=stream, _draft=draft)

    def __getattr__(self, name: str) -> Any:
        return getattr(self._stream, name)

    def __setattr__(self, name: str, value: Any) -> None:
        setattr(self._stream, name, value)

    async def __aiter__(self) -> AsyncIterator[Any]:
        async for event in self._stream:
            if isinstance(event, PartStartEvent) and isinstance(event.part, TextPart):
                self._draft.write(event.part.content)
            elif isinstance(event, PartDeltaEvent) and isinstance(event.delta, TextPartDelta):
                self._draft.write(event.delta.content_delta)
            yield event
