"""Enters the user's lifespans when a worker starts, and leaves them when it stops.

A *lifespan* is a context manager, sync or async, that sets up something that steps need, such as a connection pool. The
registered lifespans are entered in the order of their definition, and left in reverse. In the code, `lifespans` is
their registry, `_definition/lifespans.py`.
"""

import asyncio
from contextlib import AsyncExitStack

from osprotocol._definition import lifespans
from osprotocol._foundation.tasks import cancel_all, start_task
from osprotocol._tracing.error_log import ErrorLog


class Lifespans:
    """Holds one worker's lifespans open in a single task.

    Task groups and cancel scopes must end in the task that began them, but `enter` and `leave` may be called from
    different tasks.
    """

    def __init__(self) -> None:
        self._task: asyncio.Task[None] | None = None
        self._stop = asyncio.Event()

    async def enter(self) -> None:
        """Enter every lifespan. If one fails, leave the lifespans before it, and raise its error."""
        if lifespans.factory_by_name:
            entered = asyncio.get_running_loop().create_future()
            self._task = start_task(self._hold(entered))
            try:
                await entered
            except asyncio.CancelledError:
                await cancel_all(self._task)
                raise
        # While this set is not empty, defining another lifespan logs a warning that it comes too late.
        lifespans.started_workers.add(self)

    async def leave(self) -> None:
        """Leave the lifespans that were entered. Their errors are logged, and not raised."""
        lifespans.started_workers.discard(self)
        if self._task is not None:
            self._stop.set()
            await asyncio.wait([self._task])

    async def _hold(self, entered: asyncio.Future[None]) -> None:
        """Enter the lifespans, resolve `entered`, and leave them when `leave` is called.

        After a failure to enter, `entered` gets the error only once the earlier lifespans have been left. Errors in
        leaving, and any error after `entered` was resolved, are only logged. If this task is cancelled before all were
        entered, `entered` is cancelled too.
        """
        name = ""  # the lifespan that is being entered, which the log blames for any `failure`
        failure: Exception | None = None  # the error that keeps the worker from starting
        try:
            async with AsyncExitStack() as stack:
                try:
                    for name, factory in tuple(lifespans.factory_by_name.items()):  # noqa: B007 - logged below
                        manager = factory()
                        if hasattr(manager, "__aenter__"):
                            await stack.enter_async_context(manager)
                        else:
                            stack.enter_context(manager)
                except Exception as error:  # noqa: BLE001 - the user's code may raise anything
                    # The error must not propagate through the stack. It would be raised at the ``yield`` of each
                    # earlier lifespan, which would then skip its cleanup.
                    failure = error
                    return
                if not entered.done():  # It is cancelled if the caller of `enter` was.
                    entered.set_result(None)
                await self._stop.wait()
        except Exception as error:  # noqa: BLE001 - the user's code may raise anything
            if entered.done() or failure is not None:
                ErrorLog().report("a lifespan failed after it was entered", error)
            else:
                # A task in a lifespan's task group has failed while the later lifespans were being entered.
                failure = error
        finally:
            if not entered.done():
                if failure is None:
                    entered.cancel()
                else:
                    ErrorLog().report(f"lifespan {name} failed, so the worker does not start", failure)
                    entered.set_exception(failure)
