"""osprotocol on PostgreSQL beside job queues and workflow engines, without and with network delay."""

from typing import NamedTuple

from suite import comparisons, environments, relay, report, servers
from suite.comparisons import Row
from suite.figures import Figure
from suite.part import Plan, Section
from suite.results import Results
from suite.servers import POSTGRES, REDIS, TEMPORAL
from suite.setups import Setup, left_out
from suite.turns import Stage, interleave

TITLE = "Compared with job queues"
DELAY_MS = 2
DELAYS = {0: "no delay", DELAY_MS: f"{DELAY_MS} ms delay"}
BURSTS_MS = {"full": (1_000, 600), "quick": (300, 100)}
THROUGHPUT_TARGET = 5


class Contender(NamedTuple):
    """One row of the tables: its name on the command line, its title, and its module in `queues`."""

    name: str
    title: str
    module: str
    server: str
    has_worker: bool = True
    workflows: int = 1
    polls: bool = False

    @property
    def is_ours(self) -> bool:
        return self.module == "with_osprotocol"

    def key(self, delay_ms: int) -> str:
        """Its name in the results."""
        return f"{self.title}, {DELAYS[delay_ms]}"

    def setup(self, delay_ms: int = 0) -> Setup:
        role = "client" if self.has_worker else "alone"
        environment = environments.OUR_ENVIRONMENT if self.is_ours else "peers"
        arguments = (str(self.workflows),)
        return Setup(f"queues.{self.module}", role, self.server, delay_ms, environment, arguments, polls=self.polls)


OURS = Contender("osp-50", "osprotocol, 50 workflows", "with_osprotocol", POSTGRES, workflows=50)
PROCRASTINATE = Contender("procrastinate", "Procrastinate", "with_procrastinate", POSTGRES, polls=True)
CELERY = Contender("celery", "Celery on Redis", "with_celery", REDIS)
DBOS_QUEUE = Contender("dbos-queue", "DBOS queue", "with_dbos", POSTGRES, polls=True)
OURS_ALONE = Contender("osp-alone", "osprotocol, one process", "with_osprotocol", POSTGRES, has_worker=False)
CONTENDERS = (
    Contender("osp-1", "osprotocol, 1 workflow", "with_osprotocol", POSTGRES),
    OURS,
    PROCRASTINATE,
    CELERY,
    DBOS_QUEUE,
    Contender("temporal", "Temporal's development server", "with_temporal", TEMPORAL),
    OURS_ALONE,
    Contender("dbos-alone", "DBOS, one process", "with_dbos", POSTGRES, has_worker=False),
)
NAMES = tuple(contender.name for contender in CONTENDERS)
FIGURES = (
    Figure("latency_1", "1 step, start to result, ms", "latency", False),
    Figure("latency_10", "10 steps, start to result, ms", "latency", False),
    Figure("rate_1", "1-step runs/s", "throughput", True),
    Figure("rate_10", "10-step runs/s", "throughput", True),
)


def measure(plan: Plan) -> Section:
    """All rounds, and their tables."""
    chosen = [one for one in CONTENDERS if plan.includes(one.name)]
    present = [one for one in chosen if servers.is_installed(one.server)]
    results = Results()
    with servers.Servers() as stores:
        for delay_ms in DELAYS:
            programs = {
                contender.key(delay_ms): contender.setup(delay_ms).program(plan, stores) for contender in present
            }
            interleave(programs, _stages(plan), results)
        results.environments["servers"] = stores.versions
    paragraphs = [
        *tables(results, present),
        *left_out({contender.title: contender.setup() for contender in chosen}),
        f"A round trip through the relay took {report.number(relay.measured_round_trip_ms(DELAY_MS))} ms.",
        *results.remarks(),
    ]
    missed = list(comparisons.missed(results, targets(present)))
    return Section("\n\n".join(paragraphs), results.values, bool(results.failures), missed=missed)


def tables(results: Results, contenders: list[Contender]) -> list[str]:
    """The figures for each delay."""
    return [
        report.table(
            [words.capitalize(), *(figure.label for figure in FIGURES)],
            [[one.title, *(_cell(results, one, figure, delay_ms) for figure in FIGURES)] for one in contenders],
        )
        for delay_ms, words in DELAYS.items()
    ]


def _stages(plan: Plan) -> list[Stage]:
    one_step_ms, ten_steps_ms = BURSTS_MS[plan.scale]
    return [
        Stage("warm_up"),
        Stage("latency", 4 * plan.rounds, (1,)),
        Stage("latency", 2 * plan.rounds, (10,)),
        Stage("throughput", plan.rounds, (1, one_step_ms)),
        Stage("throughput", plan.rounds, (10, ten_steps_ms)),
    ]


def targets(contenders: list[Contender]) -> list[Row]:
    """Throughput against every peer that has a worker, for each delay."""
    peers = [one for one in contenders if one.has_worker and not one.is_ours]
    pairs = [(OURS.key(delay_ms), peer.key(delay_ms)) for delay_ms in DELAYS for peer in peers]
    return [Row(f"1-step runs/s vs. {peer}", "rate_1", ours, peer, least=THROUGHPUT_TARGET) for ours, peer in pairs]


def _cell(results: Results, contender: Contender, figure: Figure, delay_ms: int) -> str:
    peers = [peer for peer in CONTENDERS if not peer.is_ours and peer.has_worker == contender.has_worker]
    alternatives = [peer.key(delay_ms) for peer in peers] if contender.is_ours else []
    return report.cell(results, figure, contender.key(delay_ms), alternatives)
