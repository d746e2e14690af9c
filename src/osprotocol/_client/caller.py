"""Lets a task of the blocking client run a function in the thread that is waiting for it.

The blocking client executes each call as a task on an event loop in another thread. Some of the caller's objects, such
as a database connection, must be used in the caller's thread. `_blocking/call.py` implements `BlockedThread` and sets
`current_caller`; `_postgres/caller/kinds.py` and `_blocking/handles.py` use it.
"""

import asyncio
from collections.abc import Callable
from contextvars import ContextVar
from typing import Any, Protocol


class BlockedThread(Protocol):
    """A thread that is blocked until `task` ends, and runs functions for that task meanwhile."""

    task: asyncio.Task[None] | None

    async def run(self, function: Callable[[], Any]) -> Any:
        """Call a function in the caller's thread, and return its result."""


current_caller: ContextVar[BlockedThread | None] = ContextVar("osprotocol_caller", default=None)


def waiting_caller() -> BlockedThread | None:
    """Return the thread that is waiting for the current task; None if there is none, as with the async client.

    A task that has only inherited `current_caller` gets None too, because the thread does not wait for it.
    """
    caller = current_caller.get()
    return caller if caller is not None and caller.task is asyncio.current_task() else None
