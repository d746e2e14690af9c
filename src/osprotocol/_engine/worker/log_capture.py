"""Captures records of the standard `logging` module into the log of the run that made them."""

from __future__ import annotations

import logging
import sys
from collections.abc import Callable

from osprotocol._engine.worker.log_context import log_context
from osprotocol._runtime.core.host import Host
from osprotocol._runtime.core.running_steps import RunningStep, executing_attempt
from osprotocol.context import CurrentStep
from osprotocol.workflow import running


def run_of(record: logging.LogRecord) -> str | None:
    """Return the id of the run that a record is about: the one that an alert names, else the one executing now."""
    attempt = executing_attempt.get()
    about: str | None = getattr(record, "run_id", None) if hasattr(record, "is_alert") else None
    return about or (None if attempt is None else attempt.id)


class RunHandler(logging.Handler):
    """Sends the records that are emitted while a run of its worker executes to that run's log.

    Args:
        worker: the worker whose runs it captures; a process may have several.
        level: records below it are ignored.
        before: the root logger's level without any handler of ours.
    """

    def __init__(self, worker: Host, level: int, before: int) -> None:
        super().__init__(level)
        self.worker = worker
        self.before = before

    def emit(self, record: logging.LogRecord) -> None:
        attempt = executing_attempt.get()
        if hasattr(record, "is_alert"):
            attempt = None  # an alert: it is emitted in the committer's context, and its run has its own lines
        current = running.get()
        in_step = isinstance(current, CurrentStep)
        if (
            attempt is not None
            and attempt.worker is self.worker
            and not attempt.unwinding
            and (in_step or attempt.is_new(attempt.branch_here()))
        ):
            step = current.ref if isinstance(current, RunningStep) else None
            try:
                message = record.getMessage()
                if record.exc_info:
                    message += "\n" + logging.Formatter().formatException(record.exc_info)
                elif record.exc_text:  # from a step process
                    message += "\n" + record.exc_text
            except Exception:  # noqa: BLE001 - logging never raises into the code that logs
                self.handleError(record)
                return
            worker = self.worker
            worker.on_loop(worker.log, attempt, record.levelname.lower(), message, step, {"logger": record.name})
        handlers = logging.getLogger().handlers
        is_alone = handlers[:1] == [self] and all(isinstance(one, RunHandler) for one in handlers)
        if is_alone and record.levelno >= logging.WARNING and sys.stderr is not None:
            # Logging is not configured, so print what Python would print without our handler.
            logging.lastResort.handle(record) if logging.lastResort else None


class _AsBefore(logging.Filter):
    """Keeps the program's own handlers from printing what they would not have printed without us."""

    def __init__(self, level: int) -> None:
        super().__init__()
        self.level = level

    def filter(self, record: logging.LogRecord) -> bool:
        if record.levelno >= self.level:
            return True
        logger: logging.Logger | None = logging.getLogger(record.name)
        while logger is not None and logger.parent is not None:
            if logger.level:
                return True
            logger = logger.parent
        return False


def _ours() -> list[RunHandler]:
    return [handler for handler in log_context.handlers if isinstance(handler, RunHandler)]


def install(worker: Host, level: int) -> Callable[[], None]:
    """Capture standard logging into the logs of a worker's runs. Returns a function that undoes it."""
    root, ours = logging.getLogger(), _ours()
    before = ours[0].before if ours else root.level
    handler, as_before = RunHandler(worker, level, before), _AsBefore(before)
    others = [other for other in root.handlers if other not in ours] if level < before else []
    for other in others:
        other.addFilter(as_before)
    log_context.add_worker(handler)
    root.setLevel(min(root.level, level))

    def remove() -> None:
        lowest = min(one.level for one in _ours())
        log_context.remove_worker(handler)
        for other in others:
            other.removeFilter(as_before)
        if root.level == lowest:  # else the program has set another one meanwhile
            root.setLevel(min([before, *(one.level for one in _ours())]))

    return remove
