"""`Shutdown`, which stops a worker gracefully and hands its runs over to other workers.

1. `begin`: the worker claims no more runs and starts no more steps, and parks each run once its steps have ended.
2. `finish` waits until the end of the *grace period*. Steps that are still executing then are *given up*, and will
   execute again elsewhere. The remaining work gets a last moment, and the pools are closed.
3. `close_store` comes last, after the engine has closed its other parts.

Python cannot stop a thread, and the end of a worker frees all that it holds. So while a thread *blocks* other work, by
holding a limit's slot or delaying a cleanup, the worker *stays alive* for its peers until that thread has ended, or the
process has. It also *keeps* the runs that have to wait for such a thread, and releases the others.

If osprotocol ends the process itself (`process_exit.is_ours`), as in `osp`, that wait is short. The worker then keeps
every run that has an executing step, so that no step overlaps with its retry. `process_exit` (`_foundation/exit.py`)
calls its `subprocess_killers` and `releases` at that exit.
"""

import asyncio
import contextlib
import logging
import sys
import threading
from math import inf
from typing import Any

from osprotocol._engine.worker.subprocesses import StepSubprocesses
from osprotocol._engine.worker.worker import Worker
from osprotocol._foundation.clock import loop_s
from osprotocol._foundation.exit import process_exit
from osprotocol._runtime.core.attempt import Attempt
from osprotocol.errors import OSProtocolError

_FINAL_CLEANUP_S = 1.0
"""The time that callbacks and cancelled steps get in total, even after the deadline."""
_PROCESS_CLEANUP_S = 1.5
"""The time that steps in processes get to clean up, before `_FINAL_CLEANUP_S` begins. The sum must fit into
`exit.CLEANUP_S`."""
_log = logging.getLogger("osprotocol")


class Shutdown:
    """Stops a worker, without cancelling any run. `finish` calls `begin`, so an earlier call is optional.

    Attributes:
        grace_s: the time that running steps have to finish.
        stays_alive: whether the worker outlasts its engine, because steps were still executing at the deadline. The
            engine then does not call `Membership.leave`, which would release its runs and slots.
    """

    def __init__(self, worker: Worker, grace_s: float) -> None:
        self._worker = worker
        self.grace_s = worker.processes.grace_s = grace_s
        self.stays_alive = False
        self._blocking_threads: list[threading.Thread] = []
        self._deadline_s: float | None = None
        self._subprocesses: StepSubprocesses | None = None

    def track_subprocesses(self) -> None:
        """Arrange for the subprocesses of steps that are given up to be killed when this process exits.

        This applies only on Linux, and only if osprotocol ends the process itself.
        """
        if process_exit.is_ours and sys.platform == "linux":
            self._subprocesses = StepSubprocesses(self._worker)
            process_exit.subprocess_killers.append(self._subprocesses.kill)

    @property
    def has_begun(self) -> bool:
        """Whether the worker is stopping."""
        return self._deadline_s is not None

    @property
    def remaining_s(self) -> float:
        """The time that remains until the deadline, or 0 after it. Available only after `begin`."""
        assert self._deadline_s is not None, "only after begin"
        return max(0.0, self._deadline_s - loop_s(self._worker.loop))

    def begin(self) -> None:
        """Claim no more runs and start no more steps. The first call starts the grace period."""
        worker = self._worker
        if self._deadline_s is None:
            self._deadline_s = loop_s(worker.loop) + self.grace_s
            # An unresponsive database must not hold up the shutdown beyond the grace period.
            worker.store.set_close_timeout(self.grace_s)
        worker.accepts_runs = False
        worker.park_runs()
        # Idle step processes end now, and the others after their call.
        worker.processes.drain()

    async def finish(self) -> None:
        """Wait for the running steps until the deadline, give up the rest, and close the worker's pools."""
        await self._wait_for_steps()
        if self._subprocesses is not None:
            # This must come first: a cancelled step may end its subprocess, and orphan the children of that.
            self._subprocesses.remember()
        self._give_up_steps()
        await self._clean_up()
        await self._stay_for_threads()

    async def _wait_for_steps(self) -> None:
        """Wait until all runs are parked and no abandoned work blocks others, but only until the deadline.

        Then stop the steps that run in processes.
        """
        worker = self._worker
        self.begin()
        with contextlib.suppress(OSProtocolError):
            # Claims that are being committed still get attempts, which the second `begin` parks.
            await worker.writer.drain()
        self.begin()
        has_runs = any(not attempt.claim.is_over for attempt in worker.attempts.values())
        if worker.running.steps or worker.running.blocking_work or has_runs:
            # Recorded before the wait, in case the process is killed during the grace period, and so that other
            # workers leave no run to this one.
            self._record_stop()
        await worker.wait_until_idle(self.remaining_s)
        if worker.running.blocking_work:
            await asyncio.wait(worker.running.blocking_work, timeout=self.remaining_s)
        await worker.processes.stop_steps_of(
            # The process pool knows an attempt by its barrier.
            [attempt.barrier for attempt in worker.attempts.values()],
            _PROCESS_CLEANUP_S,
        )

    async def _clean_up(self) -> None:
        """Give the background tasks and the remaining branches a last moment, and close the worker's pools."""
        worker = self._worker
        # The deadline moves if too little time remains. The engine reads it afterwards, to wait for callbacks.
        self._deadline_s = loop_s(worker.loop) + max(self.remaining_s, _FINAL_CLEANUP_S)
        while worker.tasks.pending and self.remaining_s:
            await asyncio.wait(worker.tasks.pending, timeout=self.remaining_s)
        remaining_branches = [task for attempt in worker.attempts.values() for task in attempt.scheduler.branches]
        for task in remaining_branches:
            task.cancel()
        if remaining_branches:
            await asyncio.wait(remaining_branches, timeout=min(self.remaining_s, _FINAL_CLEANUP_S))
        worker.running.parts.close()
        worker.threads.shutdown(wait=False)
        await worker.processes.close(self.remaining_s)
        # Steps that were given up may still have threads, for which the process must not wait at its exit.
        process_exit.has_abandoned_steps |= process_exit.is_ours and worker.running.has_given_up

    async def _stay_for_threads(self) -> None:
        """Keep the worker alive if threads still block other work."""
        worker = self._worker
        if not worker.threads.abandoned_step_by_future:
            return
        with contextlib.suppress(OSProtocolError):
            # Only a commit shows whether the thread of a step that was just given up delays a rollback.
            await worker.writer.drain()
        self._blocking_threads = worker.threads.executing(worker.running.blocking_work)
        if self._blocking_threads:
            self.stays_alive = True
            self._record_stop()

    def close_store(self) -> None:
        """Close the store, or have it closed later if the worker stays alive."""
        if not self.stays_alive:
            self._worker.store.close()
        elif process_exit.is_ours:
            process_exit.releases.append(self._release_at_exit)
        else:
            # Not a task, because the program may close its event loop.
            threading.Thread(target=self._release_after_threads, name="osprotocol-release", daemon=True).start()

    def _release_after_threads(self) -> None:
        """Wait for the blocking threads, and then let other workers take the kept runs and slots."""
        store, key = self._worker.store, self._worker.key
        store.set_close_timeout(inf)  # The heartbeats have to outlast a slow server.
        for thread in self._blocking_threads:
            thread.join()
        store.set_close_timeout(_FINAL_CLEANUP_S)
        if key is not None:
            store.liveness.unregister(key)
        store.close()

    def _release_at_exit(self) -> None:
        """At the process's exit, let other workers take the kept runs, unless they notice the exit anyway."""
        store, key = self._worker.store, self._worker.key
        if key is not None and not store.liveness.ends_with_process:
            store.liveness.unregister(key, at_exit=True)
            store.close()

    def _give_up_steps(self) -> None:
        """Unwind all remaining attempts, and release their runs unless the worker has to keep them."""
        worker = self._worker
        names = ", ".join(sorted({repr(step.name) for step in worker.running.steps}))
        if names:
            _log.warning(
                "the grace time of %g s is over, and these steps will run again: %s; "
                "allow more time with --grace or connect(grace=...)",
                self.grace_s,
                names,
            )
        # Async steps count too, because they may have started a thread, which only the end of the process stops.
        # `step.run` is the `Claim` of the step's run.
        executing_claims = {step.run for step in worker.running.steps} if process_exit.is_ours else set()
        self.stays_alive = bool(executing_claims)
        for attempt in list(worker.attempts.values()):
            threads = self._threads_awaited_by(attempt)
            for thread in threads:
                worker.running.note_blocking(thread)
            if threads or attempt.claim in executing_claims:
                # Unwind the code, without the command that would release the run.
                attempt.eviction.leave(None)
            else:
                attempt.eviction.park_now()
        if self.stays_alive:
            self._record_stop()

    def _threads_awaited_by(self, attempt: Attempt) -> list[asyncio.Future[Any]]:
        """Return the threads that a run's slot or cleanup has to wait for, of which another worker would not know."""
        if attempt.scope.threads_keep_slot():
            return list(attempt.scope.threads)
        if attempt.claim.state.cancel == "cancelling":
            return [thread.ended for thread in attempt.scope.stragglers.threads if thread.ended is not None]
        return []

    def _record_stop(self) -> None:
        """Mark the worker as stopping, so that the end of this process does not count as a crash against its runs."""
        key = self._worker.key
        self._worker.writer.execute_nowait(lambda transaction: transaction.execute("stop_worker", key, transaction.now))
