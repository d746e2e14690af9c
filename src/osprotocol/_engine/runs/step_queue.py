"""`StepQueue`: the slots and the waiting tries of one step limit and key, within one transaction.

Each try of a limited step needs a slot, and only `StepQueue.try_acquire` grants slots. There is *room* for a try if a
slot is free, the rate allows a start, and the limit is not paused. A transaction that frees room does not hand it over.
It *wakes* the runs of the next tries, and *reserves* the room for a few seconds, in which they ask again. So the limit
never depends on a woken run, and a run that finds no worker blocks nobody for long.

So that one run with many tries cannot starve the others, *tenants* (see `tenant_of`) take turns. A waiting try's *turn*
is one more than that of its tenant's last waiting try, and the lowest turn goes first. If A queues three tries and then
B queues one, the order is A, B, A, A.

A `Quota` allows `runs` tries at a time, and `starts` tries per `per_ms`; None means no limit. `step_admission.py` opens
the queues and stores them. The locks and the table of recent starts are shared with the limits of runs in
`admission.py`.
"""

from typing import NamedTuple

from osprotocol._engine.runs import admission
from osprotocol._engine.runs.paused_runs import paused_runs
from osprotocol._engine.runs.step_writes import QueueOrder, StepWriteBuffer, StoredWait
from osprotocol._foundation.clock import US_PER_MS, US_PER_S
from osprotocol._lifecycle import commands as c
from osprotocol._lifecycle.holds import hold_reason_of
from osprotocol._lifecycle.policy import Quota
from osprotocol._lifecycle.state import RunState
from osprotocol._lifecycle.step_limits import (
    DIGEST_CHARACTERS,
    DeclaredLimit,
    LimitedCall,
    SlotKey,
    StepSlot,
    reason_to_wait,
    step_queue_name,
)
from osprotocol._runtime.peers import Peer, imported_definitions_in
from osprotocol._store.queries import scalar
from osprotocol._store.transaction import Transaction
from osprotocol._values.json import digest
from osprotocol.workflow import known_workflows

RESERVATION_US = 5 * US_PER_S
"""How long room is reserved for a try whose run was woken."""
_MAX_WAKEUPS = 200
"""The most tries that one commit wakes from a queue, and the most reservations that a queue has at a time."""


class StoredLimit(NamedTuple):
    """A row of ``step_limits``. A queue has one only while tries wait or its limit is paused.

    Attributes:
        name: the name of the limit.
        runs, starts, per_ms: the numbers of the limit; see `Quota`.
        turn, queued_at: the `QueueOrder` of the front of the queue, where the search for the next try begins.
        paused_until: no try may begin before this instant.
        due_at: when a timer must fill the queue again; None if a try must end first.
    """

    name: str
    runs: int | None
    starts: int | None
    per_ms: int
    turn: int
    queued_at: int
    paused_until: int | None
    due_at: int | None


class _WaitingTry(NamedTuple):
    """A waiting try near the front of a queue, as a row of the query ``next_step_waits``. `run` is the run's key."""

    run: int
    position: str
    step: str
    turn: int
    queued_at: int


def tenant_of(run: RunState) -> str:
    """Return the tenant on whose behalf a run's steps take turns.

    That is the queue of the run's own limit if it has one, or else the run's parent, or else the run itself.
    """
    if run.line is not None:
        return digest(admission.main_queue(run.line).encode())[:DIGEST_CHARACTERS]  # the limit's key may be long
    return run.parent_id or run.id


def _is_expected_soon(transaction: Transaction, run: RunState) -> bool:
    """Return whether a woken run is expected to ask for its slot soon, so that a reservation is worthwhile.

    That is so if nothing holds the run, and a worker can execute it. A wrong True keeps a slot unused for
    `RESERVATION_US`. After a wrong False, the try may find no room, and wait again.
    """
    if hold_reason_of(run, is_queue_paused=paused_runs(transaction).should_skip(transaction, run)) is not None:
        return False
    # A worker has claimed the run already.
    if run.owner is not None:
        return True
    transaction.expect_read("living_workers")
    peers = list(map(Peer._make, transaction.rows("living_workers")))
    if not peers:
        return True  # without workers, no other run could use the room either
    if any(peer.definition_for(run, transaction.state_if_any) is not None for peer in peers):
        return True
    # A worker publishes a workflow a moment after it is defined, so this process may have one that no row lists yet.
    return run.workflow in known_workflows() and not any(
        run.workflow in imported_definitions_in(peer.accepts) for peer in peers
    )


class StepQueue:
    """One queue of a step limit, loaded in a transaction that holds its lock.

    The methods change counts in memory and buffer their writes. `step_admission.py` calls them in this order:

    1. Any of the methods that ask for a slot or change the queue, once for each command of the transaction.
    2. `fill`, which wakes the next tries. Only `fill` moves `_front` and sets `_due_at`.
    3. `store`, which writes the queue's row from `_front`, `_due_at` and `_has_waiting`, and so has to come last.

    A try goes through these states, which `step_writes.py` stores:

    - *Waiting*: it has a `StoredWait` without `reserved_until`. Only these tries are in the order of turns.
    - *Woken*: its `StoredWait` has `reserved_until`. Until that time, it is in `_reserved_until_by_try` too.
    - *Holding a slot*: it has a `StepSlot` instead of a `StoredWait`, and counts in `_taken_slots`.
    """

    def __init__(self, transaction: Transaction, writes: StepWriteBuffer, queue_name: str) -> None:
        self._transaction, self._writes, self._queue_name = transaction, writes, queue_name
        now = transaction.now
        transaction.expect_read("count_step_slots", queue_name)
        transaction.expect_read("step_reservations", queue_name, now)
        self._stored = stored = next(map(StoredLimit._make, transaction.rows("find_step_limit", queue_name)), None)
        self._taken_slots: int = scalar(transaction.rows("count_step_slots", queue_name))
        reservations = transaction.rows("step_reservations", queue_name, now)
        self._reserved_until_by_try: dict[tuple[int, str], int] = {
            (run, position): until for run, position, until in reservations
        }
        """The end of each reservation, by the key of the run and the position of the step."""
        self._limit_name = "" if stored is None else stored.name
        """The name of the limit; empty until a stored row or a call supplies it."""
        self._quota = Quota() if stored is None else Quota(stored.runs, stored.starts, stored.per_ms)
        self._paused_until = 0
        """No try may begin before this instant, which is in the past if the limit is not paused."""
        if stored is not None and stored.paused_until is not None:
            self._paused_until = stored.paused_until
        self._front = QueueOrder(now, 0) if stored is None else QueueOrder(stored.turn, stored.queued_at)
        """Where the search for the next try begins. No waiting try may sort before it, or it would never be found.

        A search from the beginning would be slow, because PostgreSQL keeps the index entries of deleted rows until a
        vacuum. A new queue numbers its turns from the current time, and so begins past the entries of earlier queues.
        """
        self._has_waiting = stored is not None and bool(self._first_waiting(1))
        """Whether a try may be waiting. `remove` can leave it wrongly True, until `fill` finds the queue empty."""
        self._start_periods_us: list[int] = []
        """For each try that begins under a rate in this transaction, how long its start counts against the rate."""
        self._forced_wakeups = 0
        """How many more tries `fill` must wake even without room; see `force_wakeups`."""
        self._due_at: int | None = None
        """When `fill` expects room for the try at the front; None if a try must end first, or if none waits."""

    # ------------------------------------------------------------------- asking

    def try_acquire(self, run: RunState, slot: StepSlot, wait: StoredWait | None) -> bool:
        """Give a try its slot, or put it in the queue. Return whether the try may begin.

        The queue adopts the numbers of the call's limit, which a deploy may have changed. `wait` is the try's row in
        this queue; None if the try asks for the first time.
        """
        call, now = slot.call, self._transaction.now
        self._limit_name, self._quota = call.limit, call.quota
        if wait is None:
            # A new try overtakes no waiting try, and takes no reserved room.
            may_begin = not self._has_waiting and self._next_room_at(list(self._reserved_until_by_try.values())) == now
        elif wait.reserved_until is None:
            return False  # The try has not been woken. A replay is asking again, and the try keeps its turn.
        else:
            # The try was woken, so it ignores the reservations of others, even if its own has expired.
            may_begin = self._next_room_at([]) == now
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
        """Put a try in the queue, and record in its run's journal why it waits.

        A try that was woken but found no room returns to the front if its reservation still holds, or if no other try
        of its tenant is waiting. Any other try gets its tenant's next turn.
        """
        transaction, tenant = self._transaction, tenant_of(run)
        had_reservation = (run.key, call.position) in self._reserved_until_by_try
        last_turn = self._writes.last_turn(tenant, self._queue_name, self._front.turn)
        # A resumed tenant may come back with many tries whose reservations have expired. Only the first goes before the
        # other tenants.
        keeps_turn = had_reservation or (wait is not None and last_turn is None)
        if keeps_turn:
            order = self._front
        else:
            order = QueueOrder(turn=(last_turn or self._front.turn) + 1, queued_at=transaction.now)

        is_paused = self._paused_until > transaction.now
        other_reservations = len(self._reserved_until_by_try) - had_reservation
        reason = reason_to_wait(self._quota, self._taken_slots + other_reservations, is_paused=is_paused)
        until = self._paused_until if is_paused else None
        # `reason` and `until` tell people why the try waits.
        transaction.apply(run.key, c.QueueStep(run.epoch, call.position, call.step, call.limit, reason, until))

        since = transaction.now if wait is None else wait.since
        self._writes.put_wait(run.key, call, tenant, since, order)
        self._reserved_until_by_try.pop((run.key, call.position), None)
        self._has_waiting = True

    def _next_room_at(self, reservation_ends: list[int]) -> int | None:
        """Return the earliest time at which another try may have room; None if a try must end first.

        The result is the current time if there is room now. `reservation_ends` has the end of each reservation to
        respect.
        """
        now, max_slots = self._transaction.now, self._quota.runs
        if max_slots is not None and self._taken_slots >= max_slots:
            return None
        free_slots = _MAX_WAKEUPS if max_slots is None else min(max_slots - self._taken_slots, _MAX_WAKEUPS)
        # If all free slots are reserved, the next has room when the first reservation ends.
        slot_at = now if len(reservation_ends) < free_slots else min(reservation_ends)
        return max(slot_at, self._paused_until, self._rate_allows_at(reservation_ends))

    def _rate_allows_at(self, reservation_ends: list[int]) -> int:
        """Return the earliest time at which the rate allows another try, which may be the current time.

        A reservation counts as a start at the instant when its run was woken, but only for as long as the reservation
        lasts. For example, take 2 starts per minute, a start at 0 s, and a reservation until 15 s. At 12 s, the result
        is 15 s, when the reservation ends. If its try has begun by then, the result becomes 60 s.
        """
        now, period_us = self._transaction.now, self._quota.per_ms * US_PER_MS
        if self._quota.starts is None:
            return now
        # `until - RESERVATION_US` is the instant when the run was woken.
        ends = (min(until, until - RESERVATION_US + period_us) for until in reservation_ends)
        counted_until = [end for end in ends if end > now]
        # The reservations leave this many starts for the period. If it has had that many, the oldest of them, or a
        # reservation, has to expire first.
        allowed_starts = self._quota.starts - len(counted_until)
        if allowed_starts < 1:
            return min(counted_until)
        starts = admission.RecentStarts(self._transaction, self._queue_name, self._quota)
        for _ in self._start_periods_us:
            starts.add_now()
        oldest_start_at = starts.nth_newest(allowed_starts)
        return now if oldest_start_at is None else min([oldest_start_at + period_us, *counted_until])

    # ------------------------------------------------------------------ changing

    def add_slot(self, slot: StepSlot, worker: int) -> None:
        """Store that a try holds a slot in the worker with the key `worker`. This does not check for room."""
        self._writes.put_slot(slot, worker)
        self._taken_slots += 1

    def free_slot(self, key: SlotKey) -> None:
        """Free a slot. Do nothing if the slot is already free."""
        if self._writes.has_slot(key):
            self._writes.delete_slot(key)
            self._taken_slots -= 1

    def pause(self, call: LimitedCall, until: int) -> None:
        """Let no try begin before `until`, unless the limit is already paused for longer.

        `call` supplies the limit's name and numbers if the queue has no row yet.
        """
        if not self._limit_name:
            self._limit_name, self._quota = call.limit, call.quota
        self._paused_until = max(self._paused_until, until)

    def remove(self, run: int, position: str) -> None:
        """Take a try out of the queue, together with its reservation. `run` is the key of its run."""
        self._writes.delete_wait(run, position)
        self._reserved_until_by_try.pop((run, position), None)

    def end_reservation(self, run: int, position: str) -> None:
        """Release the room that is reserved for a woken try. The try may still ask for a slot later."""
        if self._reserved_until_by_try.pop((run, position), None) is not None:
            # A reservation that ends now keeps the try marked as woken.
            self._writes.execute("reserve_for_step", run, position, self._transaction.now)

    def first_declaration(self) -> DeclaredLimit | None:
        """Return the step of the first waiting try, with the limit that it waits for; None if no try waits."""
        self._writes.flush()
        # A limit without a key has a single queue, which has this name.
        has_key = self._queue_name != step_queue_name(self._limit_name, None)
        heads = self._first_waiting(1)
        return DeclaredLimit(heads[0].step, self._limit_name, has_key, self._quota) if heads else None

    def force_wakeups(self, tries: int = 1) -> None:
        """Make `fill` wake this many tries even if there is no room.

        A deploy may have changed or removed the limit of their step, and a try finds that out only when its code runs
        again.
        """
        self._forced_wakeups += tries

    # ------------------------------------------------------------------- filling

    @property
    def first_search(self) -> tuple[str, int, int, int] | None:
        """The arguments of the first ``next_step_waits`` query of `fill`, for prefetching; None if no try waits.

        They are the queue's name, the turn and the time of its front, and the row limit.
        """
        return (self._queue_name, *self._front, self._estimate_room() + 1) if self._has_waiting else None

    def fill(self) -> None:
        """Wake the next tries for as long as there is room, and work out when to fill the queue again.

        Call `StepWriteBuffer.flush` first, because this queries the waiting tries.
        """
        wakeups_left = _MAX_WAKEUPS
        while self._has_waiting:
            # This is not the first round.
            if wakeups_left < _MAX_WAKEUPS:
                self._writes.flush()  # or the query would return the tries that were just woken
            # Read one more try than can be woken. It becomes the new front, and shows that the queue is not empty.
            row_limit = self._estimate_room() + 1
            heads = self._first_waiting(row_limit)
            self._transaction.preload(head.run for head in heads[: row_limit - 1])
            for head in heads:
                self._front = QueueOrder(head.turn, head.queued_at)
                self._due_at = self._next_room_at(list(self._reserved_until_by_try.values()))
                has_room = self._due_at == self._transaction.now
                may_wake = has_room or self._forced_wakeups > 0
                if not may_wake or wakeups_left == 0:
                    return  # `head` stays at the front, and `_due_at` says when to try it again.
                wakeups_left -= 1
                has_reservation = self._wake(head)
                # A forced wakeup is used up only by a run that is expected to ask again soon.
                if has_reservation and self._forced_wakeups > 0:
                    self._forced_wakeups -= 1
            # All of these tries were woken. Only a full page can have more tries behind it.
            self._has_waiting = len(heads) == row_limit
        self._due_at = None
        # The queue is empty. Move the front past the turns of the tries that left without being woken.
        self._front = max(self._front, QueueOrder(self._transaction.now, 0))

    def _estimate_room(self) -> int:
        """Return an upper bound on how many tries can be woken now. It ignores recent starts and a pause."""
        max_slots, max_starts, _ = self._quota
        free_slots = _MAX_WAKEUPS if max_slots is None else max_slots - self._taken_slots
        room = min(free_slots, max_starts or _MAX_WAKEUPS, _MAX_WAKEUPS) - len(self._reserved_until_by_try)
        return max(room, min(self._forced_wakeups, _MAX_WAKEUPS))

    def _first_waiting(self, count: int) -> list[_WaitingTry]:
        """Return the first `count` tries that wait and have not been woken."""
        return list(
            map(_WaitingTry._make, self._transaction.rows("next_step_waits", self._queue_name, *self._front, count))
        )

    def _wake(self, head: _WaitingTry) -> bool:
        """Wake the run of the try at the front, and return whether room was reserved for the try.

        A try whose run is not expected soon leaves the queue without a reservation, and asks again when its run
        continues. The try of a run that has ended is deleted.
        """
        transaction, is_expected = self._transaction, False
        with transaction.isolated(f"cannot wake the run in row {head.run} for the limit {self._limit_name!r}"):
            run = transaction.state_if_any(head.run)
            if run is None or run.is_final:
                self.remove(head.run, head.position)
                return False
            transaction.apply(head.run, c.WakeStep(head.position, head.step))
            is_expected = _is_expected_soon(transaction, run)
        # A reservation that ends at once still marks the try as woken.
        until = transaction.now + (RESERVATION_US if is_expected else 0)
        self._writes.execute("reserve_for_step", head.run, head.position, until)
        if is_expected:
            self._reserved_until_by_try[head.run, head.position] = until
        return is_expected

    def store(self) -> int | None:
        """Write this transaction's starts and the queue's row. An idle queue has no row, so that is deleted.

        Returns when the queue must be filled again, if its row has changed and has a timer; otherwise None.
        """
        transaction, now = self._transaction, self._transaction.now
        starts = ((self._queue_name, now, now + period_us) for period_us in self._start_periods_us)
        # Despite its name, this table also has the starts of tries, for which no row of a run stands.
        transaction.execute_many("add_deleted_start", starts)
        paused_until = self._paused_until if self._paused_until > now else None
        if not (self._has_waiting or paused_until):
            if self._stored is not None:
                transaction.execute("delete_step_limit", self._queue_name)
            return None
        due_at = paused_until or self._due_at  # nothing begins during a pause, and a timer has to clear it
        row = StoredLimit(self._limit_name, *self._quota, *self._front, paused_until, due_at)
        if row == self._stored:
            return None
        transaction.execute("put_step_limit", self._queue_name, *row)
        return due_at
