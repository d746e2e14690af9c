"""What a server tells of a run, as the engine's `Update`."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from copy import deepcopy
from functools import lru_cache
from typing import Any, TypeVar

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

W = TypeVar("W", bound=Wire)

METADATA_KEY = " annex"
"""The key under which a parsed response has the type metadata of its result or answer, which parsing drops."""
_UNKNOWN_FIELD = ("extra_forbidden", "unexpected_keyword_argument")


@contextmanager
def as_promised() -> Iterator[None]:
    """Around the reading of an answer: one that is none of a server of ours is told as such.

    Raises:
        EngineError: something in it is missing, or is something else.
    """
    try:
        yield
    except OSProtocolError:
        raise
    except (ValueError, TypeError, LookupError, AttributeError, ArithmeticError) as error:
        raise EngineError("the server", f"the response has an unknown form ({type(error).__name__})") from error


class ReceivedUpdate(Update):
    """Where a run stands, from its `RunDetail` as it came."""

    __slots__ = ("_detail", "_events", "_requests", "_snapshot")

    def __init__(self, detail: dict[str, Any], events: Sequence[Event] = (), reply: Any = None) -> None:
        self._detail, self._events, self.reply = detail, events, reply
        self.may_rewind = False
        self._snapshot: RunSnapshot | None = None
        self._requests: list[Request] | None = None
        with as_promised():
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
            with as_promised():
                self._snapshot = load(RunSnapshot, self._detail)
        return self._snapshot

    def requests(self) -> list[Request]:
        if self._requests is None:
            with as_promised():
                self._requests = [load_request(request) for request in self._detail.get("requests", ())]
        return self._requests

    def events(self) -> Sequence[Event]:
        return self._events


def _large_result(value_digest: str, size: int, received: bytes) -> str:
    """The record of a large result. It is downloaded later unless `received` is exactly the stored value."""
    text = format_placeholder(value_digest, size, preview_of(received))
    return with_loaded_value(text, received) if digest(received) == value_digest else text


def load_request(data: dict[str, Any]) -> Request:
    """A request from its wire form, with what its notes say."""
    return apply_notes(load(Request, data), data)


def load(kind: type[W], data: dict[str, Any]) -> W:
    """A model from its wire form, ignoring at every depth the fields that a newer server has added."""
    names = _names(kind)
    known = {name: value for name, value in data.items() if name in names}
    try:
        return kind.model_validate(known)
    except ValidationError as error:
        # The models forbid extra fields, because the server reads request bodies with them.
        unknown = [problem["loc"] for problem in error.errors() if problem["type"] in _UNKNOWN_FIELD]
        if not unknown:
            raise
    known = deepcopy(known)
    for *path, name in unknown:
        parent: Any = known
        for step in path:
            parent = parent[step]
        del parent[name]
    return kind.model_validate(known)


@lru_cache(maxsize=64)
def _names(kind: type[Wire]) -> frozenset[str]:
    return frozenset(field.alias or name for name, field in kind.model_fields.items())
