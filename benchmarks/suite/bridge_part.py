"""One Celery application, with Celery's worker on Redis and with the bridge."""

from __future__ import annotations

import sys
import tempfile
from collections.abc import Iterator
from contextlib import ExitStack

from suite import phases, report, servers
from suite.figures import Figure
from suite.part import Plan, Section, in_turn, progress
from suite.results import Results
from suite.servers import POSTGRES, REDIS
from suite.tasks_part import FIGURES

TITLE = "The Celery bridge"
NAMES = CELERY, ON_SQLITE, ON_POSTGRES = "bridge-celery", "bridge-sqlite", "bridge-postgres"
TITLES = {CELERY: "Celery on Redis", ON_SQLITE: "bridge on SQLite", ON_POSTGRES: "bridge on PostgreSQL"}
SERVERS = {CELERY: [REDIS], ON_SQLITE: [REDIS], ON_POSTGRES: [REDIS, POSTGRES]}
DRAIN_TARGET = 0.8


def measure(plan: Plan) -> Section:
    """All rounds, and their table."""
    chosen = list(filter(plan.includes, NAMES))
    absent = {name: server for name in chosen for server in SERVERS[name] if not servers.is_installed(server)}
    present = [name for name in chosen if name not in absent]
    results = Results()
    with servers.Servers(syncs_redis=False) as stores:
        for number in range(plan.rounds):
            for name in in_turn(present, number):
                with progress(f"round {number + 1}, {name}"):
                    try:
                        results.add(TITLES[name], "bridge", _run(plan, stores, name))
                    except phases.PhaseFailedError as failure:
                        results.fail(TITLES[name], "bridge", str(failure))
        results.environments["servers"] = stores.versions
    paragraphs = [
        table(results, [TITLES[name] for name in present]),
        *(f"Left out: {TITLES[name]}, because `{server}` is not installed." for name, server in absent.items()),
        *results.remarks(),
    ]
    return Section("\n\n".join(paragraphs), results.values, bool(results.failures), missed=list(missed(results)))


def table(results: Results, titles: list[str]) -> str:
    """A column for each title. Celery's figure is bold if it beats the bridge on either engine."""
    rows = [[figure.label, *(_cell(results, figure, title) for title in titles)] for figure in FIGURES]
    rows.append(["drain, as a ratio to Celery", *(report.number(_ratio(results, title)) for title in titles)])
    return report.table(["", *titles], rows)


def missed(results: Results) -> Iterator[str]:
    """The project's targets that the medians miss."""
    for title in TITLES.values():
        if (ratio := _ratio(results, title)) is not None and ratio < DRAIN_TARGET:
            yield f"{title}: drain at least {DRAIN_TARGET} × as fast as {TITLES[CELERY]}, not {report.number(ratio)} ×"


def _cell(results: Results, figure: Figure, title: str) -> str:
    if title == TITLES[CELERY]:
        return report.cell(results, figure, title, TITLES[ON_SQLITE], TITLES[ON_POSTGRES])
    return report.number(results.median(title, figure.name))


def _ratio(results: Results, title: str) -> float | None:
    ours, theirs = results.median(title, "drain"), results.median(TITLES[CELERY], "drain")
    return ours / theirs if ours and theirs else None


def _run(plan: Plan, stores: servers.Servers, name: str) -> phases.Outcome:
    with tempfile.TemporaryDirectory(dir=plan.folder) as folder, ExitStack() as stack:
        addresses = [stack.enter_context(stores.empty(server)) for server in SERVERS[name]]
        urls = [address.template.format(address.port) for address in addresses]
        module = "with_celery" if name == CELERY else "with_bridge"
        broker = f"{folder}/runs.db" if name == ON_SQLITE else urls[-1]
        found = phases.json_of([sys.executable, "-m", "tasks", module, broker, plan.scale, folder, urls[0]])
    return phases.Outcome(found["figures"], None, found["versions"])
