"""Addresses for notifications: what people chose, and whom nothing reaches."""

from __future__ import annotations

import re
from collections.abc import Sequence
from typing import Any, Final

from osprotocol import _limits
from osprotocol._clock import US_PER_MS, US_PER_S, to_datetime
from osprotocol._lifecycle.eligibility import GROUP, identity, is_group
from osprotocol._services.accounts.slack import CONFIRMED, confirmed_accounts, set_confirmed
from osprotocol._services.accounts.users import hash_of
from osprotocol._services.notifications.outbox import Pace
from osprotocol._services.notifications.recipients import (
    CHANNELS,
    EVERYBODY,
    PUSH,
    SLACK,
    Kind,
    Place,
    Recipients,
    channels_in,
    named_in,
)
from osprotocol._services.notifications.run_results import PLACE
from osprotocol._services.webhooks.endpoints import Webhooks
from osprotocol._services.webhooks.outbox import newest_event
from osprotocol._store.directory import Ask, find
from osprotocol._store.interface import Reading
from osprotocol._store.transaction import Transaction
from osprotocol._text.status import now_asked
from osprotocol._values.json import decode, decode_or, encode
from osprotocol.engine import acting
from osprotocol.errors import InvalidNameError, InvalidOptionError
from osprotocol.protocol.http import UserInfo
from osprotocol.protocol.reach import Address, FailingAddress, Reach
from osprotocol.protocol.request import Request

_MAIL: Final = re.compile(r"[A-Za-z0-9.!#$%&'*+/=?^_`{|}~-]{1,64}@[A-Za-z0-9-]+(\.[A-Za-z0-9-]+)*")
"""What browsers take for an e-mail address."""
_OTHER: Final = re.compile(r"(?=[@._+#-]*[A-Za-z0-9])[A-Za-z0-9@._+#-]+")
"""No part of a URL that could lead elsewhere than an admin wanted."""
_SLACK: Final = re.compile(r"[CGUW][A-Z0-9]{5,30}")
_PATTERNS: Final[dict[Kind, tuple[re.Pattern[str], str]]] = {
    "mail": (_MAIL, "an e-mail address"),
    "address": (_OTHER, "letters, digits and @ . _ + # -"),
    "slack": (_SLACK, "the ID of a member or channel, such as U012AB3CD"),
}
_TO_CHARACTERS: Final = 254
_SLACK_LINK: Final = "slack/"
"""With a member ID, what such a link is for. No path can name a request with a slash, so it answers nothing."""
_SLACK_LINK_US: Final = 600 * US_PER_S


class Addresses(Webhooks):
    """Where the users in the database of an engine are notified."""

    async def set_channels(self, kinds: dict[str, Kind]) -> None:
        """Let people choose these channels from now on, as far as a server has any."""
        if kinds:
            await self._write(lambda transaction: transaction.change("put_setting", CHANNELS, encode(kinds)))

    async def check_addresses(self, addresses: Sequence[Address]) -> None:
        """Refuse addresses at which nobody could be notified.

        Raises:
            InvalidOptionError: there is no such channel, or the address cannot be one of it.
        """
        channels = channels_in(await self._rows("find_setting", CHANNELS))
        for one in addresses:
            _check(one, channels)

    async def reach(self, owner: str) -> Reach:
        """Where a person, a group or `EVERYBODY` is notified.

        Raises:
            UserNotFoundError: there is no such person.
        """

        def look(reading: Reading) -> Reach:
            name, known_as = _owner(reading.ask, owner)
            return _shown(reading, Recipients(reading, self._engine.clock.now()), known_as, name)

        return await self._engine.readers.look(look)

    async def everybodys_reach(self) -> list[Reach]:
        """That of all who are notified somewhere."""

        def look(reading: Reading) -> list[Reach]:
            recipients = Recipients(reading, self._engine.clock.now())
            owners = dict.fromkeys(place.owner for place in recipients.everywhere())
            return [_shown(reading, recipients, one, recipients.name_of(one) or one) for one in sorted(owners)]

        return await self._engine.readers.look(look)

    async def set_reach(self, owner: str, addresses: Sequence[Address], *, by: str) -> Reach:
        """Notify a person, a group or `EVERYBODY` at these addresses from now on, and at no others.

        They are notified of what is open already.

        Raises:
            UserNotFoundError: there is no such person.
            InvalidNameError: a group cannot have that name.
            InvalidOptionError: there is no such channel, the address is none, or there are too many.

        Survives a crash: it is done, with its audit record, or not.
        """
        if len(addresses) > _limits.ADDRESSES_PER_PERSON:
            limit = _limits.ADDRESSES_PER_PERSON
            raise InvalidOptionError(
                "addresses", f"{len(addresses)} addresses are over the limit ADDRESSES_PER_PERSON = {limit}"
            )

        def put(transaction: Transaction) -> None:
            name, known_as = _owner(transaction.rows, owner)
            channels = channels_in(transaction.rows("find_setting", CHANNELS))
            for one in addresses:
                _check(one, channels)
                if is_member(one) and _is_person(known_as) and set(_people_at(transaction.rows, one.to)) - {known_as}:
                    raise InvalidOptionError("address", f"{one.to} is the Slack account of another user")
            chosen = {Place(known_as, one.channel, one.to).id: one.to_wire() for one in addresses}
            members = {one.to for one in addresses if is_member(one)}
            kept = members.intersection(confirmed_accounts(transaction.rows, known_as))
            set_confirmed(transaction, known_as, kept, by=by)
            for member in kept:
                chosen[Place(known_as, SLACK, member).id][CONFIRMED] = True
            transaction.change("put_reach", known_as, encode(list(chosen.values())))
            for address, _, _, failures, *_ in transaction.rows("all_addresses"):
                if decode(address)[0] == known_as and (failures or address not in chosen):
                    transaction.change("delete_address", address)  # tried anew at once
            _follow_outcomes(transaction)
            detail = {"owner": name, "channels": [one.channel for one in addresses]}
            transaction.note("reach.set", acting.get(), None, detail, by=by)

        await self._steer(put)
        return await self.reach(owner)

    async def person_in_slack(self, member: str) -> UserInfo | None:
        """The user who has a member ID of Slack as an address; None if there is none, or the user is disabled.

        Whether the user has proved to own it is another question: see `slack_accounts`.
        """

        def look(reading: Reading) -> UserInfo | None:
            people = _people_at(reading.ask, member)
            user = find(reading.ask, people[0])[1] if len(people) == 1 else None
            return None if user is None or user.disabled else user

        return await self._engine.readers.look(look)

    async def slack_accounts(self, name: str) -> tuple[str, ...]:
        """The member IDs of Slack that a user has proved to own."""
        return await self._engine.readers.look(lambda reading: confirmed_accounts(reading.ask, name))

    async def open_slack_link(self, name: str, member: str) -> str:
        """Make the code with which a user proves to own a Slack account. Show it to that account only.

        It works once, for that user, within ten minutes.

        Raises:
            UserNotFoundError: there is no such person.
        """
        code = self._ids.secret()

        def add(transaction: Transaction) -> None:
            key, until = find(transaction.rows, name)[0], transaction.now + _SLACK_LINK_US
            transaction.change("forget_links", transaction.now)
            transaction.change("add_link", hash_of(code), key, until, _SLACK_LINK + member)

        await self._write(add)
        return code

    async def is_slack_link(self, name: str, member: str, code: str) -> bool:
        """Whether `confirm_slack` would accept a code."""
        now = self._engine.clock.now()
        return await self._engine.readers.look(lambda reading: _is_slack_link(reading.ask, name, member, code, now))

    async def confirm_slack(self, name: str, member: str, code: str) -> bool:
        """Let a Slack account vote for a user from now on; False if the code is not valid for both.

        Survives a crash: it is done, with its audit record, or not.
        """

        def confirm(transaction: Transaction) -> bool:
            if not _is_slack_link(transaction.rows, name, member, code, transaction.now):
                return False
            transaction.change("use_link", hash_of(code), transaction.now)
            set_confirmed(transaction, name, {*confirmed_accounts(transaction.rows, name), member}, by=name)
            return True

        return await self._write(confirm)

    async def unreached_approvers(self) -> list[str]:
        """Those users, and perhaps `EVERYBODY`, who are notified of no request. Without channels, none."""

        def look(reading: Reading) -> list[str]:
            recipients = Recipients(reading, self._engine.clock.now())
            return recipients.unreached([*recipients.approvers, EVERYBODY]) if recipients.channels else []

        return await self._engine.readers.look(look)

    async def unknown_approvers(self) -> list[str]:
        """Whom open requests name although no user can answer for them. Without users who can answer, nobody."""

        def look(reading: Reading) -> list[str]:
            recipients = Recipients(reading, self._engine.clock.now())
            rows = reading.rows("open_questions") if recipients.approvers else []
            return recipients.unknown(dict.fromkeys(name for row in rows for name in named_in(*row[3:])))

        return await self._engine.readers.look(look)

    async def unreached(self, request: Request) -> list[str]:
        """Those approvers of an open request who are notified nowhere; nobody if the server has no channels."""
        answered = {identity(name) for one in request.responses for name in (one.by, one.on_behalf_of) if name}
        names = [name for name in now_asked(request) or (EVERYBODY,) if identity(name) not in answered]

        def look(reading: Reading) -> list[str]:
            recipients = Recipients(reading, self._engine.clock.now())
            return recipients.unreached(names) if recipients.channels else []

        return await self._engine.readers.look(look) if request.status == "open" else []


def is_member(address: Address | Place) -> bool:
    """Whether it belongs to one person in Slack, and not to a channel."""
    return address.channel == SLACK and address.to[:1] in ("U", "W")


def _is_person(owner: str) -> bool:
    return owner != EVERYBODY and not is_group(owner)


def _people_at(ask: Ask, member: str) -> list[str]:
    """The users who have a member ID of Slack as an address."""
    return [
        owner
        for owner, text in ask("all_reach")
        if _is_person(owner)
        if any((one["channel"], one["to"]) == (SLACK, member) for one in decode_or(text, list, []))
    ]


def _is_slack_link(ask: Ask, name: str, member: str, code: str, now: int) -> bool:
    """The account has to be an address of the user already, so nobody can be talked into confirming another one."""
    if not _SLACK.fullmatch(member) or _people_at(ask, member) != [identity(name)]:
        return False
    key, user = find(ask, name)
    return not user.disabled and ask("find_link", hash_of(code), _SLACK_LINK + member, now) == [(key,)]


def _check(address: Address, channels: dict[str, Kind]) -> None:
    kind = channels.get(address.channel)
    if kind is None:
        known = f"channels are {', '.join(channels)}" if channels else "start 'osp serve' with OSP_CHANNEL_... first"
        raise InvalidOptionError("channel", f"{address.channel[:40]!r} does not exist; {known}")
    if kind == "fixed" and address.to:
        raise InvalidOptionError("address", f"must be empty, because {address.channel} always leads to the same place")
    if kind == "fixed":
        return
    pattern, wanted = _PATTERNS[kind]
    if len(address.to) > _TO_CHARACTERS or not pattern.fullmatch(address.to):
        raise InvalidOptionError("address", f"{address.to[:60]!r} is not valid for {address.channel}; use {wanted}")


def _owner(ask: Any, owner: str) -> tuple[str, str]:
    """Name and identity of whoever has addresses."""
    if owner == EVERYBODY:
        return EVERYBODY, EVERYBODY
    if is_group(owner):
        known_as = identity(owner)
        if known_as == GROUP or not known_as.isprintable() or len(known_as) > _limits.NAME_CHARACTERS:
            raise InvalidNameError("group name", owner[:40], "it is empty, too long or has invisible characters")
        return known_as, known_as
    name = find(ask, owner)[1].name
    return name, identity(name)


def _follow_outcomes(transaction: Transaction) -> None:
    """Read the journal from now on if somebody wants to know what comes of their runs; else no longer."""
    rows = transaction.rows("all_reach")
    is_wanted = any(one["outcomes"] for _, text in rows for one in decode_or(text, list, []))
    if not is_wanted:
        transaction.change("forget_setting", PLACE)
    elif not transaction.rows("find_setting", PLACE):
        transaction.change("put_setting", PLACE, str(newest_event(transaction)))


def _shown(reading: Reading, recipients: Recipients, known_as: str, name: str) -> Reach:
    places = [one for one in recipients.places_of(known_as) if one.channel != PUSH]  # devices are set on themselves
    failing = list[FailingAddress]()
    for place in places:
        rows = reading.rows("find_address", (place.id,))
        pace = Pace._make(rows[0]) if rows else Pace()
        if pace.failing_since is not None:
            since, problem = to_datetime(pace.failing_since), pace.problem or ""
            failing.append(FailingAddress(channel=place.channel, to=place.to, since=since, problem=problem))
    addresses = [
        Address(channel=one.channel, to=one.to, after_ms=one.after_us // US_PER_MS, outcomes=one.outcomes)
        for one in places
    ]
    channels = tuple(recipients.channels)
    confirmed = confirmed_accounts(reading.ask, known_as)
    unconfirmed = [one.to for one in places if is_member(one) and _is_person(known_as) and one.to not in confirmed]
    return Reach(
        owner=name,
        addresses=tuple(addresses),
        failing=tuple(failing),
        channels=channels,
        unconfirmed=tuple(unconfirmed),
    )
