"""`make chaos-postgres`: for some minutes everything that runs stand on is killed, frozen and cut.

People start runs with steps, sleeps, approvals and children, vote on the same requests, and cancel: one of them asks
`osp serve`, the others the database. A ledger outside notes every effect, every commit that a worker was told of and
every answer that a person got. In the end every run has to come to its end, and ledger, people and database agree.
"""

import argparse
import asyncio
import contextlib
import json
import logging
import random
import signal
import sys
import time
from collections import Counter
from collections.abc import Awaitable, Callable, Sequence
from pathlib import Path

import psycopg

from osprotocol import Client, Request, __version__, connect
from osprotocol.errors import EngineError
from tests.files import ROOT
from tests.lab.forked_kills import People
from tests.lab.kill_ledger import Books, Told, contradictions
from tests.lab.report import tested_commit
from tests.postgres.cluster import Cluster, missing_packages
from tests.postgres.server import free_port, wait_for_port
from tests.processes.nursery import Nursery
from tests.processes.programs import Ledger, note
from tests.served import EVERY_ROLE
from tests.services.opening import services_of

sys.path.append(str(ROOT / "benchmarks"))  # last, since its agents.py would hide the SDK
from suite import page

_RUNS = 300
"""At least, however long that takes."""
_SLOWNESS = 20
_VOTES_AT_ONCE = 3
_CUT = "SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE application_name ~ '^osprotocol '"
_PAGE = ROOT / "docs" / "guarantees.md"
_log = logging.getLogger("chaos")


class Person(People):
    """Tries again when nobody answers."""

    runs_at_once = 20
    patience_s = 300.0

    async def act(self) -> None:
        with contextlib.suppress(EngineError):
            await super().act()

    async def answer(self) -> None:
        with contextlib.suppress(EngineError):
            await super().answer()

    async def asked(self) -> Sequence[Request]:
        """A few, so that people do not all wait for each other."""
        asked = await super().asked()
        return self._chance.sample(asked, min(_VOTES_AT_ONCE, len(asked)))


class Trouble:
    """A cluster, two workers and a server, and what becomes of them."""

    def __init__(self, cluster: Cluster, nursery: Nursery, ledger: Ledger, chance: random.Random) -> None:
        self._cluster = cluster
        self._nursery = nursery
        self._ledger = str(ledger.path)
        self._chance = chance
        self.port = free_port()
        self._programs: list[tuple[str, ...]] = [
            (cluster.url, self._ledger, "worker"),
            (cluster.pooler.url, self._ledger, "worker"),
            (cluster.url, self._ledger, "serve", "--port", str(self.port)),
        ]
        self._children = [nursery.fork("witnessed_command", *program) for program in self._programs]
        self.done = Counter[str]()

    async def go_on(
        self, goes_on: Callable[[], bool], strikes: Sequence[Callable[[], Awaitable[None]]], pause_s: float
    ) -> None:
        """One strike after the other."""
        while goes_on():
            strike = self._chance.choice(strikes)
            _log.info("begins: %s", strike.__name__)
            await strike()
            _log.info("is over: %s", strike.__name__)
            self.done[strike.__name__.replace("_", " ")] += 1
            await asyncio.sleep(self._chance.uniform(0, 2 * pause_s))

    # ------------------------------------------------------------------ processes

    def start_again(self) -> None:
        """Those that have ended; one that finds no database ends at once."""
        for place, child in enumerate(self._children):
            if child.has_ended():
                self._children[place] = self._nursery.fork("witnessed_command", *self._programs[place])

    async def process_killed(self) -> None:
        child = self._chance.choice(self._children)
        note(self._ledger, "killing", child.pid)
        await asyncio.to_thread(child.kill)
        note(self._ledger, "killed", child.pid)

    async def process_ended(self) -> None:
        child = self._chance.choice(self._children)
        await asyncio.to_thread(child.terminate)

    async def process_frozen(self) -> None:
        """For less, or for longer, than it takes until others take its runs."""
        child = self._chance.choice(self._children)
        note(self._ledger, "evicting", child.pid)
        child.signal(signal.SIGSTOP)
        await asyncio.sleep(self._chance.uniform(0, 20))
        child.go_on()

    # ------------------------------------------------------------------ the database

    async def leader_killed(self) -> None:
        leader = await asyncio.to_thread(self._cluster.wait_for_leader)
        await asyncio.to_thread(leader.kill)
        await asyncio.sleep(self._chance.choice((0, 30)))  # it comes back as the leader, or finds another
        leader.start()

    async def leader_frozen(self) -> None:
        leader = await asyncio.to_thread(self._cluster.wait_for_leader)
        leader.signal(signal.SIGSTOP)
        await asyncio.sleep(self._chance.choice((5, 30)))
        leader.signal(signal.SIGCONT)

    async def connections_cut(self) -> None:
        leader = await asyncio.to_thread(self._cluster.wait_for_leader)
        with contextlib.suppress(psycopg.OperationalError), psycopg.connect(leader.url, autocommit=True) as owner:
            owner.execute(_CUT)  # if it still leads

    async def pooler_killed(self) -> None:
        self._cluster.pooler.kill()
        await asyncio.sleep(self._chance.uniform(0, 3))
        await asyncio.to_thread(self._cluster.pooler.start)

    async def look_after_all(self) -> None:
        """What systemd does for processes, and a script for the pooler."""
        while True:
            await asyncio.to_thread(self.start_again)
            await asyncio.to_thread(self._cluster.wait_for_leader)
            await asyncio.sleep(0.5)


async def _token(client: Client, name: str) -> str:
    services = services_of(client)
    await services.users.add(name, EVERY_ROLE, by="chaos")
    _, secret = await services.tokens.add(name, "chaos", EVERY_ROLE, by="chaos")
    return secret


async def torment(seconds: float, seed: int, folder: Path) -> tuple[dict[str, int], list[str]]:
    """Do all that; returns what happened, and what is wrong."""
    chance = random.Random(seed)
    with (
        contextlib.closing(Cluster(folder)) as cluster,
        Nursery() as nursery,
    ):
        await asyncio.to_thread(cluster.start)
        ledger = Ledger(folder / "ledger")
        async with connect(cluster.url, worker=False) as direct:
            secret = await _token(direct, "ann")
            trouble = Trouble(cluster, nursery, ledger, chance)
            await asyncio.to_thread(wait_for_port, trouble.port)
            async with connect(f"http://127.0.0.1:{trouble.port}", token=secret) as served:
                people = [Person(served, ledger, chance, _SLOWNESS)]
                people += [Person(direct, ledger, chance, _SLOWNESS, name) for name in ("bob", "cyd", "dan")]
                still, until = asyncio.Event(), time.monotonic() + seconds

                def goes_on() -> bool:
                    return time.monotonic() < until or sum(len(person.runs) for person in people) < _RUNS

                acting = [asyncio.ensure_future(person.go_on(still)) for person in people]
                keeping = asyncio.ensure_future(trouble.look_after_all())
                processes = (trouble.process_killed, trouble.process_ended, trouble.process_frozen)
                servers = (trouble.leader_killed, trouble.leader_frozen, trouble.connections_cut, trouble.pooler_killed)
                await asyncio.gather(trouble.go_on(goes_on, processes, 3), trouble.go_on(goes_on, servers, 10))
                still.set()
                await asyncio.gather(*acting)
                await asyncio.gather(*(person.see_all_end() for person in people))
                keeping.cancel()
            await direct.backup(folder / "end.db")
        return _judged(folder / "end.db", ledger, people, trouble)


def _judged(path: Path, ledger: Ledger, people: Sequence[Person], trouble: Trouble) -> tuple[dict[str, int], list[str]]:
    books, told, decided = Books(may_be_cut_off=True), Told(), Counter[str]()
    books.read(ledger.lines())
    for person in people:
        told.started += person.told.started
        told.cancelled |= person.told.cancelled
        told.cancels_in_doubt |= person.told.cancels_in_doubt
        told.approved |= person.told.approved
        told.results |= person.told.results
        decided.update(person.told.approved.keys())
    figures = {
        "runs": len(told.started),
        "votes": len(told.approved),
        "cancels": len(told.cancelled),
        "effects": sum(map(len, books.effects.values())),
        "effects repeated before their commit": books.repeats,
        **dict(sorted(trouble.done.items())),
    }
    print(json.dumps(figures, indent=2), flush=True)
    _log.info("%s; people were told: %s", figures, told)
    wrong = [f"two people were told that they had decided about {run}" for run, count in decided.items() if count > 1]
    log = Path(f"{ledger.path}.log").read_text(encoding="utf-8")
    if "Traceback" in log:
        wrong.append(f"a process wrote a traceback:\n{log[log.index('Traceback') :][:3_000]}")
    return figures, wrong + contradictions(path, books, told)


def _publish(figures: dict[str, int], failures: int, seconds: float, seed: int) -> None:
    facts = f"with {__version__} at {tested_commit()} on {time.strftime('%Y-%m-%d', time.gmtime())}"
    rows = "".join(f"| {what} | {count:,} |\n" for what, count in {**figures, "**failed checks**": failures}.items())
    table = f"| What happened | Count |\n| --- | --: |\n{rows}"
    page.replace(_PAGE, "chaos", f"One run of {seconds:g} s from seed {seed}, {facts}.\n\n{table}")


def main() -> int:
    """Exit code 1 if something is wrong."""
    parser = argparse.ArgumentParser(description=(__doc__ or "").partition("\n")[0])
    parser.add_argument("--seconds", type=float, default=300, help="how long there is trouble")
    parser.add_argument("--seed", type=int, default=int(time.time()))
    parser.add_argument("--logs", type=Path, default=Path(".lab/chaos"), help="each run keeps its logs in there")
    parser.add_argument("--write", action="store_true", help="publish the result in docs/guarantees.md, even a failure")
    chosen = parser.parse_args()
    if chosen.write and tested_commit().endswith("-dirty"):
        parser.error("--write publishes only results of committed code; commit your changes first")
    if missing := missing_packages():
        sys.exit(f"Debian packages are missing: apt-get install --no-install-recommends {' '.join(missing)}")
    folder = chosen.logs.resolve() / time.strftime("%Y%m%d-%H%M%S")
    folder.mkdir(parents=True)
    logging.basicConfig(filename=folder / "chaos.log", format="%(asctime)s %(name)s %(message)s")
    _log.setLevel(logging.INFO)
    _log.info("seed %s", chosen.seed)
    print(f"seed {chosen.seed}, logs in {folder}", flush=True)
    figures, wrong = asyncio.run(torment(chosen.seconds, chosen.seed, folder))
    if chosen.write:
        _publish(figures, len(wrong), chosen.seconds, chosen.seed)
    verdict = "\n".join(wrong) or "ledger, people and database agree"
    _log.info(verdict)
    print(verdict)
    return min(1, len(wrong))


if __name__ == "__main__":
    sys.exit(main())
