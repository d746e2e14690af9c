"""What deployments get: PostgreSQL at a distance, ordinary options, streams, and a separate worker on SQLite."""

from functools import partial

from suite import comparisons
from suite.comparisons import Comparison, Row
from suite.part import Plan, Section
from suite.servers import POSTGRES
from suite.setups import Setup
from suite.turns import Stage

TITLE = "In a deployment"
OPTIONS = ("plain", "on_failed", "on_complete", "large")

_beside_pgqueuer = partial(Row, ours="far-osp", baseline="far-pgqueuer", is_contest=True)
_beside_huey = partial(Row, ours="file-osp", baseline="file-huey", is_contest=True)

COMPARISONS = {
    "far": Comparison(
        {
            "far-osp": Setup("tasks", "with_osprotocol", POSTGRES, 2),
            "far-pgqueuer": Setup("tasks", "with_pgqueuer", POSTGRES, 2, "peers"),
        },
        [Stage("enqueue", 25, (40,)), Stage("drain"), Stage("singles", 10)],
        [
            _beside_pgqueuer("2 ms round trip: enqueue vs. PgQueuer, ms", "enqueue"),
            _beside_pgqueuer("2 ms round trip: until the task begins vs. PgQueuer, ms", "begin"),
            Row("2 ms round trip: until its result, ms", "result", "far-osp"),
            _beside_pgqueuer("2 ms round trip: drain a backlog vs. PgQueuer, tasks/s", "drain"),
        ],
    ),
    "options": Comparison(
        {option: Setup("tasks.options", option, POSTGRES, 2) for option in OPTIONS},
        [Stage("burst")],
        [
            Row("2 ms round trip: plain tasks of 50 ms, tasks/s", "rate", "plain"),
            Row("2 ms round trip: `on_failed` vs. plain tasks, tasks/s", "rate", "on_failed", "plain", least=0.8),
            Row("2 ms round trip: `on_complete` vs. plain tasks, tasks/s", "rate", "on_complete", "plain"),
            Row("2 ms round trip: 70 KB results vs. plain tasks, tasks/s", "rate", "large", "plain"),
        ],
    ),
    "chats": Comparison(
        {
            "kept-chats": Setup("tasks.chats", "kept", POSTGRES, 2),
            "readers": Setup("tasks.chats", "live", POSTGRES, 20),
        },
        [Stage("chats")],
        [
            Row("2 ms round trip: token delay in 90 chats with stored streams, s", "delay", "kept-chats", most=0.3),
            Row("20 ms round trip: token delay for 200 readers, s", "delay", "readers", most=0.5),
            Row("20 ms round trip: tokens lost by 200 readers", "lost", "readers", most=0),
        ],
    ),
    "file": Comparison(
        {
            "file-osp": Setup("tasks.webs", "with_osprotocol"),
            "file-huey": Setup("tasks.webs", "with_huey", environment="peers"),
        },
        [Stage("singles", 4), Stage("burst", 1, (500,))],
        [
            _beside_huey("SQLite: until the result vs. Huey, ms", "result"),
            _beside_huey("SQLite: four web processes vs. Huey, tasks/s", "webs"),
        ],
    ),
    "dicts": Comparison(
        {"dicts": Setup("tasks.values", "osprotocol"), "pydantic": Setup("tasks.values", "pydantic")},
        [Stage("echoes", 12)],
        [Row("SQLite: processor time for 10 KB of dicts vs. pydantic, ms", "cpu", "dicts", "pydantic")],
    ),
}
NAMES = tuple(COMPARISONS)


def measure(plan: Plan) -> Section:
    """All rounds, and their table."""
    return comparisons.measure(plan, COMPARISONS, comparisons.table_of_figures)
