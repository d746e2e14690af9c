"""Text that running steps send, printed as it comes, between the lines of the log."""

from __future__ import annotations

from typing import Any

from osprotocol.cli.output import clean, write, write_piece
from osprotocol.execution import Execution
from osprotocol.protocol.events import Part


class LiveText:
    """Prints the texts of steps on standard output; other lines are printed after `pause`."""

    def __init__(self) -> None:
        self._key: str | None = None
        self._is_in_line = False

    async def follow(self, execution: Execution[Any]) -> None:
        """Print what the steps of a run send until it ends."""
        async for part in execution.parts():
            self.show(part)

    def show(self, part: Part) -> None:
        """Print a part, if it is text. Each text begins with the name of its step."""
        if part.ended:
            if part.key == self._key:
                self.pause()
        elif isinstance(part.data, str) and part.data:
            if part.key != self._key:
                self.pause()
                write_piece(f"[{clean(part.step)}] ")
                self._key = part.key
            write_piece(("…" if part.missed else "") + clean(part.data, lines=True))
            self._is_in_line = not part.data.endswith("\n")

    def pause(self) -> None:
        """Begin a new line for something else."""
        if self._is_in_line:
            write("")
        self._key, self._is_in_line = None, False
