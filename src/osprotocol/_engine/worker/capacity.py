"""`Capacity`, which keeps a worker from holding runs for which it has no thread or process.

Sync steps execute in the *pool* of threads or of processes. A *slot* here is one thread or process of a pool, and a
pool is *scarce* if it may have fewer slots than the worker has runs. A run that queues for a slot here could have
executed on another worker. So `Claimer` (`claimer.py`) asks `fits` before each claim, and a periodic check
(`_release_waiting_runs`) releases runs that have waited too long. There are two kinds of run:

- A *task* here is a ``@task`` that needs a pool. It has a single step, so its pool is known in advance:
  `Workflow._pool` is ``threads`` or ``processes``.
- For any other workflow, `_pool` is None. Its pool shows only when its runs have to wait, and the workflow is then
  called *crowded*.

*Room* is measured in time: each slot can be booked with `_WORK_PER_SLOT_US` of expected work. A slow or unknown task
books a whole slot, and 25 tasks of 10 ms share one. If that guess is too low, runs wait here until the check releases
them.
"""

from collections import defaultdict
from collections.abc import Callable
from contextvars import Context
from functools import partial
from typing import Any, NamedTuple

from osprotocol._engine.workflow_cache import WorkflowCache, Workflows
from osprotocol._runtime.core.attempt import Attempt, Host
from osprotocol._runtime.core.claim import Claim
from osprotocol._runtime.core.pools.slots import Slots
from osprotocol._runtime.core.waits import Wait
from osprotocol._store.transaction import SHORT_JOURNAL_EVENTS
from osprotocol.workflow import Workflow, known_workflows

_WORK_PER_SLOT_US = 250_000
"""The expected work that fills one slot. Quick tasks share a slot, so that many are claimed in one commit."""
_FEW_SLOTS = 2
"""The size up to which a full pool makes the ends of its tasks commit on the writer's thread.

On the event loop, those commits would cost each task a disk sync of its own. This affects only speed.
"""
_CHECK_INTERVAL_S = 0.5
"""The interval of the check. A run may be released once it has waited for a slot during a whole interval."""

Room = dict[str | Slots, int]
"""The microseconds of work that can still be booked: by pool for tasks, and by name for crowded workflows."""


class WorkflowGroup(NamedTuple):
    """Workflows that draw on the same room: all the tasks of a pool, or one crowded workflow.

    Attributes:
        example: any one of the workflows. If a run of this one fits, so does a run of each other one.
    """

    example: str
    workflows: frozenset[str]


def _tasks_by_pool(workflows: Workflows) -> dict[str, WorkflowGroup]:
    names_by_pool = defaultdict[str, list[str]](list)
    for name, workflow in workflows.items():
        if workflow._pool:
            names_by_pool[workflow._pool].append(name)
    return {pool: WorkflowGroup(names[0], frozenset(names)) for pool, names in names_by_pool.items()}


class Capacity:
    """Decides whether the worker has a thread or process for another run.

    Args:
        on_room: called when more runs may fit.
        is_in_the_way: returns whether releasing a waiting run would help: the worker is full, the run has taken another
            queue's turn, or other workers share its workflow. It is `Claimer._should_make_way`.

    Attributes:
        scarce_pools: the pools that have fewer slots than the worker's concurrency, or for which a step has had to
            wait, by name. Other pools never restrict claims.
        pool_by_crowded_workflow: for each workflow whose waiting runs were in the way, the pool that they waited for.
        workflow_by_run: the workflow of each run that holds one of the worker's concurrency slots, by run key.
            `Claimer` maintains it.
    """

    def __init__(self, host: Host, on_room: Callable[[], None], is_in_the_way: Callable[[Attempt], bool]) -> None:
        self._host = host
        self._on_room = on_room
        self._is_in_the_way = is_in_the_way
        self.scarce_pools: dict[str | None, Slots] = {}
        self.pool_by_crowded_workflow: dict[str, Slots] = {}
        self.workflow_by_run: dict[int, str] = {}
        self._expected_us_by_task: dict[str, int] = {}
        """The expected duration of each task, by name. A task without an entry books a whole slot."""
        self._tasks_by_pool = WorkflowCache(_tasks_by_pool)
        self._waits_at_last_check: set[Wait] = set()
        """The first wait of each run that was waiting for a slot at the last check."""
        self._is_check_scheduled = False

    def watch(self, concurrency: int) -> None:
        """Subscribe to the worker's pools, and mark those with fewer slots than `concurrency` as scarce."""
        for pool, slots in (("threads", self._host.threads.slots), ("processes", self._host.processes.slots)):
            is_scarce = slots.size < concurrency
            # The pool calls the first function when a step has to wait, and the second when a step ends.
            slots.watch(partial(self._on_wait, pool, slots), self._on_step_end if is_scarce else None)
            if is_scarce:
                self.scarce_pools[pool] = slots

    def may_lack_room(self, workflow: Workflow[..., Any]) -> bool:
        """Return False if a run of the workflow surely fits. This is quicker than `fits`, and safe from any thread."""
        return bool(self.pool_by_crowded_workflow) or workflow._pool in self.scarce_pools

    def limited_workflows(self) -> list[WorkflowGroup]:
        """Return the groups of workflows whose runs need a scarce pool. Safe from any thread."""
        tasks = [group for pool, group in self._tasks_by_pool.get().items() if pool in self.scarce_pools]
        return tasks + [WorkflowGroup(name, frozenset([name])) for name in list(self.pool_by_crowded_workflow)]

    def fits(self, name: str, room: Room, *, books: bool = False) -> bool:
        """Return whether there is room for another run of a workflow. Safe from any thread.

        Args:
            name: the name of the workflow.
            room: the room that earlier calls have left. Pass an empty dict at first; it is filled on demand.
            books: whether to subtract the run from `room` if it fits.
        """
        workflows = known_workflows()
        pool = workflows[name]._pool if name in workflows else None
        slots = self.pool_by_crowded_workflow.get(name) or self.scarce_pools.get(pool)
        # Neither is the workflow crowded, nor is it a task of a scarce pool.
        if slots is None:
            return True
        room_key = slots if pool else name  # All tasks of a pool share its room. A crowded workflow has its own.
        if room_key not in room:
            room[room_key] = self._room_for_tasks(pool, slots) if pool else _room_for_crowded_workflow(name, slots)
        # Any room at all is enough, so the last run may overbook it.
        if room[room_key] <= 0:
            return False
        if books:
            room[room_key] -= self._expected_us_by_task.get(name, _WORK_PER_SLOT_US)
        return True

    def _room_for_tasks(self, pool: str, slots: Slots) -> int:
        """Return the microseconds of work that the claimed tasks and the steps of workflows leave free in a pool."""
        workflows = known_workflows()
        claimed_tasks = [
            name for name in list(self.workflow_by_run.values()) if name in workflows and workflows[name]._pool == pool
        ]
        # One slot that workflows hold still counts as room, so that one task may wait. Otherwise a long map, which
        # keeps all slots busy, would starve every task.
        workflow_slots = max(0, self._slots_held_by_workflows(slots) - 1)
        booked_us = sum(self._expected_us_by_task.get(name, _WORK_PER_SLOT_US) for name in claimed_tasks)
        return (slots.size - workflow_slots) * _WORK_PER_SLOT_US - booked_us

    def expect_slow_tasks(self) -> bool:
        """Forget the expected durations, so that each task books a whole slot. Return whether there were any.

        `Claimer` calls this for a run with an expiry, which must not queue behind other tasks.
        """
        expected, self._expected_us_by_task = self._expected_us_by_task, {}
        return bool(expected)

    def _slots_held_by_workflows(self, slots: Slots) -> int:
        """Return how many slots of a pool are held by steps of workflows that are not tasks."""
        return sum(step.slots is slots and not step.run.workflow._pool for step in list(self._host.running.steps))

    def _on_step_end(self, claim: Claim, started_at: int) -> None:
        """Update a task's expected duration, or, after a workflow's step, report that there may be room.

        The estimate rises at once after a slow execution, but falls by at most an eighth after a quick one.
        """
        if claim.workflow._pool:
            name, took_us = claim.workflow.name, self._host.clock.now() - started_at
            decayed_us = self._expected_us_by_task.get(name, _WORK_PER_SLOT_US) * 7 // 8
            # A task books at least a microsecond, and at most a whole slot.
            self._expected_us_by_task[name] = min(_WORK_PER_SLOT_US, max(took_us, decayed_us, 1))
            slots = self.scarce_pools.get(claim.workflow._pool)
            if slots is not None and slots.size <= _FEW_SLOTS and not slots.free:
                # Despite its name, this only moves the commit to the writer's thread. The event loop is then free to
                # begin the next task.
                self._host.writer.expect_large()
        else:
            self._on_room()

    def _on_wait(self, pool: str, slots: Slots) -> None:
        """Mark a pool as scarce and schedule the check, because a step has begun to wait for the pool."""
        self.scarce_pools[pool] = slots
        slots.watch(slots.on_wait, self._on_step_end)  # This keeps the first callback, and adds the second.
        self._check_later()

    def _check_later(self) -> None:
        if not self._is_check_scheduled and self._host.accepts_runs:
            self._is_check_scheduled = True
            self._host.loop.call_later(_CHECK_INTERVAL_S, self._release_waiting_runs, context=Context())

    def _release_waiting_runs(self) -> None:
        """Make the periodic check: release the runs that wait too long, and update `pool_by_crowded_workflow`."""
        self._is_check_scheduled = False
        # A workflow stays crowded only while its pool is full.
        self.pool_by_crowded_workflow = {
            name: slots for name, slots in self.pool_by_crowded_workflow.items() if not slots.free
        }
        earlier_waits = self._waits_at_last_check
        self._waits_at_last_check = set()
        for slots in self.scarce_pools.values():
            self._release_from_pool(slots, earlier_waits)
        if self._waits_at_last_check or self.pool_by_crowded_workflow:
            self._check_later()
        self._on_room()

    def _release_from_pool(self, slots: Slots, earlier_waits: set[Wait]) -> None:
        """Release the runs that have waited for a pool since the last check, and mark their workflows as crowded.

        This also remembers the present waits for the next check, and forgets the expected durations if a task has
        waited. A run is released only if all of these hold:

        - Its first wait is among `earlier_waits`, which the last check saw.
        - All its busy branches wait for this pool, it is in the way, and `_can_move` allows it.
        - It need not keep a turn in the pool. The first such run of each workflow stays, so that the workflow gets its
          turn. A task needs no turn if only tasks use its pool.
        """
        workflows_with_waiter = set[str]()
        has_only_tasks = not self._slots_held_by_workflows(slots)
        for claim, waits in slots.waits_by_run().items():
            self._waits_at_last_check.add(waits[0])
            if waits[0] not in earlier_waits or claim.is_over:  # Branches may outlast code that has failed.
                continue
            attempt = self._host.attempts[claim.key]
            name, is_task = claim.workflow.name, bool(claim.workflow._pool)
            if is_task:
                # A task has had to wait, so the estimates were too low.
                self._expected_us_by_task.clear()
            # A branch that waits for a slot counts as busy, so any further busy branch is doing something else.
            are_all_branches_waiting = attempt.scheduler.busy == len(waits)
            if not (are_all_branches_waiting and self._is_in_the_way(attempt)):
                continue
            if not is_task:
                self.pool_by_crowded_workflow[name] = slots
            needs_no_turn = name in workflows_with_waiter or (is_task and has_only_tasks)
            if needs_no_turn and _can_move(attempt):
                # `keeps_place` makes workers claim the run before newer runs.
                attempt.eviction.park_now(keeps_place=True)
            workflows_with_waiter.add(name)


def _room_for_crowded_workflow(name: str, slots: Slots) -> int:
    """Return the microseconds of work that a crowded workflow may book in the pool for which its runs have waited.

    The workflow may have one waiting run, which keeps its turn in the pool. So it has room even if no slot is free.
    """
    if any(claim.workflow.name == name for claim in slots.waits_by_run()):
        return 0
    return max(slots.free, 1) * _WORK_PER_SLOT_US


def _can_move(attempt: Attempt) -> bool:
    """Return whether releasing a run that waits for a slot is cheap: it does nothing else, and replays quickly."""
    if attempt.eviction.is_ending or attempt.pending_work.has_work_besides_slots:
        return False
    state = attempt.claim.state
    events_after_chapter_start = state.event - state.chapter
    return events_after_chapter_start < SHORT_JOURNAL_EVENTS
