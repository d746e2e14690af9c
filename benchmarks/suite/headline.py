"""The README's table, from the figures in docs/performance.md. In benchmarks/, `python -m suite.headline` writes it."""

from suite import page, report
from suite.places import PAGE, README

SECTION = "speed"

# Each of these has a separate worker with one workflow.
ROW_BY_ENGINE = {
    "osprotocol": "osprotocol, 1 workflow",
    "DBOS": "DBOS queue",
    "Temporal's development server": "Temporal's development server",
}
WORKFLOW_FIGURES = (
    ("start to result, ms", "10 steps, start to result, ms", False),
    ("throughput, runs/s", "10-step runs/s", True),
)
TASK_QUEUES = ("osprotocol", "Celery on Redis", "PgQueuer")
TASK_FIGURES = (
    ("enqueue, ms", "enqueue, ms", False),
    ("start to result, ms", "until its result, ms", False),
    ("throughput, tasks/s", "drain a backlog, tasks/s", True),
)


def table(performance: str) -> str:
    """Workflows beside workflow engines, then a task beside task queues, from the text of the performance page."""
    workflows = page.first_table(performance, "queues")
    tasks = page.first_table(performance, "tasks")
    rows = []
    for label, figure, more_is_better in WORKFLOW_FIGURES:
        cells = [workflows.get((row, figure), report.ABSENT) for row in ROW_BY_ENGINE.values()]
        rows.append([label, *_marked(cells, more_is_better)])
    rows.append([report.bold(title) for title in ("A single task", *TASK_QUEUES)])
    for label, figure, more_is_better in TASK_FIGURES:
        cells = [tasks.get((figure, queue), report.ABSENT) for queue in TASK_QUEUES]
        rows.append([label, *_marked(cells, more_is_better)])
    return report.table(["A workflow of ten steps", *ROW_BY_ENGINE], rows)


def write() -> None:
    """Bring the README's table up to date."""
    page.replace(README, SECTION, table(PAGE.read_text(encoding="utf-8")))


def _marked(cells: list[str], more_is_better: bool) -> list[str]:
    ours, *alternatives = map(report.parsed, cells)
    return [report.marked(cells[0], ours, alternatives, more_is_better), *cells[1:]]


if __name__ == "__main__":
    write()
