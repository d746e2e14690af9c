"""`ThreadSaver`: makes steps of the reads and writes that one call of a graph makes on the user's checkpointer.

A *thread* is LangGraph's term for the series of checkpoints of one conversation. It changes over time, but a replay
must start from the state that the first pass saw, and must not append to the thread again. So a call has three stages:

1. The step ``thread.read`` copies what the graph needs into the journal and into an in-memory checkpointer.
2. The graph runs. Its new checkpoints have other ids in each pass, so they stay in memory, in a `CheckpointLog`.
3. `ThreadSaver.save` records them in the step ``thread.checkpoints``, and the step ``thread.write`` writes those
   recorded checkpoints to the user's checkpointer.

`run_graph` and `_langchain/graphs.py` create a `ThreadSaver` for each call. A *task* is one invocation of a node, and a
*namespace* holds the checkpoints of one graph or subgraph; `checkpoints.py` has LangGraph's other terms.
"""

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
"""The channel in which LangGraph keeps the list of answers to a task's interrupts."""
require_internal(RESUME in WRITES_IDX_MAP, "langgraph-checkpoint", f"the channel {RESUME}")


def interrupts_in(writes: Sequence[tuple[str, Any]]) -> list[Interrupt]:
    """Return the interrupts among a task's ``(channel, value)`` writes. They are in LangGraph's special channels."""
    lists = [value for channel, value in writes if channel in WRITES_IDX_MAP and isinstance(value, list | tuple)]
    return [element for elements in lists for element in elements if isinstance(element, Interrupt)]


class Questions(dict[str, dict[int, str]]):
    """The digest of the question that each answer belongs to, by task id and index of the answer.

    `answers.py` uses it to give each ``interrupt()`` the answer to its own question.
    """

    def note(self, checkpoint: CheckpointTuple | None) -> CheckpointTuple | None:
        """Record the questions that the tasks of a checkpoint are waiting on, and return the checkpoint."""
        if checkpoint is not None:
            self.note_writes(checkpoint.pending_writes or ())
        return checkpoint

    def note_writes(self, writes: Sequence[tuple[str, str, Any]]) -> None:
        """Record the questions of the interrupts among ``(task id, channel, value)`` writes."""
        # The answer to a pending question will be appended, so its index is the number of the task's answers so far.
        answer_count_by_task = {
            task: len(answers) for task, channel, answers in writes if channel == RESUME and isinstance(answers, list)
        }
        for task, channel, value in writes:
            for interrupt in interrupts_in([(channel, value)]):
                answer_index = answer_count_by_task.get(task, 0)
                self.setdefault(task, {})[answer_index] = digest_of(interrupt.value, as_shown=True)


class TemporarySaver(InMemorySaver):
    """An in-memory checkpointer that an adapter has created for one pass. A graph that has one is not wrapped again."""


@dataclass
class _PassState:
    """The state that all `ThreadSaver` objects share in one pass through a workflow's code.

    Attributes:
        suspended: the calls whose stream has yielded a chunk, and has not been asked for the next one.
        restored: the `ThreadSaver._thread_key` of each thread that this pass has written again, because the
            checkpointer lacked it.
        first_ids: maps an interrupt's id in this pass to its id in the first pass, which is the one in the saved
            thread.
        questions: the questions of all interrupts that were read in this pass.
    """

    suspended: list[ThreadSaver] = field(default_factory=list)
    restored: set[str] = field(default_factory=set)
    first_ids: dict[str, str] = field(default_factory=dict)
    questions: Questions = field(default_factory=Questions)


_pass_by_context: WeakKeyDictionary[Context, _PassState] = WeakKeyDictionary()


class ThreadSaver(BaseCheckpointSaver[Any]):
    """Replaces the user's checkpointer for one call of a graph in hosted code. Call `save` when the graph has ended.

    Args:
        saver: the user's checkpointer.
        deltas: the names of the graph's delta channels. LangGraph rebuilds their values from earlier checkpoints.
        content: data that distinguishes this call from concurrent ones, such as its input.

    Attributes:
        id: a random id of this call that is the same in every pass; None until the first read.
        interrupts: the interrupts at which this call has stopped, by the path of their task.
        questions: the `Questions` of every thread that this pass has read, and not only of this thread.
        results: what the steps of each task have returned, by task id. `stopping.py` needs this after a cancel, because
            LangGraph saves a task's result only after its edges have run.
        _token: a string that identifies the user's checkpointer object; see `agents/_object_tokens.py`.
        _configurable: the ``configurable`` of the first read, which names the thread.
        _namespace: the checkpoint namespace of the first read, which is that of the called graph.
        _already_read: the ``(namespace, checkpoint id)`` pairs that have been read. An id of None means the newest
            checkpoint.
        _read_logs: what each read has copied from the user's checkpointer.
        _journaled_values: the serialized values that the journal has from those reads, by digest. `save` omits them.
        _log: the checkpoints and writes that this call has added.
        _local: the in-memory checkpointer that answers the graph's reads.
        _applied_count: how many entries of `_log` have been applied to `_local`.
    """

    def __init__(self, saver: BaseCheckpointSaver[Any], deltas: Collection[str] = (), content: Any = None) -> None:
        super().__init__(serde=saver.serde)
        self.saver = saver
        self.id: str | None = None
        self.interrupts: dict[str, list[Interrupt]] = {}
        self.results: dict[str, list[Any]] = {}
        self._token = token_of(saver)
        self._deltas = deltas
        self._content = content
        self._pass_state = _pass_by_context.setdefault(current_context(), _PassState())
        self.questions = self._pass_state.questions
        self._configurable: dict[str, Any] = {}
        self._namespace = ""
        self._already_read: set[tuple[str, str | None]] = set()
        self._read_logs: list[CheckpointLog] = []
        self._journaled_values: dict[str, list[str]] = {}
        self._log = CheckpointLog(saver.serde)
        self._local = TemporarySaver(serde=saver.serde)
        self._applied_count = 0

    # ---------------------------------------------------- overrides of `BaseCheckpointSaver`, which LangGraph calls

    def get_next_version(self, current: Any, channel: None) -> Any:
        return self.saver.get_next_version(current, channel)

    def with_allowlist(self, extra_allowlist: Collection[tuple[str, ...]]) -> ThreadSaver:
        self.saver = self.saver.with_allowlist(extra_allowlist)
        self.serde = self._local.serde = self._log.serde = self.saver.serde
        return self

    async def aget_tuple(self, config: Any) -> CheckpointTuple | None:
        """Return a checkpoint from memory, after reading it from the user's checkpointer if that may have it."""
        configurable = config["configurable"]
        address = (configurable.get("checkpoint_ns", ""), configurable.get("checkpoint_id"))

        async def read(log: CheckpointLog) -> None:
            if checkpoint := await self.saver.aget_tuple(config):
                # The metadata may name further delta channels, besides those that the caller has passed.
                counted_deltas = checkpoint.metadata.get("counters_since_delta_snapshot") or ()
                await log.copy_from(self.saver, checkpoint, {*self._deltas, *counted_deltas})

        if address not in self._already_read and self._may_be_saved(configurable):
            self._already_read.add(address)
            await self._read(config, read)
        # Bring the in-memory checkpointer up to date with what the call has written since the last read.
        first_unapplied = self._applied_count
        self._applied_count = len(self._log.entries)
        await self._log.apply(self._local, self._configurable, first_unapplied)
        return self.questions.note(await self._local.aget_tuple(config))

    def _may_be_saved(self, configurable: dict[str, Any]) -> bool:
        """Return whether the user's checkpointer may have the checkpoint that `configurable` selects."""
        read_ids = {entry["id"] for read_log in self._read_logs for entry in read_log.entries}
        checkpoint_id = configurable.get("checkpoint_id")
        if checkpoint_id is not None:
            created_ids = {entry["id"] for entry in self._log.entries} - read_ids
            return checkpoint_id not in created_ids
        # A subgraph whose namespace contains a task id, as in ``node:id``, has no saved checkpoints, unless that task
        # comes from a checkpoint that was read.
        if ":" in configurable.get("checkpoint_ns", ""):
            checkpoint_id_by_enclosing_graph = configurable.get("checkpoint_map") or {}
            return read_ids.issuperset(checkpoint_id_by_enclosing_graph.values())
        return True

    async def alist(self, config: Any, **options: Any) -> AsyncIterator[CheckpointTuple]:
        async def read(log: CheckpointLog) -> None:
            whole_thread = {"configurable": {**config["configurable"], "checkpoint_id": None}}
            # A delta channel needs the checkpoints before those that are asked for.
            listed = self.saver.alist(whole_thread) if self._deltas else self.saver.alist(config, **options)
            for checkpoint in reversed([checkpoint async for checkpoint in listed]):
                await log.copy_from(self.saver, checkpoint, ())

        await self._read(config, read)
        async for checkpoint in self._local.alist(config, **options):
            yield checkpoint

    async def aget_delta_channel_history(self, *, config: Any, channels: Sequence[str]) -> Any:
        return await self._local.aget_delta_channel_history(config=config, channels=channels)

    async def aput(self, config: Any, checkpoint: Any, metadata: Any, new_versions: Any) -> Any:
        configurable = config["configurable"]
        namespace = configurable.get("checkpoint_ns", "")
        full_metadata = get_checkpoint_metadata(config, metadata)
        self._log.put(namespace, configurable.get("checkpoint_id"), checkpoint, full_metadata, new_versions)
        saved = {"thread_id": configurable["thread_id"], "checkpoint_ns": namespace, "checkpoint_id": checkpoint["id"]}
        return {"configurable": saved}

    async def aput_writes(
        self, config: Any, writes: Sequence[tuple[str, Any]], task_id: str, task_path: str = ""
    ) -> None:
        configurable = config["configurable"]
        namespace = configurable.get("checkpoint_ns", "")
        self._log.put_writes(namespace, configurable["checkpoint_id"], writes, task_id, task_path)
        if namespace == self._namespace and (interrupts := interrupts_in(writes)):
            self.interrupts[task_path] = interrupts

    async def _read(self, config: Any, read: Callable[[CheckpointLog], Awaitable[None]]) -> None:
        """Run `read`, which copies checkpoints into a log, as a step, and load the recorded log into memory.

        Inside another step, `read` is called directly.
        """
        namespace = config["configurable"].get("checkpoint_ns", "")
        if self.id is None:
            self._configurable = dict(config["configurable"])
            self._namespace = namespace

        async def body() -> dict[str, Any]:
            # The code may be in the middle of another call's stream on this thread, and expects to see its progress.
            for other in self._pass_state.suspended:
                if other is not self and other._thread_key == self._thread_key:
                    await other.write_unfinished()
            log = CheckpointLog(self.serde)
            await read(log)
            return {"id": random_uuid(), "log": log.dump()}

        # The thread id must not identify the step, because the code may generate a random one in each pass.
        # So the first read is recognized by its `content` alone, and later reads by the id that it has recorded.
        step_identity = None if self.id is None else {"id": self.id, "namespace": namespace}
        content = [str(self._configurable["thread_id"]), self._content]
        if is_hosted():
            outcome = await as_step("thread.read", step_identity, body, raises=(Exception,), content=content)
        else:
            outcome = await body()
        self.id = self.id or outcome["id"]
        read_log = CheckpointLog(self.serde, **outcome["log"])
        self._read_logs.append(read_log)
        if is_hosted():  # The journal does not have what was read inside another step.
            self._journaled_values |= read_log.values
        await read_log.apply(self._local, self._configurable)

    # ------------------------------------------------------------------ saving the call

    @property
    def _thread_key(self) -> str:
        """A string that identifies the checkpointer object and the thread in it."""
        return f"{self._token} {self._configurable.get('thread_id')}"

    async def save(self, *, has_failed: bool = False, is_stopped: bool = False) -> str | None:
        """Write the call's checkpoints to the user's checkpointer, unless an earlier pass has done so.

        Args:
            has_failed: whether the graph raised. The steps then have another identity, so that a retry of the run does
                not reuse them in place of its own.
            is_stopped: whether the graph was cancelled.

        Returns:
            The id of the last checkpoint, or None if the call has added none.
        """
        if not self._log.entries:
            return None
        journaled_values = self._journaled_values
        step_identity = [self.id, "failed"] if has_failed else self.id
        interrupts = [
            interrupt for _, task_interrupts in sorted(self.interrupts.items()) for interrupt in task_interrupts
        ]

        # The prefix of a stopped turn tells a retry of the run that the step undoes nothing.
        def named(name: str) -> str:
            return stopped_turn_name(name) if is_stopped else name

        async def record() -> dict[str, Any]:
            return {"log": self._log.dump(journaled_values), "interrupts": [interrupt.id for interrupt in interrupts]}

        # Use the recorded log from here on. On replay, it is that of the first pass, and not `self._log`.
        recorded = await as_step(named("thread.checkpoints"), step_identity, record)
        log = CheckpointLog(self.serde, recorded["log"]["entries"], journaled_values | recorded["log"]["values"])
        # The saved thread has the interrupt ids of the first pass. Give those to the caller's interrupt objects, and
        # keep the mapping for `with_saved_interrupt_ids`.
        for interrupt, first_id in zip(interrupts, recorded["interrupts"], strict=False):
            self._pass_state.first_ids[interrupt.id] = first_id
            interrupt.id = first_id
        last_id = log.last_id(self._namespace)

        async def write() -> str:
            await self._write(log)
            return self._thread_key

        written_thread_key = await as_step(named("thread.write"), step_identity, write, raises=(Exception,))
        # A replayed write may have gone to another checkpointer object or thread, such as one that was in memory before
        # a restart.
        went_elsewhere = written_thread_key != self._thread_key
        if went_elsewhere and last_id is not None and await self._is_thread_behind(last_id):
            self._pass_state.restored.add(self._thread_key)
            await self._write(log)
        return last_id

    async def _is_thread_behind(self, last_id: str) -> bool:
        """Return whether the user's checkpointer lacks what this call has added, up to the checkpoint `last_id`."""
        head_id = await self._head_id()
        if head_id is None:
            return True
        if head_id == last_id:
            # If this pass has restored that checkpoint for an earlier call, it lacks any writes that this call added.
            return self._thread_key in self._pass_state.restored
        return head_id < last_id  # Checkpoint ids sort by time.

    @property
    def latest_config(self) -> Any:
        """The config that selects the call's newest checkpoint; None if the call has written nothing."""
        configurable = {"thread_id": self._configurable.get("thread_id"), "checkpoint_ns": self._namespace}
        return {"configurable": configurable} if self._log.entries else None

    @property
    def in_memory(self) -> TemporarySaver:
        """The in-memory checkpointer, as of the last read. Reading from it makes no step."""
        return self._local

    def with_saved_interrupt_ids(self, graph_input: Any) -> Any:
        """Return the input for the call. If it answers interrupts by id, use the ids that the saved thread has."""
        if not isinstance(graph_input, Command) or not isinstance(graph_input.resume, dict):
            return graph_input
        resume = {self._pass_state.first_ids.get(key, key): answer for key, answer in graph_input.resume.items()}
        return Command(graph=graph_input.graph, update=graph_input.update, resume=resume, goto=graph_input.goto)

    def suspend(self) -> None:
        """Note that the call's stream is yielding a chunk. Nothing is paused.

        Until `proceed`, another call that reads this thread first calls `write_unfinished`, to see the progress.
        """
        self._pass_state.suspended.append(self)

    def proceed(self) -> None:
        """Note that the code has asked for the stream's next chunk, which ends `suspend`."""
        self._pass_state.suspended.remove(self)

    async def write_unfinished(self) -> None:
        """Write the checkpoints so far without a step, unless the thread has newer ones, as it does on replay."""
        ids = {entry["id"] for log in (*self._read_logs, self._log) for entry in log.entries}
        # A newest checkpoint that this call does not know is from an earlier pass or from another call.
        if self._log.entries and await self._head_id() in (None, *ids):
            await self._write(self._log)

    async def _head_id(self) -> str | None:
        """Return the id of the thread's newest checkpoint in the user's checkpointer, or None if it has none."""
        newest = await self.saver.aget_tuple(self._config(self._namespace, None))
        return None if newest is None else newest.checkpoint["id"]

    async def _write(self, log: CheckpointLog) -> None:
        """Write a log to the user's checkpointer, preceded by any checkpoints that were read and that it now lacks."""
        for read_log in self._read_logs:
            if not read_log.entries:
                continue
            last_entry = read_log.entries[-1]
            saved = await self.saver.aget_tuple(self._config(last_entry["namespace"], last_entry["id"]))
            if saved is None:
                await read_log.apply(self.saver, self._configurable)
        await log.apply(self.saver, self._configurable)

    def _config(self, namespace: str, id: str | None) -> dict[str, Any]:
        """Return the config that selects a checkpoint of the thread. An `id` of None selects the newest."""
        return {"configurable": {**self._configurable, "checkpoint_ns": namespace, "checkpoint_id": id}}
