"""Which Slack accounts users have proved to own. The proof is a mark on the address, so it ends with the address."""

from __future__ import annotations

from collections.abc import Collection
from typing import Any, Final

from osprotocol._lifecycle.eligibility import identity
from osprotocol._services.notifications.recipients import SLACK
from osprotocol._store.directory import Ask, find
from osprotocol._store.transaction import Transaction
from osprotocol._values.json import decode_or, encode
from osprotocol.engine import acting

CONFIRMED: Final = "confirmed"
"""The key of the mark in a stored address."""


def confirmed_accounts(ask: Ask, name: str) -> tuple[str, ...]:
    """The member IDs that a user has proved to own."""
    return tuple(one["to"] for one in _stored(ask, name) if one.get(CONFIRMED))


def set_confirmed(transaction: Transaction, name: str, members: Collection[str], *, by: str) -> None:
    """Let exactly these of a user's Slack addresses count as proved, and record what that changes."""
    before = confirmed_accounts(transaction.rows, name)
    if set(before) == set(members):
        return
    addresses = _stored(transaction.rows, name)
    for one in addresses:
        one.pop(CONFIRMED, None)
        if one["channel"] == SLACK and one["to"] in members:
            one[CONFIRMED] = True
    transaction.change("put_reach", identity(name), encode(addresses))
    key, user = find(transaction.rows, name)
    for member in sorted({*before} ^ {*members}):
        action = "slack.confirm" if member in members else "slack.end"
        transaction.note(action, acting.get(), None, {"user": user.name, "member": member}, by=by)
    if set(before) - set(members):
        transaction.change("close_answer_links", key)  # the messages to that account have some


def _stored(ask: Ask, name: str) -> list[dict[str, Any]]:
    rows = ask("find_reach", identity(name))
    return decode_or(rows[0][0], list, []) if rows else []
