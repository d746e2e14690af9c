"""Keeps the large bodies of incoming webhooks in temporary files while they arrive.

A webhook's signature can be checked only once its whole body is there, so these bodies come from unknown senders and
must not fill the memory. `middleware.py` has one `Spool`. It creates a `SpooledBody` for each such request, calls
`append` for each chunk, and then calls `read` once.
"""

import asyncio
import logging
import tempfile
from contextlib import AsyncExitStack, suppress
from typing import IO, Final

MAX_SPOOL_BYTES: Final = 1_024 * 1_048_576
"""The limit on the total size of all temporary files."""

_log = logging.getLogger("osprotocol.server")


class SpoolFullError(Exception):
    """A body cannot be kept now. The text is for its sender."""


class Spool:
    """The state that all spooled bodies of one server share.

    Attributes:
        size: the total bytes in temporary files.
        memory_lock: held by the one request whose body is in memory. It is taken only after the body has arrived, so a
            slow sender never blocks another request.
    """

    def __init__(self) -> None:
        self.size = 0
        self.memory_lock = asyncio.Lock()


class SpooledBody:
    """One request's body in a temporary file.

    `cleanup` is closed when the request ends. That releases the spool's lock, and deletes the file if `read` has not.
    """

    def __init__(self, spool: Spool, cleanup: AsyncExitStack) -> None:
        self._spool = spool
        self._cleanup = cleanup
        self._file: IO[bytes] | None = None
        self._size = 0
        cleanup.callback(self._close)

    def append(self, part: bytes) -> None:
        """Write a chunk to the body's file.

        Raises:
            SpoolFullError: the spool or the disk is full, or there is no temporary directory.
        """
        if self._spool.size + len(part) > MAX_SPOOL_BYTES:
            raise SpoolFullError("too many large requests at the same time")
        self._size += len(part)
        self._spool.size += len(part)
        try:
            self._file = self._file or tempfile.TemporaryFile()  # noqa: SIM115 - `_close` closes it
            self._file.write(part)
            self._file.flush()
        except OSError as error:
            _log.error("cannot keep a large webhook in a temporary file (%s); free space, or set TMPDIR", error)
            raise SpoolFullError("the server has no room for a large body") from error

    async def read(self) -> bytes:
        """Wait until no other spooled body is in memory, and return this body.

        The spool's lock is then held until the request ends.
        """
        await self._cleanup.enter_async_context(self._spool.memory_lock)
        if self._file is None:
            return b""
        self._file.seek(0)
        body = self._file.read()
        self._close()
        return body

    def _close(self) -> None:
        """Delete the file and return its space to the spool. A second call has no effect."""
        self._spool.size -= self._size
        self._size = 0
        if self._file is not None:
            with suppress(OSError):  # Closing flushes, which fails again if the disk is full.
                self._file.close()
