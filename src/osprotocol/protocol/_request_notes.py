"""What a server tells the Python client about a request beyond its public fields: named entries of its `notes`.

Clients of earlier releases ignore `notes`. Their servers send none, and take no vote on an interrupt.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any, Final

from pydantic import BaseModel
from pydantic_core import to_json

from osprotocol._values.notes_field import NOTES
from osprotocol.protocol._wire import json_of
from osprotocol.protocol.request import Request

_INTERRUPT: Final = "interrupt"


def json_with_notes(model: BaseModel) -> bytes:
    """Return the JSON of a model for an HTTP response."""
    body = json_of(model)
    if isinstance(model, Request) and model._is_interrupt:
        return b'%b,"notes":%b}' % (body[:-1], to_json({_INTERRUPT: "true"}))
    return body


def apply_notes(request: Request, received: Mapping[str, Any]) -> Request:
    """Give a new request what the `notes` of its JSON say, and return it."""
    notes = received.get(NOTES) or {}
    return request._as_interrupt() if notes.get(_INTERRUPT) == "true" else request
