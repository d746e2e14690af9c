"""`CheckpointLog`: calls of a LangGraph checkpointer as JSON, which can be made on any checkpointer later."""

from __future__ import annotations

import hashlib
from base64 import b64decode, b64encode
from collections import defaultdict
from collections.abc import Collection, Sequence
from itertools import groupby
from typing import Any

from langgraph.checkpoint.base import BaseCheckpointSaver, CheckpointTuple, empty_checkpoint

from osprotocol._values.state.list_cache import ListCache

_DIGEST = 20


class CheckpointLog:
    """Checkpoints and the writes of their tasks, in the serialization of a checkpointer.

    Each checkpoint has the whole conversation. So the items of lists are stored apart, each once, under their digests.

    Attributes:
        entries: the calls, oldest first.
        values: the serialized values that they name.
    """

    def __init__(self, serde: Any, entries: Sequence[Any] = (), values: dict[str, list[str]] | None = None) -> None:
        self.entries = list(entries)
        self.values = values or {}
        self.serde = serde
        self._packed: dict[tuple[str, str], tuple[Any, Any]] = {}
        self._lists: dict[str, ListCache] = defaultdict(lambda: ListCache(self._store_each))

    def dump(self, known: Collection[str] = ()) -> dict[str, Any]:
        """The last arguments of the constructor, without the values that are stored elsewhere."""
        return {"entries": self.entries, "values": {key: one for key, one in self.values.items() if key not in known}}

    def last_id(self, namespace: str) -> str | None:
        """The id of the newest checkpoint that it writes, or adds writes to."""
        return max((entry["id"] for entry in self.entries if entry["namespace"] == namespace), default=None)

    def put(self, namespace: str, parent: str | None, checkpoint: Any, metadata: Any, changed: Collection[str]) -> None:
        """Add a checkpoint, in which some channels differ from those of its parent."""
        channels = {}
        for name, value in checkpoint["channel_values"].items():
            version, last = checkpoint["channel_versions"].get(name), self._packed.get((namespace, name))
            if name in changed or last is None or last[0] != version:
                last = self._packed[namespace, name] = (version, self._pack_channel(name, value))
            channels[name] = last[1]
        rest = {"checkpoint": self._store({**checkpoint, "channel_values": {}}), "metadata": self._store(metadata)}
        place = {"namespace": namespace, "id": checkpoint["id"], "parent": parent}
        self.entries.append({**place, **rest, "channels": channels, "changed": list(changed)})

    def put_writes(self, namespace: str, id: str, writes: Sequence[tuple[str, Any]], task: str, path: str) -> None:
        """Add what a task has written after a checkpoint."""
        packed = [[channel, self._pack(value)] for channel, value in writes]
        self.entries.append({"namespace": namespace, "id": id, "task": task, "path": path, "writes": packed})

    async def copy(self, saver: BaseCheckpointSaver, found: CheckpointTuple, deltas: Collection[str]) -> None:
        """Add a checkpoint of a checkpointer, with all that a graph needs to continue from it.

        Args:
            saver: has the checkpoint.
            found: the checkpoint.
            deltas: channels whose value may have to be made from the writes before it. One parent gets all of these.
        """
        namespace, checkpoint = found.config["configurable"].get("checkpoint_ns", ""), found.checkpoint
        parent = found.parent_config["configurable"]["checkpoint_id"] if found.parent_config else None
        absent = sorted(name for name in deltas if name not in checkpoint["channel_values"])
        if parent is not None and absent:
            histories = await saver.aget_delta_channel_history(config=found.config, channels=absent)
            seeds = {name: history["seed"] for name, history in histories.items() if "seed" in history}
            versions = {name: saver.get_next_version(None, None) for name in seeds}
            before = {**empty_checkpoint(), "id": parent, "channel_values": seeds, "channel_versions": versions}
            self.put(namespace, None, before, {"source": "loop", "step": found.metadata["step"] - 1}, seeds)
            writes = [write[1:] for history in histories.values() for write in history["writes"]]
            self.put_writes(namespace, parent, writes, parent, "")
        self.put(namespace, parent, checkpoint, found.metadata, checkpoint["channel_versions"])
        for number, (task, group) in enumerate(groupby(found.pending_writes or (), lambda write: write[0])):
            self.put_writes(namespace, checkpoint["id"], [write[1:] for write in group], task, f"{number:06}")

    async def apply(self, saver: BaseCheckpointSaver, configurable: dict[str, Any], start: int = 0) -> None:
        """Make the calls from one of them on, for the thread that `configurable` names. They may be repeated."""
        loaded: dict[str, Any] = {}

        def unpack(packed: str | list[str]) -> Any:
            if isinstance(packed, list):
                return list(map(unpack, packed))
            if packed not in loaded:
                loaded[packed] = load(packed)
            return loaded[packed]

        def load(key: str) -> Any:
            kind, data = self.values[key]
            return self.serde.loads_typed((kind, b64decode(data)))

        for entry in self.entries[start:]:
            at = entry["id"] if "writes" in entry else entry["parent"]
            config = {"configurable": {**configurable, "checkpoint_ns": entry["namespace"], "checkpoint_id": at}}
            if "writes" in entry:
                writes = [(channel, unpack(packed)) for channel, packed in entry["writes"]]
                await saver.aput_writes(config, writes, entry["task"], entry["path"])
            else:
                channels = {name: unpack(packed) for name, packed in entry["channels"].items()}
                checkpoint = {**load(entry["checkpoint"]), "channel_values": channels}
                versions = {name: checkpoint["channel_versions"][name] for name in entry["changed"]}
                await saver.aput(config, checkpoint, load(entry["metadata"]), versions)

    def _pack_channel(self, name: str, value: Any) -> str | list[str]:
        return self._lists[name].convert(value) if type(value) is list else self._store(value)

    def _pack(self, value: Any) -> str | list[str]:
        return self._store_each(value) if type(value) is list else self._store(value)

    def _store_each(self, values: list[Any]) -> list[str]:
        return list(map(self._store, values))

    def _store(self, value: Any) -> str:
        kind, data = self.serde.dumps_typed(value)
        key = hashlib.sha256(kind.encode() + data).hexdigest()[:_DIGEST]
        if key not in self.values:
            self.values[key] = [kind, b64encode(data).decode()]
        return key
