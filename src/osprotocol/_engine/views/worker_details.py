"""What the console shows of workers beyond their wire form: their code, their capacity and the runs that they hold."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from datetime import datetime
from typing import NamedTuple

from osprotocol._foundation import limits
from osprotocol._foundation.clock import to_datetime
from osprotocol._runtime.versions import Definition, definitions_in, known_in
from osprotocol._store.interface import Reader
from osprotocol._store.worker_capacity import WorkerCapacity


class WorkerDetails(NamedTuple):
    """The facts in a worker's row that `WorkerInfo` lacks.

    Attributes:
        definition_by_workflow: all workflows that the worker has imported, also those of other queues.
        capacity: as of its last heartbeat; None if that is unknown.
        is_stopping: whether it has been told to stop, and takes no new runs.
        ended_at: when it left, or when its runs were taken from it.
    """

    definition_by_workflow: Mapping[str, Definition]
    capacity: WorkerCapacity | None
    is_stopping: bool
    ended_at: datetime | None

    def limited_to(self, is_visible: Callable[[str], bool]) -> WorkerDetails:
        """Return the details of some workflows. The capacity is left out, because all workflows share it."""
        visible = {name: definition for name, definition in self.definition_by_workflow.items() if is_visible(name)}
        return self._replace(definition_by_workflow=visible, capacity=None)


def read_worker_details(reader: Reader) -> dict[str, WorkerDetails]:
    """Return the details of the workers that the engine lists, by worker id."""
    details_by_worker = {}
    for row in reader.rows_for_display("worker_details", (limits.PAGE_SIZE,)):
        worker_id, workflows, accepts, capacity, stopped_at, ended_at = row
        _, served = definitions_in(workflows, accepts)  # the only ones that the first releases store
        details_by_worker[worker_id] = WorkerDetails(
            definition_by_workflow=served | known_in(accepts),
            capacity=WorkerCapacity.parse(capacity),
            is_stopping=stopped_at is not None,
            ended_at=None if ended_at is None else to_datetime(ended_at),
        )
    return details_by_worker


def held_run_ids(reader: Reader, worker_id: str, is_visible: Callable[[str], bool]) -> list[str]:
    """Return the ids of the visible runs that a worker holds: those that execute come first, then the oldest."""
    rows = reader.rows_for_display("runs_of_worker", (worker_id,))
    in_order = sorted((not is_executing, key, run_id) for key, run_id, name, is_executing in rows if is_visible(name))
    return [run_id for _, _, run_id in in_order]
