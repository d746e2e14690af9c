"""A sync task from blocking code, beside plain task queues."""

import os
from typing import NamedTuple

from suite import comparisons, environments, report
from suite.comparisons import Comparison, Row
from suite.figures import Figure
from suite.part import Plan, Section
from suite.results import Results
from suite.servers import POSTGRES, REDIS
from suite.setups import Setup
from suite.turns import Stage

TITLE = "A task from blocking code"
CORES = os.cpu_count() or 1


class Contender(NamedTuple):
    """One column of the table. `concurrency` is the default of its worker."""

    name: str
    title: str
    module: str
    server: str
    concurrency: str


OURS = Contender("task-osp", "osprotocol", "with_osprotocol", POSTGRES, "100 threads")
CELERY = Contender("task-celery", "Celery on Redis", "with_celery", REDIS, f"{CORES} processes")
PGQUEUER = Contender("task-pgqueuer", "PgQueuer", "with_pgqueuer", POSTGRES, f"{min(32, CORES + 4)} threads")
FLOOR = Contender("task-psycopg", "plain psycopg", "with_psycopg", POSTGRES, "1 thread")
CONTENDERS = (OURS, CELERY, PGQUEUER, FLOOR)
NAMES = tuple(contender.name for contender in CONTENDERS)
FIGURES = (
    Figure("enqueue", "enqueue, ms", "tasks", False),
    Figure("begin", "until the task begins, ms", "tasks", False),
    Figure("result", "until its result, ms", "tasks", False),
    Figure("drain", "drain a backlog, tasks/s", "tasks", True),
    Figure("memory", "worker RSS, MB", "tasks", False),
)
STAGES = (Stage("enqueue", 30, (100,)), Stage("drain"), Stage("singles", 15))
TARGETS = [Row(f"drain a backlog vs. {CELERY.title}", "drain", OURS.title, CELERY.title, least=1)]


def measure(plan: Plan) -> Section:
    """All rounds, and their tables."""
    chosen = [one for one in CONTENDERS if plan.includes(one.name)]
    setups = {contender.title: _setup(contender) for contender in chosen}
    results, remarks = comparisons.run(plan, [Comparison(setups, STAGES)])
    paragraphs = [_table(results, chosen), *remarks]
    missed = list(comparisons.missed(results, TARGETS))
    return Section("\n\n".join(paragraphs), results.values, bool(results.failures), missed=missed)


def _setup(contender: Contender) -> Setup:
    environment = environments.OUR_ENVIRONMENT if contender in (OURS, FLOOR) else "peers"
    return Setup("tasks", contender.module, contender.server, environment=environment)


def _table(results: Results, contenders: list[Contender]) -> str:
    titles = [contender.title for contender in contenders]
    rows = [[figure.label, *report.cells(results, figure, titles, OURS.title)] for figure in FIGURES]
    rows.append(["concurrency, at most", *(one.concurrency for one in contenders)])
    rows.append(["syncs every commit", *("yes" if one.server == POSTGRES else "no" for one in contenders)])
    return report.table(["", *titles], rows)
