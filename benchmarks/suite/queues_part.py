"""osprotocol on PostgreSQL beside job queues and workflow engines, without and with network delay."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import ExitStack
from typing import NamedTuple

from suite import environments, phases, relay, report, servers
from suite.figures import Figure
from suite.part import Plan, Section, in_turn, progress
from suite.results import Results
from suite.servers import POSTGRES, REDIS, TEMPORAL

TITLE = "Compared with job queues"
DELAY_MS = 2
DELAYS = {0: "no delay", DELAY_MS: f"{DELAY_MS} ms delay"}
THROUGHPUT_TARGET = 5


class Contender(NamedTuple):
    """One row of the tables: its name on the command line, its title, and its module in `queues`."""

    name: str
    title: str
    module: str
    server: str
    has_worker: bool = True
    workflows: int = 1

    @property
    def is_ours(self) -> bool:
        return self.module == "with_osprotocol"


OURS = Contender("osp-50", "osprotocol, 50 workflows", "with_osprotocol", POSTGRES, workflows=50)
PROCRASTINATE = Contender("procrastinate", "Procrastinate", "with_procrastinate", POSTGRES)
CELERY = Contender("celery", "Celery on Redis", "with_celery", REDIS)
DBOS_QUEUE = Contender("dbos-queue", "DBOS queue", "with_dbos", POSTGRES)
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
        for number in range(plan.rounds):
            for delay_ms, phase in DELAYS.items():
                for contender in in_turn(present, number):
                    with progress(f"round {number + 1}, {phase}, {contender.name}"):
                        try:
                            results.add(contender.title, phase, _run(plan, stores, contender, delay_ms))
                        except phases.PhaseFailedError as failure:
                            results.fail(contender.title, phase, str(failure))
        results.environments["servers"] = stores.versions
    paragraphs = [
        *tables(results, present),
        *(f"Left out: {one.title}, because `{one.server}` is not installed." for one in chosen if one not in present),
        f"A round trip through the relay took {report.number(relay.measured_round_trip_ms(DELAY_MS))} ms.",
        *results.remarks(),
    ]
    missed = [
        f"{one.what}: {one.target}, not {report.number(one.value)}"
        for one in ratios_of(results, present)
        if not one.is_met
    ]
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


def _run(plan: Plan, stores: servers.Servers, contender: Contender, delay_ms: int) -> phases.Outcome:
    python = environments.ensure(environments.OUR_ENVIRONMENT if contender.is_ours else "peers")
    with stores.empty(contender.server) as address, ExitStack() as stack:
        port = stack.enter_context(relay.Relay(address.port, delay_ms)).port if delay_ms else address.port
        role = "client" if contender.has_worker else "alone"
        arguments = [role, address.template.format(port), plan.scale, str(contender.workflows)]
        found = phases.json_of([str(python), "-m", f"queues.{contender.module}", *arguments])
    figures = {f"{name}@{delay_ms}": value for name, value in found["figures"].items()}
    return phases.Outcome(figures, None, found["versions"])


class Ratio(NamedTuple):
    """Our figure divided by a peer's, and the project's target for that."""

    what: str
    value: float
    target: str
    is_met: bool


def ratios_of(results: Results, contenders: list[Contender]) -> Iterator[Ratio]:
    """Latency against two peers and throughput against the best one, for each delay."""
    for delay_ms, words in DELAYS.items():
        latency, rate = f"latency_1@{delay_ms}", f"rate_1@{delay_ms}"
        for peer in (PROCRASTINATE, CELERY):
            ours, theirs = results.median(OURS.title, latency), results.median(peer.title, latency)
            if ours and theirs:
                yield Ratio(f"1-step latency against {peer.title}, {words}", ours / theirs, "at most 1", ours <= theirs)
        peers = [one for one in contenders if one.has_worker and not one.is_ours]
        rates = {peer.title: results.median(peer.title, rate) or 0 for peer in peers}
        if (ours := results.median(OURS.title, rate)) and any(rates.values()):
            best = max(rates, key=rates.__getitem__)
            what, ratio = f"1-step runs/s against the best peer ({best}), {words}", ours / rates[best]
            yield Ratio(what, ratio, f"at least {THROUGHPUT_TARGET}", ratio >= THROUGHPUT_TARGET)


def _cell(results: Results, contender: Contender, figure: Figure, delay_ms: int) -> str:
    ours = contender if contender.is_ours else OURS if contender.has_worker else OURS_ALONE
    return report.cell(results, figure._replace(name=f"{figure.name}@{delay_ms}"), contender.title, ours.title)
