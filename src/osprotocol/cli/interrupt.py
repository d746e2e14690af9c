"""Ctrl-C and the signals that end a process: the first asks the command to stop, a second Ctrl-C stops it at once."""

from __future__ import annotations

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
    """Signals of this process while the block lasts. Enter it before connecting, on the event loop.

    Args:
        grace_s: the time that running steps have after the signal. Soon after it, the process ends in any case.
        may_ask: Ctrl-C asks a person what to do, so it sets no deadline.

    Attributes:
        received: the first signal, or the one that ended its question; None while there was none.
        came: set when it came.
        must_stop: set when a signal came that asks nobody.
        on_question: called on the event loop right after a Ctrl-C that asks, before any task learns of it.
        last_words: what a second Ctrl-C says before it stops the process.
    """

    def __init__(self, grace_s: float = limits.SHUTDOWN_GRACE_MS / 1_000, *, may_ask: bool = False) -> None:
        self._grace_s = grace_s
        self._may_ask = may_ask
        self.received: signal.Signals | None = None
        self.came = asyncio.Event()
        self.must_stop = asyncio.Event()
        self.on_question: Callable[[], None] = lambda: None
        self.last_words = ""
        # The supervisor of --reload answers Ctrl-C with a SIGTERM, which can arrive before that Ctrl-C itself.
        self._may_trail_sigterm = is_supervised()
        self._before: dict[signal.Signals, Any] = {}

    def __enter__(self) -> Self:
        # These load the runtime: too slow for `osp --help`, and not safe in a signal handler.
        from osprotocol._engine.signals import set_handler
        from osprotocol._runtime.operations.steps.interruption import note_interruption

        self._note_interruption = note_interruption
        self._loop = asyncio.get_running_loop()
        system.silence_signal_wakeups()
        for number in STOP_SIGNALS:
            if signal.getsignal(number) is signal.SIG_IGN:
                continue  # as `nohup` and shells want it for what runs in the background
            # Not loop.add_signal_handler: a second Ctrl-C must work even while code blocks the loop.
            self._before[number] = set_handler(number, self._on_signal)
        return self

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        for number, handler in self._before.items():
            signal.signal(number, handler)

    async def wait_for_stop(self, *, quiet: bool) -> None:
        """Wait until a worker is to stop, and say what becomes of its work unless `quiet`."""
        self.last_words = "; the next worker continues the runs"
        await self.came.wait()
        if not quiet:
            time = f"{self._grace_s:g} s" if self._grace_s < 2 * _DAY_S else f"{self._grace_s / _DAY_S:.0f} days"
            say(f"stopping; running steps have {time} to finish, press Ctrl-C again to stop immediately")

    def _on_signal(self, number: int, frame: FrameType | None) -> None:
        if number == signal.SIGINT and self._may_trail_sigterm:
            self._may_trail_sigterm = False
        elif self.received is not None and number == signal.SIGINT:
            self._stop_at_once()
            return
        if self.received is not None and not self.is_asking:
            return
        self.received = signal.Signals(number)
        self._note_interruption()
        if self.is_asking:
            self._loop.call_soon_threadsafe(self.on_question)
        else:
            self._loop.call_soon_threadsafe(self.must_stop.set)
            process_exit.set_deadline(self._grace_s + CLEANUP_S, self.exit_code)
        self._loop.call_soon_threadsafe(self.came.set)

    def _stop_at_once(self) -> None:
        # What is committed is committed, and the operating system gives the worker's lock back: another worker, or
        # the next start, goes on from there. So there is nothing to tidy but the cursor and steps' programs.
        with suppress(OSError, ValueError):
            if sys.stderr.isatty():
                os.write(sys.stderr.fileno(), _SHOW_CURSOR)
            os.write(sys.stderr.fileno(), process_exit.last_line(f"\nosp: stopped immediately{self.last_words}"))
        process_exit.exit_now(ExitCode.INTERRUPTED)

    @property
    def is_asking(self) -> bool:
        """Whether a person decides what the signal does."""
        return self._may_ask and self.received is signal.SIGINT

    @property
    def exit_code(self) -> int:
        """What a process that such a signal ended exits with."""
        return 128 + (self.received or signal.SIGINT)
