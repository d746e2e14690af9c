"""Works out which ranges of the table ``inboxes`` to read for a list of open requests.

That table indexes open requests by the names of those who may answer them, so that one person's list does not need a
scan of all requests. `request_lists.py` asks `is_indexed`, and then reads the ranges from `inboxes_for`. They only
yield candidates, and `voter_slot_of` then checks each. Triggers maintain the table, so it also covers what older
workers write.

A request is listed under its approvers, under those to whom it was delegated, and under `_ALL`. If it names nobody or
is damaged, it is listed under `_ANYBODY`. Each entry exists twice: with its workflow, and with `_ANY_WORKFLOW`.

Names are compared in a normalized form, their *name key*, which the triggers cannot compute in SQL. They store a plain
ASCII name in lower case without spaces (``Ann Lee`` as ``annlee``), and any other name as its JSON string, quotes
included. This module reads all distinct *quoted names*, and computes their name keys itself.
"""

from collections.abc import Collection
from functools import lru_cache
from typing import NamedTuple

from osprotocol._lifecycle.eligibility import GROUP, group_key, name_key
from osprotocol._store.directory import Query, names_of, resolve_user
from osprotocol._values.json import decode_or
from osprotocol.engine import RequestFilter

# These two are in upper case, so they cannot be the stored name of a person.
_ALL = "ALL"
_ANYBODY = "ANYBODY"
_ANY_WORKFLOW = ""
_KINDS = ("approval", "input", "attention")
"""The kinds of request that the index has. Waits for messages are not in it."""


class Inbox(NamedTuple):
    """A range of the index: the requests under one name, workflow and kind, in the order of their keys."""

    name: str
    workflow: str
    kind: str


def is_indexed(filter: RequestFilter) -> bool:
    """Return whether the index can find the requests that match a filter."""
    return filter.open is True and filter.run_id is None and filter.kind in (None, *_KINDS)


def inboxes_for(query: Query, filter: RequestFilter, now: int) -> list[Inbox]:
    """Return the inboxes that together contain every request that matches a filter, and possibly others.

    For a filter with a person, these are the inboxes of that person's names and groups, and of the absent users for
    whom the person is a deputy at `now`.
    """
    if filter.person is None:
        names, allowed_workflows = [_ALL], None
    else:
        names, allowed_workflows = _names_and_workflows_of(query, filter.person, now)
    return [
        Inbox(name, workflow, kind)
        for kind in (_KINDS if filter.kind is None else (filter.kind,))
        # A user's restriction to certain workflows is not applied to attention requests here.
        for workflow in _intersect_workflows(filter.workflows, None if kind == "attention" else allowed_workflows)
        for name in names
    ]


def _names_and_workflows_of(query: Query, person: str, now: int) -> tuple[list[str], Collection[str] | None]:
    """Return the names under which the index lists a person's requests, and the person's workflows; None for all."""
    person_names = [person]
    group_names: list[str] = []
    allowed_workflows: Collection[str] | None = None
    user = resolve_user(query, person)
    if user is not None:
        # ``covered_by`` returns the users who are absent at `now`, and have this user as their deputy.
        absent_users = [resolve_user(query, name) for (name,) in query("covered_by", user.name, now)]
        for represented_user in (user, *absent_users):
            if represented_user is not None:
                person_names += names_of(query, represented_user)
        # `GROUP` is the prefix that tells a group from a person among the approvers.
        group_names = [GROUP + group_key(group) for group in user.groups]
        # A disabled user is allowed no workflow. `user.workflows` is None for a user without a restriction.
        allowed_workflows = () if user.disabled else user.workflows
    name_keys = {_without_spaces(key) for key in (*map(name_key, person_names), *group_names)}
    return _indexed_names(query, name_keys), allowed_workflows


def _intersect_workflows(requested: Collection[str] | None, allowed: Collection[str] | None) -> Collection[str]:
    """Return the workflows that are in both collections, where None means all; `_ANY_WORKFLOW` if both are None."""
    restrictions = [set(workflows) - {_ANY_WORKFLOW} for workflows in (requested, allowed) if workflows is not None]
    return set.intersection(*restrictions) if restrictions else (_ANY_WORKFLOW,)


def _indexed_names(query: Query, name_keys: set[str]) -> list[str]:
    """Return the names under which the index lists requests for the people and groups with these name keys."""
    quoted_names = [name for (name,) in query("quoted_inbox_names") if _key_of_quoted(name) in name_keys]
    return [_ANYBODY, *filter(str.isascii, name_keys), *quoted_names]


@lru_cache(maxsize=16_384)
def _key_of_quoted(name: str) -> str:
    """Return the name key, without spaces, of a name that the index stores as a JSON string."""
    return _without_spaces(name_key(decode_or(name, str, "")))


def _without_spaces(key: str) -> str:
    return "".join(key.split())
