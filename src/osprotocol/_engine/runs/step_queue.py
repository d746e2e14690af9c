"""`StepQueue`: the slots and the waiting tries of one limit and key, in one transaction.

Only `ask` lets a try begin. Whoever frees room merely wakes the next runs, and reserves that room for a few seconds,
so a run that finds no worker blocks nobody for long. The lock and the record of starts are those of `admission.py`.

Tenants take turns: each waiting try has the number of a round, which is one more than that of its tenant's last.
"""

from __future__ import annotations

from typing import NamedTuple

from osprotocol._engine.runs import admission
from osprotocol._engine.runs.paused_runs import paused_runs
from osprotocol._engine.runs.step_writes import QueueOrder, StepWrites, StoredWait
from osprotocol._foundation.clock import US_PER_MS, US_PER_S
from osprotocol._lifecycle import commands as c
from osprotocol._lifecycle.holds import hold_on
from osprotocol._lifecycle.policy import Quota
from osprotocol._lifecycle.state import RunState
from osprotocol._lifecycle.step_limits import (
    DIGEST_CHARACTERS,
    Declaration,
    LimitedCall,
    SlotKey,
    StepSlot,
    line_of,
    reason_to_wait,
)
from osprotocol._runtime.versions import Peer, known_in
from osprotocol._store.queries import scalar
from osprotocol._store.transaction import Transaction
from osprotocol._values.json import digest
from osprotocol.workflow import known_workflows

RESERVED_US = 5 * US_PER_S
"""How long room is kept for a try whose run was woken."""
_AT_ONCE = 200
"""How many tries one commit takes from a queue, and for how many room is kept at a time."""


class StoredLimit(NamedTuple):
    """A row of ``step_limits``."""

    name: str
    runs: int | None
    starts: int | None
    per_ms: int
    turn: int
    queued_at: int
    paused_until: int | None
    due_at: int | None


class _Head(NamedTuple):
    """A row of the query ``next_step_waits``."""

    run: int
    position: str
    step: str
    turn: int
    queued_at: int


def tenant_of(run: RunState) -> str:
    """Return on whose behalf a run's steps take turns: the queue of its own limit, or else its parent, or itself."""
    if run.line is not None:
        return digest(admission.main_queue(run.line).encode())[:DIGEST_CHARACTERS]  # its key may be long
    return run.parent_id or run.id


def _will_come(transaction: Transaction, run: RunState) -> bool:
    """Return whether a woken run is expected to ask soon: nothing holds it, and a worker has its workflow and queue."""
    if hold_on(run, is_queue_paused=paused_runs(transaction).skips(transaction, run)) is not None:
        return False
    if run.owner is not None:
        return True
    transaction.expect("living_workers")
    peers = list(map(Peer._make, transaction.rows("living_workers")))
    if not peers:
        return True  # no other run could use its turn
    if any(peer.definition_for(run, transaction.state_if_any) is not None for peer in peers):
        return True
    # A worker publishes a workflow a moment after its definition.
    return run.workflow in known_workflows() and not any(run.workflow in known_in(peer.accepts) for peer in peers)


class StepQueue:
    """Reads a locked queue. Its changes are complete only after `fill` and `store`."""

    def __init__(self, transaction: Transaction, writes: StepWrites, line: str) -> None:
        self._transaction, self._writes, self._line = transaction, writes, line
        now = transaction.now
        transaction.expect("count_step_slots", line)
        transaction.expect("step_reservations", line, now)
        self._stored = stored = next(map(StoredLimit._make, transaction.rows("find_step_limit", line)), None)
        self._taken: int = scalar(transaction.rows("count_step_slots", line))
        reservations = transaction.rows("step_reservations", line, now)
        self._until_by_woken: dict[tuple[int, str], int] = {(run, at): until for run, at, until in reservations}
        self._name = "" if stored is None else stored.name
        self._quota = Quota() if stored is None else Quota(stored.runs, stored.starts, stored.per_ms)
        self._paused_until = 0 if stored is None else stored.paused_until or 0
        # Rounds are numbered from the present instant, so a new queue begins behind the remains of earlier ones.
        self._front = QueueOrder(now, 0) if stored is None else QueueOrder(stored.turn, stored.queued_at)
        self._has_waiting = stored is not None and bool(self._heads(1))
        self._start_periods_us: list[int] = []
        self._probes = 0
        self._due_at: int | None = None

    # ------------------------------------------------------------------- asking

    def ask(self, run: RunState, slot: StepSlot, wait: StoredWait | None) -> bool:
        """Give a try its slot, or let it wait. `wait` is its row in this queue. The numbers of its limit apply."""
        call, now = slot.call, self._transaction.now
        self._name, self._quota = call.limit, call.quota
        if wait is None:
            may_begin = not self._has_waiting and self._opens_at(list(self._until_by_woken.values())) == now
        elif wait.reserved_until is None:
            return False  # a replay asks again, and keeps its place
        else:
            may_begin = self._opens_at([]) == now  # it has had its turn, even if it comes late
        if not may_begin:
            self._enqueue(run, call, wait)
            return False
        if wait is not None:
            self.remove(run.key, call.position)
        assert run.owner is not None
        self.add_slot(slot, run.owner)
        if call.quota.starts is not None:
            self._start_periods_us.append(call.quota.per_ms * US_PER_MS)
        return True

    def _enqueue(self, run: RunState, call: LimitedCall, wait: StoredWait | None) -> None:
        transaction, tenant = self._transaction, tenant_of(run)
        had_reservation = (run.key, call.position) in self._until_by_woken
        last_turn = self._writes.last_turn(tenant, self._line, self._front.turn)
        # Of the many late tries of a resumed tenant, only one goes before the other tenants.
        keeps_turn = had_reservation or (wait is not None and last_turn is None)
        order = self._front if keeps_turn else QueueOrder((last_turn or self._front.turn) + 1, transaction.now)

        is_paused = self._paused_until > transaction.now
        others = len(self._until_by_woken) - had_reservation
        reason = reason_to_wait(self._quota, self._taken + others, is_paused=is_paused)
        until = self._paused_until if is_paused else None
        transaction.apply(run.key, c.QueueStep(run.epoch, call.position, call.step, call.limit, reason, until))

        since = transaction.now if wait is None else wait.since
        self._writes.put_wait(run.key, call, tenant, since, order)
        self._until_by_woken.pop((run.key, call.position), None)
        self._has_waiting = True

    def _opens_at(self, reservations: list[int]) -> int | None:
        """Return when it may have room beside some reservations, given by their ends; None if a try must end first."""
        now, runs = self._transaction.now, self._quota.runs
        if runs is not None and self._taken >= runs:
            return None
        free = _AT_ONCE if runs is None else min(runs - self._taken, _AT_ONCE)
        slot_at = now if len(reservations) < free else min(reservations)
        return max(slot_at, self._paused_until, self._rate_opens_at(reservations))

    def _rate_opens_at(self, reservations: list[int]) -> int:
        """As `_opens_at`, for the rate alone. A reservation counts as a start at the instant when its run was woken."""
        now, period_us = self._transaction.now, self._quota.per_ms * US_PER_MS
        if self._quota.starts is None:
            return now
        ends = (min(until, until - RESERVED_US + period_us) for until in reservations)
        counted_until = [end for end in ends if end > now]
        rank = self._quota.starts - len(counted_until)
        if rank < 1:
            return min(counted_until)
        starts = admission.RecentStarts(self._transaction, self._line, self._quota)
        for _ in self._start_periods_us:
            starts.add_now()
        oldest = starts.nth(rank)
        return now if oldest is None else min([oldest + period_us, *counted_until])

    # ------------------------------------------------------------------ changing

    def add_slot(self, slot: StepSlot, worker: int) -> None:
        """Count a try as executing."""
        self._writes.put_slot(slot, worker)
        self._taken += 1

    def free_slot(self, key: SlotKey) -> None:
        """Free a slot, unless that has happened before."""
        if self._writes.has_slot(key):
            self._writes.delete_slot(key)
            self._taken -= 1

    def pause(self, call: LimitedCall, until: int) -> None:
        """Let no try begin before an instant. A longer pause stays."""
        if not self._name:
            self._name, self._quota = call.limit, call.quota
        self._paused_until = max(self._paused_until, until)

    def remove(self, run: int, position: str) -> None:
        """Take a try out of the queue."""
        self._writes.delete_wait(run, position)
        self._until_by_woken.pop((run, position), None)

    def end_reservation(self, run: int, position: str) -> None:
        """Keep no more room for a try. It may still come."""
        if self._until_by_woken.pop((run, position), None) is not None:
            self._writes.execute("reserve_for_step", run, position, self._transaction.now)

    def first_declaration(self) -> Declaration | None:
        """Return the step of the next try, and the limit for which it waits; None if no try waits."""
        self._writes.flush()
        has_key = self._line != line_of(self._name, None)
        return next((Declaration(head.step, self._name, has_key, self._quota) for head in self._heads(1)), None)

    def probe(self, tries: int = 1) -> None:
        """Wake the next tries even without room, because their code may have another limit by now, or none."""
        self._probes += tries

    # ------------------------------------------------------------------- filling

    @property
    def first_search(self) -> tuple[str, int, int, int] | None:
        """The arguments with which `fill` first reads ``next_step_waits``; None if no try waits."""
        return (self._line, *self._front, self._estimate_room() + 1) if self._has_waiting else None

    def fill(self) -> None:
        """Wake the next tries for as long as there is room, and note when to do that again. Call it after a flush."""
        left = _AT_ONCE
        while self._has_waiting:
            if left < _AT_ONCE:
                self._writes.flush()  # or it would find the same tries again
            wanted = self._estimate_room() + 1
            heads = self._heads(wanted)
            self._transaction.preload(head.run for head in heads[: wanted - 1])
            for head in heads:
                self._front = QueueOrder(head.turn, head.queued_at)
                self._due_at = self._opens_at(list(self._until_by_woken.values()))
                has_room = self._due_at == self._transaction.now
                if not (left and (has_room or self._probes)):
                    return
                left -= 1
                if self._wake(head):
                    self._probes = max(0, self._probes - 1)
            self._has_waiting = len(heads) == wanted
        self._due_at = None
        self._front = max(self._front, QueueOrder(self._transaction.now, 0))  # past those that have left from the back

    def _estimate_room(self) -> int:
        runs, starts, _ = self._quota
        free = _AT_ONCE if runs is None else runs - self._taken
        room = min(free, starts or _AT_ONCE, _AT_ONCE) - len(self._until_by_woken)
        return max(room, min(self._probes, _AT_ONCE))

    def _heads(self, count: int) -> list[_Head]:
        return list(map(_Head._make, self._transaction.rows("next_step_waits", self._line, *self._front, count)))

    def _wake(self, head: _Head) -> bool:
        """Take a try from the front, and return whether room is kept for it. Any other asks when it can."""
        transaction, is_expected = self._transaction, False
        with transaction.isolated(f"cannot wake the run in row {head.run} for the limit {self._name!r}"):
            run = transaction.state_if_any(head.run)
            if run is None or run.is_final:
                self.remove(head.run, head.position)
                return False
            transaction.apply(head.run, c.WakeStep(head.position, head.step))
            is_expected = _will_come(transaction, run)
        until = transaction.now + (RESERVED_US if is_expected else 0)
        self._writes.execute("reserve_for_step", head.run, head.position, until)
        if is_expected:
            self._until_by_woken[head.run, head.position] = until
        return is_expected

    def store(self) -> int | None:
        """Write the starts and the row of the limit, which an idle one does without. Return its timer, if new."""
        transaction, now = self._transaction, self._transaction.now
        starts = ((self._line, now, now + period_us) for period_us in self._start_periods_us)
        transaction.change_many("add_deleted_start", starts)
        paused_until = self._paused_until if self._paused_until > now else None
        if not (self._has_waiting or paused_until):
            if self._stored is not None:
                transaction.execute("delete_step_limit", self._line)
            return None
        due_at = paused_until or self._due_at  # nothing begins during a pause, and its end clears it
        row = StoredLimit(self._name, *self._quota, *self._front, paused_until, due_at)
        if row == self._stored:
            return None
        transaction.execute("put_step_limit", self._line, *row)
        return due_at
