"""The files of requests. Their contents are large values, kept for as long as the run has the request."""

from __future__ import annotations

from osprotocol._lifecycle import commands as c
from osprotocol._lifecycle.state import RequestState
from osprotocol._store.transaction import Transaction
from osprotocol._values.attachments import WithFiles, attachments_in, digests_in, with_files
from osprotocol.engine import Engine
from osprotocol.errors import AttachmentNotFoundError, ValueNotFoundError
from osprotocol.protocol.request import Request


def writes_files(command: c.Command) -> bool:
    """Return whether the commit of a command writes files."""
    return isinstance(command, c.OpenRequest) and isinstance(command.payload, WithFiles)


async def read_file(engine: Engine, request: Request, digest: str) -> bytes:
    """Return the content of a file, checked against its digest.

    Raises:
        AttachmentNotFoundError: the payload has no such file, or only its description.
    """
    missing = AttachmentNotFoundError(request.run_id, request.id, digest[:80])
    if all(file.sha256 != digest for file in attachments_in([request.payload, request.original])):
        raise missing
    try:
        return b"".join([part async for part in engine.read_value(request.run_id, digest)])
    except ValueNotFoundError:
        raise missing from None


def payload_to_copy(transaction: Transaction, request: RequestState) -> str | None:
    """Return a request's payload for a request of another run, which then keeps its files too."""
    stored = [digest for digest in digests_in(request.payload) if transaction.rows("find_use", request.run, digest)]
    return request.payload and with_files(request.payload, dict.fromkeys(stored))
