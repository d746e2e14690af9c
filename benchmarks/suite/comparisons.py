"""Groups of setups that take turns, the ratios between them, and the project's targets for these."""

import math
import sys
from collections.abc import Callable, Iterable, Iterator, Sequence
from typing import NamedTuple

from suite import report, servers
from suite.part import Plan, Section
from suite.results import Ratio, Results
from suite.setups import Setup, left_out
from suite.turns import Stage, interleave

RATES = ("drain", "rate", "rate_10", "webs")
QUICK_DIVISOR = 3


class Row(NamedTuple):
    """A figure of a setup. The target is for its ratio to the baseline, if there is one.

    Attributes:
        is_contest: The baseline is an alternative that a user could choose, so trailing it is a loss.
    """

    what: str
    figure: str
    ours: str
    baseline: str | None = None
    least: float = 0
    most: float = math.inf
    is_contest: bool = False


class Comparison(NamedTuple):
    """Setups by name, the stages of one round, and the rows that these yield."""

    setups: dict[str, Setup]
    stages: Sequence[Stage]
    rows: Sequence[Row] = ()


Table = Callable[[Results, Sequence[Row]], str]


def measure(plan: Plan, comparison_by_name: dict[str, Comparison], table: Table) -> Section:
    """All rounds of the comparisons that the plan includes, and their table."""
    chosen = [comparison for name, comparison in comparison_by_name.items() if plan.includes(name)]
    results, remarks = run(plan, chosen)
    rows = [row for comparison in chosen for row in comparison.rows]
    text = "\n\n".join([table(results, rows), *remarks])
    return Section(text, results.values, bool(results.failures), missed=list(missed(results, rows)))


def run(plan: Plan, comparisons: Sequence[Comparison]) -> tuple[Results, list[str]]:
    """Measure all rounds, each with fresh processes and stores. Return the results, and remarks for below the table."""
    results = Results()
    remarks = []
    with servers.Servers(syncs_redis=False) as stores:
        for setups, stages, _ in comparisons:
            remarks += left_out(setups)
            present = {name: setup for name, setup in setups.items() if not setup.obstacle()}
            print(", ".join(present), file=sys.stderr)
            for number in range(plan.rounds):
                programs = {name: setup.program(plan, stores) for name, setup in present.items()}
                interleave(programs, [_scaled(plan, stage) for stage in stages], results, number)
        results.environments["servers"] = stores.versions
    return results, remarks + results.remarks()


def table_of_figures(results: Results, rows: Sequence[Row]) -> str:
    """Our figure, the baseline's and their ratio. A baseline that has a row of its own is not repeated."""
    with_own_row = {(row.ours, row.figure) for row in rows}
    lines = []
    for row in rows:
        ours, theirs = results.value(row.ours, row.figure), results.value(row.baseline or "", row.figure)
        measured = report.marked(report.number(ours), ours, [theirs] if row.is_contest else [], row.figure in RATES)
        baseline = "above" if (row.baseline, row.figure) in with_own_row else report.number(theirs)
        lines.append([row.what, measured, baseline, report.ratio(_ratio(results, row))])
    return report.table(["What", "Measured", "Baseline", "Ratio"], lines)


def table_of_ratios(results: Results, rows: Sequence[Row]) -> str:
    """Only the ratios, for baselines whose figures other parts publish."""
    return report.table(["What", "Ratio"], [[row.what, ratio_cell(results, row)] for row in rows])


def ratio_cell(results: Results, row: Row) -> str:
    """A row's ratio, marked if it is a loss."""
    ratio = _ratio(results, row)
    if ratio and row.is_contest:
        return report.marked(report.ratio(ratio), ratio.value, [1], row.figure in RATES)
    return report.ratio(ratio)


def missed(results: Results, rows: Iterable[Row]) -> Iterator[str]:
    """A line for each target that was missed. A ratio misses it only if its whole confidence interval does."""
    for row in rows:
        if ratio := _ratio(results, row):
            value, margin, shown, unit = ratio.value, ratio.margin or 0, report.ratio(ratio), " ×"
        elif not row.baseline and (value := results.value(row.ours, row.figure)) is not None:
            margin, shown, unit = 0, report.number(value), ""
        else:
            continue
        if value + margin < row.least:
            yield f"{row.what}: at least {row.least:g}{unit}, not {shown}{unit}"
        elif value - margin > row.most:
            yield f"{row.what}: at most {row.most:g}{unit}, not {shown}{unit}"


def _ratio(results: Results, row: Row) -> Ratio | None:
    return results.ratio(row.ours, row.baseline, row.figure) if row.baseline else None


def _scaled(plan: Plan, stage: Stage) -> Stage:
    return stage._replace(turns=math.ceil(stage.turns / QUICK_DIVISOR)) if plan.scale == "quick" else stage
