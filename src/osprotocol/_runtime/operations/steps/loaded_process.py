"""`LoadedProcess`: gives a step under a rate its process, with its module imported, before it asks for its limit.

Otherwise the tries that are allowed while new processes start would all begin together.
"""

from __future__ import annotations

import asyncio

from osprotocol._foundation.tasks import start_task
from osprotocol._runtime.core.branches import Wait
from osprotocol._runtime.operations.steps.call import StepCall
from osprotocol._runtime.processes.calls import dump_call
from osprotocol.errors import UsageError


class LoadedProcess:
    """Keeps a process for the next try of a call, which holds a slot of the pool."""

    def __init__(self, call: StepCall) -> None:
        self._call, self._processes = call, call.attempt.worker.processes
        self._loading: asyncio.Task[None] | None = None

    async def take(self) -> None:
        """Wait until a process is ready. If that fails, the try meets the same problem in another, and reports it."""
        call, scheduler = self._call, self._call.attempt.scheduler
        session = self._processes.take(call.branch)
        if call.name in session.loaded_steps:
            return
        try:
            payload, modules = dump_call(call.definition, *call.original_arguments)
        except UsageError:
            return
        loaded = Wait()
        self._loading = start_task(session.load(call.name, payload, modules))
        self._loading.add_done_callback(lambda _: scheduler.resolve(loaded))
        await scheduler.wait_on(call.branch, loaded, is_busy=True)
        if call.name not in session.loaded_steps:
            self.give_back()

    def give_back(self) -> None:
        """Return the process to the pool, unless a try has done so."""
        session = self._processes.busy.get(self._call.branch)
        if session is None:
            return
        has_partial_import = self._loading is not None and self._call.name not in session.loaded_steps
        if has_partial_import:
            session.kill()
        self._loading = None
        self._processes.release(self._call.branch)
