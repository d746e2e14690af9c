"""Makes a step of each request to a model of the OpenAI Agents SDK.

During `run_agent`, the SDK gets a proxy whenever it reads a model or a model provider; see `proxies.py`. The proxy runs
the request as the step ``<agent>.model``, charges its tokens to the run's budget, and streams its text if that is
enabled. The codecs at the end store responses as the provider sent them.

In a proxy, `_target` is the real model or provider, and `_scope` is the state of the agent's run (`scope.py`). The
scope's *transcript* remembers what was streamed, as one *draft* per response (`agents/_transcript.py`).
"""

from collections.abc import AsyncIterator, Awaitable, Callable
from dataclasses import fields, replace
from functools import partial
from typing import Any

from agents import (
    Agent,
    Model,
    ModelBehaviorError,
    ModelProvider,
    ModelResponse,
    OpenAIResponsesModel,
    RetryDecision,
    RunConfig,
    Usage,
)
from agents.usage import RequestUsage
from openai import BaseModel
from openai.types.responses import Response, ResponseStreamEvent, ResponseUsage
from pydantic_core import to_jsonable_python

from osprotocol._legacy.agents import is_old_journal
from osprotocol.agents._calls import ModelToolCall, ResponseCalls
from osprotocol.agents._hosted import as_step, is_hosted, is_recorded, record_of
from osprotocol.agents._openai.proxies import Proxy, Substitute, register_substitutes
from osprotocol.agents._openai.scope import AgentScope, ToolCall
from osprotocol.agents._prices import spend
from osprotocol.agents._transcript import StreamedMessage
from osprotocol.agents._usage import UsageRequest
from osprotocol.codec import StepCodec
from osprotocol.context import current_step
from osprotocol.errors import InvalidOptionError

_TOKEN_COUNT_FIELDS = ("input_tokens", "output_tokens", "total_tokens")
_FAILURE_EVENT_TYPES = ("response.failed", "response.incomplete", "response.error", "error")
"""The types of the stream events that mean that a response has failed."""


def install() -> None:
    """Register the proxies that turn model requests into steps during `run_agent`."""
    register_substitutes(Agent, model=_ModelInSteps.wrap)
    register_substitutes(
        RunConfig, model=_config_substitute(_ModelInSteps), model_provider=_config_substitute(_ProviderInSteps)
    )
    register_substitutes(RetryDecision, delay=_retry_delay)


def _config_substitute(proxy: type[Proxy]) -> Substitute:
    """Return the substitute for a field of `RunConfig`, which wraps the field's value in the class `proxy`."""

    def read(scope: AgentScope, config: RunConfig, value: Any) -> Any:
        is_inner_config = config.model_provider is not scope.options.provider
        return value if is_inner_config and is_old_journal() else proxy.wrap(scope, config, value)

    return read


def _retry_delay(scope: AgentScope, decision: RetryDecision, delay: float | None) -> float | None:
    """Return the delay before the SDK retries a request, which is 0 if the journal already has that retry."""
    return 0.0 if is_recorded(scope.step_name("model", None), None) else delay


class _ProviderInSteps(Proxy):
    """A proxy for a model provider that wraps each model that the provider returns."""

    _target: ModelProvider

    def get_model(self, model_name: str | None) -> Any:
        return _ModelInSteps(self._scope, model_name, self._target.get_model(model_name))


class _ModelInSteps(Proxy):
    """A proxy that runs a model's requests as steps.

    Its `_owner` is the agent or config that holds the model. For a model from a provider, it is the requested name, or
    None for the provider's default.
    """

    _target: Model

    async def get_response(self, *args: Any, **kwargs: Any) -> ModelResponse:
        # This is already inside a step: a tool runs an agent with a config into which the SDK has copied this proxy.
        if not is_hosted():
            return await self._target.get_response(*args, **kwargs)

        async def ask() -> ModelResponse:
            if self._scope.transcript.stream:
                response = _response_of(await self._collect_events(args, kwargs))
            else:
                response = await self._target.get_response(*args, **kwargs)
            self._spend(response.usage)
            return response

        return await self._request_as_step(ask, _Responses())

    async def stream_response(self, *args: Any, **kwargs: Any) -> AsyncIterator[Any]:
        """Yield the events of a response, but only after the step has stored them all.

        The SDK calls this for `run_streamed`, and for an agent that is used as a tool with ``on_stream``.
        """
        if is_old_journal():
            raise InvalidOptionError("on_stream", "was not possible in the release that began this run")
        # The scope of an inner agent streams nothing until the SDK asks for a stream.
        self._scope.transcript.stream = self._scope.options.streams

        async def ask() -> list[Any]:
            events = await self._collect_events(args, kwargs)
            self._spend(_response_of(events).usage)
            return events

        for event in await self._request_as_step(ask, _EventsCodec()):
            yield event

    async def _request_as_step(self, request: Callable[[], Awaitable[Any]], codec: StepCodec[Any]) -> Any:
        """Execute or replay a request as a step, and start the scope's next turn with the response.

        Return what `request` returns, which is a `ModelResponse` or a list of stream events.
        """
        # Raise any earlier error about an unsupported tool, which the SDK may have swallowed.
        self._scope.options.raise_rejection()
        name, settings = self._scope.step_name("model", None), self._scope.options.model
        scope, transcript = self._scope, self._scope.transcript
        # Forget the previous request's drafts, so that the list shows below whether this step has made a draft.
        transcript.unsettled.clear()
        # Requests follow one another, so their steps need nothing but the name to identify them, hence the None.
        step_record = record_of(name, None) if transcript.stream else None
        step_result = await as_step(name, None, request, codec=codec, settings=settings, raises=(Exception,))
        response = _response_of(step_result) if isinstance(step_result, list) else step_result
        scope.begin_turn(response.output)
        message = _said_in(response)
        # Create the records of the response's tool calls. The list identifies the response.
        scope.calls = ResponseCalls([scope.turn, response.response_id], message.calls)
        # A replayed step has made no draft, so tell the transcript what an earlier pass has streamed.
        if step_record is not None and not transcript.unsettled:
            transcript.revise(transcript.replayed(step_record), message, is_sent=True)
        return step_result

    async def _collect_events(self, args: Any, kwargs: Any) -> list[Any]:
        """Stream a response from the model and return all its events. Send its text to the run's stream, if enabled."""
        transcript = self._scope.transcript
        if not transcript.stream:
            return [event async for event in self._target.stream_response(*args, **kwargs)]
        # The input has the tool results in their final form, after all guardrails. The SDK passes it by name or as the
        # second argument.
        self._scope.send_results(kwargs["input"] if "input" in kwargs else args[1])
        events, draft = [], transcript.draft()
        async for event in self._stream_with_usage(args, kwargs):
            events.append(event)
            if event.type == "response.output_text.delta":
                draft.write(event.delta)
        transcript.revise(draft, _said_in(_response_of(events)))
        return events

    def _stream_with_usage(self, args: Any, kwargs: Any) -> AsyncIterator[Any]:
        """Start a stream that includes token usage, unless the user has set that option or the server rejects it."""
        stream: Callable[..., AsyncIterator[Any]] = self._target.stream_response
        plain_stream = partial(stream, *args, **kwargs)
        # The SDK passes the settings by name or as the third argument.
        settings = kwargs["model_settings"] if "model_settings" in kwargs else args[2]
        extras = {*(settings.extra_body or ()), *(settings.extra_args or ())}
        has_chosen = settings.include_usage is not None or "stream_options" in extras
        # The streams of the Responses API always include usage.
        if has_chosen or isinstance(self._target, OpenAIResponsesModel):
            return plain_stream()
        settings = replace(settings, include_usage=True)
        if "model_settings" in kwargs:
            stream_with_usage = partial(plain_stream, model_settings=settings)
        else:
            stream_with_usage = partial(stream, *args[:2], settings, *args[3:], **kwargs)
        # `UsageRequest` remembers by this key which models have rejected the option. A provider creates a new model
        # object for each request, so its models are identified by name.
        model_key = (self._scope, self._owner if isinstance(self._owner, str | None) else id(self._target))
        return UsageRequest(model_key).stream(stream_with_usage, plain_stream)

    def _spend(self, usage: Usage) -> None:
        """Charge the tokens of a response to the running step."""
        name = getattr(self._target, "model", None)
        if not isinstance(name, str):
            name = self._owner if isinstance(self._owner, str) else type(self._target).__name__
        details = usage.input_tokens_details
        spend(
            current_step(),
            name,
            # Tokens that appear only in the total count as input.
            input_tokens=max(usage.input_tokens, usage.total_tokens - usage.output_tokens),
            output_tokens=usage.output_tokens,
            cache_read_tokens=getattr(details, "cached_tokens", None) or 0,
            cache_write_tokens=getattr(details, "cache_write_tokens", None) or 0,
        )


def _said_in(response: ModelResponse) -> StreamedMessage:
    """Return the text of a response and the tool calls in it that this process has to execute."""
    text, calls = "", []
    for item in map(_dump, response.output):
        if item.get("type") == "message":
            text += "".join(part.get("text") or "" for part in item.get("content") or ())
        elif "call_id" in item and item["type"].endswith("_call"):
            name = item.get("name") or item["type"].removesuffix("_call")
            # Function, custom, shell and patch calls each keep their arguments in a different field.
            raw_arguments = item.get("arguments") or item.get("input") or item.get("action") or item.get("operation")
            arguments = (
                raw_arguments
                if isinstance(raw_arguments, dict)
                else ToolCall.from_text(name, "", str(raw_arguments or "")).arguments
            )
            calls.append(ModelToolCall(item["call_id"], name, arguments))
    return StreamedMessage(text, calls)


def _response_of(events: list[Any]) -> ModelResponse:
    """Assemble the response from a model's stream events.

    Raises:
        ModelBehaviorError: the response has failed or is incomplete.
    """
    for event in events:
        if event.type in _FAILURE_EVENT_TYPES:
            failed = getattr(event, "response", None)
            reason = event if failed is None else failed.error or failed.incomplete_details
            raise ModelBehaviorError(f"the response of the model ended with {event.type}: {reason}")
    response = next((event.response for event in events if event.type == "response.completed"), None)
    if response is None:
        raise ModelBehaviorError("the model ended its response early")
    # Some providers leave the final output empty, and send its items only as separate events.
    output = response.output or [event.item for event in events if event.type == "response.output_item.done"]
    usage = load_usage({"requests": 1, **(_dump(response.usage) or {})})
    return ModelResponse(output=output, usage=usage, response_id=response.id)


def _dump(value: Any) -> Any:
    """Return a provider's data as JSON data, just as it arrived.

    The OpenAI client does not validate responses, so fields may be missing or unknown.
    """
    if hasattr(value, "model_dump"):
        return value.model_dump(mode="json", by_alias=True, exclude_unset=True, warnings=False)
    return to_jsonable_python(value)


def dump_usage(usage: Usage | RequestUsage) -> dict[str, Any]:
    """Convert the SDK's usage object to JSON data."""
    values = {field.name: getattr(usage, field.name) for field in fields(usage)}
    return {
        name: [dump_usage(entry) for entry in value] if name == "request_usage_entries" else _dump(value)
        for name, value in values.items()
    }


def load_usage(data: dict[str, Any]) -> Usage:
    """Build a `Usage` from the result of `dump_usage` or from a provider's usage data."""
    entries = [RequestUsage(**_token_fields(entry)) for entry in data.get("request_usage_entries", ())]
    return Usage(requests=data.get("requests", 0), request_usage_entries=entries, **_token_fields(data))


def _token_fields(data: dict[str, Any]) -> dict[str, Any]:
    """Return the token fields of a usage object, with zeros for those that the data lacks."""
    usage, empty = ResponseUsage.model_construct(**data), Usage()
    return {name: getattr(usage, name) or 0 for name in _TOKEN_COUNT_FIELDS} | {
        name: getattr(usage, name) or getattr(empty, name) for name in ("input_tokens_details", "output_tokens_details")
    }


class _Responses(StepCodec[ModelResponse]):
    """The codec for a whole response. It loads with ``model_construct``, which like the client does not validate."""

    def dump(self, value: ModelResponse) -> Any:
        data = {"output": [_dump(item) for item in value.output], "usage": dump_usage(value.usage)}
        return data | {
            field.name: _dump(getattr(value, field.name)) for field in fields(value) if field.name not in data
        }

    def load(self, data: Any) -> ModelResponse:
        value_by_field = {field.name: data[field.name] for field in fields(ModelResponse) if field.name in data}
        output = Response.model_construct(output=data["output"]).output
        return ModelResponse(**value_by_field | {"output": output, "usage": load_usage(data["usage"])})


# This model exists so that the client's ``model_construct`` picks the right class for each stored event.
class _Stream(BaseModel):
    events: list[ResponseStreamEvent]


class _EventsCodec(StepCodec[list[Any]]):
    """The codec for the events of a streamed response."""

    def dump(self, value: list[Any]) -> Any:
        return [_dump(event) for event in value]

    def load(self, data: Any) -> list[Any]:
        return _Stream.model_construct(events=data).events
