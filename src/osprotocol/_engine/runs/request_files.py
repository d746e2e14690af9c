"""Reads and copies the files that are attached to the payloads of requests.

A payload only describes its files. Their contents are stored as large values under their SHA-256 digests, for as long
as a run has a request that uses them.
"""

from osprotocol._lifecycle import commands as c
from osprotocol._lifecycle.state import RequestState
from osprotocol._store.transaction import Transaction
from osprotocol._values.attachments import PayloadWithFiles, attachments_in, digests_in, with_files
from osprotocol.engine import Engine
from osprotocol.errors import AttachmentNotFoundError, ValueNotFoundError
from osprotocol.protocol.request import Request


def writes_files(command: c.Command) -> bool:
    """Return whether a command opens a request with attached files, and so makes a large commit."""
    return isinstance(command, c.OpenRequest) and isinstance(command.payload, PayloadWithFiles)


async def read_file(engine: Engine, request: Request, digest: str) -> bytes:
    """Return the content of the file of a request that has this SHA-256 digest.

    Raises:
        AttachmentNotFoundError: the payload has no such file, or only the file's description is stored.
    """
    # The digest comes from the caller, so the error quotes only its beginning.
    not_found = AttachmentNotFoundError(request.run_id, request.id, digest[:80])
    # `original` is the payload before approvers edited it. Its files stay readable.
    if all(file.sha256 != digest for file in attachments_in([request.payload, request.original])):
        raise not_found
    try:
        return b"".join([chunk async for chunk in engine.read_value(request.run_id, digest)])
    except ValueNotFoundError:
        raise not_found from None


def payload_to_copy(transaction: Transaction, request: RequestState) -> str | None:
    """Return a request's payload for use in a request of another run, which then also keeps the files stored.

    Only the files that the request's own run has stored are passed on. `reapproval.py` calls this when a retry or fork
    asks a request again. None means that the request has no payload.
    """
    # The query ``find_use`` returns a row if this run is among those that keep the large value stored.
    stored_digests = [
        digest for digest in digests_in(request.payload) if transaction.rows("find_use", request.run, digest)
    ]
    if not request.payload:
        return request.payload
    return with_files(
        request.payload, dict.fromkeys(stored_digests)
    )  # No contents are given, since they are stored already.
