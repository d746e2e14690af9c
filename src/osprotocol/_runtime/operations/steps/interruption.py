"""Handles Ctrl-C and SIGTERM, which a terminal or a platform also sends to the subprocesses of steps."""

from __future__ import annotations

import asyncio
from concurrent.futures import BrokenExecutor

from osprotocol._foundation.exit import STOP_NOTICE_S as STOP_NOTICE_S  # also for the Celery bridge
from osprotocol._foundation.platform import system
from osprotocol._runtime.core.attempt import Attempt
from osprotocol._runtime.redacted_errors import chain_of

_CHECK_EVERY_S = 0.05

_is_interrupted = False


def note_interruption(has_signal: bool = True) -> None:
    """Note that this process received a signal and exits soon; with False, that its user chose to continue."""
    global _is_interrupted
    _is_interrupted = has_signal


def is_interrupted() -> bool:
    """Return what `note_interruption` has noted."""
    return _is_interrupted


def is_worker_stopping(attempt: Attempt) -> bool:
    """Return whether the worker is stopping, so that a step may have failed only for that reason."""
    return _is_interrupted or not attempt.worker.accepts


def may_come_from_sigterm(error: BaseException) -> bool:
    """Return whether an error, or one of its causes, says that a subprocess was terminated."""
    for cause in chain_of(error):
        code = vars(cause).get("returncode")
        if isinstance(cause, BrokenExecutor) or (isinstance(code, int) and code in system.STOPPED_EXIT_CODES):
            return True
    return False


async def wait_for_stop_notice(attempt: Attempt) -> None:
    """Wait briefly to see whether the worker stops too. Then the try that a signal has ended does not count."""
    for _ in range(round(STOP_NOTICE_S / _CHECK_EVERY_S)):
        if is_worker_stopping(attempt):
            return
        await asyncio.sleep(_CHECK_EVERY_S)
