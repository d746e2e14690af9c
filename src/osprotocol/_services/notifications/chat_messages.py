"""The list of chat messages that show a request, and are updated when the request changes."""

from __future__ import annotations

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
"""The state of a deleted request."""


class ChatMessage(NamedTuple):
    """A posted message.

    Attributes:
        request: the id of the request that it shows.
        channel, id: its location, in the chat's own ids.
        person: the only user who sees it; None if others do too.
        shown: the state of the request that it shows; see `state_of`.
    """

    request: str
    channel: str
    id: str
    person: str | None = None
    shown: str = ""


def state_of(request: RequestState) -> str:
    """Return a text that changes whenever the message about a request must change."""
    return f"{request.status} {request.revision} {len(request.responses)}"


def outdated_messages(reader: Reader) -> list[ChatMessage]:
    """Return the tracked messages whose request has changed."""
    messages = _tracked(reader.query)
    rows = reader.query("requests_by_ids", encode([one.request for one in messages])) if messages else []
    state_by_request = {request.id: state_of(request) for request in map(RequestState._make, rows)}
    return [one for one in messages if one.shown != state_by_request.get(one.request, GONE)]


def track(transaction: Transaction, message: ChatMessage) -> None:
    """Keep a message up to date from now on, or record the state that it now shows."""
    transaction.lock(_SETTING)
    _store(transaction, [*_others(transaction, message), message])


def track_if_missing(transaction: Transaction, message: ChatMessage) -> None:
    """Track a message again that may have dropped off the list."""
    transaction.lock(_SETTING)
    tracked = _tracked(transaction.rows)
    if not any((one.channel, one.id) == (message.channel, message.id) for one in tracked):
        _store(transaction, [*tracked, message])


def untrack(transaction: Transaction, message: ChatMessage) -> None:
    """Stop updating a message."""
    transaction.lock(_SETTING)
    _store(transaction, _others(transaction, message))


def _tracked(fetch: Query) -> list[ChatMessage]:
    return [ChatMessage._make(one) for one in decode_or(read_setting(fetch, _SETTING) or "[]", list, [])]


def _others(transaction: Transaction, message: ChatMessage) -> list[ChatMessage]:
    return [one for one in _tracked(transaction.rows) if (one.channel, one.id) != (message.channel, message.id)]


def _store(transaction: Transaction, messages: Iterable[ChatMessage]) -> None:
    transaction.execute("put_setting", _SETTING, encode([list(one) for one in messages][-_MAX_TRACKED:]))
