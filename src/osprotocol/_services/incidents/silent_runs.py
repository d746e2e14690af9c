"""Finds the runs that are executing a step but have recorded nothing for a while, to detect hung steps.

Such a run is *silent*. This module also estimates how long its step usually takes, from recent runs.
`health_snapshot.py` calls `read_silent_runs`, and `rules.py` compares the two durations to decide whether to report the
run.
"""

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
"""How long a run must have recorded nothing to count as silent."""
_TIMEOUT_KEYS: Final = frozenset(("timeoutMs", "idleTimeoutMs"))
"""The keys that a step's entry in a `STEPS_RUNNING` event has if the step has a timeout."""
_MAX_SEARCHED_EVENTS: Final = 100
"""How many of a run's newest events are searched for its running steps."""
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
    reader.prefetch("last_events", ((key, _MAX_SEARCHED_EVENTS) for key, *_ in rows))
    # Pair each run with whether each of its running steps has a timeout. The step and its usual duration are filled in
    # below. An abandoned step's thread still holds the run's slot under a limit, and no timeout will end it.
    silent = [
        (
            SilentRun(run_id, workflow, "", max(recorded_at, saved_at), None, saga=saga),
            {abandoned_step: False} if abandoned_step else _running_steps(reader, key),
        )
        for key, run_id, workflow, worker, abandoned_step, saga, recorded_at, saved_at in rows
        if worker in worker_ids
    ]
    # A task's only step has the task's name, and needs no sample.
    workflows = sorted({run.workflow for run, steps in silent if set(steps) - {run.workflow}})
    longest_steps_by_workflow = dict(
        zip(workflows, reader.read_all(partial(_longest_steps, reader), workflows), strict=True)
    )
    usual_run_us, silences = cache(partial(_usual_run_us, reader)), []
    for run, steps in silent:
        # For a step that no sampled run has, use the duration of whole runs.
        usual_us_by_step = {
            step: longest_steps_by_workflow.get(run.workflow, {}).get(step, usual_run_us(run.workflow))
            for step in steps
        }
        if usual_us_by_step:
            # Choose the slowest step, to avoid false alarms. An unknown duration counts as the longest.
            step, usual_us = max(
                usual_us_by_step.items(), key=lambda step_and_us: inf if step_and_us[1] is None else step_and_us[1]
            )
            silences.append(run._replace(step=step, usual_us=usual_us, has_timeout=all(steps.values())))
    return silences


def _running_steps(reader: Reader, run_key: int) -> dict[str, bool]:
    """Return the names of a run's running steps, each with whether the step has a timeout.

    The events are read newest first, so a step's end is seen before the `STEPS_RUNNING` event that lists the step. The
    search stops at an event after which no earlier step can be running. If `_MAX_SEARCHED_EVENTS` events are not enough
    to know, the result is one step named "".
    """
    events, ended_positions, has_timeout_by_step = (
        reader.rows_for_display("last_events", (run_key, _MAX_SEARCHED_EVENTS)),
        set[str](),
        dict[str, bool](),
    )
    for event_type, position, value in events:
        if event_type in STEPS_OVER:
            return has_timeout_by_step
        if event_type == STEPS_RUNNING:
            steps = decode_or(value, dict, {}).get("steps", ())
            has_timeout_by_step |= {
                step["name"]: not _TIMEOUT_KEYS.isdisjoint(step) for step in steps if step["key"] not in ended_positions
            }
        # A step records its spending while it still runs. Any other event at its position means that it has ended.
        elif event_type != "step.spent":
            ended_positions.add(position)
    return has_timeout_by_step if has_timeout_by_step or len(events) < _MAX_SEARCHED_EVENTS else {"": False}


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
    return dict(
        sorted(
            (name, duration_us) for key in keys for name, _, duration_us in reader.rows_for_display("step_lengths", key)
        )
    )


def _usual_run_us(reader: Reader, workflow: str) -> int | None:
    """Return how long a workflow's slowest normal runs take; None if no run has completed.

    This is the mean duration in the histogram bucket that contains the `_USUAL_PERCENTILE` percentile. The histogram's
    counters also include the runs that ``keep`` has deleted.
    """
    buckets = read_buckets(reader)
    completed_buckets = [
        buckets.get((workflow, "completed", number + 1), (0, 0)) for number in range(len(DURATION_BOUNDS_S))
    ]
    cumulative_counts = list(accumulate(runs for runs, _ in completed_buckets))
    for (runs, total_ms), cumulative_count in zip(completed_buckets, cumulative_counts, strict=True):
        if runs and cumulative_count >= _USUAL_PERCENTILE * cumulative_counts[-1]:
            return total_ms * US_PER_MS // runs
    return None
