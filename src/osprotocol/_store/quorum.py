"""`Roster`: whether the users can still decide a request, and whether its guards exclude anyone."""

from __future__ import annotations

from collections.abc import Iterator
from functools import cache, cached_property, partial
from itertools import islice
from typing import Literal, NamedTuple, assert_never

from osprotocol._lifecycle.commands import AddStarters, Delegate, Reassign, Respond, Vote
from osprotocol._lifecycle.eligibility import (
    DenialReason,
    VoterSlot,
    group_key,
    identity,
    is_group,
    name_key,
    required_approvals_of,
    voter_slot_of,
    voter_slot_to_reassign,
    with_later_approvers,
)
from osprotocol._lifecycle.rules import escalates_at, parse_rules
from osprotocol._lifecycle.state import RequestState, RunState
from osprotocol._store.directory import (
    FORMER_ADDRESS,
    Query,
    check_can_answer,
    eligibility_of,
    names_of,
    user_called,
    user_of_row,
    why_unable,
)
from osprotocol._values.json import decode, encode, reads_stored
from osprotocol.engine import Acting
from osprotocol.errors import UserNotFoundError
from osprotocol.protocol.http import UserInfo

Answering = Vote | Respond | Delegate | Reassign | AddStarters
_SHOWN = 40  # characters of an unknown name in an error
_REASONS = 5


class Problem(NamedTuple):
    """A problem with who may answer a request.

    Attributes:
        kind: ``quorum``: too few people can answer. ``accounts``: too few users can, but people without an account
            could in Python or a terminal. ``four_eyes``, ``not_by``: that guard has no effect.
        text: one clause, with the remedy.
    """

    kind: Literal["quorum", "accounts", "four_eyes", "not_by"]
    text: str


class Roster:
    """The users as of one instant. Each is read once, and only if a request concerns them.

    Args:
        ask: queries the database.
        now: the instant.
        strict: a starter may not approve their own run, as long as another user could and they are not named.
    """

    def __init__(self, ask: Query, now: int, *, strict: bool = False) -> None:
        self._ask: Query = cache(ask)
        self._now, self._strict = now, strict

    def user(self, name: str) -> UserInfo | None:
        """Return the user with that name or account address."""
        return user_called(self._ask, name)

    def slot(self, request: RequestState, workflow: str, person: str) -> VoterSlot | DenialReason:
        """Return the voter slot from which a person may answer a request, or the denial reason."""
        eligibility = eligibility_of(self._ask, person, [request], self._now, strict=self._strict, workflow=workflow)
        return voter_slot_of(request, person, eligibility)

    @reads_stored
    def voter_slot_waiting_for(self, request: RequestState, person: str) -> VoterSlot | None:
        """Return the voter slot in which a request waits for a person's answer, even if they cannot give it."""
        slot = voter_slot_to_reassign(
            request, person, eligibility_of(self._ask, person, [request], self._now, strict=False)
        )
        return slot if isinstance(slot, VoterSlot) else None

    # ------------------------------------------------------------------- quorum

    def is_alone(self, request: RequestState, workflow: str, editor: str) -> bool:
        """Return whether no one else could approve the changes of an editor."""
        anew = request._replace(responses="[]")
        escalation = escalates_at(request.rules)
        is_escalated = escalation is not None and escalation <= self._now
        slot = self.slot(with_later_approvers(anew) if is_escalated else anew, workflow, editor)
        if isinstance(slot, DenialReason):
            return False  # the vote is rejected for that
        changed = anew._replace(responses=encode([{"by": editor, "onBehalfOf": slot.name, "approved": True}]))
        only_users = all(map(self.user, (editor, *_people_in(with_later_approvers(request)))))
        return not self._count(changed, workflow, 1, only_users=only_users)

    def _count(self, request: RequestState, workflow: str, enough: int, *, only_users: bool) -> int:
        """Return how many more answers a request can get, now or after its escalation; at most `enough`."""
        if request.approvers == "[]" and not only_users:
            return enough
        request = with_later_approvers(request)
        people, slots = set[str](), set[str]()
        for name in self._candidates(request):
            user = self.user(name)
            person = name_key(name if user is None else user.name)
            if person in people or (only_users and (user is None or why_unable(user, workflow))):
                continue
            people.add(person)
            slot = self.slot(request, workflow, name)
            if isinstance(slot, VoterSlot):
                owner = self.user(slot.name)
                is_reassigned = any(one.reassigned and one.by == slot.name for one in parse_rules(request.rules).handed)
                slots.add(identity(slot.name) if is_reassigned or owner is None else name_key(owner.name))
            if len(slots) >= enough:
                break
        return len(slots)

    def _candidates(self, request: RequestState) -> Iterator[str]:
        """Yield everyone who may have a voter slot. Deputies add none: the people they answer for can answer too."""
        approvers: list[str] = decode(request.approvers)
        yield from _people_in(request)
        yield from (one.to for one in parse_rules(request.rules).handed)
        groups = {group_key(name) for name in approvers if is_group(name)}
        # Mostly these are enough. Reading every user takes long, but only that finds each spelling of a group.
        for pattern in sorted(f"%{encode(group)}%" for group in groups) if approvers else ("%",):
            yield from (name for (name,) in self._ask("some_members", pattern))
        if groups or not approvers:
            yield from (
                one.name for one in self._everybody if not approvers or groups & set(map(group_key, one.groups))
            )

    @cached_property
    def _everybody(self) -> list[UserInfo]:
        return [user_of_row(row) for row in self._ask("all_users")]

    @property
    def _has_approvers(self) -> bool:
        return bool(self._ask("any_user", '%"approver"%'))

    # ------------------------------------------------------------------ reports

    @reads_stored
    def problems(self, request: RequestState, workflow: str) -> list[Problem]:
        """Return the problems of an open approval or input. Without user accounts, any name may be a person."""
        shortage = self.shortage(request, workflow)
        return [*([shortage] if shortage else []), *self.useless_guards(request)]

    @reads_stored
    def useless_guards(self, request: RequestState) -> list[Problem]:
        """Return the exclusions of a request that match no user and no approver."""
        rules, found = parse_rules(request.rules), list[Problem]()
        if not (rules.four_eyes or rules.not_by) or not self._ask("any_user", "%"):
            return found
        named = set(map(name_key, decode(with_later_approvers(request).approvers)))
        unknown = [name for name in (*rules.starters, *rules.not_by) if name_key(name) not in named]
        unknown = [
            name
            for name in unknown
            if not (self.user(name) or self._ask("find_setting", FORMER_ADDRESS + name_key(name)))
        ]
        if rules.four_eyes and set(rules.starters) <= set(unknown):
            starters = f"{', '.join(rules.starters)} (not a user)" if rules.starters else "a program"
            text = f"four_eyes excludes no user: the run was started by {starters}"
            found.append(Problem("four_eyes", f"{text}; name the starter with with_options(by=...)"))
        elif rules.four_eyes and (strangers := [name for name in rules.starters if name in unknown]):
            text = f"four_eyes excludes no user for the starter {', '.join(strangers)} (not a user)"
            found.append(Problem("four_eyes", f"{text}; pass a user's name or account address as by"))
        if strangers := [name for name in rules.not_by if name in unknown]:
            text = f"not_by names {', '.join(strangers)}, but no user has such a name or account"
            found.append(Problem("not_by", f"{text}; check the names"))
        return found

    def unable(self, request: RequestState, workflow: str) -> dict[str, str]:
        """Return the users whom a request waits for by name although they cannot answer, each with the reason."""
        found = {}
        for name in (*_people_in(request), *(one.to for one in parse_rules(request.rules).handed if one.reassigned)):
            user = self.user(name)
            why = None if user is None else why_unable(user, workflow)
            if why is not None and self.voter_slot_waiting_for(request, name) is not None:
                found[name] = why
        return found

    @reads_stored
    def shortage(self, request: RequestState, workflow: str) -> Problem | None:
        """Return the problem if too few people can still answer. Where approvers have accounts, only users count."""
        missing, word = _missing(request), "approval" if request.kind == "approval" else "answer"
        able = self._count(request, workflow, missing, only_users=self._has_approvers)
        if able >= missing:
            return None
        people = "nobody" if not able else "only 1 person" if able == 1 else f"only {able} people"
        reasons = "; ".join(islice(self._reasons(with_later_approvers(request), workflow), _REASONS))
        more = "" if request.responses == "[]" else " more"
        text = f"it needs {missing}{more} {word}{'s' * (missing > 1)}, but {people} can give one"
        is_certain = self._count(request, workflow, missing, only_users=False) < missing
        return Problem("quorum" if is_certain else "accounts", f"{text} ({reasons})" if reasons else text)

    def _reasons(self, request: RequestState, workflow: str) -> Iterator[str]:
        unable, first_names = self.unable(request, workflow), dict[str, str]()
        yield from (f"{name} {why}" for name, why in unable.items())
        for name in _people_in(request):
            user, slot = self.user(name), self.slot(request, workflow, name)
            first = first_names.setdefault(name_key(name if user is None else user.name), name)
            if identity(first) != identity(name):
                yield f"{first} and {name} are one person"
            elif slot in (DenialReason.NOT_BY, DenialReason.FOUR_EYES):
                yield f"{name} is excluded"
            elif user is None and isinstance(slot, VoterSlot) and self._has_approvers and not is_group(name):
                yield f"{name} is not a user"
        for group in filter(is_group, decode(request.approvers) if request.at_sign != "person" else ()):
            members = [one for one in self._everybody if group_key(group) in map(group_key, one.groups)]
            yield f"{group} has {len(members) or 'no'} member{'s' * (len(members) != 1)}"
            for one in members:
                slot = self.slot(request, workflow, one.name)
                if slot is not DenialReason.ANSWERED and (why := why_unable(one, workflow)):
                    yield f"{one.name} {why}"
                elif slot in (DenialReason.NOT_BY, DenialReason.FOUR_EYES, DenialReason.OWN_RUN):
                    yield f"{one.name} is excluded"


def _missing(request: RequestState) -> int:
    return max(1, required_approvals_of(request) - sum(bool(one["approved"]) for one in decode(request.responses)))


def _people_in(request: RequestState) -> list[str]:
    """Return the approvers that are not groups."""
    return [name for name in decode(request.approvers) if request.at_sign != "group" or not is_group(name)]


def with_eligibility(ask: Query, command: Answering, state: RunState, who: Acting | None, now: int) -> Answering:
    """Return the command with the eligibility of its people as of this commit, which no caller can supply.

    Raises:
        UserNotFoundError, InvalidOptionError: it hands a request on to a person who could not answer it.
    """
    if isinstance(command, AddStarters):
        return command._replace(aliases=_aliases_of(ask, command.names))
    look_up = partial(eligibility_of, ask, requests=state.requests, now=now, workflow=state.workflow)
    is_signed_in = who is not None
    strict = who is not None and who.strict
    match command:
        case Reassign():
            needs_account = is_signed_in or user_called(ask, command.old) is not None
            _check_recipient(ask, command.to, state.workflow, needs_account=needs_account)
            # Even after a local command, the new person will most likely answer on a server.
            eligibility = look_up(command.to, others=(command.old,), strict=strict or not is_signed_in)
        case Delegate():
            _check_recipient(ask, command.to, state.workflow, needs_account=is_signed_in)
            eligibility = look_up(command.by, others=(command.to,), strict=strict)
        case Respond():
            eligibility = look_up(command.by, strict=strict)
        case Vote():
            eligibility = look_up(command.by, strict=strict)
            edited = _edited_approval(command, state)
            if edited is not None and parse_rules(edited.rules).four_eyes:
                is_alone = Roster(ask, now, strict=strict).is_alone(edited, state.workflow, command.by)
                eligibility = eligibility._replace(is_alone=is_alone)
        case _:
            assert_never(command)
    return command._replace(eligibility=eligibility)


def _aliases_of(ask: Query, people: tuple[str, ...]) -> tuple[str, ...]:
    """Return all names of those people who are users."""
    users = filter(None, (user_called(ask, person) for person in people))
    return tuple(name for user in users for name in names_of(ask, user))


def _check_recipient(ask: Query, name: str, workflow: str, *, needs_account: bool) -> None:
    """Reject handing a request on to a person who could not answer it."""
    user = user_called(ask, name)
    if user is not None:
        check_can_answer(user, "to", workflow)
    elif needs_account:
        raise UserNotFoundError(name[:_SHOWN])


def _edited_approval(vote: Vote, state: RunState) -> RequestState | None:
    """Return the open approval for which a vote has a new value, if any."""
    if vote.value is None:
        return None
    approvals = (request for request in state.requests if request.is_open and request.kind == "approval")
    return next((request for request in approvals if vote.request_id in (None, request.id)), None)
