"""The base class of all errors, which builds their messages; also `TerminalError` and `RecordedTraceback`.

An error's constructor takes *facts*, such as a run id, and not a message. To add an error class:

- Give it its own `code`, and a docstring whose first line can serve as the title of an HTTP error response.
- Keep the facts as attributes, and leave them in `args` in the constructor's order. Pickling and the HTTP client
  (`_http/problems.py`) both rebuild an error by calling its class with `args`.
- Set the template `_text`, or define `__str__`. Either way, the message is reduced to one short line.
- Export it from `errors/__init__.py`, and add it to the tree there.
"""

from typing import ClassVar

from osprotocol._foundation import limits

PUBLIC = "osprotocol.errors"
"""The module that users import errors from. Each error class reports it as its `__module__`."""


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
    """The message, as a template that is filled in with the error's attributes. If the wording depends on the facts, a
    class defines `__str__` instead."""
    rest: ClassVar[str] = ""
    """A hint that follows a truncated message and says where to find the rest. It is a template, like `_text`."""
    _verbatim: str = ""
    """If set, the whole message, untruncated. For example, a replay may need the wording that its first pass saw."""
    _addition: str = ""
    """A suffix of the message that is never truncated, such as the warning about a suggested remedy, or the run that
    continues this run. It includes its own separator."""

    def __init_subclass__(cls) -> None:
        """Give each error class of this package the public module name, and limit its own `__str__` to one line."""
        super().__init_subclass__()
        # Subclasses that are defined elsewhere, such as by users, stay as they are.
        if not cls.__module__.startswith(f"{PUBLIC}."):
            return
        cls.__module__ = PUBLIC  # Tracebacks and pickles name this module.
        original_str = vars(cls).get("__str__")
        if original_str is not None:
            # Facts may be long or contain line breaks, but the message must be one short line.
            cls.__str__ = lambda self: self._in_one_line(original_str(self))  # type: ignore[method-assign]

    def _in_one_line(self, text: str) -> str:
        """Return the final message: `text` on one line, truncated so that it fits the limit with `_addition`."""
        if self._verbatim:
            return self._verbatim
        line = " ".join(text.splitlines())
        max_length = limits.ERROR_CHARACTERS - len(self._addition)
        if len(line) <= max_length:
            return line + self._addition
        hint = f" ({self.rest.format_map(vars(self))})" if self.rest else ""
        return f"{line[: max_length - len(hint) - 1]}…{hint}{self._addition}"

    def __str__(self) -> str:
        if self._text:
            return self._in_one_line(self._text.format_map(vars(self)))
        # Without a template, as in `TerminalError`, the message is the caller's own, and is not truncated.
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
