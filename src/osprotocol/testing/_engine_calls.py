"""The names of the `Engine` methods that the test tools wrap, and a way to call into another thread's loop.

`_pending_starts.py` wraps these methods to store committed starts before each call, and `_applications.py` wraps them
to wait for running steps. A new method of `Engine` that needs either belongs in `WRITE_METHODS` or `READ_METHODS`.
"""

import asyncio
from collections.abc import Callable
from contextlib import suppress
from contextvars import Context
from typing import Any

WRITE_METHODS = ("start_many", "take_over", "execute", "send", "call", "backfill", "trigger", "set_paused")
"""The methods of an engine that change runs, besides ``start``."""
READ_METHODS = ("get", "list_runs", "requests", "find_request", "state", "steps", "logs", "read_events", "statistics")
"""The methods of an engine that only read runs."""


def post(loop: asyncio.AbstractEventLoop, function: Callable[..., object], *args: Any) -> None:
    """Schedule `function(*args)` on a loop from any thread, in an empty context. Do nothing if the loop is closed."""
    with suppress(RuntimeError):
        loop.call_soon_threadsafe(function, *args, context=Context())
