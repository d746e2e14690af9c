"""Reads the facts about workers that the console shows in addition to `WorkerInfo`.

They are each worker's workflow definitions, its capacity and the runs that it owns. A user may be restricted to certain
workflows, so the callers pass `is_visible`, which takes the name of a workflow.
"""

from collections.abc import Callable, Mapping
from datetime import datetime
from typing import NamedTuple

from osprotocol._foundation import limits
from osprotocol._foundation.clock import to_datetime
from osprotocol._runtime.peers import Definition, imported_definitions_in
from osprotocol._store.interface import Reader
from osprotocol._store.worker_capacity import WorkerCapacity


class WorkerDetails(NamedTuple):
    """The facts in a worker's row that `WorkerInfo` lacks.

    Attributes:
        definition_by_workflow: all workflows that the worker has imported, including those of queues that it does not
            serve.
        capacity: the worker's capacity at its last heartbeat; None if that is unknown.
        is_stopping: whether the worker has been asked to stop, and takes no new runs.
        ended_at: when the worker left, or when its runs were taken from it; None until then.
    """

    definition_by_workflow: Mapping[str, Definition]
    capacity: WorkerCapacity | None
    is_stopping: bool
    ended_at: datetime | None

    def limited_to(self, is_visible: Callable[[str], bool]) -> WorkerDetails:
        """Return a copy with only the visible workflows. The capacity is left out, because all workflows share it."""
        visible = {name: definition for name, definition in self.definition_by_workflow.items() if is_visible(name)}
        return self._replace(definition_by_workflow=visible, capacity=None)


def read_worker_details(reader: Reader) -> dict[str, WorkerDetails]:
    """Return by id the details of the workers that the engine lists: all live workers, and the newest of the others."""
    details_by_worker = {}
    for row in reader.rows_for_display("worker_details", (limits.PAGE_SIZE,)):
        worker_id, accepts, capacity, stopped_at, ended_at = row
        details_by_worker[worker_id] = WorkerDetails(
            definition_by_workflow=imported_definitions_in(accepts),
            capacity=WorkerCapacity.parse(capacity),
            is_stopping=stopped_at is not None,
            ended_at=None if ended_at is None else to_datetime(ended_at),
        )
    return details_by_worker


def owned_run_ids(reader: Reader, worker_id: str, is_visible: Callable[[str], bool]) -> list[str]:
    """Return the ids of the visible runs that a worker owns: executing runs first, and each group oldest first."""
    rows = reader.rows_for_display("runs_of_worker", (worker_id,))
    # False sorts first, and older runs have lower keys.
    in_order = sorted(
        (not is_executing, run_key, run_id) for run_key, run_id, workflow, is_executing in rows if is_visible(workflow)
    )
    return [run_id for _, _, run_id in in_order]
