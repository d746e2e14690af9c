"""`StreamedRun`: the SDK's `RunResultStreaming` for a run that continues after its approvals."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator, Callable, Coroutine
from typing import Any, Literal

from agents import Runner, RunResultStreaming, StreamEvent


class StreamedRun:
    """Has the attributes of the SDK's latest result. The agent starts when `stream_events` is read.

    Args:
        drive: runs the agent, with the function that it is given in place of `Runner.run`.
    """

    def __init__(self, drive: Callable[[Any], Coroutine[Any, Any, Any]]) -> None:
        self._drive = drive
        self._events: asyncio.Queue[StreamEvent | None] = asyncio.Queue()
        self._task: asyncio.Task[Any] | None = None
        self._result: RunResultStreaming | None = None
        self._stop: str | None = None

    def __getattr__(self, name: str) -> Any:
        if name.startswith("_") or self._result is None:
            raise AttributeError(f"the run has no {name!r} yet; read its stream_events() first")
        return getattr(self._result, name)

    @property
    def is_complete(self) -> bool:
        """Whether the agent has ended."""
        return self._stop == "immediate" or (self._task is not None and self._task.done())

    def cancel(self, mode: Literal["immediate", "after_turn"] = "immediate") -> None:
        """Stop the agent, now or after its turn."""
        self._stop = mode
        if self._result is not None:
            self._result.cancel(mode)
        if self._task is not None and mode == "immediate":
            self._task.cancel()  # it may wait for people

    async def stream_events(self) -> AsyncIterator[StreamEvent]:
        """Yield the SDK's events. Those of a model's response come once it is stored."""
        if self._task is None:
            if self.is_complete:
                return
            self._task = asyncio.create_task(self._drive(self._run))
            self._task.add_done_callback(lambda _: self._events.put_nowait(None))
        try:
            while (event := await self._events.get()) is not None:
                if self._stop != "immediate":
                    yield event
        except asyncio.CancelledError:
            if not self._task.cancelling():
                self._task.cancel()
            await asyncio.wait([self._task])
            raise
        self._events.put_nowait(None)  # for the next reader
        if not (self._stop and self._task.cancelled()):
            self._task.result()

    async def _run(self, *args: Any, **options: Any) -> RunResultStreaming:
        result = self._result = Runner.run_streamed(*args, **options)
        if self._stop is not None:
            result.cancel("after_turn")
        async for event in result.stream_events():
            self._events.put_nowait(event)
        return result
