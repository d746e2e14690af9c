"""Notifies the pytest plugin of the runs and schedules that the clients of this process create.

The plugin sets `listener` (see `testing/_seeds.py`) to learn what a fixture has created. Nothing else listens, so
outside of tests these functions do nothing.
"""

from collections.abc import Callable
from typing import Literal

from osprotocol._foundation.ids import derived_id
from osprotocol._lifecycle.commands import Start
from osprotocol._store.writer import Writer

CreationKind = Literal["run", "run with key", "schedule"]
"""What is created. A ``run with key`` has an idempotency key, so its start may return a run that exists already."""

listener: Callable[[Writer, CreationKind, str], None] | None = None
"""Called with the engine's writer, the kind, and the run's id or the schedule's name. The call precedes the creation,
which may still fail."""


def report(writer: Writer, kind: CreationKind, name: str) -> None:
    """Notify the listener of a creation, if a listener is set. `name` is the run's id or the schedule's name."""
    # The global is read only once, so it cannot become None between the test and the call.
    if (listen := listener) is not None:
        listen(writer, kind, name)


def report_start(writer: Writer, start: Start) -> None:
    """Notify the listener of a start, with the id that its run will have."""
    # A run that another run starts belongs to that run, and is not reported.
    if listener is None or start.started_in is not None:
        return
    if start.idempotency_key is None:
        report(writer, "run", start.id)
    else:
        # With an idempotency key, the run's id derives from the workflow and that key.
        report(writer, "run with key", derived_id(start.workflow, start.idempotency_key))
