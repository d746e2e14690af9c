"""`Spool`: keeps large bodies in temporary files while they arrive, before anyone knows who sends them."""

from __future__ import annotations

import asyncio
import logging
import tempfile
from contextlib import AsyncExitStack, suppress
from typing import IO, Final

SPOOL_BYTES: Final = 1_024 * 1_048_576
"""The limit on all temporary files together."""

_log = logging.getLogger("osprotocol.server")


class SpoolFullError(Exception):
    """A body cannot be kept now. The text is for its sender."""


class Spool:
    """The large bodies of one server. Only one is in memory at a time, and it has arrived completely.

    A slow sender therefore holds nothing that another request waits for.
    """

    def __init__(self) -> None:
        self.size = 0
        self.turn = asyncio.Lock()


class SpooledBody:
    """One body in a spool. It gives up its file, and then its turn in memory, at the latest when `cleanup` closes."""

    def __init__(self, spool: Spool, cleanup: AsyncExitStack) -> None:
        self._spool = spool
        self._cleanup = cleanup
        self._file: IO[bytes] | None = None
        self._size = 0
        cleanup.callback(self._close)

    def append(self, part: bytes) -> None:
        """Add to the body.

        Raises:
            SpoolFullError: the spool or the disk is full, or there is no temporary directory.
        """
        if self._spool.size + len(part) > SPOOL_BYTES:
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
        """Wait until no other large body is in memory, and return this one."""
        await self._cleanup.enter_async_context(self._spool.turn)
        if self._file is None:
            return b""
        self._file.seek(0)
        body = self._file.read()
        self._close()
        return body

    def _close(self) -> None:
        self._spool.size -= self._size
        self._size = 0
        if self._file is not None:
            with suppress(OSError):  # it tries again to write what did not fit
                self._file.close()
