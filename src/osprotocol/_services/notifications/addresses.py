"""`Addresses`: edits where users and groups are notified, and finds the approvers that no notification reaches.

A *channel* is a way of sending that the server is configured with, such as mail or Slack. An address's *owner* is a
user, a group with its ``@``, or `EVERYBODY`, whose addresses get the requests that name no approver. A *destination* is
one owner's address in one channel, or a device for push notifications (`recipients.py`). A `Reach` is an owner's
addresses as the API shows them.
"""

import re
from collections.abc import Collection, Sequence
from typing import Final

from osprotocol._foundation import limits
from osprotocol._foundation.clock import US_PER_MS, to_datetime
from osprotocol._lifecycle.eligibility import GROUP, identity, is_group
from osprotocol._services.accounts import slack
from osprotocol._services.accounts.stored_addresses import EVERYBODY, is_person
from osprotocol._services.notifications import outbox, problems, run_results
from osprotocol._services.notifications.recipients import (
    CHANNELS_SETTING,
    PUSH,
    ChannelKind,
    Destination,
    OpenRequestRow,
    Recipients,
    names_in,
    read_channels,
)
from osprotocol._store.database import Database
from osprotocol._store.directory import Query, find_user
from osprotocol._store.interface import Reader
from osprotocol._store.transaction import Transaction
from osprotocol._text.status import current_approvers
from osprotocol._values.json import decode, encode
from osprotocol.engine import acting
from osprotocol.errors import InvalidNameError, InvalidOptionError
from osprotocol.protocol.reach import Address, FailingAddress, Reach
from osprotocol.protocol.request import Request

_MAIL_ADDRESS: Final = re.compile(r"[A-Za-z0-9.!#$%&'*+/=?^_`{|}~-]{1,64}@[A-Za-z0-9-]+(\.[A-Za-z0-9-]+)*")
"""What browsers accept as an e-mail address."""
_OTHER_ADDRESS: Final = re.compile(r"(?=[@._+#-]*[A-Za-z0-9])[A-Za-z0-9@._+#-]+")
"""Any other address. It is inserted into the channel's URL, so it must not be able to redirect that URL."""
_FORMAT_BY_KIND: Final[dict[ChannelKind, tuple[re.Pattern[str], str]]] = {
    "mail": (_MAIL_ADDRESS, "an e-mail address"),
    "address": (_OTHER_ADDRESS, "letters, digits and @ . _ + # -"),
    "slack": (slack.SLACK_ID, "the ID of a member or channel, such as U012AB3CD"),
}
"""For each kind of channel that takes an address: the pattern, and its description for an error."""
_MAX_ADDRESS_CHARACTERS: Final = 254


class Addresses:
    """The notification addresses. Their owner is a user, a group or `EVERYBODY`."""

    def __init__(self, database: Database) -> None:
        self._database = database

    async def set_channels(self, kinds: dict[str, ChannelKind]) -> None:
        """Store the kind of each channel that users can choose, by name. An empty mapping changes nothing."""
        if kinds:
            value = encode(kinds)
            await self._database.write(lambda transaction: transaction.execute("put_setting", CHANNELS_SETTING, value))

    async def add_channels(self, kinds: dict[str, ChannelKind]) -> None:
        """Store channels as `set_channels` does, but keep those of other names, which a running server may have."""

        def add(transaction: Transaction) -> None:
            transaction.execute("put_setting", CHANNELS_SETTING, encode(read_channels(transaction.rows) | kinds))

        if kinds:
            await self._database.write(add)

    async def check(self, addresses: Sequence[Address]) -> None:
        """Reject addresses that cannot receive notifications.

        Raises:
            InvalidOptionError: a channel does not exist, or an address is not valid for its channel.
        """
        channels = await self._database.read_small(lambda reader: read_channels(reader.query))
        for address in addresses:
            _check_address(address, channels)

    async def get(self, owner: str) -> Reach:
        """Return where an owner is notified.

        Raises:
            UserNotFoundError: there is no such user.
        """

        def read(reader: Reader) -> Reach:
            name, owner_identity = _resolve_owner(reader.query, owner)
            return _read_reach(reader, self._recipients(reader), owner_identity, name)

        return await self._database.read_small(read)

    async def all(self) -> list[Reach]:
        """Return where each owner with a destination is notified."""

        def read(reader: Reader) -> list[Reach]:
            recipients = self._recipients(reader)
            owners = sorted({destination.owner for destination in recipients.all_destinations()})
            return [_read_reach(reader, recipients, owner, recipients.name_of(owner) or owner) for owner in owners]

        return await self._database.read_small(read)

    async def set(self, owner: str, addresses: Sequence[Address], *, by: str) -> Reach:
        """Replace an owner's addresses. New ones are also notified of the requests that are already open.

        Raises:
            UserNotFoundError: there is no such user.
            InvalidNameError: the name of the group is invalid.
            InvalidOptionError: a channel does not exist, an address is invalid, or there are too many.

        Survives a crash: the change with its audit record, or neither.
        """
        if len(addresses) > limits.ADDRESSES_PER_PERSON:
            limit = limits.ADDRESSES_PER_PERSON
            raise InvalidOptionError(
                "addresses", f"{len(addresses)} addresses are over the limit ADDRESSES_PER_PERSON = {limit}"
            )
        await self._database.write(lambda transaction: _replace_addresses(transaction, owner, addresses, by))
        # Wake this process's dispatcher, which notifies the new addresses.
        self._database.wake_subscribers()
        return await self.get(owner)

    async def unreached_approvers(self) -> list[str]:
        """Return the approvers, and possibly `EVERYBODY`, who have no destination; nobody if there are no channels."""

        def read(reader: Reader) -> list[str]:
            recipients = self._recipients(reader)
            return recipients.unreached([*recipients.approvers, EVERYBODY]) if recipients.channels else []

        return await self._database.read_small(read)

    async def unknown_approvers(self) -> list[str]:
        """Return the names in open requests for which no user can answer; none if no user is an approver."""

        def read(reader: Reader) -> list[str]:
            recipients = self._recipients(reader)
            requests = map(OpenRequestRow._make, reader.rows("open_questions") if recipients.approvers else [])
            return recipients.unknown(dict.fromkeys(name for request in requests for name in names_in(request)))

        return await self._database.read_small(read)

    async def unreached(self, request: Request) -> list[str]:
        """Return an open request's remaining approvers who have no destination; nobody if there are no channels."""
        answered = {
            identity(name) for response in request.responses for name in (response.by, response.on_behalf_of) if name
        }
        names = [name for name in current_approvers(request) or (EVERYBODY,) if identity(name) not in answered]

        def read(reader: Reader) -> list[str]:
            recipients = self._recipients(reader)
            return recipients.unreached(names) if recipients.channels else []

        return await self._database.read_small(read) if request.status == "open" else []

    def _recipients(self, reader: Reader) -> Recipients:
        return Recipients(reader, self._database.clock.now())


def _replace_addresses(transaction: Transaction, owner: str, addresses: Sequence[Address], by: str) -> None:
    """Check and store an owner's addresses, and update the state that depends on them."""
    name, owner = _resolve_owner(transaction.rows, owner)
    channels = read_channels(transaction.rows)
    slack_members: set[str] = set()
    for address in addresses:
        _check_address(address, channels)
        if slack.is_member_address(address.channel, address.to):
            if is_person(owner) and set(slack.owners_of_member(transaction.rows, address.to)) - {owner}:
                raise InvalidOptionError("address", f"{address.to} is the Slack account of another user")
            slack_members.add(address.to)
    # Keying by destination removes duplicates.
    stored_by_id = {Destination(owner, address.channel, address.to).id: address.to_wire() for address in addresses}
    # A Slack account that the user has proved to own stays confirmed only if it is still among the addresses.
    confirmed = slack_members.intersection(slack.confirmed_accounts(transaction.rows, owner))
    slack.set_confirmed(transaction, owner, confirmed, by=by)
    for member in confirmed:
        stored_by_id[Destination(owner, slack.SLACK, member).id][slack.CONFIRMED] = True
    transaction.execute("put_reach", owner, encode(list(stored_by_id.values())))
    _reset_destinations(transaction, owner, kept_ids=stored_by_id.keys())
    run_results.update_subscription(transaction)
    detail = {"owner": name, "channels": [address.channel for address in addresses]}
    transaction.audit("reach.set", acting.get(), None, detail, by=by)


def _reset_destinations(transaction: Transaction, owner: str, kept_ids: Collection[str]) -> None:
    """Delete the rate limit and failure state of an owner's removed and failing destinations.

    A failing destination is then tried again at once. A removed one also forgets the incidents that it knew of.
    """
    for destination_id, pace in outbox.pace_by_address(transaction.rows).items():
        # A destination's id is a JSON list that begins with its owner.
        destination_owner, *_ = decode(destination_id)
        if destination_owner != owner:
            continue
        is_removed = destination_id not in kept_ids
        if is_removed or pace.failures:
            transaction.execute("delete_address", destination_id)
        if is_removed:
            problems.forget(transaction, destination_id)


def _check_address(address: Address, channels: dict[str, ChannelKind]) -> None:
    """Raise `InvalidOptionError` unless the address's channel exists and the address has that channel's format."""
    kind = channels.get(address.channel)
    if kind is None:
        hint = f"channels are {', '.join(channels)}" if channels else "start 'osp serve' with OSP_CHANNEL_... first"
        raise InvalidOptionError("channel", f"{address.channel[:40]!r} does not exist; {hint}")
    if kind == "fixed" and address.to:
        raise InvalidOptionError("address", f"must be empty, because {address.channel} always leads to the same place")
    if kind == "fixed":
        return
    pattern, advice = _FORMAT_BY_KIND[kind]
    if len(address.to) > _MAX_ADDRESS_CHARACTERS or not pattern.fullmatch(address.to):
        raise InvalidOptionError("address", f"{address.to[:60]!r} is not valid for {address.channel}; use {advice}")


def _resolve_owner(fetch: Query, owner: str) -> tuple[str, str]:
    """Return the display name and the identity of an owner."""
    if owner == EVERYBODY:
        return EVERYBODY, EVERYBODY
    if is_group(owner):
        group = identity(owner)
        if group == GROUP or not group.isprintable() or len(group) > limits.NAME_CHARACTERS:
            raise InvalidNameError("group name", owner[:40], "it is empty, too long or has invisible characters")
        return group, group
    _, user = find_user(fetch, owner)
    return user.name, identity(user.name)


def _read_reach(reader: Reader, recipients: Recipients, owner: str, name: str) -> Reach:
    """Return an owner's addresses with their failures. `owner` is the identity, and `name` the name to display."""
    # Devices are left out: each is added and removed in its own browser.
    destinations = [destination for destination in recipients.destinations_of(owner) if destination.channel != PUSH]
    failing = list[FailingAddress]()
    for destination in destinations:
        pace = outbox.read_pace(reader.query, destination.id)
        if pace.failing_since is not None:
            since, problem = to_datetime(pace.failing_since), pace.problem or ""
            failing.append(FailingAddress(channel=destination.channel, to=destination.to, since=since, problem=problem))
    addresses = [
        Address(
            channel=destination.channel,
            to=destination.to,
            after_ms=destination.after_us // US_PER_MS,
            outcomes=destination.wants_results,
            problems=destination.wants_problems,
        )
        for destination in destinations
    ]
    confirmed = slack.confirmed_accounts(reader.query, owner)
    members = [
        destination.to
        for destination in destinations
        if slack.is_member_address(destination.channel, destination.to) and is_person(owner)
    ]
    return Reach(
        owner=name,
        addresses=tuple(addresses),
        failing=tuple(failing),
        channels=tuple(recipients.channels),
        unconfirmed=tuple(member for member in members if member not in confirmed),
    )
