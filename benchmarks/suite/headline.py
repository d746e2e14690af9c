"""The README's table, from the figures in docs/performance.md. In benchmarks/, `python -m suite.headline` writes it."""

from __future__ import annotations

from collections.abc import Callable, Iterable

from suite import page, report
from suite.places import PAGE, README

SECTION = "speed"
Best = Callable[[Iterable[float]], float]

# Each of these has a separate worker with one workflow.
ROW_BY_ENGINE = {
    "osprotocol": "osprotocol, 1 workflow",
    "DBOS": "DBOS queue",
    "Temporal's development server": "Temporal's development server",
}
WORKFLOW_FIGURES = (
    ("start to result, ms", "10 steps, start to result, ms", min),
    ("throughput, runs/s", "10-step runs/s", max),
)
TASK_QUEUES = ("osprotocol", "Celery on Redis", "PgQueuer")
TASK_FIGURES = (
    ("enqueue, ms", "enqueue, ms", min),
    ("start to result, ms", "until its result, ms", min),
    ("throughput, tasks/s", "drain a backlog, tasks/s", max),
)


def table(performance: str) -> str:
    """Workflows beside workflow engines, then a task beside task queues, from the text of the performance page."""
    workflows = page.first_table(performance, "queues")
    tasks = page.first_table(performance, "tasks")
    rows = []
    for label, figure, best in WORKFLOW_FIGURES:
        cells = [workflows.get((row, figure), report.ABSENT) for row in ROW_BY_ENGINE.values()]
        rows.append([label, *_with_best_in_bold(cells, best)])
    rows.append([report.bold(title) for title in ("A single task", *TASK_QUEUES)])
    for label, figure, best in TASK_FIGURES:
        cells = [tasks.get((figure, queue), report.ABSENT) for queue in TASK_QUEUES]
        rows.append([label, *_with_best_in_bold(cells, best)])
    return report.table(["A workflow of ten steps", *ROW_BY_ENGINE], rows)


def write() -> None:
    """Bring the README's table up to date."""
    page.replace(README, SECTION, table(PAGE.read_text(encoding="utf-8")))


def _with_best_in_bold(cells: list[str], best: Best) -> list[str]:
    value_by_cell = {cell: float(cell.replace(",", "")) for cell in cells if cell != report.ABSENT}
    if len(value_by_cell) < 2:
        return cells
    best_value = best(value_by_cell.values())
    return [report.bold(cell) if value_by_cell.get(cell) == best_value else cell for cell in cells]


if __name__ == "__main__":
    write()
