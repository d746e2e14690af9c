"""osprotocol, DBOS and LangGraph on SQLite."""

import tempfile
from collections.abc import Iterator
from contextlib import contextmanager

from suite import environments, phases, report
from suite.contenders import CONTENDERS, OURS, Contender
from suite.figures import FIGURES
from suite.part import Plan, Section, progress
from suite.results import Results
from suite.turns import Program, Stage, interleave

TITLE = "On SQLite"
NAMES = tuple(contender.name for contender in CONTENDERS)
FLEET_PHASES = ("fill_fleet", "restart_fleet")
"""They take long, so they are measured once."""


def measure(plan: Plan) -> Section:
    """All rounds, and their table."""
    contenders = [contender for contender in CONTENDERS if plan.includes(contender.name)]
    results = Results()
    vote_turns = 4 * plan.rounds
    stages = [
        Stage("latency", 8 * plan.rounds),
        Stage("votes_in_memory", vote_turns),
        Stage("park", 1, (vote_turns,)),
        Stage("votes_on_parked_runs", vote_turns),
        Stage("long_run", plan.rounds),
        Stage("throughput", plan.rounds),
    ]
    interleave({contender.title: _engine(plan, contender) for contender in contenders}, stages, results)
    starters = {contender.title: _starter(plan, contender) for contender in contenders}
    interleave(starters, [Stage("startup", plan.rounds)], results)
    for contender in contenders:
        with progress(f"the fleet, {contender.name}"):
            _measure_fleet(plan, contender, results)
    text = "\n\n".join([table(results, [contender.title for contender in contenders]), *results.remarks()])
    return Section(text, results.values, bool(results.failures))


def table(results: Results, titles: list[str]) -> str:
    """A column for each contender."""
    rows = []
    for figure in FIGURES:
        label = figure.label + (" (one round)" if figure.phase in FLEET_PHASES else "")
        rows.append([label, *report.cells(results, figure, titles, OURS)])
    return report.table(["", *titles], rows)


@contextmanager
def _engine(plan: Plan, contender: Contender) -> Iterator[Program]:
    python = environments.ensure(contender.environment)
    with tempfile.TemporaryDirectory(dir=plan.folder) as folder:
        yield Program([python, contender.script, "turns", folder, plan.scale, contender.variant], contender.polls)


@contextmanager
def _starter(plan: Plan, contender: Contender) -> Iterator[Program]:
    python = environments.ensure(contender.environment)
    with tempfile.TemporaryDirectory(dir=plan.folder) as folder:
        yield Program(
            [python, "-m", "workload.startup", contender.modules, contender.script, contender.variant, folder]
        )


def _measure_fleet(plan: Plan, contender: Contender, results: Results) -> None:
    """Memory and a restart need fresh processes, with the machine to themselves."""
    python = str(environments.ensure(contender.environment))
    with tempfile.TemporaryDirectory(dir=plan.folder) as folder:
        for phase in FLEET_PHASES:
            try:
                figures = phases.json_of([python, contender.script, phase, folder, plan.scale, contender.fleet_variant])
            except phases.PhaseFailedError as failure:
                results.fail(contender.title, "the fleet", str(failure))
                return
            results.add_cycle({contender.title: {name: [value] for name, value in figures.items()}})
