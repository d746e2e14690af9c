"""Stores with each call what it has changed in the workflow's variables, since a repeated step skips that call."""

from __future__ import annotations

from collections.abc import AsyncIterator
from contextlib import asynccontextmanager, suppress
from typing import Any

from osprotocol._runtime.adapters import digest_of_data
from osprotocol.agents._calls import CallRecord
from osprotocol.agents._claude.closures import ClosedOver
from osprotocol.agents._hosted import this_run, warn
from osprotocol.errors import WorkflowDefinitionError


class _Running(list["Changes"]):
    """The sessions that run in this pass. They may share variables, so all store their changes at the same moments."""


class Changes:
    """The changes of one step so far. Its own record has them all, and reports those that cannot be stored."""

    def __init__(self, variables: ClosedOver, step: object) -> None:
        run = this_run()
        self._variables, self._step, self._running = variables, step, run.local(_Running)
        self._roots, self._count, self._has_overlap = variables.shared or {}, 0, False
        self._digests: dict[str, str] = {}
        self._states = {name: run.track_changes(name, root, reports_losses=False) for name, root in self._roots.items()}

    def _record(self) -> CallRecord:
        return CallRecord.in_step(self._step, self._count, "variables", None)

    def _digest(self, name: str) -> str:
        return digest_of_data(self._roots[name])

    @asynccontextmanager
    async def kept(self) -> AsyncIterator[None]:
        """Around a try: first make the changes of the earlier ones, unless a session beside it has."""
        stored: list[Any] = []
        while fields := self._record().fields:
            stored, self._count, self._has_overlap = stored + fields["changes"], self._count + 1, fields["overlap"]
        with self._variables.restored():
            for name, before, _, changes in stored:
                if not self._has_overlap or self._digest(name) == before:
                    self._states[name].apply(changes, has_displaced_steps=False)
        for name, after in {name: after for name, _, after, _ in stored if self._has_overlap}.items():
            if self._digest(name) != after:
                warn(f"{name} may lack what Claude's tools changed in it before an interruption", in_steps=True)
        self._running.append(self)
        try:
            await self.store()
            yield
        finally:
            self._running.remove(self)
            await self.store()

    async def store(self) -> None:
        """Store the new changes. They are durable with the next record of the run."""
        for one in self._running:
            await one._store()

    async def _store(self) -> None:
        found = []
        self._variables.read()
        for name, state in self._states.items():
            with suppress(WorkflowDefinitionError):
                if (changes := state.record("", "claude")) or name not in self._digests:
                    before, self._digests[name] = self._digests.get(name), self._digest(name)
                    found += [[name, before, self._digests[name], changes]] if changes else []
            await state.watch("", _nothing)
        has_overlap = self._has_overlap or (bool(self._states) and len(self._running) > 1)
        if found or has_overlap != self._has_overlap:
            self._record().update(changes=found, overlap=has_overlap)
            self._count, self._has_overlap = self._count + 1, has_overlap


async def _nothing() -> None:
    """Lets a state begin to watch, without giving way to another task."""
