"""The figures on SQLite: what each one is called, which phase gives it, and which way is better."""

from typing import NamedTuple


class Figure(NamedTuple):
    """One row of the tables."""

    name: str
    label: str
    phase: str
    more_is_better: bool | None
    """None for a figure that is no contest."""


FIGURES = (
    Figure("start_result_ms", "start → 1 step → result, p50, ms", "latency", False),
    Figure("start_result_ms_p95", "start → 1 step → result, p95, ms", "latency", False),
    Figure("one_step_runs_per_s_c100", "1-step runs/s, 100 at once", "throughput", True),
    Figure("cpu_ms_per_run", "processor time of a 1-step run, ms", "throughput", False),
    Figure("ten_step_steps_per_s_c100", "10-step runs, steps/s, 100 at once", "throughput", True),
    Figure("one_run_1000_steps_per_s", "one run of 1,000 steps, steps/s", "long_runs", True),
    Figure("vote_finished_ms_p50_memory", "vote → finished, in memory, p50, ms", "votes_in_memory", False),
    Figure("vote_finished_ms_p50_parked", "vote → finished, parked, p50, ms", "votes_parked", False),
    Figure("fleet_runs", "runs waiting in the fleet", "fill_fleet", None),
    Figure("parked_bytes_per_run", "memory per waiting run, bytes", "fill_fleet", False),
    Figure("parked_bytes_per_further_run", "memory per additional waiting run, bytes", "fill_fleet", False),
    Figure("parked_idle_cpu_percent", "idle processor time, %", "fill_fleet", False),
    Figure("restart_ready_s", "restart: open → ready for votes, s", "restart_fleet", False),
    Figure("restart_first_finished_s", "restart: open → first run approved and finished, s", "restart_fleet", False),
    Figure("vote_finish_all_per_s", "restart: runs approved and finished per s", "restart_fleet", True),
    Figure("import_s", "import, s", "startup", False),
    Figure("process_to_first_result_s", "process start → first result, new file, s", "startup", False),
)
