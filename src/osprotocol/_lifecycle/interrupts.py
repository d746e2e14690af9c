"""Interrupts: the input requests that approve and reject answer too, with True and False.

They come from a graph's ``interrupt()`` that takes any value or a boolean. A field of their schema says so.
"""

from __future__ import annotations

from collections.abc import Iterable
from typing import Any, Final, TypeVar

from osprotocol._lifecycle.compat.old_interrupts import is_position_of_interrupt
from osprotocol._lifecycle.schema import as_shown
from osprotocol._lifecycle.state import RequestState
from osprotocol._values.json import decode
from osprotocol.protocol.request import Request

INTERRUPT: Final = "x-interrupt"
AnyRequest = TypeVar("AnyRequest", bound=Request | RequestState)


def of_interrupt(schema: dict[str, Any]) -> dict[str, Any]:
    """Return the schema to store for an ``interrupt()``. If it asks for another type, it is a plain input."""
    takes_booleans = not as_shown(schema) or schema.get("type") == "boolean"
    return {**schema, INTERRUPT: True} if takes_booleans else schema


def shown_schema(request: RequestState) -> Any:
    """Return the schema of a request as clients get it, whichever release has stored it."""
    schema = as_shown(decode(request.schema))
    was_for_interrupt = request.kind == "input" and is_position_of_interrupt(request.position)
    return of_interrupt(schema) if was_for_interrupt else schema


def is_interrupt(request: Request | RequestState) -> bool:
    """Return whether a request is an input that takes approve and reject."""
    if request.kind != "input":
        return False
    schema = shown_schema(request) if isinstance(request, RequestState) else request.schema_
    return isinstance(schema, dict) and schema.get(INTERRUPT) is True


def is_untyped_interrupt(request: Request) -> bool:
    """Return whether a request is an interrupt that also takes text, or any other value."""
    return is_interrupt(request) and "type" not in (request.schema_ or {})


def counts_as(request: Request | RequestState, kinds: tuple[str, ...]) -> bool:
    """Return whether a request takes the answers that one of these kinds does."""
    return request.kind in kinds or ("approval" in kinds and is_interrupt(request))


def open_requests_for(requests: Iterable[AnyRequest], kinds: tuple[str, ...]) -> list[AnyRequest]:
    """Return the requests that an answer for these kinds may mean if it names none. Approvals precede interrupts."""
    candidates = [request for request in requests if request.status == "open" and counts_as(request, kinds)]
    return [request for request in candidates if request.kind in kinds] or candidates
