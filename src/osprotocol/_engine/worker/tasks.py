"""`BackgroundTasks`, which runs the worker's own asyncio tasks beside the attempts.

The event loop keeps only weak references to tasks, and a new task normally inherits the context variables of the code
that created it. The worker's tasks are often created from workflow code, but must not count as part of that code. So
they are spawned here, with a reference and with clean context variables.
"""

import asyncio
from collections.abc import Coroutine
from contextvars import Context
from typing import Any

from osprotocol._client.calling_run import given_run_id
from osprotocol._foundation.tasks import start_task
from osprotocol._runtime.core.attempt import executing_attempt
from osprotocol._tracing.error_log import ErrorLog
from osprotocol.engine import for_nobody


class BackgroundTasks:
    """Spawns tasks, keeps a reference to each until it ends, and logs their errors.

    Attributes:
        variables: the context variables from when the client opened, without the acting user or a current run.
            Attempts and callbacks each start with a copy.
        pending: the tasks that have not ended. Shutdown waits for them.
    """

    def __init__(self, errors: ErrorLog) -> None:
        self._errors = errors
        self._loop = asyncio.get_running_loop()
        # `for_nobody` copies the current context variables, without the user for whom a server acts.
        self.variables = for_nobody()
        # These two name a current run: that of a callback or HTTP request, and the attempt whose code executes.
        self.variables.run(given_run_id.set, None)
        self.variables.run(executing_attempt.set, None)
        self.pending: set[asyncio.Task[Any]] = set()

    def spawn(self, coroutine: Coroutine[Any, Any, Any]) -> None:
        """Run a coroutine as a task, outside any workflow's code."""
        task = start_task(coroutine, self._loop, context=self.detached_variables())
        self.pending.add(task)
        task.add_done_callback(self._on_done)

    def _on_done(self, task: asyncio.Task[Any]) -> None:
        self.pending.discard(task)
        if not task.cancelled() and (error := task.exception()) is not None:
            self._errors.report("a task of the worker failed", error)

    def detached_variables(self) -> Context:
        """Return context variables for code that is not part of any workflow.

        If the caller is a branch of an attempt, the copy keeps `executing_attempt`, so that whatever the detached code
        logs still goes to that run's log.
        """
        variables = self.variables.copy()
        attempt = executing_attempt.get()
        # The engine's own callbacks inherit the variable too, from whichever run happened to schedule them. They are in
        # no branch, which the second test detects.
        if attempt is not None and attempt.scheduler.current_branch() is not None:
            variables.run(executing_attempt.set, attempt)
        return variables
