"""`Watchdog`: reports code that blocks the event loop."""

from __future__ import annotations

import logging
import threading

from osprotocol._client.current import CallbackCall, callback_by_thread
from osprotocol._engine.worker.worker import Worker
from osprotocol._foundation import debugger, limits
from osprotocol._foundation.clock import monotonic_s
from osprotocol._introspection.stacks import location_of_thread

_log = logging.getLogger("osprotocol")


class Watchdog:
    """A thread that logs which step, callback or workflow code blocks the event loop, and where."""

    def __init__(self, worker: Worker) -> None:
        self._worker = worker
        self._stop = threading.Event()
        self._reported_since = 0.0
        self._debugged_until_s = 0.0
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
            self._debugged_until_s = monotonic_s() + limit_s  # the stop may last until just before the next check
        if monotonic_s() - self._debugged_until_s < limit_s:
            return
        call = callback_by_thread.get(self._loop_thread)
        if call is None:
            self._check_branch(limit_s)
        else:
            self._check_callback(call, limit_s)

    def _check_callback(self, call: CallbackCall, limit_s: float) -> None:
        if call.since_s != self._reported_since and monotonic_s() - call.since_s >= limit_s:
            self._reported_since = call.since_s
            name = getattr(call.function, "__qualname__", type(call.function).__name__)
            message = (
                f"callback {call.option} ({name}) has blocked the event loop for over {limit_s:g} s at "
                f"{self._where()}; move the blocking code to a task, and start that with delay()"
            )
            _log.warning("run %s: %s", call.run_id, message, extra={"run_id": call.run_id})

    def _check_branch(self, limit_s: float) -> None:
        stall = self._worker.stall
        branch, since = stall.branch, stall.since
        step = None if branch is None else branch.step
        if branch is None or since == self._reported_since or monotonic_s() - since < limit_s:
            return
        self._reported_since = since
        attempts = list(self._worker.attempts.values())
        attempt = next((one for one in attempts if branch in one.scheduler.branches.values()), None)
        if attempt is None:
            return
        step_name, _ = step or (None, None)
        what = f"step {step_name!r}" if step else f"code of workflow {attempt.claim.workflow.name!r}"
        message = (
            f"{what} has blocked the event loop for over {limit_s:g} s at {self._where()}; "
            f"move the blocking code to a plain 'def' step, which runs in a thread"
        )
        about = {"run_id": attempt.claim.id, "workflow": attempt.claim.workflow.name, "step": step_name}
        _log.warning("run %s: %s", attempt.claim.id, message, extra=about)
        attempt.claim.log("warning", message, step)

    def _where(self) -> str:
        return location_of_thread(self._loop_thread) or "an unknown line"

    def stop(self) -> None:
        self._stop.set()
