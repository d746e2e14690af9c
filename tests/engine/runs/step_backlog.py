"""A long queue of steps, written directly, and the pages that a commit reads of it."""

from osprotocol import task
from osprotocol._client.engine_access import engine_of
from osprotocol._engine.runs import step_admission
from osprotocol._lifecycle.policy import Quota
from osprotocol._lifecycle.step_limits import LimitedCall, StepSlot, step_queue_name

MOST_PAGES = 50
LINE = step_queue_name("api", None)
_BATCH = 200
_TENANTS = 10_000
_DELETED_RUN = 1 << 40


@task
def stands_for_all() -> None:
    """Its run has all the waiting steps."""


def statements(schema, run, waiting, *, cancelled):
    """Return the SQL for a queue in which one tenant has half of the steps. The first are those of `cancelled` runs."""
    others = _TENANTS - 1
    return [
        f"INSERT INTO {schema}step_limits VALUES ('{LINE}', 'api', {_BATCH}, NULL, 0, 0, 0, NULL, NULL)",
        f"""INSERT INTO {schema}step_waits (run, position, step, line, tenant, since, turn, queued_at)
        WITH RECURSIVE numbers (n) AS (SELECT 0 UNION ALL SELECT n + 1 FROM numbers WHERE n < {waiting - 1})
        SELECT CASE WHEN n % 2 = 1 AND n < {2 * cancelled} THEN {_DELETED_RUN} + n ELSE {run} END, '' || n, 'call',
          '{LINE}', CASE WHEN n % 2 = 0 THEN 'big' ELSE 't' || (n / 2 % {others}) END, n,
          CASE WHEN n % 2 = 0 THEN n / 2 ELSE n / 2 / {others} END, n FROM numbers""",
    ]


class Backlog:
    """Serves such a queue as workers do. `pages` returns how many pages a transaction's connection has read so far."""

    def __init__(self, client, pages):
        self._engine, self._pages = engine_of(client), pages
        self._slots = []
        self.served = 0

    def _serve_batch(self, transaction):
        """End the executing tries, and let those begin that were woken."""
        queue = step_admission._open(transaction, LINE)
        for slot in self._slots:
            queue.free_slot(slot.key)
        self._slots = []
        for run, position, _ in transaction.rows("step_reservations", LINE, transaction.now):
            self.served += 1
            slot = StepSlot(run, 1, self.served, LimitedCall(position, "call", "api", LINE, Quota(_BATCH)))
            queue.remove(run, position)
            queue.add_slot(slot, 1)
            self._slots.append(slot)

    async def serve(self, count):
        """Let at least so many steps begin."""
        while self.served < count:
            await self._engine.writer.execute(self._serve_batch)

    async def pages_to_pick(self):
        """Return the pages that are read to open the queue, and find the next step and the one behind it."""

        def pick(transaction):
            before = self._pages(transaction)
            queue = step_admission._open(transaction, LINE)
            assert len(queue._first_waiting(2)) == 2
            return self._pages(transaction) - before

        return await self._engine.writer.execute(pick)
