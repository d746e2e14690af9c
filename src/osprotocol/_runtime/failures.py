"""What is told of an exception that ended a step or a run: its text, its members, and the frames of the user's code."""

from __future__ import annotations

import re
import traceback
from collections.abc import Callable, Sequence
from typing import Any

from osprotocol._foundation import debugger, limits
from osprotocol._introspection.tracebacks import user_entries_in
from osprotocol.errors import RecordedTraceback, TerminalError

_MEMBERS = 5
_NAMED_ITEMS = 5
"""The most failed items that one error names."""
REMOTE_TRACEBACK = "__osp_traceback__"
"""The attribute in which an exception from a step process has its traceback."""
_FAILED_ITEMS = "__osp_items__"
"""The attribute in which an exception has those of its notes that name failed items."""
_RECORDED = f"{RecordedTraceback.__module__}.{RecordedTraceback.__name__}:"
# What was recorded is a traceback already: its own heading would only stand in the way, also inside of a group.
_HEADING = re.compile(rf"^[ |]*{re.escape(_RECORDED)} *\n", re.MULTILINE)


def text_of(error: BaseException) -> str:
    """An exception's text, also of one that cannot tell it; a group's text names its members."""
    try:
        text = str(error)
        if isinstance(error, BaseExceptionGroup):
            members = [f"{type(one).__name__}: {text_of(one)}" for one in error.exceptions[:_MEMBERS]]
            more = len(error.exceptions) - _MEMBERS
            text = f"{text}: {'; '.join(members)}{f'; and {more} more' if more > 0 else ''}"
    except Exception as failed:  # noqa: BLE001 - the user's code may raise anything
        text = f"(its text cannot be had: {type(failed).__name__})"
    return text[: limits.TEXT_CHARACTERS].encode("utf-8", "replace").decode()


def printed(show: Callable[[object], str], obj: object) -> str:
    """The `str` or `repr` of an object; the name of its class if that raises."""
    try:
        return show(obj)
    except Exception:  # noqa: BLE001 - the user's code may raise anything
        return f"<{type(obj).__name__}>"


def summary_of(error: BaseException) -> str:
    """Type and text in one line of at most ERROR_CHARACTERS."""
    line = " ".join(f"{type(error).__name__}: {text_of(error)}".split())
    return line if len(line) <= limits.ERROR_CHARACTERS else f"{line[: limits.ERROR_CHARACTERS - 1]}…"


def error_info(error: BaseException) -> dict[str, Any]:
    """What is stored of an exception that ended a run or step, without its traceback."""
    info = {"type": type(error).__name__, "message": text_of(error)}
    code = getattr(type(error), "code", None)
    return {**info, "code": code} if isinstance(code, str) else info


def note_items(error: BaseException, items: Sequence[str]) -> None:
    """Add notes that name the failed items of an exception. They replace those of an earlier use of that object."""
    attributes = remove_item_notes(vars(error))  # `add_note` fails on a frozen dataclass
    if items:
        attributes["__notes__"] = [*attributes.get("__notes__", ()), *items]
        attributes[_FAILED_ITEMS] = tuple(items)


def remove_item_notes(attributes: dict[str, Any]) -> dict[str, Any]:
    """Remove what `note_items` has added from the attributes of an object, and return them."""
    if _FAILED_ITEMS in attributes:
        items = attributes.pop(_FAILED_ITEMS)
        if own_notes := [note for note in attributes.pop("__notes__", ()) if note not in items]:
            attributes["__notes__"] = own_notes
    return attributes


def failed_items_of(error: BaseException) -> list[str]:
    """Return the texts of the failed items that led to an error: its own, else those of its members or its cause."""
    items: list[str] = []
    pending, seen = [error], set[int]()
    while pending:
        current = pending.pop()
        if id(current) in seen:  # a member that was raised again leads back to its group
            continue
        seen.add(id(current))
        earlier = current.__cause__ or (None if current.__suppress_context__ else current.__context__)
        if own := vars(current).get(_FAILED_ITEMS):
            items += own
        elif isinstance(current, BaseExceptionGroup):
            pending += reversed(current.exceptions)
        elif earlier is not None:
            pending.append(earlier)
    return list(dict.fromkeys(items))[:_NAMED_ITEMS]


def traceback_of(error: BaseException, *, whole: bool = True) -> str | None:
    """The traceback of an exception in the user's own frames, at most TRACEBACK_CHARACTERS; None where there are none.

    Args:
        error: with its causes and, if it is a group, its members.
        whole: False leaves out what was recorded, and told, when a step or a child run failed.
    """
    if REMOTE_TRACEBACK in vars(error):
        remote: str | None = vars(error)[REMOTE_TRACEBACK]
        return remote
    try:
        told = traceback.TracebackException.from_exception(error, compact=True)
    except Exception:  # noqa: BLE001 - a `__getattr__` may raise anything, as that of a restored `HTTPError` does
        plain = type(type(error).__name__, (Exception,), {"__module__": type(error).__module__})(text_of(error))
        told = traceback.TracebackException(type(plain), plain, error.__traceback__)
    if not _keep_users_frames(told, error, whole=whole):
        return None
    text = _HEADING.sub("", "".join(told.format())).rstrip().encode("utf-8", "replace").decode()
    if len(text) <= limits.TRACEBACK_CHARACTERS:
        return text
    # What began it stands first, what it ended in last.
    half = limits.TRACEBACK_CHARACTERS // 2
    return f"{text[:half]}\n[... {len(text) - 2 * half} characters ...]\n{text[-half:]}"


def _keep_users_frames(told: traceback.TracebackException, error: BaseException, *, whole: bool) -> bool:
    """Remove all other frames from the description of an error and its causes. Return whether any frame is left."""
    pending: list[tuple[traceback.TracebackException | None, BaseException | None]] = [(told, error)]
    has_frames = False
    while pending:
        described, raised = pending.pop()
        if described is None or raised is None:
            continue
        users_files = {entry.file for entry in user_entries_in(raised.__traceback__)}
        described.stack[:] = [summary for summary in described.stack if summary.filename in users_files]
        has_frames = has_frames or bool(described.stack)
        cause = described.__cause__
        if not whole and cause is not None and next(cause.format_exception_only()).startswith(_RECORDED):
            described.__cause__ = None
        pending += [(described.__cause__, raised.__cause__), (described.__context__, raised.__context__)]
        if isinstance(raised, BaseExceptionGroup):
            pending += zip(described.exceptions or (), raised.exceptions, strict=False)
    return has_frames


def is_terminal(error: BaseException, around: frozenset[int] = frozenset()) -> bool:
    """Whether trying again cannot help; for several failures, whether it can help none of them."""
    seen = set(around)  # a member that was raised again leads back to its group
    current: BaseException | None = error
    while current is not None and id(current) not in seen:
        seen.add(id(current))
        told: bool | None = getattr(current, "__osp_terminal__", None)
        if told is not None or isinstance(current, TerminalError) or debugger.is_quit(current):
            return told is not False
        if isinstance(current, BaseExceptionGroup):
            return all(is_terminal(member, frozenset(seen)) for member in current.exceptions)
        current = current.__cause__ or current.__context__
    return False
