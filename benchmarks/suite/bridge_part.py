"""One Celery application, with Celery's worker on Redis and with the bridge."""

from suite import comparisons, report
from suite.comparisons import Comparison, Row
from suite.part import Plan, Section
from suite.results import Results
from suite.servers import POSTGRES, REDIS
from suite.setups import Setup
from suite.tasks_part import FIGURES
from suite.turns import Stage

TITLE = "The Celery bridge"
CELERY, ON_SQLITE, ON_POSTGRES = "Celery on Redis", "bridge on SQLite", "bridge on PostgreSQL"
TITLE_BY_NAME = {"bridge-sqlite": ON_SQLITE, "bridge-postgres": ON_POSTGRES}
NAMES = tuple(TITLE_BY_NAME)
SETUPS = {
    CELERY: Setup("tasks", "with_celery", REDIS),
    ON_SQLITE: Setup("tasks", "with_bridge", result_server=REDIS),
    ON_POSTGRES: Setup("tasks", "with_bridge", POSTGRES, result_server=REDIS),
}
STAGES = (Stage("enqueue", 30, (60,)), Stage("drain"), Stage("singles", 12))
TARGETS = [Row(f"{title}: drain vs. {CELERY}", "drain", title, CELERY, least=0.8) for title in (ON_SQLITE, ON_POSTGRES)]


def measure(plan: Plan) -> Section:
    """All rounds, and their table."""
    titles = [title for name, title in TITLE_BY_NAME.items() if plan.includes(name)]
    setups = {title: SETUPS[title] for title in (CELERY, *titles)}
    results, remarks = comparisons.run(plan, [Comparison(setups, STAGES)])
    text = "\n\n".join([table(results, titles), *remarks])
    return Section(text, results.values, bool(results.failures), missed=list(comparisons.missed(results, TARGETS)))


def table(results: Results, titles: list[str]) -> str:
    """Each bridge's figures and their ratios to Celery's, which the part `tasks` publishes."""
    head = [""]
    rows = [[figure.label] for figure in FIGURES]
    for title in titles:
        head += [title, "ratio to Celery"]
        for row, figure in zip(rows, FIGURES, strict=True):
            row.append(report.cell(results, figure, title, [CELERY]))
            row.append(report.ratio(results.ratio(title, CELERY, figure.name)))
    return report.table(head, rows)
