"""Keeps a model's token usage available when osprotocol makes the model stream.

Some models, such as `ChatOpenAI` with a custom base URL, report no usage in a stream unless their field
``stream_usage`` is set. Streaming would then hide their tokens from the run's budget. For a durable model,
`_langchain/model.py` mixes in `AskingForUsage`, which sets the field. Other models cannot be changed, so `sending.py`
checks `would_lose_usage` and does not make them stream.
"""

import re
from collections.abc import AsyncIterator, Iterator, Mapping
from contextvars import ContextVar
from functools import partial
from typing import Any

from langchain_core.language_models import BaseChatModel

from osprotocol.agents._usage import UsageRequest

_FIELD = "stream_usage"
_RESPONSES_API = re.compile(r"use_responses_api(=|': )True|responses/v1")
"""Matches the serialized fields of a model that uses OpenAI's Responses API, whose streams always have usage."""
asks_for_usage: ContextVar[bool] = ContextVar("osprotocol_langchain_asks_for_usage", default=False)
"""Whether the current call is to a model with `AskingForUsage` that osprotocol has made stream."""


def omits_stream_usage(model_class: Any) -> bool:
    """Return whether a model class can stream, and omits the usage from its streams by default."""
    can_stream = model_class._stream is not BaseChatModel._stream
    return can_stream and _FIELD in model_class.model_fields and not model_class.model_fields[_FIELD].default


class AskingForUsage:
    """A mixin that requests usage in a model's streams, and repeats a request without it if the server rejects that.

    It overrides LangChain's innermost streaming methods, so callbacks and caches see one unchanged request.
    `UsageRequest` (`agents/_usage.py`) tries the stream with usage first, and falls back to the plain stream.
    """

    __slots__ = ()

    def _astream(self, *args: Any, **kwargs: Any) -> AsyncIterator[Any]:
        # The copy has this mixin too. It does not recurse further, because its field is set.
        plain_stream = partial(super()._astream, *args, **kwargs)  # type: ignore[misc]
        if (model_with_usage := _copy_with_usage(self, kwargs)) is None:
            return plain_stream()
        return _request_to(self).stream(partial(model_with_usage._astream, *args, **kwargs), plain_stream)

    def _stream(self, *args: Any, **kwargs: Any) -> Iterator[Any]:
        plain_stream = partial(super()._stream, *args, **kwargs)  # type: ignore[misc]
        if (model_with_usage := _copy_with_usage(self, kwargs)) is None:
            return plain_stream()
        return _request_to(self).stream_blocking(partial(model_with_usage._stream, *args, **kwargs), plain_stream)


def _copy_with_usage(model: Any, options: Mapping[str, Any]) -> Any:
    """Return a copy of a model with ``stream_usage`` on, or None if the request must stay unchanged.

    It stays unchanged if the user has set the option either way, or if osprotocol did not turn streaming on.
    """
    is_set = _FIELD in model.model_fields_set and model.stream_usage is not None
    model_options = {"extra_body": getattr(model, "extra_body", None), **getattr(model, "model_kwargs", {})}
    if is_set or not asks_for_usage.get() or _specifies_usage(model_options | dict(options)):
        return None
    return model.model_copy(update={_FIELD: True})


def _request_to(model: Any) -> UsageRequest:
    """Return a `UsageRequest` that identifies the model by its server and name, to remember a rejection."""
    return UsageRequest((getattr(model, "openai_api_base", None), getattr(model, "model_name", None)))


def _specifies_usage(options: Mapping[str, Any]) -> bool:
    """Return whether the options of a request already say whether to include usage."""
    return options.get(_FIELD) is not None or "stream_options" in {*options, *(options.get("extra_body") or ())}


def would_lose_usage(serialized: Mapping[str, Any], options: Mapping[str, Any]) -> bool:
    """Return whether a model call would lack its usage only because osprotocol makes it stream.

    A callback does not get the model itself. So this searches the `serialized` description and the invocation `options`
    that LangChain passes to ``on_chat_model_start``, and finds the model's class by name.
    """
    if asks_for_usage.get() or options.get("stream") or _specifies_usage(options):
        return False
    # LangChain describes a model that is not serializable by its ``repr`` instead of its ``kwargs``.
    fields_text = str(serialized.get("kwargs") or serialized.get("repr"))
    # If the field appears, the user has set it.
    if _FIELD in fields_text or _RESPONSES_API.search(fields_text):
        return False
    class_name = serialized.get("id", [""])[-1]
    return any(
        model_class.__name__ == class_name and omits_stream_usage(model_class)
        for model_class in _subclasses(BaseChatModel)
    )


def _subclasses(base: type[Any]) -> Iterator[type[Any]]:
    for subclass in base.__subclasses__():
        yield subclass
        yield from _subclasses(subclass)
