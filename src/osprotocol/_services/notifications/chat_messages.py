"""Posts: messages in a chat that show a request, and are changed when the request changes."""

from __future__ import annotations

from collections.abc import Iterable
from typing import Final, NamedTuple

from osprotocol._lifecycle.state import RequestState
from osprotocol._store.directory import Ask
from osprotocol._store.interface import Reading
from osprotocol._store.transaction import Transaction
from osprotocol._values.json import decode_or, encode

_SETTING: Final = "posts"
_MOST: Final = 1_000
"""So many are kept up to date, the newest. A vote from an older one is judged as any other."""
GONE: Final = "gone"
"""The state of a request that was deleted."""


class Post(NamedTuple):
    """A message.

    Attributes:
        request: the id of the request that it shows.
        channel, id: where it is, as the chat names it.
        person: who alone sees it; None if others do too.
        shown: the state of the request that it shows; see `state_of`.
    """

    request: str
    channel: str
    id: str
    person: str | None = None
    shown: str = ""


def state_of(request: RequestState) -> str:
    """A text that is another one when people have to see something else."""
    return f"{request.status} {request.revision} {len(request.responses)}"


def outdated_posts(reading: Reading) -> list[Post]:
    """Those whose request has changed."""
    posts = _posts(reading.ask)
    rows = reading.ask("requests_by_ids", encode([one.request for one in posts])) if posts else []
    states = {request.id: state_of(request) for request in map(RequestState._make, rows)}
    return [one for one in posts if one.shown != states.get(one.request, GONE)]


def keep_post(transaction: Transaction, post: Post) -> None:
    """Keep a message up to date from now on, or note what it shows."""
    transaction.lock(_SETTING)
    _put(transaction, [*_others(transaction, post), post])


def find_post(transaction: Transaction, post: Post) -> None:
    """Keep a message up to date that may have been forgotten."""
    transaction.lock(_SETTING)
    known = _posts(transaction.rows)
    if not any((one.channel, one.id) == (post.channel, post.id) for one in known):
        _put(transaction, [*known, post])


def forget_post(transaction: Transaction, post: Post) -> None:
    """Leave a message as it is."""
    transaction.lock(_SETTING)
    _put(transaction, _others(transaction, post))


def _posts(ask: Ask) -> list[Post]:
    rows = ask("find_setting", _SETTING)
    return [Post._make(one) for one in decode_or(rows[0][0], list, [])] if rows else []


def _others(transaction: Transaction, post: Post) -> list[Post]:
    return [one for one in _posts(transaction.rows) if (one.channel, one.id) != (post.channel, post.id)]


def _put(transaction: Transaction, posts: Iterable[Post]) -> None:
    transaction.change("put_setting", _SETTING, encode([list(one) for one in posts][-_MOST:]))
