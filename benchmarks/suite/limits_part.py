"""Runs that call an API with a quota, with a limit on their step and with plain retries."""

import statistics
import sys
import tempfile
from collections.abc import Iterator, Mapping
from contextlib import ExitStack
from typing import NamedTuple

from suite import phases, report, servers
from suite.part import Plan, Section, in_turn, progress

TITLE = "An API with a quota"
LIMIT_S = 300
RUNS = {"full": 50, "quick": 15}


class Case(NamedTuple):
    """One row of the table."""

    title: str
    has_limit: bool
    is_on_postgres: bool


class Outcome(NamedTuple):
    """One round of a case."""

    failed_runs: int
    over_rate: int
    during_retry_after: int
    duration_s: float


CASES = {
    "retries-sqlite": Case("SQLite, plain retries", has_limit=False, is_on_postgres=False),
    "limit-sqlite": Case("SQLite, with a limit", has_limit=True, is_on_postgres=False),
    "retries-postgres": Case("PostgreSQL, plain retries", has_limit=False, is_on_postgres=True),
    "limit-postgres": Case("PostgreSQL, with a limit", has_limit=True, is_on_postgres=True),
}
NAMES = tuple(CASES)
COLUMNS = "failed runs", "429s over the rate", "calls during Retry-After", "duration, s"
TARGETS = 0, 0, 4
"""The most that a round with the limit may have in the first columns."""


def measure(plan: Plan) -> Section:
    """Run all rounds, and return their table."""
    chosen = list(filter(plan.includes, NAMES))
    names = [name for name in chosen if not CASES[name].is_on_postgres or servers.is_installed(servers.POSTGRES)]
    notes = [
        f"Left out: {CASES[name].title}, since PostgreSQL is not installed." for name in chosen if name not in names
    ]
    failures: list[str] = []
    rounds_by_name: dict[str, list[Outcome]] = {}
    with servers.Servers() as stores:
        for name in (name for number in range(plan.rounds) for name in in_turn(names, number)):
            try:
                with progress(name):
                    outcome = _run(plan, stores, CASES[name])
            except phases.PhaseFailedError as error:
                failures.append(f"Failed: {CASES[name].title}: {error}")
            else:
                rounds_by_name.setdefault(name, []).append(outcome)
    text = "\n\n".join([_table(rounds_by_name), *notes, *failures])
    return Section(text, rounds_by_name, bool(failures), list(missed(rounds_by_name)))


def missed(rounds_by_name: Mapping[str, list[Outcome]]) -> Iterator[str]:
    """Yield a line for each target that any round with the limit has missed."""
    for name, rounds in rounds_by_name.items():
        for column, values, target in zip(COLUMNS, zip(*rounds, strict=True), TARGETS, strict=False):
            if CASES[name].has_limit and max(values) > target:
                yield f"{CASES[name].title}: {max(values)} {column}; at most {target}"


def _table(rounds_by_name: Mapping[str, list[Outcome]]) -> str:
    rows = [
        [case.title, *(f"{statistics.median(values):,.0f}" for values in zip(*rounds_by_name[name], strict=True))]
        for name, case in CASES.items()
        if name in rounds_by_name
    ]
    return report.table(["", *COLUMNS], rows)


def _run(plan: Plan, stores: servers.Servers, case: Case) -> Outcome:
    with ExitStack() as stack:
        if case.is_on_postgres:
            address = stack.enter_context(stores.empty(servers.POSTGRES))
            url = address.template.format(address.port)
        else:
            url = f"{stack.enter_context(tempfile.TemporaryDirectory(dir=plan.folder))}/runs.db"
        command = [sys.executable, "-m", "limits", url, "limit" if case.has_limit else "retries", str(RUNS[plan.scale])]
        return Outcome(*phases.json_of(command, LIMIT_S))
