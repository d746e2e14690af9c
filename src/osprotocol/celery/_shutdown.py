"""Keeps a task from failing only because a deploy's SIGTERM has ended a subprocess that the task started.

A deploy may send SIGTERM to every process. If a task's subprocess dies first, the task raises an error such as
`CalledProcessError`, and Celery would store a failure. This module holds such a failure back briefly, to see whether
the worker is stopping too. If so, `_consumer.py` leaves the task to the next worker.
"""

import sys
import time
from collections.abc import Callable
from typing import Any

from celery.app.trace import TraceInfo

from osprotocol._runtime.operations.steps.interruption import STOP_NOTICE_S, may_come_from_sigterm

__all__ = ["STOP_NOTICE_S", "defer_failures"]

_CHECK_EVERY_S = 0.05


class _Interrupted(BaseException):
    """Makes the pool report a lost worker. As a `BaseException`, it escapes Celery's wrapper around the task."""


def defer_failures(is_stopping: Callable[[], bool]) -> None:
    """Delay the failures that SIGTERM may have caused by up to `STOP_NOTICE_S` seconds, in this process.

    Celery has no hook before it stores a failure and calls the errbacks, so this wraps its failure handler. The wait
    has three possible ends:

    - The task runs in a pool process, and SIGTERM ends that process.
    - The task runs in Celery's main process, and `is_stopping` returns True, which raises `_Interrupted`.
    - No shutdown begins, and Celery handles the failure as usual.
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
