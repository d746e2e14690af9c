"""Detects runs that cannot continue because the steps that wait for them hold all that they need.

For example, a worker has ten threads, and ten sync tasks each start another sync task and block on its result. The new
tasks never get a thread, and all twenty runs are *starved*. The same can happen with step processes and with the
worker's concurrency slots; these three are the *resources*. A wait is reported if all of this holds:

1. Steps that wait for other runs (`RunningStep.awaited`) use up a resource entirely.
2. That has lasted for `_REPORT_AFTER_S`.
3. The awaited run, or a descendant of it, needs this worker in order to continue.

Deadlocks on the slots of a step's ``limit=`` are found by `AwaitingSlots` (`awaiting_slots.py`), and included in the
result. The detector only reports; it frees nothing. `Membership` calls `check` in each periodic check.
"""

import logging
from collections.abc import Iterator
from typing import NamedTuple

from osprotocol._engine.worker.awaiting_slots import AwaitingSlots
from osprotocol._engine.worker.worker import Worker
from osprotocol._foundation.clock import loop_s
from osprotocol._runtime.core.pools.running_steps import RunningStep
from osprotocol._store.interface import Reader
from osprotocol.workflow import known_workflows

_REPORT_AFTER_S = 3.0
"""How long a wait must last before it is reported. Other workers have this long to claim the awaited runs."""
_MAX_DESCENDANTS = 20
"""How many runs are read in the search for a descendant of an awaited run that cannot begin."""


class _StepWait(NamedTuple):
    """A step's wait for a run, while waiting steps have used up a resource of this worker.

    Attributes:
        waiter_id: the id of the step's run.
        awaited_id: the id of the run that the step waits for.
        resource: the name of the resource, for the message.
    """

    waiter_id: str
    awaited_id: str
    resource: str


class StarvationDetector:
    """Finds the starved runs of one worker.

    Attributes:
        reason_by_run: why each run is stuck, by run id. `Membership` publishes this in the worker's row, so the report
            ends with the worker.
    """

    def __init__(self, worker: Worker) -> None:
        self._worker = worker
        self.reason_by_run: dict[str, str] = {}
        self._since_s_by_run: dict[str, float] = {}
        """For each awaited run id, the loop time since which its waiters have been seen to exhaust a resource."""
        self._awaiting_slots = AwaitingSlots(worker)

    async def check(self) -> bool:
        """Update `reason_by_run`, and return whether it has changed. Log a warning when runs first become stuck."""
        # Both results are dicts of reasons by run id.
        current = await self._find_starved_runs() | await self._awaiting_slots.check(_REPORT_AFTER_S)
        previous, self.reason_by_run = self.reason_by_run, current
        if current and not previous:
            run_id, reason = next(iter(current.items()))
            logging.getLogger("osprotocol").warning("run %s is stuck: %s", run_id, reason)
        return current != previous

    async def _find_starved_runs(self) -> dict[str, str]:
        """Return, by run id, a reason for each waiting or awaited run that is stuck because this worker is full."""
        worker, now_s = self._worker, loop_s(self._worker.loop)
        # If a step waits for several runs, only the last is considered.
        waits = [
            _StepWait(step.run_id, awaited_id, resource)
            for resource, steps in self._exhausted_resources()
            for step in steps
            for awaited_id in [*step.awaited][-1:]
        ]
        # A wait that goes on keeps its time, and one that has ended is forgotten.
        self._since_s_by_run = {wait.awaited_id: self._since_s_by_run.get(wait.awaited_id, now_s) for wait in waits}
        overdue_ids = [run_id for run_id, since_s in self._since_s_by_run.items() if now_s - since_s >= _REPORT_AFTER_S]
        if not overdue_ids:
            return {}

        queued_keys = {claim.key for pool in (worker.threads, worker.processes) for claim in pool.slots.waits_by_run()}
        blocked_ids = await worker.readers.read_small(
            lambda reader: {run_id for run_id in overdue_ids if self._is_blocked(reader, run_id, queued_keys)}
        )
        reason_by_run: dict[str, str] = {}
        for wait in waits:
            if wait.awaited_id in blocked_ids:
                reason_by_run[wait.waiter_id] = reason_by_run[wait.awaited_id] = _describe_starvation(wait.resource)
        return reason_by_run

    def _exhausted_resources(self) -> Iterator[tuple[str, list[RunningStep]]]:
        """Yield the name of each resource that waiting steps have used up entirely, together with those steps."""
        worker = self._worker
        waiting = [step for step in worker.running.steps if step.awaited]
        for resource, slots in (("threads", worker.threads.slots), ("step processes", worker.processes.slots)):
            # `step.slots` is the pool in which the step executes.
            if len(steps := [step for step in waiting if step.slots is slots]) >= slots.size:
                yield resource, steps
        # A run takes one concurrency slot, however many of its steps wait.
        if len({step.run for step in waiting}) >= worker.concurrency:
            yield "slots (--concurrency)", waiting

    def _is_blocked(self, reader: Reader, run_id: str, queued_keys: set[int]) -> bool:
        """Return whether a run or one of its descendants needs capacity in this worker.

        That is so if the run is ready and this worker could claim it, or if it is among `queued_keys`: the runs here
        that have a step waiting for a thread or process.
        """
        runs = [reader.find(run_id)]
        # The list grows during the loop, which makes this a breadth-first search.
        for run in filter(None, runs):
            workflow = known_workflows().get(run.workflow)
            is_served = workflow is not None and self._worker.serves(workflow, run.queue)
            if run.key in queued_keys or (run.ready_at is not None and is_served):
                return True
            if run.children_moving:  # the number of unfinished children that are not awaiting a person
                children = reader.rows("awaited_children", (run.key,))[: _MAX_DESCENDANTS - len(runs)]
                runs += [reader.load(child_key) for (child_key,) in children]
        return False


def _describe_starvation(resource: str) -> str:
    return (
        f"tasks or steps that wait for other runs fill a worker's {resource}, so those runs cannot begin; wait in a "
        f"@workflow with 'await ctx.run(...)' instead, or give the awaited tasks their own queue and worker"
    )
