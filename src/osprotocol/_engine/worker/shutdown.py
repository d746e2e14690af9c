"""`Shutdown`: a worker stops taking work, lets its steps finish until one deadline, and hands over its runs."""

from __future__ import annotations

import asyncio
import contextlib
import logging
import sys

from osprotocol._engine.worker.programs import StepPrograms
from osprotocol._engine.worker.worker import Worker
from osprotocol._foundation.clock import loop_s
from osprotocol._foundation.exit import process_exit
from osprotocol.errors import OSProtocolError

_LAST_S = 1.0
"""Callbacks and cancelled steps get this long even after the deadline, all together."""
_PROCESS_CLEANUP_S = 1.5
"""Steps in processes get this long before that. Both must fit into `exit.CLEANUP_S`."""
_log = logging.getLogger("osprotocol")


class Shutdown:
    """Stops a worker. No run is cancelled.

    Attributes:
        grace_s: the time that running steps have to finish.
        keeps_runs: steps were still executing at the deadline, so this worker owns their runs until the process ends.
    """

    def __init__(self, worker: Worker, grace_s: float) -> None:
        self._worker = worker
        self.grace_s = worker.processes.grace_s = grace_s
        self.keeps_runs = False
        self._deadline_s: float | None = None
        self._programs: StepPrograms | None = None

    def own_programs(self) -> None:
        """In a process of `osp`, let the programs of steps that are given up end with it."""
        if process_exit.is_ours and sys.platform == "linux":
            self._programs = StepPrograms(self._worker)
            process_exit.program_killers.append(self._programs.kill)

    @property
    def has_begun(self) -> bool:
        """Whether the worker is stopping."""
        return self._deadline_s is not None

    @property
    def left_s(self) -> float:
        """The time until the deadline."""
        assert self._deadline_s is not None, "only after begin"
        return max(0.0, self._deadline_s - loop_s(self._worker.loop))

    def begin(self) -> None:
        """Take no more runs and begin no more steps. The grace time starts with the first call."""
        worker = self._worker
        if self._deadline_s is None:
            self._deadline_s = loop_s(worker.loop) + self.grace_s
            worker.store.set_close_timeout(self.grace_s)
        worker.accepts = False
        worker.park_runs()
        worker.processes.drain()

    async def finish(self) -> None:
        """Wait for the running steps until the deadline, then abandon them."""
        worker = self._worker
        self.begin()
        with contextlib.suppress(OSProtocolError):
            await worker.writer.drain()  # claims in flight begin, and are then released
        self.begin()
        if worker.running.steps:
            self._record_stop()
        await worker.wait_until_idle(self.left_s)
        await worker.processes.stop_steps_of([one.barrier for one in worker.attempts.values()], _PROCESS_CLEANUP_S)
        if self._programs is not None:
            self._programs.note()
        self._give_up_steps()
        self._deadline_s = loop_s(worker.loop) + max(self.left_s, _LAST_S)
        while worker.tasks.pending and self.left_s:
            await asyncio.wait(worker.tasks.pending, timeout=self.left_s)
        stuck = [task for attempt in worker.attempts.values() for task in attempt.scheduler.branches]
        for task in stuck:
            task.cancel()
        if stuck:
            await asyncio.wait(stuck, timeout=min(self.left_s, _LAST_S))
        worker.running.parts.close()
        worker.threads.shutdown(wait=False)
        await worker.processes.close(self.left_s)
        process_exit.has_leftovers |= process_exit.is_ours and worker.running.has_given_up

    def close_store(self) -> None:
        """Close the store. Runs that were kept are released only when the process ends."""
        if self.keeps_runs:
            process_exit.releases.append(self._release)
        else:
            self._worker.store.close()

    def _release(self) -> None:
        store, key = self._worker.store, self._worker.key
        if key is not None and not store.liveness.ends_with_process:
            store.liveness.unregister(key, at_exit=True)
            store.close()

    def _give_up_steps(self) -> None:
        worker = self._worker
        names = ", ".join(sorted({repr(step.name) for step in worker.running.steps}))
        if names:
            _log.warning(
                "the grace time of %g s is over, and these steps will run again: %s; "
                "allow more time with --grace or connect(grace=...)",
                self.grace_s,
                names,
            )
        # Python cannot stop a thread, and async code may have started one: only the end of the process stops both.
        executing = {step.run for step in worker.running.steps}
        executing.update(one.claim for one in worker.attempts.values() if one.claim.state.abandoned_step is not None)
        self.keeps_runs = process_exit.is_ours and bool(executing)
        for attempt in list(worker.attempts.values()):
            if self.keeps_runs and attempt.claim in executing:
                attempt.eviction.leave(None)
            else:
                attempt.eviction.park_now()
        if self.keeps_runs:
            self._record_stop()

    def _record_stop(self) -> None:
        """Record the stop, so that the end of this process no longer counts as a crash against its runs."""
        key = self._worker.key
        self._worker.writer.put_quietly(lambda transaction: transaction.execute("stop_worker", key, transaction.now))
