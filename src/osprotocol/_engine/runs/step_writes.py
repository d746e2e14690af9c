"""`StepWriteBuffer`: buffers a transaction's writes to the waiting tries and the slots of limited steps.

On PostgreSQL, a write discards the prefetched rows of its table. If each try of a batch wrote at once, the next would
need its own round trips. So the writes are delayed, and the lookups in between are answered as if they had been made.
`step_admission.py` creates one buffer for a transaction, and flushes it. `StepQueue` in `step_queue.py` has the rules.

A try that waits for a slot has a row in ``step_waits``, and a try that holds one has a row in ``step_slots``. A waiting
try is *woken* when it may ask again. *Tenants* are the groups of tries that take turns in a queue; a try's *turn* is
one more than that of its tenant's last waiting try. A parameter `run` or `worker` is a key.
"""

from typing import NamedTuple

from osprotocol._lifecycle.step_limits import LimitedCall, SlotKey, StepSlot
from osprotocol._store.queries import scalar
from osprotocol._store.transaction import Transaction


class StoredWait(NamedTuple):
    """The row of a try in a queue, from the query ``find_step_wait``.

    Attributes:
        queue_name: the name of the queue.
        since: when the try began to wait.
        reserved_until: None while the try waits. Once it is woken, the end of the time for which room is reserved.
    """

    queue_name: str
    since: int
    reserved_until: int | None


class QueueOrder(NamedTuple):
    """The sort key of a waiting try in its queue. The lowest goes first."""

    turn: int  # the number of its round; tenants take turns
    queued_at: int  # when it joined the queue, which orders the tries of one round


class StepWriteBuffer:
    """A write buffer whose lookup methods see the buffered writes.

    Call `flush` before any other query of ``step_waits`` or ``step_slots``.
    """

    def __init__(self, transaction: Transaction) -> None:
        self._transaction = transaction
        self._pending: list[tuple[str, tuple[object, ...]]] = []
        """The query name and arguments of each write that `flush` has yet to pass on."""
        self._wait_by_step: dict[tuple[int, str], StoredWait | None] = {}
        """The buffered rows, by the key of the run and the position of the step. None stands for a deleted row."""
        self._exists_by_slot: dict[SlotKey, bool] = {}
        """True for each slot that this buffer has stored, and False for each that it has deleted."""
        self._last_turn_by_tenant: dict[tuple[str, str], int] = {}
        """The highest turn among the buffered rows, by tenant and name of the queue."""

    def execute(self, query: str, *arguments: object) -> None:
        """Buffer a write. The lookup methods do not see it, so it must not change what they need to return."""
        self._pending.append((query, arguments))

    def flush(self) -> None:
        """Pass the buffered writes to the transaction, in their order. The lookup methods still remember them."""
        pending, self._pending = self._pending, []
        for query, arguments in pending:
            self._transaction.execute(query, *arguments)

    def find_wait(self, run: int, position: str) -> StoredWait | None:
        """Return the row of the step at `position`, which waits or was woken; None if the step is in no queue."""
        if (run, position) in self._wait_by_step:
            return self._wait_by_step[run, position]
        return next(map(StoredWait._make, self._transaction.rows("find_step_wait", run, position)), None)

    def last_turn(self, tenant: str, queue_name: str, front_turn: int) -> int | None:
        """Return the highest turn among a tenant's waiting tries in a queue; None if it has no waiting try.

        `front_turn` is the turn at the front of the queue, below which the query does not search.
        """
        stored_turn: int | None = scalar(self._transaction.rows("last_turn_of_tenant", tenant, queue_name, front_turn))
        return max(filter(None, (stored_turn, self._last_turn_by_tenant.get((tenant, queue_name)))), default=None)

    def put_wait(self, run: int, call: LimitedCall, tenant: str, since: int, order: QueueOrder) -> None:
        """Put a try in its queue at `order`. If the try was woken before, it is waiting again."""
        self.execute("put_step_wait", run, call.position, call.step, call.queue, tenant, since, *order)
        self._wait_by_step[run, call.position] = StoredWait(call.queue, since, None)
        last_turn = self._last_turn_by_tenant.get((tenant, call.queue), 0)
        self._last_turn_by_tenant[tenant, call.queue] = max(order.turn, last_turn)

    def delete_wait(self, run: int, position: str) -> None:
        """Take the step at `position` out of its queue."""
        self.execute("delete_step_wait", run, position)
        self._wait_by_step[run, position] = None

    def has_slot(self, key: SlotKey) -> bool:
        """Return whether a slot is taken."""
        if key in self._exists_by_slot:
            return self._exists_by_slot[key]
        return bool(self._transaction.rows("find_step_slot", *key))

    def put_slot(self, slot: StepSlot, worker: int) -> None:
        """Store that a worker holds a slot."""
        self.execute("put_step_slot", *slot.key, slot.call.position, slot.call.step, slot.call.queue, worker)
        self._exists_by_slot[slot.key] = True

    def delete_slot(self, key: SlotKey) -> None:
        """Free a slot by deleting its row."""
        self.execute("delete_step_slot", *key)
        self._exists_by_slot[key] = False
