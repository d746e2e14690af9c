"""The checkpointer for graphs that a node's function calls from inside its step.

Such an inner graph inherits the outer graph's checkpointer, and needs its checkpoints to continue after an interrupt.
But a replay skips the step, so the checkpoints would be missing. `NodeSaver` therefore notes every write. `steps.py`
stores the result of `writes_for_replay` with the step, and passes it to `replay_writes` on replay.
"""

import asyncio
from collections.abc import AsyncIterator, Coroutine, Sequence
from typing import Any, TypeAlias

from langgraph.checkpoint.base import WRITES_IDX_MAP, BaseCheckpointSaver

from osprotocol._values.identity.copies import Copier
from osprotocol.agents._langgraph.scratch import ScratchSaver
from osprotocol.agents._langgraph.threads import Questions, ThreadSaver, interrupts_in
from osprotocol.errors import WorkflowDefinitionError

_ADDRESS_KEYS = ("checkpoint_ns", "checkpoint_id")
"""The keys of ``configurable`` that identify a checkpoint within a thread, LangGraph's term for a conversation."""

NotedWrite: TypeAlias = list[Any]
"""One call that wrote to the checkpointer, as ``[kind, address, *arguments]``. Journals store this form.

- For `aput`: ``["checkpoint", address, checkpoint, metadata, new_versions]``
- For `aput_writes`: ``["writes", address, writes, task_id, task_path]``

The address is a dict with the keys `_ADDRESS_KEYS`.
"""


def writing_task_ids(noted: list[NotedWrite]) -> set[str]:
    """Return the ids of the LangGraph tasks that have saved writes."""
    task_ids = set()
    for kind, _address, *arguments in noted:
        if kind == "writes":
            _writes, task_id, _task_path = arguments
            task_ids.add(task_id)
    return task_ids


class NodeSaver(BaseCheckpointSaver[Any]):
    """Wraps a graph's checkpointer for one step, and notes the writes that pass through it.

    Attributes:
        questions: which question each answer to an interrupt belongs to; shared with the wrapped checkpointer.
        interrupt_ids: the ids of the interrupts at which graphs inside the step have stopped.
        _noted_writes: the writes so far.
    """

    def __init__(self, saver: BaseCheckpointSaver[Any]) -> None:
        super().__init__(serde=saver.serde)
        self._saver = saver
        self.questions = saver.questions if isinstance(saver, ScratchSaver | ThreadSaver) else Questions()
        self._loop = asyncio.get_running_loop()
        self._noted_writes: list[NotedWrite] = []
        self.interrupt_ids: set[str] = set()

    def writes_for_replay(self, *, is_finished: bool) -> list[NotedWrite]:
        """Return the writes that a replay needs. `is_finished` says whether the node has returned.

        The writes of an inner graph that ends with its task are only needed while the node is unfinished.
        """
        if not is_finished:
            return list(self._noted_writes)
        return [noted for noted in self._noted_writes if not _ends_with_its_task(noted)]

    async def replay_writes(self, noted: list[NotedWrite], config: Any) -> None:
        """Apply the writes that an earlier pass has noted, to the thread that `config` names."""
        for kind, address, *arguments in noted:
            target = {"configurable": {"thread_id": config["configurable"].get("thread_id"), **address}}
            if kind == "checkpoint":
                await self._saver.aput(target, *arguments)
            else:
                writes, task_id, task_path = arguments
                self.questions.note_writes([(task_id, channel, value) for channel, value in writes])
                await self._saver.aput_writes(target, writes, task_id, task_path)

    def _note(self, kind: str, config: Any, *arguments: Any) -> None:
        address = {key: config["configurable"].get(key) for key in _ADDRESS_KEYS}
        self._noted_writes.append([kind, address, *Copier().copy(arguments)])

    # ------------------------------------------------- overrides of `BaseCheckpointSaver`, which LangGraph calls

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
        # `new_versions` names the channels that have changed. Earlier checkpoints have the values of the others.
        changed_values = {key: value for key, value in checkpoint["channel_values"].items() if key in new_versions}
        self._note("checkpoint", config, {**checkpoint, "channel_values": changed_values}, metadata, new_versions)
        return await self._saver.aput(config, checkpoint, metadata, new_versions)

    async def aput_writes(
        self, config: Any, writes: Sequence[tuple[str, Any]], task_id: str, task_path: str = ""
    ) -> None:
        self.interrupt_ids.update(interrupt.id for interrupt in interrupts_in(writes))
        writes_without_errors = [write for write in writes if not _is_task_error(*write)]
        self._note("writes", config, writes_without_errors, task_id, task_path)
        await self._saver.aput_writes(config, writes, task_id, task_path)

    def get_tuple(self, config: Any) -> Any:
        # A worker thread can wait for the event loop. The loop's own thread cannot.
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


def _ends_with_its_task(noted: NotedWrite) -> bool:
    """Return whether a write belongs to a graph whose namespace contains a task id, as in ``node:id``."""
    _kind, address, *_arguments = noted
    return ":" in address["checkpoint_ns"]


def _is_task_error(channel: str, value: Any) -> bool:
    """Return whether a write is a task's error, which LangGraph saves to one of its special channels."""
    return channel in WRITES_IDX_MAP and isinstance(value, BaseException)


def is_on_loop(loop: asyncio.AbstractEventLoop) -> bool:
    """Return whether the current thread is running this event loop."""
    try:
        return asyncio.get_running_loop() is loop
    except RuntimeError:
        return False
