"""Corrects the clocks of parent runs for the time in which their children were paused or they had no worker.

A *plain* timeout counts only the time on a run's *active clock* (`_lifecycle/active_clock.py`). That clock runs while
the run waits for *moving* children, those that are not ``awaiting``. It should stop while all of these are paused, and
during *downtime*, when no worker could execute the run. The parent's own row shows neither, so this module reads the
facts and sends the command `CorrectClock`. A run is *timed* if it or an ancestor has a plain timeout.

- `on_commit`, which the engine calls after each commit, corrects only for paused children.
- `correct_all`, when a worker joins or the pauses change, corrects for both.
- `confirm_timeout`, just before a worker applies a timeout, corrects for both.

Downtime is the gaps between the *lifetimes* of the workers that could execute the run; see `_engine/runs/downtime.py`.
"""

from collections.abc import Sequence
from contextlib import suppress
from functools import partial

from osprotocol._engine.runs.downtime import WorkerLifetime, downtimes_of, lifetimes_in, workers_for
from osprotocol._lifecycle import commands as c
from osprotocol._lifecycle.active_clock import counted_downtime_us, is_timed
from osprotocol._lifecycle.state import Event, RunState
from osprotocol._lifecycle.transition import timeout_at
from osprotocol._runtime.core.attempt import Host
from osprotocol._runtime.peers import declared_queues
from osprotocol._store.pauses import Pauses
from osprotocol._store.queries import scalar
from osprotocol._store.transaction import Change, Transaction
from osprotocol.errors import StoreError

_BATCH_SIZE = 250


class ParentClocks:
    """Sends `CorrectClock` to the runs that need it. Runs without a plain timeout above them cost no query.

    A parent and its children are read after each commit that changed them, so of two concurrent commits, the read after
    the later one sees both. A correction is such a commit too. That is how a pause of the grandchildren travels up to
    the run with the timeout.

    A correction that a crash has lost is made up for, because each worker that joins corrects all parents.
    """

    def __init__(self, host: Host) -> None:
        self._host = host

    def on_commit(self, changes: dict[int, Change]) -> None:
        """Queue a correction of the parents whose children a commit may have paused, resumed, started or ended."""
        keys: set[int] = set()
        for key in changes:
            state, events = changes[key]
            is_timed_parent = state.children_moving and is_timed(state)
            if not (is_timed_parent or state.has_timed_ancestor):
                continue
            if not _may_pause_or_resume(events):
                continue
            if is_timed_parent:
                keys.add(key)
            if state.has_timed_ancestor and state.parent is not None:
                keys.add(state.parent)
        if keys:
            self._host.writer.execute_with_retries(partial(_correct_clocks, keys=sorted(keys)))

    def correct_all(self, after: int = 0) -> None:
        """Correct all parents with a timeout, because this worker has joined or the pauses have changed.

        The work is queued for the writer in batches, beginning after the run key `after`.
        """

        def correct_batch(transaction: Transaction) -> list[int]:
            keys = transaction.keys("timed_parents", after, _BATCH_SIZE)
            if keys:
                _correct_clocks(transaction, keys, lifetimes_in(transaction.rows("worker_history")))
            return keys

        def continue_after(keys: list[int]) -> None:
            if len(keys) == _BATCH_SIZE:
                self.correct_all(keys[-1])

        self._host.writer.execute_with_retries(correct_batch, continue_after)

    async def confirm_timeout(self, key: int) -> bool:
        """Take downtime off the clock of a parent that seems out of time, and return whether it still is.

        The result is also False if the store fails, or while the answer depends on a worker that may have died
        unnoticed. The run's timer stays due, and causes another check.
        """

        def confirm(transaction: Transaction) -> bool:
            # `expect_read` only announces a query, so that it can share a round trip.
            transaction.expect_read("worker_history")
            lifetimes, now = lifetimes_in(transaction.rows("worker_history")), transaction.now
            _correct_clock(transaction, key, lifetimes)
            state = transaction.state(key)
            workers = workers_for(state, lifetimes, transaction.state_if_any)
            # Certain downtime is off the clock by now. This also supposes that workers without recent proof of life are
            # dead.
            possible_downtimes = downtimes_of(workers, now, self._host.store.liveness.is_surely_alive)
            due_at = timeout_at(state)
            return due_at is not None and due_at + counted_downtime_us(state, possible_downtimes, now) <= now

        with suppress(StoreError):  # The writer has logged the error.
            # `confirm` changes nothing outside the transaction, so the store may give it dry runs.
            return await self._host.writer.execute(confirm, is_pure=True)
        return False


def _may_pause_or_resume(events: list[Event]) -> bool:
    """Return whether these events may have changed whether a run, or its children, count as paused."""
    return any(event.status is not None or event.type.startswith(("run.", "child.")) for event in events)


def _correct_clocks(transaction: Transaction, keys: list[int], lifetimes: Sequence[WorkerLifetime] = ()) -> None:
    """Correct several parents, each isolated from the others' errors. Without `lifetimes`, downtime is ignored."""

    def correct(transaction: Transaction, key: int) -> None:
        with transaction.isolated(f"cannot correct the timeout of the run in row {key}"):
            _correct_clock(transaction, key, lifetimes)

    transaction.for_each(correct, keys)


def _correct_clock(transaction: Transaction, key: int, lifetimes: Sequence[WorkerLifetime]) -> None:
    """Send `CorrectClock` to a run if the pause of its children has changed, or if its clock has counted downtime."""
    transaction.expect_read("pauses")
    transaction.expect_read("any_unpaused_child", key)
    state = transaction.state_if_any(key)
    if state is None or state.is_final or not is_timed(state):
        return
    workers = workers_for(state, lifetimes, transaction.state_if_any)
    # Only certain downtime is stored, so every worker that is not recorded as ended counts as alive.
    downtimes = downtimes_of(workers, transaction.now, is_alive=lambda _: True)
    are_paused = _are_children_paused(transaction, state)
    were_paused = state.children_paused_at is not None
    if are_paused != were_paused or counted_downtime_us(state, downtimes, transaction.now):
        transaction.apply(key, c.CorrectClock(are_paused, downtimes))


def _are_children_paused(transaction: Transaction, parent: RunState) -> bool:
    """Return whether a run has moving children, and each is paused itself or through its queue or workflow."""
    if not parent.children_moving:
        return False
    if any(run.state.parent == parent.key and _may_pause_or_resume(run.events) for run in transaction.dirty_runs):
        # This transaction changes a child, and the queries cannot see that yet. So the answer stays as it is, and
        # `on_commit` queues another correction.
        return parent.children_paused_at is not None
    # The query sees only the pauses of single runs. Those of queues and workflows are checked below.
    if not transaction.rows("any_unpaused_child", parent.key):
        return True
    pauses = Pauses(scalar(transaction.rows("pauses")))
    if not pauses:
        return False
    transaction.expect_read("living_workers")
    # The query returns one child for each workflow and queue, which stands for the others.
    children = map(transaction.state, transaction.keys("unpaused_children", parent.key))
    queue_by_workflow = declared_queues(transaction.rows("living_workers"))
    return all(pauses.find_paused(child, transaction.state_if_any, queue_by_workflow.get) for child in children)
