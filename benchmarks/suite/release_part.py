"""This checkout beside the source of a release, with the same dependencies."""

from __future__ import annotations

from functools import partial

from suite import comparisons
from suite.comparisons import Comparison, Row
from suite.part import Plan, Section
from suite.servers import POSTGRES
from suite.setups import Setup
from suite.turns import Stage

TITLE = "Compared with the last release"
VERSION, REVISION = "0.5.0", "519f41e5"
"""The targets below are relative to this release, so change them with it."""
OURS = "this checkout"
WITH_WORKER = Setup("tasks.workers", "with_osprotocol", POSTGRES, arguments=("1",))

_row = partial(Row, ours=OURS, baseline=VERSION, is_contest=True)


def _both(setup: Setup) -> dict[str, Setup]:
    return {OURS: setup, VERSION: setup._replace(release=REVISION)}


COMPARISONS = {
    "release-result": Comparison(
        _both(WITH_WORKER),
        [Stage("singles", 30)],
        [_row(f"PostgreSQL: time to a task's result vs. {VERSION}", "result", most=0.92)],
    ),
    "release-enqueue": Comparison(
        _both(Setup("tasks", "with_osprotocol", POSTGRES)),
        [Stage("enqueue", 20, (50,))],
        [_row(f"PostgreSQL: time to enqueue vs. {VERSION}", "enqueue", most=1)],
    ),
    "release-drain": Comparison(
        _both(WITH_WORKER),
        [Stage("burst", 12, (800,))],
        [_row(f"PostgreSQL: rate of draining a backlog vs. {VERSION}", "drain", least=1)],
    ),
    "release-steps": Comparison(
        _both(Setup("queues.with_osprotocol", "client", POSTGRES, arguments=("1",))),
        [Stage("warm_up"), Stage("latency", 12, (10,)), Stage("throughput", 12, (10, 300))],
        [
            _row(f"PostgreSQL: time of a ten-step run vs. {VERSION}", "latency_10", most=1),
            _row(f"PostgreSQL: rate of ten-step runs vs. {VERSION}", "rate_10", least=1),
        ],
    ),
    "release-webs": Comparison(
        _both(Setup("tasks.webs", "with_osprotocol")),
        [Stage("burst", 12, (100,))],
        [_row(f"SQLite: rate of tasks from four web processes vs. {VERSION}", "webs", least=1.15)],
    ),
    "release-help": Comparison(
        _both(Setup("tasks.command", "--help")),
        [Stage("command", 20)],
        [_row(f"time of `osp --help` vs. {VERSION}", "command", most=0.8)],
    ),
}
NAMES = tuple(COMPARISONS)


def measure(plan: Plan) -> Section:
    """All rounds, and their table."""
    return comparisons.measure(plan, COMPARISONS, comparisons.table_of_ratios)
