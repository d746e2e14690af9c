"""Wraps the model of a Pydantic AI agent while a step calls it, to stream its output and count its cost.

`Durable.get_wrapper_model` in `agents/pydantic_ai.py` applies the wrapper, only inside steps. Output goes to the agent
run's `Transcript` (`agents/_transcript.py`), where each response is a *draft* that can still be corrected or withdrawn.
`Transcript.revise` makes a draft show a whole message, and sends only what readers lack.

`transcript.stream` is the user's option that turns streaming on. `run.hides_tokens` means that another capability may
filter the text, so nothing is sent from here; `Durable` sends the whole response later.
"""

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
from osprotocol.agents._transcript import Draft, StreamedMessage
from osprotocol.agents._usage import mentions_usage_option
from osprotocol.context import CurrentStep


class AskedInStep(WrapperModel):
    """A model that charges each response to a step, and streams the response if `Durable` has `stream` set."""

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
        """Return a whole response. If the run streams, make a streaming request, so that text is sent as it arrives."""
        # A `FallbackModel` does not switch models once a stream has begun. Make a plain request to it, and let each of
        # its models stream, so that it still falls back after a failure in mid-stream.
        if self._transcript.stream and isinstance(self.wrapped, FallbackModel):
            fallback = copy.copy(self.wrapped)
            fallback.models = [AskedInStep(model, self._step, self._run) for model in fallback.models]
            return await fallback.request(messages, model_settings, model_request_parameters)
        if self._transcript.stream:
            try:
                async with self.request_stream(messages, model_settings, model_request_parameters) as stream:
                    async for _ in stream:
                        pass
                return stream.get()
            except ModelHTTPError as error:
                # Pydantic AI sends the usage option with every streaming request. If the server rejects it, do without
                # streaming.
                if not mentions_usage_option(error):
                    raise
            warn(f"model {self.model_name!r} does not stream, because its server rejects stream_options", in_steps=True)
        # Streaming is off, or the server has just rejected it.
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
        """Open a streamed response, and copy its text to the run's stream. Withdraw the text if the request fails."""
        # Tool results that reach the model have passed all filters, so they may be streamed.
        self._transcript.send_results(results_in(messages))
        draft = self._transcript.draft() if self._transcript.stream else None
        live_draft = None if self._run.hides_tokens else draft
        opening = super().request_stream(messages, model_settings, model_request_parameters, run_context)
        try:
            async with opening as stream:
                yield stream if live_draft is None else cast(StreamedResponse, _TeeStream(stream, live_draft))
        except Exception:
            if live_draft is not None:
                self._transcript.fail(live_draft)
            raise
        spend_response(self._step, stream.get())
        if live_draft is not None:
            self._transcript.revise(live_draft, said_in(stream.get()))


def said_in(response: ModelResponse) -> StreamedMessage:
    """Return the text and the tool calls of a response, as the stream shows them."""
    text = "".join(part.content for part in response.parts if isinstance(part, TextPart))
    return StreamedMessage(text, [*map(call_of, response.tool_calls)])


def results_in(messages: Sequence[ModelMessage]) -> Iterator[tuple[str, Any]]:
    """Yield the call id and the content of each tool result or retry prompt after the last model response."""
    for message in takewhile(lambda candidate: not isinstance(candidate, ModelResponse), reversed(messages)):
        for part in message.parts:
            if part.part_kind in ("tool-return", "retry-prompt"):
                yield part.tool_call_id, part.content


class _TeeStream:
    """A proxy for a streamed response that writes its text to a draft as it is iterated."""

    def __init__(self, stream: StreamedResponse, draft: Draft) -> None:
        # Bypass `__setattr__`, which forwards to the stream.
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
