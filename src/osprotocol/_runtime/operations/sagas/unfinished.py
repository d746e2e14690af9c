"""The work of a block that may still have an effect. An undo that began earlier would find nothing to undo."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager
from typing import NamedTuple

from osprotocol._foundation.clock import US_PER_S
from osprotocol._lifecycle.positions import groups_around
from osprotocol._lifecycle.state import Event
from osprotocol._runtime.core.attempt import Attempt
from osprotocol._runtime.core.branches import Branch, Wait
from osprotocol._runtime.operations.sagas.block import Block
from osprotocol._values.json import decode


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
        self._ignored_threads: set[str] = set()
        self._child_by_key: dict[int, Work] = {}
        self._children_by_group: dict[str, list[Work]] = {}
        self._child_events = -1
        self._conditions: dict[Wait, Callable[[], bool]] = {}

    # ------------------------------------------------------------------ finding

    def ignore_threads(self, block: Block) -> None:
        """Stop waiting for the threads that a block and its undos have left so far."""
        threads = self._attempt.history.abandoned_threads.items()
        self._ignored_threads.update(thread for thread, event in threads if _is_at(event, f"{block.position}."))

    def steps_at(self, prefix: str) -> Iterator[Work]:
        """Yield the steps whose code still executes, and whose positions begin with a prefix."""
        attempt = self._attempt
        if attempt.barrier.is_halted:  # otherwise, the code has awaited them before it left its block
            for step in attempt.worker.running.of(attempt.claim.key):
                if step.position.startswith(prefix):
                    yield Work(step.name, step.position, f"step {step.name!r}")
        for thread, event in attempt.history.abandoned_threads.items():
            if thread in self._ignored_threads or not _is_at(event, prefix):
                continue
            fields = decode(event.value)
            if self._is_alive(fields["worker"]):
                yield Work(fields["step"], event.name or "", f"step {fields['step']!r}")

    def _is_alive(self, worker: int) -> bool:
        attempt = self._attempt
        if worker == attempt.worker.key:
            return True
        return any(
            row[0] == worker for row in attempt.journal.read(attempt.worker.store.loop_reader.rows, "living_workers")
        )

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
        reader = self._attempt.worker.store.loop_reader
        self._children_by_group = {}
        for (key,) in reader.rows("children", (self._attempt.claim.key,)):
            if key not in self._child_by_key:
                child = reader.load(key)
                if child is None:
                    continue  # it has ended, and was deleted at once
                # Without its id or workflow: whoever may read this run's requests may not see that run.
                position = child.position or ""
                self._child_by_key[key] = Work("ctx.run", position, f"the child run at position {position}", key)
            work = self._child_by_key[key]
            for group in groups_around(work.position):
                self._children_by_group.setdefault(group, []).append(work)

    # ------------------------------------------------------------------ waiting

    async def wait_for(self, branch: Branch, find: Callable[[], Work | None]) -> Work | None:
        """Wait until `find` finds nothing. Return what it still finds after the cleanup time."""
        is_overdue = False
        while True:
            await self._attempt.pass_boundary(branch, durable=True)  # a step that has just ended may have left a thread
            work = find()
            if work is None or (is_overdue and not self._is_cleaning_up(work)):
                return work
            is_overdue = not await self._wait_one_period(branch, lambda: find() is None, is_step=work.child is None)

    def _is_cleaning_up(self, work: Work) -> bool:
        """Return whether it is a child run that gets on by itself, and may take longer than the default time."""
        attempt = self._attempt
        if work.child is None or attempt.cancellation.clock.is_set_by_program:
            return False
        child = attempt.journal.read(attempt.worker.store.loop_reader.load, work.child)
        if child is None or child.is_final:
            return True  # the news is on its way
        return not child.open_requests and (child.owner is not None or child.saga is not None)

    async def _wait_one_period(self, branch: Branch, has_ended: Callable[[], bool], *, is_step: bool) -> bool:
        """Return whether the work has ended in that time."""
        attempt, wait = self._attempt, Wait()
        period_us = attempt.cancellation.clock.period_us
        until = attempt.worker.clock.now() + period_us
        attempt.outcome_queue.add_timer(until, attempt.claim.state.paused_us, attempt.claim.seen + 1, branch, wait)
        with ExitStack() as afterward:
            afterward.enter_context(attempt.eviction.pinned())  # the next pass would begin the period again
            if is_step:  # a virtual clock stands still while the attempt is busy
                afterward.callback(attempt.scheduler.expect(is_busy=True, for_outcome=False))
                timer = attempt.worker.loop.call_later(period_us / US_PER_S, attempt.scheduler.resolve, wait)
                afterward.callback(timer.cancel)
            await self.wait_until(branch, has_ended, wait)
        return has_ended()

    async def wait_until(self, branch: Branch, condition: Callable[[], bool], wait: Wait) -> None:
        """Suspend a branch until a condition holds, or something else resolves its wait."""
        with self.resolving(wait, condition):
            await self._attempt.scheduler.wait_on(branch, wait)

    @contextmanager
    def resolving(self, wait: Wait, condition: Callable[[], bool]) -> Iterator[None]:
        """During this block, resolve a wait with None as soon as a condition holds."""
        self._conditions[wait] = condition
        try:
            yield
        finally:
            del self._conditions[wait]

    def resume_waiting(self) -> bool:
        """Resume the branches whose conditions hold, and return whether there were any."""
        ready = [wait for wait, condition in self._conditions.items() if not wait.done() and condition()]
        for wait in ready:
            self._attempt.eviction.activate()
            self._attempt.scheduler.resolve(wait)
        return bool(ready)


def _is_at(abandoned: Event, prefix: str) -> bool:
    return (abandoned.name or "").startswith(prefix)
