"""What 300 workflows and six workers add to the latency of one task."""

from suite import comparisons
from suite.comparisons import Comparison, Row
from suite.part import Plan, Section
from suite.servers import POSTGRES
from suite.setups import Setup
from suite.turns import Stage

TITLE = "A large application"
SMALL, LARGE = "with_osprotocol", "with_many_workflows"
COMPARISONS = {
    "large-http": Comparison(
        {"http-small": Setup("tasks.http_starts", SMALL), "http-large": Setup("tasks.http_starts", LARGE)},
        [Stage("starts", 20)],
        [
            Row("time of an HTTP start: 300 workflows vs. one", "start", "http-large", "http-small", most=1.3),
            Row("time of an HTTP start: 300 workflows vs. one, p95", "start_p95", "http-large", "http-small"),
        ],
    ),
    "large-result": Comparison(
        {
            "small": Setup("tasks.workers", SMALL, POSTGRES, arguments=("1",)),
            "six-workers": Setup("tasks.workers", SMALL, POSTGRES, arguments=("6",)),
            "large": Setup("tasks.workers", LARGE, POSTGRES, arguments=("6",)),
        },
        [Stage("singles", 30)],
        [
            Row("time to a result: six idle workers vs. one", "result", "six-workers", "small", most=1.25),
            Row("time to a result: six idle workers vs. one, p95", "result_p95", "six-workers", "small"),
            Row("time to a result: 300 workflows and six workers vs. one of each", "result", "large", "small"),
            Row("time to a result: 300 workflows and six workers vs. one of each, p95", "result_p95", "large", "small"),
        ],
    ),
}
NAMES = tuple(COMPARISONS)


def measure(plan: Plan) -> Section:
    """All rounds, and their table."""
    return comparisons.measure(plan, COMPARISONS, comparisons.table_of_ratios)
