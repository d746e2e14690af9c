"""Executing runs that have recorded nothing for a while, and how long their steps usually take."""

from __future__ import annotations

from collections.abc import Collection
from functools import cache, partial
from itertools import accumulate
from math import inf
from typing import Final, NamedTuple

from osprotocol._engine.views.durations import DURATION_BOUNDS_S, read_buckets
from osprotocol._foundation.clock import US_PER_MS, US_PER_S
from osprotocol._store.interface import Reader
from osprotocol._store.queries import ALL_ROWS
from osprotocol._values.json import decode_or
from osprotocol.protocol.events import STEPS_OVER, STEPS_RUNNING

SILENT_US: Final = 60 * US_PER_S
_TIMEOUTS: Final = frozenset(("timeoutMs", "idleTimeoutMs"))
_EVENTS: Final = 100
_SAMPLED_RUNS: Final = 20
_USUAL_SHARE: Final = 0.999
"""The counters never forget, so a rare slow run must not hide every later hang."""


class Silence(NamedTuple):
    """A run that executes a step, and has stored neither an event nor a checkpoint since an instant.

    Attributes:
        step: "" if it began too many events ago.
        usual_us: the longest time that is known to be normal; None if there is nothing to compare with.
        saga: as in `RunState`.
    """

    run_id: str
    workflow: str
    step: str
    since: int
    usual_us: int | None
    has_timeout: bool = False
    saga: str | None = None


def read_silences(reader: Reader, now: int, workers: Collection[str]) -> list[Silence]:
    """Return the silent runs of some workers."""
    rows = reader.rows_for_display("silent_runs", (now - SILENT_US,))
    reader.prefetch("last_events", ((key, _EVENTS) for key, *_ in rows))
    silent = [
        (
            Silence(run_id, workflow, "", max(recorded_at, saved_at), None, saga=saga),
            {abandoned: False} if abandoned else _running_steps(reader, key),
        )
        for key, run_id, workflow, worker, abandoned, saga, recorded_at, saved_at in rows
        if worker in workers
    ]
    names = sorted({run.workflow for run, steps in silent if set(steps) - {run.workflow}})  # a task is its only step
    longest = dict(zip(names, reader.read_all(partial(_longest_steps, reader), names), strict=True))
    of_runs, found = cache(partial(_usual_run_us, reader)), []
    for run, steps in silent:
        usual = {step: longest.get(run.workflow, {}).get(step, of_runs(run.workflow)) for step in steps}
        if usual:
            step, usual_us = max(usual.items(), key=lambda one: inf if one[1] is None else one[1])
            found.append(run._replace(step=step, usual_us=usual_us, has_timeout=all(steps.values())))
    return found


def _running_steps(reader: Reader, run: int) -> dict[str, bool]:
    """Return by name whether each running step has a timeout."""
    events, ended, found = reader.rows_for_display("last_events", (run, _EVENTS)), set[str](), dict[str, bool]()
    for kind, position, value in events:
        if kind in STEPS_OVER:
            return found
        if kind == STEPS_RUNNING:
            steps = decode_or(value, dict, {}).get("steps", ())
            found |= {one["name"]: not _TIMEOUTS.isdisjoint(one) for one in steps if one["key"] not in ended}
        elif kind != "step.spent":
            ended.add(position)
    return found if found or len(events) < _EVENTS else {"": False}


def _longest_steps(reader: Reader, workflow: str) -> dict[str, int]:
    """Return the longest time of each step in the newest runs, and in those that completed last."""
    newest = "newest_of_workflow", (workflow, ALL_ROWS, _SAMPLED_RUNS)
    completed = "ended_in_span", (workflow, "completed", 0, ALL_ROWS, _SAMPLED_RUNS)
    reader.fetch([newest, completed])
    keys = {(key,) for key, *_ in (*reader.rows_for_display(*newest), *reader.rows_for_display(*completed))}
    reader.prefetch("step_lengths", keys)
    return dict(sorted((name, us) for key in keys for name, _, us in reader.rows_for_display("step_lengths", key)))


def _usual_run_us(reader: Reader, workflow: str) -> int | None:
    """Return how long the slowest runs take, from the counters that outlast ``keep``."""
    buckets = read_buckets(reader)
    own = [buckets.get((workflow, "completed", number + 1), (0, 0)) for number in range(len(DURATION_BOUNDS_S))]
    totals = list(accumulate(runs for runs, _ in own))
    for (runs, total_ms), total in zip(own, totals, strict=True):
        if runs and total >= _USUAL_SHARE * totals[-1]:
            return total_ms * US_PER_MS // runs
    return None
