"""`StreamedRun`: the result of `run_streamed` in `agents/openai.py`.

The SDK ends a streamed run whenever a tool needs an approval, and continuing takes a new run with a new
`RunResultStreaming`. `StreamedRun` joins those runs into one stream of events. A background task runs the agent and
puts the events on a queue, which the user's code reads through `stream_events`.
"""

import asyncio
from collections.abc import AsyncIterator, Callable, Coroutine
from typing import Any, Literal

from agents import Runner, RunResultStreaming, StreamEvent


class StreamedRun:
    """A stand-in for `RunResultStreaming` that continues after approvals.

    The agent starts when `stream_events` is first read. Other attributes come from the SDK's latest result.

    Args:
        drive: runs the agent to its end, including approvals. It takes one argument, the function that it must call in
            place of `Runner.run`.
    """

    def __init__(self, drive: Callable[[Any], Coroutine[Any, Any, Any]]) -> None:
        self._drive = drive
        self._events: asyncio.Queue[StreamEvent | None] = asyncio.Queue()
        """The events that have yet to be read. None marks the end of the stream."""
        self._task: asyncio.Task[Any] | None = None
        self._result: RunResultStreaming | None = None
        self._cancel_mode: str | None = None
        """The mode that was passed to `cancel`, or None if the run was not cancelled."""

    def __getattr__(self, name: str) -> Any:
        if name.startswith("_") or self._result is None:
            raise AttributeError(f"the run has no {name!r} yet; read its stream_events() first")
        return getattr(self._result, name)

    @property
    def is_complete(self) -> bool:
        """Whether the agent has ended, or was cancelled with the mode ``immediate``."""
        return self._cancel_mode == "immediate" or (self._task is not None and self._task.done())

    def cancel(self, mode: Literal["immediate", "after_turn"] = "immediate") -> None:
        """Stop the agent, immediately or after its current turn."""
        self._cancel_mode = mode
        if self._result is not None:
            self._result.cancel(mode)
        if self._task is not None and mode == "immediate":
            self._task.cancel()  # The task may be waiting for an approval, where the SDK's cancel has no effect.

    async def stream_events(self) -> AsyncIterator[StreamEvent]:
        """Yield the SDK's events, and raise the agent's error if it fails.

        The events of a model response arrive only after `models.py` has recorded the response. A caller that stops
        reading does not stop the agent, and can call this again for the remaining events.
        """
        if self._task is None:
            # The run was cancelled before it started.
            if self.is_complete:
                return
            self._task = asyncio.create_task(self._drive(self._run_once))
            self._task.add_done_callback(lambda _: self._events.put_nowait(None))
        try:
            while (event := await self._events.get()) is not None:
                if self._cancel_mode != "immediate":
                    yield event
        except asyncio.CancelledError:
            # The reader was cancelled. Stop the agent too, and wait for its cleanup.
            if not self._task.cancelling():
                self._task.cancel()
            await asyncio.wait([self._task])
            raise
        self._events.put_nowait(None)  # Restore the end marker, so that another reader does not wait forever.
        # Raise the task's error, unless it is the cancellation that `cancel` asked for.
        if not (self._cancel_mode and self._task.cancelled()):
            self._task.result()

    async def _run_once(self, *args: Any, **options: Any) -> RunResultStreaming:
        """Run the agent until it ends or needs an approval, like `Runner.run`, and queue its events."""
        result = self._result = Runner.run_streamed(*args, **options)
        # `cancel` was called before this result existed, for example during an approval. The mode ``immediate`` has
        # cancelled this task, so only ``after_turn`` is left to pass on.
        if self._cancel_mode is not None:
            result.cancel("after_turn")
        async for event in result.stream_events():
            self._events.put_nowait(event)
        return result
