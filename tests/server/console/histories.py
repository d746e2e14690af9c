"""Runs, events and timelines made by hand, for what the console derives from them."""

from datetime import UTC, datetime, timedelta
from typing import Any

from osprotocol import RunStatus
from osprotocol.protocol.events import Event, EventType
from osprotocol.protocol.snapshot import RunSnapshot, Waiting
from osprotocol.server.console.timelines.timeline import Timeline

START = datetime(2026, 1, 1, tzinfo=UTC)


def event(number: int, type: EventType, at_s: float, /, *, key: str | None = None, name: str | None = None,
          status: str | None = None, **data: Any) -> Event:  # fmt: skip
    return Event(
        run_id="r", number=number, cursor=number, type=type, at=START + timedelta(seconds=at_s), key=key, name=name,
        status=None if status is None else RunStatus(status), data=data or None,
    )  # fmt: skip


def at(seconds: float) -> str:
    return (START + timedelta(seconds=seconds)).isoformat().replace("+00:00", "Z")


def timeline(*events: Event) -> Timeline:
    made = Timeline()
    made.feed(events)
    return made


BEGUN = (event(1, "run.started", 0, status="pending"), event(2, "run.claimed", 1, status="in-progress", attempt=1))


def run(status: str, **fields: Any) -> RunSnapshot:
    return RunSnapshot(id="r", workflow="w", status=RunStatus(status), created_at=START, updated_at=START, **fields)


def waits(kind: str, **fields: Any) -> Waiting:
    return Waiting(kind=kind, since=START, **fields)  # type: ignore[arg-type]
