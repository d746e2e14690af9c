"""Devices: the browsers on which people see notifications, also while no page is open."""

from __future__ import annotations

from typing import NamedTuple

from osprotocol import _limits
from osprotocol._lifecycle.eligibility import identity
from osprotocol._services.accounts.users import hash_of
from osprotocol._services.notifications.addresses import Addresses
from osprotocol._services.webhooks.endpoints import check_url
from osprotocol._store.directory import find
from osprotocol._store.transaction import Transaction
from osprotocol.engine import acting
from osprotocol.errors import InvalidOptionError

_ID_CHARACTERS = 20


class Device(NamedTuple):
    """A browser with its address at the push service of its maker.

    Attributes:
        id: made from the address.
        owner: the identity of the person who sees the notifications.
        name: for people.
        endpoint: the URL that takes messages for it.
        key: its public key, and `auth` a secret that goes with it, as browsers write them.
        created_at: when the person added it.
    """

    id: str
    owner: str
    name: str
    endpoint: str
    key: str
    auth: str
    created_at: int


class Devices(Addresses):
    """The devices of the users in the database of an engine."""

    async def devices(self, user: str) -> list[Device]:
        """Those of a person, the oldest first."""
        return [Device._make(row) for row in await self._rows("devices_of", identity(user))]

    async def add_device(self, user: str, name: str, endpoint: str, key: str, auth: str) -> None:
        """Notify a person on a device from now on, and nobody else who used that browser before.

        Raises:
            UserNotFoundError: there is no such person.
            InvalidOptionError: the address is no URL with https, or the person has too many devices.

        Survives a crash: it is done, with its audit record, or not.
        """
        if not endpoint.startswith("https://"):
            raise InvalidOptionError("endpoint", "must be a URL with https")
        check_url(endpoint, is_private=False)
        id = hash_of(endpoint)[:_ID_CHARACTERS]

        def add(transaction: Transaction) -> None:
            owner = identity(find(transaction.rows, user)[1].name)
            others = [row for row in transaction.rows("devices_of", owner) if row[0] != id]
            if len(others) >= _limits.DEVICES_PER_PERSON:
                limit = f"at most DEVICES_PER_PERSON = {_limits.DEVICES_PER_PERSON} are allowed; remove one first"
                raise InvalidOptionError("devices", limit)
            transaction.change("put_device", id, owner, name, endpoint, key, auth, transaction.now)
            transaction.note("device.add", acting.get(), None, {"device": name}, by=user)

        await self._steer(add)  # what is open already is told there, too

    async def remove_device(self, user: str, id: str) -> None:
        """Notify a person on one of their devices no longer. Does nothing if it is none of theirs.

        Survives a crash: it is done, with its audit record, or not.
        """

        def remove(transaction: Transaction) -> None:
            if transaction.change("delete_device", id, identity(user)):
                transaction.note("device.remove", acting.get(), None, {"device": id}, by=user)

        await self._write(remove)
