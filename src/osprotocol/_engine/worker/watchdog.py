"""`Watchdog`, which reports the user's code when it blocks the event loop.

A blocking call in an async step, a callback or a workflow *stalls* every run of the worker. The blocked loop cannot
report that itself, so a thread checks at an interval of `BLOCKED_LOOP_MS` whether the same code has been executing for
that long. It only logs a warning, once for each stall. `Backend.start_monitoring` starts and stops the watchdog.

The event loop notes what it is executing, and since when, in two places that this thread reads without a lock:

- `callback_by_thread` has the user's callback; `callbacks.py` sets it.
- `worker.stall` has the branch, or None while no branch is executing; `_runtime/core/driver.py` sets it.
"""

import logging
import threading

from osprotocol._client.current import CallbackCall, callback_by_thread
from osprotocol._engine.worker.worker import Worker
from osprotocol._foundation import debugger, limits
from osprotocol._foundation.clock import monotonic_s
from osprotocol._introspection.stacks import location_of_thread

_log = logging.getLogger("osprotocol")


class Watchdog:
    """A thread that logs which step, callback or workflow blocks the event loop, and at which line.

    Create it on the event loop's thread. It starts at once.
    """

    def __init__(self, worker: Worker) -> None:
        self._worker = worker
        self._stop = threading.Event()
        self._reported_since_s = 0.0
        """The start of the stall that was reported last, which identifies that stall."""
        self._debugged_until_s = 0.0
        """Until when a debugger may have stopped the program. That time does not count as a stall."""
        self._loop_thread = threading.get_ident()
        self._thread = threading.Thread(target=self._watch, name="osprotocol-watchdog", daemon=True)
        debugger.keep_running(self._thread)
        self._thread.start()

    def _watch(self) -> None:
        limit_s = limits.BLOCKED_LOOP_MS / 1_000
        while not self._stop.wait(limit_s):
            with self._worker.errors.guard("cannot tell what blocks the event loop"):
                self._check(limit_s)

    def _check(self, limit_s: float) -> None:
        if debugger.is_stopped():
            # The debugger's stop may last until just before the next check.
            self._debugged_until_s = monotonic_s() + limit_s
        # Any stall that is long enough to report would include the debugger's stop.
        if monotonic_s() - self._debugged_until_s < limit_s:
            return
        callback = callback_by_thread.get(self._loop_thread)
        if callback is None:
            self._check_branch(limit_s)
        else:
            self._check_callback(callback, limit_s)

    def _check_callback(self, callback: CallbackCall, limit_s: float) -> None:
        """Warn if a callback has been executing on the event loop for at least `limit_s`."""
        if callback.since_s != self._reported_since_s and monotonic_s() - callback.since_s >= limit_s:
            self._reported_since_s = callback.since_s
            name = getattr(callback.function, "__qualname__", type(callback.function).__name__)
            message = (
                f"callback {callback.option} ({name}) has blocked the event loop for over {limit_s:g} s at "
                f"{self._loop_location()}; move the blocking code to a task, and start that with delay()"
            )
            _log.warning("run %s: %s", callback.run_id, message, extra={"run_id": callback.run_id})

    def _check_branch(self, limit_s: float) -> None:
        """Warn if a branch of a run, in workflow code or an async step, has not yielded for at least `limit_s`."""
        # The event loop may move on at any time, so the branch and its step are read once, together.
        stall = self._worker.stall
        branch, since_s = stall.branch, stall.since
        # `step` is None in the workflow's own code. Otherwise it is a `StepRef`, a pair that begins with the step's
        # name.
        step = None if branch is None else branch.step
        if branch is None or since_s == self._reported_since_s or monotonic_s() - since_s < limit_s:
            return
        self._reported_since_s = since_s
        # The event loop may change the dict at any time, so this thread iterates over a copy.
        attempts = list(self._worker.attempts.values())
        attempt = next((candidate for candidate in attempts if branch in candidate.scheduler.branches.values()), None)
        if attempt is None:
            return
        step_name, _ = step or (None, None)
        culprit = f"step {step_name!r}" if step else f"code of workflow {attempt.claim.workflow.name!r}"
        message = (
            f"{culprit} has blocked the event loop for over {limit_s:g} s at {self._loop_location()}; "
            f"move the blocking code to a plain 'def' step, which runs in a thread"
        )
        log_fields = {"run_id": attempt.claim.id, "workflow": attempt.claim.workflow.name, "step": step_name}
        _log.warning("run %s: %s", attempt.claim.id, message, extra=log_fields)
        # The warning also goes to the run's own log.
        attempt.claim.log("warning", message, step)

    def _loop_location(self) -> str:
        """Return the location of the code that the event loop's thread is executing."""
        return location_of_thread(self._loop_thread) or "an unknown line"

    def stop(self) -> None:
        """Ask the thread to end, without waiting for it."""
        self._stop.set()
