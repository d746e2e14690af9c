"""`Capacity`: keeps a worker from holding runs for which it has no thread or process."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable
from contextvars import Context
from functools import partial
from typing import Any, NamedTuple

from osprotocol._engine.workflow_cache import WorkflowCache, Workflows
from osprotocol._runtime.core.attempt import Attempt, Host
from osprotocol._runtime.core.branches import Wait
from osprotocol._runtime.core.claim import Claim
from osprotocol._runtime.core.pools.slots import Slots
from osprotocol._store.transaction import SHORT_JOURNAL_EVENTS
from osprotocol.workflow import Workflow, known_workflows

_AHEAD_US = 250_000
"""A slot is fully booked with this much work. Quick tasks share one, so that many are claimed in one commit."""
_FEW_SLOTS = 2
"""With so few, commits on the event loop would cost each task a sync of its own."""
_PATIENCE_S = 0.5
"""A run that has waited this long for a slot, or at most twice as long, may be released."""

Room = dict[str | Slots, int]
"""What can still be booked, in microseconds: for the tasks of a pool, or for a crowded workflow."""


class SharedRoom(NamedTuple):
    """Workflows whose runs fit whenever those of the `example` do: the tasks of a pool, or one crowded workflow."""

    example: str
    workflows: frozenset[str]


def _tasks_by_pool(workflows: Workflows) -> dict[str, SharedRoom]:
    names_by_pool = defaultdict[str, list[str]](list)
    for name, workflow in workflows.items():
        if workflow._pool:
            names_by_pool[workflow._pool].append(name)
    return {pool: SharedRoom(names[0], frozenset(names)) for pool, names in names_by_pool.items()}


class Capacity:
    """Says which runs can begin. A task's pool is known; a workflow's shows when its runs have to wait for it.

    Args:
        on_room: called when more runs may fit.
        is_in_the_way: whether a run that waits here could go to another worker, or keeps out other runs.

    Attributes:
        scarce: by name, the pools that are smaller than the worker, or for which a step has had to wait.
        crowded: the workflows whose runs were in the way, with the pool that they waited for.
        workflow_by_run: of the runs that hold one of the worker's own slots.
    """

    def __init__(self, host: Host, on_room: Callable[[], None], is_in_the_way: Callable[[Attempt], bool]) -> None:
        self._host = host
        self._on_room = on_room
        self._is_in_the_way = is_in_the_way
        self.scarce: dict[str | None, Slots] = {}
        self.crowded: dict[str, Slots] = {}
        self.workflow_by_run: dict[int, str] = {}
        self._expected_us: dict[str, int] = {}
        self._tasks_by_pool = WorkflowCache(_tasks_by_pool)
        self._seen: set[Wait] = set()
        self._is_checking = False

    def watch(self, concurrency: int) -> None:
        """Follow the worker's pools."""
        for name, slots in (("threads", self._host.threads.slots), ("processes", self._host.processes.slots)):
            slots.watch(partial(self._on_wait, name, slots), self._on_step_end if slots.size < concurrency else None)
            if slots.size < concurrency:
                self.scarce[name] = slots

    def may_lack_room(self, workflow: Workflow[..., Any]) -> bool:
        """Return False if a run of the workflow surely fits, which is quicker than `fits`. From any thread."""
        return bool(self.crowded) or workflow._pool in self.scarce

    def limited_workflows(self) -> list[SharedRoom]:
        """Return the workflows whose runs need a scarce pool. From any thread."""
        tasks = [group for pool, group in self._tasks_by_pool.get().items() if pool in self.scarce]
        return tasks + [SharedRoom(name, frozenset([name])) for name in list(self.crowded)]

    def fits(self, name: str, room: Room, *, books: bool = False) -> bool:
        """Return whether a run of a workflow can begin. `room` is empty at first. From any thread."""
        known = known_workflows()
        pool = known[name]._pool if name in known else None
        slots = self.crowded.get(name) or self.scarce.get(pool)
        if slots is None:
            return True
        key = slots if pool else name
        if key not in room and pool:
            tasks = [one for one in list(self.workflow_by_run.values()) if one in known and known[one]._pool == pool]
            others = max(0, self._held_by_workflows(slots) - 1)  # one task may wait, or a long map would starve all
            room[key] = (slots.size - others) * _AHEAD_US - sum(self._expected_us.get(one, _AHEAD_US) for one in tasks)
        elif key not in room:
            is_waiting = any(one.workflow.name == name for one in slots.waits_by_run())
            room[key] = 0 if is_waiting else max(slots.free, 1) * _AHEAD_US
        if room[key] <= 0:
            return False
        room[key] -= self._expected_us.get(name, _AHEAD_US) if books else 0
        return True

    def expect_slow_tasks(self) -> bool:
        """Let each task book a whole slot again. Return whether that is a change."""
        expected, self._expected_us = self._expected_us, {}
        return bool(expected)

    def _held_by_workflows(self, slots: Slots) -> int:
        return sum(step.slots is slots and not step.run.workflow._pool for step in list(self._host.running.steps))

    def _on_step_end(self, claim: Claim, started_at: int) -> None:
        """Expect a slow task at once, but quick ones only after several."""
        if claim.workflow._pool:
            name, took_us = claim.workflow.name, self._host.clock.now() - started_at
            self._expected_us[name] = min(_AHEAD_US, max(took_us, self._expected_us.get(name, _AHEAD_US) * 7 // 8, 1))
            slots = self.scarce.get(claim.workflow._pool)
            if slots is not None and slots.size <= _FEW_SLOTS and not slots.free:
                self._host.writer.expect_large()  # commit off the loop, where the next task is about to begin
        else:
            self._on_room()

    def _on_wait(self, name: str, slots: Slots) -> None:
        self.scarce[name] = slots
        slots.watch(slots.on_wait, self._on_step_end)
        self._check_later()

    def _check_later(self) -> None:
        if not self._is_checking and self._host.accepts:
            self._is_checking = True
            self._host.loop.call_later(_PATIENCE_S, self._check, context=Context())

    def _check(self) -> None:
        """Release the runs that have waited since the last check. One of each workflow stays, to get its turn."""
        self._is_checking = False
        self.crowded = {name: slots for name, slots in self.crowded.items() if not slots.free}
        seen, self._seen = self._seen, set()
        for slots in self.scarce.values():
            staying, has_only_tasks = set[str](), not self._held_by_workflows(slots)
            for claim, waits in slots.waits_by_run().items():
                self._seen.add(waits[0])
                if waits[0] not in seen or claim.is_over:  # branches may outlast code that has failed
                    continue
                attempt, name, pool = self._host.attempts[claim.key], claim.workflow.name, claim.workflow._pool
                if pool:
                    self._expected_us.clear()
                if attempt.scheduler.busy == len(waits) and self._is_in_the_way(attempt):
                    if not pool:
                        self.crowded[name] = slots
                    if (name in staying or (pool and has_only_tasks)) and _can_move(attempt):
                        attempt.eviction.park_now(keeps_place=True)
                    staying.add(name)
        if self._seen or self.crowded:
            self._check_later()
        self._on_room()


def _can_move(attempt: Attempt) -> bool:
    """Return whether a run that waits for a slot does nothing else, and is quick to replay."""
    if attempt.eviction.is_ending or attempt.pending_work.has_work_besides_slots:
        return False
    state = attempt.claim.state
    return state.event - state.chapter < SHORT_JOURNAL_EVENTS
