"""Models with a `stream_usage` field, such as `ChatOpenAI` at another base URL, stream no usage unless it is set."""

from __future__ import annotations

import re
from collections.abc import AsyncIterator, Iterator, Mapping
from contextvars import ContextVar
from functools import partial
from typing import Any

from langchain_core.language_models import BaseChatModel

from osprotocol.agents._usage import UsageRequest

_FIELD = "stream_usage"
_RESPONSES_API = re.compile(r"use_responses_api(=|': )True|responses/v1")
"""Its streams always have their usage."""
asks_for_usage: ContextVar[bool] = ContextVar("osprotocol_langchain_asks_for_usage", default=False)
"""Whether a durable model is called here, and we have turned its streaming on."""


def needs_asking(kind: Any) -> bool:
    """Whether the streams of a class of models lack their usage by default."""
    can_stream = kind._stream is not BaseChatModel._stream
    return can_stream and _FIELD in kind.model_fields and not kind.model_fields[_FIELD].default


class AskingForUsage:
    """Part of the type of a durable model that `needs_asking`. Callbacks and caches see one unchanged request."""

    __slots__ = ()

    def _astream(self, *args: Any, **kwargs: Any) -> AsyncIterator[Any]:
        plain = partial(super()._astream, *args, **kwargs)  # type: ignore[misc]
        if (asking := _asking_copy(self, kwargs)) is None:
            return plain()
        return _request_to(self).stream(partial(asking._astream, *args, **kwargs), plain)

    def _stream(self, *args: Any, **kwargs: Any) -> Iterator[Any]:
        plain = partial(super()._stream, *args, **kwargs)  # type: ignore[misc]
        if (asking := _asking_copy(self, kwargs)) is None:
            return plain()
        return _request_to(self).stream_blocking(partial(asking._stream, *args, **kwargs), plain)


def _asking_copy(model: Any, options: Mapping[str, Any]) -> Any:
    """None unless it is for us to ask."""
    is_set = _FIELD in model.model_fields_set and model.stream_usage is not None
    own = {"extra_body": getattr(model, "extra_body", None), **getattr(model, "model_kwargs", {})}
    if is_set or not asks_for_usage.get() or _has_choice(own | dict(options)):
        return None
    return model.model_copy(update={_FIELD: True})


def _request_to(model: Any) -> UsageRequest:
    return UsageRequest((getattr(model, "openai_api_base", None), getattr(model, "model_name", None)))


def _has_choice(options: Mapping[str, Any]) -> bool:
    """Whether the options of a request say if it is to have usage."""
    return options.get(_FIELD) is not None or "stream_options" in {*options, *(options.get("extra_body") or ())}


def would_lose_usage(serialized: Mapping[str, Any], options: Mapping[str, Any]) -> bool:
    """Whether a call, as a callback hears of it, would lack its usage only because we make it stream."""
    if asks_for_usage.get() or options.get("stream") or _has_choice(options):
        return False
    fields = str(serialized.get("kwargs") or serialized.get("repr"))  # a class that is not serializable has the second
    if _FIELD in fields or _RESPONSES_API.search(fields):
        return False
    name = serialized.get("id", [""])[-1]
    return any(kind.__name__ == name and needs_asking(kind) for kind in _subclasses(BaseChatModel))


def _subclasses(base: type[Any]) -> Iterator[type[Any]]:
    for kind in base.__subclasses__():
        yield kind
        yield from _subclasses(kind)
