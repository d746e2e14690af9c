"""Reads the state that a run has published: named values that clients can read while it runs.

Each change of a value is an event in the run's journal, so the current state is the newest such event for each name.
This *state* is the user's, and has nothing to do with `RunState`. A `key` is a run's key.

A stored value may be followed by *type metadata*, whose decoded form is its *notes* (`_values/type_metadata.py`).
"""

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
"""The type of the event that sets one name of a run's state."""


def published_events(rows: Callable[..., list[tuple[Any, ...]]], key: int, before: int = ALL_ROWS) -> list[Event]:
    """Return the newest event for each name of a run's state, sorted by name.

    `rows` returns the rows of a named query. Only events with a number below `before` count.
    """
    return sorted(map(event_in_journal_row, rows("published_events", key, before)), key=lambda event: event.name or "")


def read_state(reader: Reader, key: int) -> bytes:
    """Return a run's published state, as a JSON object with a field for each name.

    The type metadata of the values, which also marks their secrets, is combined into that of the object.
    """
    fields = []
    notes_by_name = {}
    secrets_by_name = {}
    # Each event, with the digest and size of its value if that is large, and so stored separately. `durable` returns
    # its argument, and makes the read wait until these events would survive a failover.
    events = [
        (published, large_value_in(published.value or ""))
        for published in reader.durable(published_events(reader.query, key))
    ]
    reader.prefetch("value_parts", ((large.digest,) for _, large in events if large))
    for event, large in events:
        if large is None:
            # The event's JSON is an object whose field "value" has the published value.
            text = str(value_in(event.value or "", "value"))
        else:
            text = reader.large_value(large.digest).decode()
        # Stored JSON is spliced in as text, without decoding it.
        fields.append(f"{encode(event.name)}:{without_metadata(text)}")
        if value_notes := notes_in(text):
            # The marks of secrets move out of each value's notes, into one tree for the whole object.
            secrets_by_name[event.name] = value_notes.pop(SECRETS, {})
            notes_by_name[event.name] = value_notes
    metadata = ""
    if notes_by_name:
        metadata = metadata_for({"fields": notes_by_name, SECRETS: {"properties": secrets_by_name}})
    return ("{" + ",".join(fields) + "}" + metadata).encode()
