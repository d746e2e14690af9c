"""Receivers: where webhooks of other services come in, and what becomes of them."""

from __future__ import annotations

from typing import NamedTuple

from osprotocol._ids import check_name
from osprotocol._services.accounts.users import Accounts
from osprotocol._store.transaction import Transaction
from osprotocol.engine import acting
from osprotocol.errors import ReceiverNotFoundError


class Receiver(NamedTuple):
    """One address for webhooks.

    Attributes:
        scheme: how deliveries are signed.
        secret: with which they are.
        key_path: where in the body the key of the message stands, such as ``data.object.metadata.order``.
        workflow: a run of which each delivery starts; None sends a message instead.
    """

    name: str
    scheme: str
    secret: str
    key_path: str | None
    workflow: str | None
    created_at: int = 0


class Receivers(Accounts):
    """The receivers in the database of an engine."""

    async def receivers(self) -> list[Receiver]:
        """All of them, by name."""
        return [Receiver._make(row) for row in await self._rows("all_receivers")]

    async def find_receiver(self, name: str) -> Receiver:
        """The receiver of that name.

        Raises:
            ReceiverNotFoundError: there is none.
        """
        rows = await self._rows("find_receiver", name)
        if not rows:
            raise ReceiverNotFoundError(name)
        return Receiver._make(rows[0])

    async def set_receiver(self, receiver: Receiver, *, by: str) -> None:
        """Make a receiver, or replace the one of that name. Survives a crash, with its audit record."""
        check_name(receiver.name, "receiver name")

        def put(transaction: Transaction) -> None:
            transaction.change("put_receiver", *receiver._replace(created_at=transaction.now))
            told = {"receiver": receiver.name, "scheme": receiver.scheme, "workflow": receiver.workflow}
            transaction.note("receiver.set", acting.get(), None, told, by=by)

        await self._write(put)

    async def delete_receiver(self, name: str, *, by: str) -> None:
        """Take nothing there any more.

        Raises:
            ReceiverNotFoundError: there is none of that name.
        """
        await self.find_receiver(name)

        def delete(transaction: Transaction) -> None:
            transaction.change("delete_receiver", name)
            transaction.note("receiver.delete", acting.get(), None, {"receiver": name}, by=by)

        await self._write(delete)
