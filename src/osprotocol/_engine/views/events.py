"""Reads events and log lines, and converts them to their wire form, the public models of `protocol`.

An event's *number* counts within its run, and its *cursor* (the id of its journal row) counts across all runs. A
parameter `key` is the key of a run. If it is None, the function reads the events of all runs, and takes a cursor where
it would otherwise take a number. In the wire models, the field `key` is something else: the position of a step.

In a *failover*, another PostgreSQL server takes over, which may lack the last events. The module also collects what a
run's descendants wait for, for the run's snapshot.
"""

from collections.abc import Sequence
from typing import Any, cast

from osprotocol._foundation.clock import to_datetime, to_iso
from osprotocol._lifecycle.chapters import CONTINUED
from osprotocol._lifecycle.pauses import pause_for_children
from osprotocol._lifecycle.snapshot import readable_datetime, waiting_on
from osprotocol._lifecycle.state import Event, RequestState, RunState
from osprotocol._store.interface import Reader
from osprotocol._store.rows import STATUS_BY_TEXT, event_of_row, run_of_row
from osprotocol._values.json import decode_or, encode, reads_stored
from osprotocol._values.type_metadata import contains_metadata
from osprotocol.engine import EventHead
from osprotocol.errors import CorruptDatabaseError, StoreError
from osprotocol.protocol import events as wire
from osprotocol.protocol.large import preview
from osprotocol.protocol.snapshot import Waiting


def waits_of_descendants(reader: Reader, state: RunState) -> tuple[Waiting, ...]:
    """Return what the awaiting descendants of a run wait for, each wait with the id of the run that has it.

    A pause that a child has merely inherited from its parent is left out.
    """
    # This counts the run's children whose status is ``awaiting``.
    if not state.children_waiting:
        return ()
    waits: list[Waiting] = []
    requests_by_run: dict[int, list[RequestState]] = {}
    for request in map(RequestState._make, reader.rows_for_display("requests_of_waiting_children", (state.key,))):
        requests_by_run.setdefault(request.run, []).append(request)
    for row in reader.rows_for_display("waiting_children", (state.key,)):
        child = run_of_row(row)
        child = child.replace(requests=tuple(requests_by_run.get(child.key, ())))
        # The child was paused by this run, which still passes that pause on.
        has_inherited_pause = child.pause_by == f"run:{state.id}" and pause_for_children(state) is not None
        waits += [
            wait.model_copy(update={"run_id": child.id})
            for wait in waiting_on(child)
            if wait.kind != "paused" or not has_inherited_pause
        ]
        waits += waits_of_descendants(reader, child)
    return tuple(waits)


_MAX_CACHED_IDS = 1_000
"""How many run ids an endless event stream caches before it empties the cache."""


def events_after(
    reader: Reader, key: int | None, after: int, limit: int, id_by_key: dict[int, str]
) -> list[wire.Event]:
    """Return the next events of one run or of all runs, oldest first. All of them would survive a failover.

    Args:
        reader: the snapshot to read.
        key: the key of the run; None for all runs.
        after: the last event number to skip, or for all runs the last cursor to skip.
        limit: the maximum number of events.
        id_by_key: a cache of run ids, which this function updates. A stream passes the same one to each call.
    """
    # `durable` returns the rows once they are replicated.
    if key is None:
        return _wire_events(reader, reader.durable(reader.rows_for_display("events_since", (after, limit))), id_by_key)
    rows = reader.durable(reader.rows_for_display("events_of_run", (key, after, limit)))
    return _wire_events(reader, [columns for *columns, _checksum in rows], id_by_key)


class EventCursor:
    """How far a stream has read in the events of one run, or of all runs if `key` is None.

    Attributes:
        after: the number of the last event that was read, or for all runs its cursor.
    """

    def __init__(self, key: int | None, after: int) -> None:
        self.after = after
        self._key = key
        self._id_by_key: dict[int, str] = {}
        self._last_event: wire.Event | None = None  # the newest event that was returned
        self._server = ""  # the database server that is known to have that event

    def read(self, reader: Reader, limit: int) -> list[wire.Event]:
        """Return the next events, and advance the position past them.

        Raises:
            StoreError: a failover has lost the last event that was returned.
        """
        events = events_after(reader, self._key, self.after, limit, self._id_by_key)
        # Another server has answered, so there was a failover. It may have lost the last event and reused that event's
        # cursor, which is why the time is compared too.
        if (last := self._last_event) is not None and self._server != reader.server:
            rows = reader.rows("visible_heads_since", (last.cursor - 1, 1))  # the first event from that cursor on
            stored = [(cursor, to_datetime(at)) for cursor, _, _, at, _ in rows]
            if stored != [(last.cursor, last.at)]:
                raise StoreError("the database", "a failover has lost events of this stream; read them again")
            self._server = reader.server
        if events:
            self._last_event, self._server = events[-1], reader.server
            self.after = events[-1].cursor if self._key is None else events[-1].number
        return events


def event_heads(reader: Reader, key: int, after: int, limit: int) -> list[EventHead]:
    """Return the events of a run with a number above `after`, without user values such as inputs and results."""
    heads = []
    for number, at, event_type, status, position, name, started_at, value, title in reader.rows_for_display(
        "heads_of_run", (key, after, limit)
    ):
        data = decode_or(value, dict, {})
        if started_at is not None:
            data["startedAt"] = readable_datetime(started_at)
        if title is not None:
            data["title"] = title
        heads.append(
            EventHead(number, event_type, readable_datetime(at), STATUS_BY_TEXT.get(status), position, name, data)
        )
    return heads


def events_with_value(reader: Reader, run_id: str, digest: str) -> list[tuple[str, str]]:
    """Return the type and name of each event of a run that refers to the large value with this digest."""
    return [(event_type, name) for event_type, name in reader.rows("events_with", (run_id, f"%{digest}%"))]


def newest_events(reader: Reader, key: int | None, count: int) -> list[wire.Event]:
    """Return the last events of one run, or of all runs, oldest first."""
    if key is None:
        return _wire_events(reader, reader.rows_for_display("newest_events", (count,))[::-1], {})
    return _wire_events(reader, reader.rows_for_display("newest_events_of_run", (key, count))[::-1], {})


def _wire_events(reader: Reader, rows: Sequence[Sequence[Any]], id_by_key: dict[int, str]) -> list[wire.Event]:
    """Convert journal rows that begin with a cursor and a run key, and look up the run ids that are not cached."""
    if len(id_by_key) > _MAX_CACHED_IDS:
        id_by_key.clear()
    # A run that no longer exists keeps the empty id.
    uncached = dict.fromkeys([run_key for _cursor, run_key, *_ in rows if run_key not in id_by_key], "")
    if uncached:
        id_by_key |= uncached | dict(reader.rows_for_display("ids_of_runs", (encode(list(uncached)),)))
    return [
        wire_event_or_damage(id_by_key[run_key], cursor, event_of_row(tuple(columns)))
        for cursor, run_key, *columns in rows
    ]


def wire_event_or_damage(run_id: str, cursor: int, event: Event) -> wire.Event:
    """Return an event in its wire form. For a damaged event, the data describes the damage instead."""
    try:
        return wire_event(run_id, cursor, event)
    except CorruptDatabaseError as error:
        moment = readable_datetime(event.at)
        return wire.Event(
            run_id=run_id,
            number=event.number,
            cursor=cursor,
            type=cast(wire.EventType, event.type),
            at=moment,
            data={"damaged": str(error)},
        )


@reads_stored
def wire_event(run_id: str, cursor: int, event: Event) -> wire.Event:
    """Return an event in its wire form, with a preview in place of a large value.

    Raises:
        CorruptDatabaseError: the event is damaged.
    """
    # For a large value, `data` is the preview and `large` describes the whole value.
    data, large = preview(event.value)
    if event.type in ("step.completed", "run.completed"):
        data = {"result": data}
    elif event.type in ("run.started", CONTINUED):
        data = {"input": data}
    if event.started_at is not None:
        data = {**(data or {}), "startedAt": to_iso(event.started_at)}
    if event.title is not None:
        data = {**(data or {}), "title": event.title}
    converted = wire.Event(
        run_id=run_id,
        number=event.number,
        cursor=cursor,
        type=cast(wire.EventType, event.type),
        at=to_datetime(event.at),
        status=event.status,
        key=event.position,
        name=event.name,
        data=data,
        large=large,
    )
    if event.value and contains_metadata(event.value):
        return converted._with_type_metadata_of(event.value)  # keeps the type metadata of the stored value
    return converted


def log_lines(reader: Reader, key: int, after: int, limit: int) -> list[wire.LogLine]:
    """Return the lines of a run's log with a number above `after`; with a negative `limit`, the newest lines."""
    if limit < 0:
        return [log_line(row) for row in reader.rows_for_display("newest_logs", (key, -limit))[::-1]]
    return [log_line(row) for row in reader.rows_for_display("logs_of_run", (key, after, limit))]


@reads_stored
def log_line(row: tuple[Any, ...]) -> wire.LogLine:
    """Return a row of ``logs`` in its wire form."""
    number, at, level, message, attempt, step, fields, position = row
    return wire.LogLine(
        number=number,
        at=to_datetime(at),
        level=level,
        message=message,
        attempt=attempt,
        step=step,
        key=position,
        fields=decode_or(fields, dict, {}),
    )
