"""`StarvationDetector`: notices that steps which wait for other runs fill a worker or a limit, so that those runs cannot continue."""

from __future__ import annotations

import logging
from collections.abc import Iterator

from osprotocol._engine.worker.awaiting_slots import AwaitingSlots
from osprotocol._engine.worker.worker import Worker
from osprotocol._foundation.clock import loop_s
from osprotocol._runtime.core.pools.running_steps import RunningStep
from osprotocol._store.interface import Reader
from osprotocol.workflow import known_workflows

_PATIENCE_S = 3.0
"""Other workers have this long to take the awaited runs."""
_MOST_BELOW = 20
"""The search for a child run that cannot begin looks at so many runs."""


class StarvationDetector:
    """Finds the runs that are stuck in this way.

    Attributes:
        text_by_run: why each is stuck. The worker publishes it in its row, so it ends with the worker.
    """

    def __init__(self, worker: Worker) -> None:
        self._worker = worker
        self.text_by_run: dict[str, str] = {}
        self._since_s: dict[str, float] = {}
        self._awaiting_slots = AwaitingSlots(worker)

    async def check(self) -> bool:
        """Look again, and return whether `text_by_run` has changed."""
        found = await self._without_room() | await self._awaiting_slots.check(_PATIENCE_S)
        before, self.text_by_run = self.text_by_run, found
        if found and not before:
            logging.getLogger("osprotocol").warning("run %s is stuck: %s", *next(iter(found.items())))
        return found != before

    async def _without_room(self) -> dict[str, str]:
        """Return a text for each run that is stuck because this worker is full."""
        worker, now_s = self._worker, loop_s(self._worker.loop)
        filled = self._filled()
        waits = [(step.run_id, one, what) for what, steps in filled for step in steps for one in [*step.awaited][-1:]]
        self._since_s = {one: self._since_s.get(one, now_s) for _, one, _ in waits}
        found: dict[str, str] = {}
        if overdue := [one for one, since_s in self._since_s.items() if now_s - since_s >= _PATIENCE_S]:
            queued = {one.key for pool in (worker.threads, worker.processes) for one in pool.slots.waits_by_run()}
            blocked = await worker.readers.read_small(
                lambda reader: {one for one in overdue if self._is_blocked(reader, one, queued)}
            )
            found = {run: _describe(what) for waiter, one, what in waits if one in blocked for run in (waiter, one)}
        return found

    def _filled(self) -> Iterator[tuple[str, list[RunningStep]]]:
        """Yield what waiting steps have filled, with those steps."""
        worker = self._worker
        waiting = [step for step in worker.running.steps if step.awaited]
        for what, slots in (("threads", worker.threads.slots), ("step processes", worker.processes.slots)):
            if len(steps := [step for step in waiting if step.slots is slots]) >= slots.size:
                yield what, steps
        if len({step.run for step in waiting}) >= worker.concurrency:
            yield "slots (--concurrency)", waiting

    def _is_blocked(self, reader: Reader, run_id: str, queued: set[int]) -> bool:
        """Return whether a run, or one below it, waits for room in this worker."""
        runs = [reader.find(run_id)]
        for run in filter(None, runs):
            known, queues = known_workflows().get(run.workflow), self._worker.queues
            is_ours = known is not None and (queues is None or (run.queue or known.queue) in queues)
            if run.key in queued or (run.ready_at is not None and is_ours):
                return True
            if run.children_moving:
                children = reader.rows("awaited_children", (run.key,))[: _MOST_BELOW - len(runs)]
                runs += [reader.load(key) for (key,) in children]
        return False


def _describe(what: str) -> str:
    return (
        f"tasks or steps that wait for other runs fill a worker's {what}, so those runs cannot begin; wait in a "
        f"@workflow with 'await ctx.run(...)' instead, or give the awaited tasks their own queue and worker"
    )
