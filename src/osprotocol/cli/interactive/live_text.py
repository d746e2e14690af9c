"""Prints the text that running steps stream, as it arrives, between the lines of the log."""

from typing import Any

from osprotocol.cli.output import clean, write, write_piece
from osprotocol.execution import Execution
from osprotocol.protocol.events import Part


class LiveText:
    """Prints the streamed text of steps to standard output. Call `pause` before printing anything else."""

    def __init__(self) -> None:
        self._current_step_key: str | None = None
        """The position of the step whose text was printed last. None means that the next text needs its step's name in
        front."""
        self._is_mid_line = False

    async def follow(self, execution: Execution[Any]) -> None:
        """Print the text that a run's steps stream, until the run ends."""
        async for part in execution.parts():
            self.show(part)

    def show(self, part: Part) -> None:
        """Print a part if it is text, preceded by the step's name whenever the output switches to another step."""
        # This part carries no data, and marks the end of a step's try.
        if part.ended:
            if part.key == self._current_step_key:
                self.pause()
        elif isinstance(part.data, str) and part.data:
            if part.key != self._current_step_key:
                self.pause()
                write_piece(f"[{clean(part.step)}] ")
                self._current_step_key = part.key
            # The ellipsis stands for parts that were dropped because this reader was too slow.
            write_piece(("…" if part.missed else "") + clean(part.data, lines=True))
            self._is_mid_line = not part.data.endswith("\n")

    def pause(self) -> None:
        """End the current line, so that other output can follow."""
        if self._is_mid_line:
            write("")
        self._current_step_key, self._is_mid_line = None, False
