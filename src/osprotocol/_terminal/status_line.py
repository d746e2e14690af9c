"""Keeps one status line at the bottom of a terminal without disturbing the program's own output or prompts.

`BarDisplay` in `display.py` draws the progress bar with it, while workflow code in the same process may print or prompt
at any time. So `StatusLine` wraps two methods of the standard streams:

- ``write`` erases the line, writes the program's text, and redraws the line below it.
- ``fileno`` reveals code that is about to bypass ``write``, as `input` does. That code *borrows* the terminal, and the
  line stays hidden until the borrowing step ends or, for other code, until `reclaim` is called.
"""

import os
import sys
import threading
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager, suppress
from functools import partial
from typing import Any, TextIO

from osprotocol._foundation import debugger
from osprotocol._foundation.platform import system
from osprotocol._terminal.text import is_terminal
from osprotocol.context import CurrentStep
from osprotocol.workflow import running

_ERASE = "\r\x1b[2K"
"""Moves the cursor to the start of the line and clears the line."""
_STDERR = 2
"""The file descriptor of standard error."""


class StatusLine:
    """Draws a line on standard error, and erases it before the program writes to the terminal.

    The program's output passes unchanged to the stream that it was meant for. The line sets no mode of the terminal,
    so a killed process leaves nothing to repair. All methods may be called from any thread.
    """

    def __init__(self) -> None:
        self._terminal = sys.stderr
        self._original_write = sys.stderr.write
        """The original ``write`` of standard error, from before `opened` wraps it."""
        self._never_echoes = system.hides_typed_line(_STDERR)
        """Whether echo was already off at the start. If so, echo being off does not indicate a password prompt."""
        self._pid = os.getpid()
        self._lock = threading.RLock()
        self._text = ""
        """The text to show; empty for none. It is kept while the line is erased, to be drawn again."""
        self._is_drawn = False
        """Whether the text is on the screen at the moment."""
        self._has_partial_line = False
        """Whether the program's last write did not end with a newline. Drawing would then erase that text."""
        self._borrowers: set[object] = set()
        """The code that has called ``fileno``, as values of `running`: a step, other code of a run, or None outside a
        run."""

    @contextmanager
    def opened(self) -> Iterator[None]:
        """Wrap the standard streams that are terminals for the duration of the block, and erase the line afterward.

        The stream objects are patched rather than replaced, because logging handlers and debuggers keep references to
        them.
        """
        with ExitStack() as stack:
            for stream in {sys.stdout, sys.stderr}:
                if is_terminal(stream) and hasattr(stream, "__dict__"):
                    stack.enter_context(
                        _overridden(stream, "write", partial(self._intercept_write, stream, stream.write))
                    )
                    stack.enter_context(_overridden(stream, "fileno", partial(self._intercept_fileno, stream.fileno)))
            stack.callback(self.set, "")
            yield

    def set(self, text: str) -> None:
        """Show this text, which must fit into one line. An empty text removes the line."""
        with self._lock:
            self._text = text
            if text:
                self._draw()
            else:
                self._erase()

    def reclaim(self, *, is_line_ended: bool = False) -> None:
        """Take the terminal back from all borrowers except running steps.

        Call this on the event loop. Those other borrowers block the loop while they prompt, so they must have finished.

        Args:
            is_line_ended: whether the user has ended the program's incomplete line, by pressing Enter at its prompt.
        """
        with self._lock:
            self._borrowers = set(filter(_is_running_step, self._borrowers))
            if is_line_ended:
                self._has_partial_line = False

    def _intercept_write(self, stream: TextIO, write: Callable[[str], int], text: str) -> int:
        """Wrap ``stream.write``: erase the line, write the text, and redraw if the text ends with a newline."""
        is_forked = os.getpid() != self._pid  # A fork may have copied the lock while another thread held it.
        if is_forked or not text or not isinstance(text, str):
            return write(text)
        if debugger.is_called_from_prompt():  # the line is set again when the debugger has continued
            self.set("")
            return write(text)
        with self._lock:
            self._erase()
            written_count = write(text)
            self._has_partial_line = not text.endswith("\n")
            if self._text and not self._has_partial_line:
                # The program's text must reach the terminal before the line, which may use another stream.
                stream.flush()
                self._draw()
        return written_count

    def _intercept_fileno(self, fileno: Callable[[], int]) -> int:
        """Wrap ``stream.fileno``: hide the line, and record the calling code as a borrower of the terminal."""
        if os.getpid() == self._pid and not debugger.is_called_from_prompt():
            with self._lock:
                self._erase()
                # `running` is a context variable that identifies the step or workflow code that is executing.
                self._borrowers.add(running.get())
        return fileno()

    def _has_borrowers(self) -> bool:
        """Forget the borrowing steps that have ended, and return whether any borrower remains."""
        self._borrowers = {borrower for borrower in self._borrowers if not _is_ended_step(borrower)}
        return bool(self._borrowers)

    def _draw(self) -> None:
        """Draw the line, unless something else is using the terminal. The caller holds the lock."""
        # If echo has been turned off, some program is probably asking for a password.
        is_prompting = not self._never_echoes and system.hides_typed_line(_STDERR)
        if is_prompting or system.is_background_job(_STDERR):
            self._is_drawn = False  # erasing the line would now erase the other program's prompt
        elif not self._has_partial_line and not self._has_borrowers():
            self._send(_ERASE + self._text)
            self._is_drawn = True

    def _erase(self) -> None:
        if self._is_drawn:
            self._is_drawn = False
            self._send(_ERASE)

    def _send(self, text: str) -> None:
        """Write to the terminal directly, without passing through `_intercept_write`."""
        with suppress(OSError, ValueError):  # the terminal is gone, or the stream is closed
            self._original_write(text)
            self._terminal.flush()


def _is_ended_step(borrower: object) -> bool:
    """Return whether a borrower is a step that has ended. Other borrowers lack the attribute."""
    return getattr(borrower, "_is_over", False)


def _is_running_step(borrower: object) -> bool:
    return isinstance(borrower, CurrentStep) and not _is_ended_step(borrower)


@contextmanager
def _overridden(stream: TextIO, name: str, method: Callable[..., Any]) -> Iterator[None]:
    """Override a method of one stream object, and restore what it had before."""
    attributes = vars(stream)
    previous_override = attributes.get(name)
    attributes[name] = method
    try:
        yield
    finally:
        if attributes.get(name) is method:  # otherwise a library has wrapped ours, which must stay
            del attributes[name]
            if previous_override is not None:
                attributes[name] = previous_override
