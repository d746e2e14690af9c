"""`Prune`: deletes the old runs that match a filter, and reports which runs remain and why.

The runs are deleted in batches, each in its own short commit, so that a large prune does not block workers. Within a
batch, `prune` in `runs/retention.py` deletes each run with its child runs, and returns why it had to keep the others.

A *started* run is a run that a matching run or its children began with `ctx.start`. Unlike a child run, it is not
deleted with its starter unless the caller asks for that. A `key` is always the key of a run.

The reason why a run remains (`KeptReason`, which is not about the ``keep`` option) has one of two sources, and each
reason must have only one:

- `Prune.run` notes "needed", "webhook" and "started" for the runs that it comes across.
- `Prune.remaining` queries the store for "unfinished", "child" and "newer".
"""

from collections.abc import Sequence
from dataclasses import replace
from datetime import datetime
from functools import partial
from typing import Any, NamedTuple

from osprotocol._engine.runs import retention
from osprotocol._engine.views.prunable_runs import count_and_ids, last_prunable_key, prunable_keys
from osprotocol._engine.worker.worker import Worker
from osprotocol._foundation.clock import from_datetime
from osprotocol._legacy.starters import seeds_in_start_records
from osprotocol._store import message_scope
from osprotocol._store.interface import Reader
from osprotocol._store.queries import IN_PAST_CHAPTER
from osprotocol._values.json import encode
from osprotocol.engine import Filter, acting
from osprotocol.protocol._pruning import KeptReason, Remaining

_BATCH_SIZE = 100
"""The most runs, not counting their children, that one commit deletes."""
_MAX_LISTED_IDS = 20
"""The most run ids that the report lists for one reason.

In a prune by label, the limit does not apply to "needed", "webhook" and "started". Once their starters are deleted, no
filter finds the started runs, so the report is the only way to learn their ids.
"""
_MESSAGE_BY_REASON: dict[KeptReason, str] = {
    "unfinished": "not ended; cancel, then prune again",
    "newer": "ended after the given time",
    "child": (
        "child of a run that stays; deleting that run also deletes all its other children; "
        "use ctx.start for runs that you need to delete separately"
    ),
    "needed": "needed by an unfinished run or a retry",
    "webhook": "a webhook has yet to read the events",
    "started": "started by a matching run; use 'osp delete', once ended",
}
"""What the report says about the runs that remain for each reason."""


class _StartedRun(NamedTuple):
    key: int
    ended_at: int | None


class Prune:
    """One prune of the runs that ended before an instant. Call `run`, and then `remaining` if a report is wanted.

    Args:
        worker: provides the store, its readers and its writer.
        before: only runs that ended before this instant are deleted.
        only: further restricts the runs, for example by workflow or labels.

    Attributes:
        removed: how many runs have been deleted so far.
        _reason_by_key: why each run that the prune has come across would remain. A reason from `retention.prune`
            replaces "started". Runs that are deleted later stay in it, and `remaining` filters them out.
    """

    def __init__(self, worker: Worker, before: datetime, only: Filter) -> None:
        self._worker, self._filter, self._before = worker, only, before
        actor = acting.get()
        # `reply_key` is the idempotency key of the caller's request. It allows one change only, and a prune is several
        # independent commits.
        self._actor = actor and replace(actor, reply_key=None)
        self._reason_by_key: dict[int, KeptReason] = {}
        self.removed = 0

    async def run(self, *, spares_kept: bool = False, finds_started: bool = False, started: bool = False) -> None:
        """Delete the matching runs, and then what else has expired.

        That is the stored responses to requests with an idempotency key, and the messages that no run can receive any
        more.

        Args:
            spares_kept: whether to skip the runs that have their own ``keep`` option.
            finds_started: whether to look for the started runs, so that `remaining` reports them.
            started: whether to delete the started runs too, by the same rules. It needs `finds_started`.
        """
        worker = self._worker
        readers, writer = worker.readers, worker.writer
        run_filter = replace(self._filter, ended_before=self._before)
        after_key = 0  # the key of the last run that was looked at
        # The search goes up the keys, and ends at this key.
        last_key = await readers.read(partial(last_prunable_key, filter=run_filter))
        find_batch = partial(
            prunable_keys, filter=run_filter, dialect=worker.store.dialect, last=last_key, limit=_BATCH_SIZE
        )
        while keys := await readers.read(partial(find_batch, after=after_key, spares_kept=spares_kept)):
            after_key = keys[-1]
            old_started_keys = await readers.read(partial(self._find_started_runs, keys=keys)) if finds_started else []
            # Delete started runs before their starters: after an interruption, they can only be found through those.
            if started:
                keys = list(dict.fromkeys([*reversed(old_started_keys), *keys]))
            # With the started runs, the keys may fill several batches. Each is one commit of `retention.prune`.
            for offset in range(0, len(keys), _BATCH_SIZE):
                prune_batch = partial(
                    retention.prune, keys=keys[offset : offset + _BATCH_SIZE], before=from_datetime(self._before)
                )
                removed, kept_reason_by_key = await writer.execute(
                    partial(prune_batch, actor=self._actor), force_sync=True
                )
                self.removed += removed
                self._reason_by_key |= kept_reason_by_key
        await writer.execute(retention.forget_expired, force_sync=True)
        # Each call deletes one batch of messages, and returns "some", "none" or "stale".
        while (outcome := await writer.execute(message_scope.delete_old_messages, force_sync=True)) != "none":
            # Messages are deleted up to the *watermark*, the earliest time from which a run may still receive them. It
            # is outdated, so compute it again.
            if outcome == "stale":
                await message_scope.renew_watermark(readers, writer, worker.clock.now())

    def _find_started_runs(self, reader: Reader, keys: Sequence[int]) -> list[int]:
        """Find the runs that the given runs have started, directly or indirectly, and note each in `_reason_by_key`.

        A run that is already noted there is skipped, so no run is visited twice. For the same reason, this read cannot
        be repeated: do not pass it to the readers with `needs`, which may restart it.

        Returns:
            The keys of the started runs that ended early enough to be pruned, each starter before the runs that it
            started.
        """
        old_keys, before = list[int](), from_datetime(self._before)
        while keys:
            new_runs = [run for run in _started_by(reader, keys) if run.key not in self._reason_by_key]
            keys = [run.key for run in new_runs]
            self._reason_by_key.update((key, "started") for key in keys)
            old_keys += [run.key for run in new_runs if run.ended_at is not None and run.ended_at < before]
        return old_keys

    def remaining(self, reader: Reader) -> tuple[Remaining, ...]:
        """Return the runs that remain after `run`, grouped by the reason why they were not deleted.

        Pruning by label is taken to mean all runs with that label, so the report then includes runs that are too new.
        Any other prune is about old runs only. Unfinished runs and child runs are reported only if the filter has
        labels or a workflow.
        """
        only, before = self._filter, from_datetime(self._before)
        # These are SQL conditions on the table of runs, which is called ``r``.
        condition_by_reason: dict[KeptReason, str] = {}
        if only.labels or only.workflow is not None:
            only_old = "" if only.labels else f" AND r.created_at < {before}"
            condition_by_reason["unfinished"] = f"r.ended_at IS NULL{only_old}"
            # The child runs of a parent's earlier chapters are pruned by themselves, so they are left out.
            condition_by_reason["child"] = f"r.ended_at < {before} AND r.parent IS NOT NULL AND NOT {IN_PAST_CHAPTER}"
        if only.labels:
            condition_by_reason["newer"] = f"r.ended_at >= {before}"
        dialect = self._worker.store.dialect
        count_and_ids_by_reason = {
            reason: count_and_ids(reader, only, dialect, where, _MAX_LISTED_IDS)
            for reason, where in condition_by_reason.items()
        }
        listed_ids = {run_id for _, ids in count_and_ids_by_reason.values() for run_id in ids}
        # Add the runs that `run` came across and that still exist. Leave out those whose ids are among the few that the
        # queries above have listed.
        surviving_runs = sorted(reader.rows("ids_of_runs", (encode([*self._reason_by_key]),)))
        for reason in set(self._reason_by_key.values()):
            ids = [
                run_id
                for key, run_id in surviving_runs
                if self._reason_by_key[key] == reason and run_id not in listed_ids
            ]
            shown_ids = ids if only.labels else ids[:_MAX_LISTED_IDS]
            count_and_ids_by_reason[reason] = len(ids), shown_ids
        return tuple(
            Remaining(reason=reason, runs=count, run_ids=tuple(ids), message=_MESSAGE_BY_REASON[reason])
            for reason, (count, ids) in sorted(count_and_ids_by_reason.items())
            if count
        )


def _started_by(reader: Reader, keys: Sequence[int]) -> list[_StartedRun]:
    """Return the runs that the given runs or their descendants have started, with the retries and forks of each.

    The search goes by *seeds*: a seed is the id of an original run, which its retries and forks share. Child runs are
    left out.
    """
    # The runs and their descendants, as rows of key, id and end time.
    family = _rows_for_each(reader, "family", keys)
    # The seeds of the runs that name a member of the family as their starter.
    seeds = _rows_for_each(reader, "seeds_started_in", [run_id for _, run_id, _ in family])
    seeds += seeds_in_start_records(partial(_rows_for_each, reader), [key for key, *_ in family])
    # Each original run with its retries and forks, as rows of key, id, end time and parent.
    runs = _rows_for_each(reader, "runs_from_or_of_seed", sorted({seed for (seed,) in seeds}))
    return [_StartedRun(key, ended_at) for key, _, ended_at, parent in runs if parent is None]


def _rows_for_each(reader: Reader, query: str, arguments: Sequence[object]) -> list[tuple[Any, ...]]:
    """Execute a named query once for each argument, with the round trips batched, and return all rows."""
    reader.prefetch(query, ((argument,) for argument in arguments))
    # `rows_for_display` differs from `rows` only in that it tolerates damaged text.
    return [row for argument in arguments for row in reader.rows_for_display(query, (argument,))]
