"""This checkout beside the source of a release, with the same dependencies."""

from functools import partial

from suite import comparisons
from suite.comparisons import Comparison, Row
from suite.part import Plan, Section
from suite.servers import POSTGRES
from suite.setups import Setup
from suite.turns import Stage

TITLE = "Compared with the last release"
VERSION, REVISION = "0.5.0", "519f41e5"
OURS = "this checkout"
WITH_WORKER = Setup("tasks.workers", "with_osprotocol", POSTGRES, arguments=("1",))
TOLERANCE = 0.03
"""How much worse than the release a figure may be, beyond its confidence interval."""

_time = partial(Row, ours=OURS, baseline=VERSION, is_contest=True, most=1 + TOLERANCE)
_rate = partial(Row, ours=OURS, baseline=VERSION, is_contest=True, least=1 - TOLERANCE)


def _both(setup: Setup) -> dict[str, Setup]:
    return {OURS: setup, VERSION: setup._replace(release=REVISION)}


COMPARISONS = {
    "release-result": Comparison(
        _both(WITH_WORKER),
        [Stage("singles", 30)],
        [_time(f"PostgreSQL: time to a task's result vs. {VERSION}", "result")],
    ),
    "release-enqueue": Comparison(
        _both(Setup("tasks", "with_osprotocol", POSTGRES)),
        [Stage("enqueue", 20, (50,))],
        [_time(f"PostgreSQL: time to enqueue vs. {VERSION}", "enqueue")],
    ),
    "release-drain": Comparison(
        _both(WITH_WORKER),
        [Stage("burst", 12, (800,))],
        [_rate(f"PostgreSQL: rate of draining a backlog vs. {VERSION}", "drain")],
    ),
    "release-steps": Comparison(
        _both(Setup("queues.with_osprotocol", "client", POSTGRES, arguments=("1",))),
        [Stage("warm_up"), Stage("latency", 12, (10,)), Stage("throughput", 12, (10, 300))],
        [
            _time(f"PostgreSQL: time of a ten-step run vs. {VERSION}", "latency_10"),
            _rate(f"PostgreSQL: rate of ten-step runs vs. {VERSION}", "rate_10"),
        ],
    ),
    "release-webs": Comparison(
        _both(Setup("tasks.webs", "with_osprotocol")),
        [Stage("burst", 12, (100,))],
        [_rate(f"SQLite: rate of tasks from four web processes vs. {VERSION}", "webs")],
    ),
    "release-help": Comparison(
        _both(Setup("tasks.command", "--help")),
        [Stage("command", 20)],
        [_time(f"time of `osp --help` vs. {VERSION}", "command")],
    ),
}
NAMES = tuple(COMPARISONS)


def measure(plan: Plan) -> Section:
    """All rounds, and their table."""
    return comparisons.measure(plan, COMPARISONS, comparisons.table_of_ratios)
