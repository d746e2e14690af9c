"""`Thread`: one call of a graph reads and writes the user's checkpointer in steps.

The call starts from what it read on the first pass, whatever became of the thread since. Its checkpoints have new ids
on each pass, so they stay in memory until it ends. Then they are stored in the journal, and written from there, once.
"""

from __future__ import annotations

from collections.abc import AsyncIterator, Awaitable, Callable, Collection, Sequence
from dataclasses import dataclass, field
from typing import Any
from weakref import WeakKeyDictionary

from langgraph.checkpoint.base import WRITES_IDX_MAP, BaseCheckpointSaver, CheckpointTuple, get_checkpoint_metadata
from langgraph.checkpoint.memory import InMemorySaver
from langgraph.types import Command, Interrupt

from osprotocol._foundation.ids import random_uuid
from osprotocol._runtime.adapters import stopped_turn_name
from osprotocol.agents._hosted import as_step, is_hosted
from osprotocol.agents._internals import require_internal
from osprotocol.agents._langgraph.checkpoints import CheckpointLog
from osprotocol.agents._langgraph.state import digest_of
from osprotocol.agents._object_tokens import token_of
from osprotocol.context import Context, current_context

RESUME = "__resume__"
"""The channel that has the answers of a task."""
require_internal(RESUME in WRITES_IDX_MAP, "langgraph-checkpoint", f"the channel {RESUME}")


def interrupts_in(writes: Sequence[tuple[str, Any]]) -> list[Interrupt]:
    """The interrupts among the writes of a task."""
    lists = [value for channel, value in writes if channel in WRITES_IDX_MAP and isinstance(value, list | tuple)]
    return [one for several in lists for one in several if isinstance(one, Interrupt)]


class Questions(dict[str, dict[int, str]]):
    """For each task that was resumed, the digest of the question that each of its answers is for."""

    def note(self, found: CheckpointTuple | None) -> CheckpointTuple | None:
        """Note what the tasks of a checkpoint wait for, and return it."""
        self.note_writes((found and found.pending_writes) or ())
        return found

    def note_writes(self, writes: Sequence[tuple[str, str, Any]]) -> None:
        """Note the interrupts among writes, each of which has a task, a channel and a value."""
        counts = {task: len(one) for task, channel, one in writes if channel == RESUME and isinstance(one, list)}
        for task, channel, value in writes:
            for asked in interrupts_in([(channel, value)]):
                self.setdefault(task, {})[counts.get(task, 0)] = digest_of(asked.value, as_shown=True)


class OwnSaver(InMemorySaver):
    """A checkpointer that lives for one pass. A graph that has one is left as it is."""


@dataclass
class _Pass:
    """What the calls of one pass through a workflow's code know of each other.

    Attributes:
        suspended: calls whose stream the code has not read to its end.
        restored: the threads that a checkpointer had lost.
        first_ids: for the id of an interrupt, the one that it had on the first pass.
    """

    suspended: list[Thread] = field(default_factory=list)
    restored: set[str] = field(default_factory=set)
    first_ids: dict[str, str] = field(default_factory=dict)
    questions: Questions = field(default_factory=Questions)


_pass_by_context: WeakKeyDictionary[Context, _Pass] = WeakKeyDictionary()


class Thread(BaseCheckpointSaver[Any]):
    """Takes the place of a checkpointer for one call of a graph, in code that `ctx.host` runs. `save` ends it.

    Args:
        saver: the user's checkpointer.
        deltas: the names of the graph's delta channels.
        content: tells the call from others at the same time.

    Attributes:
        id: the same on each pass, once the thread has been read.
        interrupts: where the call has stopped, by the path of the task.
        results: by the id of a task, what its steps returned. LangGraph writes that only after the edges.
    """

    def __init__(self, saver: BaseCheckpointSaver[Any], deltas: Collection[str] = (), content: Any = None) -> None:
        super().__init__(serde=saver.serde)
        self.saver = saver
        self.id: str | None = None
        self.interrupts: dict[str, list[Interrupt]] = {}
        self.results: dict[str, list[Any]] = {}
        self._token, self._deltas, self._content = token_of(saver), deltas, content
        self._pass = _pass_by_context.setdefault(current_context(), _Pass())
        self.questions = self._pass.questions
        self._configurable: dict[str, Any] = {}
        self._namespace = ""
        self._asked: set[tuple[str, str | None]] = set()
        self._bases: list[CheckpointLog] = []
        self._journaled: dict[str, list[str]] = {}
        self._log = CheckpointLog(saver.serde)
        self._local, self._applied = OwnSaver(serde=saver.serde), 0

    # ------------------------------------------------------------ the checkpointer

    def get_next_version(self, current: Any, channel: None) -> Any:
        return self.saver.get_next_version(current, channel)

    def with_allowlist(self, extra_allowlist: Collection[tuple[str, ...]]) -> Thread:
        self.saver = self.saver.with_allowlist(extra_allowlist)
        self.serde = self._local.serde = self._log.serde = self.saver.serde
        return self

    async def aget_tuple(self, config: Any) -> CheckpointTuple | None:
        place = config["configurable"]
        namespace, id = place.get("checkpoint_ns", ""), place.get("checkpoint_id")

        async def read(log: CheckpointLog) -> None:
            if found := await self.saver.aget_tuple(config):
                counted = found.metadata.get("counters_since_delta_snapshot") or ()
                await log.copy(self.saver, found, {*self._deltas, *counted})

        own = {entry["id"] for entry in self._log.entries}
        read_ids = {entry["id"] for base in self._bases for entry in base.entries}
        # A subgraph that is named after its task has no past, unless that task comes from a checkpoint that was read.
        is_new = ":" in namespace and not read_ids.issuperset((place.get("checkpoint_map") or {}).values())
        if (namespace, id) not in self._asked and id not in own - read_ids and not (is_new and id is None):
            self._asked.add((namespace, id))
            await self._read(config, read)
        start, self._applied = self._applied, len(self._log.entries)
        await self._log.apply(self._local, self._configurable, start)
        return self.questions.note(await self._local.aget_tuple(config))

    async def alist(self, config: Any, **options: Any) -> AsyncIterator[CheckpointTuple]:
        async def read(log: CheckpointLog) -> None:
            whole = {"configurable": {**config["configurable"], "checkpoint_id": None}}
            # A delta channel needs the checkpoints before those that are asked for.
            listed = self.saver.alist(whole) if self._deltas else self.saver.alist(config, **options)
            for found in reversed([one async for one in listed]):
                await log.copy(self.saver, found, ())

        await self._read(config, read)
        async for one in self._local.alist(config, **options):
            yield one

    async def aget_delta_channel_history(self, *, config: Any, channels: Sequence[str]) -> Any:
        return await self._local.aget_delta_channel_history(config=config, channels=channels)

    async def aput(self, config: Any, checkpoint: Any, metadata: Any, new_versions: Any) -> Any:
        place = config["configurable"]
        namespace, known = place.get("checkpoint_ns", ""), get_checkpoint_metadata(config, metadata)
        self._log.put(namespace, place.get("checkpoint_id"), checkpoint, known, new_versions)
        saved = {"thread_id": place["thread_id"], "checkpoint_ns": namespace, "checkpoint_id": checkpoint["id"]}
        return {"configurable": saved}

    async def aput_writes(
        self, config: Any, writes: Sequence[tuple[str, Any]], task_id: str, task_path: str = ""
    ) -> None:
        place = config["configurable"]
        namespace = place.get("checkpoint_ns", "")
        self._log.put_writes(namespace, place["checkpoint_id"], writes, task_id, task_path)
        if namespace == self._namespace and (interrupts := interrupts_in(writes)):
            self.interrupts[task_path] = interrupts

    async def _read(self, config: Any, read: Callable[[CheckpointLog], Awaitable[None]]) -> None:
        namespace = config["configurable"].get("checkpoint_ns", "")
        if self.id is None:
            self._configurable, self._namespace = dict(config["configurable"]), namespace

        async def body() -> dict[str, Any]:
            for other in self._pass.suspended:
                if other is not self and other._place == self._place:
                    await other.write_unfinished()
            await read(log := CheckpointLog(self.serde))
            return {"id": random_uuid(), "log": log.dump()}

        # The id of the thread is no part of the call: the code may make a random one on each pass.
        call = None if self.id is None else {"id": self.id, "namespace": namespace}
        content = [str(self._configurable["thread_id"]), self._content]
        found = await (
            as_step("thread.read", call, body, raises=(Exception,), content=content) if is_hosted() else body()
        )
        self.id = self.id or found["id"]
        self._bases.append(base := CheckpointLog(self.serde, **found["log"]))
        if is_hosted():  # a replay does not have what was read within another step
            self._journaled |= base.values
        await base.apply(self._local, self._configurable)

    # ------------------------------------------------------------------ its end

    @property
    def _place(self) -> str:
        return f"{self._token} {self._configurable.get('thread_id')}"

    async def save(self, *, has_failed: bool = False, is_stopped: bool = False) -> str | None:
        """Write the checkpoints of the call, unless an earlier pass did. Returns the id of the last one.

        What a call that `has_failed` writes does not stand for what its retry has to write. One that `is_stopped` was
        cancelled.
        """
        if not self._log.entries:
            return None
        known, call = self._journaled, [self.id, "failed"] if has_failed else self.id
        interrupts = [one for _, several in sorted(self.interrupts.items()) for one in several]

        def named(name: str) -> str:
            return stopped_turn_name(name) if is_stopped else name

        async def record() -> dict[str, Any]:
            return {"log": self._log.dump(known), "interrupts": [one.id for one in interrupts]}

        async def write() -> str:
            await self._write(log)
            return self._place

        found = await as_step(named("thread.checkpoints"), call, record)
        log = CheckpointLog(self.serde, found["log"]["entries"], known | found["log"]["values"])
        for interrupt, id in zip(interrupts, found["interrupts"], strict=False):
            self._pass.first_ids[interrupt.id], interrupt.id = id, id
        last = log.last_id(self._namespace)
        if await as_step(named("thread.write"), call, write, raises=(Exception,)) != self._place and last is not None:
            head = await self._head()
            if head is None or head < last or (head == last and self._place in self._pass.restored):
                self._pass.restored.add(self._place)
                await self._write(log)
        return last

    @property
    def latest(self) -> Any:
        """The config of the call's newest checkpoint; None if it has written nothing."""
        place = {"thread_id": self._configurable.get("thread_id"), "checkpoint_ns": self._namespace}
        return {"configurable": place} if self._log.entries else None

    @property
    def in_memory(self) -> OwnSaver:
        """The checkpoints as of the last read. Reading them makes no step."""
        return self._local

    def resuming(self, given: Any) -> Any:
        """The input of the call. If it answers interrupts by their ids, it has those that the thread knows."""
        if not isinstance(given, Command) or not isinstance(given.resume, dict):
            return given
        resume = {self._pass.first_ids.get(key, key): answer for key, answer in given.resume.items()}
        return Command(graph=given.graph, update=given.update, resume=resume, goto=given.goto)

    def suspend(self) -> None:
        """The code has a chunk of the stream, and may read the thread before it asks for the next one, or never ask."""
        self._pass.suspended.append(self)

    def proceed(self) -> None:
        """The code asks for the next chunk."""
        self._pass.suspended.remove(self)

    async def write_unfinished(self) -> None:
        """Write the checkpoints that there are so far, unless the thread has moved on, as it has on replay."""
        ids = {entry["id"] for log in (*self._bases, self._log) for entry in log.entries}
        if self._log.entries and await self._head() in (None, *ids):
            await self._write(self._log)

    async def _head(self) -> str | None:
        found = await self.saver.aget_tuple(self._config(self._namespace, None))
        return None if found is None else found.checkpoint["id"]

    async def _write(self, log: CheckpointLog) -> None:
        for base in self._bases:
            last = base.entries[-1] if base.entries else None
            if last and await self.saver.aget_tuple(self._config(last["namespace"], last["id"])) is None:
                await base.apply(self.saver, self._configurable)
        await log.apply(self.saver, self._configurable)

    def _config(self, namespace: str, id: str | None) -> dict[str, Any]:
        return {"configurable": {**self._configurable, "checkpoint_ns": namespace, "checkpoint_id": id}}
