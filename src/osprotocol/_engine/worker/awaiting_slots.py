"""`AwaitingSlots`: stores which run a step waits for while it holds a slot, so that any process can find deadlocks."""

from __future__ import annotations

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

_MOST_AWAITED = 20
"""Of the runs that one step waits for, a check reads so many."""


class AwaitingSlots:
    """Keeps the column ``awaited_run`` of this worker's slots up to date, and finds those that are in a deadlock.

    A wait is stored only if nothing in this process can end it: no step of its run works or has a timeout.
    """

    def __init__(self, worker: Worker) -> None:
        self._worker = worker
        self._since_s_by_slot: dict[StepSlot, float] = {}
        self._may_be_stored = False

    async def check(self, patience_s: float) -> dict[str, str]:
        """Store the waits that have lasted so long, and clear the others. Return by run id why it is stuck."""
        worker, now_s = self._worker, loop_s(self._worker.loop)
        waits = self._waits()
        self._since_s_by_slot = {slot: self._since_s_by_slot.get(slot, now_s) for slot in waits}
        lasting = {
            slot: waits[slot] for slot, since_s in self._since_s_by_slot.items() if now_s - since_s >= patience_s
        }
        if not (lasting or self._may_be_stored):
            return {}
        self._may_be_stored = True
        if changes := await worker.readers.read_small(partial(_changes, worker=worker.key, waits=lasting)):
            await worker.writer.execute(partial(_store, changes=changes))
        self._may_be_stored = bool(lasting)
        return await worker.readers.read(partial(_describe_deadlocked, slots=list(lasting))) if lasting else {}

    def _waits(self) -> dict[StepSlot, list[str]]:
        """Return for each slot the runs whose end its step waits for."""
        held = [slot for slot, is_held in self._worker.step_limits.is_held_by_slot.items() if is_held]
        if not held:
            return {}
        # A later try comes last, and so replaces a thread that has outlasted an earlier one.
        slot_by_place = {(slot.run, slot.epoch, slot.call.position): slot for slot in held}
        steps_by_run = defaultdict[str, list[RunningStep]](list)
        for step in self._worker.running.steps:
            steps_by_run[step.run_id].append(step)
        waits: dict[StepSlot, list[str]] = {}
        relayed_by_run: dict[str, list[str]] = {}
        for run_id, steps in steps_by_run.items():
            if not all(map(_waits_without_end, steps)):
                continue
            slots = [slot_by_place.get((step.run.key, step.run.epoch, step.position)) for step in steps]
            if all(slots):
                waits |= {slot: list(step.awaited) for slot, step in zip(slots, steps, strict=True) if slot}
            elif steps[0].run.workflow._is_task and timeout_at(steps[0].run.state) is None:
                relayed_by_run[run_id] = list(steps[0].awaited)
        return {slot: _behind_relays(awaited, relayed_by_run) for slot, awaited in waits.items()}


def _waits_without_end(step: RunningStep) -> bool:
    is_ending = step.is_stopped or step.run.is_over
    return bool(step.awaited) and not is_ending and not step.has_timeout


def _behind_relays(awaited: list[str], relayed_by_run: dict[str, list[str]]) -> list[str]:
    """Replace each task that only waits for other runs by those. Without a slot, it has no row that says so."""
    reached = list(awaited)
    for run_id in reached:
        reached += [behind for behind in relayed_by_run.get(run_id, ()) if behind not in reached]
    return [run_id for run_id in reached if run_id not in relayed_by_run]


def _changes(reader: Reader, worker: int | None, waits: dict[StepSlot, list[str]]) -> dict[SlotKey, str | None]:
    """Return what to write. It compares with the store, where restating a slot or a failover clears the column."""
    rows = reader.rows("awaiting_slots_of_worker", (worker,))
    stored = {SlotKey(run, epoch, number): awaited for run, epoch, number, awaited in rows}
    wanted = {slot.key: _most_hopeful(reader, awaited) for slot, awaited in waits.items()}
    return {key: wanted.get(key) for key in sorted(stored | wanted) if stored.get(key) != wanted.get(key)}


def _most_hopeful(reader: Reader, awaited: Sequence[str]) -> str | None:
    """Return which of several awaited runs to store. The step may continue after any, so prefer one that can end."""
    if len(awaited) <= 1:
        return next(iter(awaited), None)
    runs = filter(None, reader.map(reader.find, awaited[:_MOST_AWAITED]))
    return next((run.id for run in runs if not deadlocks.may_be_blocked(reader, run)), awaited[0])


def _store(transaction: Transaction, changes: dict[SlotKey, str | None]) -> None:
    for key, awaited in changes.items():
        transaction.execute("set_awaited_run", *key, awaited)


def _describe_deadlocked(reader: Reader, slots: Sequence[StepSlot]) -> dict[str, str]:
    """Return a text for each run whose slot is part of a deadlock. It names no other run, which may be hidden."""
    holders: set[deadlocks.Holder] = set()
    text_by_run: dict[str, str] = {}
    for slot in slots:
        if (run := reader.load(slot.run)) is None:
            continue
        holder = deadlocks.Holder(run.id, run.workflow, slot.call.limit, slot.call.step)
        if holder not in holders:
            holders.update(deadlocks.blocking_cycle(reader, run, holds_step_slot=True))
        if holder in holders:
            text_by_run[run.id] = deadlocks.describe_step_holder(holder)
    return text_by_run
