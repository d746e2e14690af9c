"""A test that awaits a run which needs attention fails with the reason, unless somebody is going to answer."""

from __future__ import annotations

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

_LOOK_S = 0.25
_PATIENCE_S = 2.0
_PATIENCE_WITH_OTHERS_S = 20.0
"""While another task of the test is at something, which may be to answer."""
_ONLY_WAITING = frozenset(("wait_for", "wait", "_wait", "__aexit__", "_wait_for_update"))


class Awaited:
    """The runs that a test awaits without a timeout."""

    def __init__(self, people: People) -> None:
        self._people = people
        self._stopwatch = Stopwatch()
        self._waits: dict[asyncio.Future[None], Execution[Any]] = {}
        self._since: dict[tuple[str, int], float] = {}

    def add(self, execution: Execution[Any], ended: asyncio.Future[None]) -> None:
        """Somebody waits for a run to end."""
        self._waits[ended] = execution

    async def watch(self) -> None:
        """Fail the waits for runs that need attention, for as long as this is awaited."""
        while True:
            await asyncio.sleep(_LOOK_S)
            self._waits = {ended: execution for ended, execution in self._waits.items() if not ended.done()}
            before, self._since = self._since, {}
            for ended, execution in list(self._waits.items()):
                with suppress(OSProtocolError):  # it was deleted: whoever waits is told that
                    await self._look(execution, ended, before)

    async def _look(
        self, execution: Execution[Any], ended: asyncio.Future[None], before: dict[tuple[str, int], float]
    ) -> None:
        if execution.status != "awaiting":
            return
        engine, now = engine_of(execution), self._stopwatch.read()
        for request in await open_requests(engine, await engine.get(execution.id)):
            if request.kind != "attention" or request.id in self._people._answering:
                continue
            key = request.id, request.revision
            waited_s = now - self._since.setdefault(key, before.get(key, now))
            if (
                waited_s >= _PATIENCE_S
                and not ended.done()
                and (waited_s >= _PATIENCE_WITH_OTHERS_S or not any(map(_may_answer, asyncio.all_tasks())))
            ):
                told = f"run {request.run_id} of workflow {request.workflow!r} needs attention, and nobody answers"
                ended.set_exception(AssertionError(f"{told}: {request.prompt}"))


def _may_answer(task: asyncio.Task[Any]) -> bool:
    """Whether a task executes code of the test, and waits for something else than a run or other tasks."""
    frames, awaited = [], cast(Any, task.get_coro())
    while (frame := getattr(awaited, "cr_frame", None)) is not None:
        frames.append(frame)
        awaited = getattr(awaited, "cr_await", None)
    if not any(is_written_by_user(frame.f_code) for frame in frames):
        return False
    if frames[-1].f_code.co_name == "_finished":
        return bool(frames[-1].f_locals.get("has_timeout"))
    waiter = getattr(task, "_fut_waiter", None)
    is_for_tasks = isinstance(waiter, asyncio.Task) or hasattr(waiter, "_children")
    is_for_run = type(awaited).__name__ == "coroutine_wrapper"  # `await execution.result`
    return not (is_for_tasks or is_for_run or frames[-1].f_code.co_name in _ONLY_WAITING)
