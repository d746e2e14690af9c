"""Inboxes: an index of the open requests by the names in them. It finds candidates, and `voter_slot_of` checks each.

Triggers maintain the table ``inboxes``, so it also covers what older workers write. A request is listed under
its approvers, under those to whom it was delegated, and under `_ALL`; if it names nobody or is damaged, under
`_ANYBODY`. Each entry is there twice: with its workflow, and with `_ANY_WORKFLOW`.

SQL cannot compute `name_key`. It stores a name of plain ASCII in lower case without spaces, and any other name as its
JSON string. Those spellings are compared here, each once, however many requests have it.
"""

from __future__ import annotations

from collections.abc import Collection
from functools import lru_cache
from typing import NamedTuple

from osprotocol._lifecycle.eligibility import GROUP, group_key, name_key
from osprotocol._store.directory import Query, names_of, user_called
from osprotocol._values.json import decode_or
from osprotocol.engine import RequestFilter

_ALL = "ALL"
_ANYBODY = "ANYBODY"
_ANY_WORKFLOW = ""
_KINDS = ("approval", "input", "attention")


class Inbox(NamedTuple):
    """A range of the index, in which requests are in the order of their keys."""

    name: str
    workflow: str
    kind: str


def is_indexed(filter: RequestFilter) -> bool:
    """Return whether the inboxes can serve a filter."""
    return filter.open is True and filter.run_id is None and filter.kind in (None, *_KINDS)


def inboxes_for(query: Query, filter: RequestFilter, now: int) -> list[Inbox]:
    """Return the inboxes that together have every request of a filter."""
    names: Collection[str] = (_ALL,)
    allowed: Collection[str] | None = None
    if filter.person is not None:
        user = user_called(query, filter.person)
        people, groups = [filter.person], list[str]()
        if user is not None:
            covered = [user_called(query, name) for (name,) in query("covered_by", user.name, now)]
            people += [name for one in (user, *covered) if one is not None for name in names_of(query, one)]
            groups = [GROUP + group_key(group) for group in user.groups]
            allowed = () if user.disabled else user.workflows
        names = _spellings(query, {_without_spaces(key) for key in (*map(name_key, people), *groups)})
    return [
        Inbox(name, workflow, kind)
        for kind in (_KINDS if filter.kind is None else (filter.kind,))
        for workflow in _workflows(filter.workflows, None if kind == "attention" else allowed)
        for name in names
    ]


def _workflows(chosen: Collection[str] | None, allowed: Collection[str] | None) -> Collection[str]:
    limits = [set(one) - {_ANY_WORKFLOW} for one in (chosen, allowed) if one is not None]
    return set.intersection(*limits) if limits else (_ANY_WORKFLOW,)


def _spellings(query: Query, keys: set[str]) -> list[str]:
    """Return the names in the index that match some people and groups."""
    quoted = [name for (name,) in query("quoted_inbox_names") if _key_of_quoted(name) in keys]
    return [_ANYBODY, *filter(str.isascii, keys), *quoted]


@lru_cache(maxsize=16_384)
def _key_of_quoted(name: str) -> str:
    return _without_spaces(name_key(decode_or(name, str, "")))


def _without_spaces(key: str) -> str:
    return "".join(key.split())
