"""Finds the runs that are executing a step but have recorded nothing for a while, to detect hung steps.

Such a run is *silent*. This module also estimates how long its step usually takes, from recent runs.
`health_snapshot.py` calls `read_silent_runs`, and `rules.py` compares the two durations to decide whether to report the
run.
"""

from collections.abc import Collection
from functools import cache, partial
from itertools import accumulate
from math import inf
from typing import Final, NamedTuple

from osprotocol._engine.views.durations import DURATION_BOUNDS_S, read_buckets
from osprotocol._engine.views.running_steps import MAX_SEARCHED_EVENTS, UNKNOWN_STEP, read_running_steps
from osprotocol._foundation.clock import US_PER_MS, US_PER_S
from osprotocol._store.interface import Reader
from osprotocol._store.queries import ALL_ROWS

SILENT_US: Final = 60 * US_PER_S
"""How long a run must have recorded nothing to count as silent."""
_SAMPLED_RUNS: Final = 20
_USUAL_PERCENTILE: Final = 0.999
"""The percentile of run durations that counts as usual.

It is below 1 because the counters are never reset, and a rare slow run must not hide every later hang.
"""


class SilentRun(NamedTuple):
    """A run that is executing a step, and has stored neither an event nor a checkpoint for a while.

    Attributes:
        step: the running step that usually takes longest; "" if it began too many events ago to be found.
        since: the instant of the run's last event or checkpoint.
        usual_us: the longest duration that is known to be normal; None if there is nothing to compare with.
        has_timeout: whether every running step has a timeout.
        saga: ``open`` inside a saga, ``undoing`` while a saga rolls back, and otherwise None.
    """

    run_id: str
    workflow: str
    step: str
    since: int
    usual_us: int | None
    has_timeout: bool = False
    saga: str | None = None


def read_silent_runs(reader: Reader, now: int, worker_ids: Collection[str]) -> list[SilentRun]:
    """Return the silent runs that the workers with these ids hold. A run without a running step is left out."""
    rows = reader.rows_for_display("silent_runs", (now - SILENT_US,))
    reader.prefetch("last_events", ((key, MAX_SEARCHED_EVENTS) for key, *_ in rows))
    # Each run, still without its step and usual duration, is paired with whether each running step has a timeout.
    runs_with_steps: list[tuple[SilentRun, dict[str, bool]]] = []
    for key, run_id, workflow, worker, abandoned_step, saga, recorded_at, saved_at in rows:
        if worker not in worker_ids:
            continue
        run = SilentRun(run_id, workflow, step=UNKNOWN_STEP, since=max(recorded_at, saved_at), usual_us=None, saga=saga)
        # An abandoned step's thread still holds the run's slot or delays its cleanup, and no timeout will end it.
        has_timeout_by_step = {abandoned_step: False} if abandoned_step else read_running_steps(reader, key)
        runs_with_steps.append((run, has_timeout_by_step))

    # A task's only step has the task's name, and needs no sample.
    workflows = sorted({run.workflow for run, steps in runs_with_steps if set(steps) - {run.workflow}})
    samples = reader.read_all(partial(_longest_steps, reader), workflows)
    longest_steps_by_workflow = dict(zip(workflows, samples, strict=True))
    usual_run_us = cache(partial(_usual_run_us, reader))

    silent_runs = []
    for run, has_timeout_by_step in runs_with_steps:
        if not has_timeout_by_step:
            continue
        longest_us_by_step = longest_steps_by_workflow.get(run.workflow, {})
        # For a step that no sampled run has, use the duration of whole runs.
        fallback_us = usual_run_us(run.workflow)
        usual_us_by_step = {step: longest_us_by_step.get(step, fallback_us) for step in has_timeout_by_step}
        slowest = _slowest_step(usual_us_by_step)
        has_timeout = all(has_timeout_by_step.values())
        silent_runs.append(run._replace(step=slowest, usual_us=usual_us_by_step[slowest], has_timeout=has_timeout))
    return silent_runs


def _slowest_step(usual_us_by_step: dict[str, int | None]) -> str:
    """Return the step that usually takes longest, to avoid false alarms. An unknown duration counts as the longest."""

    def usual_or_infinite(step: str) -> float:
        usual_us = usual_us_by_step[step]
        return inf if usual_us is None else usual_us

    return max(usual_us_by_step, key=usual_or_infinite)


def _longest_steps(reader: Reader, workflow: str) -> dict[str, int]:
    """Return the longest duration of each step in microseconds, by name, in a sample of a workflow's recent runs.

    The sample is the runs that were created last and those that completed last.
    """
    # Each is a query with its arguments. 0 and `ALL_ROWS` leave a range unbounded.
    newest = "newest_of_workflow", (workflow, ALL_ROWS, _SAMPLED_RUNS)
    completed = "ended_in_span", (workflow, "completed", 0, ALL_ROWS, _SAMPLED_RUNS)
    reader.fetch([newest, completed])
    keys = {(key,) for key, *_ in (*reader.rows_for_display(*newest), *reader.rows_for_display(*completed))}
    reader.prefetch("step_lengths", keys)
    # After sorting, the longest duration of each name comes last, so the dictionary keeps that one.
    durations = [
        (name, duration_us) for key in keys for name, _, duration_us in reader.rows_for_display("step_lengths", key)
    ]
    return dict(sorted(durations))


def _usual_run_us(reader: Reader, workflow: str) -> int | None:
    """Return how long a workflow's slowest normal runs take; None if no run has completed.

    This is the mean duration in the histogram bucket that contains the `_USUAL_PERCENTILE` percentile. The histogram's
    counters also include the runs that ``keep`` has deleted.
    """
    buckets = read_buckets(reader)
    # The buckets are numbered from 1, shortest first. Each has its number of runs and their total milliseconds.
    completed_buckets = [
        buckets.get((workflow, "completed", number), (0, 0)) for number in range(1, len(DURATION_BOUNDS_S) + 1)
    ]
    cumulative_counts = list(accumulate(runs for runs, _ in completed_buckets))
    for (runs, total_ms), cumulative_count in zip(completed_buckets, cumulative_counts, strict=True):
        if runs and cumulative_count >= _USUAL_PERCENTILE * cumulative_counts[-1]:
            return total_ms * US_PER_MS // runs
    return None
