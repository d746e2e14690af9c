"""Runs blocking network calls in daemon threads.

Python waits at exit for the threads of `asyncio.to_thread`, so a mail server or chat that hangs would delay the
shutdown. It does not wait for daemon threads.
"""

import asyncio
import threading
from collections.abc import Callable
from contextlib import suppress
from functools import partial


async def run_in_daemon_thread[T](job: Callable[[], T], name: str) -> T:
    """Call `job` in a new daemon thread with the given name, and return its result or raise its exception.

    Cancelling the caller does not stop the thread. The thread's outcome is then discarded.
    """
    loop = asyncio.get_running_loop()
    future: asyncio.Future[T] = loop.create_future()

    def settle(set_outcome: Callable[[], None]) -> None:
        # The future is already done if the caller was cancelled.
        if not future.done():
            set_outcome()

    def work() -> None:
        set_outcome: Callable[[], None]
        try:
            set_outcome = partial(future.set_result, job())
        except Exception as error:  # noqa: BLE001 - it is raised in the caller
            set_outcome = partial(future.set_exception, error)
        with suppress(RuntimeError):  # the loop is closed
            loop.call_soon_threadsafe(settle, set_outcome)

    threading.Thread(target=work, name=name, daemon=True).start()
    return await future
