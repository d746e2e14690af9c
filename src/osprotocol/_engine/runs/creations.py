"""Tells the pytest plugin which runs and schedules the clients of this process create. Nothing else listens."""

from __future__ import annotations

from collections.abc import Callable
from typing import Literal

from osprotocol._foundation.ids import derived_id
from osprotocol._lifecycle.commands import Start
from osprotocol._store.writer import Writer

CreationKind = Literal["run", "run with key", "schedule"]

listener: Callable[[Writer, CreationKind, str], None] | None = None
"""Called before a creation, which may still fail, with the engine's writer and the run's id or the schedule's name."""


def report(writer: Writer, kind: CreationKind, name: str) -> None:
    """Tell the listener of a creation, if there is one."""
    if (listen := listener) is not None:
        listen(writer, kind, name)


def report_start(writer: Writer, start: Start) -> None:
    """Tell the listener of a start, with the id that its run will have."""
    if listener is None or start.started_in is not None:  # such a run belongs to the one that starts it
        return
    if start.idempotency_key is None:
        report(writer, "run", start.id)
    else:
        report(writer, "run with key", derived_id(start.workflow, start.idempotency_key))
