"""Parses the JSON of a server's responses into `Update` objects and wire models.

The server may be newer than this client, so unknown fields are ignored. A response of the wrong shape is raised as
`EngineError`, not as a bare `KeyError` or the like.
"""

from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from copy import deepcopy
from functools import lru_cache
from typing import Any

from pydantic import ValidationError

from osprotocol._values.json import digest, encode
from osprotocol._values.large import format_placeholder, preview_of, with_loaded_value
from osprotocol.engine import Update
from osprotocol.errors import EngineError, OSProtocolError
from osprotocol.protocol._request_notes import apply_notes
from osprotocol.protocol._wire import Wire
from osprotocol.protocol.events import Event
from osprotocol.protocol.request import Request
from osprotocol.protocol.run import RunStatus
from osprotocol.protocol.snapshot import RunSnapshot

METADATA_KEY = " annex"
"""The key under which `Transport` adds the type metadata of a response's user value to the parsed JSON.

Parsing drops the metadata, which is whitespace. No real field begins with a space.
"""
_UNKNOWN_FIELD_ERRORS = ("extra_forbidden", "unexpected_keyword_argument")
"""The types of pydantic's errors for an unknown field of a model and of a dataclass."""


@contextmanager
def translate_response_errors() -> Iterator[None]:
    """Convert the errors that reading a malformed response causes in this block to `EngineError`.

    Raises:
        EngineError: a field of the response is missing or has the wrong type.
    """
    try:
        yield
    except OSProtocolError:
        raise
    except (ValueError, TypeError, LookupError, AttributeError, ArithmeticError) as error:
        raise EngineError("the server", f"the response has an unknown form ({type(error).__name__})") from error


class ReceivedUpdate(Update):
    """An `Update` built from a server's response. The snapshot and requests are parsed on first use.

    Args:
        detail: the parsed JSON of a `RunDetail`: the run's snapshot, open requests and result.
        events: the events since the previous update.
        reply: see `Update.reply`.
    """

    __slots__ = ("_detail", "_events", "_requests", "_snapshot")

    def __init__(self, detail: dict[str, Any], events: Sequence[Event] = (), reply: Any = None) -> None:
        self._detail, self._events, self.reply = detail, events, reply
        self.may_rewind = False
        self._snapshot: RunSnapshot | None = None
        self._requests: list[Request] | None = None
        with translate_response_errors():
            run_id, event = detail["id"], detail["event"]
            if not isinstance(run_id, str) or type(event) is not int:
                raise TypeError("id or event")
            self.run_id, self.event, self.status = run_id, event, RunStatus(detail["status"])
            self.result, large = None, detail.get("large")
            if self.status is RunStatus.COMPLETED and not detail.get("damaged"):
                self.result = encode(detail.get("result")) + detail.get(METADATA_KEY, "")
                if large is not None:
                    self.result = _large_result(large["digest"], large["size"], self.result.encode())

    def read(self) -> RunSnapshot:
        if self._snapshot is None:
            with translate_response_errors():
                self._snapshot = load(RunSnapshot, self._detail)
        return self._snapshot

    def requests(self) -> list[Request]:
        if self._requests is None:
            with translate_response_errors():
                self._requests = [load_request(request) for request in self._detail.get("requests", ())]
        return self._requests

    def events(self) -> Sequence[Event]:
        return self._events


def _large_result(value_digest: str, size: int, received: bytes) -> str:
    """Return the placeholder for a large result. The result is downloaded later, unless `received` is all of it."""
    placeholder = format_placeholder(value_digest, size, preview_of(received))
    return with_loaded_value(placeholder, received) if digest(received) == value_digest else placeholder


def load_request(data: dict[str, Any]) -> Request:
    """Return a `Request` from its JSON, including the attributes that the server sends in the ``notes`` field."""
    return apply_notes(load(Request, data), data)


def load[W: Wire](model_class: type[W], data: dict[str, Any]) -> W:
    """Return a wire model from its JSON, ignoring at every depth the fields that a newer server has added."""
    field_names = _json_field_names(model_class)
    known_fields = {name: value for name, value in data.items() if name in field_names}
    try:
        return model_class.model_validate(known_fields)
    except ValidationError as error:
        # The models forbid extra fields, because the server reads request bodies with them.
        unknown_paths = [problem["loc"] for problem in error.errors() if problem["type"] in _UNKNOWN_FIELD_ERRORS]
        if not unknown_paths:
            raise
    # Remove the nested unknown fields from a copy, because the caller may still use `data`.
    known_fields = deepcopy(known_fields)
    for *path, name in unknown_paths:
        parent: Any = known_fields
        for part in path:
            parent = parent[part]
        del parent[name]
    return model_class.model_validate(known_fields)


@lru_cache(maxsize=64)
def _json_field_names(model_class: type[Wire]) -> frozenset[str]:
    """Return the JSON names of a model's fields."""
    return frozenset(field.alias or name for name, field in model_class.model_fields.items())
