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
    """The wrapper of `Logger.handle`, and how many workers need it."""

    def __init__(self) -> None:
        self._lock = threading.Lock()
        self._workers = 0
        self._undo: Callable[[], None] = lambda: None

    def add_worker(self) -> None:
        """Wrap the method, unless another worker has."""
        with self._lock:
            self._workers += 1
            if self._workers == 1:
                self._wrap()

    def remove_worker(self) -> None:
        """Restore the method after the last worker."""
        with self._lock:
            self._workers -= 1
            if self._workers == 0:
                self._undo()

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
        name = step.name if isinstance(step, RunningStep) else None
        for field, value in (("run_id", state.id), ("workflow", state.workflow), ("step", name)):
            vars(record).setdefault(field, value)
    return True


log_context = _Wrapper()
