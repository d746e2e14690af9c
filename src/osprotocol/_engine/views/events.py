"""Reads a run's events and log lines in their wire form, and what its children wait for."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any, cast

from osprotocol._foundation.clock import to_datetime, to_iso
from osprotocol._lifecycle.chapters import CONTINUED
from osprotocol._lifecycle.pauses import pause_for_children
from osprotocol._lifecycle.snapshot import readable_moment, waiting_on
from osprotocol._lifecycle.state import Event, RequestState, RunState
from osprotocol._store.interface import Reader
from osprotocol._store.rows import STATUSES, event_of_row, run_of_row
from osprotocol._values.json import decode_or, encode, reads_stored
from osprotocol._values.type_metadata import contains_metadata
from osprotocol.engine import EventHead
from osprotocol.errors import CorruptDatabaseError, StoreError
from osprotocol.protocol import events as wire
from osprotocol.protocol.large import preview
from osprotocol.protocol.snapshot import Waiting


def waiting_below(reader: Reader, state: RunState) -> tuple[Waiting, ...]:
    """Return what the run's descendants wait for, except for pauses that they inherited from their parent."""
    if not state.children_waiting:
        return ()
    found: list[Waiting] = []
    requests: dict[int, list[RequestState]] = {}
    for request in map(RequestState._make, reader.rows_for_display("requests_of_waiting_children", (state.key,))):
        requests.setdefault(request.run, []).append(request)
    for row in reader.rows_for_display("waiting_children", (state.key,)):
        child = run_of_row(row)
        child = child.but(requests=tuple(requests.get(child.key, ())))
        follows = child.pause_by == f"run:{state.id}" and pause_for_children(state) is not None
        found += [
            wait.model_copy(update={"run_id": child.id})
            for wait in waiting_on(child)
            if wait.kind != "paused" or not follows
        ]
        found += waiting_below(reader, child)
    return tuple(found)


_KEPT = 1_000
"""How many run ids an endless event stream caches."""


def events_after(reader: Reader, key: int | None, after: int, limit: int, ids: dict[int, str]) -> list[wire.Event]:
    """Return one run's events above a number, or all runs' events above a cursor. `ids` caches run ids by key."""
    if key is None:
        return _wire_events(reader, reader.durable(reader.rows_for_display("events_since", (after, limit))), ids)
    rows = reader.durable(reader.rows_for_display("events_of_run", (key, after, limit)))
    return _wire_events(reader, [columns for *columns, _checksum in rows], ids)


class EventCursor:
    """The position of a stream in the events of one run, or of all runs if `key` is None."""

    def __init__(self, key: int | None, after: int) -> None:
        self.after = after
        self._key = key
        self._ids: dict[int, str] = {}
        self._last: wire.Event | None = None  # the newest that was returned
        self._server = ""  # the database server that is known to have that event

    def read(self, reader: Reader, limit: int) -> list[wire.Event]:
        """Return the next events, and move past them.

        Raises:
            StoreError: a failover has lost the last event that was returned.
        """
        found = events_after(reader, self._key, self.after, limit, self._ids)
        if (last := self._last) is not None and self._server != reader.server:
            stored = reader.rows("visible_heads_since", (last.cursor - 1, 1))
            if [(cursor, to_datetime(at)) for cursor, _, _, at, _ in stored] != [(last.cursor, last.at)]:
                raise StoreError("the database", "a failover has lost events of this stream; read them again")
            self._server = reader.server
        if found:
            self._last, self._server = found[-1], reader.server
            self.after = found[-1].cursor if self._key is None else found[-1].number
        return found


def event_heads(reader: Reader, key: int, after: int, limit: int) -> list[EventHead]:
    """Return the events of a run above a number, without their values."""
    found = []
    for number, at, kind, status, position, name, started_at, value, title in reader.rows_for_display(
        "heads_of_run", (key, after, limit)
    ):
        data = decode_or(value, dict, {})
        if started_at is not None:
            data["startedAt"] = readable_moment(started_at)
        if title is not None:
            data["title"] = title
        found.append(EventHead(number, kind, readable_moment(at), STATUSES.get(status), position, name, data))
    return found


def events_with_value(reader: Reader, run_id: str, digest: str) -> list[tuple[str, str]]:
    """Return the type and name of each event of a run that holds a large value."""
    return [(kind, name) for kind, name in reader.rows("events_with", (run_id, f"%{digest}%"))]


def newest_events(reader: Reader, key: int | None, count: int) -> list[wire.Event]:
    """Return the last events of one run, or of all runs, oldest first."""
    if key is None:
        return _wire_events(reader, reader.rows_for_display("newest_events", (count,))[::-1], {})
    return _wire_events(reader, reader.rows_for_display("newest_events_of_run", (key, count))[::-1], {})


def _wire_events(reader: Reader, rows: Sequence[Sequence[Any]], ids: dict[int, str]) -> list[wire.Event]:
    if len(ids) > _KEPT:
        ids.clear()
    unknown = dict.fromkeys([run for _cursor, run, *_ in rows if run not in ids], "")
    if unknown:
        ids |= unknown | dict(reader.rows_for_display("ids_of_runs", (encode(list(unknown)),)))
    return [shown_event(ids[run], cursor, event_of_row(tuple(columns))) for cursor, run, *columns in rows]


def shown_event(run_id: str, cursor: int, event: Event) -> wire.Event:
    """Return a journal record in its wire form. A damaged record reports the damage in its data."""
    try:
        return wire_event(run_id, cursor, event)
    except CorruptDatabaseError as error:
        moment = readable_moment(event.at)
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
    """Return a journal record in its wire form."""
    data, large = preview(event.value)
    if event.type in ("step.completed", "run.completed"):
        data = {"result": data}
    elif event.type in ("run.started", CONTINUED):
        data = {"input": data}
    if event.started_at is not None:
        data = {**(data or {}), "startedAt": to_iso(event.started_at)}
    if event.title is not None:
        data = {**(data or {}), "title": event.title}
    shown = wire.Event(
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
    return shown._with_annex_of(event.value) if event.value and contains_metadata(event.value) else shown


def log_lines(reader: Reader, key: int, after: int, limit: int) -> list[wire.LogLine]:
    """Return the lines of a run's log with a number above `after`; with a negative `limit`, the newest lines."""
    if limit < 0:
        return [log_line(row) for row in reader.rows_for_display("newest_logs", (key, -limit))[::-1]]
    return [log_line(row) for row in reader.rows_for_display("logs_of_run", (key, after, limit))]


@reads_stored
def log_line(row: tuple[Any, ...]) -> wire.LogLine:
    """Return a row of ``logs`` in its wire form."""
    number, at, level, message, attempt, step, fields, key = row
    return wire.LogLine(
        number=number,
        at=to_datetime(at),
        level=level,
        message=message,
        attempt=attempt,
        step=step,
        key=key,
        fields=decode_or(fields, dict, {}),
    )
