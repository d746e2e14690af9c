"""How much of each piece of work is done. Every loop ends at its count or its time, whichever comes first."""

from typing import NamedTuple


class Scale(NamedTuple):
    """Counts and time limits of one measurement process."""

    warm_up_s: float
    one_step_runs: int
    ten_step_runs: int
    throughput_limit_s: float
    fleet_warm_up_runs: int
    fleet_runs: int
    fleet_fill_limit_s: float
    fleet_vote_limit_s: float
    settle_s: float
    idle_s: float


FULL = Scale(
    warm_up_s=0.3,
    one_step_runs=20_000,
    ten_step_runs=3_000,
    throughput_limit_s=1.0,
    fleet_warm_up_runs=200,
    fleet_runs=10_000,
    fleet_fill_limit_s=4.0,
    fleet_vote_limit_s=6.0,
    settle_s=1.5,  # longer than a waiting run lingers, or its parking counts as idle time
    idle_s=2.0,
)

QUICK = Scale(
    warm_up_s=0.1,
    one_step_runs=1_000,
    ten_step_runs=20,
    throughput_limit_s=0.3,
    fleet_warm_up_runs=20,
    fleet_runs=200,
    fleet_fill_limit_s=1.0,
    fleet_vote_limit_s=0.5,
    settle_s=0.3,
    idle_s=0.5,
)

BY_NAME = {"full": FULL, "quick": QUICK}
