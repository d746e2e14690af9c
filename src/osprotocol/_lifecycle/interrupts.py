"""Interrupts: input requests that people may also answer with approve and reject, meaning True and False.

A LangGraph node pauses with ``interrupt()``, which opens an input request. Such a request counts as an interrupt here
if it accepts any value or a boolean. The functions take a stored `RequestState` or a public `Request`, so that `decide`
and the clients apply the same rule.
"""

from collections.abc import Iterable

from osprotocol._lifecycle.schema import without_type_mark
from osprotocol._lifecycle.state import RequestState
from osprotocol._values.json import decode
from osprotocol.protocol.request import Request


def is_interrupt(request: Request | RequestState) -> bool:
    """Return whether a request is an input that also accepts approve and reject."""
    if request.kind != "input":
        return False
    if not isinstance(request, RequestState):
        # `snapshot.py` has set this flag from the stored request, by the rule below.
        return request._is_interrupt
    if not request.is_from_interrupt:
        return False
    # The mark only says that a Python type reads the answer. Without it, the schema is empty if any value is accepted.
    schema = without_type_mark(decode(request.schema))
    return not schema or schema.get("type") == "boolean"


def is_untyped_interrupt(request: Request) -> bool:
    """Return whether a request is an interrupt that also takes text, or any other value."""
    return is_interrupt(request) and not request.schema_


def counts_as(request: Request | RequestState, kinds: tuple[str, ...]) -> bool:
    """Return whether a request is of one of these kinds. An interrupt also counts as an ``approval``."""
    return request.kind in kinds or ("approval" in kinds and is_interrupt(request))


def open_requests_for[AnyRequest: Request | RequestState](
    requests: Iterable[AnyRequest], kinds: tuple[str, ...]
) -> list[AnyRequest]:
    """Return the open requests that an answer may be meant for, if the answer names no request.

    `kinds` are the kinds of request that the answer fits. A vote, which fits ``approval``, is taken to mean an
    interrupt only if no approval is open.
    """
    candidates = [request for request in requests if request.status == "open" and counts_as(request, kinds)]
    return [request for request in candidates if request.kind in kinds] or candidates
