"""`StepWrites`: holds back a transaction's writes to the queues of steps.

On PostgreSQL, a write drops what was read ahead from its table, so each try of a batch would cost its own round trips.
"""

from __future__ import annotations

from typing import NamedTuple

from osprotocol._lifecycle.step_limits import LimitedCall, SlotKey, StepSlot
from osprotocol._store.queries import scalar
from osprotocol._store.transaction import Transaction


class StoredWait(NamedTuple):
    """A row of the query ``find_step_wait``."""

    line: str
    since: int
    reserved_until: int | None


class QueueOrder(NamedTuple):
    """Where a try stands in the queue of its step. The lowest goes first."""

    turn: int  # the number of its round; tenants take turns
    queued_at: int  # its rank within the round


class StepWrites:
    """Answers the lookups of single rows as if the writes were made. Call `flush` before any other query."""

    def __init__(self, transaction: Transaction) -> None:
        self._transaction = transaction
        self._pending: list[tuple[str, tuple[object, ...]]] = []
        self._wait_by_step: dict[tuple[int, str], StoredWait | None] = {}
        self._exists_by_slot: dict[SlotKey, bool] = {}
        self._last_turn_by_tenant: dict[tuple[str, str], int] = {}

    def execute(self, query: str, *arguments: object) -> None:
        """Hold back a write that changes none of those answers."""
        self._pending.append((query, arguments))

    def flush(self) -> None:
        """Make the writes, in their order."""
        pending, self._pending = self._pending, []
        for query, arguments in pending:
            self._transaction.execute(query, *arguments)

    def find_wait(self, run: int, position: str) -> StoredWait | None:
        """Return the row of a step that waits or was woken."""
        if (run, position) in self._wait_by_step:
            return self._wait_by_step[run, position]
        return next(map(StoredWait._make, self._transaction.rows("find_step_wait", run, position)), None)

    def last_turn(self, tenant: str, line: str, front_turn: int) -> int | None:
        """Return the highest round in which a tenant has a waiting try."""
        stored: int | None = scalar(self._transaction.rows("last_turn_of_tenant", tenant, line, front_turn))
        return max(filter(None, (stored, self._last_turn_by_tenant.get((tenant, line)))), default=None)

    def put_wait(self, run: int, call: LimitedCall, tenant: str, since: int, order: QueueOrder) -> None:
        """Put a step into its queue."""
        self.execute("put_step_wait", run, call.position, call.step, call.line, tenant, since, *order)
        self._wait_by_step[run, call.position] = StoredWait(call.line, since, None)
        last_turn = self._last_turn_by_tenant.get((tenant, call.line), 0)
        self._last_turn_by_tenant[tenant, call.line] = max(order.turn, last_turn)

    def delete_wait(self, run: int, position: str) -> None:
        """Delete the row of a step."""
        self.execute("delete_step_wait", run, position)
        self._wait_by_step[run, position] = None

    def has_slot(self, key: SlotKey) -> bool:
        """Return whether a slot is taken."""
        if key in self._exists_by_slot:
            return self._exists_by_slot[key]
        return bool(self._transaction.rows("find_step_slot", *key))

    def put_slot(self, slot: StepSlot, worker: int) -> None:
        """Store that a worker holds a slot."""
        self.execute("put_step_slot", *slot.key, slot.call.position, slot.call.step, slot.call.line, worker)
        self._exists_by_slot[slot.key] = True

    def delete_slot(self, key: SlotKey) -> None:
        """Delete the row of a slot."""
        self.execute("delete_step_slot", *key)
        self._exists_by_slot[key] = False
