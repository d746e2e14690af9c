"""Warns a script that its worker is also continuing runs that were interrupted before the script began.

`osprotocol.run()` starts a worker, and that worker claims every ready run of the script's workflows. Someone who
interrupts a script and starts it again would otherwise be surprised to see steps execute for two runs.
"""

import logging
from typing import Any

from osprotocol._engine.worker.worker import Worker
from osprotocol._lifecycle.holds import ancestors
from osprotocol._lifecycle.state import RunState
from osprotocol._runtime.core.attempt import Attempt
from osprotocol._runtime.replay.history import History
from osprotocol.workflow import Workflow

_log = logging.getLogger("osprotocol")


class EarlierRunsWarning:
    """Logs one warning when the worker continues an earlier run other than the script's own.

    It observes the claims, by wrapping `Worker.make_attempt`. A list of unfinished runs would miss those that end at
    once, or that wake up later. `connect.py` creates it before it starts the script's own run, and then calls
    `set_own_run`. No warning is logged before that call, because any claimed run might be the script's own.
    """

    def __init__(self, worker: Worker) -> None:
        self._worker = worker
        self._started_at = worker.clock.now()
        self._own_id: str | None = None
        self._workflow_by_run: dict[str, str] = {}
        """The workflow of each earlier top-level run that has continued, by run id."""
        self._make_attempt = worker.make_attempt
        worker.make_attempt = self._on_claim

    def set_own_run(self, run_id: str) -> None:
        """Name the script's own run, which causes no warning. With an idempotency key, it may be an earlier run."""
        self._own_id = run_id
        self._warn()

    def _on_claim(self, worker: Worker, workflow: Workflow[..., Any], state: RunState, history: History) -> Attempt:
        """Create an attempt. If the claimed run is from before this script, note its top-level run and maybe warn."""
        # The first claim has the epoch 1. A child run shows that its top-level run has begun.
        has_begun = state.epoch > 1 or state.parent is not None
        if has_begun and state.created_at < self._started_at:
            with worker.errors.guard("cannot tell which earlier run continues"):
                # The ancestors come nearest first, so the last item is the topmost run that has not ended.
                root = [state, *ancestors(state, worker.store.loop_reader.load)][-1]
                self._workflow_by_run[root.id] = root.workflow
                self._warn()
        return self._make_attempt(worker, workflow, state, history)

    def _warn(self) -> None:
        """Log the warning and stop observing, once the script's own run and at least one other are known."""
        other_ids = [run_id for run_id in self._workflow_by_run if run_id != self._own_id]
        if self._own_id is None or not other_ids:
            return
        self._worker.make_attempt = self._make_attempt
        first_run_text = f"{other_ids[0]} of workflow {self._workflow_by_run[other_ids[0]]!r}"
        runs_text = (
            f"1 unfinished run, {first_run_text}"
            if len(other_ids) == 1
            else f"{len(other_ids)} unfinished runs, such as {first_run_text}"
        )
        _log.warning(
            "also continuing %s; to let a repeated script continue its run instead of starting another, "
            "start it with with_options(key=...); to end an earlier run: osp cancel %s",
            runs_text,
            other_ids[0],
        )
