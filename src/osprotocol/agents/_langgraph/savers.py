"""The checkpointer for graphs that a node's function calls from inside its step.

Such an inner graph inherits the outer graph's checkpointer, and needs its checkpoints to continue after an interrupt.
But a replay skips the step, so the checkpoints would be missing. `NodeSaver` therefore notes every write. `steps.py`
stores the result of `writes_for_replay` with the step, and passes it to `replay_writes` on replay.
"""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator, Coroutine, Sequence
from typing import Any

from langgraph.checkpoint.base import WRITES_IDX_MAP, BaseCheckpointSaver

from osprotocol._values.identity.copies import Copier
from osprotocol.agents._langgraph.scratch import ScratchSaver
from osprotocol.agents._langgraph.threads import Questions, ThreadSaver, interrupts_in
from osprotocol.errors import WorkflowDefinitionError

_ADDRESS_KEYS = ("checkpoint_ns", "checkpoint_id")
"""The keys of ``configurable`` that identify a checkpoint within a thread."""


class NodeSaver(BaseCheckpointSaver[Any]):
    """Wraps a graph's checkpointer for one step, and notes the writes that pass through it.

    Attributes:
        questions: which question each answer to an interrupt belongs to; shared with the wrapped checkpointer.
        interrupt_ids: the ids of the interrupts at which graphs inside the step have stopped.
        _noted_writes: the writes, in a form that is stored. Each is ``["checkpoint", address, checkpoint, metadata,
            new_versions]`` or ``["writes", address, writes, task_id, task_path]``, where the address has the keys
            `_ADDRESS_KEYS`.
    """

    def __init__(self, saver: BaseCheckpointSaver[Any]) -> None:
        super().__init__(serde=saver.serde)
        self._saver = saver
        self.questions = saver.questions if isinstance(saver, ScratchSaver | ThreadSaver) else Questions()
        self._loop = asyncio.get_running_loop()
        self._noted_writes: list[list[Any]] = []
        self.interrupt_ids: set[str] = set()

    def writes_for_replay(self, *, is_finished: bool) -> list[list[Any]]:
        """Return the writes that a replay needs. `is_finished` says whether the node has returned.

        An inner graph whose namespace contains a task id (``node:id``) ends with that task, so its writes are only
        needed while the node is unfinished.
        """
        return [entry for entry in self._noted_writes if not is_finished or ":" not in entry[1]["checkpoint_ns"]]

    async def replay_writes(self, noted: list[list[Any]], config: Any) -> None:
        """Apply the writes that an earlier pass has noted, to the thread that `config` names."""
        for kind, address, *arguments in noted:
            if kind == "writes":
                # The arguments begin with the ``(channel, value)`` pairs and the task id.
                self.questions.note_writes([(arguments[1], *channel_write) for channel_write in arguments[0]])
            write: Any = self._saver.aput if kind == "checkpoint" else self._saver.aput_writes
            await write({"configurable": {"thread_id": config["configurable"].get("thread_id"), **address}}, *arguments)

    def _note(self, kind: str, config: Any, *arguments: Any) -> None:
        address = {key: config["configurable"].get(key) for key in _ADDRESS_KEYS}
        self._noted_writes.append([kind, address, *Copier().copy(arguments)])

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
        changed_values = {key: value for key, value in checkpoint["channel_values"].items() if key in new_versions}
        self._note("checkpoint", config, {**checkpoint, "channel_values": changed_values}, metadata, new_versions)
        return await self._saver.aput(config, checkpoint, metadata, new_versions)

    async def aput_writes(
        self, config: Any, writes: Sequence[tuple[str, Any]], task_id: str, task_path: str = ""
    ) -> None:
        self.interrupt_ids.update(interrupt.id for interrupt in interrupts_in(writes))
        # LangGraph saves a task's error to one of its special channels (`WRITES_IDX_MAP`). That is not noted.
        writes_without_errors = [
            write for write in writes if not (write[0] in WRITES_IDX_MAP and isinstance(write[1], BaseException))
        ]
        self._note("writes", config, writes_without_errors, task_id, task_path)
        await self._saver.aput_writes(config, writes, task_id, task_path)

    def get_tuple(self, config: Any) -> Any:
        if is_on_loop(self._loop):
            return self._run_without_waiting(self.aget_tuple(config))
        return asyncio.run_coroutine_threadsafe(self.aget_tuple(config), self._loop).result()

    def get_delta_channel_history(self, *, config: Any, channels: Sequence[str]) -> Any:
        return self._run_without_waiting(self.aget_delta_channel_history(config=config, channels=channels))

    def put(self, config: Any, *arguments: Any) -> Any:
        return self._run_without_waiting(self.aput(config, *arguments))

    def put_writes(self, config: Any, writes: Sequence[tuple[str, Any]], task_id: str, task_path: str = "") -> None:
        self._run_without_waiting(self.aput_writes(config, writes, task_id, task_path))

    def _run_without_waiting(self, call: Coroutine[Any, Any, Any]) -> Any:
        """Run a coroutine to its end without an event loop, for a graph that is called synchronously.

        The caller may be blocking the loop, so waiting could deadlock. Writes never have to wait; a read that does
        raises `WorkflowDefinitionError`.
        """
        try:
            call.send(None)
        except StopIteration as done:
            return done.value
        call.close()
        raise WorkflowDefinitionError("graph.invoke", "blocks the async node that calls it; write await graph.ainvoke")


def is_on_loop(loop: asyncio.AbstractEventLoop) -> bool:
    """Return whether the current thread is running this event loop."""
    try:
        return asyncio.get_running_loop() is loop
    except RuntimeError:
        return False
