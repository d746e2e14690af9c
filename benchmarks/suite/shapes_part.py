"""What must not grow with the backlog, the history or the number of workers: each shape, and its target."""

import statistics
import sys
from contextlib import ExitStack

from shapes.shape import Row

from suite import phases, report, servers
from suite.part import Plan, Section, progress

TITLE = "Scaling"
ON_POSTGRES = ("round_trips", "fleet", "backlog_postgres", "inbox_postgres")
NAMES = (*ON_POSTGRES, "backlog", "inbox", "conversation", "children", "journal", "large_value", "python_calls")
LIMIT_S = 600


def measure(plan: Plan) -> Section:
    """All shapes, each with all its rounds in one process, and their table."""
    rows, remarks, has_failures = [], [], False
    with servers.Servers() as stores:
        for name in filter(plan.includes, NAMES):
            if name in ON_POSTGRES and not servers.is_installed(servers.POSTGRES):
                remarks.append(f"Left out: {name}, because PostgreSQL is not installed.")
                continue
            with progress(name):
                try:
                    rows += _run(plan, stores, name)
                except phases.PhaseFailedError as failure:
                    remarks.append(f"FAILED: {name}: {failure}.")
                    has_failures = True
        remarks += [f"Versions: {program} {version}." for program, version in stores.versions.items()]
    table = report.table(["What", "Measured", "Baseline", "Ratio"], map(cells, rows))
    missed = [f"{row.what}: at most {row.target:,g}" for row in rows if is_missed(row)]
    return Section("\n\n".join([table, *remarks]), [row._asdict() for row in rows], has_failures, missed=missed)


def cells(row: Row) -> list[str]:
    """A row's medians and their ratio."""
    value = statistics.median(row.values)
    if row.against is None:
        return [row.what, _shown(value, row.unit), "", ""]
    against = statistics.median(row.against)
    return [row.what, _shown(value, row.unit), _shown(against, row.unit), f"{report.number(value / against)} ×"]


def is_missed(row: Row) -> bool:
    """The target is for the ratio if there is one, else for the figure."""
    measured = statistics.median(row.values) / statistics.median(row.against or [1])
    return row.target is not None and measured > row.target


def _shown(value: float, unit: str) -> str:
    return f"{f'{value:,.0f}' if value == int(value) else report.number(value)} {unit}".strip()


def _run(plan: Plan, stores: servers.Servers, name: str) -> list[Row]:
    with ExitStack() as stack:
        if name in ON_POSTGRES:
            address = stack.enter_context(stores.empty(servers.POSTGRES))
            place = address.template.format(address.port)
        else:
            place = str(plan.folder)
        command = [sys.executable, "-m", "shapes", name.removesuffix("_postgres"), place, plan.scale, str(plan.rounds)]
        return [Row(*row) for row in phases.json_of(command, LIMIT_S)]
