"""`Receivers`: the configuration of the endpoints that accept webhooks from other services.

A receiver turns each signed HTTP request, a *delivery*, into a new run or into a message for a waiting run. This module
only stores the receivers. `server/routes/receivers.py` and `server/inbound/` handle the deliveries.
"""

from typing import NamedTuple

from osprotocol._foundation.ids import check_name
from osprotocol._store.database import Database
from osprotocol._store.tallies import Tally, add_tallies
from osprotocol._store.transaction import Transaction
from osprotocol.engine import acting
from osprotocol.errors import ReceiverNotFoundError


class Receiver(NamedTuple):
    """One endpoint for incoming webhooks. The fields are the table's columns, in order.

    Attributes:
        scheme: the name of the method with which the sender signs deliveries.
        secret: the signing secret.
        key_path: the path of the message key in the body, such as ``data.object.metadata.order``.
        workflow: each delivery starts a run of this workflow; with None, it sends a message instead.
    """

    name: str
    scheme: str
    secret: str
    key_path: str | None
    workflow: str | None
    created_at: int = 0


class Receivers:
    """The ``receivers`` table. Each change is committed with its audit record."""

    def __init__(self, database: Database) -> None:
        self._database = database

    async def all(self) -> list[Receiver]:
        """Return all receivers, sorted by name."""
        return [Receiver._make(row) for row in await self._database.rows("all_receivers")]

    async def find(self, name: str) -> Receiver:
        """Return the receiver with this name.

        Raises:
            ReceiverNotFoundError: there is none.
        """
        rows = await self._database.rows("find_receiver", name)
        if not rows:
            raise ReceiverNotFoundError(name)
        return Receiver._make(rows[0])

    async def set(self, receiver: Receiver, *, by: str) -> None:
        """Add a receiver, or replace the one with its name."""
        check_name(receiver.name, "receiver name")

        def put(transaction: Transaction) -> None:
            transaction.execute("put_receiver", *receiver._replace(created_at=transaction.now))
            detail = {"receiver": receiver.name, "scheme": receiver.scheme, "workflow": receiver.workflow}
            transaction.audit("receiver.set", acting.get(), None, detail, by=by)

        await self._database.write(put)

    async def record_skipped(self, name: str, delivery: str, event: str | None, reason: str) -> None:
        """Record a delivery that the receiver `name` acknowledged, but turned into neither a run nor a message.

        This adds an audit record, and counts toward the incident ``skipped``. `delivery` and `event` are the sender's
        id and event type.
        """
        detail = {"receiver": name, "delivery": delivery, "event": event, "reason": reason}

        def record(transaction: Transaction) -> None:
            add_tallies(transaction, [Tally("skipped", name, transaction.now, transaction.now)])
            transaction.audit("receiver.skip", None, None, detail, by=f"webhook:{name}")

        await self._database.write(record)

    async def delete(self, name: str, *, by: str) -> None:
        """Delete a receiver.

        Raises:
            ReceiverNotFoundError: there is none with this name.
        """
        await self.find(name)

        def delete(transaction: Transaction) -> None:
            transaction.execute("delete_receiver", name)
            transaction.audit("receiver.delete", acting.get(), None, {"receiver": name}, by=by)

        await self._database.write(delete)
