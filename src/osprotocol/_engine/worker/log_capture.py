"""Connects standard `logging` to runs.

While a worker is open, `install` keeps a process-wide wrapper on `Logger.filter`. For a `LogRecord` that a run's code
writes, the wrapper does this:

1. It drops the record if workflow code is being replayed, and has written it before.
2. It adds the attributes ``run_id``, ``workflow`` and ``step``.
3. It applies the logger's own filters.
4. It stores the record in the run's log (`_capture`), besides the usual handlers.

A handler of our own would disable ``basicConfig`` and ``lastResort``, and a record factory cannot drop a record.
`Logger.filter` also returns before the handlers look for their caller, so our frame does not mislead them.

`Logger.isEnabledFor` is wrapped too (see `_runtime/application_logging.py`), so that a run can store levels that the
root logger disables. An *alert* is a record for operators from `_text/alerts.py`, and has the attribute ``is_alert``.
"""

import logging
import sys
import threading
from collections.abc import Callable
from contextvars import ContextVar
from typing import Any, NamedTuple

from osprotocol._foundation.packages import package_of
from osprotocol._lifecycle.state import RunState
from osprotocol._runtime import application_logging
from osprotocol._runtime.core.attempt import Host, executing_attempt
from osprotocol._runtime.core.pools.running_steps import RunningStep
from osprotocol._runtime.core.repetition import is_repeating
from osprotocol.context import CurrentStep
from osprotocol.workflow import running

run_of_callback: ContextVar[RunState | None] = ContextVar("osprotocol_run_of_callback", default=None)
"""The run whose callback is executing in this context, if any."""
_ABOVE_ALL_LEVELS = sys.maxsize
"""The lowest level to store where no worker is open, so that nothing is stored."""
_level_by_worker: dict[Host, int] = {}
"""The lowest level that each open worker stores in the logs of its runs."""
_wrapped: dict[str, _WrappedMethod] = {}  # The keys are the names of the methods.
_lock = threading.Lock()
"""Guards the changes of the two dictionaries, because workers may open and close on different threads."""


class _WrappedMethod(NamedTuple):
    """A method of `logging.Logger` that this module has replaced."""

    original: object
    wrapper: object


def run_of(record: logging.LogRecord) -> str | None:
    """Return the id of the run that a record is about, or None.

    That is the run that an alert names, or else the run that is executing in this context.
    """
    attempt = executing_attempt.get()
    alert_run_id: str | None = getattr(record, "run_id", None) if hasattr(record, "is_alert") else None
    return alert_run_id or (None if attempt is None else attempt.claim.id)


def _current_run() -> RunState | None:
    """Return the run whose callback or code is executing in this context, or None."""
    attempt = executing_attempt.get()
    return run_of_callback.get() or (None if attempt is None else attempt.claim.state)


def _wrap_filter(original: Callable[..., Any]) -> Callable[..., Any]:
    """Return the wrapper of `Logger.filter`. When the wrapper returns a false value, `logging` calls no handlers."""

    def filter(self: logging.Logger, record: logging.LogRecord) -> Any:
        state = _current_run()
        # An alert is emitted in the context of whichever run caused the commit, and need not be about that run.
        if state is None or hasattr(record, "is_alert"):
            return original(self, record)
        # Both are context variables. `running` holds a `RunningStep` while a step's function executes in this process.
        attempt, step = executing_attempt.get(), running.get()
        is_engine_record = package_of(record.name) == "osprotocol"
        if not is_engine_record and is_repeating():
            return False  # The code is being replayed, and has written this record before.
        # The engine's own work inherits the context variables of whichever run scheduled it. So a record of the engine
        # is attributed to a run only if one of that run's branches is executing.
        if not is_engine_record or (attempt is not None and attempt.scheduler.current_branch() is not None):
            step_name = step.name if isinstance(step, RunningStep) else None
            for field, value in (("run_id", state.id), ("workflow", state.workflow), ("step", step_name)):
                vars(record).setdefault(field, value)
        filter_result = original(self, record)
        if not filter_result:
            return filter_result
        # A filter may return a replacement record, which must be captured and passed on.
        if isinstance(filter_result, logging.LogRecord):
            record = filter_result
        needs_handlers = _capture(self, record)
        return filter_result if needs_handlers else False

    return filter


def _capture(logger: logging.Logger, record: logging.LogRecord) -> bool:
    """Store a record in the run's log, and return whether `logging` must still call the handlers.

    The handlers' filters may mask secrets in the record, so they have to run before it is stored. If there are any such
    filters, this function calls the handlers itself.
    """
    # This logger, and the ancestors to which its records propagate.
    loggers = application_logging.propagation_chain(logger)
    handlers = [
        handler for reached_logger in loggers for handler in reached_logger.handlers if record.levelno >= handler.level
    ]
    if application_logging.is_only_for_runs(logger, record.levelno):
        # The record exists only for the run's log, because the root logger's level disables it. So the root's handlers
        # may filter it, but must not emit it.
        for handler in handlers:
            if handler in logging.root.handlers:
                handler.filter(record)
            else:
                handler.handle(record)
        needs_handlers = False
    elif any(handler.filters for handler in handlers):
        logger.callHandlers(record)
        needs_handlers = False
    else:
        needs_handlers = True
    # A record that does not propagate to the root logger is not stored.
    if loggers[-1] is logging.root:
        _add_to_run_log(record)
    return needs_handlers


def _add_to_run_log(record: logging.LogRecord) -> None:
    """Add a record to the log of the executing run, unless its level is too low or the code is being replayed."""
    attempt, running_code = executing_attempt.get(), running.get()
    if attempt is None or attempt.claim.is_over:
        return
    if record.levelno < _level_by_worker.get(attempt.worker, _ABOVE_ALL_LEVELS):
        return
    # A step's function is never replayed, so only the records of workflow code can be repetitions.
    if not isinstance(running_code, CurrentStep) and not attempt.journal.is_new(attempt.scheduler.current_branch()):
        return
    try:
        message = record.getMessage()
        if record.exc_info:
            message += "\n" + logging.Formatter().formatException(record.exc_info)
        elif record.exc_text:  # A record from a step's process has its traceback only as text.
            message += "\n" + record.exc_text
    except Exception:  # noqa: BLE001 - logging never raises into the code that logs
        logging.Handler().handleError(record)
        return
    step = running_code.ref if isinstance(running_code, RunningStep) else None
    attempt.claim.log(record.levelname.lower(), message, step, {"logger": record.name})


def _update_wrapper(name: str, wrap: Callable[..., object], *args: object) -> None:
    """Wrap the method `name` of `Logger` if any worker is open, and restore the original if none is.

    The wrapper is the result of ``wrap(original, *args)``. Call this with `_lock` held.
    """
    method = getattr(logging.Logger, name)
    if _level_by_worker and name not in _wrapped:
        _wrapped[name] = _WrappedMethod(method, wrap(method, *args))
        setattr(logging.Logger, name, _wrapped[name].wrapper)
    # If another library has wrapped our wrapper, ours must stay, because restoring the original would remove theirs.
    elif not _level_by_worker and method is _wrapped[name].wrapper:
        setattr(logging.Logger, name, _wrapped.pop(name).original)


def install(worker: Host, level: int) -> Callable[[], None]:
    """Capture standard logging from `level` up into the logs of a worker's runs. Return a function that stops it."""

    def apply() -> None:
        application_logging.lowest_level = min(_level_by_worker.values(), default=_ABOVE_ALL_LEVELS)
        _update_wrapper("filter", _wrap_filter)
        _update_wrapper("isEnabledFor", application_logging.wrap_is_enabled_for, _current_run)

    def remove() -> None:
        with _lock:
            if _level_by_worker.pop(worker, None) is not None:
                apply()

    with _lock:
        _level_by_worker[worker] = level
        apply()
    return remove
