"""`EarlierRuns`: tells a script that its worker also continues runs that were interrupted before it began."""

from __future__ import annotations

import logging
from typing import Any

from osprotocol._engine.worker.worker import Worker
from osprotocol._lifecycle.holds import ancestors
from osprotocol._lifecycle.state import RunState
from osprotocol._runtime.core.attempt import Attempt
from osprotocol._runtime.replay.history import History
from osprotocol.workflow import Workflow

_log = logging.getLogger("osprotocol")


class EarlierRuns:
    """Warns once. It watches the claims, because a list would miss runs that end at once, or that wake up later."""

    def __init__(self, worker: Worker) -> None:
        self._worker = worker
        self._since = worker.clock.now()
        self._own_id: str | None = None
        self._workflow_by_run: dict[str, str] = {}
        self._make_attempt = worker.make_attempt
        worker.make_attempt = self._on_claim

    def set_own(self, run_id: str) -> None:
        """Name the script's own run. With a key, that may be an earlier one."""
        self._own_id = run_id
        self._warn()

    def _on_claim(self, worker: Worker, workflow: Workflow[..., Any], state: RunState, history: History) -> Attempt:
        has_begun = state.epoch > 1 or state.parent is not None
        if has_begun and state.created_at < self._since:
            with worker.errors.guard("cannot tell which earlier run continues"):
                root = [state, *ancestors(state, worker.store.loop_reader.load)][-1]
                self._workflow_by_run[root.id] = root.workflow
                self._warn()
        return self._make_attempt(worker, workflow, state, history)

    def _warn(self) -> None:
        others = [run_id for run_id in self._workflow_by_run if run_id != self._own_id]
        if self._own_id is None or not others:
            return
        self._worker.make_attempt = self._make_attempt
        first = f"{others[0]} of workflow {self._workflow_by_run[others[0]]!r}"
        runs = f"1 unfinished run, {first}" if len(others) == 1 else f"{len(others)} unfinished runs, such as {first}"
        _log.warning(
            "also continuing %s; to let a repeated script continue its run instead of starting another, "
            "start it with with_options(key=...); to end an earlier run: osp cancel %s",
            runs,
            others[0],
        )
