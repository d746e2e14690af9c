"""Copies of exceptions that any log handler may have: with type, stack and causes, but without secrets and variables.

Error trackers read an exception's attributes and the variables of its frames, so a filter on the text is not enough.
"""

from __future__ import annotations

import re
import traceback
from collections.abc import Iterator
from contextlib import suppress
from types import TracebackType
from typing import NamedTuple
from weakref import WeakKeyDictionary

from osprotocol._introspection.tracebacks import TracebackEntry, build_traceback, user_entries_in
from osprotocol._runtime.failures import REMOTE_TRACEBACK, failed_items_of, text_of
from osprotocol._text.alerts import Cause
from osprotocol._values.redaction import redact_text
from osprotocol._values.tagged.data import STAND_IN
from osprotocol.errors import RecordedTraceback, StepFailedError, StepTimedOutError

_MOST_ERRORS, _MOST_FRAMES = 30, 100
_HEADING = "Traceback (most recent call last):\n"
_GROUP_HEADING = "+ Exception Group Traceback"
_FRAME = re.compile(r'^  File "(.+)", line (\d+),? in (.+)$', re.MULTILINE)


class FailedStep(NamedTuple):
    """What a step has raised. `copy` is None in a replay, which has only the record."""

    name: str
    error_type: str
    message: str
    copy: BaseException | None


failed_steps: WeakKeyDictionary[BaseException, FailedStep] = WeakKeyDictionary()
"""By the `RecordedTraceback` that the workflow receives as the cause of the step's error."""


def cause_of(error: BaseException) -> Cause:
    """Return what made a run fail. If the workflow only let a step's error through, it is what the step raised."""
    step, error_type = None, type(error).__name__
    for one in chain_of(error):
        failed = failed_steps.get(one) if isinstance(one, RecordedTraceback) else None
        if failed is not None or isinstance(one, StepFailedError | StepTimedOutError):
            step = failed.name if failed is not None else vars(one).get("step")
            error_type = failed.error_type if failed is not None else vars(one).get("error_type", type(one).__name__)
            break
    recorded = error.__cause__ if "__osp_position__" in vars(error) else None
    copy = redacted_copy(recorded if isinstance(recorded, RecordedTraceback) and recorded in failed_steps else error)
    places = [(frame.file, frame.line) for one in chain_of(copy) for frame in user_entries_in(one.__traceback__)[-1:]]
    return Cause(step, error_type, tuple(places), copy, tuple(failed_items_of(error)))


def chain_of(error: BaseException) -> Iterator[BaseException]:
    """Yield an exception, its members and its causes."""
    pending, seen = [error], set[int]()
    while pending and len(seen) < _MOST_ERRORS:
        if id(one := pending.pop()) not in seen:
            seen.add(id(one))
            yield one
            earlier = one.__cause__ if one.__suppress_context__ else one.__context__
            pending += [] if earlier is None else [earlier]
            pending += one.exceptions[:1] if isinstance(one, BaseExceptionGroup) else ()


def redacted_copy(error: BaseException) -> BaseException:
    """Return a copy of an exception and its causes, with the frames of the user's code."""
    try:
        return _copy(error, set())
    except Exception:  # noqa: BLE001 - its class may override any attribute, and the failure must still be recorded
        plain = _stand_in(type(error).__qualname__, type(error).__module__, _redacted(text_of(error)))
        return plain.with_traceback(_traceback_of(user_entries_in(error.__traceback__)))


def _copy(error: BaseException, seen: set[int]) -> BaseException:
    seen.add(id(error))
    if isinstance(error, RecordedTraceback) and (failed := failed_steps.get(error)) is not None:
        if failed.copy is not None:
            return failed.copy
        return _with_recorded(_stand_in(failed.error_type, "builtins", _redacted(failed.message)), error.traceback)
    copy = _of_same_type(error, seen)
    notes = vars(error).get("__notes__")
    for note in notes if isinstance(notes, list) else ():
        vars(copy).setdefault("__notes__", []).append(_redacted(str(note)))
    if REMOTE_TRACEBACK in vars(error):
        return _with_recorded(copy, vars(error)[REMOTE_TRACEBACK] or "")
    link = "__cause__" if error.__suppress_context__ else "__context__"
    earlier = getattr(error, link)
    if earlier is not None and id(earlier) not in seen and len(seen) < _MOST_ERRORS:
        BaseException.__setattr__(copy, link, _copy(earlier, seen))  # also for a frozen dataclass
    return copy.with_traceback(_traceback_of(user_entries_in(error.__traceback__)))


def _redacted(text: str) -> str:
    return redact_text(text, fully=True)


def _of_same_type(error: BaseException, seen: set[int]) -> BaseException:
    """Return an exception with the redacted text. Its class is only named alike if the text needs the attributes."""
    cls = type(error)
    if isinstance(error, BaseExceptionGroup):
        members = [_copy(one, seen) for one in error.exceptions[: max(1, _MOST_ERRORS - len(seen))]]
        return BaseExceptionGroup(_redacted(error.message), members)
    if isinstance(error, RecordedTraceback):
        return RecordedTraceback(_redacted(error.traceback))
    text = _redacted(text_of(error))
    plain = tuple(_redacted(one) if isinstance(one, str) else one for one in error.args if type(one) in (str, int))
    for args in () if hasattr(cls, "__del__") else (plain, (text,)):
        with suppress(Exception):  # the class is the user's, and its methods may raise anything
            if (copy := cls.__new__(cls)) is error:
                break
            BaseException.__init__(copy, *args)
            if str(copy) == text and traceback.format_exception_only(copy):
                return copy
    return _stand_in(cls.__qualname__, cls.__module__, text)


def _stand_in(name: str, module: str, text: str) -> BaseException:
    cls = type(name.rpartition(".")[2], (Exception,), {"__module__": module, "__qualname__": name, STAND_IN: True})
    made: BaseException = cls(text)
    return made


def _with_recorded(copy: BaseException, text: str) -> BaseException:
    """Give a copy the last stack in a recorded traceback, and as its cause what precedes it, or all of a group."""
    earlier, _, last = text.rpartition(f"\n{_HEADING}")
    found = [] if _GROUP_HEADING in last else _FRAME.findall(last)
    frames = [TracebackEntry(file, int(line), function) for file, line, function in found]
    earlier = earlier.strip().rpartition("\n\n")[0] if frames else text  # without the sentence that joins the two
    if earlier:
        BaseException.__setattr__(copy, "__cause__", RecordedTraceback(_redacted(earlier)))
    return copy.with_traceback(_traceback_of(frames))


def _traceback_of(frames: list[TracebackEntry]) -> TracebackType | None:
    """Return a traceback of the innermost frames, without their variables."""
    return build_traceback(frames[-_MOST_FRAMES:])
