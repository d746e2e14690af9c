"""Reads lines from the terminal on the event loop, so that a pending prompt can be cancelled."""

import asyncio
import sys

from osprotocol._foundation.platform import system
from osprotocol.cli.output import clean


class Terminal:
    """Prompts on standard error and reads from standard input, one prompt at a time."""

    def __init__(self) -> None:
        self._buffer = b""
        """The bytes that have been read from standard input but not yet returned as a line."""

    async def ask(self, question: str, *, fresh: bool = False) -> str | None:
        """Print a question and return the line that the user types; None at the end of the input (Ctrl-D).

        Cancelling the waiting task withdraws the question and discards what was typed so far.

        Args:
            question: the prompt to print.
            fresh: whether to discard what was typed before the question was shown. Use it for decisions, so that a
                stray keystroke cannot answer.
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
        system.discard_input()

    async def _read_line(self, descriptor: int) -> str | None:
        while b"\n" not in self._buffer:
            data = await system.read_input(descriptor)
            if not data:
                return None
            self._buffer += data
        line, _, self._buffer = self._buffer.partition(b"\n")
        return line.decode("utf-8", "replace").rstrip("\r")
