"""Reads lines from the terminal on the event loop, so that a pending prompt can be cancelled."""

from __future__ import annotations

import asyncio
import contextlib
import os
import sys

from osprotocol.cli.output import clean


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
        import termios

        self._buffer = b""
        with contextlib.suppress(termios.error):
            termios.tcflush(sys.stdin.fileno(), termios.TCIFLUSH)

    async def _read_line(self, descriptor: int) -> str | None:
        loop = asyncio.get_running_loop()
        while b"\n" not in self._buffer:
            ready: asyncio.Future[None] = loop.create_future()
            loop.add_reader(descriptor, _resolve, ready)
            try:
                await ready
            finally:
                loop.remove_reader(descriptor)
            data = os.read(descriptor, 4_096)
            if not data:
                return None
            self._buffer += data
        line, _, self._buffer = self._buffer.partition(b"\n")
        return line.decode("utf-8", "replace").rstrip("\r")


def _resolve(future: asyncio.Future[None]) -> None:
    if not future.done():
        future.set_result(None)
