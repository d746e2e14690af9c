"""Records the calls of a LangGraph checkpointer as JSON, so that they can be repeated on any checkpointer.

`ThreadSaver` in `threads.py` uses such logs to keep in the journal what a graph has read from the user's checkpointer,
and what it will write there. It fills a log with `put`, `put_writes` or `copy_from`, stores `dump()` as a step's
result, builds a new log from that, and calls `apply`.

In LangGraph, a graph's state consists of named *channels*, and a *checkpoint* is a snapshot of their values and
versions. The *writes* of a checkpoint are the updates that tasks have made since. Each subgraph has its own
*namespace*; that of the root graph is empty. A *delta channel* may have no value in a checkpoint, and is then rebuilt
from an earlier value, its *seed*, and the writes after that.
"""

import hashlib
from base64 import b64decode, b64encode
from collections import defaultdict
from collections.abc import Collection, Sequence
from itertools import groupby
from typing import Any

from langgraph.checkpoint.base import BaseCheckpointSaver, CheckpointTuple, empty_checkpoint

from osprotocol._values.state.list_cache import ListCache

_DIGEST_LENGTH = 20
"""The number of hexadecimal digits in the digest of a value."""


class CheckpointLog:
    """A sequence of checkpoints and writes, serialized with a checkpointer's serializer `serde`.

    Each checkpoint contains the whole conversation. To save space, every value, and every item of a list, is stored
    once under its digest. A *packed* value is such a digest, or a list of digests.

    Attributes:
        entries: one dict for each call of `put` or `put_writes`, oldest first. Only the latter have the key ``writes``.
        values: the serializer's type name and the Base64 data of each value, by digest.
        _last_packed: the version and the packed value that each channel last had, by namespace and channel.
        _list_caches: for each channel that holds a list, a cache that avoids serializing its unchanged items again.
    """

    def __init__(self, serde: Any, entries: Sequence[Any] = (), values: dict[str, list[str]] | None = None) -> None:
        self.entries = list(entries)
        self.values = values or {}
        self.serde = serde
        self._last_packed: dict[tuple[str, str], tuple[Any, Any]] = {}
        self._list_caches: dict[str, ListCache] = defaultdict(lambda: ListCache(self._store_each))

    def dump(self, stored_digests: Collection[str] = ()) -> dict[str, Any]:
        """Return the log as JSON data, whose keys are the constructor's arguments `entries` and `values`.

        The values whose digests are in `stored_digests` are left out, because the journal already has them.
        """
        return {
            "entries": self.entries,
            "values": {
                digest: serialized for digest, serialized in self.values.items() if digest not in stored_digests
            },
        }

    def last_id(self, namespace: str) -> str | None:
        """Return the id of the newest checkpoint that the log mentions in a namespace, or None if there is none."""
        # LangGraph's checkpoint ids sort by time.
        return max((entry["id"] for entry in self.entries if entry["namespace"] == namespace), default=None)

    def put(self, namespace: str, parent: str | None, checkpoint: Any, metadata: Any, changed: Collection[str]) -> None:
        """Add a checkpoint. `parent` is the previous one's id, and `changed` names the channels that differ."""
        channels = {}
        for name, value in checkpoint["channel_values"].items():
            version = checkpoint["channel_versions"].get(name)
            last_version, packed = self._last_packed.get((namespace, name), (None, None))
            # Reuse the packed value while the channel's version is unchanged.
            if packed is None or name in changed or last_version != version:
                packed = self._pack_channel(name, value)
                self._last_packed[namespace, name] = (version, packed)
            channels[name] = packed
        # The checkpoint is stored without its values, which `channels` has in packed form.
        digests = {"checkpoint": self._store({**checkpoint, "channel_values": {}}), "metadata": self._store(metadata)}
        location = {"namespace": namespace, "id": checkpoint["id"], "parent": parent}
        self.entries.append({**location, **digests, "channels": channels, "changed": list(changed)})

    def put_writes(self, namespace: str, id: str, writes: Sequence[tuple[str, Any]], task: str, path: str) -> None:
        """Add the writes, as pairs of channel and value, that a task has made after the checkpoint `id`.

        `task` and `path` are LangGraph's ``task_id`` and ``task_path``.
        """
        packed = [[channel, self._pack(value)] for channel, value in writes]
        self.entries.append({"namespace": namespace, "id": id, "task": task, "path": path, "writes": packed})

    async def copy_from(self, saver: BaseCheckpointSaver, saved: CheckpointTuple, deltas: Collection[str]) -> None:
        """Add a checkpoint that was read from a checkpointer, with all that a graph needs to continue from it.

        Args:
            saver: the checkpointer.
            saved: the checkpoint, with its metadata and pending writes.
            deltas: the names of the delta channels.
        """
        namespace = saved.config["configurable"].get("checkpoint_ns", "")
        checkpoint = saved.checkpoint
        parent = saved.parent_config["configurable"]["checkpoint_id"] if saved.parent_config else None
        absent_channels = sorted(name for name in deltas if name not in checkpoint["channel_values"])
        # Instead of copying all ancestors, make up a single parent that has the seeds of the absent delta channels and
        # all writes since.
        if parent is not None and absent_channels:
            histories = await saver.aget_delta_channel_history(config=saved.config, channels=absent_channels)
            seeds = {name: history["seed"] for name, history in histories.items() if "seed" in history}
            # Without a current version, the checkpointer returns its first one.
            versions = {name: saver.get_next_version(None, None) for name in seeds}
            synthetic_parent = {
                **empty_checkpoint(),
                "id": parent,
                "channel_values": seeds,
                "channel_versions": versions,
            }
            metadata = {"source": "loop", "step": saved.metadata["step"] - 1}
            self.put(namespace, parent=None, checkpoint=synthetic_parent, metadata=metadata, changed=seeds)
            writes = [(channel, value) for history in histories.values() for _task, channel, value in history["writes"]]
            # These writes belong to no single task, so the parent's id stands in for a task id.
            self.put_writes(namespace, parent, writes, task=parent, path="")
        self.put(namespace, parent, checkpoint, saved.metadata, changed=checkpoint["channel_versions"])
        # Pending writes are (task id, channel, value). They come without their task's path, by which checkpointers sort
        # them. A padded number keeps their order.
        for number, (task, group) in enumerate(groupby(saved.pending_writes or (), lambda write: write[0])):
            writes = [(channel, value) for _task, channel, value in group]
            self.put_writes(namespace, checkpoint["id"], writes, task=task, path=f"{number:06}")

    async def apply(self, saver: BaseCheckpointSaver, configurable: dict[str, Any], start: int = 0) -> None:
        """Repeat the logged calls on `saver`, beginning with the entry at the index `start`.

        `configurable` is the part of a LangGraph config that names the thread. Applying an entry twice is harmless.
        """
        value_by_digest: dict[str, Any] = {}

        def unpack(packed: str | list[str]) -> Any:
            if isinstance(packed, list):
                return list(map(unpack, packed))
            if packed not in value_by_digest:
                value_by_digest[packed] = load(packed)
            return value_by_digest[packed]

        def load(key: str) -> Any:
            kind, data = self.values[key]
            return self.serde.loads_typed((kind, b64decode(data)))

        for entry in self.entries[start:]:
            # The config names the checkpoint that writes belong to, or the parent of a new checkpoint.
            checkpoint_id = entry["id"] if "writes" in entry else entry["parent"]
            config = {
                "configurable": {**configurable, "checkpoint_ns": entry["namespace"], "checkpoint_id": checkpoint_id}
            }
            if "writes" in entry:
                writes = [(channel, unpack(packed)) for channel, packed in entry["writes"]]
                await saver.aput_writes(config, writes, entry["task"], entry["path"])
            else:
                channels = {name: unpack(packed) for name, packed in entry["channels"].items()}
                checkpoint = {**load(entry["checkpoint"]), "channel_values": channels}
                versions = {name: checkpoint["channel_versions"][name] for name in entry["changed"]}
                await saver.aput(config, checkpoint, load(entry["metadata"]), versions)

    def _pack_channel(self, name: str, value: Any) -> str | list[str]:
        """Pack a channel's value like `_pack`, but reuse the digests of a list's unchanged items."""
        return self._list_caches[name].convert(value) if type(value) is list else self._store(value)

    def _pack(self, value: Any) -> str | list[str]:
        """Store a value, and return its digest, or for a list the digests of its items."""
        return self._store_each(value) if type(value) is list else self._store(value)

    def _store_each(self, values: list[Any]) -> list[str]:
        return list(map(self._store, values))

    def _store(self, value: Any) -> str:
        """Serialize a value, add it to `values` if it is new, and return its digest."""
        kind, data = self.serde.dumps_typed(value)
        digest = hashlib.sha256(kind.encode() + data).hexdigest()[:_DIGEST_LENGTH]
        if digest not in self.values:
            self.values[digest] = [kind, b64encode(data).decode()]
        return digest
