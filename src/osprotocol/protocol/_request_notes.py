"""Sends the private flag `Request._is_interrupt` from a server to the Python client.

An *interrupt* is an input request from LangGraph's ``interrupt()`` that also accepts approve and reject. The flag is
not a field of `Request`, so it travels in ``notes``, the extra object of a JSON body that is meant only for the Python
client: ``"notes": {"interrupt": "true"}``. The server calls `json_with_notes`, and the client `apply_notes`.
"""

from collections.abc import Mapping
from typing import Any, Final

from pydantic import BaseModel
from pydantic_core import to_json

from osprotocol._values.notes_field import NOTES
from osprotocol.protocol._wire import json_of
from osprotocol.protocol.request import Request

_INTERRUPT: Final = "interrupt"


def json_with_notes(model: BaseModel) -> bytes:
    """Return the JSON of a model for an HTTP response, with ``notes`` added if the model is an interrupt."""
    body = json_of(model)
    if isinstance(model, Request) and model._is_interrupt:
        # Insert the field before the closing brace.
        return b'%b,"notes":%b}' % (body[:-1], to_json({_INTERRUPT: "true"}))
    return body


def apply_notes(request: Request, received: Mapping[str, Any]) -> Request:
    """Mark a newly parsed request as an interrupt if `received`, its decoded JSON, says so. Return the request."""
    notes = received.get(NOTES) or {}
    return request._as_interrupt() if notes.get(_INTERRUPT) == "true" else request
