"""Stores, while a Claude step runs, what its tools and hooks change in the workflow's variables.

A step's changes to shared objects are normally stored only with its result. But when a Claude step is executed again
after a crash, it skips the tool calls that had finished, so their changes would be lost. `calls.py` therefore calls
`VariableChanges.store` before it commits a call, and the step's next try applies the stored changes first.
`closures.py` finds the variables.
"""

from collections.abc import AsyncIterator
from contextlib import asynccontextmanager, suppress
from typing import Any

from osprotocol._runtime.adapters import digest_of_data
from osprotocol.agents._calls import CallRecord
from osprotocol.agents._claude.closures import ClosureVariables
from osprotocol.agents._hosted import this_run, warn
from osprotocol.errors import WorkflowDefinitionError


class _RunningSteps(list["VariableChanges"]):
    """The `VariableChanges` of all Claude steps that are running in this pass.

    These steps may share variables, so they all store their changes at the same moments.
    """


class VariableChanges:
    """The changes that one step has made so far, stored as a numbered series of records.

    Each record has ``changes``, a list of [variable name, digest before, digest after, change], and ``overlap``. A
    change that cannot be stored is skipped here, because the step's own result reports it.

    Args:
        variables: the variables to watch.
        step: JSON data that identifies the step in all of its tries.

    Attributes:
        _roots: the watched objects, by name.
        _record_count: the number of records so far.
        _has_overlap: whether another Claude step has run at the same time. Its records may then have the same changes.
        _digests: a digest of each object as of its last stored change.
        _trackers: the change tracker of each object.
    """

    def __init__(self, variables: ClosureVariables, step: object) -> None:
        run = this_run()
        self._variables = variables
        self._step = step
        self._running = run.local(_RunningSteps)
        self._roots = variables.shared or {}
        self._record_count = 0
        self._has_overlap = False
        self._digests: dict[str, str] = {}
        self._trackers = {
            name: run.track_changes(name, root, reports_losses=False) for name, root in self._roots.items()
        }

    def _next_record(self) -> CallRecord:
        """Return the next record of the series. Its fields are empty unless an earlier try has stored it."""
        return CallRecord.in_step(self._step, self._record_count, tool="variables", arguments=None)

    def _digest(self, name: str) -> str:
        return digest_of_data(self._roots[name])

    @asynccontextmanager
    async def recording(self) -> AsyncIterator[None]:
        """Wrap one try of the step: apply the changes of earlier tries first, and store the new ones at the end."""
        self._apply_earlier_tries()
        self._running.append(self)
        try:
            await self.store()
            yield
        finally:
            self._running.remove(self)
            await self.store()

    def _apply_earlier_tries(self) -> None:
        """Load the records of the step's earlier tries, and repeat their changes."""
        stored: list[Any] = []
        while fields := self._next_record().fields:
            stored += fields["changes"]
            self._has_overlap = fields["overlap"]
            self._record_count += 1
        with self._variables.restored():
            for name, before, _, changes in stored:
                # A concurrent step may already have applied the same change. So after an overlap, apply a change only
                # to the state that it was made in.
                if not self._has_overlap or self._digest(name) == before:
                    self._trackers[name].apply(changes, has_displaced_steps=False)
        if not self._has_overlap:
            return
        last_digest_by_name = {name: after for name, _, after, _ in stored}
        for name, last_digest in last_digest_by_name.items():
            if self._digest(name) != last_digest:
                warn(f"{name} may lack what Claude's tools changed in it before an interruption", in_steps=True)

    async def store(self) -> None:
        """Store the new changes of all running Claude steps. They become durable with the run's next write."""
        for step_changes in self._running:
            await step_changes._store()

    async def _store(self) -> None:
        """Add a record with this step's changes since the previous record, if there is anything new."""
        new_changes = []
        self._variables.refresh()
        for name, tracker in self._trackers.items():
            with suppress(WorkflowDefinitionError):
                # The empty string is the tracker's id for the only call that it watches, and ``claude`` is the step's
                # name.
                changes = tracker.record("", "claude")
                before = self._digests.get(name)
                if changes or name not in self._digests:
                    self._digests[name] = self._digest(name)
                if changes:
                    new_changes.append([name, before, self._digests[name], changes])
            # Take a new snapshot, with which the next `record` compares.
            await tracker.watch("", _nothing)
        has_overlap = self._has_overlap or (bool(self._trackers) and len(self._running) > 1)
        if new_changes or has_overlap != self._has_overlap:
            self._next_record().update(changes=new_changes, overlap=has_overlap)
            self._record_count += 1
            self._has_overlap = has_overlap


async def _nothing() -> None:
    """Return at once, so that a tracker's `watch` takes a snapshot without yielding to another task."""
