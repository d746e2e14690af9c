"""Interrupts: the input requests that approve and reject answer too, with True and False.

They come from a graph's ``interrupt()`` that takes any value or a boolean.
"""

from __future__ import annotations

from collections.abc import Iterable
from typing import TypeVar

from osprotocol._lifecycle.compat.old_interrupts import is_position_of_interrupt
from osprotocol._lifecycle.schema import as_shown
from osprotocol._lifecycle.state import RequestState
from osprotocol._values.json import decode
from osprotocol.protocol.request import Request

AnyRequest = TypeVar("AnyRequest", bound=Request | RequestState)


def is_interrupt(request: Request | RequestState) -> bool:
    """Return whether a request is an input that takes approve and reject."""
    if request.kind != "input":
        return False
    if not isinstance(request, RequestState):
        return request._is_interrupt
    if not _is_from_interrupt(request):
        return False
    schema = as_shown(decode(request.schema))
    return not schema or schema.get("type") == "boolean"


def _is_from_interrupt(request: RequestState) -> bool:
    if request.is_from_interrupt is None:
        return is_position_of_interrupt(request.position)
    return request.is_from_interrupt


def is_untyped_interrupt(request: Request) -> bool:
    """Return whether a request is an interrupt that also takes text, or any other value."""
    return is_interrupt(request) and not request.schema_


def counts_as(request: Request | RequestState, kinds: tuple[str, ...]) -> bool:
    """Return whether a request takes the answers that one of these kinds does."""
    return request.kind in kinds or ("approval" in kinds and is_interrupt(request))


def open_requests_for(requests: Iterable[AnyRequest], kinds: tuple[str, ...]) -> list[AnyRequest]:
    """Return the requests that an answer for these kinds may mean if it names none. Approvals precede interrupts."""
    candidates = [request for request in requests if request.status == "open" and counts_as(request, kinds)]
    return [request for request in candidates if request.kind in kinds] or candidates
