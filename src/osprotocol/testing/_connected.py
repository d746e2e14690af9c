"""Reaches the clients that connected before a test began, from the thread of that test."""

from __future__ import annotations

import asyncio
import threading
from collections.abc import Callable, Coroutine
from typing import Any

from osprotocol._blocking.call import BlockingCall
from osprotocol._client.current import Connected
from osprotocol._foundation.clock import SystemClock


def can_adopt(known: Connected) -> bool:
    """Return whether a client is on the real default database, and `call_on_loop` can reach it."""
    is_default = getattr(known.client, "_has_default_database", False)
    has_real_time = isinstance(getattr(known.engine, "clock", None), SystemClock)
    return is_default and has_real_time and (_runs_elsewhere(known) or _can_run_here(known))


def call_on_loop(known: Connected, function: Callable[[], Coroutine[Any, Any, None]]) -> None:
    """Await a function on a client's loop. That of an async pytest fixture runs only during fixtures and tests."""
    if _can_run_here(known):
        known.loop.run_until_complete(known.loop.create_task(function(), context=known.variables.copy()))
    else:
        BlockingCall(known.loop, function, known.variables).wait()


def _runs_elsewhere(known: Connected) -> bool:
    return known.thread != threading.get_ident() and known.loop.is_running()


def _can_run_here(known: Connected) -> bool:
    is_thread_free = known.thread == threading.get_ident() and asyncio._get_running_loop() is None
    return is_thread_free and not known.loop.is_closed()
