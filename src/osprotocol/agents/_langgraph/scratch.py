"""`Scratch`: the checkpointer for one call of a graph that has none."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable, Collection, Sequence
from typing import Any, NamedTuple

from langgraph.types import Interrupt

from osprotocol._values.state.list_cache import ListCache
from osprotocol.agents._langgraph.threads import OwnSaver, Questions, interrupts_in


class _Copy(NamedTuple):
    """A value that needs no further copy to be stored."""

    value: Any


class _Copies(NamedTuple):
    """Copies data and serializes nothing: without a checkpointer, a state may have any object."""

    copy: Callable[[Any], Any]

    def dumps_typed(self, value: Any) -> tuple[str, Any]:
        return "object", value.value if isinstance(value, _Copy) else self.copy(value)

    def loads_typed(self, data: tuple[str, Any]) -> Any:
        return self.copy(data[1])


def _copied(value: Any, depth: int = 3) -> Any:
    """A copy of the outer dicts and lists, which LangGraph goes on to change after it has saved them."""
    if depth and type(value) is dict:
        return {key: _copied(one, depth - 1) for key, one in value.items()}
    return [_copied(one, depth - 1) for one in value] if depth and type(value) is list else value


class Scratch(OwnSaver):
    """Keeps the place at which one call of a graph stopped. That call has no thread id.

    The call continues only from its newest checkpoint, so the data of earlier ones is dropped.
    """

    def __init__(self, copy: Callable[[Any], Any] = _copied) -> None:
        super().__init__(serde=_Copies(copy))
        self.questions = Questions()
        self._interrupts: dict[str, list[Interrupt]] = {}
        self._lists: dict[str, ListCache] = defaultdict(lambda: ListCache(copy))
        self._versions: dict[str, dict[str, Any]] = defaultdict(dict)  # by namespace and channel
        self._subgraphs: dict[str, set[str]] = defaultdict(set)  # namespaces, by the checkpoint of their task

    def take_interrupts(self) -> list[tuple[str, Interrupt]]:
        """The interrupts since the last time, each with its place in the graph."""
        found, self._interrupts = self._interrupts, {}
        return [(path, one) for path, several in sorted(found.items()) for one in several]

    def get_tuple(self, config: Any) -> Any:
        return self.questions.note(super().get_tuple(_in_thread(config)))

    def get_delta_channel_history(self, *, config: Any, channels: Sequence[str]) -> Any:
        return super().get_delta_channel_history(config=_in_thread(config), channels=channels)

    def put(self, config: Any, checkpoint: Any, metadata: Any, new_versions: Any) -> Any:
        values = dict(checkpoint["channel_values"])
        for channel in new_versions:
            if type(values.get(channel)) is list:
                values[channel] = _Copy(self._lists[channel].convert(values[channel]))
        saved = super().put(_in_thread(config), {**checkpoint, "channel_values": values}, metadata, new_versions)
        namespace, previous = config["configurable"]["checkpoint_ns"], config["configurable"].get("checkpoint_id")
        if ":" in namespace:  # a subgraph that is named after its task ends with that task
            for outer in metadata.get("parents", {}).values():
                self._subgraphs[outer].add(namespace)
        filled = values.keys()  # a delta channel is instead rebuilt from all that came before
        self._drop_values(namespace, {channel: new_versions[channel] for channel in filled & new_versions.keys()})
        if previous != checkpoint["id"]:
            self._drop_writes(namespace, previous, filled)
            for finished in self._subgraphs.pop(previous, ()):
                self._drop_namespace(finished)
        return saved

    def _drop_values(self, namespace: str, new_versions: dict[str, Any]) -> None:
        for channel, version in new_versions.items():
            replaced = self._versions[namespace].get(channel)
            self._versions[namespace][channel] = version
            if replaced != version:
                self.blobs.pop(("", namespace, channel, replaced), None)

    def _drop_writes(self, namespace: str, checkpoint_id: str, channels: Collection[str]) -> None:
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
        if not config["configurable"].get("checkpoint_ns") and (interrupts := interrupts_in(writes)):
            self._interrupts[task_path or task_id] = interrupts
        super().put_writes(_in_thread(config), writes, task_id, task_path)


def _in_thread(config: Any) -> dict[str, Any]:
    return {**config, "configurable": {**config["configurable"], "thread_id": ""}}
