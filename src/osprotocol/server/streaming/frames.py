"""What goes over a live stream: server-sent events, made once for all streams."""

from __future__ import annotations

from collections.abc import Iterable
from typing import Any

from pydantic_core import to_json

from osprotocol._values.redaction import redact_json
from osprotocol.engine import Engine
from osprotocol.protocol._previews import whole_bytes
from osprotocol.protocol._wire import json_of
from osprotocol.protocol.events import Event, LogLine, Part
from osprotocol.server.auth.redaction import clean_event
from osprotocol.server.auth.scope import Scope, may_tell_of_others

HEARTBEAT = b": still here\n\n"
MEDIA_TYPE = "text/event-stream"


class Entry:
    """One event, ready to be sent. Its JSON is made once, and once more for those who may only look.

    Attributes:
        cursor: by it a stream of all runs is resumed.
        number: by it the stream of its run is resumed.
        has_preview: whether it holds the preview of a value that programs get whole.
    """

    __slots__ = ("_for_viewers", "_json", "cursor", "has_preview", "number", "run_id", "status", "type")

    def __init__(self, event: Event) -> None:
        self.cursor, self.number, self.run_id, self.status = event.cursor, event.number, event.run_id, event.status
        self.type = event.type
        self._json = redact_json(json_of(event), fully=False)
        self.has_preview = whole_bytes(event) > 0
        self._for_viewers: bytes | None = None

    @property
    def size(self) -> int:
        """Bytes of its JSON."""
        return len(self._json)

    async def within(self, scope: Scope) -> Entry:
        """The event as somebody sees it who is limited to some workflows."""
        if not may_tell_of_others(self.type):
            return self
        return Entry(await scope.event(Event.model_validate_json(self._json)))

    def frame(self, *, of_run: bool, fully: bool) -> bytes:
        """As it goes over a stream of one run, or of all; `fully` for those who may only look."""
        data = self._json
        if fully:
            if self._for_viewers is None:
                self._for_viewers = json_of(clean_event(Event.model_validate_json(self._json), fully=True))
            data = self._for_viewers
        return self._framed(data, of_run)

    async def whole_frame(self, engine: Engine, *, of_run: bool, fully: bool) -> bytes:
        """Like `frame`, with the whole value, which the engine of the stream's principal reads and redacts."""
        event = clean_event(Event.model_validate_json(self._json), fully=fully)
        return self._framed(json_of(await engine.whole(event)), of_run)

    def _framed(self, data: bytes, of_run: bool) -> bytes:
        return b"id: %d\ndata: %b\n\n" % (self.number if of_run else self.cursor, data)


class Batch:
    """Events that are sent together, as bytes that all streams share.

    Attributes:
        size: bytes of their JSON.
        has_previews: whether any of them `has_preview`.
    """

    def __init__(self, entries: list[Entry]) -> None:
        self.entries = entries
        self.size = sum(entry.size for entry in entries)
        self.has_previews = any(entry.has_preview for entry in entries)
        self._chunks: dict[tuple[bool, bool], bytes] = {}

    def chunk(self, *, of_run: bool, fully: bool) -> bytes:
        """As `Entry.frame`; that runs were deleted is told nobody."""
        kind = of_run, fully
        if kind not in self._chunks:
            told = [entry.frame(of_run=of_run, fully=fully) for entry in self.entries if entry.run_id]
            self._chunks[kind] = b"".join(told)
        return self._chunks[kind]


def log_frames(run_id: str, lines: Iterable[LogLine]) -> bytes:
    """Lines of a run's log; they have no id, so that a stream is resumed by its events only."""
    run = b',"runId":%b}' % to_json(run_id)
    return b"".join([b"event: log\ndata: %b%b\n\n" % (json_of(line)[:-1], run) for line in lines])


def part_frame(part: Part) -> bytes:
    """What a running step sent; without an id, as log lines."""
    return b"event: part\ndata: %b\n\n" % json_of(part)


def note_frame(name: str, **facts: Any) -> bytes:
    """``end`` or ``reset``."""
    return b"event: %b\ndata: %b\n\n" % (name.encode(), to_json(facts))
