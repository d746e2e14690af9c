"""`Prune`: deletes the old runs of a filter in short commits, and reports which runs remain."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace
from datetime import datetime
from functools import partial
from typing import Any, NamedTuple

from osprotocol._engine.runs import retention
from osprotocol._engine.views.lists import count_and_ids, last_prunable_key, prunable_keys
from osprotocol._engine.worker.worker import Worker
from osprotocol._foundation.clock import from_datetime
from osprotocol._store import message_scope
from osprotocol._store.interface import Reader
from osprotocol._store.queries import IN_PAST_CHAPTER
from osprotocol._values.json import decode_or, encode
from osprotocol.engine import Filter, acting
from osprotocol.protocol._pruning import KeptReason, Remaining

_AT_ONCE = 100
_NAMED = 20
_MESSAGES: dict[KeptReason, str] = {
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


class _StartedRun(NamedTuple):
    key: int
    ended_at: int | None


class Prune:
    """One prune of the runs that ended before an instant.

    Attributes:
        removed: how many runs it has deleted.
    """

    def __init__(self, worker: Worker, before: datetime, only: Filter) -> None:
        self._worker, self._only, self._before = worker, only, before
        who = acting.get()
        self._who = who and replace(who, reply_key=None)  # a prune is several independent commits
        self._reason_by_key: dict[int, KeptReason] = {}
        self.removed = 0

    async def run(self, *, spares_kept: bool = False, finds_started: bool = False, started: bool = False) -> None:
        """Delete the runs. With `started`, also those that they have started, by the same rules."""
        worker, chosen, after = self._worker, replace(self._only, ended_before=self._before), 0
        readers, writer = worker.readers, worker.writer
        last = await readers.read(partial(last_prunable_key, filter=chosen))
        find = partial(prunable_keys, filter=chosen, dialect=worker.store.dialect, last=last, limit=_AT_ONCE)
        while keys := await readers.read(partial(find, after=after, spares_kept=spares_kept)):
            after = keys[-1]
            old = await readers.read(partial(self._note_started, keys=keys)) if finds_started else []
            # Started runs go first: after an interruption, only their starters lead to them.
            keys = [*dict.fromkeys([*reversed(old), *keys])] if started else keys
            for at in range(0, len(keys), _AT_ONCE):
                some = partial(retention.prune, keys=keys[at : at + _AT_ONCE], before=from_datetime(self._before))
                removed, kept = await writer.execute(partial(some, who=self._who), force_sync=True)
                self.removed += removed
                self._reason_by_key |= kept
        await writer.execute(retention.forget_expired, force_sync=True)
        while (outcome := await writer.execute(message_scope.forget_old, force_sync=True)) != "none":
            if outcome == "stale":
                await message_scope.renew(readers, writer, worker.clock.now())

    def _note_started(self, reader: Reader, keys: Sequence[int]) -> list[int]:
        """Note all runs that some runs and their children have started, and so on. Return the old ones."""
        old, before = list[int](), from_datetime(self._before)
        while keys:
            started = [run for run in _started_by(reader, keys) if run.key not in self._reason_by_key]
            keys = [run.key for run in started]
            self._reason_by_key.update((key, "started") for key in keys)
            old += [run.key for run in started if run.ended_at is not None and run.ended_at < before]
        return old

    def remaining(self, reader: Reader) -> tuple[Remaining, ...]:
        """Return what is left. Only a label asks for all of its runs: others prune what is old."""
        only, before = self._only, from_datetime(self._before)
        wanted: dict[KeptReason, str] = {}
        if only.labels or only.workflow is not None:
            wanted["unfinished"] = "r.ended_at IS NULL" + ("" if only.labels else f" AND r.created_at < {before}")
            wanted["child"] = f"r.ended_at < {before} AND r.parent IS NOT NULL AND NOT {IN_PAST_CHAPTER}"
        if only.labels:
            wanted["newer"] = f"r.ended_at >= {before}"
        dialect = self._worker.store.dialect
        found = {reason: count_and_ids(reader, only, dialect, where, _NAMED) for reason, where in wanted.items()}
        named = {run_id for _, ids in found.values() for run_id in ids}
        left = sorted(reader.rows("ids_of_runs", (encode([*self._reason_by_key]),)))
        for reason in set(self._reason_by_key.values()):
            ids = [run_id for key, run_id in left if self._reason_by_key[key] == reason and run_id not in named]
            found[reason] = len(ids), ids if only.labels else ids[:_NAMED]
        return tuple(
            Remaining(reason=reason, runs=runs, run_ids=tuple(ids), message=_MESSAGES[reason])
            for reason, (runs, ids) in sorted(found.items())
            if runs
        )


def _started_by(reader: Reader, keys: Sequence[int]) -> list[_StartedRun]:
    """Return the key and end of each run that some runs or their children have started, with its retries and forks."""
    family = _rows_for_each(reader, "family", keys)
    seeds = _rows_for_each(reader, "seeds_started_in", [run_id for _, run_id, _ in family])
    # Releases up to 0.3.0 leave only the record of a `ctx.start`.
    records = [decode_or(one, dict, {}) for (one,) in _rows_for_each(reader, "starts_by", [key for key, *_ in family])]
    seeds += _rows_for_each(reader, "seed_of_run", [one.get("runId", "") for one in records if "existed" not in one])
    runs = _rows_for_each(reader, "runs_from_or_of_seed", sorted({seed for (seed,) in seeds}))
    return [_StartedRun(key, ended_at) for key, _, ended_at, parent in runs if parent is None]


def _rows_for_each(reader: Reader, query: str, arguments: Sequence[object]) -> list[tuple[Any, ...]]:
    reader.prefetch(query, ((one,) for one in arguments))
    return [row for one in arguments for row in reader.rows_for_display(query, (one,))]
