"""Warms up a process for a step that has both ``process=True`` and a rate limit.

Starting a process and importing the step's module takes time. If the step asked for its limit first, the tries that the
limit admits during that time would all begin together, and exceed the rate. So `limit.py` reserves a process and has it
import the module before it asks.

A *session* is the worker's handle on one step process (`ProcessSession` in `_runtime/core/pools/session.py`), and to
*load* a step is to import its function there.
"""

import asyncio

from osprotocol._foundation.tasks import start_task
from osprotocol._runtime.core.waits import Wait
from osprotocol._runtime.operations.steps.call import StepCall
from osprotocol._runtime.processes.calls import dump_call
from osprotocol.errors import UsageError


class LoadedProcess:
    """Reserves a process for the next try of a call. The caller must already hold a slot of the process pool.

    The pool keeps the process under the call's branch, which is how the try later gets the same process.
    """

    def __init__(self, call: StepCall) -> None:
        self._call, self._processes = call, call.attempt.worker.processes
        self._loading: asyncio.Task[None] | None = None
        """The task that makes the reserved process load the step; None if `reserve` has not had to start one."""

    async def reserve(self) -> None:
        """Reserve a process, and wait until it has imported the step's function.

        A failure is ignored here: the try meets the same problem, and reports it.
        """
        call, scheduler = self._call, self._call.attempt.scheduler
        session = self._processes.take(call.branch)
        if call.name in session.loaded_steps:
            return
        try:
            payload, modules = dump_call(call.definition, *call.original_arguments)
        # The call cannot be sent to a process.
        except UsageError:
            return
        loaded = Wait()
        self._loading = start_task(session.load(call.name, payload, modules))
        self._loading.add_done_callback(lambda _: scheduler.resolve(loaded))
        # `is_busy` keeps the run from being parked meanwhile.
        await scheduler.wait_on(call.branch, loaded, is_busy=True)
        if call.name not in session.loaded_steps:
            # The import has failed.
            self.release()

    def release(self) -> None:
        """Return the process to the pool, unless a try has already done so. Kill it if its import did not finish."""
        session = self._processes.session_by_branch.get(self._call.branch)
        if session is None:
            return
        has_partial_import = self._loading is not None and self._call.name not in session.loaded_steps
        if has_partial_import:
            session.kill()
        self._loading = None
        self._processes.release(self._call.branch)
