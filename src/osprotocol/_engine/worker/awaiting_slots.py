"""Stores which run a step waits for while it holds a slot of its limit, so that deadlocks can be found.

Suppose that a step with a limit of one starts a run and waits for its result, and that run needs a step under the same
limit. Neither can ever continue. The first wait exists only in this process's memory, so it is written to the column
``awaited_run`` of the step's slot. Any process can then follow the cycle with `_engine/runs/deadlocks.py`.

A *slot* here is always one of a step's ``limit=``. `StepSlot` is a slot in memory, and `SlotKey` identifies its row.
`RunningStep.awaited` has the ids of the runs whose results a step is waiting for.

`StarvationDetector` (`starvation.py`) periodically calls `AwaitingSlots.check`, which collects the waits in memory,
stores those that have lasted, and looks for a cycle through each.
"""

from collections import defaultdict
from collections.abc import Sequence
from functools import partial

from osprotocol._engine.runs import deadlocks
from osprotocol._engine.worker.worker import Worker
from osprotocol._foundation.clock import loop_s
from osprotocol._lifecycle.step_limits import SlotKey, StepSlot
from osprotocol._lifecycle.transition import timeout_at
from osprotocol._runtime.core.pools.running_steps import RunningStep
from osprotocol._store.interface import Reader
from osprotocol._store.transaction import Transaction

_MAX_AWAITED_RUNS = 20
"""How many of the runs that one step waits for are read in a check."""


class AwaitingSlots:
    """Keeps the column ``awaited_run`` of this worker's slots up to date, and finds the deadlocked slots.

    A wait is stored only if nothing in this process can end it: every running step of its run waits for other runs, and
    none has a timeout.
    """

    def __init__(self, worker: Worker) -> None:
        self._worker = worker
        self._since_s_by_slot: dict[StepSlot, float] = {}
        """The loop time at which a check first saw each slot's step waiting."""
        self._may_have_stored_waits = False
        """Whether the store may have waits of this worker, which a check must clear once they have ended."""

    async def check(self, min_wait_s: float) -> dict[str, str]:
        """Store the waits that have lasted at least `min_wait_s`, and clear the others.

        Returns:
            The reason why each deadlocked run is stuck, by run id.
        """
        worker, now_s = self._worker, loop_s(self._worker.loop)
        waits = self._awaited_runs_by_slot()
        # A wait that goes on keeps its time, and one that has ended is forgotten.
        self._since_s_by_slot = {slot: self._since_s_by_slot.get(slot, now_s) for slot in waits}
        long_waits = {
            slot: waits[slot] for slot, since_s in self._since_s_by_slot.items() if now_s - since_s >= min_wait_s
        }
        if not (long_waits or self._may_have_stored_waits):
            return {}
        # Set before the write, so that the next check cleans up even if this one fails halfway.
        self._may_have_stored_waits = True
        if changes := await worker.readers.read_small(partial(_changed_waits, worker_key=worker.key, waits=long_waits)):
            await worker.writer.execute(partial(_store_waits, changes=changes))
        self._may_have_stored_waits = bool(long_waits)
        if not long_waits:
            return {}
        return await worker.readers.read(partial(_describe_deadlocked, slots=list(long_waits)))

    def _awaited_runs_by_slot(self) -> dict[StepSlot, list[str]]:
        """Return, for each held slot whose step waits indefinitely, the ids of the runs that it waits for."""
        # `is_held_by_slot` also lists slots that were only asked for; see `step_limits.py`.
        held_slots = [slot for slot, is_held in self._worker.step_limits.is_held_by_slot.items() if is_held]
        if not held_slots:
            return {}
        # Two tries of a step have the same run, epoch and position if the thread of the first is still running. The
        # later try comes last, so its slot wins.
        slot_by_step = {(slot.run, slot.epoch, slot.call.position): slot for slot in held_slots}
        steps_by_run = defaultdict[str, list[RunningStep]](list)
        for step in self._worker.running.steps:
            steps_by_run[step.run_id].append(step)
        waits: dict[StepSlot, list[str]] = {}
        awaited_by_relay: dict[str, list[str]] = {}
        for run_id, steps in steps_by_run.items():
            if not all(map(_waits_indefinitely, steps)):
                continue
            # `step.run` is the `Claim` of the step's run.
            slots = [slot_by_step.get((step.run.key, step.run.epoch, step.position)) for step in steps]
            if all(slots):  # A step without a slot has no row for its wait, so then none of the run's is stored.
                waits |= {slot: list(step.awaited) for slot, step in zip(slots, steps, strict=True) if slot}
            elif steps[0].run.workflow._is_task and timeout_at(steps[0].run.state) is None:  # A task has only one step.
                # A relay: a task without a slot or a timeout, which only waits for other runs.
                awaited_by_relay[run_id] = list(steps[0].awaited)
        return {slot: _resolve_relays(awaited, awaited_by_relay) for slot, awaited in waits.items()}


def _waits_indefinitely(step: RunningStep) -> bool:
    """Return whether a step waits for other runs, and neither a timeout nor a stop will end that wait."""
    is_ending = step.is_stopped or step.run.is_over
    return bool(step.awaited) and not is_ending and not step.has_timeout


def _resolve_relays(awaited: list[str], awaited_by_relay: dict[str, list[str]]) -> list[str]:
    """Replace each relay among the awaited runs by the runs that the relay waits for, transitively.

    A relay is a task that only waits for other runs and holds no slot, so no row can store its wait. If a step waits
    for relay A, and A waits for B, the step is stored as waiting for B.
    """
    reached = list(awaited)
    # The list grows during the loop, which makes this a breadth-first search.
    for run_id in reached:
        reached += [next_id for next_id in awaited_by_relay.get(run_id, ()) if next_id not in reached]
    return [run_id for run_id in reached if run_id not in awaited_by_relay]


def _changed_waits(
    reader: Reader, worker_key: int | None, waits: dict[StepSlot, list[str]]
) -> dict[SlotKey, str | None]:
    """Return the new ``awaited_run`` of each slot whose stored value is out of date; None clears the column.

    The comparison is with the store and not with the last write, because a failover, or storing a slot again, clears
    the column.
    """
    rows = reader.rows("awaiting_slots_of_worker", (worker_key,))
    stored = {SlotKey(run, epoch, number): awaited for run, epoch, number, awaited in rows}
    wanted = {slot.key: _choose_awaited_run(reader, awaited) for slot, awaited in waits.items()}
    return {
        slot_key: wanted.get(slot_key)
        for slot_key in sorted(stored | wanted)
        if stored.get(slot_key) != wanted.get(slot_key)
    }


def _choose_awaited_run(reader: Reader, awaited: Sequence[str]) -> str | None:
    """Return the id of the one awaited run to store; None if the step waits for none.

    The step may continue after any of the runs has ended, so a run that is not blocked is preferred. That avoids
    reporting a deadlock that is none.
    """
    if len(awaited) <= 1:
        return next(iter(awaited), None)
    runs = filter(None, reader.read_all(reader.find, awaited[:_MAX_AWAITED_RUNS]))
    return next((run.id for run in runs if not deadlocks.may_be_blocked(reader, run)), awaited[0])


def _store_waits(transaction: Transaction, changes: dict[SlotKey, str | None]) -> None:
    for slot_key, awaited in changes.items():
        transaction.execute("set_awaited_run", *slot_key, awaited)


def _describe_deadlocked(reader: Reader, slots: Sequence[StepSlot]) -> dict[str, str]:
    """Return an explanation for each run whose slot is part of a deadlock, by run id.

    An explanation names no other run, because its reader may not be allowed to see that run.
    """
    deadlocked_holders: set[deadlocks.SlotHolder] = set()
    text_by_run: dict[str, str] = {}
    for slot in slots:
        if (run := reader.load(slot.run)) is None:
            continue
        holder = deadlocks.SlotHolder(run.id, run.workflow, slot.call.limit, slot.call.step)
        if holder not in deadlocked_holders:
            # The result has all holders in the deadlock, so those need no search of their own. It is empty without one.
            deadlocked_holders.update(deadlocks.blocking_cycle(reader, run, holds_step_slot=True))
        if holder in deadlocked_holders:
            text_by_run[run.id] = deadlocks.describe_step_holder(holder)
    return text_by_run
