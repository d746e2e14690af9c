"""Who may answer a request, and in whose place. Votes, inputs, the inbox and every button ask `seat_of`.

One person has one answer, and each approver's counts once, whoever gives it.
"""

from __future__ import annotations

import unicodedata
from collections.abc import Callable, Iterable, Mapping, Sequence
from enum import Enum
from typing import Any, NamedTuple

from osprotocol import _limits
from osprotocol._invisible import strip_invisible
from osprotocol._lifecycle.rules import parse_rules
from osprotocol._lifecycle.state import RequestState
from osprotocol._values.json import decode, encode, reads_stored
from osprotocol.errors import InvalidOptionError

GROUP = "@"
"""What the name of a group begins with where people are named."""
_NAMES_KEPT = 1_024


class _Forms(dict[str, str]):
    """A form of the names that were used last. One vote compares the same few names some thirty times."""

    def __init__(self, make: Callable[[str], str]) -> None:
        self._make = make

    def __missing__(self, name: str) -> str:
        form = self._make(name)
        if len(self) >= _NAMES_KEPT:
            self.clear()
        if len(name) <= _limits.NAME_CHARACTERS:  # whoever tries to sign in may send any text
            self[name] = form
        return form


identity: Callable[[str], str] = _Forms(lambda name: unicodedata.normalize("NFKC", name).strip().casefold()).__getitem__
"""The form in which a name is stored and signed in with, and in which recorded votes are checked.

Stored data depends on it, so it must not change. To decide about a new answer, compare with `Standing.key`.
"""
name_key: Callable[[str], str] = _Forms(lambda name: identity(strip_invisible(name))).__getitem__
"""The form in which spellings are compared: the `identity` without invisible characters."""


class Bar(Enum):
    """Why somebody may not answer, in words that follow their name."""

    NOT_NAMED = "is not an approver"
    NOT_BY = "may not answer this; another person must"
    FOUR_EYES = "started the run, so another person must answer"
    OWN_RUN = "started the run, so another approver must answer, unless the server allows self-approval"
    ANSWERED = "has already answered"
    TAKEN = "has a deputy who has already answered"
    REASSIGNED = "can no longer answer this; an admin reassigned it"
    DISABLED = "is disabled"
    OTHER_WORKFLOW = "is limited to other workflows"


class Standing(NamedTuple):
    """What the users in the database say of somebody who answers. Everybody is named by their `key`.

    Attributes:
        memberships: persons and groups, of them and of those who handed their answer on to them.
        covers: who is away and has them as deputy.
        disabled: who of these may not answer any more, so that nobody does for them.
        restrained: who of these may not approve a run that they started, unless the request names them.
        is_at_user: they are a user whose name begins with ``@``, which the first release allowed.
        aliases: the account addresses of these people, each with the user's name.
        barred: who of these cannot answer even with access to the database, and why.
        is_alone: nobody else could approve what they change.
    """

    memberships: frozenset[tuple[str, str]] = frozenset()
    covers: frozenset[str] = frozenset()
    disabled: frozenset[str] = frozenset()
    restrained: frozenset[str] = frozenset()
    is_at_user: bool = False
    aliases: frozenset[tuple[str, str]] = frozenset()
    barred: frozenset[tuple[str, Bar]] = frozenset()
    is_alone: bool = False

    def key(self, name: str) -> str:
        """What all names of one person have in common."""
        spelled = name_key(name)
        for address, user in self.aliases:
            if address == spelled:
                return user
        return spelled


class Seat(NamedTuple):
    """The right to give one of the answers that a request takes.

    Attributes:
        name: whose it is.
        group: as a member of which group, as the approvers name it; None for those who are named themselves.
        is_alias: it is their own, and the approvers have another name for them, such as their account address.
    """

    name: str
    group: str | None = None
    is_alias: bool = False

    def is_own(self, person: str) -> bool:
        """Whether the person who got this seat answers for themselves."""
        return self.is_alias or identity(self.name) == identity(person)


class _Seating:
    """The seats of one request, as far as a `Standing` tells of people."""

    def __init__(self, request: RequestState, standing: Standing) -> None:
        self._request, self._standing, self._key = request, standing, standing.key
        self.rules = parse_rules(request.rules)
        self.answers: list[dict[str, Any]] = decode(request.responses)
        self._approvers: list[str] = decode(request.approvers)
        self.named: dict[str, dict[str, str]] = {}
        """For each person, their names among the approvers by `identity`. Mostly there is one."""
        for name in self._approvers:
            if request.at_sign != "group" or not is_group(name):
                self.named.setdefault(self._key(name), {})[identity(name)] = name
        self.reassigned = [one for one in self.rules.handed if one.reassigned]

    def own(self, person: str, *, to_reassign: bool = False) -> Seat | Bar:
        """A person's own seat, unless an admin gave it to another."""
        owner, gone = self._key(person), {identity(one.by) for one in self.reassigned}
        names = self.named.get(owner)
        if names is None:
            return Bar.REASSIGNED if owner in map(self._key, gone) else self.called(person)
        left = sorted(names.keys() - gone, key=lambda name: (name != identity(person), name))
        seats = [self.called(names[name], is_reassigned=to_reassign) for name in left]
        return next((seat for seat in seats if isinstance(seat, Seat)), seats[0] if seats else Bar.REASSIGNED)

    def called(self, name: str, *, is_reassigned: bool = False) -> Seat | Bar:
        """The seat of that name, or why nobody may answer from it."""
        key, rules, standing = self._key, self.rules, self._standing
        owner = key(name)
        if owner in map(key, rules.not_by):
            return Bar.NOT_BY
        if owner in map(key, rules.starters):
            if rules.four_eyes:
                return Bar.FOUR_EYES
            if self._request.kind == "approval" and owner in standing.restrained and owner not in self.named:
                return Bar.OWN_RUN
        if self._is_taken(name, is_reassigned):
            return Bar.TAKEN
        if not self._approvers or owner in self.named:
            return Seat(name)
        for group in () if self._request.at_sign == "person" else filter(is_group, self._approvers):
            if (owner, group_key(group)) in standing.memberships:
                return Seat(name, group)
        return Bar.NOT_NAMED

    def _is_taken(self, name: str, is_reassigned: bool) -> bool:
        """A person who is named twice has one answer; only an admin can give the second name to somebody else."""
        if not self.answers:
            return False
        owner = self._key(name)
        used = {identity(one) for one in map(owner_of, self.answers) if self._key(one) == owner}
        if len(self.named.get(owner, ())) < 2:
            return bool(used)
        return identity(name) in used if is_reassigned else bool(used - {identity(one.by) for one in self.reassigned})

    def reassigned_to(self, person: str) -> list[Seat | Bar]:
        """The seats that an admin gave to a person."""
        theirs = (one.by for one in self.reassigned if self._key(one.to) == self._key(person))
        return [self.called(name, is_reassigned=True) for name in theirs]


@reads_stored
def seat_of(request: RequestState, person: str, standing: Standing) -> Seat | Bar:
    """The seat from which somebody may answer a request now, or why they have none."""
    seating, me = _Seating(request, standing), standing.key(person)
    if any(standing.key(answer["by"]) == me for answer in seating.answers):
        return Bar.ANSWERED
    if request.kind != "attention" and me in (barred := dict(standing.barred)):
        return barred[me]
    own = seating.own(person)
    if isinstance(own, Seat):
        return own._replace(is_alias=identity(own.name) != identity(person))
    if own not in (Bar.NOT_NAMED, Bar.REASSIGNED):
        return own
    if own is Bar.REASSIGNED and (bar := seating.called(person)) in (Bar.NOT_BY, Bar.FOUR_EYES, Bar.OWN_RUN):
        return bar
    handed = [one.by for one in seating.rules.handed if not one.reassigned and standing.key(one.to) == me]
    covered = [owner for owner in seating.named if owner in standing.covers]
    others = [seating.own(name) for name in (*handed, *covered) if standing.key(name) not in standing.disabled]
    return next((seat for seat in (*seating.reassigned_to(person), *others) if isinstance(seat, Seat)), own)


@reads_stored
def seat_to_reassign(request: RequestState, person: str, standing: Standing) -> Seat | Bar:
    """The seat that waits for a person, now or after an escalation, whether or not they can still answer."""
    seating = _Seating(with_later_approvers(request), standing)
    own = seating.own(person, to_reassign=True)
    if own is Bar.TAKEN and any(standing.key(answer["by"]) == standing.key(person) for answer in seating.answers):
        return Bar.ANSWERED
    return next((seat for seat in (own, *seating.reassigned_to(person)) if isinstance(seat, Seat)), own)


def with_later_approvers(request: RequestState) -> RequestState:
    """A request with the approvers that it has after its escalation."""
    rules = parse_rules(request.rules)
    if rules.escalated or not rules.escalate_to:
        return request
    return request._replace(approvers=encode([*decode(request.approvers), *rules.escalate_to]))


def required_of(request: RequestState) -> int:
    """How many people must approve. With four eyes, whoever changed the payload needs a second person."""
    if request.required > 1 or request.kind != "approval" or request.answer is None:
        return request.required
    was_approved_alone = request.status == "approved" and len(decode(request.responses)) == 1  # in a release
    return 2 if parse_rules(request.rules).four_eyes and not was_approved_alone else 1


def group_key(name: str) -> str:
    """The form in which groups are compared, with or without their ``@``."""
    return name_key(name).removeprefix(GROUP).strip()


def is_group(name: str) -> bool:
    """Whether a name among approvers is that of a group."""
    return identity(name).startswith(GROUP)


def owner_of(answer: Mapping[str, Any]) -> str:
    """Whose answer it is: of whoever gave it, or in whose place they did."""
    owner: str = answer.get("onBehalfOf") or answer["by"]
    return owner


def free_seats(approvers: Sequence[str], excluded: Iterable[str], people: Iterable[str] = ()) -> int | None:
    """How many people can approve at most; None if that is open: anybody may, or the members of a group.

    `people` are names that are known not to be groups, even if they begin with ``@``.
    """
    if not approvers or any(map(is_group, set(map(identity, approvers)) - set(map(identity, people)))):
        return None
    return len(set(map(identity, approvers)) - set(map(identity, excluded)))


def check_quorum(approvers: Sequence[str], required: int, excluded: Sequence[str]) -> None:
    """Refuse a request that its approvers could never approve.

    Raises:
        InvalidOptionError: there are too few of them.
    """
    seats = free_seats(approvers, excluded)
    if seats is not None and required > seats:
        people = set(map(identity, approvers))
        without = sorted({name for name in excluded if identity(name) in people})
        whom = f", without {', '.join(without)}" if without else ""
        raise InvalidOptionError(
            "ApprovalConfig.required_approvals", f"must be at most {seats}, the number of approvers{whom}"
        )


def verdict_of(
    votes: Sequence[Mapping[str, Any]],
    approvers: Sequence[str],
    required: int,
    threshold: int,
    excluded: Iterable[str] = (),
    at_sign: str = "group",
) -> str | None:
    """What votes come to: ``approved``, ``rejected``, or None while it is open.

    Args:
        votes: only those of approvers count, and none of excluded people.
        approvers: also those who may vote only later.
        required: how many must approve.
        threshold: how many must reject.
        excluded: who may not vote, nor anybody for them.
        at_sign: that of the request.
    """
    excluded = tuple(excluded)
    counted = [vote["approved"] for vote in votes if is_from(vote, approvers) and not involves(vote, excluded)]
    approvals = sum(counted)
    rejections = len(counted) - approvals
    if approvals >= required:
        return "approved"
    people = approvers if at_sign == "person" else [owner_of(vote) for vote in votes if not vote.get("group")]
    seats = free_seats(approvers, excluded, people)
    return "rejected" if rejections >= threshold or (seats is not None and seats - rejections < required) else None


def is_from(answer: Mapping[str, Any], approvers: Sequence[str]) -> bool:
    """Whether an answer is one of those that these approvers, or nobody in particular, were asked for."""
    asked = set(map(identity, approvers))
    return not asked or identity(answer.get("group") or owner_of(answer)) in asked


def involves(answer: Mapping[str, Any], people: Iterable[str]) -> bool:
    """Whether one of these people gave an answer, or somebody did in their place."""
    return not {identity(answer["by"]), identity(owner_of(answer))}.isdisjoint(map(identity, people))
