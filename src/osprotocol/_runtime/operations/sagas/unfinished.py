"""The work of a block that may still have an effect. An undo that began earlier would find nothing to undo."""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Iterator
from contextlib import ExitStack
from typing import Any, NamedTuple

from osprotocol._foundation.clock import US_PER_S
from osprotocol._lifecycle.positions import groups_around
from osprotocol._runtime.core.attempt import Attempt
from osprotocol._runtime.core.branches import Branch, Wait
from osprotocol._runtime.core.claim import StepRef
from osprotocol._runtime.operations.sagas.block import Block


class Work(NamedTuple):
    """A step or child run that has not ended. `child` is the row key of the latter."""

    name: str
    position: str
    description: str
    child: int | None = None


class UnfinishedWork:
    """Finds such work for the blocks of an attempt, and lets their rollbacks wait for it."""

    def __init__(self, attempt: Attempt) -> None:
        self._attempt = attempt
        self._threads: dict[asyncio.Future[Any], StepRef] = {}
        self._child_by_key: dict[int, Work] = {}
        self._children_by_group: dict[str, list[Work]] = {}
        self._child_events = -1
        self._conditions: dict[Wait, Callable[[], bool]] = {}

    # ------------------------------------------------------------------ finding

    def add_thread(self, step: StepRef, ended: asyncio.Future[Any]) -> None:
        """Note the abandoned thread of a step. Only this process can tell when it ends, so the run stays here."""
        self._threads[ended] = step
        self._attempt.residence.pin(ended)
        ended.add_done_callback(self._on_thread_end)

    def _on_thread_end(self, ended: asyncio.Future[Any]) -> None:
        self._forget(ended)
        self._attempt.scheduler.pump()

    def forget_threads(self, block: Block) -> None:
        """Stop waiting for the threads of a block and of its undos."""
        for ended, (_, position) in list(self._threads.items()):
            if position.startswith(f"{block.position}."):
                self._forget(ended)

    def _forget(self, ended: asyncio.Future[Any]) -> None:
        if self._threads.pop(ended, None) is not None:
            self._attempt.residence.unpin(ended)

    def steps_at(self, prefix: str) -> Iterator[Work]:
        """Yield the steps whose code still executes, and whose positions begin with a prefix."""
        attempt = self._attempt
        steps = list(self._threads.values())
        if attempt.gate.is_halted:  # otherwise, the code has awaited them before it left its block
            steps += (step.ref for step in attempt.worker.running.of(attempt.claim.key))
        for name, position in steps:
            if position.startswith(prefix):
                yield Work(name, position, f"step {name!r}")

    def children_in(self, block: Block) -> list[Work]:
        """Return the unfinished child runs of a block."""
        state, counts = self._attempt.claim.state, self._attempt.history.counts
        if not (state.children_moving or state.children_waiting):
            return []
        child_events = counts["child.started"] + counts["child.ended"]
        if child_events != self._child_events:
            self._child_events = child_events
            self._attempt.journal.read(self._read_children)
        children = self._children_by_group.get(block.position, ())
        return [child for child in children if child.position.startswith(block.body)]

    def _read_children(self) -> None:
        reader = self._attempt.worker.store.here
        self._children_by_group = {}
        for (key,) in reader.rows("children", (self._attempt.claim.key,)):
            if key not in self._child_by_key:
                child = reader.load(key)
                if child is None:
                    continue  # it has ended, and was deleted at once
                description = f"child run {child.id} of {child.workflow}"
                self._child_by_key[key] = Work(child.workflow, child.position or "", description, key)
            work = self._child_by_key[key]
            for group in groups_around(work.position):
                self._children_by_group.setdefault(group, []).append(work)

    # ------------------------------------------------------------------ waiting

    async def wait_for(self, branch: Branch, find: Callable[[], Work | None]) -> Work | None:
        """Wait until `find` finds nothing. Return what it still finds after the cleanup time."""
        work = find()
        while work is not None:
            await self._wait_one_period(branch, lambda: find() is None, is_local=work.child is None)
            work = find()
            if work is not None and not self._is_cleaning_up(work):
                break
        return work

    def _is_cleaning_up(self, work: Work) -> bool:
        """Return whether it is a child run that gets on by itself, and may take longer than the default time."""
        attempt = self._attempt
        if work.child is None or attempt.cancellation.clock.is_set_by_program:
            return False
        child = attempt.journal.read(attempt.worker.store.here.load, work.child)
        if child is None or child.is_final:
            return True  # the news is on its way
        return not child.open_requests and (child.owner is not None or child.saga is not None)

    async def _wait_one_period(self, branch: Branch, has_ended: Callable[[], bool], *, is_local: bool) -> None:
        attempt, wait = self._attempt, Wait()
        period_us = attempt.cancellation.clock.period_us
        until = attempt.worker.clock.now() + period_us
        attempt.agenda.add_timer(until, attempt.claim.state.paused_us, attempt.claim.seen + 1, branch, wait)
        with ExitStack() as afterward:
            attempt.residence.pin(wait)  # the next pass would begin the period again
            afterward.callback(attempt.residence.unpin, wait)
            if is_local:  # a virtual clock stands still while the attempt is busy
                afterward.callback(attempt.scheduler.expect(is_busy=True, for_outcome=False))
                timer = attempt.worker.loop.call_later(period_us / US_PER_S, attempt.scheduler.resolve, wait)
                afterward.callback(timer.cancel)
            await self.wait_until(branch, has_ended, wait)

    async def wait_until(self, branch: Branch, condition: Callable[[], bool], wait: Wait) -> None:
        """Suspend a branch until a condition holds, or something else resolves its wait."""
        self._conditions[wait] = condition
        try:
            await self._attempt.scheduler.wait_on(branch, wait)
        finally:
            del self._conditions[wait]

    def resume_waiting(self) -> bool:
        """Resume the branches whose conditions hold, and return whether there were any."""
        ready = [wait for wait, condition in self._conditions.items() if not wait.done() and condition()]
        for wait in ready:
            self._attempt.residence.activate()
            self._attempt.scheduler.resolve(wait)
        return bool(ready)
