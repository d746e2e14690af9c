"""The user directory: people's groups, their absences, and for whom they may answer."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from functools import cache
from typing import Any

from osprotocol._foundation.clock import to_datetime
from osprotocol._lifecycle.eligibility import (
    DenialReason,
    Eligibility,
    VoterSlot,
    group_key,
    identity,
    is_group,
    name_key,
    voter_slot_of,
)
from osprotocol._lifecycle.rules import Rules, parse_rules
from osprotocol._lifecycle.state import RequestState
from osprotocol._store.queries import scalar
from osprotocol._values.json import decode
from osprotocol.errors import CorruptDatabaseError, InvalidOptionError, UserNotFoundError
from osprotocol.protocol.http import Away, UserInfo

Query = Callable[..., list[tuple[Any, ...]]]
"""Returns the rows of a named query, given its name and arguments."""
_SHOWN = 40  # characters of an unknown name in an error
_NO_USERS = Eligibility()
OTHER_ADDRESSES = "other addresses of "
"""With a user's identity, the setting that lists the addresses which their account has had or claimed."""
FORMER_ADDRESS = "former address "
"""With an address, the setting with the identity of the user whom it still names; "" if it only excludes them."""


def user_of_row(row: tuple[Any, ...]) -> UserInfo:
    """Return the user in a row of ``users``, as the queries select it."""
    _, name, roles, has_password, created_at, disabled_at, groups, deputy, away_until, account, workflows = row
    return UserInfo(
        name=name,
        roles=tuple(decode(roles)),
        groups=tuple(decode(groups)),
        away=None if deputy is None else Away(until=to_datetime(away_until), deputy=deputy),
        created_at=to_datetime(created_at),
        disabled=disabled_at is not None,
        has_password=bool(has_password),
        account=account,
        workflows=None if workflows is None else tuple(decode(workflows)),
    )


def find(ask: Query, name: str) -> tuple[int, UserInfo]:
    """Return the key and the user with that name.

    Raises:
        UserNotFoundError: there is none.
    """
    rows = ask("find_user", identity(name)) if name.isprintable() else []
    if not rows:
        raise UserNotFoundError(name[:_SHOWN])
    return scalar(rows), user_of_row(rows[0])


def user_called(ask: Query, name: str) -> UserInfo | None:
    """Return the user with that name, else that account address, else that former one. Ignore invisible characters."""
    plain = name_key(name)
    exact = identity(name) if name.isprintable() else plain
    found = [user_of_row(row) for row in ask("users_called", exact, plain, FORMER_ADDRESS + plain)]
    return min(
        found,
        key=lambda one: (identity(one.name) != exact, identity(one.name) != plain, one.account not in (exact, plain)),
        default=None,
    )


def needs_of(person: str, now: int) -> list[tuple[str, tuple[object, ...]]]:
    """Return the queries that the eligibility of most people takes, for `Reader.fetch`."""
    key = name_key(person)
    called = "users_called", (identity(person), key, FORMER_ADDRESS + key)
    return [called, ("find_setting", (OTHER_ADDRESSES + identity(person),)), ("covered_by", (person, now))]


def other_addresses(ask: Query, user: UserInfo) -> list[str]:
    """Return the addresses that a user's account has had or claimed. Some may be another user's now."""
    return [one for (text,) in ask("find_setting", OTHER_ADDRESSES + identity(user.name)) for one in decode(text)]


def names_of(ask: Query, user: UserInfo) -> list[str]:
    """Return everything that a request can call a user: name, account address, and former ones that nobody took."""
    former = [one for one in other_addresses(ask, user) if user_called(ask, one) == user]
    return [name for name in (user.name, user.account, *former) if name]


def why_unable(user: UserInfo, workflow: str | None = None) -> str | None:
    """Return why a user cannot answer approvals and inputs, as words that follow the name; None if they can."""
    if user.disabled:
        return DenialReason.DISABLED.value
    if "approver" not in user.roles:
        return "does not have the role approver"
    return None if workflow is None or user.sees(workflow) else DenialReason.OTHER_WORKFLOW.value


def check_can_answer(user: UserInfo, option: str, workflow: str | None = None) -> None:
    """Check that a request can be handed on to a user.

    Raises:
        InvalidOptionError: the user is disabled, not an approver, or limited to other workflows.
    """
    problem = why_unable(user, workflow)
    if problem is not None:
        raise InvalidOptionError(option, f"{user.name} {problem}")


def eligibility_of(
    ask: Query,
    person: str,
    requests: Iterable[RequestState],
    now: int,
    *,
    others: Sequence[str] = (),
    strict: bool,
    workflow: str | None = None,
) -> Eligibility:
    """Return the facts about a person that decide whether they may answer some requests.

    Args:
        ask: queries the database.
        person: who answers.
        requests: the requests to answer.
        now: the current instant.
        others: more people whose facts are needed.
        strict: a starter may not approve their own run, as long as another user could and they are not named.
        workflow: that of the requests. Without it, the caller must check users' limits to some workflows.
    """
    known = list(requests)
    rules = list(_readable_rules(known))
    users = {name: user_called(ask, name) for name in dict.fromkeys((person, *others))}
    ask = cache(ask) if any(users.values()) else ask
    among = _eligibility_among(ask, users, workflow)
    me, key = users[person], among.key
    asked = set(map(key, users))
    starters = among.meant_by({starter for one in rules for starter in one.starters}) if strict else set[str]()
    restrained = frozenset(one for one in asked & starters if _has_other_approver(ask, one, workflow))
    absent: list[str] = []
    if any(request.approvers != "[]" for request in known):  # deputies matter only for named approvers
        handers = [handed.by for one in rules for handed in one.handed if key(handed.to) in asked]
        absent = [] if me is None else [name for (name,) in ask("covered_by", me.name, now)]
        users |= {name: user_called(ask, name) for name in {*handers, *absent} - users.keys()}
    return _eligibility_among(ask, users, workflow)._replace(
        deputy_for=frozenset(map(name_key, absent)),
        no_self_approval=restrained,
        is_at_user=me is not None and is_group(me.name),
    )


def _eligibility_among(ask: Query, found: Mapping[str, UserInfo | None], workflow: str | None) -> Eligibility:
    users = {name_key(user.name): user for user in found.values() if user is not None}
    if not users:
        return _NO_USERS
    addresses = {name_key(one): name for name, user in users.items() for one in names_of(ask, user)}
    outside = {name for name, user in users.items() if workflow is not None and not user.sees(workflow)}
    barred = dict.fromkeys(outside, DenialReason.OTHER_WORKFLOW)
    barred |= {name: DenialReason.DISABLED for name, user in users.items() if user.disabled}
    return Eligibility(
        memberships=frozenset((name, group_key(group)) for name, user in users.items() for group in user.groups),
        disabled=frozenset(name for name, user in users.items() if why_unable(user, workflow)),
        aliases=frozenset((address, name) for address, name in addresses.items() if address not in users),
        other_addresses=frozenset((one, name) for name, user in users.items() for one in other_addresses(ask, user)),
        denials=frozenset(barred.items()),
    )


def _has_other_approver(ask: Query, person: str, workflow: str | None) -> bool:
    limits = ask("other_approvers", person)
    return any(workflow is None or only is None or workflow in decode(only) for (only,) in limits)


def _readable_rules(requests: Iterable[RequestState]) -> Iterator[Rules]:
    """Yield the rules of these requests, and skip damaged ones."""
    for request in requests:
        try:
            yield parse_rules(request.rules)
        except CorruptDatabaseError:
            continue


def may_answer(request: RequestState, person: str, eligibility: Eligibility) -> bool:
    """Return whether a person may answer a request now; for a closed request, whether they could have."""
    if request.status != "open":
        request = request._replace(responses="[]")
    try:
        return isinstance(voter_slot_of(request, person, eligibility), VoterSlot)
    except CorruptDatabaseError:
        return True  # everyone sees it, marked as damaged


def voter_slot_in(
    ask: Query, request_id: str, person: str, now: int, *, strict: bool = False
) -> VoterSlot | DenialReason | None:
    """Return the voter slot from which a person may answer a request now, or the denial reason; None if it is gone."""
    rows = ask("request_by_id", request_id)
    if not rows:
        return None
    request = RequestState._make(rows[0])
    ((workflow,),) = ask("workflow_of_run", request.run) or [(None,)]
    return voter_slot_of(request, person, eligibility_of(ask, person, [request], now, strict=strict, workflow=workflow))
