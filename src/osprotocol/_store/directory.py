"""Looks up users, and gathers the facts about them that decide who may answer a request.

The rules themselves are in `_lifecycle/eligibility.py` and do no I/O, so `eligibility_of` reads what they need into an
`Eligibility`.

- A *person* is any name that answers. A *user* is a row of ``users``. Whoever opens the database directly can answer
  under any name, and need not be a user.
- A request can name a user by name, or by the *address* (email) of their single sign-on account, `UserInfo.account`.
- A *deputy* answers for a user who is away. A *starter* is someone who started, retried or forked the run.
- A *voter slot* is one approver's right to give one answer.

A name as it was typed has three normal forms, each of which goes further than the one before:

    identity(name)         as stored in ``users.identity`` and in the names of settings
    name_key(name)         also without invisible characters; a variable called `key` holds this, never a row's key
    Eligibility.key(name)  also with an address replaced by the key of its user
"""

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
"""A function that returns the rows of a named query, given its name and arguments. Both a transaction and a reader can
supply one."""
_MAX_SHOWN_CHARACTERS = 40  # how many characters of an unknown name an error shows
_NO_USERS = Eligibility()
OTHER_ADDRESSES_PREFIX = "other addresses of "
"""The setting ``other addresses of <identity>`` lists the addresses that this user's account has had or claimed.

A rule that bars one of these addresses from answering bars the user too, even if the address is now someone else's.
"""
FORMER_ADDRESS_PREFIX = "former address "
"""The setting ``former address <address>`` has the identity of the user whom a request can still name by that address.

The value is "" if the address names nobody, and serves only to bar its former user from answering.
"""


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


def find_user(query: Query, name: str) -> tuple[int, UserInfo]:
    """Return the row key and the `UserInfo` of the user with this name. Unlike in `resolve_user`, no address counts.

    Raises:
        UserNotFoundError: no user has that name.
    """
    rows = query("find_user", identity(name)) if name.isprintable() else []
    if not rows:
        raise UserNotFoundError(name[:_MAX_SHOWN_CHARACTERS])
    return scalar(rows), user_of_row(rows[0])  # the row key is the first column


def resolve_user(query: Query, name: str) -> UserInfo | None:
    """Return the user whom a name or an address refers to; None if there is no such user.

    A user's name takes precedence over an account's address, and that over a former address. Invisible characters are
    ignored, but an exact match is preferred.
    """
    visible_name = name_key(name)
    exact_name = identity(name) if name.isprintable() else visible_name
    candidates = [
        user_of_row(row)
        for row in query("users_called", exact_name, visible_name, FORMER_ADDRESS_PREFIX + visible_name)
    ]

    def rank(user: UserInfo) -> tuple[bool, bool, bool]:
        """Return how a user matches, the best way first. A match by a former address is all False."""
        return (
            identity(user.name) == exact_name,
            identity(user.name) == visible_name,
            user.account in (exact_name, visible_name),
        )

    return max(candidates, key=rank, default=None)


def eligibility_queries(person: str, now: int) -> list[tuple[str, tuple[object, ...]]]:
    """Return the queries that `eligibility_of` makes for most people, so that `Reader.fetch` can run them together.

    This is only a prefetch. If a query or its arguments differ from the real ones, that costs a round trip and no more.
    """
    key = name_key(person)
    return [
        ("users_called", (identity(person), key, FORMER_ADDRESS_PREFIX + key)),
        ("find_setting", (OTHER_ADDRESSES_PREFIX + identity(person),)),
        # The absent users whose deputy the person is. The query compares with `UserInfo.name` exactly.
        ("covered_by", (person, now)),
    ]


def other_addresses(query: Query, user: UserInfo) -> list[str]:
    """Return the addresses that a user's account has had or claimed. Some may belong to another user by now."""
    return [
        address
        for (text,) in query("find_setting", OTHER_ADDRESSES_PREFIX + identity(user.name))
        for address in decode(text)
    ]


def names_of(query: Query, user: UserInfo) -> list[str]:
    """Return every name by which a request can refer to a user.

    These are the user's name, the account's address, and the former addresses that no other user has taken.
    """
    former = [address for address in other_addresses(query, user) if resolve_user(query, address) == user]
    return [name for name in (user.name, user.account, *former) if name]


def why_cannot_answer(user: UserInfo, workflow: str | None = None) -> str | None:
    """Return why a user cannot answer approvals and inputs, such as "is disabled"; None if the user can.

    If `workflow` is given, a user who is limited to other workflows cannot answer either.
    """
    if user.disabled:
        return DenialReason.DISABLED.value
    if "approver" not in user.roles:
        return "does not have the role approver"
    return None if workflow is None or user.sees(workflow) else DenialReason.OTHER_WORKFLOW.value


def check_can_answer(user: UserInfo, option: str, workflow: str | None = None) -> None:
    """Check that a user could answer a request that is passed on to them. `option` names the argument in the error.

    Raises:
        InvalidOptionError: the user is disabled, not an approver, or limited to other workflows.
    """
    problem = why_cannot_answer(user, workflow)
    if problem is not None:
        raise InvalidOptionError(option, f"{user.name} {problem}")


def eligibility_of(
    query: Query,
    person: str,
    requests: Iterable[RequestState],
    now: int,
    *,
    others: Sequence[str] = (),
    strict: bool,
    workflow: str | None = None,
) -> Eligibility:
    """Return the facts about a person that decide whether they may answer the given requests.

    Args:
        query: queries the database.
        person: the name of the person who answers.
        requests: the requests to answer.
        now: the current instant.
        others: further people whose facts are needed, such as the recipient of a delegation.
        strict: whether to forbid self-approval: a starter may not approve their own run, if another user could and the
            request does not name the starter.
        workflow: the workflow of the requests. Without it, the caller must check whether a user is limited to other
            workflows.
    """
    request_list = list(requests)
    rules = list(_readable_rules(request_list))
    user_by_name = {name: resolve_user(query, name) for name in dict.fromkeys((person, *others))}
    user = user_by_name[person]
    # Each user's addresses are looked up several times below. Without a user, there is nothing to cache.
    if any(user_by_name.values()):
        query = cache(query)

    # First get the facts about these people alone, whose addresses are needed to recognize them in the rules.
    own_facts = _eligibility_of_users(query, user_by_name, workflow)
    people_keys = set(map(own_facts.key, user_by_name))
    no_self_approval: frozenset[str] = frozenset()
    if strict:
        # The keys of everyone whom the starters' names may mean, including the former holders of an address.
        starters = own_facts.keys_meant_by({starter for rule in rules for starter in rule.starters})
        no_self_approval = frozenset(key for key in people_keys & starters if _has_other_approver(query, key, workflow))

    # Then add the people on whose behalf they may answer, and compute the facts again for all. That is possible only if
    # a request names its approvers, which are a JSON list.
    absent: list[str] = []
    if any(request.approvers != "[]" for request in request_list):
        delegators = _delegators_to(people_keys, rules, own_facts)
        if user is not None:
            absent = [name for (name,) in query("covered_by", user.name, now)]  # those whose deputy the user is
        for name in {*delegators, *absent} - user_by_name.keys():
            user_by_name[name] = resolve_user(query, name)
    return _eligibility_of_users(query, user_by_name, workflow)._replace(
        deputy_for=frozenset(map(name_key, absent)),
        no_self_approval=no_self_approval,
        is_at_user=user is not None and is_group(user.name),
    )


def _delegators_to(people_keys: set[str], rules: list[Rules], facts: Eligibility) -> list[str]:
    """Return the names of the people who have handed one of the requests to one of these people."""
    # `handed` has a request's delegations and reassignments.
    delegations = [delegation for rule in rules for delegation in rule.handed]
    return [delegation.by for delegation in delegations if facts.key(delegation.to) in people_keys]


def _eligibility_of_users(
    query: Query, user_by_name: Mapping[str, UserInfo | None], workflow: str | None
) -> Eligibility:
    """Return an `Eligibility` with the groups, addresses and restrictions of the given users.

    A name without a user contributes nothing.
    """
    user_by_key = {name_key(user.name): user for user in user_by_name.values() if user is not None}
    if not user_by_key:
        return _NO_USERS
    key_by_address = {name_key(address): key for key, user in user_by_key.items() for address in names_of(query, user)}
    memberships: set[tuple[str, str]] = set()
    unrepresentable_keys: set[str] = set()
    denial_by_key: dict[str, DenialReason] = {}
    addresses: set[tuple[str, str]] = set()
    for key, user in user_by_key.items():
        memberships.update((key, group_key(group)) for group in user.groups)
        addresses.update((address, key) for address in other_addresses(query, user))
        # There are two restrictions, and a new reason may belong in both. This one keeps others from answering on the
        # user's behalf.
        if why_cannot_answer(user, workflow):
            unrepresentable_keys.add(key)
        # A denial keeps the user from answering in person, even with direct access to the database. A missing role does
        # not.
        if user.disabled:
            denial_by_key[key] = DenialReason.DISABLED
        elif workflow is not None and not user.sees(workflow):
            denial_by_key[key] = DenialReason.OTHER_WORKFLOW
    return Eligibility(
        memberships=frozenset(memberships),
        # This field also has the users who lack the role or are limited to other workflows.
        disabled=frozenset(unrepresentable_keys),
        # A user's name is no alias, even if it is also the address of another user.
        aliases=frozenset((address, key) for address, key in key_by_address.items() if address not in user_by_key),
        other_addresses=frozenset(addresses),
        denials=frozenset(denial_by_key.items()),
    )


def _has_other_approver(query: Query, key: str, workflow: str | None) -> bool:
    """Return whether any user except the one with this name key can approve requests of the workflow."""
    rows = query("other_approvers", key)
    return any(
        workflow is None or allowed_workflows is None or workflow in decode(allowed_workflows)
        for (allowed_workflows,) in rows
    )


def _readable_rules(requests: Iterable[RequestState]) -> Iterator[Rules]:
    """Yield the rules of these requests, and skip damaged ones."""
    for request in requests:
        try:
            yield parse_rules(request.rules)
        except CorruptDatabaseError:
            continue


def may_answer(request: RequestState, person: str, eligibility: Eligibility) -> bool:
    """Return whether to show a request as one that a person may answer; for a closed request, could have answered.

    This grants nothing, because the answer itself is checked again. So a damaged request returns True.
    """
    if request.status != "open":
        # Ignore the answers that were given, since a person who has answered may not answer again.
        request = request._replace(responses="[]")
    try:
        return isinstance(voter_slot_of(request, person, eligibility), VoterSlot)
    except CorruptDatabaseError:
        return True  # a damaged request is shown to everyone, and marked as damaged


def voter_slot_in(
    query: Query, request_id: str, person: str, now: int, *, strict: bool = False
) -> VoterSlot | DenialReason | None:
    """Return the voter slot from which a person may answer a request now, or the reason why they may not.

    None means that no request has that id. `strict` is as in `eligibility_of`.
    """
    rows = query("request_by_id", request_id)
    if not rows:
        return None
    request = RequestState._make(rows[0])
    workflow = scalar(query("workflow_of_run", request.run))
    eligibility = eligibility_of(query, person, [request], now, strict=strict, workflow=workflow)
    return voter_slot_of(request, person, eligibility)
