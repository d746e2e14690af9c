"""What the test tools share to step into an engine's calls, also from another thread."""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from contextlib import suppress
from contextvars import Context
from typing import Any

WRITES = ("start_many", "take_over", "execute", "send", "call", "backfill", "trigger", "set_paused")
"""The methods of an engine that change runs, besides ``start``."""
READS = ("get", "list_runs", "requests", "find_request", "state", "steps", "logs", "read_events", "statistics")


def post(loop: asyncio.AbstractEventLoop, function: Callable[..., object], *args: Any) -> None:
    """Call a function on a loop, unless that has closed."""
    with suppress(RuntimeError):
        loop.call_soon_threadsafe(function, *args, context=Context())
