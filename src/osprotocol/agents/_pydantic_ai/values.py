"""How the results and errors of Pydantic AI's operations are stored."""

from __future__ import annotations

from dataclasses import replace
from typing import Any

from pydantic_ai import exceptions
from pydantic_ai.durable_exec import JSON_CODEC, CallToolResult, DurabilityCodec
from pydantic_core import PydanticSerializationError, to_jsonable_python

from osprotocol._values.tagged.objects import UnstorableError, dump_tagged, load_tagged
from osprotocol.agents._hosted import warn
from osprotocol.codec import StepCodec

_HANDLED = (
    exceptions.ModelAPIError,
    exceptions.RetryModelRequest,
    exceptions.UnexpectedModelBehavior,
    exceptions.UserError,
)
"""Errors that capabilities and users' code tell apart, for example to ask another model."""
_TYPED, _LOSS = "typed_result", "lost_type"


class WithTypes(DurabilityCodec):
    """The JSON of Pydantic AI. Where that turns the result of a tool into something else, its types are stored too."""

    def dump(self, tp: Any, value: Any) -> Any:
        result = getattr(value, "result", None) if tp is CallToolResult else None
        if result is None or type(result) in (str, int, bool):
            return JSON_CODEC.dump(tp, value)
        try:
            data = JSON_CODEC.dump(tp, value)
        except (PydanticSerializationError, UnicodeDecodeError):  # a hook may still turn it into text
            return JSON_CODEC.dump(tp, replace(value, result=None)) | {_TYPED: dump_tagged(result)}
        try:
            typed = dump_tagged(result)
        except UnstorableError as error:
            return data | {
                _LOSS: f"a tool has returned a {type(result).__name__}, of which only the JSON is kept: {error}"
            }
        return data if typed == dump_tagged(JSON_CODEC.load(tp, data).result) else data | {_TYPED: typed}

    def load(self, tp: Any, payload: Any) -> Any:
        value = JSON_CODEC.load(tp, payload)
        if tp is not CallToolResult:
            return value
        if _LOSS in payload:
            warn(payload[_LOSS])
        return replace(value, result=load_tagged(payload[_TYPED])) if _TYPED in payload else value


class AsJson(StepCodec[Any]):
    """Results are JSON already. Errors of Pydantic AI come back as themselves."""

    def dump(self, value: Any) -> Any:
        return value

    def load(self, data: Any) -> Any:
        return data

    def dump_error(self, error: Exception) -> Any:
        name = type(error).__name__
        if not isinstance(error, _HANDLED) or not hasattr(exceptions, name):
            return None
        facts = {key: value for key, value in vars(error).items() if not key.startswith("_")}
        told = {"type": name, "http": isinstance(error, exceptions.ModelHTTPError), "args": error.args, "facts": facts}
        return to_jsonable_python(told, fallback=str)

    def load_error(self, data: Any) -> Exception:
        kind = getattr(exceptions, data["type"])
        if data["http"] and not issubclass(kind, exceptions.ModelHTTPError):  # told by the name of its category
            kind = type(exceptions.ModelHTTPError.for_category(kind, status_code=0, model_name=""))
        error: Exception = kind.__new__(kind, *data["args"])
        error.__dict__.update(data["facts"])
        return error
