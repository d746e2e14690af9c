"""Who may answer a request, and on whose behalf; and whether the votes so far decide an approval.

The entry points are `voter_slot_of`, which votes, the inbox and every button use, and `verdict_of`.

A *voter slot* is one approver's right to give one answer. Its *owner* can use it, or someone else can for them: a
*delegate* (chosen for this request), a *deputy* (who covers an absent user), or a person to whom an admin has
*reassigned* it. Each person answers at most once, and each slot counts once, whoever uses it. A *starter* is someone
who started, retried or forked the run. The request's `Rules` (`rules.py`) exclude the people in ``not_by``, and with
``four_eyes`` the starters; ``handed`` lists delegations and reassignments, each from the owner ``by`` to the person
``to``.

Names are compared in three forms, each looser than the one before:

- `identity` ignores case and outer spaces: ``Ann`` is ``ann``. Stored data is compared this way.
- `name_key` also ignores invisible characters.
- `Eligibility.key` also maps an account's address to its user: ``ann@example.com`` is ``ann``.

So the approvers can list one person under two names. That person has one slot, unless an admin reassigns one of the
names.
"""

import unicodedata
from collections.abc import Callable, Collection, Iterable, Mapping, Sequence
from enum import Enum
from typing import Any, NamedTuple

from osprotocol._foundation import limits
from osprotocol._foundation.invisible import strip_invisible
from osprotocol._legacy.approvers import was_approved_by_its_editor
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
        if len(name) <= limits.NAME_CHARACTERS:  # A sign-in attempt may send text of any length.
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
    """What the user directory knows about a person who answers, and about the people whom they may represent.

    The store looks this up and passes it in, since `decide` does no I/O. All names are `key` values.

    Attributes:
        memberships: (person, group) pairs, for this person and for those who delegated to them.
        deputy_for: the absent users who have this person as their deputy.
        disabled: the users who may no longer answer, so that nobody may answer on their behalf either.
        no_self_approval: the users who may not approve a run that they started, unless the request names them.
        is_at_user: this person is a user whose name begins with ``@``.
        aliases: (account address, user name) pairs.
        denials: the users who cannot answer even with direct access to the database, each with the reason.
        is_alone: nobody else could approve this person's edit.
        other_addresses: (address, user name) pairs. Excluding the address excludes the user, even if the address now
            belongs to someone else.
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
        """Return the key that all names of one person share. An account's address maps to its user."""
        spelled = name_key(name)
        for address, user in self.aliases:
            if address == spelled:
                return user
        return spelled

    def keys_meant_by(self, names: Collection[str]) -> set[str]:
        """Return the keys of everyone whom these names may refer to. Use the result only to exclude people."""
        people = set(map(self.key, names))
        for address, user in self.other_addresses:
            if address in map(name_key, names):
                people.add(user)
        return people


class VoterSlot(NamedTuple):
    """The right to give one of a request's answers.

    Attributes:
        name: the owner of the slot.
        group: the group that grants the slot, as spelled in the approvers; None if no group does.
        is_alias: the slot is the voter's own, but the approvers list the voter by another name, such as an address.
    """

    name: str
    group: str | None = None
    is_alias: bool = False

    def is_own(self, person: str) -> bool:
        """Return whether the person who was given this slot answers on their own behalf."""
        return self.is_alias or identity(self.name) == identity(person)

    def response_fields(self, person: str) -> dict[str, str]:
        """Return the fields with which a person's stored answer names this slot."""
        fields = {} if identity(self.name) == identity(person) else {"onBehalfOf": self.name}
        return fields if self.group is None else fields | {"group": self.group}


class _VoterSlots:
    """The voter slots of one request, for the people whom an `Eligibility` describes.

    `by_name` judges one slot: whether its owner is an approver, is not excluded, and has not used it. `own_slot`,
    `reassigned_to` and `represented_by` find the slots that a person might use, and pass each to `by_name`. No method
    changes anything.

    Attributes:
        answers: the request's responses so far. In each, ``by`` is who answered; `slot_owner` says for whom.
        reassigned: the entries of `Rules.handed` that are reassignments.
    """

    def __init__(self, request: RequestState, eligibility: Eligibility) -> None:
        self._request, self._eligibility, self._key = request, eligibility, eligibility.key
        self.rules = parse_rules(request.rules)
        self.answers: list[dict[str, Any]] = decode(request.responses)
        self._approvers: list[str] = decode(request.approvers)
        self.names_by_person: dict[str, dict[str, str]] = {}
        """For each named approver's key, their spellings among the approvers, by `identity`. Usually there is one."""
        for name in self._approvers:
            # Groups are left out. With another `at_sign`, "@ann" may be a person.
            if request.at_sign != "group" or not is_group(name):
                self.names_by_person.setdefault(self._key(name), {})[identity(name)] = name
        self.reassigned = [delegation for delegation in self.rules.handed if delegation.reassigned]

    def has_answered(self, person_key: str) -> bool:
        """Return whether a person has answered, on anyone's behalf and under any name that may be theirs."""
        if not self.answers:
            return False
        return person_key in self._eligibility.keys_meant_by([answer["by"] for answer in self.answers])

    def own_slot(self, person: str, *, to_reassign: bool = False) -> VoterSlot | DenialReason:
        """Return a person's own slot, or the reason why they cannot use it, such as that an admin has reassigned it.

        With `to_reassign`, an admin is about to move the slot, so each name of a person who is listed twice counts
        separately.
        """
        owner = self._key(person)
        reassigned_away = self._reassigned_names()
        spelling_by_identity = self.names_by_person.get(owner)
        if spelling_by_identity is None:  # The person is not named, but may have a slot through a group.
            if owner in map(self._key, reassigned_away):
                return DenialReason.REASSIGNED
            return self.by_name(person)
        # Prefer the spelling under which the person answers.
        remaining = sorted(
            spelling_by_identity.keys() - reassigned_away, key=lambda name: (name != identity(person), name)
        )
        if not remaining:
            return DenialReason.REASSIGNED
        slots = [self.by_name(spelling_by_identity[name], is_reassigned=to_reassign) for name in remaining]
        return _first_usable(slots, otherwise=slots[0])

    def _reassigned_names(self) -> set[str]:
        """Return the `identity` of each name whose slot an admin has moved to another person."""
        return {identity(reassignment.by) for reassignment in self.reassigned}

    def by_name(self, name: str, *, is_reassigned: bool = False) -> VoterSlot | DenialReason:
        """Return the slot that belongs to a name, or the reason why nobody may answer from that slot.

        `is_reassigned` says that the slot is being used by, or moved to, a person whom an admin has chosen.
        """
        rules, eligibility = self.rules, self._eligibility
        owner = self._key(name)
        if rules.not_by and owner in eligibility.keys_meant_by(rules.not_by):
            return DenialReason.NOT_BY
        if owner in eligibility.keys_meant_by(rules.starters):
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
        # A request without approvers is open to anyone.
        if not self._approvers or owner in self.names_by_person:
            return VoterSlot(name)
        if self._request.at_sign == "person":  # Such a request has no groups.
            return DenialReason.NOT_NAMED
        for group in filter(is_group, self._approvers):
            if (owner, group_key(group)) in eligibility.memberships:
                return VoterSlot(name, group)
        return DenialReason.NOT_NAMED

    def _is_taken(self, name: str, is_reassigned: bool) -> bool:
        """Return whether the slot of a name has been used. `is_reassigned` is as in `by_name`.

        If the approvers are ``ann`` and ``ann@example.com``, an answer under either name uses up both. But once an
        admin has reassigned ``ann`` to Bob, each name has its own slot, and Bob and Ann can both answer.
        """
        if not self.answers:
            return False
        owner = self._key(name)
        # The owner's names for which an answer was given, by whomever.
        used_names = {
            identity(slot_name) for slot_name in map(slot_owner, self.answers) if self._key(slot_name) == owner
        }
        is_listed_twice = len(self.names_by_person.get(owner, ())) > 1
        if not is_listed_twice:
            return bool(used_names)
        if is_reassigned:
            return identity(name) in used_names
        # The names that the person still has share one slot, which an answer for a reassigned name does not use up.
        return bool(used_names - self._reassigned_names())

    def reassigned_to(self, person: str) -> list[VoterSlot | DenialReason]:
        """Return each slot that an admin has reassigned to a person, or the reason why that slot cannot be used."""
        slot_names = (
            reassignment.by for reassignment in self.reassigned if self._key(reassignment.to) == self._key(person)
        )
        return [self.by_name(name, is_reassigned=True) for name in slot_names]

    def represented_by(self, person_key: str) -> list[VoterSlot | DenialReason]:
        """Return the slots of those who delegated to a person, and then of the absent users whose deputy they are.

        A slot that cannot be used is represented by the reason. Nobody answers for a disabled user.
        """
        delegators = [
            delegation.by
            for delegation in self.rules.handed
            if not delegation.reassigned and self._key(delegation.to) == person_key
        ]
        absent_approvers = [owner for owner in self.names_by_person if owner in self._eligibility.deputy_for]
        return [
            self.own_slot(name)
            for name in (*delegators, *absent_approvers)
            if self._key(name) not in self._eligibility.disabled
        ]


def _first_usable(
    candidates: Iterable[VoterSlot | DenialReason], *, otherwise: VoterSlot | DenialReason
) -> VoterSlot | DenialReason:
    """Return the first of the candidates that is a slot and not a reason; if there is none, `otherwise`."""
    for candidate in candidates:
        if isinstance(candidate, VoterSlot):
            return candidate
    return otherwise


@reads_stored
def voter_slot_of(request: RequestState, person: str, eligibility: Eligibility) -> VoterSlot | DenialReason:
    """Return the slot from which a person may answer a request now, or the reason why they may not.

    The person's own slot comes first, then slots that were reassigned to them, then those of people who delegated to
    them, and then those of absent users whose deputy they are.
    """
    voter_slots = _VoterSlots(request, eligibility)
    person_key = eligibility.key(person)
    if voter_slots.has_answered(person_key):
        return DenialReason.ANSWERED
    denial_by_person = dict(eligibility.denials)
    if request.kind != "attention" and person_key in denial_by_person:
        return denial_by_person[person_key]

    own_slot = voter_slots.own_slot(person)
    if isinstance(own_slot, VoterSlot):
        return own_slot._replace(is_alias=identity(own_slot.name) != identity(person))
    # Only a person who merely has no slot may use someone else's. An excluded person may not.
    if own_slot not in (DenialReason.NOT_NAMED, DenialReason.REASSIGNED):
        return own_slot
    # A reassignment of their own slot must not hide that the person is excluded.
    if own_slot is DenialReason.REASSIGNED:
        denial = voter_slots.by_name(person)
        if denial in (DenialReason.NOT_BY, DenialReason.FOUR_EYES, DenialReason.OWN_RUN):
            return denial
    slots_of_others = (*voter_slots.reassigned_to(person), *voter_slots.represented_by(person_key))
    return _first_usable(slots_of_others, otherwise=own_slot)


@reads_stored
def voter_slot_to_reassign(request: RequestState, person: str, eligibility: Eligibility) -> VoterSlot | DenialReason:
    """Return the unused slot that a person has now or after escalation, or the reason why they have none.

    The person need not be able to answer any more: an admin can reassign the slot of a disabled user.
    """
    voter_slots = _VoterSlots(with_escalation_approvers(request), eligibility)
    own_slot = voter_slots.own_slot(person, to_reassign=True)
    if own_slot is DenialReason.TAKEN and any(
        eligibility.key(answer["by"]) == eligibility.key(person) for answer in voter_slots.answers
    ):
        return DenialReason.ANSWERED
    return _first_usable((own_slot, *voter_slots.reassigned_to(person)), otherwise=own_slot)


def with_escalation_approvers(request: RequestState) -> RequestState:
    """Return the request with the approvers that it will have after escalation."""
    rules = parse_rules(request.rules)
    if rules.escalated or not rules.escalate_to:
        return request
    return request._replace(approvers=encode([*decode(request.approvers), *rules.escalate_to]))


def required_approvals_of(request: RequestState) -> int:
    """Return how many approvals are needed. With four eyes, an edited payload needs a second person."""
    if request.answer is None or request.kind != "approval":  # Nothing was edited: an approval's `answer` is its edit.
        return request.required
    if request.required > 1:
        return request.required
    return 2 if parse_rules(request.rules).four_eyes and not was_approved_by_its_editor(request) else 1


def group_key(name: str) -> str:
    """Return the form in which groups are compared, whether or not the name has its ``@``."""
    return name_key(name).removeprefix(GROUP).strip()


def is_group(name: str) -> bool:
    """Return whether an approver's name denotes a group."""
    return identity(name).startswith(GROUP)


def slot_owner(answer: Mapping[str, Any]) -> str:
    """Return whose slot a stored answer has used: the person on whose behalf it was given, or else its author."""
    owner: str = answer.get("onBehalfOf") or answer["by"]
    return owner


def max_approvals_of(approvers: Sequence[str], excluded: Iterable[str], people: Iterable[str] = ()) -> int | None:
    """Return how many people can approve at most; None if there is no bound, because anyone or a group may approve.

    `people` are names that are known not to be groups, even if they begin with ``@``.
    """
    if not approvers:
        return None
    identities = set(map(identity, approvers))
    possible_groups = identities - set(map(identity, people))
    if any(map(is_group, possible_groups)):
        return None
    return len(identities - set(map(identity, excluded)))


def check_quorum(approvers: Sequence[str], required: int, excluded: Sequence[str]) -> None:
    """Reject a request that its approvers could never approve.

    Raises:
        InvalidOptionError: there are too few approvers.
    """
    max_approvals = max_approvals_of(approvers, excluded)
    if max_approvals is not None and required > max_approvals:
        people = set(map(identity, approvers))
        excluded_approvers = sorted({name for name in excluded if identity(name) in people})
        exclusion_note = f", without {', '.join(excluded_approvers)}" if excluded_approvers else ""
        raise InvalidOptionError(
            "ApprovalConfig.required_approvals",
            f"must be at most {max_approvals}, the number of approvers{exclusion_note}",
        )


def verdict_of(
    votes: Sequence[Mapping[str, Any]],
    approvers: Sequence[str],
    required: int,
    threshold: int,
    excluded: Iterable[str] = (),
    at_sign: str = "group",
) -> str | None:
    """Return the result of the votes: ``approved``, ``rejected``, or None while the request is undecided.

    A request is also rejected once too few approvers are left to reach `required`.

    Args:
        votes: the stored responses. Only those of approvers count, and none that involves an excluded person.
        approvers: all approvers, including those who may vote only after escalation.
        required: how many approvals approve the request.
        threshold: how many rejections reject it.
        excluded: people who may not vote, directly or through a delegate.
        at_sign: `RequestState.at_sign`, which says whether a name that begins with ``@`` is a group.
    """
    excluded = tuple(excluded)
    counted = [vote["approved"] for vote in votes if is_from_approver(vote, approvers) and not involves(vote, excluded)]
    approvals = sum(counted)
    rejections = len(counted) - approvals
    if approvals >= required:
        return "approved"
    # A name that begins with "@" is a person if `at_sign` says so, or if it has voted other than through a group.
    people = approvers if at_sign == "person" else [slot_owner(vote) for vote in votes if not vote.get("group")]
    max_approvals = max_approvals_of(approvers, excluded, people)
    is_out_of_reach = max_approvals is not None and max_approvals - rejections < required
    return "rejected" if rejections >= threshold or is_out_of_reach else None


def is_from_approver(answer: Mapping[str, Any], approvers: Sequence[str]) -> bool:
    """Return whether an answer belongs to one of these approvers. Without approvers, every answer does."""
    identities = set(map(identity, approvers))
    return not identities or identity(answer.get("group") or slot_owner(answer)) in identities


def involves(answer: Mapping[str, Any], people: Iterable[str]) -> bool:
    """Return whether an answer was given by, or on behalf of, one of these people."""
    return not {identity(answer["by"]), identity(slot_owner(answer))}.isdisjoint(map(identity, people))
