"""Tracks the chat messages that show a request, so that they can be edited when the request changes.

Otherwise a Slack message would keep offering its buttons after the request was decided. `server/channels/slack/` calls
`track` after it has posted or edited a message, and `outdated_messages` to find those to edit. The whole list is one
JSON setting, so each change takes a lock and rewrites it.
"""

from collections.abc import Iterable
from typing import Final, NamedTuple

from osprotocol._lifecycle.state import RequestState
from osprotocol._services.settings import read_setting
from osprotocol._store.directory import Query
from osprotocol._store.interface import Reader
from osprotocol._store.transaction import Transaction
from osprotocol._values.json import decode_or, encode

_SETTING: Final = "posts"
_MAX_TRACKED: Final = 1_000
"""Only the newest messages are updated. A vote from an older one is checked like any other."""
GONE: Final = "gone"
"""The value of `ChatMessage.shown` for a request that was deleted."""


class ChatMessage(NamedTuple):
    """A posted message. It is stored as a JSON array of these fields, in this order.

    Attributes:
        request: the id of the request that the message shows.
        channel, id: the chat service's ids of the conversation and of the message.
        person: the only user who sees the message; None if others do too.
        shown: the request's state when the message was last written, from `state_of`, or `GONE`.
    """

    request: str
    channel: str
    id: str
    person: str | None = None
    shown: str = ""


def state_of(request: RequestState) -> str:
    """Return a text that changes whenever the message about a request must change."""
    # `responses` is JSON text, whose length changes with each vote.
    return f"{request.status} {request.revision} {len(request.responses)}"


def outdated_messages(reader: Reader) -> list[ChatMessage]:
    """Return the tracked messages whose request has changed."""
    messages = _read_tracked(reader.query)
    rows = reader.query("requests_by_ids", encode([message.request for message in messages])) if messages else []
    state_by_request = {request.id: state_of(request) for request in map(RequestState._make, rows)}
    return [message for message in messages if message.shown != state_by_request.get(message.request, GONE)]


def track(transaction: Transaction, message: ChatMessage) -> None:
    """Start tracking a message, or replace its entry to record the state that it now shows."""
    transaction.lock(_SETTING)
    _store_tracked(transaction, [*_tracked_except(transaction, message), message])


def track_if_missing(transaction: Transaction, message: ChatMessage) -> None:
    """Track a message unless it is already tracked. An old message may have dropped off the list."""
    transaction.lock(_SETTING)
    tracked = _read_tracked(transaction.rows)
    if not any((other.channel, other.id) == (message.channel, message.id) for other in tracked):
        _store_tracked(transaction, [*tracked, message])


def untrack(transaction: Transaction, message: ChatMessage) -> None:
    """Stop updating a message."""
    transaction.lock(_SETTING)
    _store_tracked(transaction, _tracked_except(transaction, message))


def _read_tracked(fetch: Query) -> list[ChatMessage]:
    return [ChatMessage._make(fields) for fields in decode_or(read_setting(fetch, _SETTING) or "[]", list, [])]


def _tracked_except(transaction: Transaction, message: ChatMessage) -> list[ChatMessage]:
    """Return all tracked messages except this one."""
    return [
        other for other in _read_tracked(transaction.rows) if (other.channel, other.id) != (message.channel, message.id)
    ]


def _store_tracked(transaction: Transaction, messages: Iterable[ChatMessage]) -> None:
    transaction.execute("put_setting", _SETTING, encode([list(message) for message in messages][-_MAX_TRACKED:]))
