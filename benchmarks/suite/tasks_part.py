"""A sync task from blocking code, beside plain task queues."""

from __future__ import annotations

import os
from collections.abc import Iterator
from typing import NamedTuple

from suite import environments, phases, report, servers
from suite.figures import Figure
from suite.part import Plan, Section, in_turn, progress
from suite.results import Results
from suite.servers import POSTGRES, REDIS

TITLE = "A task from blocking code"
CORES = os.cpu_count() or 1
MEMORY_TARGET_MB = 70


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
PEER_TO_MATCH = {"enqueue": CELERY, "result": CELERY, "drain": PGQUEUER}


def measure(plan: Plan) -> Section:
    """All rounds, and their tables."""
    chosen = [one for one in CONTENDERS if plan.includes(one.name)]
    present = [one for one in chosen if servers.is_installed(one.server)]
    results = Results()
    with servers.Servers(syncs_redis=False) as stores:
        for number in range(plan.rounds):
            for contender in in_turn(present, number):
                with progress(f"round {number + 1}, {contender.name}"):
                    try:
                        results.add(contender.title, "tasks", _run(plan, stores, contender))
                    except phases.PhaseFailedError as failure:
                        results.fail(contender.title, "tasks", str(failure))
        results.environments["servers"] = stores.versions
    paragraphs = [
        _table(results, present),
        *(f"Left out: {one.title}, because `{one.server}` is not installed." for one in chosen if one not in present),
        *results.remarks(),
    ]
    return Section("\n\n".join(paragraphs), results.values, bool(results.failures), missed=list(missed(results)))


def missed(results: Results) -> Iterator[str]:
    """The project's targets that the medians miss."""
    for figure in FIGURES:
        if (peer := PEER_TO_MATCH.get(figure.name)) is not None:
            ours, theirs = results.median(OURS.title, figure.name), results.median(peer.title, figure.name)
            if ours and theirs and (ours < theirs if figure.more_is_better else ours > theirs):
                yield f"{figure.label}: as good as {peer.title}, not {report.number(ours / theirs)} ×"
    if (results.median(OURS.title, "memory") or 0) >= MEMORY_TARGET_MB:
        yield f"worker RSS: under {MEMORY_TARGET_MB} MB"


def _run(plan: Plan, stores: servers.Servers, contender: Contender) -> phases.Outcome:
    python = environments.ensure(environments.OUR_ENVIRONMENT if contender in (OURS, FLOOR) else "peers")
    with stores.empty(contender.server) as address:
        arguments = [contender.module, address.template.format(address.port), plan.scale, str(plan.folder)]
        found = phases.json_of([str(python), "-m", "tasks", *arguments])
    return phases.Outcome(found["figures"], None, found["versions"])


def _table(results: Results, contenders: list[Contender]) -> str:
    rows = [[one.label, *(report.cell(results, one, who.title, OURS.title) for who in contenders)] for one in FIGURES]
    rows.append(["concurrency, at most", *(one.concurrency for one in contenders)])
    rows.append(["syncs every commit", *("yes" if one.server == POSTGRES else "no" for one in contenders)])
    return report.table(["", *(one.title for one in contenders)], rows)
