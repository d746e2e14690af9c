"""The thread that waits for a call of the blocking client. Code that uses the caller's objects must run there."""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from contextvars import ContextVar
from typing import Any, Protocol


class Caller(Protocol):
    """Waits for `task`, and executes functions for it meanwhile."""

    task: asyncio.Task[None] | None

    async def run(self, function: Callable[[], Any]) -> Any:
        """Call a function in the caller's thread, and return its result."""


current_caller: ContextVar[Caller | None] = ContextVar("osprotocol_caller", default=None)


def waiting_caller() -> Caller | None:
    """Return the caller that waits for this task. Tasks that only inherited the variable have none."""
    caller = current_caller.get()
    return caller if caller is not None and caller.task is asyncio.current_task() else None
