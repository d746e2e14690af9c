"""Starts and cancels asyncio tasks, and awaits code with other context variables without creating a task."""

import asyncio
import types
from collections.abc import Awaitable, Callable, Coroutine, Generator
from contextvars import Context
from typing import Any
from weakref import WeakKeyDictionary

_probe_by_loop: WeakKeyDictionary[asyncio.AbstractEventLoop, tuple[object, bool]] = WeakKeyDictionary()
"""For each loop, the task factory that `is_eager` last tested, and whether that factory is eager."""


def start_task[T](
    coroutine: Coroutine[Any, Any, T], loop: asyncio.AbstractEventLoop | None = None, **options: Any
) -> asyncio.Task[T]:
    """Create a task whose code does not begin before this call returns, even if the loop's task factory is eager."""
    loop = loop or asyncio.get_running_loop()
    if is_eager(loop):
        # Constructing the task directly bypasses the factory.
        return asyncio.Task(coroutine, loop=loop, **options)
    return loop.create_task(coroutine, **options)


def is_eager(loop: asyncio.AbstractEventLoop) -> bool:
    """Return whether a loop's task factory runs new tasks immediately, as `asyncio.eager_task_factory` does.

    Factories can wrap each other, so the only reliable test is to create an empty task and see whether it is already
    done.
    """
    factory = loop.get_task_factory()
    # `ctx.host` installs a factory that wraps the application's, which it keeps as `previous`.
    if (factory := getattr(factory, "previous", factory)) is None:
        return False
    probe = _probe_by_loop.get(loop)
    if probe is None or probe[0] is not factory:
        probe = _probe_by_loop[loop] = factory, Context().run(loop.create_task, _nothing()).done()
    return probe[1]


async def _nothing() -> None:
    pass


async def cancel_all(*tasks: asyncio.Task[Any] | None) -> None:
    """Cancel tasks and wait until they have ended, ignoring their errors. Any None is skipped."""
    started = [task for task in tasks if task is not None]
    for task in started:
        task.cancel()
    await asyncio.gather(*started, return_exceptions=True)


@types.coroutine
def within[T](variables: Context, awaitable: Awaitable[T]) -> Generator[Any, Any, T]:
    """Await `awaitable` in the current task, but with the context variables of `variables`.

    This does by hand what ``await`` does, so that each resumption can go through `Context.run`: it passes each future
    that the code yields up to the task, and each result or exception back down.
    """
    generator: Any = awaitable.__await__() if hasattr(awaitable, "__await__") else awaitable  # or a generator
    resume: Callable[[Any], Any] = generator.send
    value: Any = None
    while True:
        try:
            awaited = variables.run(resume, value)
        except StopIteration as stop:
            result: T = stop.value
            return result
        try:
            resume, value = generator.send, (yield awaited)
        except BaseException as thrown:  # noqa: BLE001 - handed to the code, as await does
            resume, value = generator.throw, thrown
