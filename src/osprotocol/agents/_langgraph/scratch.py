"""`ScratchSaver`: an in-memory checkpointer for one call of a graph that was compiled without one.

LangGraph can only continue after an interrupt if it has a checkpointer, so the adapters supply this one. Nothing in it
is durable: a replay runs the graph again and rebuilds the checkpoints from the recorded steps.

It extends LangGraph's `InMemorySaver`, and deletes from that class's dicts: ``storage[thread][namespace][checkpoint
id]`` has the checkpoints, ``blobs[thread, namespace, channel, version]`` the values of the state, and ``writes[thread,
namespace, checkpoint id]`` what tasks have written. The thread id is always "".
"""

from collections import defaultdict
from collections.abc import Callable, Collection, Sequence
from typing import Any, NamedTuple

from langgraph.types import Interrupt

from osprotocol._values.state.list_cache import ListCache
from osprotocol.agents._langgraph.threads import Questions, TemporarySaver, interrupts_in


class _AlreadyCopied(NamedTuple):
    """Marks a value that was already copied, so that `_CopyingSerializer` stores it as it is."""

    value: Any


class _CopyingSerializer(NamedTuple):
    """A LangGraph serializer that only copies, since a graph without a checkpointer may hold any object."""

    copy: Callable[[Any], Any]

    def dumps_typed(self, value: Any) -> tuple[str, Any]:
        return "object", value.value if isinstance(value, _AlreadyCopied) else self.copy(value)

    def loads_typed(self, data: tuple[str, Any]) -> Any:
        _type_name, value = data
        return self.copy(value)


def _copy_containers(value: Any, depth: int = 3) -> Any:
    """Copy the outer `depth` levels of dicts and lists, which LangGraph keeps changing after it has saved them."""
    if depth == 0:
        return value
    if type(value) is dict:
        return {key: _copy_containers(element, depth - 1) for key, element in value.items()}
    if type(value) is list:
        return [_copy_containers(element, depth - 1) for element in value]
    return value


class ScratchSaver(TemporarySaver):
    """Keeps the checkpoint at which one call of a graph has stopped.

    The call continues only from its newest checkpoint, so the values of earlier ones are dropped to save memory. Their
    records and the writes of delta channels stay. `checkpoints.py` explains LangGraph's terms.

    Args:
        copy: copies a value when it is saved or loaded.

    Attributes:
        questions: which question each answer to an interrupt belongs to; `answers.py` reads it.
        _interrupts_by_path: the interrupts of the outermost graph that have not been taken, by the path of their task.
        _list_cache_by_channel: for each channel, a cache that avoids copying the unchanged start of a long list again.
        _versions: the newest stored version, by namespace and channel.
        _subgraphs_by_checkpoint: the namespaces of subgraphs, by the id of each outer checkpoint that they run under.
    """

    def __init__(self, copy: Callable[[Any], Any] = _copy_containers) -> None:
        super().__init__(serde=_CopyingSerializer(copy))
        self.questions = Questions()
        self._interrupts_by_path: dict[str, list[Interrupt]] = {}
        self._list_cache_by_channel: dict[str, ListCache] = defaultdict(lambda: ListCache(copy))
        self._versions: dict[str, dict[str, Any]] = defaultdict(dict)
        self._subgraphs_by_checkpoint: dict[str, set[str]] = defaultdict(set)

    def take_interrupts(self) -> list[tuple[str, Interrupt]]:
        """Return and forget the interrupts since the last call, as sorted ``(task path, interrupt)`` pairs."""
        interrupts_by_path, self._interrupts_by_path = self._interrupts_by_path, {}
        return [
            (path, interrupt) for path, interrupts in sorted(interrupts_by_path.items()) for interrupt in interrupts
        ]

    def get_tuple(self, config: Any) -> Any:
        return self.questions.note(super().get_tuple(_with_empty_thread_id(config)))

    def get_delta_channel_history(self, *, config: Any, channels: Sequence[str]) -> Any:
        return super().get_delta_channel_history(config=_with_empty_thread_id(config), channels=channels)

    def put(self, config: Any, checkpoint: Any, metadata: Any, new_versions: Any) -> Any:
        values = dict(checkpoint["channel_values"])
        for channel in new_versions:
            if type(values.get(channel)) is list:
                values[channel] = _AlreadyCopied(self._list_cache_by_channel[channel].convert(values[channel]))
        saved = super().put(
            _with_empty_thread_id(config), {**checkpoint, "channel_values": values}, metadata, new_versions
        )
        namespace = config["configurable"]["checkpoint_ns"]
        previous_id = config["configurable"].get("checkpoint_id")
        # A subgraph whose namespace contains a task id ends with that task. It can be dropped once the outer graph has
        # a newer checkpoint.
        if ":" in namespace:
            for outer_checkpoint_id in metadata.get("parents", {}).values():
                self._subgraphs_by_checkpoint[outer_checkpoint_id].add(namespace)
        # Only the history of channels with a value in this checkpoint can be dropped. A delta channel has none, and
        # LangGraph rebuilds it from all earlier writes.
        channels_with_values = values.keys()
        self._drop_values(
            namespace, {channel: new_versions[channel] for channel in channels_with_values & new_versions.keys()}
        )
        if previous_id != checkpoint["id"]:
            self._drop_writes(namespace, previous_id, channels_with_values)
            for finished_namespace in self._subgraphs_by_checkpoint.pop(previous_id, ()):
                self._drop_namespace(finished_namespace)
        return saved

    def _drop_values(self, namespace: str, new_versions: dict[str, Any]) -> None:
        """Delete the stored values that these new versions of channels replace."""
        for channel, version in new_versions.items():
            replaced = self._versions[namespace].get(channel)
            self._versions[namespace][channel] = version
            if replaced != version:
                self.blobs.pop(("", namespace, channel, replaced), None)

    def _drop_writes(self, namespace: str, checkpoint_id: str, channels: Collection[str]) -> None:
        """Delete what tasks wrote to these channels after a checkpoint, since a newer checkpoint includes it."""
        writes = self.writes.get(("", namespace, checkpoint_id), {})
        for key, (_, channel, *_) in list(writes.items()):
            if channel in channels:
                del writes[key]

    def _drop_namespace(self, namespace: str) -> None:
        for channel, version in self._versions.pop(namespace, {}).items():
            self.blobs.pop(("", namespace, channel, version), None)
        for checkpoint_id in self.storage[""].pop(namespace, ()):
            self.writes.pop(("", namespace, checkpoint_id), None)

    def put_writes(self, config: Any, writes: Sequence[tuple[str, Any]], task_id: str, task_path: str = "") -> None:
        # Only the outermost graph has an empty namespace. The interrupts of subgraphs propagate to it.
        if not config["configurable"].get("checkpoint_ns") and (interrupts := interrupts_in(writes)):
            self._interrupts_by_path[task_path or task_id] = interrupts
        super().put_writes(_with_empty_thread_id(config), writes, task_id, task_path)


def _with_empty_thread_id(config: Any) -> dict[str, Any]:
    """Return a config with the empty thread id, since `InMemorySaver` requires a thread."""
    return {**config, "configurable": {**config["configurable"], "thread_id": ""}}
