"""The checkpointer for the graphs that the function of a node calls."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator, Coroutine, Sequence
from typing import Any

from langgraph.checkpoint.base import WRITES_IDX_MAP, BaseCheckpointSaver

from osprotocol._values.identity.copies import Copier
from osprotocol.agents._langgraph.scratch import Scratch
from osprotocol.agents._langgraph.threads import Questions, Thread, interrupts_in
from osprotocol.errors import WorkflowDefinitionError

_PLACE = ("checkpoint_ns", "checkpoint_id")


class NodeSaver(BaseCheckpointSaver[Any]):
    """The checkpointer of a graph as one step sees it. A replay does not run the step, so its writes are noted.

    Attributes:
        interrupt_ids: at which graphs in the step have stopped.
    """

    def __init__(self, saver: BaseCheckpointSaver[Any]) -> None:
        super().__init__(serde=saver.serde)
        self._saver = saver
        self.questions = saver.questions if isinstance(saver, Scratch | Thread) else Questions()
        self._loop = asyncio.get_running_loop()
        self._noted: list[list[Any]] = []
        self.interrupt_ids: set[str] = set()

    def noted(self, *, is_finished: bool) -> list[list[Any]]:
        """The writes that are still needed. A graph that is named after its task ends with that task."""
        return [one for one in self._noted if not is_finished or ":" not in one[1]["checkpoint_ns"]]

    async def repeat(self, noted: list[list[Any]], config: Any) -> None:
        """Write what an earlier pass noted."""
        for kind, place, *arguments in noted:
            if kind == "writes":
                self.questions.note_writes([(arguments[1], *one) for one in arguments[0]])
            write: Any = self._saver.aput if kind == "checkpoint" else self._saver.aput_writes
            await write({"configurable": {"thread_id": config["configurable"].get("thread_id"), **place}}, *arguments)

    def _note(self, kind: str, config: Any, *arguments: Any) -> None:
        place = {key: config["configurable"].get(key) for key in _PLACE}
        self._noted.append([kind, place, *Copier().copy(arguments)])

    def get_next_version(self, current: Any, channel: None) -> Any:
        return self._saver.get_next_version(current, channel)

    def with_allowlist(self, extra_allowlist: Any) -> NodeSaver:
        self._saver = self._saver.with_allowlist(extra_allowlist)
        return self

    async def aget_tuple(self, config: Any) -> Any:
        return await self._saver.aget_tuple(config)

    def alist(self, config: Any, **options: Any) -> AsyncIterator[Any]:
        return self._saver.alist(config, **options)

    async def aget_delta_channel_history(self, *, config: Any, channels: Sequence[str]) -> Any:
        return await self._saver.aget_delta_channel_history(config=config, channels=channels)

    async def aput(self, config: Any, checkpoint: Any, metadata: Any, new_versions: Any) -> Any:
        changed = {key: one for key, one in checkpoint["channel_values"].items() if key in new_versions}
        self._note("checkpoint", config, {**checkpoint, "channel_values": changed}, metadata, new_versions)
        return await self._saver.aput(config, checkpoint, metadata, new_versions)

    async def aput_writes(
        self, config: Any, writes: Sequence[tuple[str, Any]], task_id: str, task_path: str = ""
    ) -> None:
        self.interrupt_ids.update(one.id for one in interrupts_in(writes))
        kept = [one for one in writes if not (one[0] in WRITES_IDX_MAP and isinstance(one[1], BaseException))]
        self._note("writes", config, kept, task_id, task_path)
        await self._saver.aput_writes(config, writes, task_id, task_path)

    def get_tuple(self, config: Any) -> Any:
        if is_on(self._loop):
            return self._now(self.aget_tuple(config))
        return asyncio.run_coroutine_threadsafe(self.aget_tuple(config), self._loop).result()

    def get_delta_channel_history(self, *, config: Any, channels: Sequence[str]) -> Any:
        return self._now(self.aget_delta_channel_history(config=config, channels=channels))

    def put(self, config: Any, *arguments: Any) -> Any:
        return self._now(self.aput(config, *arguments))

    def put_writes(self, config: Any, writes: Sequence[tuple[str, Any]], task_id: str, task_path: str = "") -> None:
        self._now(self.aput_writes(config, writes, task_id, task_path))

    def _now(self, call: Coroutine[Any, Any, Any]) -> Any:
        """For a graph that is called without ``await``, perhaps while it blocks the loop. Writes never have to wait."""
        try:
            call.send(None)
        except StopIteration as done:
            return done.value
        call.close()
        raise WorkflowDefinitionError("graph.invoke", "blocks the async node that calls it; write await graph.ainvoke")


def is_on(loop: asyncio.AbstractEventLoop) -> bool:
    """Whether this thread is that of the loop."""
    try:
        return asyncio.get_running_loop() is loop
    except RuntimeError:
        return False
