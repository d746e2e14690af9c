"""`Recipients`: whom a request asks, where they are notified, and whether it is for them to answer now."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from contextlib import nullcontext, suppress
from typing import Any, Final, Literal, NamedTuple

from osprotocol._clock import US_PER_MS, from_datetime
from osprotocol._error_log import ErrorLog
from osprotocol._lifecycle.eligibility import GROUP, Seat, Standing, identity, is_group, name_key, required_of, seat_of
from osprotocol._lifecycle.rules import parse_rules
from osprotocol._lifecycle.state import RequestState
from osprotocol._store.directory import standing_of, user_of_row
from osprotocol._store.interface import Reading
from osprotocol._values.json import decode_or, encode
from osprotocol.errors import CorruptDatabaseError
from osprotocol.protocol.http import Away, UserInfo

EVERYBODY: Final = "*"
"""Whom a request asks that names nobody."""
CHANNELS: Final = "channels"
"""The setting that has the channels of the server by name, each with its `Kind`."""
PUSH: Final = "push"
"""The channel to the devices of people: each device is an address that they need not enter."""
SLACK: Final = "slack"
"""The channel to Slack in which people can also vote. Another channel of that name cannot be configured beside it."""
Kind = Literal["mail", "address", "fixed", "slack"]
"""Whether people enter an e-mail address, another address, nothing because the channel leads to one place, or an ID of
Slack."""


class Place(NamedTuple):
    """Somebody's address in a channel.

    Attributes:
        owner: the identity of a person, a group with its ``@``, or `EVERYBODY`.
        after_us: how long a request has to be open before it is told there.
        outcomes: whether they also want to know what comes of their runs.
    """

    owner: str
    channel: str
    to: str
    after_us: int = 0
    outcomes: bool = False

    @property
    def id(self) -> str:
        """Under which the database knows it."""
        return encode([self.owner, self.channel, self.to])


class Recipients:
    """The users and their addresses as of one instant.

    Args:
        reading: answers questions to the store.
        now: the instant.
        strict: nobody approves a run that they started, as long as somebody else could and they are not named.
        about: the requests of which `turn_of` is asked.
        errors: with it, addresses that cannot be read are reported there and left out.
    """

    def __init__(
        self,
        reading: Reading,
        now: int,
        *,
        strict: bool = True,
        about: Sequence[RequestState] = (),
        errors: ErrorLog | None = None,
    ) -> None:
        self._ask, self._now, self._strict, self._about = reading.ask, now, strict, about
        self._errors = errors
        people = map(user_of_row, reading.rows("all_users"))
        self._users = {identity(one.name): one for one in people if not one.disabled}
        self._owners = {name_key(one.account): owner for owner, one in self._users.items() if one.account}
        self._owners |= {name_key(owner): owner for owner in self._users}
        self._chosen = {owner: decode_or(text, list, []) for owner, text in reading.rows("all_reach")}
        self._devices = dict[str, list[str]]()
        for owner, device in reading.rows("all_devices"):
            self._devices.setdefault(owner, []).append(device)
        self.channels = channels_in(reading.rows("find_setting", (CHANNELS,)))
        self._members: dict[str, list[str]] = {}
        for known_as, user in self._users.items():
            for group in user.groups if _is_approver(user) else ():
                self._members.setdefault(GROUP + identity(group), []).append(known_as)
        self._places: dict[str, tuple[Place, ...]] = {}
        self._asked: dict[tuple[str, str], tuple[str, ...]] = {}
        self._standings: dict[str, Standing] = {}

    @property
    def facts(self) -> tuple[object, ...]:
        """All that `asked` and `places_of` depend on, to compare with that of another instant."""
        absent = [owner for owner in self._users if self._absence_of(owner) is not None]
        return self._users, self._chosen, self._devices, self.channels, absent

    # ---------------------------------------------------------------- addresses

    @property
    def approvers(self) -> list[str]:
        """The names of all users who can answer approvals."""
        return [user.name for user in self._users.values() if _is_approver(user)]

    def owner_called(self, name: str) -> str:
        """Under which the addresses of a person or group are kept; a user can also be called by their account."""
        known_as = identity(name)
        if known_as in self._users or known_as in self._members or known_as in self._chosen:
            return known_as
        return self._owners.get(name_key(name), name_key(name))

    def name_of(self, owner: str) -> str | None:
        """How a person writes their name; None for a group."""
        return self._users[owner].name if owner in self._users else None

    def everywhere(self) -> list[Place]:
        """All addresses."""
        return [place for owner in dict.fromkeys((*self._chosen, *self._users)) for place in self.places_of(owner)]

    def places_of(self, owner: str) -> tuple[Place, ...]:
        """Where somebody is notified: as they chose, else by mail if their company account is an e-mail address.

        And on each of their devices.
        """
        found = self._places.get(owner)
        if found is None:
            devices = self._devices.get(owner, ()) if owner in self._users else ()
            chosen: tuple[Place, ...] = ()
            problem = f"cannot read the addresses of {owner}"
            with nullcontext() if self._errors is None else self._errors.guard(problem):
                chosen = self._find_places(owner)
            found = self._places[owner] = (*chosen, *(Place(owner, PUSH, one) for one in devices))
        return found

    def _find_places(self, owner: str) -> tuple[Place, ...]:
        user = self._users.get(owner)
        if user is None and owner != EVERYBODY and not is_group(owner):
            return ()
        chosen: list[dict[str, Any]] | None = self._chosen.get(owner)
        if chosen is not None:
            return tuple(
                Place(owner, one["channel"], one["to"], one["afterMs"] * US_PER_MS, one["outcomes"]) for one in chosen
            )
        mail = next((name for name, kind in self.channels.items() if kind == "mail"), None)
        if user is None or user.account is None or "@" not in user.account or mail is None:
            return ()
        return (Place(owner, mail, user.account),)

    def unreached(self, names: Sequence[str]) -> list[str]:
        """Those of some approvers who are notified nowhere."""

        def is_reached(owner: str) -> bool:
            return bool(self.places_of(owner)) or any(map(self.places_of, self._members.get(owner, ())))

        return [name for name in names if not is_reached(self.owner_called(name))]

    def unknown(self, names: Iterable[str]) -> list[str]:
        """Those of some approvers for whom no user can answer."""
        known = {identity(name) for name in self.approvers} | self._members.keys()
        return [name for name in names if self.owner_called(name) not in known]

    # ------------------------------------------------------------------ requests

    def asked(self, approvers: str, rules: str) -> tuple[str, ...]:
        """Whom a request asks, going by names: whether they can answer is another question.

        Args:
            approvers: those of the request, as they are stored.
            rules: likewise.
        """
        found = self._asked.get((approvers, rules))
        if found is None:
            found = self._asked[approvers, rules] = tuple(self._find_asked(approvers, rules))
        return found

    def _find_asked(self, approvers: str, rules: str) -> dict[str, None]:
        names = list(map(self.owner_called, decode_or(approvers, list, [])))
        owners: dict[str, None] = {} if names else {EVERYBODY: None}
        for name in names:
            away = self._absence_of(name)
            if is_group(name) and not self.places_of(name):
                owners.update(dict.fromkeys(self._members.get(name, ())))
            else:
                owners[name] = None
            if away is not None:
                owners[identity(away.deputy)] = None
        with suppress(CorruptDatabaseError):
            owners.update(dict.fromkeys(self.owner_called(one.to) for one in parse_rules(rules).handed))
        return owners

    def sees(self, owner: str, workflow: str) -> bool:
        """Whether the owner of an address may be told of a workflow. Only users can be limited."""
        return owner not in self._users or self._users[owner].sees(workflow)

    def turn_of(self, owner: str, request: RequestState, workflow: str) -> Seat | int | None:
        """From which seat the owner of an address can answer an open request of a workflow.

        Gives None if they cannot, or have let another person do it; and an instant if somebody else does it until then.
        """
        if owner == EVERYBODY:
            return Seat(EVERYBODY)
        if is_group(owner):
            members = self._members.get(owner, ())
            # People may join it with their first sign-in.
            is_theirs = not members or any(self._seat(one, request, workflow) is not None for one in members)
            return Seat(owner, owner) if is_theirs else None
        seat, away = self._seat(owner, request, workflow), self._absence_of(owner)
        handed = () if seat is None else parse_rules(request.rules).handed
        if seat is None or owner in (self.owner_called(one.by) for one in handed if not one.reassigned):
            return None
        if away is not None and self._is_replaced(owner, away, request, workflow, seat):
            return from_datetime(away.until)
        return seat

    def _is_replaced(self, owner: str, away: Away, request: RequestState, workflow: str, seat: Seat) -> bool:
        """Whether others can decide a request while somebody is away."""
        if seat.group is None:
            deputy = identity(away.deputy)
            return bool(self.places_of(deputy)) and self._seat(deputy, request, workflow) is not None
        present = [one for one in self._members.get(identity(seat.group), ()) if self._absence_of(one) is None]
        able = [one for one in present if one != owner and self._seat(one, request, workflow) is not None]
        return len(able) >= required_of(request)

    def _absence_of(self, owner: str) -> Away | None:
        user = self._users.get(owner)
        away = None if user is None else user.away
        return away if away is not None and from_datetime(away.until) > self._now else None

    def _seat(self, person: str, request: RequestState, workflow: str) -> Seat | None:
        """What the function that judges votes says of a person; nobody votes without the role for it."""
        user = self._users.get(person)
        if user is None or not _is_approver(user) or not user.sees(workflow):
            return None
        if person not in self._standings:
            self._standings[person] = standing_of(self._ask, user.name, self._about, self._now, strict=self._strict)
        with suppress(CorruptDatabaseError):
            seat = seat_of(request, user.name, self._standings[person])
            return seat if isinstance(seat, Seat) else None
        return None


def named_in(approvers: str, rules: str) -> list[str]:
    """Everybody whom a request names now or will name: as approvers, on escalation, and in somebody's place."""
    names: list[str] = decode_or(approvers, list, [])
    with suppress(CorruptDatabaseError):
        found = parse_rules(rules)
        names = [*names, *found.escalate_to, *(one.to for one in found.handed)]
    return names


def channels_in(rows: list[tuple[Any, ...]]) -> dict[str, Kind]:
    """The channels that the setting has."""
    return decode_or(rows[0][0], dict, {}) if rows else {}


def _is_approver(user: UserInfo) -> bool:
    return "approver" in user.roles
