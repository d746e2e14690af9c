"""Reads the notification addresses of users and groups, as the ``reach`` table stores them.

The table has one JSON list for each *owner*: the identity (normalized name) of a user, a group with its ``@``, or
`EVERYBODY`. `notifications/addresses.py` edits the lists. The readers are in this package because changes to accounts
need them too.
"""

from typing import Any, Final

from osprotocol._lifecycle.eligibility import identity, is_group
from osprotocol._store.directory import Query
from osprotocol._values.json import decode_or

EVERYBODY: Final = "*"
"""The owner of the addresses that are notified of requests without named approvers."""

StoredAddress = dict[str, Any]
"""An `Address` as JSON, with the keys ``channel``, ``to``, ``afterMs``, ``outcomes`` and possibly ``problems``.

The address of a Slack account also has ``confirmed`` once its owner has proved to own it; see `slack.py`.
"""


def is_person(owner: str) -> bool:
    """Return whether the owner of an address is neither a group nor `EVERYBODY`."""
    return owner != EVERYBODY and not is_group(owner)


def addresses_of(fetch: Query, name: str) -> list[StoredAddress]:
    """Return the addresses of one owner; an empty list if none are stored or the JSON is damaged."""
    for (text,) in fetch("find_reach", identity(name)):
        return decode_or(text, list, [])
    return []


def addresses_by_owner(fetch: Query) -> dict[str, list[StoredAddress]]:
    """Return all addresses, by the identity of their owner."""
    return {owner: decode_or(text, list, []) for owner, text in fetch("all_reach")}
