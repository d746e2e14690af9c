"""Checks whether enough people can still answer a request, and adds facts about users to answering commands.

The module has two entries:

- `Roster.problems` serves warnings and incidents. It finds a *shortage*, as when a request needs two approvals and one
  of its two approvers is disabled. It also finds a *guard* that has no effect, as when a name is misspelled. The guard
  ``not_by`` excludes the named people, and ``four_eyes`` the run's *starters* (whoever started, retried or forked it).
- `Transaction.apply` calls `with_eligibility` before it decides an answer.

The rules are in `_lifecycle/eligibility.py`, and `directory.py` reads the users. A *person* is any name that answers,
and a *user* is a person with an account; whoever opens the database directly needs none. A *voter slot* is one
approver's right to give one answer. The approver can delegate it, and an admin can reassign it; `Rules.handed` lists
both. An *escalation* adds approvers after a while. `identity` normalizes a name, and `name_key` also removes invisible
characters. A request's `approvers` and `responses` are JSON, so ``"[]"`` means none.
"""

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
    with_escalation_approvers,
)
from osprotocol._lifecycle.rules import escalates_at, parse_rules
from osprotocol._lifecycle.state import RequestState, RunState
from osprotocol._store.directory import (
    FORMER_ADDRESS_PREFIX,
    Query,
    check_can_answer,
    eligibility_of,
    names_of,
    resolve_user,
    user_of_row,
    why_cannot_answer,
)
from osprotocol._values.json import decode, encode, reads_stored
from osprotocol.engine import Acting
from osprotocol.errors import UserNotFoundError
from osprotocol.protocol.http import UserInfo

EligibilityCommand = Vote | Respond | Delegate | Reassign | AddStarters
"""The commands that need facts about users."""
_MAX_SHOWN_CHARACTERS = 40  # how many characters of an unknown name an error shows
_MAX_REASONS = 5
"""How many reasons the description of a shortage lists."""


class ApproverProblem(NamedTuple):
    """A problem with who may answer a request.

    Attributes:
        kind: ``quorum`` if too few people can answer. ``accounts`` if too few users can, although people without an
            account could answer in Python or a terminal. ``four_eyes`` or ``not_by`` if that guard has no effect.
        text: a clause that describes the problem, with its remedy or its causes.
    """

    kind: Literal["quorum", "accounts", "four_eyes", "not_by"]
    text: str


class Roster:
    """A cached view of the users at one instant, for checking any number of requests.

    Each user is read once, and only if a request concerns them.

    Args:
        query: queries the database.
        now: the instant.
        strict: a starter may not approve their own run, if another user could and the request does not name the
            starter.
    """

    def __init__(self, query: Query, now: int, *, strict: bool = False) -> None:
        self._query: Query = cache(query)
        self._now, self._strict = now, strict

    def user(self, name: str) -> UserInfo | None:
        """Return the user with a name or account address; None if there is no such user."""
        return resolve_user(self._query, name)

    def slot(self, request: RequestState, workflow: str, person: str) -> VoterSlot | DenialReason:
        """Return the voter slot from which a person may answer a request, or the reason why they may not."""
        eligibility = eligibility_of(self._query, person, [request], self._now, strict=self._strict, workflow=workflow)
        return voter_slot_of(request, person, eligibility)

    @reads_stored
    def voter_slot_waiting_for(self, request: RequestState, person: str) -> VoterSlot | None:
        """Return a person's unused voter slot in a request, even if they cannot answer; None if they have none."""
        slot = voter_slot_to_reassign(
            request, person, eligibility_of(self._query, person, [request], self._now, strict=False)
        )
        return slot if isinstance(slot, VoterSlot) else None

    # ------------------------------------------------------------------- quorum

    def is_sole_approver(self, request: RequestState, workflow: str, editor: str) -> bool:
        """Return whether nobody else could approve the request after `editor` has edited its payload."""
        # An edit discards the earlier votes, so simulate the request with only the editor's vote.
        without_votes = request._replace(responses="[]")
        escalation_at = escalates_at(request.rules)
        is_escalated = escalation_at is not None and escalation_at <= self._now
        slot = self.slot(with_escalation_approvers(without_votes) if is_escalated else without_votes, workflow, editor)
        if isinstance(slot, DenialReason):
            return False  # the editor may not vote at all, and the vote is rejected for that reason
        after_edit = without_votes._replace(
            responses=encode([{"by": editor, "onBehalfOf": slot.name, "approved": True}])
        )
        # If the editor or a named approver has no account, people without one count as possible approvers.
        people = (editor, *_people_in(with_escalation_approvers(request)))
        only_users = all(self.user(name) is not None for name in people)
        return self._count_possible_answers(after_edit, workflow, enough=1, only_users=only_users) == 0

    def _count_possible_answers(self, request: RequestState, workflow: str, enough: int, *, only_users: bool) -> int:
        """Return how many more answers a request can get, now or after its escalation.

        Counting stops at `enough`. With `only_users`, a person counts only if they are a user who is able to answer.
        """
        # A request without a list of approvers can be answered by anyone.
        if request.approvers == "[]" and not only_users:
            return enough
        request = with_escalation_approvers(request)
        seen_people: set[str] = set()
        slot_keys: set[str] = set()
        for name in self._candidates(request):
            user = self.user(name)
            person = name_key(name if user is None else user.name)
            if person in seen_people:
                continue
            if only_users and (user is None or why_cannot_answer(user, workflow)):
                continue
            seen_people.add(person)
            slot = self.slot(request, workflow, name)
            if isinstance(slot, VoterSlot):
                slot_keys.add(self._slot_key(request, slot))
            if len(slot_keys) >= enough:
                break
        return len(slot_keys)

    def _slot_key(self, request: RequestState, slot: VoterSlot) -> str:
        """Return a key that is equal for slots that give only one answer between them.

        All names of one user share a slot, except that a reassigned name has a slot of its own.
        """
        owner = self.user(slot.name)
        delegations = parse_rules(request.rules).handed
        is_reassigned = any(delegation.reassigned and delegation.by == slot.name for delegation in delegations)
        return identity(slot.name) if is_reassigned or owner is None else name_key(owner.name)

    def _candidates(self, request: RequestState) -> Iterator[str]:
        """Yield everyone who may have a voter slot, possibly more than once, with the cheapest to find first.

        Deputies add no slots, because the absent users for whom they answer can still answer themselves.
        """
        approvers: list[str] = decode(request.approvers)
        yield from _people_in(request)
        yield from (delegation.to for delegation in parse_rules(request.rules).handed)
        # The query "some_members" takes a LIKE pattern, and usually finds enough people, so that the caller stops.
        # Reading all users after that is slow, but only that finds every spelling of a group.
        if not approvers:  # Anyone may answer.
            yield from (name for (name,) in self._query("some_members", "%"))
            yield from (user.name for user in self._all_users)
            return
        groups = {group_key(name) for name in approvers if is_group(name)}
        for pattern in sorted(f"%{encode(group)}%" for group in groups):
            yield from (name for (name,) in self._query("some_members", pattern))
        if groups:
            yield from (user.name for user in self._all_users if not groups.isdisjoint(map(group_key, user.groups)))

    @cached_property
    def _all_users(self) -> list[UserInfo]:
        return [user_of_row(row) for row in self._query("all_users")]

    @property
    def _has_approvers(self) -> bool:
        """Whether any user has the role ``approver``, which suggests that people answer through their accounts."""
        return bool(self._query("any_user", '%"approver"%'))

    # ------------------------------------------------------------------ reports

    @reads_stored
    def problems(self, request: RequestState, workflow: str) -> list[ApproverProblem]:
        """Return the problems of an open approval or input. If there are no users, any name counts as a person."""
        shortage = self.shortage(request, workflow)
        guard_problems = self.useless_guards(request)
        return guard_problems if shortage is None else [shortage, *guard_problems]

    @reads_stored
    def useless_guards(self, request: RequestState) -> list[ApproverProblem]:
        """Return a problem for each guard of a request that names someone who is neither a user nor an approver.

        ``four_eyes`` also has no effect if a program started the run. Without any users, nothing is reported.
        """
        rules = parse_rules(request.rules)
        has_guard = rules.four_eyes or rules.not_by
        # The argument is a LIKE pattern for the user's roles, so this asks whether there is any user.
        if not has_guard or not self._query("any_user", "%"):
            return []
        approver_keys = set(map(name_key, decode(with_escalation_approvers(request).approvers)))
        unknown = [
            name
            for name in (*rules.starters, *rules.not_by)
            if name_key(name) not in approver_keys and not self._is_or_was_user(name)
        ]
        problems: list[ApproverProblem] = []
        # Either all starters are unknown or there is none. The next branch reports the case that only some are unknown.
        if rules.four_eyes and set(rules.starters) <= set(unknown):
            starters = f"{', '.join(rules.starters)} (not a user)" if rules.starters else "a program"
            text = f"four_eyes excludes no user: the run was started by {starters}"
            problems.append(ApproverProblem("four_eyes", f"{text}; name the starter with with_options(by=...)"))
        elif rules.four_eyes and (unknown_names := [name for name in rules.starters if name in unknown]):
            text = f"four_eyes excludes no user for the starter {', '.join(unknown_names)} (not a user)"
            problems.append(ApproverProblem("four_eyes", f"{text}; pass a user's name or account address as by"))
        if unknown_names := [name for name in rules.not_by if name in unknown]:
            text = f"not_by names {', '.join(unknown_names)}, but no user has such a name or account"
            problems.append(ApproverProblem("not_by", f"{text}; check the names"))
        return problems

    def _is_or_was_user(self, name: str) -> bool:
        """Return whether a name belongs to a user, or is a former address of an account."""
        return bool(self.user(name) or self._query("find_setting", FORMER_ADDRESS_PREFIX + name_key(name)))

    def unable_approvers(self, request: RequestState, workflow: str) -> dict[str, str]:
        """Return why each user cannot answer, by name, for the named users whose answer the request still awaits."""
        reason_by_name = {}
        named = _people_in(request)
        reassigned_to = [delegation.to for delegation in parse_rules(request.rules).handed if delegation.reassigned]
        for name in (*named, *reassigned_to):
            user = self.user(name)
            reason = None if user is None else why_cannot_answer(user, workflow)
            if reason is not None and self.voter_slot_waiting_for(request, name) is not None:
                reason_by_name[name] = reason
        return reason_by_name

    @reads_stored
    def shortage(self, request: RequestState, workflow: str) -> ApproverProblem | None:
        """Return a problem if too few people can still answer a request; otherwise None.

        If any user has the role ``approver``, only users count.
        """
        missing_count = _missing_answers(request)
        able_count = self._count_possible_answers(request, workflow, missing_count, only_users=self._has_approvers)
        if able_count >= missing_count:
            return None
        reasons = "; ".join(islice(self._shortage_reasons(with_escalation_approvers(request), workflow), _MAX_REASONS))
        text = _describe_shortage(request, missing_count, able_count)
        # Count again with the people who have no account, to see whether the request is really stuck.
        is_certain = self._count_possible_answers(request, workflow, missing_count, only_users=False) < missing_count
        return ApproverProblem("quorum" if is_certain else "accounts", f"{text} ({reasons})" if reasons else text)

    def _shortage_reasons(self, request: RequestState, workflow: str) -> Iterator[str]:
        """Yield phrases that explain a shortage, such as "ann is disabled" or "@finance has no members"."""
        for name, reason in self.unable_approvers(request, workflow).items():
            yield f"{name} {reason}"
        first_name_by_person: dict[str, str] = {}
        for name in _people_in(request):
            user = self.user(name)
            slot = self.slot(request, workflow, name)
            first_name = first_name_by_person.setdefault(name_key(name if user is None else user.name), name)
            if identity(first_name) != identity(name):
                yield f"{first_name} and {name} are one person"
            elif slot in (DenialReason.NOT_BY, DenialReason.FOUR_EYES):
                yield f"{name} is excluded"
            elif user is None and isinstance(slot, VoterSlot) and self._has_approvers and not is_group(name):
                yield f"{name} is not a user"
        if request.at_sign != "person":
            for group in filter(is_group, decode(request.approvers)):
                yield from self._shortage_reasons_in_group(request, workflow, group)

    def _shortage_reasons_in_group(self, request: RequestState, workflow: str, group: str) -> Iterator[str]:
        """Yield a phrase with the size of a group of approvers, and then one for each member who cannot answer."""
        members = [member for member in self._all_users if group_key(group) in map(group_key, member.groups)]
        noun = "member" if len(members) == 1 else "members"
        yield f"{group} has {len(members) or 'no'} {noun}"
        for member in members:
            slot = self.slot(request, workflow, member.name)
            if slot is not DenialReason.ANSWERED and (reason := why_cannot_answer(member, workflow)):
                yield f"{member.name} {reason}"
            elif slot in (DenialReason.NOT_BY, DenialReason.FOUR_EYES, DenialReason.OWN_RUN):
                yield f"{member.name} is excluded"


def _describe_shortage(request: RequestState, missing: int, able_count: int) -> str:
    """Return a clause such as "it needs 2 more approvals, but only 1 person can give one"."""
    noun = "approval" if request.kind == "approval" else "answer"
    if missing > 1:
        noun += "s"
    more = "" if request.responses == "[]" else " more"
    if able_count == 0:
        people = "nobody"
    elif able_count == 1:
        people = "only 1 person"
    else:
        people = f"only {able_count} people"
    return f"it needs {missing}{more} {noun}, but {people} can give one"


def _missing_answers(request: RequestState) -> int:
    """Return how many more approvals or answers an open request needs, which is at least one."""
    required = required_approvals_of(request)
    approvals = sum(1 for response in decode(request.responses) if response["approved"])
    return max(1, required - approvals)


def _people_in(request: RequestState) -> list[str]:
    """Return the request's approvers that may be people, as opposed to groups.

    Only if `at_sign` is ``group`` is a name such as ``@finance`` surely a group.
    """
    return [name for name in decode(request.approvers) if request.at_sign != "group" or not is_group(name)]


def with_eligibility(
    query: Query, command: EligibilityCommand, state: RunState, actor: Acting | None, now: int
) -> EligibilityCommand:
    """Return the command with the facts about the people that it names, as of this commit.

    `decide` does no I/O, and facts that a caller supplied could be out of date, so they are read in the transaction.
    `actor` is the person for whom a server acts; None for a caller that has opened the database directly. Its
    `strict` is as in `Roster`.

    Raises:
        UserNotFoundError, InvalidOptionError: the command passes a request on to a person who could not answer it.
    """
    if isinstance(command, AddStarters):
        return command._replace(aliases=_aliases_of(query, command.names))
    look_up = partial(eligibility_of, query, requests=state.requests, now=now, workflow=state.workflow)
    is_signed_in = actor is not None
    strict = actor is not None and actor.strict
    match command:
        case Reassign():
            # The recipient must be a user if a server acts, or if the approver who is replaced (`old`) is a user.
            needs_account = is_signed_in or resolve_user(query, command.old) is not None
            _check_recipient(query, command.to, state.workflow, needs_account=needs_account)
            # Without a server, apply the strict rule all the same, because the recipient will most likely answer on
            # one.
            eligibility = look_up(command.to, others=(command.old,), strict=strict or not is_signed_in)
        case Delegate():
            _check_recipient(query, command.to, state.workflow, needs_account=is_signed_in)
            eligibility = look_up(command.by, others=(command.to,), strict=strict)
        case Respond():
            eligibility = look_up(command.by, strict=strict)
        case Vote():
            eligibility = look_up(command.by, strict=strict)
            edited = _edited_approval(command, state)
            # With four eyes, a second person must approve an edit, so `decide` needs to know whether anyone could.
            if edited is not None and parse_rules(edited.rules).four_eyes:
                is_alone = Roster(query, now, strict=strict).is_sole_approver(edited, state.workflow, command.by)
                eligibility = eligibility._replace(is_alone=is_alone)
        case _:
            assert_never(command)
    return command._replace(eligibility=eligibility)


def _aliases_of(query: Query, people: tuple[str, ...]) -> tuple[str, ...]:
    """Return all names and addresses of the given people, as far as they are users."""
    users = filter(None, (resolve_user(query, person) for person in people))
    return tuple(name for user in users for name in names_of(query, user))


def _check_recipient(query: Query, name: str, workflow: str, *, needs_account: bool) -> None:
    """Check that a person could answer a request that is passed on to them.

    A name that belongs to no user is accepted unless `needs_account` is set.
    """
    user = resolve_user(query, name)
    if user is not None:
        check_can_answer(user, "to", workflow)
    elif needs_account:
        raise UserNotFoundError(name[:_MAX_SHOWN_CHARACTERS])


def _edited_approval(vote: Vote, state: RunState) -> RequestState | None:
    """Return the open approval whose payload a vote edits; None if the vote edits nothing."""
    if vote.value is None:
        return None
    approvals = (request for request in state.requests if request.is_open and request.kind == "approval")
    return next((request for request in approvals if vote.request_id in (None, request.id)), None)
