"""Detects runs that cannot continue because the steps that wait for them hold all that they need.

For example, a worker has ten threads, and ten sync tasks each start another sync task and block on its result. The new
tasks never get a thread. The same can happen with step processes and with the worker's concurrency slots. Deadlocks on
the slots of a step's limit are found by `AwaitingSlots`, and included in the result.

The detector only reports; it frees nothing. `Membership` calls it in each periodic check.
"""

from __future__ import annotations

import logging
from collections.abc import Iterator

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
        current = await self._find_starved_runs() | await self._awaiting_slots.check(_REPORT_AFTER_S)
        previous, self.reason_by_run = self.reason_by_run, current
        if current and not previous:
            logging.getLogger("osprotocol").warning("run %s is stuck: %s", *next(iter(current.items())))
        return current != previous

    async def _find_starved_runs(self) -> dict[str, str]:
        """Return, by run id, a reason for each waiting or awaited run that is stuck because this worker is full."""
        worker, now_s = self._worker, loop_s(self._worker.loop)
        exhausted = self._exhausted_resources()
        # If a step waits for several runs, only the last is considered.
        waits = [
            (step.run_id, awaited_id, resource)
            for resource, steps in exhausted
            for step in steps
            for awaited_id in [*step.awaited][-1:]
        ]
        self._since_s_by_run = {awaited_id: self._since_s_by_run.get(awaited_id, now_s) for _, awaited_id, _ in waits}
        reason_by_run: dict[str, str] = {}
        if overdue := [
            awaited_id for awaited_id, since_s in self._since_s_by_run.items() if now_s - since_s >= _REPORT_AFTER_S
        ]:
            queued_keys = {
                claim.key for pool in (worker.threads, worker.processes) for claim in pool.slots.waits_by_run()
            }
            blocked_ids = await worker.readers.read_small(
                lambda reader: {
                    awaited_id for awaited_id in overdue if self._is_blocked(reader, awaited_id, queued_keys)
                }
            )
            reason_by_run = {
                run_id: _describe_starvation(resource)
                for waiter_id, awaited_id, resource in waits
                if awaited_id in blocked_ids
                for run_id in (waiter_id, awaited_id)
            }
        return reason_by_run

    def _exhausted_resources(self) -> Iterator[tuple[str, list[RunningStep]]]:
        """Yield the name of each resource that waiting steps have used up entirely, together with those steps."""
        worker = self._worker
        waiting = [step for step in worker.running.steps if step.awaited]
        for resource, slots in (("threads", worker.threads.slots), ("step processes", worker.processes.slots)):
            if len(steps := [step for step in waiting if step.slots is slots]) >= slots.size:
                yield resource, steps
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
            workflow, queues = known_workflows().get(run.workflow), self._worker.queues
            is_served = workflow is not None and (queues is None or (run.queue or workflow.queue) in queues)
            if run.key in queued_keys or (run.ready_at is not None and is_served):
                return True
            if run.children_moving:
                children = reader.rows("awaited_children", (run.key,))[: _MAX_DESCENDANTS - len(runs)]
                runs += [reader.load(key) for (key,) in children]
        return False


def _describe_starvation(resource: str) -> str:
    return (
        f"tasks or steps that wait for other runs fill a worker's {resource}, so those runs cannot begin; wait in a "
        f"@workflow with 'await ctx.run(...)' instead, or give the awaited tasks their own queue and worker"
    )
