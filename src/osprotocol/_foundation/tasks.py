"""Tasks of the event loop: starting and ending them, and giving code context variables of its own without one."""

from __future__ import annotations

import asyncio
import sys
import types
from collections.abc import Awaitable, Callable, Coroutine, Generator
from contextvars import Context
from typing import Any, TypeVar
from weakref import WeakKeyDictionary

T = TypeVar("T")
_probed: WeakKeyDictionary[asyncio.AbstractEventLoop, tuple[object, bool]] = WeakKeyDictionary()


def start_task(
    coroutine: Coroutine[Any, Any, T], loop: asyncio.AbstractEventLoop | None = None, **options: Any
) -> asyncio.Task[T]:
    """Like `asyncio.create_task`, but the code never begins before this returns, whatever the loop's task factory."""
    loop = loop or asyncio.get_running_loop()
    if sys.version_info >= (3, 12) and is_eager(loop):
        return asyncio.Task(coroutine, loop=loop, **options)
    return loop.create_task(coroutine, **options)


def is_eager(loop: asyncio.AbstractEventLoop) -> bool:
    """Return whether a loop begins its tasks at once. Only a trial shows that, since factories wrap each other."""
    factory = loop.get_task_factory()
    if (factory := getattr(factory, "previous", factory)) is None:  # that of `ctx.host` does not count
        return False
    known = _probed.get(loop)
    if known is None or known[0] is not factory:
        known = _probed[loop] = factory, Context().run(loop.create_task, _nothing()).done()
    return known[1]


async def _nothing() -> None:
    pass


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
