"""Serializes the results and errors of Pydantic AI's durable operations.

There are two layers. Pydantic AI first converts an operation's result to JSON data with `TypePreservingCodec`, which is
named in `Durable.engine_spec`. The step then stores that data, or an error, with `OperationCodec`. Together they give
hooks and user code the same Python types on replay as without `Durable`.
"""

from dataclasses import replace
from typing import Any

from pydantic_ai import exceptions
from pydantic_ai.durable_exec import JSON_CODEC, CallToolResult, DurabilityCodec
from pydantic_core import PydanticSerializationError, to_jsonable_python

from osprotocol._values.tagged.objects import UnstorableError, dump_tagged, load_tagged
from osprotocol.agents._hosted import warn
from osprotocol.codec import StepCodec

_PRESERVED_ERRORS = (
    exceptions.ModelAPIError,
    exceptions.RetryModelRequest,
    exceptions.UnexpectedModelBehavior,
    exceptions.UserError,
)
"""The errors that capabilities and user code catch by type, for example to fall back to another model."""
_TYPED_KEY, _LOSS_KEY = "typed_result", "lost_type"
"""Extra keys in a stored tool result: the result with type tags, and a warning that its type was lost."""


class TypePreservingCodec(DurabilityCodec):
    """Pydantic AI's JSON codec, extended to preserve the Python type of a tool's result.

    Plain JSON would turn a dataclass into a dict, for example. Where JSON changes the result, a copy with type tags is
    stored too. If that is impossible, only the JSON is kept, and loading it logs a warning.
    """

    def dump(self, tp: Any, value: Any) -> Any:
        # `tp` is the declared type of `value`. `CallToolResult` wraps a tool's outcome, and has `result` if it
        # returned.
        result = getattr(value, "result", None) if tp is CallToolResult else None
        if result is None or type(result) in (str, int, bool):
            return JSON_CODEC.dump(tp, value)
        try:
            data = JSON_CODEC.dump(tp, value)
        # The result has no JSON form, but a hook may still convert it to text. Store only the tagged copy.
        except PydanticSerializationError, UnicodeDecodeError:
            return JSON_CODEC.dump(tp, replace(value, result=None)) | {_TYPED_KEY: dump_tagged(result)}
        try:
            typed = dump_tagged(result)
        except UnstorableError as error:
            return data | {
                _LOSS_KEY: f"a tool has returned a {type(result).__name__}, of which only the JSON is kept: {error}"
            }
        # Omit the tagged copy if a round trip through JSON restores an identical result.
        return data if typed == dump_tagged(JSON_CODEC.load(tp, data).result) else data | {_TYPED_KEY: typed}

    def load(self, tp: Any, payload: Any) -> Any:
        value = JSON_CODEC.load(tp, payload)
        if tp is not CallToolResult:
            return value
        if _LOSS_KEY in payload:
            warn(payload[_LOSS_KEY])
        return replace(value, result=load_tagged(payload[_TYPED_KEY])) if _TYPED_KEY in payload else value


class OperationCodec(StepCodec[Any]):
    """The codec of the adapter's steps. Results are already JSON; errors in `_PRESERVED_ERRORS` keep their types."""

    def dump(self, value: Any) -> Any:
        return value

    def load(self, data: Any) -> Any:
        return data

    def dump_error(self, error: Exception) -> Any:
        """Return an error of Pydantic AI as JSON data, or None to store any other error in the default way."""
        name = type(error).__name__
        # `load_error` finds the class by its name in `exceptions`, which lacks a user's own subclasses.
        if not isinstance(error, _PRESERVED_ERRORS) or not hasattr(exceptions, name):
            return None
        attributes = {key: value for key, value in vars(error).items() if not key.startswith("_")}
        stored = {
            "type": name,
            "http": isinstance(error, exceptions.ModelHTTPError),
            "args": error.args,
            "facts": attributes,
        }
        return to_jsonable_python(stored, fallback=str)

    def load_error(self, data: Any) -> Exception:
        error_class = getattr(exceptions, data["type"])
        # An HTTP error in a category, such as rate limits, has a combined class that is stored under the category's
        # name. Let Pydantic AI find that class again.
        if data["http"] and not issubclass(error_class, exceptions.ModelHTTPError):
            error_class = type(exceptions.ModelHTTPError.for_category(error_class, status_code=0, model_name=""))
        # Bypass `__init__`, whose parameters differ between the error classes.
        error: Exception = error_class.__new__(error_class, *data["args"])
        error.__dict__.update(data["facts"])
        return error
