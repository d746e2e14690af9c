"""Tasks of the event loop: ending them, and giving code context variables of its own without one."""

from __future__ import annotations

import asyncio
import types
from collections.abc import Awaitable, Callable, Generator
from contextvars import Context
from typing import Any, TypeVar

T = TypeVar("T")


async def cancel_all(*tasks: asyncio.Task[Any] | None) -> None:
    """Cancel tasks, and wait until they have ended; None is one that never began."""
    begun = [task for task in tasks if task is not None]
    for task in begun:
        task.cancel()
    await asyncio.gather(*begun, return_exceptions=True)


@types.coroutine
def within(variables: Context, awaitable: Awaitable[T]) -> Generator[Any, Any, T]:
    """Await something in this task, with other context variables."""
    code: Any = awaitable.__await__() if hasattr(awaitable, "__await__") else awaitable  # else it is a generator
    resume: Callable[[Any], Any] = code.send
    value: Any = None
    while True:
        try:
            awaited = variables.run(resume, value)
        except StopIteration as stop:
            result: T = stop.value
            return result
        try:
            resume, value = code.send, (yield awaited)
        except BaseException as thrown:  # noqa: BLE001 - handed to the code, as await does
            resume, value = code.throw, thrown
