"""Adds the run to each `logging` record that its code writes, stores it in the run's log, and drops those of a replay.

This happens in a wrapper of `Logger.filter`, which returns before the handlers look for their caller. A handler of ours
would disable ``basicConfig`` and ``lastResort``, and a record factory cannot drop a record.
"""

from __future__ import annotations

import logging
import sys
import threading
from collections.abc import Callable
from contextvars import ContextVar
from typing import Any, NamedTuple

from osprotocol._foundation.packages import package_of
from osprotocol._lifecycle.state import RunState
from osprotocol._runtime import own_logging
from osprotocol._runtime.core.attempt import Host, executing_attempt
from osprotocol._runtime.core.pools.running_steps import RunningStep
from osprotocol._runtime.core.repetition import is_repeating
from osprotocol.context import CurrentStep
from osprotocol.workflow import running

run_of_callback: ContextVar[RunState | None] = ContextVar("osprotocol_run_of_callback", default=None)
_level_by_worker: dict[Host, int] = {}
_wrapped: dict[str, _WrappedMethod] = {}  # by name
_lock = threading.Lock()


class _WrappedMethod(NamedTuple):
    """A method of `logging.Logger` that this module has replaced."""

    original: object
    wrapper: object


def run_of(record: logging.LogRecord) -> str | None:
    """Return the id of the run that a record is about: the one that an alert names, else the one executing now."""
    attempt = executing_attempt.get()
    about: str | None = getattr(record, "run_id", None) if hasattr(record, "is_alert") else None
    return about or (None if attempt is None else attempt.claim.id)


def _run_here() -> RunState | None:
    attempt = executing_attempt.get()
    return run_of_callback.get() or (None if attempt is None else attempt.claim.state)


def _capturing(original: Callable[..., Any]) -> Callable[..., Any]:
    def filter(self: logging.Logger, record: logging.LogRecord) -> Any:
        state = _run_here()
        if state is None or hasattr(record, "is_alert"):  # an alert is emitted in the committer's context
            return original(self, record)
        attempt, step, is_ours = executing_attempt.get(), running.get(), package_of(record.name) == "osprotocol"
        if not is_ours and is_repeating():
            return False
        # The engine's own work runs in the context variables of whichever run has scheduled it.
        if not is_ours or (attempt is not None and attempt.scheduler.branch_here() is not None):
            name = step.name if isinstance(step, RunningStep) else None
            for field, value in (("run_id", state.id), ("workflow", state.workflow), ("step", name)):
                vars(record).setdefault(field, value)
        passed = original(self, record)
        return passed and _capture(self, passed if isinstance(passed, logging.LogRecord) else record) and passed

    return filter


def _capture(logger: logging.Logger, record: logging.LogRecord) -> bool:
    """Store a record after the handlers' filters, which may mask it. Return whether the handlers still need it."""
    loggers = own_logging.loggers_reached(logger)
    handlers = [handler for one in loggers for handler in one.handlers if record.levelno >= handler.level]
    if is_handled := own_logging.is_only_for_runs(logger, record.levelno):
        for handler in handlers:
            (handler.filter if handler in logging.root.handlers else handler.handle)(record)
    elif is_handled := any(handler.filters for handler in handlers):
        logger.callHandlers(record)
    if loggers[-1] is logging.root:
        _store(record)
    return not is_handled


def _store(record: logging.LogRecord) -> None:
    attempt, current = executing_attempt.get(), running.get()
    if attempt is None or attempt.claim.is_over or record.levelno < _level_by_worker.get(attempt.worker, sys.maxsize):
        return
    if not isinstance(current, CurrentStep) and not attempt.journal.is_new(attempt.scheduler.branch_here()):
        return
    try:
        message = record.getMessage()
        if record.exc_info:
            message += "\n" + logging.Formatter().formatException(record.exc_info)
        elif record.exc_text:  # from a step process
            message += "\n" + record.exc_text
    except Exception:  # noqa: BLE001 - logging never raises into the code that logs
        logging.Handler().handleError(record)
        return
    step = current.ref if isinstance(current, RunningStep) else None
    attempt.claim.log(record.levelname.lower(), message, step, {"logger": record.name})


def _wrap_while_needed(name: str, wrap: Callable[..., object], *args: object) -> None:
    method = getattr(logging.Logger, name)
    if _level_by_worker and name not in _wrapped:
        _wrapped[name] = _WrappedMethod(method, wrap(method, *args))
        setattr(logging.Logger, name, _wrapped[name].wrapper)
    elif not _level_by_worker and method is _wrapped[name].wrapper:  # else a library has wrapped ours, which must stay
        setattr(logging.Logger, name, _wrapped.pop(name).original)


def install(worker: Host, level: int) -> Callable[[], None]:
    """Capture standard logging into the logs of a worker's runs. Returns a function that undoes it."""

    def apply() -> None:
        own_logging.lowest_level = min(_level_by_worker.values(), default=sys.maxsize)
        _wrap_while_needed("filter", _capturing)
        _wrap_while_needed("isEnabledFor", own_logging.enabling, _run_here)

    def remove() -> None:
        with _lock:
            if _level_by_worker.pop(worker, None) is not None:
                apply()

    with _lock:
        _level_by_worker[worker] = level
        apply()
    return remove
