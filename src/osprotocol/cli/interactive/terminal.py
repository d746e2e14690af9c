"""Reads lines from the terminal on the event loop, so that a pending prompt can be cancelled."""

from __future__ import annotations

import asyncio
import contextlib
import os
import sys
import threading
from concurrent.futures import Future

from osprotocol._foundation.platform import is_windows
from osprotocol.cli.output import clean

_READ_BYTES = 4_096
_reads: list[Future[bytes]] = []
"""The read that a thread has begun, if any. It cannot be cancelled, so the next prompt takes it over."""


class Terminal:
    """Prompts on standard error and reads from standard input, one prompt at a time."""

    def __init__(self) -> None:
        self._buffer = b""

    async def ask(self, question: str, *, fresh: bool = False) -> str | None:
        """Print a question and return the line that the user types; None at the end of the input (Ctrl-D).

        Cancelling the waiting task withdraws the question and discards what was typed so far.

        Args:
            question: the prompt to print.
            fresh: whether to discard what was typed before the question was shown; use it for decisions.
        """
        if fresh:
            self.discard_input()
        print(clean(question, lines=True), end="", file=sys.stderr, flush=True)
        try:
            return await self._read_line(sys.stdin.fileno())
        except asyncio.CancelledError:
            self.discard_input()
            print(file=sys.stderr, flush=True)
            raise

    def discard_input(self) -> None:
        """Discard everything typed so far."""
        self._buffer = b""
        if sys.platform == "win32":
            import msvcrt

            _reads[:] = [read for read in _reads if not read.done()]
            while not _reads and msvcrt.kbhit():
                msvcrt.getwch()
        else:
            import termios

            with contextlib.suppress(termios.error):
                termios.tcflush(sys.stdin.fileno(), termios.TCIFLUSH)

    async def _read_line(self, descriptor: int) -> str | None:
        while b"\n" not in self._buffer:
            data = await (_read_in_thread if is_windows() else _read_when_ready)(descriptor)
            if not data:
                return None
            self._buffer += data
        line, _, self._buffer = self._buffer.partition(b"\n")
        return line.decode("utf-8", "replace").rstrip("\r")


async def _read_when_ready(descriptor: int) -> bytes:
    loop = asyncio.get_running_loop()
    ready: asyncio.Future[None] = loop.create_future()
    loop.add_reader(descriptor, _resolve, ready)
    try:
        await ready
    finally:
        loop.remove_reader(descriptor)
    return os.read(descriptor, _READ_BYTES)


def _resolve(future: asyncio.Future[None]) -> None:
    if not future.done():
        future.set_result(None)


async def _read_in_thread(descriptor: int) -> bytes:
    """Read on Windows, whose event loop cannot watch a console."""
    if not _reads:
        _reads.append(Future())
        _reads[0].set_running_or_notify_cancel()
        threading.Thread(target=_read, args=(descriptor, _reads[0]), name="osprotocol-prompt", daemon=True).start()
    await asyncio.wrap_future(_reads[0])
    return _reads.pop().result()


def _read(descriptor: int, outcome: Future[bytes]) -> None:
    # Unlike `os.read`, this gives UTF-8 from a console; unlike `sys.stdin`, it holds no lock that the exit needs.
    try:
        with open(descriptor, "rb", buffering=0, closefd=False) as console:
            outcome.set_result(console.read(_READ_BYTES))
    except OSError as error:
        outcome.set_exception(error)
