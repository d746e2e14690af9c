"""`ErrorLog`, through which background loops report the errors that they survive, and tests that classify errors.

A loop may hit the same error many times a second, and the error's text may contain secrets. So each *cause* is logged
only once, and redacted. A cause is the combination of what failed, the error's type, and the error's text without the
words that contain digits. For example, "run a1 is damaged" and "run b2 is damaged" have the same cause.

All of the library's errors are `OSProtocolError`s. Among them, an `EngineError` is a fault of the engine or its
database, and any other is a *rejection* of what was asked.
"""

import logging
import re
import threading
import traceback
from collections import OrderedDict
from collections.abc import Callable, Iterator
from contextlib import contextmanager

from osprotocol._foundation.clock import monotonic_s
from osprotocol._foundation.invisible import escape_invisible
from osprotocol._values.redaction import MASK, redact_text
from osprotocol.errors import CorruptDatabaseError, EngineClosedError, EngineError, OSProtocolError, StepTimedOutError

_QUIET_S = 600.0
"""A cause that has not occurred for this long is logged again when it returns."""
_MAX_CHARACTERS = 500
_URL_PATH = re.compile(r"(://[^\s/?#]*)[/?#]\S+")
"""Matches a URL, with its scheme's ``://`` and host as group 1. The rest is masked, since a webhook's path is a
secret."""
_NUMBERED_WORD = re.compile(r"\b[^\W\d]*\d\w*")
"""Matches a word that contains a digit, such as an id or a port, which may differ between repetitions of one cause."""


class ErrorLog:
    """Logs each cause once for as long as it keeps occurring, without secrets. Any thread may use it.

    Args:
        logger: the name of the logger.
        handles_credentials: the loop passes credentials to libraries, whose errors may quote them in any form. Only the
            type and the stack of such errors are logged.
    """

    def __init__(self, logger: str = "osprotocol", *, handles_credentials: bool = False) -> None:
        self._log = logging.getLogger(logger)
        self._handles_credentials = handles_credentials
        self._seen_at: OrderedDict[tuple[str, type, str], float] = OrderedDict()
        """When each cause last occurred, in monotonic seconds, oldest first."""
        self._lock = threading.Lock()

    @contextmanager
    def guard(self, problem: str, *, unless: Callable[[Exception], bool] | None = None) -> Iterator[None]:
        """Report an exception of the block instead of raising it.

        An exception for which `unless` returns True is raised anyway. That is for errors that concern the whole loop
        rather than one item, as with `is_outage`.
        """
        try:
            yield
        except Exception as error:
            if unless is not None and unless(error):
                raise
            self.report(problem, error)

    def report(self, problem: str, error: BaseException) -> None:
        """Log an error, unless it is a repetition. `problem` says what failed: ``cannot start schedule nightly``."""
        if isinstance(error, EngineClosedError):
            return  # the loop is about to be stopped
        text = describe(error)
        if not self._is_new((problem, type(error), _NUMBERED_WORD.sub("", text))):
            return
        # The library's own errors explain themselves, so they are logged without a stack.
        if isinstance(error, OSProtocolError):
            self._log.error("%s: %s", problem, text, extra={"is_outage": is_outage(error)})
            return
        # Not `exc_info`: handlers would print the original text of the error and of its causes.
        stack = "".join(f"\n  {frame.filename}:{frame.lineno} in {frame.name}" for frame in _frames(error))
        self._log.error("%s: %s%s", problem, type(error).__name__ if self._handles_credentials else text, stack)

    def _is_new(self, cause: tuple[str, type, str]) -> bool:
        """Record an occurrence of a cause, and return whether it is the first within `_QUIET_S`."""
        now = monotonic_s()
        with self._lock:
            # Forget the causes that have been quiet for too long, which are at the front.
            while self._seen_at and now - next(iter(self._seen_at.values())) > _QUIET_S:
                self._seen_at.popitem(last=False)
            # Removing the cause and adding it again moves it to the end.
            is_new = self._seen_at.pop(cause, None) is None
            self._seen_at[cause] = now
        return is_new


def is_rejection(error: BaseException) -> bool:
    """Return whether an error is an ordinary rejection, such as for a run that has ended, rather than a fault."""
    return isinstance(error, OSProtocolError) and not isinstance(error, EngineError)


def is_from_signal_handler(error: BaseException) -> bool:
    """Return whether an error that was raised during a start probably came from the caller's signal handler.

    A start itself fails only with osprotocol's errors, and never with `StepTimedOutError`. So anything else, such as
    `KeyboardInterrupt`, is assumed to have interrupted it.
    """
    is_soft_limit = isinstance(error, StepTimedOutError)  # from our own handler, in a step process
    return is_soft_limit or not isinstance(error, OSProtocolError)


def is_outage(error: BaseException) -> bool:
    """Return whether the database has failed, so that the current item is not at fault and must not be skipped.

    Damaged data is no outage, because it concerns only the item that reads it.
    """
    return isinstance(error, EngineError) and not isinstance(error, CorruptDatabaseError)


def describe(error: BaseException) -> str:
    """Return an error as one line of limited length, with secrets redacted."""
    try:
        text = " ".join(str(error).split())
    except Exception:  # noqa: BLE001 - a broken `__str__` must not hide the error
        text = ""
    if not isinstance(error, OSProtocolError):
        text = _URL_PATH.sub(rf"\1/{MASK}", f"{type(error).__name__}: {text}".removesuffix(": "))
    text = escape_invisible(redact_text(text, fully=True).replace("\x00", " "))
    return text if len(text) <= _MAX_CHARACTERS else f"{text[: _MAX_CHARACTERS - 1]}…"


def _frames(error: BaseException) -> list[traceback.FrameSummary]:
    """Return the frames of an error's traceback, without the frame of `ErrorLog.guard`."""
    return [frame for frame in traceback.extract_tb(error.__traceback__) if frame.filename != __file__]
