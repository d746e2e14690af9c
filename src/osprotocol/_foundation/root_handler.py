"""A root logging handler that can avoid printing a record that the application has already printed.

The `osp` command (`cli/log_output.py`) and step processes (`_runtime/processes/reporting.py`) add a subclass of
`RootHandler` to the root logger. The application may add handlers of any class at any time, and their filters may have
state, so it is impossible to predict which of them will print a record. Instead, `watch_logging` patches `logging` and
the standard streams to observe each record:

1. `_call_handlers` starts a `_Dispatch`, and lets `logging` call the handlers.
2. `RootHandler.handle` only postpones itself. `_note_acceptance` and `_note_write` record what the others do.
3. `_call_handlers` marks the record if it was printed, and then calls the postponed handlers.
4. The subclass reads that mark with `is_printed`.

Each patch takes the function that it replaces as its first argument, `original`; see `_wrap`.
"""

import functools
import logging
import os
import sys
import threading
import weakref
from collections.abc import Callable
from contextlib import ExitStack, suppress
from dataclasses import dataclass, field
from logging.handlers import MemoryHandler, QueueHandler, QueueListener
from typing import Any, Final

_PRINTED: Final = "_osp_is_printed"
"""The attribute that marks a printed record. It travels with the record from a step's process to the worker."""
_CONSOLE_DESCRIPTORS: Final = (1, 2)

_log = logging.getLogger("osprotocol.logging")
# This logger warns only once: the first record takes the semaphore, which is never released.
_warn_once = threading.Semaphore()
_log.addFilter(lambda record: _warn_once.acquire(blocking=False))  # also covers the records of step processes
_listener_by_queue_id: weakref.WeakValueDictionary[int, QueueListener] = weakref.WeakValueDictionary()
"""The started listeners, by the `id` of their queue; see `_note_listener`."""


@dataclass(slots=True)
class _Dispatch:
    """What has happened to one record while `logging` passes it to the handlers.

    Attributes:
        `record`: the record being handled.
        `accepted_by`: the handlers whose filters let the record through.
        `postponed`: the `RootHandler`s that will handle the record after all other handlers.
        `has_printed`: whether this thread wrote to standard output or error in the meantime.
    """

    record: logging.LogRecord
    accepted_by: list[logging.Handler] = field(default_factory=list)
    postponed: list[RootHandler] = field(default_factory=list)
    has_printed: bool = False


class _ThreadState(threading.local):
    dispatch: _Dispatch | None = None


_thread = _ThreadState()


class RootHandler(logging.Handler):
    """A handler that receives each record after the application's handlers, so that it can check `is_printed`."""

    def handle(self, record: logging.LogRecord) -> Any:
        """Postpone the record if it is still being dispatched; otherwise filter and emit it."""
        dispatch = _thread.dispatch
        if dispatch is None or dispatch.record is not record:
            return super().handle(record)
        dispatch.postponed.append(self)
        return True

    def explain_ignored_basic_config(self) -> None:
        """Warn that ``basicConfig`` had no effect, because the root logger already has this handler."""
        _log.warning(
            "logging.basicConfig() has no effect here, because osprotocol has added a handler to the root logger; "
            "call it when your module is imported, or pass force=True"
        )


def is_printed(record: logging.LogRecord) -> bool:
    """Return whether one of the application's handlers has put a record on standard output or error."""
    return hasattr(record, _PRINTED)


def watch_logging() -> ExitStack:
    """Patch `logging` and the standard streams to observe what handlers print, and calls of ``basicConfig``.

    Call this before the application is imported, since it may keep its own references to the patched functions. Closing
    the returned stack removes the patches.
    """
    undo = ExitStack()
    _wrap(undo, logging.Logger, "callHandlers", _call_handlers)
    _wrap(undo, logging.Handler, "handle", _note_acceptance)
    _wrap(undo, QueueListener, "start", _note_listener)
    _wrap(undo, logging, "basicConfig", _basic_config)
    for stream in (sys.stdout, sys.stderr):
        if hasattr(stream, "__dict__"):  # it is None if the descriptor is closed
            _wrap(undo, stream, "write", _note_write)
    return undo


def _wrap(undo: ExitStack, target: object, name: str, around: Callable[..., Any]) -> None:
    """Replace a function with one that calls `around` with the original and the arguments."""
    original = getattr(target, name)

    @functools.wraps(original)
    def wrapper(*args: Any, **kwargs: Any) -> Any:
        return around(original, *args, **kwargs)

    def restore() -> None:
        if getattr(target, name) is wrapper:  # else a library has wrapped ours, which must stay
            setattr(target, name, original)

    setattr(target, name, wrapper)
    undo.callback(restore)


def _call_handlers(original: Callable[..., None], logger: logging.Logger, record: logging.LogRecord) -> None:
    """Wrap `Logger.callHandlers`: run the application's handlers, and then the postponed `RootHandler`s."""
    outer = _thread.dispatch  # Dispatches nest if a handler itself logs.
    dispatch = _thread.dispatch = _Dispatch(record)
    try:
        original(logger, record)
    finally:
        _thread.dispatch = outer
    if not dispatch.postponed:
        return
    if dispatch.has_printed or any(_leads_to_console(handler, record) for handler in dispatch.accepted_by):
        setattr(record, _PRINTED, True)
    for handler in dispatch.postponed:
        # This record's dispatch is over, so `RootHandler.handle` now emits it.
        handler.handle(record)


def _note_acceptance(original: Callable[..., Any], handler: logging.Handler, record: logging.LogRecord) -> Any:
    """Wrap `Handler.handle`, which returns whether the handler's filters let the record through."""
    passed = original(handler, record)
    if passed and _thread.dispatch is not None:
        _thread.dispatch.accepted_by.append(handler)
    return passed


def _note_write(original: Callable[..., int], /, *args: Any, **kwargs: Any) -> int:
    """Wrap `write` of a standard stream, to notice output during a dispatch."""
    dispatch = getattr(_thread, "dispatch", None)  # finalizers may print after Python has cleared this module
    if dispatch is not None:
        dispatch.has_printed = True
    return original(*args, **kwargs)


def _note_listener(original: Callable[..., None], listener: QueueListener) -> None:
    """Wrap `QueueListener.start`, so that a `QueueHandler`'s queue can be traced to the listener's handlers."""
    _listener_by_queue_id[id(listener.queue)] = listener
    original(listener)


def _basic_config(original: Callable[..., None], /, **options: Any) -> None:
    """Wrap `logging.basicConfig`, to warn if only a `RootHandler` keeps it from taking effect."""
    handlers = list(logging.root.handlers)
    original(**options)
    # With a handler of the application there too, the call would have no effect in any program.
    if not options.get("force") and len(handlers) == 1 and isinstance(handlers[0], RootHandler):
        handlers[0].explain_ignored_basic_config()


def _leads_to_console(handler: logging.Handler | None, record: logging.LogRecord) -> bool:
    """Return whether a handler prints where `_note_write` cannot see it: later, or through a file of its own."""
    match handler:
        case logging.StreamHandler(stream=stream):
            return _is_console(stream)
        case MemoryHandler(target=target):
            return _leads_to_console(target, record)
        case QueueHandler(queue=queue):
            listener = _listener_by_queue_id.get(id(queue))
            # With no known listener, another process or an application thread reads the queue. Assume that it prints.
            return listener is None or _will_print(listener, record)
        case _:
            return False


def _will_print(listener: QueueListener, record: logging.LogRecord) -> bool:
    """Return whether a listener's thread may print a record. A class from outside `logging` counts as printing."""
    for handler in listener.handlers:
        if listener.respect_handler_level and record.levelno < handler.level:
            continue
        is_standard = type(handler).__module__ in ("logging", "logging.handlers")
        if not is_standard or _leads_to_console(handler, record):
            return True
    return False


def _is_console(stream: Any) -> bool:
    """Return whether a stream is standard output or error under any name, such as ``/dev/stdout``."""
    for descriptor in _CONSOLE_DESCRIPTORS:
        with suppress(Exception):  # the stream may be closed, or any object of the application's
            if os.path.sameopenfile(stream.fileno(), descriptor):
                return True
    return False
