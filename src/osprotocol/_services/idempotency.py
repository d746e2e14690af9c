"""`IdempotencyKeys`: the stored responses to HTTP requests that had an ``Idempotency-Key`` header.

A client that repeats such a request gets the first response again, and nothing is executed twice.
`server/http/responses.py` calls `find_response`, executes the request if the key is new, and then calls
`store_response`. In between, `Transaction` commits the key with the change itself, so a crash can leave a key without a
response.
"""

from typing import NamedTuple

from osprotocol._store.database import Database
from osprotocol._store.transaction import REPLY_RETENTION_US, Transaction
from osprotocol._values.json import decode_or


class StoredResponse(NamedTuple):
    """What is stored for one idempotency key.

    Attributes:
        digest: the digest of the HTTP request, which distinguishes a repetition from another request with the same key.
        run: the id of the run that the request changed, if any. A missing response is rebuilt from that run.
        status: the HTTP status; None if the change was committed but the response was not stored.
        body: the response's body; None if it was not stored, was too large, or was deleted with its run.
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
        # The caller responds without a commit, so `durable` waits until a row that was found would survive a failover.
        rows = await self._database.read_small(lambda reader: reader.durable(reader.query("find_reply", key, since)))
        return StoredResponse._make(rows[0]) if rows else None

    async def store_response(self, key: str, digest: str, status: int, body: str | None) -> None:
        """Store the response for a key, and delete the expired keys.

        Nothing is stored if the key exists with another `digest`. A body that describes a run, or one of its requests
        to people, is deleted with that run.
        """
        run_id = _run_id_in(body)

        def store(transaction: Transaction) -> None:
            transaction.execute("forget_replies", transaction.now - REPLY_RETENTION_US)
            transaction.execute("answer_reply", key, digest, transaction.now, status, body, run_id)

        await self._database.write(store)


def _run_id_in(body: str | None) -> str | None:
    """Return the id of the run that a JSON body describes; None if it describes none.

    The JSON of a request to people has ``runId``. That of a run is recognized by having both ``id`` and ``status``.
    """
    fields = decode_or(body or "{}", dict, {})
    run_id = fields.get("runId", fields.get("id") if "status" in fields else None)
    return run_id if isinstance(run_id, str) else None
