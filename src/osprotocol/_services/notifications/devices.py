"""`Devices`: the browsers that receive a user's push notifications, even while no page is open.

With Web Push, a browser subscribes at its vendor's push service, and gives the server a URL to post to and keys to
encrypt with. This module stores those subscriptions, and `server/outbound/push.py` sends to them.
"""

from typing import NamedTuple

from osprotocol._foundation import limits
from osprotocol._lifecycle.eligibility import identity
from osprotocol._services.accounts.credentials import hash_of
from osprotocol._services.webhooks.endpoints import check_url
from osprotocol._store.database import Database
from osprotocol._store.directory import find_user
from osprotocol._store.transaction import Transaction
from osprotocol.engine import acting
from osprotocol.errors import InvalidOptionError

_ID_CHARACTERS = 20


class Device(NamedTuple):
    """A browser's Web Push subscription.

    Attributes:
        id: the start of the endpoint's hash, so that a browser that subscribes again replaces its row.
        owner: the identity (normalized name) of the user who is notified.
        name: the device's name, for display.
        endpoint: the URL at the browser vendor's push service.
        key, auth: the subscription's public key and authentication secret, as browsers encode them.
        created_at: when the user added the device, in microseconds since 1970.
    """

    id: str
    owner: str
    name: str
    endpoint: str
    key: str
    auth: str
    created_at: int


class Devices:
    """The ``devices`` table."""

    def __init__(self, database: Database) -> None:
        self._database = database

    async def of_user(self, user: str) -> list[Device]:
        """Return a user's devices, oldest first."""
        return [Device._make(row) for row in await self._database.rows("devices_of", identity(user))]

    async def add(self, user: str, name: str, endpoint: str, key: str, auth: str) -> None:
        """Notify a user on a device from now on, in place of any user who had this browser before.

        Raises:
            UserNotFoundError: there is no such user.
            InvalidOptionError: the endpoint is not an https URL, or the user has too many devices.
            LimitExceededError: the endpoint is too long.

        Survives a crash: the device with its audit record, or neither.
        """
        if not endpoint.startswith("https://"):
            raise InvalidOptionError("endpoint", "must be a URL with https")
        # This checks only the URL's form; `is_private` would allow plain HTTP. The host's network is checked when a
        # message is sent.
        check_url(endpoint, is_private=False)
        device_id = hash_of(endpoint)[:_ID_CHARACTERS]

        def add(transaction: Transaction) -> None:
            _, user_info = find_user(transaction.rows, user)
            owner = identity(user_info.name)
            others = [
                device for device in map(Device._make, transaction.rows("devices_of", owner)) if device.id != device_id
            ]
            if len(others) >= limits.DEVICES_PER_PERSON:
                limit = f"at most DEVICES_PER_PERSON = {limits.DEVICES_PER_PERSON} are allowed; remove one first"
                raise InvalidOptionError("devices", limit)
            transaction.execute("put_device", device_id, owner, name, endpoint, key, auth, transaction.now)
            # `acting` is the person whose request the server is handling, and `by` is recorded if there is none. The
            # None means that the record concerns no run.
            transaction.audit("device.add", acting.get(), None, {"device": name}, by=user)

        await self._database.write(add)
        self._database.wake_subscribers()  # the device is also notified of the requests that are already open

    async def remove(self, user: str, id: str) -> None:
        """Remove one of a user's devices. Do nothing if the user has no device with this id.

        Survives a crash: the removal with its audit record, or neither.
        """

        def remove(transaction: Transaction) -> None:
            # `try_execute` returns whether a row was deleted.
            if transaction.try_execute("delete_device", id, identity(user)):
                transaction.audit("device.remove", acting.get(), None, {"device": id}, by=user)

        await self._database.write(remove)
