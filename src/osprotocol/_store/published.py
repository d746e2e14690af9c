"""The published state of a run: for each name, its newest event."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any

from osprotocol._lifecycle.state import Event
from osprotocol._store.queries import ALL_ROWS
from osprotocol._store.reader import Reader
from osprotocol._store.rows import event_in_journal_row
from osprotocol._values.json import encode
from osprotocol._values.large import large_value_in, value_in
from osprotocol._values.redaction import SECRETS
from osprotocol._values.type_metadata import metadata_for, notes_in, without_metadata

PUBLISHED = "state.published"


def published_events(rows: Callable[..., list[tuple[Any, ...]]], key: int, before: int = ALL_ROWS) -> list[Event]:
    """Return the stored events that made up a run's state before an event, by name."""
    return sorted(map(event_in_journal_row, rows("published_events", key, before)), key=lambda one: one.name or "")


def read_state(reader: Reader, key: int) -> bytes:
    """Return a run's state as a JSON object. Its annex has the notes of the values, and marks their secrets."""
    fields, notes, secrets = [], {}, {}
    events = [(one, large_value_in(one.value or "")) for one in reader.durable(published_events(reader.query, key))]
    reader.prefetch("value_parts", ((large.digest,) for _, large in events if large))
    for event, large in events:
        text = str(value_in(event.value or "", "value")) if large is None else reader.value(large.digest).decode()
        fields.append(f"{encode(event.name)}:{without_metadata(text)}")
        if found := notes_in(text):
            notes[event.name], secrets[event.name] = found, found.pop(SECRETS, {})
    metadata = metadata_for({"fields": notes, SECRETS: {"properties": secrets}}) if notes else ""
    return f"{{{','.join(fields)}}}{metadata}".encode()
