"""Handles Ctrl-C and the other stop signals for commands that execute runs.

`Interrupts` turns signals into asyncio events that the command waits for. There are three cases:

- The first signal normally requests a graceful stop, and sets a deadline at which the process exits regardless.
- If the command can prompt the user, a first Ctrl-C sets no deadline. `interactive/follow.py` then asks whether to
  cancel the run. Another kind of signal during that question requests the graceful stop.
- A Ctrl-C after any earlier signal exits immediately.
"""

import asyncio
import os
import signal
import sys
from collections.abc import Callable
from contextlib import suppress
from types import FrameType, TracebackType
from typing import Any, Self

from osprotocol._foundation import limits
from osprotocol._foundation.exit import CLEANUP_S, process_exit
from osprotocol._foundation.platform import STOP_SIGNALS, system
from osprotocol.cli.exits import ExitCode
from osprotocol.cli.output import say
from osprotocol.cli.reload import is_supervised

_SHOW_CURSOR = b"\x1b[?25h\r"
_DAY_S = 86_400


class Interrupts:
    """A context manager that handles this process's stop signals. Enter it on the event loop, before connecting.

    Args:
        grace_s: how long running steps may continue after the signal. Soon afterward, the process exits regardless.
        may_ask: whether the first Ctrl-C prompts the user instead of requesting a stop.

    Attributes:
        received: the first signal, or the signal that ended the prompt after Ctrl-C; None before any signal.
        signal_received: set when any stop signal has arrived.
        must_stop: set when a signal has arrived that does not prompt the user.
        on_question: called on the event loop after a Ctrl-C that prompts, before `signal_received` wakes any task.
        exit_message_suffix: the text that a second Ctrl-C prints after "stopped immediately".
    """

    def __init__(self, grace_s: float = limits.SHUTDOWN_GRACE_MS / 1_000, *, may_ask: bool = False) -> None:
        self._grace_s = grace_s
        self._may_ask = may_ask
        self.received: signal.Signals | None = None
        self.signal_received = asyncio.Event()
        self.must_stop = asyncio.Event()
        self.on_question: Callable[[], None] = lambda: None
        self.exit_message_suffix = ""
        # With --reload, Ctrl-C reaches both this process and its supervisor, which reacts by sending SIGTERM. That can
        # arrive first, and the SIGINT behind it must not count as a second signal.
        self._sigint_may_follow_sigterm = is_supervised()
        self._previous_handler_by_signal: dict[signal.Signals, Any] = {}

    def __enter__(self) -> Self:
        # These load the runtime: too slow for `osp --help`, and not safe in a signal handler.
        from osprotocol._engine.signals import set_handler
        from osprotocol._runtime.operations.steps.interruption import note_interruption

        self._note_interruption = note_interruption
        self._loop = asyncio.get_running_loop()
        system.silence_signal_wakeups()
        for signal_number in STOP_SIGNALS:
            if signal.getsignal(signal_number) is signal.SIG_IGN:
                continue  # `nohup` and shells ignore signals for background jobs on purpose.
            # `loop.add_signal_handler` would not do, because a second Ctrl-C must work while code blocks the loop.
            self._previous_handler_by_signal[signal_number] = set_handler(signal_number, self._on_signal)
        return self

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        for signal_number, handler in self._previous_handler_by_signal.items():
            signal.signal(signal_number, handler)

    async def wait_for_stop(self, *, quiet: bool) -> None:
        """Wait for the signal that stops a worker. Unless `quiet`, print how long running steps have to finish."""
        self.exit_message_suffix = "; the next worker continues the runs"
        await self.signal_received.wait()
        if not quiet:
            grace_text = f"{self._grace_s:g} s" if self._grace_s < 2 * _DAY_S else f"{self._grace_s / _DAY_S:.0f} days"
            say(f"stopping; running steps have {grace_text} to finish, press Ctrl-C again to stop immediately")

    def _on_signal(self, signal_number: int, frame: FrameType | None) -> None:
        """Handle a stop signal, in one of the three ways that the module docstring lists.

        Python calls a signal handler between any two bytecodes of the main thread, so the events are set through the
        loop.
        """
        if signal_number == signal.SIGINT and self._sigint_may_follow_sigterm:
            self._sigint_may_follow_sigterm = False
        elif self.received is not None and signal_number == signal.SIGINT:
            self._exit_immediately()
            return
        if self.received is not None and not self.is_asking:
            return
        # The terminal also sends Ctrl-C to programs that steps have started. The runtime is notified below, so that it
        # does not record their death as a failure of the step.
        self.received = signal.Signals(signal_number)
        self._note_interruption()
        if self.is_asking:
            self._loop.call_soon_threadsafe(self.on_question)
        else:
            self._loop.call_soon_threadsafe(self.must_stop.set)
            process_exit.set_deadline(self._grace_s + CLEANUP_S, self.exit_code)
        self._loop.call_soon_threadsafe(self.signal_received.set)

    def _exit_immediately(self) -> None:
        # Exiting here is safe: commits are durable, and the operating system releases the worker's lock, so another
        # worker or the next start continues the runs. Only the cursor and the programs that steps have started need
        # cleanup.
        with suppress(OSError, ValueError):
            if sys.stderr.isatty():
                os.write(sys.stderr.fileno(), _SHOW_CURSOR)
            os.write(
                sys.stderr.fileno(), process_exit.last_line(f"\nosp: stopped immediately{self.exit_message_suffix}")
            )
        process_exit.exit_now(ExitCode.INTERRUPTED)

    @property
    def is_asking(self) -> bool:
        """Whether the signal received is a Ctrl-C that prompts the user, rather than a request to stop."""
        return self._may_ask and self.received is signal.SIGINT

    @property
    def exit_code(self) -> int:
        """The shell's conventional exit code for the signal: 128 plus its number."""
        return 128 + (self.received or signal.SIGINT)
