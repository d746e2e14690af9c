"""osprotocol, DBOS and LangGraph on SQLite. Each phase goes through all contenders before the next begins."""

from __future__ import annotations

from suite import environments, phases, report
from suite.contenders import CONTENDERS, OURS, Contender
from suite.figures import FIGURES, PHASES, TITLE_BY_PHASE
from suite.part import Plan, Section, in_turn, progress
from suite.results import Results

TITLE = "On SQLite"
NAMES = tuple(contender.name for contender in CONTENDERS)
ONCE = frozenset(phases.FLEET_PHASES)
"""Phases that take so long that only the first round has them."""


def measure(plan: Plan) -> Section:
    """All rounds, and their tables."""
    contenders, results = [one for one in CONTENDERS if plan.includes(one.name)], Results()
    for number in range(plan.rounds):
        for phase in PHASES:
            if number > 0 and phase in ONCE:
                continue
            for contender in in_turn(contenders, number):
                with progress(f"round {number + 1}, {phase}, {contender.name}"):
                    try:
                        results.add(contender.title, TITLE_BY_PHASE[phase], _run(plan, number, phase, contender))
                    except phases.PhaseFailedError as failure:
                        results.fail(contender.title, TITLE_BY_PHASE[phase], str(failure))
    titles = [contender.title for contender in contenders]
    rows = [
        [
            figure.label + (" (one round)" if figure.phase in ONCE else ""),
            *(report.cell(results, figure, title, OURS) for title in titles),
        ]
        for figure in FIGURES
    ]
    text = "\n\n".join([report.table(["", *titles], rows), *results.remarks()])
    return Section(text, results.values, bool(results.failures))


def _run(plan: Plan, number: int, phase: str, contender: Contender) -> phases.Outcome:
    python = environments.ensure(contender.environment)
    directory = plan.folder / f"{number}-{'fleet' if phase in phases.FLEET_PHASES else phase}-{contender.name}"
    directory.mkdir(exist_ok=phase == "restart_fleet")
    if phase == "startup":
        return phases.startup(contender, python, directory, plan.scale)
    return phases.run(contender, python, phase, directory, plan.scale)
