"""`IdempotencyKeys`: the stored responses to HTTP requests that had an Idempotency-Key."""

from __future__ import annotations

from typing import NamedTuple

from osprotocol._store.database import Database
from osprotocol._store.transaction import REPLY_RETENTION_US, Transaction
from osprotocol._values.json import decode_or


class StoredResponse(NamedTuple):
    """What is stored for one key.

    Attributes:
        digest: of the request that used the key.
        run: the id of the run that the request changed.
        status: HTTP status of the response; None if the change was committed and the response was lost.
        body: of the response; None if it was too large to store.
    """

    digest: str
    run: str | None
    status: int | None
    body: str | None


class IdempotencyKeys:
    """The ``replies`` table. A key expires after 24 hours."""

    def __init__(self, database: Database) -> None:
        self._database = database

    async def find_response(self, key: str) -> StoredResponse | None:
        """Return what is stored for a key; None if it is unknown or expired."""
        since = self._database.clock.now() - REPLY_RETENTION_US
        rows = await self._database.read_small(lambda reader: reader.durable(reader.query("find_reply", key, since)))
        return StoredResponse._make(rows[0]) if rows else None

    async def store_response(self, key: str, digest: str, status: int, body: str | None) -> None:
        """Store the response to a request. If the request changed a run, its key was committed with that change.

        A body that describes a run or one of its requests is deleted with that run.
        """
        run = _run_in(body)

        def store(transaction: Transaction) -> None:
            transaction.execute("forget_replies", transaction.now - REPLY_RETENTION_US)
            transaction.execute("answer_reply", key, digest, transaction.now, status, body, run)

        await self._database.write(store)


def _run_in(body: str | None) -> str | None:
    """Return the id of the run that a response describes: a request has ``runId``, a run ``id`` and ``status``."""
    fields = decode_or(body or "{}", dict, {})
    run = fields.get("runId", fields.get("id") if "status" in fields else None)
    return run if isinstance(run, str) else None
