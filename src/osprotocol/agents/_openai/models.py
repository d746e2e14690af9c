"""Requests to the models of the OpenAI Agents SDK, as steps."""

from __future__ import annotations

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

from osprotocol.agents import _calls
from osprotocol.agents._calls import ModelToolCall
from osprotocol.agents._hosted import as_step, is_hosted, is_old_journal, is_recorded, record_of
from osprotocol.agents._openai.proxies import Proxy, Substitute, substitute
from osprotocol.agents._openai.scope import Scope, ToolCall
from osprotocol.agents._prices import spend
from osprotocol.agents._transcript import Said
from osprotocol.agents._usage import UsageRequest
from osprotocol.codec import StepCodec
from osprotocol.context import current_step
from osprotocol.errors import InvalidOptionError

_COUNTS = ("input_tokens", "output_tokens", "total_tokens")
_FAILED = ("response.failed", "response.incomplete", "response.error", "error")


def install() -> None:
    """Make requests to models steps in `run_agent`."""
    substitute(Agent, model=_ModelInSteps.of)
    substitute(RunConfig, model=_configured(_ModelInSteps), model_provider=_configured(_ProviderInSteps))
    substitute(RetryDecision, delay=_delay)


def _configured(proxy: type[Proxy]) -> Substitute:
    def read(scope: Scope, config: RunConfig, value: Any) -> Any:
        # Releases up to 62416b8 made no steps for the own configuration of an agent as a tool.
        is_own = config.model_provider is not scope.options.provider
        return value if is_own and is_old_journal() else proxy.of(scope, config, value)

    return read


def _delay(scope: Scope, decision: RetryDecision, delay: float | None) -> float | None:
    """A replay does not wait again before a request whose outcome it has."""
    return 0.0 if is_recorded(scope.step_name("model", None), None) else delay


class _ProviderInSteps(Proxy):
    _target: ModelProvider

    def get_model(self, model_name: str | None) -> Any:
        return _ModelInSteps(self._scope, model_name, self._target.get_model(model_name))


class _ModelInSteps(Proxy):
    _target: Model

    async def get_response(self, *args: Any, **kwargs: Any) -> ModelResponse:
        if not is_hosted():  # the SDK has put the proxy into a configuration, with which a tool runs an agent
            return await self._target.get_response(*args, **kwargs)

        async def ask() -> ModelResponse:
            if self._scope.transcript.stream:
                response = _response_of(await self._events(args, kwargs))
            else:
                response = await self._target.get_response(*args, **kwargs)
            self._spend(response.usage)
            return response

        return await self._step(ask, _Responses())

    async def stream_response(self, *args: Any, **kwargs: Any) -> AsyncIterator[Any]:
        """For `run_streamed`, and agents as tools with ``on_stream``. The events come once they are stored."""
        if is_old_journal():
            raise InvalidOptionError("on_stream", "was not possible in the release that began this run")
        self._scope.transcript.stream = self._scope.options.streams

        async def ask() -> list[Any]:
            events = await self._events(args, kwargs)
            self._spend(_response_of(events).usage)
            return events

        for event in await self._step(ask, _Events()):
            yield event

    async def _step(self, ask: Callable[[], Awaitable[Any]], codec: StepCodec[Any]) -> Any:
        self._scope.options.raise_rejection()
        name, settings = self._scope.step_name("model", None), self._scope.options.model
        scope, transcript = self._scope, self._scope.transcript
        transcript.unsettled.clear()
        recorded = record_of(name, None) if transcript.stream else None
        found = await as_step(name, None, ask, codec=codec, settings=settings, raises=(Exception,))
        response = _response_of(found) if isinstance(found, list) else found
        scope.response, scope.outputs, scope.objections, scope.turn = response.output, {}, {}, scope.turn + 1
        said = _said_in(response)
        scope.calls = _calls.Response([scope.turn, response.response_id], said.calls)
        if recorded is not None and not transcript.unsettled:
            transcript.revise(transcript.replayed(recorded), said, is_sent=True)
        return found

    async def _events(self, args: Any, kwargs: Any) -> list[Any]:
        transcript = self._scope.transcript
        if not transcript.stream:
            return [event async for event in self._target.stream_response(*args, **kwargs)]
        self._scope.send_results(kwargs["input"] if "input" in kwargs else args[1])
        events, draft = [], transcript.draft()
        async for event in self._stream_with_usage(args, kwargs):
            events.append(event)
            if event.type == "response.output_text.delta":
                draft.write(event.delta)
        transcript.revise(draft, _said_in(_response_of(events)))
        return events

    def _stream_with_usage(self, args: Any, kwargs: Any) -> AsyncIterator[Any]:
        stream: Callable[..., AsyncIterator[Any]] = self._target.stream_response
        plain = partial(stream, *args, **kwargs)
        settings = kwargs["model_settings"] if "model_settings" in kwargs else args[2]
        extras = {*(settings.extra_body or ()), *(settings.extra_args or ())}
        has_chosen = settings.include_usage is not None or "stream_options" in extras
        if has_chosen or isinstance(self._target, OpenAIResponsesModel):  # whose streams always have it
            return plain()
        settings = replace(settings, include_usage=True)
        if "model_settings" in kwargs:
            asking = partial(plain, model_settings=settings)
        else:
            asking = partial(stream, *args[:2], settings, *args[3:], **kwargs)
        # A provider makes a new model for each request.
        model = (self._scope, self._owner if isinstance(self._owner, str | None) else id(self._target))
        return UsageRequest(model).stream(asking, plain)

    def _spend(self, usage: Usage) -> None:
        name = getattr(self._target, "model", None)
        if not isinstance(name, str):
            name = self._owner if isinstance(self._owner, str) else type(self._target).__name__
        details = usage.input_tokens_details
        spend(
            current_step(),
            name,
            input_tokens=max(usage.input_tokens, usage.total_tokens - usage.output_tokens),
            output_tokens=usage.output_tokens,
            cache_read_tokens=getattr(details, "cached_tokens", None) or 0,
            cache_write_tokens=getattr(details, "cache_write_tokens", None) or 0,
        )


def _said_in(response: ModelResponse) -> Said:
    """The text of a response, and the calls that this process has to make."""
    text, calls = "", []
    for item in map(_dump, response.output):
        if item.get("type") == "message":
            text += "".join(part.get("text") or "" for part in item.get("content") or ())
        elif "call_id" in item and item["type"].endswith("_call"):
            name = item.get("name") or item["type"].removesuffix("_call")
            given = item.get("arguments") or item.get("input") or item.get("action") or item.get("operation")
            arguments = given if isinstance(given, dict) else ToolCall.of_text(name, "", str(given or "")).arguments
            calls.append(ModelToolCall(item["call_id"], name, arguments))
    return Said(text, calls)


def _response_of(events: list[Any]) -> ModelResponse:
    """The response that a model has streamed."""
    for event in events:
        if event.type in _FAILED:
            why = getattr(event, "response", None)
            why = event if why is None else why.error or why.incomplete_details
            raise ModelBehaviorError(f"the response of the model ended with {event.type}: {why}")
    response = next((event.response for event in events if event.type == "response.completed"), None)
    if response is None:
        raise ModelBehaviorError("the model ended its response early")
    # Some providers send the items only one by one.
    output = response.output or [event.item for event in events if event.type == "response.output_item.done"]
    usage = load_usage({"requests": 1, **(_dump(response.usage) or {})})
    return ModelResponse(output=output, usage=usage, response_id=response.id)


def _dump(value: Any) -> Any:
    """Data of the provider as it came: the client validates none of it, so fields may be missing or unknown."""
    if hasattr(value, "model_dump"):
        return value.model_dump(mode="json", by_alias=True, exclude_unset=True, warnings=False)
    return to_jsonable_python(value)


def dump_usage(usage: Usage | RequestUsage) -> dict[str, Any]:
    """Usage as JSON data."""
    values = {field.name: getattr(usage, field.name) for field in fields(usage)}
    return {
        name: [dump_usage(one) for one in value] if name == "request_usage_entries" else _dump(value)
        for name, value in values.items()
    }


def load_usage(data: dict[str, Any]) -> Usage:
    """Usage from its JSON data."""
    entries = [RequestUsage(**_tokens(entry)) for entry in data.get("request_usage_entries", ())]
    return Usage(requests=data.get("requests", 0), request_usage_entries=entries, **_tokens(data))


def _tokens(data: dict[str, Any]) -> dict[str, Any]:
    usage, empty = ResponseUsage.model_construct(**data), Usage()
    return {name: getattr(usage, name) or 0 for name in _COUNTS} | {
        name: getattr(usage, name) or getattr(empty, name) for name in ("input_tokens_details", "output_tokens_details")
    }


class _Responses(StepCodec[ModelResponse]):
    def dump(self, value: ModelResponse) -> Any:
        data = {"output": [_dump(item) for item in value.output], "usage": dump_usage(value.usage)}
        return data | {one.name: _dump(getattr(value, one.name)) for one in fields(value) if one.name not in data}

    def load(self, data: Any) -> ModelResponse:
        known = {field.name: data[field.name] for field in fields(ModelResponse) if field.name in data}
        output = Response.model_construct(output=data["output"]).output
        return ModelResponse(**known | {"output": output, "usage": load_usage(data["usage"])})


class _Stream(BaseModel):
    events: list[ResponseStreamEvent]


class _Events(StepCodec[list[Any]]):
    def dump(self, value: list[Any]) -> Any:
        return [_dump(event) for event in value]

    def load(self, data: Any) -> list[Any]:
        return _Stream.model_construct(events=data).events
