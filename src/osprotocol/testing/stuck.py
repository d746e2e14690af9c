"""Fails a test that awaits a run which needs attention, instead of letting the test hang.

Such a run waits for a person, so ``await execution.result`` would never return. The wait gets an `AssertionError` with
the request's prompt, unless a scripted person is about to answer. If another task of the test might answer, the error
comes later. `VirtualClient.open` registers `Awaited.add` with the engine, and runs `Awaited.watch` as a task.
"""

import asyncio
from contextlib import suppress
from typing import Any, cast

from osprotocol._client.attend import open_requests
from osprotocol._client.engine_access import engine_of
from osprotocol._foundation.debugger import Stopwatch
from osprotocol.errors import OSProtocolError
from osprotocol.execution import Execution
from osprotocol.testing.people import People
from osprotocol.testing.places import is_written_by_user

_POLL_S = 0.25
_TIMEOUT_S = 2.0
"""How long, in real time, an attention request may stay unanswered before the wait fails."""
_TIMEOUT_WITH_BUSY_TASKS_S = 20.0
"""The same timeout while another task of the test is busy, and so might answer."""
_WAITING_FUNCTIONS = frozenset(("wait_for", "wait", "_wait", "__aexit__", "_wait_for_update"))
"""Functions of asyncio and of `_client/attend.py` in which a task only waits for other tasks or for a run."""


class Awaited:
    """The runs that a test awaits without a timeout."""

    def __init__(self, people: People) -> None:
        self._people = people
        self._stopwatch = Stopwatch()
        self._execution_by_wait: dict[asyncio.Future[None], Execution[Any]] = {}
        self._first_seen_by_request: dict[tuple[str, int], float] = {}
        """When each unanswered attention request was first seen, in seconds of the stopwatch, by its id and
        revision."""

    def add(self, execution: Execution[Any], ended: asyncio.Future[None]) -> None:
        """Register a wait for a run. `ended` is the future that the waiter awaits."""
        self._execution_by_wait[ended] = execution

    async def watch(self) -> None:
        """Poll the awaited runs, and fail the waits for those that need attention, until this task is cancelled."""
        while True:
            await asyncio.sleep(_POLL_S)
            self._execution_by_wait = {
                ended: execution for ended, execution in self._execution_by_wait.items() if not ended.done()
            }
            # Rebuild the times at each poll, so that requests which are no longer open are forgotten.
            previously_seen, self._first_seen_by_request = self._first_seen_by_request, {}
            for ended, execution in list(self._execution_by_wait.items()):
                with suppress(OSProtocolError):  # The run was deleted, which the waiter learns by itself.
                    await self._check_wait(execution, ended, previously_seen)

    async def _check_wait(
        self, execution: Execution[Any], ended: asyncio.Future[None], previously_seen: dict[tuple[str, int], float]
    ) -> None:
        """Fail one wait if its run has an attention request that has been unanswered for too long.

        `previously_seen` is the value of `_first_seen_by_request` from the previous poll.
        """
        if execution.status != "awaiting":
            return
        engine, now = engine_of(execution), self._stopwatch.read()
        for request in await open_requests(engine, await engine.get(execution.id)):
            # `_pending_request_ids` holds the requests that a scripted person is about to answer.
            if request.kind != "attention" or request.id in self._people._pending_request_ids:
                continue
            id_and_revision = request.id, request.revision
            waited_s = now - self._first_seen_by_request.setdefault(
                id_and_revision, previously_seen.get(id_and_revision, now)
            )
            if waited_s < _TIMEOUT_S or ended.done():
                continue
            if waited_s >= _TIMEOUT_WITH_BUSY_TASKS_S or not any(map(_may_answer, asyncio.all_tasks())):
                problem = f"run {request.run_id} of workflow {request.workflow!r} needs attention, and nobody answers"
                ended.set_exception(AssertionError(f"{problem}: {request.prompt}"))


def _may_answer(task: asyncio.Task[Any]) -> bool:
    """Guess whether a task belongs to the test and might still answer a request.

    It might if it is in the user's code and waits for something other than a run or other tasks. For example, a task in
    ``asyncio.sleep(1)`` might answer, but one in ``await execution.result`` cannot. A wrong True delays the test's
    failure, and a wrong False fails the test after the shorter timeout. `_guest_time.py` also uses this, to decide
    whether time may skip.
    """
    frames, awaited = [], cast(Any, task.get_coro())
    # Follow the chain of awaits. The last frame is the innermost coroutine, and `awaited` is what that one awaits.
    while (frame := getattr(awaited, "cr_frame", None)) is not None:
        frames.append(frame)
        awaited = getattr(awaited, "cr_await", None)
    if not any(is_written_by_user(frame.f_code) for frame in frames):
        return False
    # `Execution._finished` waits for a run. With a timeout, the task will continue even if the run does not.
    if frames[-1].f_code.co_name == "_finished":
        return bool(frames[-1].f_locals.get("has_timeout"))
    # `_fut_waiter` is the future that blocks a task, and the future of `asyncio.gather` has `_children`.
    waiter = getattr(task, "_fut_waiter", None)
    is_for_tasks = isinstance(waiter, asyncio.Task) or hasattr(waiter, "_children")
    # An object whose `__await__` delegates to a coroutine shows up as this type, which ends the chain above.
    is_for_run = type(awaited).__name__ == "coroutine_wrapper"  # `await execution.result`
    return not (is_for_tasks or is_for_run or frames[-1].f_code.co_name in _WAITING_FUNCTIONS)
