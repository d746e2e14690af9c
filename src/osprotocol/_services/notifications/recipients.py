"""`Recipients`: who is notified of a request, at which destinations, and whether they can answer it now.

An *owner* is the key under which addresses are stored: a user's identity (normalized name), a group with its ``@``, or
`EVERYBODY`, which gets the requests that name no approver. A *destination* is one owner's address in one channel.

Notifying takes two steps. When it scans, the dispatcher queues a notification for all of `owners_to_notify`. When a
message is due, `outbox.py` calls `availability` to leave out those who cannot answer at that time. A *voter slot* is
one approver's right to give one answer.

An *approver* of a request is a name or group in its list. To answer, a user also needs the role ``approver``. A user
who is *away* has named a *deputy* for all requests, whereas a *delegation* hands over a single request.
"""

from collections.abc import Iterable, Sequence
from contextlib import nullcontext, suppress
from functools import cached_property
from typing import Final, Literal, NamedTuple

from osprotocol._foundation.clock import US_PER_MS, from_datetime
from osprotocol._lifecycle.eligibility import (
    GROUP,
    Eligibility,
    VoterSlot,
    identity,
    is_group,
    name_key,
    required_approvals_of,
    voter_slot_of,
)
from osprotocol._lifecycle.rules import parse_rules
from osprotocol._lifecycle.state import RequestState
from osprotocol._services.accounts.stored_addresses import EVERYBODY, StoredAddress, addresses_by_owner, is_person
from osprotocol._services.settings import read_setting
from osprotocol._store.directory import Query, eligibility_of, resolve_user, user_of_row
from osprotocol._store.interface import Reader
from osprotocol._tracing.error_log import ErrorLog
from osprotocol._values.json import decode_or, encode
from osprotocol.errors import CorruptDatabaseError
from osprotocol.protocol.http import Away, UserInfo

CHANNELS_SETTING: Final = "channels"
"""The setting with the `ChannelKind` of each of the server's channels, by name."""
PUSH: Final = "push"
"""The channel to users' devices. Each device is a destination without an address to enter."""
ChannelKind = Literal["mail", "address", "fixed", "slack"]
"""What users enter for a channel: an e-mail address, another address, nothing (its destination is fixed), or a Slack
ID."""


class Destination(NamedTuple):
    """One owner's address in one channel.

    Attributes:
        owner: the identity of a user, a group with its ``@``, or `EVERYBODY`.
        to: the address; a device's id for `PUSH`, and "" for a channel of the kind ``fixed``.
        after_us: how long a request must be open before it is sent there.
        wants_results: whether the results of the owner's runs are also sent there.
        wants_problems: whether the problems and incidents that the owner may see are also sent there.
    """

    owner: str
    channel: str
    to: str
    after_us: int = 0
    wants_results: bool = False
    wants_problems: bool = False

    @property
    def id(self) -> str:
        """The destination's key in the database, where its column is called ``address``."""
        return encode([self.owner, self.channel, self.to])


class OpenRequestRow(NamedTuple):
    """The columns of an open request that decide who is notified; `approvers` and `rules` are JSON."""

    run: int
    key: int
    revision: int
    approvers: str
    rules: str
    kind: str


class Recipients:
    """The enabled users and all destinations, as of one instant. Use it only within the read that created it.

    Args:
        reader: reads the database.
        now: the instant, which decides who is away.
        strict: people cannot approve a run that they started, unless they are named or nobody else could.
        requests: the requests for which `availability` will be called.
        errors: if given, unreadable addresses are reported there and skipped. Otherwise they raise.
    """

    def __init__(
        self,
        reader: Reader,
        now: int,
        *,
        strict: bool = True,
        requests: Sequence[RequestState] = (),
        errors: ErrorLog | None = None,
    ) -> None:
        self._query, self._now, self._strict, self._requests = reader.query, now, strict, requests
        self._errors = errors
        users = map(user_of_row, reader.rows("all_users"))
        self._user_by_owner = {identity(user.name): user for user in users if not user.disabled}
        # An alias is a user's account address or name, without invisible characters. Names are added last, so they take
        # precedence.
        self._owner_by_alias = {
            name_key(user.account): owner for owner, user in self._user_by_owner.items() if user.account
        }
        self._owner_by_alias |= {name_key(owner): owner for owner in self._user_by_owner}
        self._addresses_by_owner = addresses_by_owner(reader.query)
        self._devices_by_owner = dict[str, list[str]]()
        for owner, device in reader.rows("all_devices"):
            self._devices_by_owner.setdefault(owner, []).append(device)
        self.channels = read_channels(reader.query)
        # Only the members who have the role "approver".
        self._members_by_group: dict[str, list[str]] = {}
        for owner, user in self._user_by_owner.items():
            if not _is_approver(user):
                continue
            for group in user.groups:
                self._members_by_group.setdefault(GROUP + identity(group), []).append(owner)
        # The rest are caches.
        self._destinations_by_owner: dict[str, tuple[Destination, ...]] = {}
        self._owners_by_request: dict[tuple[str, str], tuple[str, ...]] = {}
        """Keyed by a request's JSON of approvers and rules, which many requests share."""
        self._eligibility_by_owner: dict[str, Eligibility] = {}

    @property
    def snapshot(self) -> tuple[object, ...]:
        """Everything that `owners_to_notify` and `destinations_of` depend on, to compare with another instant.

        If it differs from that of the last scan, the dispatcher reads all open requests again.
        """
        absent = [owner for owner in self._user_by_owner if self._absence_of(owner) is not None]
        return self._user_by_owner, self._addresses_by_owner, self._devices_by_owner, self.channels, absent

    # ------------------------------------------------------------- destinations

    @property
    def approvers(self) -> list[str]:
        """The names of all users who can answer approvals."""
        return [user.name for user in self._user_by_owner.values() if _is_approver(user)]

    def owner_of(self, name: str) -> str:
        """Return the owner that a name refers to. The current or a former address of a user's account also works.

        An unknown name yields its own normalized form. An alias that is not yet known is looked up in the database, and
        cached.
        """
        owner = identity(name)
        if owner in self._user_by_owner or owner in self._members_by_group or owner in self._addresses_by_owner:
            return owner
        if (alias := name_key(name)) not in self._owner_by_alias:
            user = resolve_user(self._query, name)
            self._owner_by_alias[alias] = alias if user is None else identity(user.name)
        return self._owner_by_alias[alias]

    def user_of(self, owner: str) -> UserInfo | None:
        """Return the user behind an owner; None unless the owner is an enabled user."""
        return self._user_by_owner.get(owner)

    def name_of(self, owner: str) -> str | None:
        """Return a user's name as they spell it; None unless the owner is an enabled user."""
        return self._user_by_owner[owner].name if owner in self._user_by_owner else None

    def all_destinations(self) -> list[Destination]:
        """Return the destinations of all owners."""
        owners = dict.fromkeys((*self._addresses_by_owner, *self._user_by_owner))
        return [destination for owner in owners for destination in self.destinations_of(owner)]

    @cached_property
    def problem_destinations(self) -> list[Destination]:
        """The destinations that subscribe to problems."""
        return [
            destination
            for owner in self._addresses_by_owner
            for destination in self.destinations_of(owner)
            if destination.wants_problems
        ]

    def destinations_of(self, owner: str) -> tuple[Destination, ...]:
        """Return an owner's addresses and devices. A disabled or unknown user has none."""
        destinations = self._destinations_by_owner.get(owner)
        if destinations is None:
            devices = self._devices_by_owner.get(owner, ()) if owner in self._user_by_owner else ()
            addresses: tuple[Destination, ...] = ()
            problem = f"cannot read the addresses of {owner}"
            with nullcontext() if self._errors is None else self._errors.guard(problem):
                addresses = self._addresses_of(owner)
            destinations = (*addresses, *(Destination(owner, PUSH, device) for device in devices))
            self._destinations_by_owner[owner] = destinations
        return destinations

    def _addresses_of(self, owner: str) -> tuple[Destination, ...]:
        """Return an owner's destinations without the devices.

        A user for whom no addresses were ever stored gets mail at the address of their single sign-on account. A stored
        empty list turns that off.
        """
        user = self._user_by_owner.get(owner)
        # The owner is a disabled or unknown user. Groups and `EVERYBODY` have no user, but may have addresses.
        if user is None and is_person(owner):
            return ()
        stored = self._addresses_by_owner.get(owner)
        if stored is not None:
            return tuple(_destination_of(owner, address) for address in stored)
        mail_channel = next((name for name, kind in self.channels.items() if kind == "mail"), None)
        if user is None or user.account is None or "@" not in user.account or mail_channel is None:
            return ()
        return (Destination(owner, mail_channel, user.account),)

    def unreached(self, names: Sequence[str]) -> list[str]:
        """Return the approvers among `names` who have no destination. For a group, a member's destination counts."""

        def is_reached(owner: str) -> bool:
            members = self._members_by_group.get(owner, ())
            return bool(self.destinations_of(owner)) or any(map(self.destinations_of, members))

        return [name for name in names if not is_reached(self.owner_of(name))]

    def unknown(self, names: Iterable[str]) -> list[str]:
        """Return the approvers among `names` for whom no user can answer."""
        able_owners = {identity(name) for name in self.approvers} | self._members_by_group.keys()
        return [name for name in names if self.owner_of(name) not in able_owners]

    # ----------------------------------------------------------------- requests

    def owners_to_notify(self, approvers: str, rules: str) -> tuple[str, ...]:
        """Return the owners to notify of a request, given its `approvers` and `rules` as JSON.

        These are the approvers (or `EVERYBODY` if there are none), the deputies of those who are away, and the people
        to whom the request was delegated or reassigned. A group without a destination of its own is replaced by its
        members. Whether they can answer is not checked.
        """
        owners = self._owners_by_request.get((approvers, rules))
        if owners is None:
            owners = self._owners_by_request[approvers, rules] = tuple(self._resolve_owners(approvers, rules))
        return owners

    def _resolve_owners(self, approvers: str, rules: str) -> dict[str, None]:
        """Compute the result of `owners_to_notify`, as a dictionary that serves as an ordered set."""
        approver_owners = list(map(self.owner_of, decode_or(approvers, list, [])))
        owners: dict[str, None] = {} if approver_owners else {EVERYBODY: None}
        for owner in approver_owners:
            away = self._absence_of(owner)
            if is_group(owner) and not self.destinations_of(owner):
                owners.update(dict.fromkeys(self._members_by_group.get(owner, ())))
            else:
                owners[owner] = None
            if away is not None:
                owners[identity(away.deputy)] = None
        # `handed` lists the request's delegations and reassignments. If the rules are damaged, the approvers are still
        # notified.
        with suppress(CorruptDatabaseError):
            owners.update(dict.fromkeys(self.owner_of(delegation.to) for delegation in parse_rules(rules).handed))
        return owners

    def sees(self, owner: str, workflow: str) -> bool:
        """Return whether an owner may be notified about a workflow. Only users can be restricted."""
        return owner not in self._user_by_owner or self._user_by_owner[owner].sees(workflow)

    def availability(self, owner: str, request: RequestState, workflow: str) -> VoterSlot | int | None:
        """Return whether and when to notify an owner of an open request.

        The result is one of these:

        - A `VoterSlot`: the owner can answer now, from that slot.
        - An instant: the owner is away until then, and others can decide the request meanwhile.
        - None: the owner cannot answer, or has delegated the request.
        """
        if owner == EVERYBODY:
            return VoterSlot(EVERYBODY)
        if is_group(owner):
            members = self._members_by_group.get(owner, ())
            # An empty group counts, because users may join it at their first sign-in.
            can_answer = not members or any(
                self._voter_slot(member, request, workflow) is not None for member in members
            )
            return VoterSlot(owner, group=owner) if can_answer else None
        slot = self._voter_slot(owner, request, workflow)
        away = self._absence_of(owner)
        if slot is None or self._has_delegated(owner, request):
            return None
        if away is not None and self._is_covered(owner, away, request, workflow, slot):
            return from_datetime(away.until)
        return slot

    def _has_delegated(self, owner: str, request: RequestState) -> bool:
        # A reassignment by an admin is in `handed` too, but does not count here.
        delegations = parse_rules(request.rules).handed
        return any(self.owner_of(delegation.by) == owner for delegation in delegations if not delegation.reassigned)

    def _is_covered(self, owner: str, away: Away, request: RequestState, workflow: str, slot: VoterSlot) -> bool:
        """Return whether others can decide a request while its approver is away.

        A named approver needs a deputy who can be notified and can answer. A member of a group needs enough other
        members who are present and can answer.
        """
        # A slot has a group if the owner would answer as one of its members.
        if slot.group is None:
            deputy = identity(away.deputy)
            return bool(self.destinations_of(deputy)) and self._voter_slot(deputy, request, workflow) is not None
        members = self._members_by_group.get(identity(slot.group), ())
        present = [member for member in members if self._absence_of(member) is None]
        able = [
            member for member in present if member != owner and self._voter_slot(member, request, workflow) is not None
        ]
        return len(able) >= required_approvals_of(request)

    def _absence_of(self, owner: str) -> Away | None:
        """Return an owner's current absence; None if the owner is not away."""
        user = self._user_by_owner.get(owner)
        away = None if user is None else user.away
        return away if away is not None and from_datetime(away.until) > self._now else None

    def _voter_slot(self, owner: str, request: RequestState, workflow: str) -> VoterSlot | None:
        """Return a user's voter slot, by the same rules that check votes; None if the user cannot answer."""
        user = self._user_by_owner.get(owner)
        if user is None or not _is_approver(user) or not user.sees(workflow):
            return None
        if owner not in self._eligibility_by_owner:
            # Read the facts about the user that the voting rules need, once for all of `_requests`.
            eligibility = eligibility_of(self._query, user.name, self._requests, self._now, strict=self._strict)
            self._eligibility_by_owner[owner] = eligibility
        with suppress(CorruptDatabaseError):
            slot = voter_slot_of(request, user.name, self._eligibility_by_owner[owner])
            # Any other result says why the user may not answer.
            return slot if isinstance(slot, VoterSlot) else None
        return None


def _destination_of(owner: str, address: StoredAddress) -> Destination:
    after_us = address["afterMs"] * US_PER_MS
    wants_problems = address.get("problems", False)
    return Destination(
        owner,
        address["channel"],
        address["to"],
        after_us,
        wants_results=address["outcomes"],
        wants_problems=wants_problems,
    )


def names_in(request: OpenRequestRow) -> list[str]:
    """Return every name in a request: its approvers, its escalation targets and its delegates."""
    names: list[str] = decode_or(request.approvers, list, [])
    with suppress(CorruptDatabaseError):
        rules = parse_rules(request.rules)
        names = [*names, *rules.escalate_to, *(delegation.to for delegation in rules.handed)]
    return names


def read_channels(fetch: Query) -> dict[str, ChannelKind]:
    """Return the kind of each of the server's channels, by name."""
    return decode_or(read_setting(fetch, CHANNELS_SETTING) or "{}", dict, {})


def _is_approver(user: UserInfo) -> bool:
    return "approver" in user.roles
