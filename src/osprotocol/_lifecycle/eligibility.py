"""Who may answer a request, and on whose behalf. Votes, inputs, the inbox and every button use `voter_slot_of`.

Each person answers at most once, and each approver's voter slot counts once, whoever fills it.
"""

from __future__ import annotations

import unicodedata
from collections.abc import Callable, Collection, Iterable, Mapping, Sequence
from enum import Enum
from typing import Any, NamedTuple

from osprotocol._foundation import limits
from osprotocol._foundation.invisible import strip_invisible
from osprotocol._lifecycle.rules import parse_rules
from osprotocol._lifecycle.state import RequestState
from osprotocol._values.json import decode, encode, reads_stored
from osprotocol.errors import InvalidOptionError

GROUP = "@"
"""The prefix that marks a group in a list of names."""
_MAX_CACHED_NAMES = 1_024


class _NameCache(dict[str, str]):
    """A cache of normalized names. One vote compares the same few names about thirty times."""

    def __init__(self, normalize: Callable[[str], str]) -> None:
        self._normalize = normalize

    def __missing__(self, name: str) -> str:
        normalized = self._normalize(name)
        if len(self) >= _MAX_CACHED_NAMES:
            self.clear()
        if len(name) <= limits.NAME_CHARACTERS:  # a sign-in attempt may send text of any length
            self[name] = normalized
        return normalized


identity: Callable[[str], str] = _NameCache(
    lambda name: unicodedata.normalize("NFKC", name).strip().casefold()
).__getitem__
"""Return the form of a name that is used for storage, for sign-in and for checking recorded votes.

Stored data depends on it, so it must not change. To check a new answer, compare with `Eligibility.key`.
"""
name_key: Callable[[str], str] = _NameCache(lambda name: identity(strip_invisible(name))).__getitem__
"""Return the form in which spellings are compared: the `identity` without invisible characters."""


class DenialReason(Enum):
    """Why a person may not answer. Each value completes a sentence that starts with their name."""

    NOT_NAMED = "is not an approver"
    NOT_BY = "may not answer this; another person must"
    FOUR_EYES = "started the run, so another person must answer"
    OWN_RUN = "started the run, so another approver must answer, unless the server allows self-approval"
    ANSWERED = "has already answered"
    TAKEN = "has a deputy who has already answered"
    REASSIGNED = "can no longer answer this; an admin reassigned it"
    DISABLED = "is disabled"
    OTHER_WORKFLOW = "is limited to other workflows"


class Eligibility(NamedTuple):
    """What the user directory knows about a person who answers and those they represent. Names are `key` values.

    Attributes:
        memberships: (person, group) pairs, for this person and for those who delegated to them.
        deputy_for: absent users who have this person as their deputy.
        disabled: those who may no longer answer, so that nobody may on their behalf either.
        no_self_approval: those who may not approve a run that they started, unless the request names them.
        is_at_user: this person is a user whose name begins with ``@``, which the first release allowed.
        aliases: (account address, user name) pairs.
        denials: those who cannot answer even with direct access to the database, each with the denial reason.
        is_alone: nobody else could approve this person's edit.
        other_addresses: (address, user name) pairs that exclude the user, even if the address is now another's.
    """

    memberships: frozenset[tuple[str, str]] = frozenset()
    deputy_for: frozenset[str] = frozenset()
    disabled: frozenset[str] = frozenset()
    no_self_approval: frozenset[str] = frozenset()
    is_at_user: bool = False
    aliases: frozenset[tuple[str, str]] = frozenset()
    denials: frozenset[tuple[str, DenialReason]] = frozenset()
    is_alone: bool = False
    other_addresses: frozenset[tuple[str, str]] = frozenset()

    def key(self, name: str) -> str:
        """Return the key that all names of one person share."""
        spelled = name_key(name)
        for address, user in self.aliases:
            if address == spelled:
                return user
        return spelled

    def meant_by(self, names: Collection[str]) -> set[str]:
        """Return the keys of all whom these names may mean. Use it to exclude people, never to admit them."""
        people = set(map(self.key, names))
        for address, user in self.other_addresses:
            if address in map(name_key, names):
                people.add(user)
        return people


class VoterSlot(NamedTuple):
    """A voter slot: the right to give one of a request's answers.

    Attributes:
        name: the owner of the slot.
        group: the group that grants it, as spelled in the approvers; None if no group does.
        is_alias: it is the voter's own, but the approvers list them by another name, such as their account address.
    """

    name: str
    group: str | None = None
    is_alias: bool = False

    def is_own(self, person: str) -> bool:
        """Return whether the person who was given this slot answers on their own behalf."""
        return self.is_alias or identity(self.name) == identity(person)


class _VoterSlots:
    """The voter slots of one request, for the people that a `Eligibility` describes."""

    def __init__(self, request: RequestState, eligibility: Eligibility) -> None:
        self._request, self._eligibility, self._key = request, eligibility, eligibility.key
        self.rules = parse_rules(request.rules)
        self.answers: list[dict[str, Any]] = decode(request.responses)
        self._approvers: list[str] = decode(request.approvers)
        self.names_by_person: dict[str, dict[str, str]] = {}
        """By person: their spellings among the approvers, keyed by `identity`. Usually there is one."""
        for name in self._approvers:
            if request.at_sign != "group" or not is_group(name):
                self.names_by_person.setdefault(self._key(name), {})[identity(name)] = name
        self.reassigned = [one for one in self.rules.handed if one.reassigned]

    def own(self, person: str, *, to_reassign: bool = False) -> VoterSlot | DenialReason:
        """Return a person's own slot, unless an admin reassigned it; otherwise the denial reason."""
        owner, reassigned_away = self._key(person), {identity(one.by) for one in self.reassigned}
        names = self.names_by_person.get(owner)
        if names is None:
            return DenialReason.REASSIGNED if owner in map(self._key, reassigned_away) else self.by_name(person)
        remaining = sorted(names.keys() - reassigned_away, key=lambda name: (name != identity(person), name))
        slots = [self.by_name(names[name], is_reassigned=to_reassign) for name in remaining]
        return next(
            (slot for slot in slots if isinstance(slot, VoterSlot)), slots[0] if slots else DenialReason.REASSIGNED
        )

    def by_name(self, name: str, *, is_reassigned: bool = False) -> VoterSlot | DenialReason:
        """Return the slot with this name, or the reason why nobody may answer from it."""
        key, rules, eligibility = self._key, self.rules, self._eligibility
        owner = key(name)
        if rules.not_by and owner in eligibility.meant_by(rules.not_by):
            return DenialReason.NOT_BY
        if owner in eligibility.meant_by(rules.starters):
            if rules.four_eyes:
                return DenialReason.FOUR_EYES
            if (
                self._request.kind == "approval"
                and owner in eligibility.no_self_approval
                and owner not in self.names_by_person
            ):
                return DenialReason.OWN_RUN
        if self._is_taken(name, is_reassigned):
            return DenialReason.TAKEN
        if not self._approvers or owner in self.names_by_person:
            return VoterSlot(name)
        for group in () if self._request.at_sign == "person" else filter(is_group, self._approvers):
            if (owner, group_key(group)) in eligibility.memberships:
                return VoterSlot(name, group)
        return DenialReason.NOT_NAMED

    def _is_taken(self, name: str, is_reassigned: bool) -> bool:
        """Return whether a slot is used. A person listed twice answers once, unless an admin reassigns one name."""
        if not self.answers:
            return False
        owner = self._key(name)
        used = {identity(one) for one in map(slot_owner, self.answers) if self._key(one) == owner}
        if len(self.names_by_person.get(owner, ())) < 2:
            return bool(used)
        return identity(name) in used if is_reassigned else bool(used - {identity(one.by) for one in self.reassigned})

    def reassigned_to(self, person: str) -> list[VoterSlot | DenialReason]:
        """Return the slots that an admin reassigned to a person."""
        theirs = (one.by for one in self.reassigned if self._key(one.to) == self._key(person))
        return [self.by_name(name, is_reassigned=True) for name in theirs]


@reads_stored
def voter_slot_of(request: RequestState, person: str, eligibility: Eligibility) -> VoterSlot | DenialReason:
    """Return the slot from which a person may answer a request now, or the denial reason."""
    voter_slots, me = _VoterSlots(request, eligibility), eligibility.key(person)
    if voter_slots.answers and me in eligibility.meant_by([answer["by"] for answer in voter_slots.answers]):
        return DenialReason.ANSWERED
    if request.kind != "attention" and me in (barred := dict(eligibility.denials)):
        return barred[me]
    own = voter_slots.own(person)
    if isinstance(own, VoterSlot):
        return own._replace(is_alias=identity(own.name) != identity(person))
    if own not in (DenialReason.NOT_NAMED, DenialReason.REASSIGNED):
        return own
    if own is DenialReason.REASSIGNED and (denial := voter_slots.by_name(person)) in (
        DenialReason.NOT_BY,
        DenialReason.FOUR_EYES,
        DenialReason.OWN_RUN,
    ):
        return denial
    delegators = [one.by for one in voter_slots.rules.handed if not one.reassigned and eligibility.key(one.to) == me]
    covered = [owner for owner in voter_slots.names_by_person if owner in eligibility.deputy_for]
    others = [
        voter_slots.own(name) for name in (*delegators, *covered) if eligibility.key(name) not in eligibility.disabled
    ]
    return next((slot for slot in (*voter_slots.reassigned_to(person), *others) if isinstance(slot, VoterSlot)), own)


@reads_stored
def voter_slot_to_reassign(request: RequestState, person: str, eligibility: Eligibility) -> VoterSlot | DenialReason:
    """Return a person's unused slot, now or after escalation, even if they can no longer answer themselves."""
    voter_slots = _VoterSlots(with_later_approvers(request), eligibility)
    own = voter_slots.own(person, to_reassign=True)
    if own is DenialReason.TAKEN and any(
        eligibility.key(answer["by"]) == eligibility.key(person) for answer in voter_slots.answers
    ):
        return DenialReason.ANSWERED
    return next((slot for slot in (own, *voter_slots.reassigned_to(person)) if isinstance(slot, VoterSlot)), own)


def with_later_approvers(request: RequestState) -> RequestState:
    """Return the request with the approvers that it will have after escalation."""
    rules = parse_rules(request.rules)
    if rules.escalated or not rules.escalate_to:
        return request
    return request._replace(approvers=encode([*decode(request.approvers), *rules.escalate_to]))


def required_approvals_of(request: RequestState) -> int:
    """Return how many approvals are needed. With four eyes, an edited payload needs a second person."""
    if request.required > 1 or request.kind != "approval" or request.answer is None:
        return request.required
    was_approved_alone = request.status == "approved" and len(decode(request.responses)) == 1  # in an earlier release
    return 2 if parse_rules(request.rules).four_eyes and not was_approved_alone else 1


def group_key(name: str) -> str:
    """Return the form in which groups are compared, whether or not the name has its ``@``."""
    return name_key(name).removeprefix(GROUP).strip()


def is_group(name: str) -> bool:
    """Return whether an approver's name denotes a group."""
    return identity(name).startswith(GROUP)


def slot_owner(answer: Mapping[str, Any]) -> str:
    """Return whose answer it is: the person it was given for, or else the person who gave it."""
    owner: str = answer.get("onBehalfOf") or answer["by"]
    return owner


def max_approvals_of(approvers: Sequence[str], excluded: Iterable[str], people: Iterable[str] = ()) -> int | None:
    """Return how many people can approve at most; None if there is no bound, because anyone or a group may.

    `people` are names that are known not to be groups, even if they begin with ``@``.
    """
    if not approvers or any(map(is_group, set(map(identity, approvers)) - set(map(identity, people)))):
        return None
    return len(set(map(identity, approvers)) - set(map(identity, excluded)))


def check_quorum(approvers: Sequence[str], required: int, excluded: Sequence[str]) -> None:
    """Reject a request that its approvers could never approve.

    Raises:
        InvalidOptionError: there are too few approvers.
    """
    max_approvals = max_approvals_of(approvers, excluded)
    if max_approvals is not None and required > max_approvals:
        people = set(map(identity, approvers))
        without = sorted({name for name in excluded if identity(name) in people})
        whom = f", without {', '.join(without)}" if without else ""
        raise InvalidOptionError(
            "ApprovalConfig.required_approvals", f"must be at most {max_approvals}, the number of approvers{whom}"
        )


def verdict_of(
    votes: Sequence[Mapping[str, Any]],
    approvers: Sequence[str],
    required: int,
    threshold: int,
    excluded: Iterable[str] = (),
    at_sign: str = "group",
) -> str | None:
    """Return the result of the votes: ``approved``, ``rejected``, or None while undecided.

    Args:
        votes: only those of approvers count, and none that involves an excluded person.
        approvers: including those who may vote only after escalation.
        required: the number of approvals that approves.
        threshold: the number of rejections that rejects.
        excluded: people who may not vote, directly or through a delegate.
        at_sign: the request's `at_sign`.
    """
    excluded = tuple(excluded)
    counted = [vote["approved"] for vote in votes if is_from(vote, approvers) and not involves(vote, excluded)]
    approvals = sum(counted)
    rejections = len(counted) - approvals
    if approvals >= required:
        return "approved"
    people = approvers if at_sign == "person" else [slot_owner(vote) for vote in votes if not vote.get("group")]
    max_approvals = max_approvals_of(approvers, excluded, people)
    return (
        "rejected"
        if rejections >= threshold or (max_approvals is not None and max_approvals - rejections < required)
        else None
    )


def is_from(answer: Mapping[str, Any], approvers: Sequence[str]) -> bool:
    """Return whether an answer belongs to one of these approvers. Without approvers, every answer does."""
    identities = set(map(identity, approvers))
    return not identities or identity(answer.get("group") or slot_owner(answer)) in identities


def involves(answer: Mapping[str, Any], people: Iterable[str]) -> bool:
    """Return whether an answer was given by, or on behalf of, one of these people."""
    return not {identity(answer["by"]), identity(slot_owner(answer))}.isdisjoint(map(identity, people))
