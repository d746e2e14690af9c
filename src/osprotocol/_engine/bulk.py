"""Cancels, pauses, resumes or retries many runs, with one commit and a few reads for each batch.

Acting on runs one by one would cost a sync and several round trips for each. `BulkAction.results` looks the runs up,
orders them, and queues the writer operations of a whole *batch* at once, so that they share a commit. Each run still
gets its own result.

A run is *selected* if the caller has named it. Its *name* is its id as the caller gave it, which may be shortened. The
cancel of a run with a ``before_cancel`` callback is at first only requested (``state.cancel == "asked"``). A worker
then allows or vetoes it, which is the *verdict*.
"""

import asyncio
from bisect import bisect_right
from collections import deque
from collections.abc import AsyncIterator, Sequence
from dataclasses import replace
from functools import partial
from itertools import accumulate
from typing import NamedTuple

from osprotocol._client.bulk import PAUSING_MESSAGE, children_before_parents, failed_result
from osprotocol._client.cancel_verdict import CancelVerdict
from osprotocol._engine.change_router import ChangeRouter
from osprotocol._engine.runs import retry_fork
from osprotocol._engine.views.lookup import RunFinder, find_each, find_run
from osprotocol._engine.worker.worker import Worker
from osprotocol._foundation import limits
from osprotocol._lifecycle import commands as c
from osprotocol._lifecycle.holds import ancestors
from osprotocol._lifecycle.state import RunState
from osprotocol._lifecycle.votes import check_person
from osprotocol._store import successors
from osprotocol._store.interface import Reader
from osprotocol._store.queries import ALL_ROWS
from osprotocol._store.transaction import Transaction
from osprotocol.engine import Acting, acting
from osprotocol.errors import CorruptDatabaseError, OSProtocolError, RunNotFoundError
from osprotocol.protocol.events import CANCELLING, BulkResult
from osprotocol.protocol.run import RunStatus

_MAX_EVENTS_PER_COMMIT = 10_000
"""How many events the retries of one commit may copy. It also bounds the size of the families that are prefetched."""


class _Target(NamedTuple):
    """One of the runs that a bulk action applies to.

    Attributes:
        name: the run's id as the caller gave it, which may be shortened. The result is reported under this name.
        run: the state at the time of the lookup, which may be outdated by the time of the commit.
        actor: the person for whom a server acts, with an idempotency key for this run alone; None outside a server.
        selected_ancestor_ids: in a cancel, the ids of the run's ancestors that are being cancelled too, outermost
            first.
    """

    name: str
    run: RunState
    actor: Acting | None
    selected_ancestor_ids: tuple[str, ...] = ()


class _Deferred:
    """The outcome for a run that its batch has left alone, and that is put into the next batch."""


_Outcome = RunState | BulkResult | _Deferred
"""What the writer operation for one run returns.

Usually that is the run's state, from which `_commit_one` builds the result. A `BulkResult` is reported as it is.
"""


def _actor_for_run(name: str, actor: Acting | None) -> Acting | None:
    """Return the actor with an ``Idempotency-Key`` that is specific to one run.

    A key can be used for only one change. With a key for each run, a repeated request still reaches the runs that the
    first request missed.
    """
    if actor is None or not actor.reply_key:
        return actor
    return replace(actor, reply_key=f"{actor.reply_key}\n{name}")


def _in_result_order(targets: list[_Target], command: c.ControlCommand) -> list[_Target]:
    """Return the runs in the order in which their results are reported.

    A cancel or pause keeps the caller's order. A resume or retry makes runs ready, so it goes oldest first, and workers
    claim the runs in the order of their starts. A resume also puts children right before their parent, whose resume
    would otherwise resume them before their own turn.
    """
    if not isinstance(command, c.Resume | c.RetryRun):
        return targets
    targets = sorted(targets, key=lambda target: target.run.key)
    if isinstance(command, c.Resume):
        ordered_ids = children_before_parents((target.run.id, target.run.parent_id) for target in targets)
        index_by_id = {run_id: index for index, run_id in enumerate(ordered_ids)}
        targets.sort(key=lambda target: index_by_id[target.run.id])
    return targets


def _parents_first(targets: list[_Target], reader: Reader) -> list[_Target]:
    """Return the runs with `selected_ancestor_ids` filled in, each right behind its selected ancestors.

    A parent has to be cancelled first, because a veto of its cancel must spare its children. Ancestors that are not
    selected are read too, because they may link a selected run to a selected grandparent.
    """
    index_by_id = {target.run.id: index for index, target in enumerate(targets)}
    parent_by_id = {target.run.id: target.run.parent_id for target in targets}
    # Each round reads one more generation. An ancestor that cannot be read counts as having no parent.
    while unloaded_ids := sorted(
        {parent_id for parent_id in parent_by_id.values() if parent_id and parent_id not in parent_by_id}
    ):
        for run_id, run_or_error in find_each(reader, unloaded_ids, find_run).items():
            parent_by_id[run_id] = run_or_error.parent_id if isinstance(run_or_error, RunState) else None

    def selected_lineage(run_id: str | None) -> tuple[str, ...]:
        """Return the ids of the selected runs among a run and its ancestors, outermost first."""
        if run_id is None:
            return ()
        lineage = selected_lineage(parent_by_id[run_id])
        return (*lineage, run_id) if run_id in index_by_id else lineage

    targets = [target._replace(selected_ancestor_ids=selected_lineage(target.run.parent_id)) for target in targets]
    # The key is the path of indexes from the outermost selected ancestor: [2] and its child [2, 0] come before [3].
    return sorted(
        targets, key=lambda target: [index_by_id[run_id] for run_id in (*target.selected_ancestor_ids, target.run.id)]
    )


class BulkAction:
    """Applies one command to many runs. Create an instance for each call of `results`.

    Each run is a writer operation of its own, so its rejection affects no other run.

    `results` calls `_commit_next_batch`, which calls `_commit_one` for each run. The writer then executes `_apply` and
    `_decide` inside its transaction, and executes them again after a conflict. On PostgreSQL it may also execute them
    as a dry run, which only discovers their reads (`_postgres/commits/dry_run.py`).

    Attributes:
        _batch: the runs whose operations are being committed.
        _max_batch_size: the most runs in a batch. It shrinks after a conflict, and doubles after each batch, up to a
            page.
        _transaction: the transaction in which the last operation was executed, to notice when a new one begins.
        _transaction_start_index: the index in `_batch` at which that transaction began; None before the batch's first
            transaction.
    """

    def __init__(self, worker: Worker, router: ChangeRouter, command: c.ControlCommand) -> None:
        self._worker, self._router, self._command = worker, router, command
        self._writer, self._clock = worker.writer, worker.clock
        self._batch: list[_Target] = []
        self._max_batch_size = limits.PAGE_SIZE
        self._transaction: Transaction | None = None
        self._transaction_start_index: int | None = None

    async def results(self, names: Sequence[str], find: RunFinder) -> AsyncIterator[BulkResult]:
        """Apply the command to the runs, and yield each run's result once it is durable.

        The results of failed lookups come first, and the others follow in the order of `_in_result_order`.

        Args:
            names: the ids of the runs, which may be shortened.
            find: looks up one run by its id, or raises the error that becomes the run's result.
        """
        readers = self._worker.readers
        actor = acting.get()
        targets: list[_Target] = []
        for offset in range(0, len(names), limits.PAGE_SIZE):
            run_or_error_by_name = await readers.read(
                partial(find_each, run_ids=names[offset : offset + limits.PAGE_SIZE], find=find)
            )
            for name, run_or_error in run_or_error_by_name.items():
                if isinstance(run_or_error, OSProtocolError):
                    yield failed_result(name, run_or_error)
                else:
                    targets.append(_Target(name, run_or_error, _actor_for_run(name, actor)))

        pending = _in_result_order(targets, self._command)
        unreported = deque(target.name for target in pending)
        cancels_children = isinstance(self._command, c.Cancel) and any(target.run.parent_id for target in pending)
        if cancels_children:
            pending = await readers.read(partial(_parents_first, pending))

        # Runs may be committed in another order than they are reported, so a result waits for those before it.
        result_by_name: dict[str, BulkResult] = {}
        while pending:
            result_by_name |= await self._commit_next_batch(pending)
            while unreported and unreported[0] in result_by_name:
                yield result_by_name[unreported.popleft()]

    async def _commit_next_batch(self, pending: list[_Target]) -> dict[str, BulkResult]:
        """Commit the next batch of pending runs, and return the results by name.

        Runs that have a result are removed from `pending`. Deferred runs stay at its front, for the next batch.
        """
        self._batch = pending[: self._max_batch_size]
        self._transaction_start_index = None
        if isinstance(self._command, c.RetryRun):
            event_totals = list(accumulate(target.run.chapter_length for target in self._batch))
            # A retry copies its run's journal, so limit the events in the batch, but always keep one run.
            del self._batch[bisect_right(event_totals, _MAX_EVENTS_PER_COMMIT, lo=1) :]
        results = await asyncio.gather(*map(self._commit_one, range(len(self._batch))))
        deferred = [
            target for target, result in zip(self._batch, results, strict=True) if isinstance(result, _Deferred)
        ]
        pending[: len(results)] = deferred
        self._max_batch_size = min(2 * self._max_batch_size, limits.PAGE_SIZE)
        return {result.run_id: result for result in results if isinstance(result, BulkResult)}

    async def _commit_one(self, index: int) -> BulkResult | _Deferred:
        """Commit the command for one run of the batch, and return the run's result unless the run is deferred.

        If a worker has to allow the cancel, this also waits a limited time for the verdict.
        """
        name, run, *_ = self._batch[index]
        command = self._command
        verdict = CancelVerdict()
        message = None
        # Generate the id outside the operation, which the writer may execute more than once.
        new_id = self._worker.ids.run_id(self._clock.now()) if isinstance(command, c.RetryRun) else ""

        def watch_for_verdict(state: object) -> None:
            if isinstance(state, RunState) and state.cancel == "asked":
                self._router.watch(run.key, verdict.on_update)

        try:
            # `is_pure` allows dry runs. `on_durable` is called right after the commit, so no verdict is missed.
            outcome = await self._writer.execute(
                partial(self._apply, index, new_id), force_sync=True, on_durable=watch_for_verdict, is_pure=True
            )
            if not isinstance(outcome, RunState):
                return outcome
            state = outcome
            status = state.status
            if isinstance(command, c.Cancel):
                if state.cancel == "asked":
                    # `wait` raises on a veto, and returns None if the time runs out.
                    status = await verdict.wait() or status
                message = None if status.is_final else CANCELLING
        except OSProtocolError as error:
            # The caller may have meant the run's retry or fork, so name that in the error.
            if run.successor and isinstance(error, successors.REJECTIONS):
                await successors.add_successor_note(self._worker.readers, error)
            return failed_result(name, error)
        if isinstance(command, c.RetryRun):
            message = f"retried as run {new_id}"
        elif isinstance(command, c.Pause) and state.pause_settled_at is None:
            # The pause takes effect only when the run stops executing.
            message = PAUSING_MESSAGE
        return BulkResult(run_id=name, ok=True, status=status, message=message)

    def _apply(self, index: int, new_id: str, transaction: Transaction) -> _Outcome:
        """Execute the writer operation for one run of the batch, and return what `_decide` returns.

        The first operation in each transaction prefetches the rows for the rest of the batch. A run beyond the current
        batch size is deferred.
        """
        if transaction is not self._transaction and not transaction.is_dry_run:
            # A new transaction that begins no further into the batch than the last one is a retry after a conflict.
            # Shrink the batch, because a large one could lose to busy workers every time.
            if self._transaction_start_index is not None and index <= self._transaction_start_index:
                self._max_batch_size = max(1, min(self._max_batch_size, len(self._batch)) // 4)
            self._transaction = transaction
            self._transaction_start_index = index
            self._prefetch(transaction, self._batch[index : self._max_batch_size])
        if index >= self._max_batch_size:
            return _Deferred()
        # Workers claim runs in the order in which they became ready, so let the time advance between the runs.
        transaction.now = max(transaction.now, self._clock.now())
        try:
            return self._decide(transaction, self._batch[index], new_id)
        except CorruptDatabaseError as damage:  # raising it would fail the whole batch
            transaction.drop_staged()
            return failed_result(self._batch[index].name, damage)

    def _decide(self, transaction: Transaction, target: _Target, new_id: str) -> _Outcome:
        """Apply the command to one run in the transaction, and return the outcome.

        For a retry, `new_id` is the id for the new run, and the returned state is that of the old run.

        Raises:
            RunNotFoundError: the run was deleted after the lookup. Another run may have its key by now.
        """
        name, run, actor, selected_ancestor_ids = target
        command = self._command
        if (state := transaction.state_if_any(run.key)) is None or state.id != run.id:
            raise RunNotFoundError(name)
        if selected_ancestor_ids and state.status is RunStatus.CANCELLED and not run.is_final:
            return state  # the cancel of an ancestor has ended the run since the lookup
        # If the cancel of a selected ancestor awaits its verdict, leave this run alone: that cancel may be vetoed.
        if selected_ancestor_ids and not state.is_final:
            for ancestor in ancestors(state, transaction.state_if_any):
                if ancestor.cancel != "asked" or ancestor.id not in selected_ancestor_ids:
                    continue
                if any(other.run.key == ancestor.key for other in self._batch):
                    return _Deferred()  # this batch waits for the verdict
                # An earlier batch waited for the verdict in vain. When a worker gives it, it applies to this run too.
                return BulkResult(run_id=name, ok=True, status=state.status, message=CANCELLING)
        if not isinstance(command, c.RetryRun):
            return transaction.apply(run.key, command, actor=actor).state
        # `again` allows the retry of a run that was already retried or forked.
        again = command.again or name in command.again_for
        new_run = retry_fork.NewRun(new_id, kind="retry", after_step=None, again=again, by=command.by, actor=actor)
        check_person(new_run.by)
        retry_fork.retry_or_fork(transaction, run.key, new_run)
        return state

    def _prefetch(self, transaction: Transaction, targets: Sequence[_Target]) -> None:
        """Load the rows that the operations of these runs will read, in a few round trips for all of them."""
        runs, replies_since = [target.run for target in targets], transaction.replies_since
        key_rows = [(run.key,) for run in runs]
        actors = (target.actor for target in targets if target.actor)
        # The stored responses to requests that had the same ``Idempotency-Key``.
        transaction.prefetch("find_reply", ((actor.reply_key, replies_since) for actor in actors if actor.reply_key))
        transaction.preload(key for run in runs for key in (run.key, run.parent) if key is not None)
        if isinstance(self._command, c.RetryRun):
            # The events of each run's current chapter, which begins at the event number `run.chapter`.
            transaction.prefetch("events_of_run", ((run.key, run.chapter - 1, ALL_ROWS) for run in runs))
            transaction.prefetch("taken_by", key_rows)
            transaction.prefetch("requests_of_run", key_rows)
            # Also load the descendants, if there are any and not too many.
            family = transaction.prefetch("family", key_rows)
            if len(runs) < len(family) <= _MAX_EVENTS_PER_COMMIT:
                transaction.preload(key for key, _, _ in family)
                transaction.prefetch("requests_of_run", ((key,) for key, _, _ in family))
                transaction.prefetch("load_run_by_id", ((run_id,) for _, run_id, _ in family))
        else:
            # The command is passed on to the descendants, so load them one generation at a time.
            while key_rows := transaction.prefetch("children", key_rows):
                transaction.preload(key for (key,) in key_rows)
