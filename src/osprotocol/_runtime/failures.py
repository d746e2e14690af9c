"""Describes the exception that ended a step or a run, for the journal and for logs.

Exceptions come from the user's code, so their text may be huge or invalid Unicode, and even `str` may raise. The
functions here return text of bounded length, and tracebacks with only the user's frames. They also keep the notes that
name *failed items*, the inputs of a fan-out such as `ctx.map` for which a step failed, and decide whether an error
rules out a retry.

A `RecordedTraceback` is the cause of the error that a workflow gets for a failed step or child run. Its text is the
traceback that was stored with that failure.
"""

import re
import traceback
from collections.abc import Callable, Sequence
from typing import Any

from osprotocol._foundation import debugger, limits
from osprotocol._introspection.tracebacks import user_entries_in
from osprotocol.errors import RecordedTraceback, TerminalError

_MAX_NAMED_MEMBERS = 5
"""The maximum number of members that the text of an exception group names."""
_MAX_NAMED_ITEMS = 5
"""The maximum number of failed items that one error names."""
REMOTE_TRACEBACK = "__osp_traceback__"
"""The attribute that holds the formatted traceback of an exception from a step process."""
_FAILED_ITEMS = "__osp_items__"
"""The attribute that lists which of an exception's notes name failed items."""
_RECORDED_PREFIX = f"{RecordedTraceback.__module__}.{RecordedTraceback.__name__}:"
# The text of a `RecordedTraceback` is a traceback already, so the line with its class name is removed. Inside an
# exception group, that line is indented with spaces and bars.
_RECORDED_HEADING = re.compile(rf"^[ |]*{re.escape(_RECORDED_PREFIX)} *\n", re.MULTILINE)


def text_of(error: BaseException) -> str:
    """Return an exception's text, truncated and safe to encode, even if `str` raises.

    The text of an exception group also names its first members.
    """
    try:
        text = str(error)
        if isinstance(error, BaseExceptionGroup):
            members = [
                f"{type(member).__name__}: {text_of(member)}" for member in error.exceptions[:_MAX_NAMED_MEMBERS]
            ]
            omitted_count = len(error.exceptions) - _MAX_NAMED_MEMBERS
            if omitted_count > 0:
                members.append(f"and {omitted_count} more")
            text = f"{text}: {'; '.join(members)}"
    except Exception as str_error:  # noqa: BLE001 - the user's code may raise anything
        text = f"(its text cannot be had: {type(str_error).__name__})"
    # The round trip replaces lone surrogates, which UTF-8 cannot encode.
    return text[: limits.TEXT_CHARACTERS].encode("utf-8", "replace").decode()


def format_safely(show: Callable[[object], str], obj: object) -> str:
    """Return ``show(obj)``, where `show` is `str` or `repr`. If that raises, return ``<ClassName>``."""
    try:
        return show(obj)
    except Exception:  # noqa: BLE001 - the user's code may raise anything
        return f"<{type(obj).__name__}>"


def summary_of(error: BaseException) -> str:
    """Return an exception's type and text on one line of at most `limits.ERROR_CHARACTERS`."""
    line = " ".join(f"{type(error).__name__}: {text_of(error)}".split())
    return line if len(line) <= limits.ERROR_CHARACTERS else f"{line[: limits.ERROR_CHARACTERS - 1]}…"


def error_info(error: BaseException) -> dict[str, Any]:
    """Return the stored fields of an exception: its type, its message, and the ``code`` of its class if it has one."""
    info = {"type": type(error).__name__, "message": text_of(error)}
    code = getattr(type(error), "code", None)
    return {**info, "code": code} if isinstance(code, str) else info


def note_items(error: BaseException, items: Sequence[str]) -> None:
    """Add notes that name failed items to an exception, replacing any from an earlier raise of the same object."""
    attributes = vars(error)  # `add_note` fails on a frozen dataclass
    remove_item_notes(attributes)
    if items:
        attributes["__notes__"] = [*attributes.get("__notes__", ()), *items]
        # This tells these notes apart from the user's own.
        attributes[_FAILED_ITEMS] = tuple(items)


def remove_item_notes(attributes: dict[str, Any]) -> dict[str, Any]:
    """Remove what `note_items` has added from an object's attribute dict, in place, and return that dict."""
    if _FAILED_ITEMS in attributes:
        items = attributes.pop(_FAILED_ITEMS)
        if other_notes := [note for note in attributes.pop("__notes__", ()) if note not in items]:
            attributes["__notes__"] = other_notes
    return attributes


def failed_items_of(error: BaseException) -> list[str]:
    """Return the descriptions of the first few failed items that led to an error.

    These are the error's own items, or else those of its members or of its cause.
    """
    items: list[str] = []
    pending, seen = [error], set[int]()
    while pending:
        current = pending.pop()
        if id(current) in seen:  # a member that was raised again leads back to its group
            continue
        seen.add(id(current))
        cause = current.__cause__ or (None if current.__suppress_context__ else current.__context__)
        if own_items := vars(current).get(_FAILED_ITEMS):
            items += own_items
        elif isinstance(current, BaseExceptionGroup):
            pending += reversed(current.exceptions)
        elif cause is not None:
            pending.append(cause)
    return list(dict.fromkeys(items))[:_MAX_NAMED_ITEMS]


def traceback_of(error: BaseException, *, include_recorded: bool = True) -> str | None:
    """Return an exception's formatted traceback with only the user's frames, or None if it has no such frames.

    The middle of a text longer than `limits.TRACEBACK_CHARACTERS` is cut out.

    Args:
        error: the exception. Its causes and the members of a group are included.
        include_recorded: whether to include the tracebacks of failed steps and child runs, which were already recorded
            and reported when those failed.
    """
    # The exception comes from a step process, which has formatted its traceback.
    if REMOTE_TRACEBACK in vars(error):
        remote: str | None = vars(error)[REMOTE_TRACEBACK]
        return remote
    try:
        description = traceback.TracebackException.from_exception(error, compact=True)
    except Exception:  # noqa: BLE001 - a `__getattr__` may raise anything, as that of a restored `HTTPError` does
        # Describe a plain exception with the same class name, text and traceback instead.
        stand_in_class = type(type(error).__name__, (Exception,), {"__module__": type(error).__module__})
        stand_in = stand_in_class(text_of(error))
        description = traceback.TracebackException(type(stand_in), stand_in, error.__traceback__)
    if not _keep_user_frames(description, error, include_recorded=include_recorded):
        return None
    text = _RECORDED_HEADING.sub("", "".join(description.format())).rstrip().encode("utf-8", "replace").decode()
    if len(text) <= limits.TRACEBACK_CHARACTERS:
        return text
    # Keep both ends: the original cause comes first, and the final exception last.
    half = limits.TRACEBACK_CHARACTERS // 2
    return f"{text[:half]}\n[... {len(text) - 2 * half} characters ...]\n{text[-half:]}"


def _keep_user_frames(
    description: traceback.TracebackException, error: BaseException, *, include_recorded: bool
) -> bool:
    """Remove all but the user's frames from the description of an error, its causes and its members.

    Return whether any frame is left. Unless `include_recorded` is true, also remove each cause that is a
    `RecordedTraceback`.
    """
    # Walk the description and the exceptions in step, because only the exceptions have the real frames.
    pending: list[tuple[traceback.TracebackException | None, BaseException | None]] = [(description, error)]
    has_frames = False
    while pending:
        described, raised = pending.pop()
        if described is None or raised is None:
            continue
        user_files = {entry.file for entry in user_entries_in(raised.__traceback__)}
        described.stack[:] = [summary for summary in described.stack if summary.filename in user_files]
        has_frames = has_frames or bool(described.stack)
        # A description has no class to test, so a `RecordedTraceback` is recognized by its first line.
        cause = described.__cause__
        if (
            not include_recorded
            and cause is not None
            and next(cause.format_exception_only()).startswith(_RECORDED_PREFIX)
        ):
            described.__cause__ = None
        pending += [(described.__cause__, raised.__cause__), (described.__context__, raised.__context__)]
        if isinstance(raised, BaseExceptionGroup):
            pending += zip(described.exceptions or (), raised.exceptions, strict=False)
    return has_frames


def is_terminal(error: BaseException, enclosing_ids: frozenset[int] = frozenset()) -> bool:
    """Return whether an error rules out a retry. An exception group does if all its members do.

    The chain of causes is followed until one of these cases applies. If none does, a retry is allowed.

    1. The exception has ``__osp_terminal__``, which the runtime sets on the failure of a step or child run. It decides.
    2. It is a `TerminalError`, or the quitting of a debugger. That is terminal.
    3. It is a group, whose members decide.

    Args:
        error: the exception.
        enclosing_ids: for the recursion, the ids of the exceptions that were visited on the way to this member.
    """
    seen = set(enclosing_ids)  # a member that was raised again leads back to its group
    current: BaseException | None = error
    while current is not None and id(current) not in seen:
        seen.add(id(current))
        override: bool | None = getattr(current, "__osp_terminal__", None)
        if override is not None:
            return override is not False
        if isinstance(current, TerminalError) or debugger.is_quit(current):
            return True
        if isinstance(current, BaseExceptionGroup):
            return all(is_terminal(member, frozenset(seen)) for member in current.exceptions)
        current = current.__cause__ or current.__context__
    return False
