"""Calls into the clients that connected before a test began, from the thread of that test.

Such a client belongs to a pytest fixture of a wider scope, or to an application that outlasts the test, and has its own
event loop. `_applications.py` *adopts* it, which means that it switches the client to the test's database. `_seeds.py`
waits for its runs before it copies them.
"""

import asyncio
import threading
from collections.abc import Callable, Coroutine
from typing import Any

from osprotocol._blocking.call import BlockingCall
from osprotocol._client.current import ConnectedClient
from osprotocol._foundation.clock import SystemClock


def can_adopt(connection: ConnectedClient) -> bool:
    """Return whether a client uses the default database and real time, and `call_on_loop` can reach its loop."""
    is_default = getattr(connection.client, "_has_default_database", False)
    has_real_time = isinstance(getattr(connection.engine, "clock", None), SystemClock)
    return is_default and has_real_time and (_runs_elsewhere(connection) or _can_run_here(connection))


def call_on_loop(connection: ConnectedClient, function: Callable[[], Coroutine[Any, Any, None]]) -> None:
    """Await `function()` on a client's loop with the client's context variables, and block until it returns.

    The loop of an async pytest fixture runs only during fixtures and tests. If it is stopped, it is run here.
    """
    if _can_run_here(connection):
        connection.loop.run_until_complete(connection.loop.create_task(function(), context=connection.variables.copy()))
    else:
        BlockingCall(connection.loop, function, connection.variables).wait()


def _runs_elsewhere(connection: ConnectedClient) -> bool:
    """Return whether the client's loop is running in another thread."""
    return connection.thread != threading.get_ident() and connection.loop.is_running()


def _can_run_here(connection: ConnectedClient) -> bool:
    """Return whether the client's loop belongs to this thread and can be run, because no loop is running here."""
    is_thread_free = connection.thread == threading.get_ident() and asyncio._get_running_loop() is None
    return is_thread_free and not connection.loop.is_closed()
