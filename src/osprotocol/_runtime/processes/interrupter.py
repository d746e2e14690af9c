"""Raises the exception with which the worker stops a step, inside the step's process.

At a timeout or a cancel, the worker does not kill the process at once. It writes an exception to the request socket and
sends SIGUSR1. The handler here raises that exception in the step's function, so that ``finally`` blocks and hooks run.
An async step is cancelled instead. The worker kills the process when the function has ended, or after a short grace
period.
"""

import asyncio
import signal
import threading
from contextlib import ExitStack, suppress
from types import FrameType
from typing import Any

from osprotocol._runtime.processes.messages import MessageReader
from osprotocol._runtime.processes.reporting import EventSender, ProcessStep


class StepInterrupter:
    """Interrupts the current step when the worker sends SIGUSR1.

    Args:
        errors: reads the worker's exception from the request socket, without waiting.
        events: this process's sender of events, which must not be interrupted in the middle of a message.

    Attributes:
        task: the task that executes the step's function, if that is async. The caller sets it.
    """

    def __init__(self, errors: MessageReader, events: EventSender) -> None:
        self._events = events
        self._errors = errors
        self._step: ProcessStep | None = None
        self.task: asyncio.Task[Any] | None = None

    def armed(self, step: ProcessStep) -> ExitStack:
        """Let the worker interrupt `step` from now on, and return a context manager whose exit ends that.

        `child.py` wraps each call of a step in it. Between calls, the signal is ignored.
        """
        # Install the handler for each call, because an import or an earlier step may have replaced it.
        signal.signal(signal.SIGUSR1, self._on_signal)
        self._step, stack = step, ExitStack()
        stack.callback(self._disarm)
        return stack

    def _disarm(self) -> None:
        self._step = self.task = None

    def _on_signal(self, number: int, frame: FrameType | None) -> None:
        if self._step is None:
            return
        # This thread is sending an event, and an exception would cut the message in two. The sender raises the signal
        # again when it is done.
        if self._events.sending_thread == threading.get_ident():
            self._events.deferred_signal = number
            return
        # The read raises `EOFError` if no exception is waiting. The signal then did not come from the worker, and is
        # ignored.
        with suppress(EOFError):
            error = self._errors.read()
            self._step.cancelled.set()
            # Sync code is executing, and the handler runs on top of it.
            if self.task is None or self.task.done():
                raise error
            current_task = asyncio.current_task(self.task.get_loop())
            # The event loop is idle or executes another task. The step's task is suspended, so it can be cancelled in
            # the usual way.
            if current_task is not self.task:
                self.task.get_loop().call_soon_threadsafe(self.task.cancel)
            # Whichever task is executing, the step's or another, may never reach an await, so it is interrupted
            # directly.
            if current_task is not None:
                raise asyncio.CancelledError(str(error))
