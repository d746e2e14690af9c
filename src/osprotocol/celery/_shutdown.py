"""Keeps a task from failing only because a deploy's SIGTERM has ended a program that it started."""

from __future__ import annotations

import sys
import time
from collections.abc import Callable
from typing import Any

from celery.app.trace import TraceInfo

from osprotocol._runtime.operations.steps.interruption import STOP_NOTICE_S, may_come_from_sigterm

__all__ = ["STOP_NOTICE_S", "defer_failures"]

_CHECK_EVERY_S = 0.05


class _Interrupted(BaseException):
    """Escapes Celery's tracer, so that the pool reports a lost worker."""


def defer_failures(is_stopping: Callable[[], bool]) -> None:
    """Let such a task wait for the signal, before Celery stores its failure and calls its errbacks.

    The signal ends a pool process by itself. Celery has no hook before a failure, so its handler is wrapped.
    """
    handle_failure = TraceInfo.handle_failure

    def handle_unless_stopping(*args: Any, **options: Any) -> Any:
        error = sys.exception()
        if error is not None and may_come_from_sigterm(error):
            for _ in range(round(STOP_NOTICE_S / _CHECK_EVERY_S)):
                if is_stopping():
                    raise _Interrupted from error
                time.sleep(_CHECK_EVERY_S)
        return handle_failure(*args, **options)

    TraceInfo.handle_failure = handle_unless_stopping
