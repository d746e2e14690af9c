"""`Lifespans`: enters the users' lifespans for one worker, and leaves them."""

from __future__ import annotations

import asyncio
from contextlib import AsyncExitStack

from osprotocol._definition import lifespans
from osprotocol._foundation.tasks import cancel_all, start_task
from osprotocol._tracing.error_log import ErrorLog


class Lifespans:
    """Holds the lifespans in one task: task groups and cancel scopes must end in the task that began them."""

    def __init__(self) -> None:
        self._task: asyncio.Task[None] | None = None
        self._stop = asyncio.Event()

    async def enter(self) -> None:
        """Enter every lifespan. If one fails, leave those before it, and raise its error."""
        if lifespans.factory_by_name:
            entered = asyncio.get_running_loop().create_future()
            self._task = start_task(self._hold(entered))
            try:
                await entered
            except asyncio.CancelledError:
                await cancel_all(self._task)
                raise
        lifespans.started_workers.add(self)

    async def leave(self) -> None:
        """Leave the lifespans that were entered. Their errors are logged."""
        lifespans.started_workers.discard(self)
        if self._task is not None:
            self._stop.set()
            await asyncio.wait([self._task])

    async def _hold(self, entered: asyncio.Future[None]) -> None:
        name, failure = "", None
        try:
            async with AsyncExitStack() as stack:
                try:
                    for name, factory in tuple(lifespans.factory_by_name.items()):  # noqa: B007 - for the error
                        manager = factory()
                        if hasattr(manager, "__aenter__"):
                            await stack.enter_async_context(manager)
                        else:
                            stack.enter_context(manager)
                except Exception as error:  # noqa: BLE001 - not through the others, which would skip their cleanup
                    failure = error
                    return
                if not entered.done():
                    entered.set_result(None)
                await self._stop.wait()
        except Exception as error:  # noqa: BLE001 - the user's code may raise anything
            if entered.done() or failure is not None:
                ErrorLog().report("a lifespan failed after it was entered", error)
            else:
                failure = error  # from a task of a lifespan's task group
        finally:
            if not entered.done():
                if failure is None:
                    entered.cancel()
                else:
                    ErrorLog().report(f"lifespan {name} failed, so the worker does not start", failure)
                    entered.set_exception(failure)
