"""Encodes events, log lines and parts as frames of server-sent events.

A *frame* is one message on the wire, such as ``id: 7``, ``data: {...}`` and a blank line. A client that reconnects
sends the last id that it received as ``Last-Event-ID``. A *chunk* is the frames that are written together.

The hub (`hub.py`) wraps each event in an `EncodedEvent` and groups them in a `EventBatch`. Both cache their bytes, so
that many streams (`stream.py`) can send the same events without encoding them again.
"""

from collections.abc import Iterable
from typing import Any

from pydantic_core import to_json

from osprotocol._values.redaction import redact_json
from osprotocol.engine import Engine
from osprotocol.protocol._previews import bytes_to_inline
from osprotocol.protocol._stream import StreamItem
from osprotocol.protocol._wire import json_of
from osprotocol.protocol.events import Event, LogLine, Part
from osprotocol.server.auth.redaction import redact_event
from osprotocol.server.auth.scope import WorkflowScope, may_reference_other_runs

HEARTBEAT = b": still here\n\n"
"""A comment frame, which clients ignore. It keeps an idle connection open."""
MEDIA_TYPE = "text/event-stream"


class EncodedEvent:
    """An event with its cached JSON, in which secrets with a known format, such as API keys, are already masked.

    Users who have only the viewer role get a second, fully redacted JSON, which is built on first use.

    Attributes:
        cursor: the event's position among the events of all runs; the frame id in a stream of all runs.
        number: the event's position in its run; the frame id in a stream of that run.
        run_id: the id of the event's run; empty if the run was deleted.
        has_preview: whether the JSON has only a preview of a large value, which `whole_frame` would load.
    """

    __slots__ = (
        "_json",
        "_type_metadata",
        "_viewer_json",
        "cursor",
        "has_preview",
        "number",
        "run_id",
        "status",
        "type",
    )

    def __init__(self, event: Event) -> None:
        self.cursor, self.number, self.run_id, self.status = event.cursor, event.number, event.run_id, event.status
        # The type metadata locates declared secrets. It is not part of the JSON, so keep it for `_decode`.
        self.type, self._type_metadata = event.type, event._type_metadata
        self._json = redact_json(json_of(event), fully=False)
        self.has_preview = bytes_to_inline(event) > 0
        self._viewer_json: bytes | None = None

    @property
    def size(self) -> int:
        """The size of the event's JSON, in bytes."""
        return len(self._json)

    async def scoped(self, scope: WorkflowScope) -> EncodedEvent:
        """Return the entry without its data about workflows that the scope's user may not see."""
        if not may_reference_other_runs(self.type):
            return self
        return EncodedEvent(await scope.event(self._decode()))

    def frame(self, *, of_run: bool, fully: bool) -> bytes:
        """Return the event's frame.

        Args:
            of_run: whether the stream is for a single run, so that the frame id is `number` instead of `cursor`.
            fully: whether to redact for a user who has only the viewer role.
        """
        data = self._json
        if fully:
            if self._viewer_json is None:
                self._viewer_json = json_of(redact_event(self._decode(), fully=True))
            data = self._viewer_json
        return self._to_frame(data, of_run)

    async def whole_frame(self, engine: Engine, *, of_run: bool, fully: bool) -> bytes:
        """Like `frame`, but load the large value in place of its preview.

        `engine` must be the stream's scoped engine, which redacts the value.
        """
        event = redact_event(self._decode(), fully=fully)
        return self._to_frame(json_of(await engine.whole(event)), of_run)

    def _decode(self) -> Event:
        """Rebuild the event from the cached JSON."""
        return Event.model_validate_json(self._json).model_copy(update={"_type_metadata": self._type_metadata})

    def _to_frame(self, data: bytes, of_run: bool) -> bytes:
        return b"id: %d\ndata: %b\n\n" % (self.number if of_run else self.cursor, data)


class EventBatch:
    """Events that are sent together. All streams that receive the batch share its encoded chunks.

    Attributes:
        entries: the events, oldest first.
        size: the total size of the events' JSON, in bytes.
        has_previews: whether any entry has only a preview of a large value.
    """

    def __init__(self, entries: list[EncodedEvent]) -> None:
        self.entries = entries
        self.size = sum(entry.size for entry in entries)
        self.has_previews = any(entry.has_preview for entry in entries)
        self._chunk_by_variant: dict[tuple[bool, bool], bytes] = {}

    def chunk(self, *, of_run: bool, fully: bool) -> bytes:
        """Return the joined frames, as `EncodedEvent.frame` makes them. Events about deleted runs are omitted."""
        variant = of_run, fully
        if variant not in self._chunk_by_variant:
            frames = [entry.frame(of_run=of_run, fully=fully) for entry in self.entries if entry.run_id]
            self._chunk_by_variant[variant] = b"".join(frames)
        return self._chunk_by_variant[variant]


def log_frames(run_id: str, lines: Iterable[LogLine]) -> bytes:
    """Return frames for a run's log lines. They have no id, so that only events set where a stream resumes."""
    # A log line has no field for its run, so this suffix replaces the closing brace of each line's JSON.
    run_id_suffix = b',"runId":%b}' % to_json(run_id)
    return b"".join([b"event: log\ndata: %b%b\n\n" % (json_of(line)[:-1], run_id_suffix) for line in lines])


def part_frame(part: Part) -> bytes:
    """Return the frame for a part that a running step sent. Like a log line, it has no id."""
    return b"event: part\ndata: %b\n\n" % json_of(part)


def item_frames(items: Iterable[StreamItem]) -> bytes:
    """Return frames for the items of `Execution.stream`, with their cursors as ids."""
    return b"".join([b"id: %b\ndata: %b\n\n" % (item.cursor.encode(), json_of(item)) for item in items])


def control_frame(name: str, **fields: Any) -> bytes:
    """Return a frame that ends a stream: ``end`` if the run has ended, or ``reset`` if the stream cannot continue."""
    return b"event: %b\ndata: %b\n\n" % (name.encode(), to_json(fields))
