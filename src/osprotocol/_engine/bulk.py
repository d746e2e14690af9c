"""Cancels, pauses, resumes or retries many runs in order, with one commit and a few reads for each batch."""

from __future__ import annotations

import asyncio
from bisect import bisect_right
from collections import deque
from collections.abc import AsyncIterator, Sequence
from dataclasses import replace
from functools import partial
from itertools import accumulate
from typing import NamedTuple

from osprotocol._client.bulk import PAUSING, families_in_order, rejected
from osprotocol._client.verdict import Verdict
from osprotocol._engine.change_router import ChangeRouter
from osprotocol._engine.runs import retry_fork
from osprotocol._engine.views.lookup import Find, find_each, find_run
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

_EVENTS_AT_ONCE = 10_000
"""How many events the retries of one commit may copy."""


class _Member(NamedTuple):
    """A run as it was found, under the `name` that the caller gave. `above` has its ancestors in a cancel."""

    name: str
    run: RunState
    who: Acting | None
    above: tuple[str, ...] = ()


def _acting_on(name: str, who: Acting | None) -> Acting | None:
    """Return the caller with an ``Idempotency-Key`` for one run, so that a repeated action reaches the others."""
    if who is None or not who.reply_key:
        return who
    return replace(who, reply_key=f"{who.reply_key}\n{name}")


def _in_order(members: list[_Member], command: c.ControlCommand) -> list[_Member]:
    """Return the runs in the order of their results. Runs that become ready keep the order of their starts."""
    if not isinstance(command, c.Resume | c.RetryRun):
        return members
    members = sorted(members, key=lambda member: member.run.key)
    if isinstance(command, c.Resume):
        ids = families_in_order((member.run.id, member.run.parent_id) for member in members)
        place_by_id = {run_id: place for place, run_id in enumerate(ids)}
        members.sort(key=lambda member: place_by_id[member.run.id])
    return members


def _parents_first(members: list[_Member], reader: Reader) -> list[_Member]:
    """Move each run right behind its ancestors, so that a family mostly shares a commit."""
    place_by_id = {one.run.id: place for place, one in enumerate(members)}
    parent_by_id = {one.run.id: one.run.parent_id for one in members}
    while missing := sorted({one for one in parent_by_id.values() if one and one not in parent_by_id}):
        for run_id, found in find_each(reader, missing, find_run).items():
            parent_by_id[run_id] = found.parent_id if isinstance(found, RunState) else None

    def down_to(run_id: str | None) -> tuple[str, ...]:
        return () if run_id is None else down_to(parent_by_id[run_id]) + (run_id,) * (run_id in place_by_id)

    members = [one._replace(above=down_to(one.run.parent_id)) for one in members]
    return sorted(members, key=lambda one: [place_by_id[run_id] for run_id in (*one.above, one.run.id)])


class BulkAction:
    """One command for many runs. Each run is an operation of its own, so its rejection affects no other."""

    def __init__(self, worker: Worker, router: ChangeRouter, command: c.ControlCommand) -> None:
        self._worker, self._router, self._command = worker, router, command
        self._writer, self._clock = worker.writer, worker.clock
        self._batch: list[_Member] = []
        self._size = limits.PAGE_SIZE
        self._transaction: Transaction | None = None
        self._reached = -1

    async def results(self, names: Sequence[str], find: Find) -> AsyncIterator[BulkResult]:
        """Act on the runs, and yield each result once it is durable."""
        readers = self._worker.readers
        who = acting.get()
        members: list[_Member] = []
        for at in range(0, len(names), limits.PAGE_SIZE):
            page = await readers.read(partial(find_each, names=names[at : at + limits.PAGE_SIZE], find=find))
            for name, found in page.items():
                if isinstance(found, OSProtocolError):
                    yield rejected(name, found)
                else:
                    members.append(_Member(name, found, _acting_on(name, who)))

        pending = _in_order(members, self._command)
        unreported = deque(member.name for member in pending)
        cancels_children = isinstance(self._command, c.Cancel) and any(member.run.parent_id for member in pending)
        if cancels_children:
            pending = await readers.read(partial(_parents_first, pending))

        result_by_name: dict[str, BulkResult] = {}
        while pending:
            result_by_name |= await self._act_on_batch(pending)
            while unreported and unreported[0] in result_by_name:
                yield result_by_name[unreported.popleft()]

    async def _act_on_batch(self, pending: list[_Member]) -> dict[str, BulkResult]:
        """Act on the first of the pending runs. Remove those that are done, and return their results by name."""
        self._batch = pending[: self._size]
        self._reached = -1
        if isinstance(self._command, c.RetryRun):
            lengths = list(accumulate(member.run.length for member in self._batch))
            del self._batch[bisect_right(lengths, _EVENTS_AT_ONCE, lo=1) :]
        results = await asyncio.gather(*map(self._result_of, range(len(self._batch))))
        deferred = [member for member, result in zip(self._batch, results, strict=True) if result is None]
        pending[: len(results)] = deferred
        self._size = min(2 * self._size, limits.PAGE_SIZE)
        return {result.run_id: result for result in filter(None, results)}

    async def _result_of(self, number: int) -> BulkResult | None:
        """Act on one run of the batch. Return None if it has to wait for the next batch."""
        name, run, *_ = self._batch[number]
        command, verdict, message = self._command, Verdict(), None
        new_id = self._worker.ids.run_id(self._clock.now()) if isinstance(command, c.RetryRun) else ""

        def watch(state: object) -> None:
            if isinstance(state, RunState) and state.cancel == "asked":
                self._router.watch(run.key, verdict.on_update)

        try:
            state = await self._writer.execute(
                partial(self._apply, number, new_id), force_sync=True, on_durable=watch, is_pure=True
            )
            if not isinstance(state, RunState):
                return state
            status = state.status
            if isinstance(command, c.Cancel):
                if state.cancel == "asked":
                    status = await verdict.wait() or status
                message = None if status.is_final else CANCELLING
        except OSProtocolError as error:
            if run.successor and isinstance(error, successors.REJECTIONS):
                await successors.name_successor(self._worker.readers, error)
            return rejected(name, error)
        if isinstance(command, c.RetryRun):
            message = f"retried as run {new_id}"
        elif isinstance(command, c.Pause) and state.pause_settled_at is None:
            message = PAUSING
        return BulkResult(run_id=name, ok=True, status=status, message=message)

    def _apply(self, number: int, new_id: str, transaction: Transaction) -> RunState | BulkResult | None:
        if transaction is not self._transaction and not transaction.is_dry:
            if number <= self._reached:  # after a conflict: a large batch could lose to busy workers every time
                self._size = max(1, min(self._size, len(self._batch)) // 4)
            self._transaction = transaction
            self._reached = number
            self._prefetch(transaction, self._batch[number : self._size])
        if number >= self._size:
            return None
        transaction.now = max(transaction.now, self._clock.now())  # workers claim runs by the instant they got ready
        try:
            return self._decide(transaction, self._batch[number], new_id)
        except CorruptDatabaseError as damage:  # raising it would fail the whole batch
            transaction.drop()
            return rejected(self._batch[number].name, damage)

    def _decide(self, transaction: Transaction, member: _Member, new_id: str) -> RunState | BulkResult | None:
        (name, run, who, above), command = member, self._command
        if (state := transaction.state_if_any(run.key)) is None or state.id != run.id:
            raise RunNotFoundError(name)
        if above and state.status is RunStatus.CANCELLED and not run.is_final:
            return state  # the cancel of an ancestor has ended it
        for ancestor in ancestors(state, transaction.state_if_any) if above and not state.is_final else ():
            if ancestor.cancel == "asked" and ancestor.id in above:
                if any(one.run.key == ancestor.key for one in self._batch):
                    return None  # the next batch has the verdict
                # No worker has come to judge. When one does, its verdict holds for this run too.
                return BulkResult(run_id=name, ok=True, status=state.status, message=CANCELLING)
        if not isinstance(command, c.RetryRun):
            return transaction.apply(run.key, command, actor=who).state
        new = retry_fork.NewRun(new_id, "retry", None, command.again or name in command.again_for, command.by, who)
        check_person(new.by)
        retry_fork.retry_or_fork(transaction, run.key, new)
        return state

    def _prefetch(self, transaction: Transaction, members: Sequence[_Member]) -> None:
        runs, since = [one.run for one in members], transaction.replies_since
        keys = [(run.key,) for run in runs]
        actors = (one.who for one in members if one.who)
        transaction.prefetch("find_reply", ((who.reply_key, since) for who in actors if who.reply_key))
        transaction.preload(key for run in runs for key in (run.key, run.parent) if key is not None)
        if isinstance(self._command, c.RetryRun):
            transaction.prefetch("events_of_run", ((run.key, run.chapter - 1, ALL_ROWS) for run in runs))
            transaction.prefetch("taken_by", keys)
            transaction.prefetch("requests_of_run", keys)
            if len(runs) < len(family := transaction.prefetch("family", keys)) <= _EVENTS_AT_ONCE:
                transaction.preload(key for key, _, _ in family)
                transaction.prefetch("requests_of_run", ((key,) for key, _, _ in family))
                transaction.prefetch("load_run_by_id", ((run_id,) for _, run_id, _ in family))
        else:
            while keys := transaction.prefetch("children", keys):
                transaction.preload(key for (key,) in keys)
