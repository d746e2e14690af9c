"""Recognizes step failures that are caused by the worker's own shutdown.

A terminal sends Ctrl-C, and a platform may send SIGTERM, to the subprocesses of steps as well as to the worker. A step
then fails only because the worker is stopping. Such a try must not count as a failure; the next worker executes the
step again.

The signal handlers (`_engine/signals.py`, `cli/interrupt.py`) call `note_interruption`. A subprocess may get its signal
before the worker does. So if a try's error `may_come_from_sigterm`, `step_try.py` awaits `wait_for_stop_notice` before
it judges the try.
"""

import asyncio
from concurrent.futures import BrokenExecutor

from osprotocol._foundation.exit import STOP_NOTICE_S as STOP_NOTICE_S  # also for the Celery bridge
from osprotocol._foundation.platform import system
from osprotocol._runtime.core.attempt import Attempt
from osprotocol._runtime.redacted_errors import chain_of

_POLL_INTERVAL_S = 0.05

_is_interrupted = False
"""Whether this process has received a signal to stop. Signal handlers set it before the shutdown begins."""


def note_interruption(has_signal: bool = True) -> None:
    """Note that this process has received a signal and exits soon. Pass False if the process continues after all."""
    global _is_interrupted
    _is_interrupted = has_signal


def is_interrupted() -> bool:
    """Return whether this process has received a signal to stop."""
    return _is_interrupted


def is_worker_stopping(attempt: Attempt) -> bool:
    """Return whether the worker is stopping, so that a step may have failed only for that reason."""
    return _is_interrupted or not attempt.worker.accepts_runs


def may_come_from_sigterm(error: BaseException) -> bool:
    """Return whether an error, or one of its causes, suggests that a subprocess was terminated by a signal.

    Examples are a `CalledProcessError` with the exit code of SIGTERM, and a `BrokenProcessPool`. A false positive only
    delays the step's failure by `STOP_NOTICE_S`; after a false negative, the try may count as a failure.
    """
    for cause in chain_of(error):
        exit_code = vars(cause).get("returncode")
        if isinstance(cause, BrokenExecutor) or (isinstance(exit_code, int) and exit_code in system.STOPPED_EXIT_CODES):
            return True
    return False


async def wait_for_stop_notice(attempt: Attempt) -> None:
    """Wait until the worker is stopping, but no longer than `STOP_NOTICE_S`."""
    for _ in range(round(STOP_NOTICE_S / _POLL_INTERVAL_S)):
        if is_worker_stopping(attempt):
            return
        await asyncio.sleep(_POLL_INTERVAL_S)
