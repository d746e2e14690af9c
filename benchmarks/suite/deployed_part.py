"""What deployments get: PostgreSQL at a distance, ordinary options, streams, and a separate worker on SQLite."""

from __future__ import annotations

import math
import tempfile
from collections.abc import Iterator
from contextlib import ExitStack
from typing import NamedTuple

from suite import environments, phases, relay, report, servers
from suite.figures import Figure
from suite.part import Plan, Section, in_turn, progress
from suite.results import Results

TITLE = "In a deployment"


class Measurement(NamedTuple):
    """A module of `tasks` and its subject. With a delay it uses PostgreSQL behind the relay, else a SQLite file."""

    module: str
    subject: str
    delay_ms: int | None = None
    environment: str = environments.OUR_ENVIRONMENT


class Row(NamedTuple):
    """A figure of a measurement. The target is for its ratio to the baseline, if there is one."""

    what: str
    figure: str
    ours: str
    baseline: str | None = None
    least: float = 0
    most: float = math.inf


MEASUREMENTS = {
    "far-osp": Measurement("tasks", "with_osprotocol", 2),
    "far-pgqueuer": Measurement("tasks", "with_pgqueuer", 2, "peers"),
    "plain": Measurement("tasks.options", "plain", 2),
    "on-failed": Measurement("tasks.options", "on_failed", 2),
    "on-complete": Measurement("tasks.options", "on_complete", 2),
    "large-result": Measurement("tasks.options", "large", 2),
    "kept-chats": Measurement("tasks.chats", "kept", 2),
    "readers": Measurement("tasks.chats", "live", 20),
    "file-osp": Measurement("tasks.webs", "with_osprotocol"),
    "file-huey": Measurement("tasks.webs", "with_huey", None, "peers"),
    "dicts-osp": Measurement("tasks.values", "osprotocol"),
    "dicts-pydantic": Measurement("tasks.values", "pydantic"),
}
NAMES = tuple(MEASUREMENTS)
ALTERNATIVES = ("far-pgqueuer", "file-huey")
RATES = ("drain", "rate", "webs")
ROWS = (
    Row("2 ms round trip: enqueue vs. PgQueuer, ms", "enqueue", "far-osp", "far-pgqueuer"),
    Row("2 ms round trip: until the task begins vs. PgQueuer, ms", "begin", "far-osp", "far-pgqueuer"),
    Row("2 ms round trip: until its result, ms", "result", "far-osp"),
    Row("2 ms round trip: drain a backlog vs. PgQueuer, tasks/s", "drain", "far-osp", "far-pgqueuer"),
    Row("2 ms round trip: `on_failed` vs. plain tasks, tasks/s", "rate", "on-failed", "plain", least=0.8),
    Row("2 ms round trip: `on_complete` vs. plain tasks, tasks/s", "rate", "on-complete", "plain", least=0.8),
    Row("2 ms round trip: 70 KB results vs. plain tasks, tasks/s", "rate", "large-result", "plain", least=0.5),
    Row("2 ms round trip: token delay in 90 chats with stored streams, s", "delay", "kept-chats", most=0.3),
    Row("20 ms round trip: token delay for 200 readers, s", "delay", "readers", most=0.5),
    Row("20 ms round trip: tokens lost by 200 readers", "lost", "readers", most=0),
    Row("SQLite: until the result vs. Huey, ms", "result", "file-osp", "file-huey", most=0.07),
    Row("SQLite: four web processes vs. Huey, tasks/s", "webs", "file-osp", "file-huey", least=1),
    Row("SQLite: processor time for 10 KB of dicts vs. pydantic, ms", "cpu", "dicts-osp", "dicts-pydantic", most=3),
)


def measure(plan: Plan) -> Section:
    """All rounds, and their table."""
    chosen = list(filter(plan.includes, NAMES))
    present = [one for one in chosen if MEASUREMENTS[one].delay_ms is None or servers.is_installed(servers.POSTGRES)]
    results = Results()
    with servers.Servers() as stores:
        for number in range(plan.rounds):
            for name in in_turn(present, number):
                with progress(f"round {number + 1}, {name}"):
                    try:
                        results.add(name, "deployed", _run(plan, stores, MEASUREMENTS[name]))
                    except phases.PhaseFailedError as failure:
                        results.fail(name, "deployed", str(failure))
        results.environments["servers"] = stores.versions
    rows = [cells(results, row) for row in ROWS if row.ours in present]
    paragraphs = [
        report.table(["What", "Measured", "Baseline", "Ratio"], rows),
        *(f"Left out: {one}, because PostgreSQL is not installed." for one in chosen if one not in present),
        *results.remarks(),
    ]
    return Section("\n\n".join(paragraphs), results.values, bool(results.failures), missed=list(missed(results)))


def cells(results: Results, row: Row) -> list[str]:
    """A row's medians and their ratio. The baseline is bold if it is an alternative that beats ours."""
    ours, baseline, ratio = map(report.number, _figures(results, row))
    if row.baseline in ALTERNATIVES:
        figure = Figure(row.figure, row.what, "deployed", more_is_better=row.figure in RATES)
        baseline = report.cell(results, figure, row.baseline, row.ours)
    return [row.what, ours, baseline, ratio]


def missed(results: Results) -> Iterator[str]:
    """The project's targets that the medians miss."""
    for row in ROWS:
        ours, _, ratio = _figures(results, row)
        value, unit = (ratio, " ×") if row.baseline else (ours, "")
        if value is not None and not row.least <= value <= row.most:
            target = f"at least {row.least:g}" if value < row.least else f"at most {row.most:g}"
            yield f"{row.what}: {target}{unit}, not {report.number(value)}{unit}"


def _figures(results: Results, row: Row) -> tuple[float | None, float | None, float | None]:
    ours, baseline = results.median(row.ours, row.figure), results.median(row.baseline or "", row.figure)
    return ours, baseline, ours / baseline if ours is not None and baseline else None


def _run(plan: Plan, stores: servers.Servers, one: Measurement) -> phases.Outcome:
    python = environments.ensure(one.environment)
    with tempfile.TemporaryDirectory(dir=plan.folder) as folder, ExitStack() as stack:
        url = f"{folder}/runs.db"
        if one.delay_ms is not None:
            address = stack.enter_context(stores.empty(servers.POSTGRES))
            url = address.template.format(stack.enter_context(relay.Relay(address.port, one.delay_ms)).port)
        scale = "far" if (one.module, plan.scale) == ("tasks", "full") else plan.scale
        found = phases.json_of([str(python), "-m", one.module, one.subject, url, scale, folder])
    return phases.Outcome(found["figures"], None, found["versions"])
