"""Makes copies of exceptions that are safe to pass to any log handler.

Error trackers read an exception's attributes and the variables of its frames, so redacting the logged text is not
enough. The result of `redacted_copy` keeps the type, the user's frames and the causes, but has a redacted text and
neither attributes nor variables. `cause_of` uses such a copy to describe why a run failed, for an alert.

A workflow never gets the exception that a step has raised. It gets an error that `operations/steps/failures.py`
rebuilds from the journal, whose ``__cause__`` is a `RecordedTraceback`: an exception that only holds a traceback as
text. That module also adds the cause to `failed_steps`, which leads back to what the step itself raised.

A *stand-in* is an exception of a new class that only has the name of the original's class.
"""

import re
import traceback
from collections.abc import Iterator
from contextlib import suppress
from types import TracebackType
from typing import NamedTuple
from weakref import WeakKeyDictionary

from osprotocol._introspection.tracebacks import TracebackEntry, build_traceback, user_entries_in
from osprotocol._runtime.failures import REMOTE_TRACEBACK, failed_items_of, text_of
from osprotocol._text.alerts import FailureCause
from osprotocol._values.redaction import redact_text
from osprotocol._values.tagged.class_names import STAND_IN_MARKER
from osprotocol.errors import RecordedTraceback, StepFailedError, StepTimedOutError

_MAX_ERRORS = 30
"""How many exceptions of one chain are examined or copied."""
_MAX_FRAMES = 100
"""How many frames the traceback of a copy has at most."""
_TRACEBACK_HEADING = "Traceback (most recent call last):\n"
_GROUP_HEADING = "+ Exception Group Traceback"
_FRAME = re.compile(r'^  File "(.+)", line (\d+),? in (.+)$', re.MULTILINE)


class FailedStep(NamedTuple):
    """The exception that a step has raised.

    Attributes:
        name: the name of the step.
        error_type: the name of the exception's class.
        message: the exception's text.
        copy: a redacted copy of the exception; None in a replay, which has only the record.
    """

    name: str
    error_type: str
    message: str
    copy: BaseException | None


failed_steps: WeakKeyDictionary[BaseException, FailedStep] = WeakKeyDictionary()
"""The failures of steps, by the `RecordedTraceback` that the workflow receives as the cause of each step's error."""


def cause_of(error: BaseException) -> FailureCause:
    """Return why a run failed. If the workflow only let a step's error propagate, describe what the step raised."""
    step, error_type = _step_and_error_type(error)
    # Only the error that an operation raises in the workflow has this attribute. An error that wraps it does not.
    recorded_traceback = error.__cause__ if "__osp_position__" in vars(error) else None
    is_from_step = isinstance(recorded_traceback, RecordedTraceback) and recorded_traceback in failed_steps
    copy = redacted_copy(recorded_traceback if recorded_traceback is not None and is_from_step else error)
    # For each exception in the chain, take the innermost frame of the user's code, if it has one.
    locations = [
        (frame.file, frame.line) for linked in chain_of(copy) for frame in user_entries_in(linked.__traceback__)[-1:]
    ]
    return FailureCause(step, error_type, tuple(locations), copy, tuple(failed_items_of(error)))


def _step_and_error_type(error: BaseException) -> tuple[str | None, str]:
    """Return the name of the first failed step in an error's chain, and the name of the class that the step raised.

    Without such a step, return None and the name of the error's own class.
    """
    for linked in chain_of(error):
        if isinstance(linked, RecordedTraceback) and (failed_step := failed_steps.get(linked)) is not None:
            return failed_step.name, failed_step.error_type
        if isinstance(linked, StepFailedError | StepTimedOutError):
            return vars(linked).get("step"), vars(linked).get("error_type", type(linked).__name__)
    return None, type(error).__name__


def chain_of(error: BaseException) -> Iterator[BaseException]:
    """Yield an exception and its causes, including the first member of each group, up to `_MAX_ERRORS` in all."""
    pending, seen = [error], set[int]()
    while pending and len(seen) < _MAX_ERRORS:
        current = pending.pop()
        if id(current) in seen:
            continue
        seen.add(id(current))
        yield current
        cause = current.__cause__ if current.__suppress_context__ else current.__context__
        if cause is not None:
            pending.append(cause)
        if isinstance(current, BaseExceptionGroup):
            pending += current.exceptions[:1]


def redacted_copy(error: BaseException) -> BaseException:
    """Return a redacted copy of an exception and its causes, with only the frames of the user's code."""
    try:
        return _copy_chain(error, set())
    except Exception:  # noqa: BLE001 - its class may override any attribute, and the failure must still be recorded
        stand_in = _stand_in(type(error).__qualname__, type(error).__module__, _redacted(text_of(error)))
        return stand_in.with_traceback(_traceback_of(user_entries_in(error.__traceback__)))


def _copy_chain(error: BaseException, seen: set[int]) -> BaseException:
    """Return a redacted copy of an exception with its notes and causes.

    The `RecordedTraceback` of a failed step is replaced by a copy of the exception that the step raised. `seen`
    collects the ids of the originals, to end cycles and long chains.
    """
    seen.add(id(error))
    if isinstance(error, RecordedTraceback) and (failed_step := failed_steps.get(error)) is not None:
        # A replayed failure has no copy, so it is rebuilt from the recorded text instead.
        if failed_step.copy is not None:
            return failed_step.copy
        return _with_recorded_traceback(
            _stand_in(failed_step.error_type, "builtins", _redacted(failed_step.message)), error.traceback
        )
    copy = _copy_one(error, seen)
    notes = vars(error).get("__notes__")
    if isinstance(notes, list):
        for note in notes:
            vars(copy).setdefault("__notes__", []).append(_redacted(str(note)))
    # The error comes from a step process, which has sent its frames and causes as text.
    if REMOTE_TRACEBACK in vars(error):
        return _with_recorded_traceback(copy, vars(error)[REMOTE_TRACEBACK] or "")
    link = "__cause__" if error.__suppress_context__ else "__context__"
    cause = getattr(error, link)
    if cause is not None and id(cause) not in seen and len(seen) < _MAX_ERRORS:
        BaseException.__setattr__(copy, link, _copy_chain(cause, seen))  # `setattr` would fail on a frozen dataclass.
    return copy.with_traceback(_traceback_of(user_entries_in(error.__traceback__)))


def _redacted(text: str) -> str:
    """Return a text with its tokens masked, and also the values after ``password=`` and the like."""
    return redact_text(text, fully=True)


def _copy_one(error: BaseException, seen: set[int]) -> BaseException:
    """Return a new exception of the same class with the redacted text, and without attributes.

    If the class cannot produce that text without its attributes, return a stand-in whose class only has the same name.
    A group becomes a built-in group of copies.
    """
    cls = type(error)
    if isinstance(error, BaseExceptionGroup):
        member_count = max(1, _MAX_ERRORS - len(seen))  # A group cannot be empty.
        members = [_copy_chain(member, seen) for member in error.exceptions[:member_count]]
        return BaseExceptionGroup(_redacted(error.message), members)
    if isinstance(error, RecordedTraceback):
        return RecordedTraceback(_redacted(error.traceback))
    text = _redacted(text_of(error))
    plain_args = tuple(
        _redacted(argument) if isinstance(argument, str) else argument
        for argument in error.args
        if type(argument) in (str, int)
    )
    # Try the redacted arguments, and then the text as the only argument. A class with a finalizer is not instantiated,
    # because the finalizer would run on an object that was never initialized.
    candidates = () if hasattr(cls, "__del__") else (plain_args, (text,))
    for args in candidates:
        with suppress(Exception):  # the class is the user's, and its methods may raise anything
            # The class may be a singleton, and the original must not be changed.
            if (copy := cls.__new__(cls)) is error:
                break
            BaseException.__init__(copy, *args)
            # Formatting the copy only tests that a log handler can do so without an error.
            if str(copy) == text and traceback.format_exception_only(copy):
                return copy
    return _stand_in(cls.__qualname__, cls.__module__, text)


def _stand_in(name: str, module: str, text: str) -> BaseException:
    """Return an exception with this text, of a new class that has the given qualified name and module."""
    _, _, bare_name = name.rpartition(".")
    cls = type(bare_name, (Exception,), {"__module__": module, "__qualname__": name, STAND_IN_MARKER: True})
    stand_in: BaseException = cls(text)
    return stand_in


def _with_recorded_traceback(copy: BaseException, text: str) -> BaseException:
    """Give a copy the frames and the cause from a formatted traceback, and return the copy.

    The last stack in `text` becomes the copy's traceback, and the text before it becomes its cause. If no frames can be
    parsed, as for an exception group, the whole text becomes the cause.
    """
    cause_text, _, last_stack = text.rpartition(f"\n{_TRACEBACK_HEADING}")
    matches = [] if _GROUP_HEADING in last_stack else _FRAME.findall(last_stack)
    frames = [TracebackEntry(file, int(line), function) for file, line, function in matches]
    if frames:
        # Drop the last paragraph, which is Python's sentence that joins the two tracebacks.
        cause_text, _, _ = cause_text.strip().rpartition("\n\n")
    else:
        cause_text = text
    if cause_text:
        BaseException.__setattr__(copy, "__cause__", RecordedTraceback(_redacted(cause_text)))
    return copy.with_traceback(_traceback_of(frames))


def _traceback_of(frames: list[TracebackEntry]) -> TracebackType | None:
    """Return a traceback of the innermost frames, without their variables."""
    return build_traceback(frames[-_MAX_FRAMES:])
