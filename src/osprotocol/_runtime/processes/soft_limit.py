"""In a step process: raises the exception with which the worker stops a step, before it kills the process."""

from __future__ import annotations

import asyncio
import signal
import threading
from contextlib import ExitStack, suppress
from types import FrameType
from typing import Any

from osprotocol._runtime.processes.messages import Reader
from osprotocol._runtime.processes.reporting import Events, ProcessStep


class SoftLimit:
    """Handles SIGUSR1, which the worker sends after it has written the exception to the socket for calls.

    Args:
        errors: reads that socket without waiting.
        events: of this process.

    Attributes:
        task: executes the function, if that is async.
    """

    def __init__(self, errors: Reader, events: Events) -> None:
        self._events = events
        self._errors = errors
        self._step: ProcessStep | None = None
        self.task: asyncio.Task[Any] | None = None

    def armed(self, step: ProcessStep) -> ExitStack:
        """Let the worker interrupt the block."""
        signal.signal(signal.SIGUSR1, self._on_signal)  # each time: an import or a step may have replaced it
        self._step, stack = step, ExitStack()
        stack.callback(self._disarm)
        return stack

    def _disarm(self) -> None:
        self._step = self.task = None

    def _on_signal(self, number: int, frame: FrameType | None) -> None:
        if self._step is None:
            return
        if self._events.user == threading.get_ident():  # an exception would cut a message in two
            self._events.deferred_signal = number
            return
        with suppress(EOFError):  # the signal is not from the worker
            error = self._errors.read()
            self._step.cancelled.set()
            if self.task is None or self.task.done():
                raise error
            executing = asyncio.current_task(self.task.get_loop())
            if executing is not self.task:
                self.task.get_loop().call_soon_threadsafe(self.task.cancel)
            if executing is not None:  # it may never reach an await
                raise asyncio.CancelledError(str(error))
