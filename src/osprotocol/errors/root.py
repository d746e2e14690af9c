"""The root of the tree, and the error that workflow code raises."""

from __future__ import annotations

from typing import ClassVar

from osprotocol._foundation import limits

PUBLIC = "osprotocol.errors"
"""The module that all of them are part of."""


class OSProtocolError(Exception):
    """The base class of all errors of osprotocol.

    `code` is a stable identifier, which HTTP responses and ``--json`` output contain. `http_status` is the status of
    the HTTP response. `retryable` says whether the same call may succeed later.
    """

    __module__ = PUBLIC

    code: ClassVar[str] = "error"
    http_status: ClassVar[int] = 500
    retryable: ClassVar[bool] = False
    _text: ClassVar[str] = ""
    """What it says, filled in with its attributes; a class that has more to decide defines `__str__`."""
    rest: ClassVar[str] = ""
    """Where to find the rest of a truncated message: a template that is filled in with the error's attributes."""
    _verbatim: str = ""
    """Replaces the text, for example in a replay that must see the wording of an earlier release."""
    _addition: str = ""
    """Follows the text, and is never truncated: the price of a remedy, or the run that continues this one."""

    def __init_subclass__(cls) -> None:
        super().__init_subclass__()
        if not cls.__module__.startswith(f"{PUBLIC}."):
            return
        cls.__module__ = PUBLIC  # where everybody imports it from, pickled ones and tracebacks too
        text = vars(cls).get("__str__")
        if text is not None:
            # Facts come from anywhere: they may have line breaks and be long. The text is one short line all the same.
            cls.__str__ = lambda self: self._in_one_line(text(self))  # type: ignore[method-assign]

    def _in_one_line(self, text: str) -> str:
        if self._verbatim:
            return self._verbatim
        line = " ".join(text.splitlines())
        room = limits.ERROR_CHARACTERS - len(self._addition)
        if len(line) <= room:
            return line + self._addition
        rest = f" ({self.rest.format_map(vars(self))})" if self.rest else ""
        return f"{line[: room - len(rest) - 1]}…{rest}{self._addition}"

    def __str__(self) -> str:
        if self._text:
            return self._in_one_line(self._text.format_map(vars(self)))
        return " ".join(super().__str__().splitlines())


class RecordedTraceback(Exception):
    """The recorded traceback of the exception that ended a step or run, as the `__cause__` of the error.

    The original exception may have been raised in another process.

    Attributes:
        traceback: the traceback of your code, formatted as Python does.
    """

    __module__ = PUBLIC

    def __init__(self, traceback: str) -> None:
        super().__init__(traceback)
        self.traceback = traceback

    def __str__(self) -> str:
        return f"\n{self.traceback}"


class TerminalError(OSProtocolError):
    """Raise this in a workflow or step when a retry cannot help. The run ends `failed` and is not retried."""

    code = "terminal"
    http_status = 409
