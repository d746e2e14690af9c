"""Adds the run to each record of the `logging` module that its code writes, and drops the records of a replay.

Both must happen before any handler sees a record, also one that the program adds later, so `Logger.handle` is wrapped
while a worker is open. A record factory cannot drop a record, and would make ``extra={"step": ...}`` raise.
"""

from __future__ import annotations

import logging
import threading
from collections.abc import Callable
from contextvars import ContextVar

from osprotocol._lifecycle.state import RunState
from osprotocol._runtime.core.repetition import is_repeating
from osprotocol._runtime.core.running_steps import RunningStep, executing_attempt
from osprotocol.workflow import running

run_of_callback: ContextVar[RunState | None] = ContextVar("osprotocol_run_of_callback", default=None)


class _Wrapper:
    """The wrapper of `Logger.handle`.

    Attributes:
        handlers: those of the open workers, which fill the logs of runs.
    """

    def __init__(self) -> None:
        self._lock = threading.RLock()  # a finalizer or a signal handler may log while it is held
        self.handlers: tuple[logging.Handler, ...] = ()
        self._undo: Callable[[], None] = lambda: None

    def add_worker(self, handler: logging.Handler) -> None:
        """Add a worker's handler to the root logger, and wrap the method unless another worker has."""
        with self._lock:
            self.handlers += (handler,)
            logging.root.addHandler(handler)
            if len(self.handlers) == 1:
                self._wrap()

    def remove_worker(self, handler: logging.Handler) -> None:
        """Remove a worker's handler, and restore the method after the last worker."""
        with self._lock:
            self.handlers = tuple(one for one in self.handlers if one is not handler)
            logging.root.removeHandler(handler)
            if not self.handlers:
                self._undo()

    def restore_handlers(self) -> None:
        """Add the handlers again if the program has replaced those of the root logger, as `dictConfig` does."""
        for handler in self.handlers:
            if handler not in logging.root.handlers:
                with self._lock:
                    if handler in self.handlers:
                        logging.root.addHandler(handler)

    def _wrap(self) -> None:
        original = logging.Logger.handle

        def handle(self: logging.Logger, record: logging.LogRecord) -> None:
            if _prepare(record):
                original(self, record)

        def undo() -> None:
            if logging.Logger.handle is handle:  # else a library has wrapped ours, which does no harm
                logging.Logger.handle = original  # type: ignore[method-assign]

        logging.Logger.handle, self._undo = handle, undo  # type: ignore[method-assign]


def _prepare(record: logging.LogRecord) -> bool:
    """Add the attributes that the record does not have yet. Returns whether it is to be handled."""
    attempt, state, step = executing_attempt.get(), run_of_callback.get(), running.get()
    if str(record.name).partition(".")[0] == "osprotocol":
        # The engine's own work runs in the context variables of whichever run has scheduled it.
        if attempt is None or attempt.branch_here() is None or hasattr(record, "is_alert"):
            return True
    elif is_repeating():
        return False
    if attempt is not None and state is None:
        state = attempt.state
    if state is not None:
        log_context.restore_handlers()
        name = step.name if isinstance(step, RunningStep) else None
        for field, value in (("run_id", state.id), ("workflow", state.workflow), ("step", name)):
            vars(record).setdefault(field, value)
    return True


log_context = _Wrapper()
