"""Runs with long cleanups in each kind of surrounding code, which a cancel or their timeout stops."""

from collections.abc import Awaitable, Callable
from contextlib import suppress
from typing import Any

from osprotocol import Cancel, Retry, Timeout
from osprotocol.errors import EngineError, RunError
from tests.lab.sim.crossings.blocks import VERY_LONG_MS, Blocks
from tests.lab.sim.crossings.office import Office
from tests.lab.sim.crossings.operations import Work
from tests.lab.sim.crossings.runs import Run
from tests.lab.sim.node import Node

LONG_CLEANUP = "event.long_cleanup"
"""A person cancels runs whose cleanups sleep, ask, start child runs or have slow steps."""
FINAL_TIMEOUT = "event.final_timeout"
"""Such runs time out, some of them after a retry."""
_RUNS = 2
_SURROUNDINGS = ("finally", "finally", "child", "saga", "gather", "host")
_STRIKES = ("none", "cancel", "kill", "kill", "stop", "deploy")
_SLEEP_UNITS_PER_S = 250
"""What the operation `sleep` makes of its `ms`."""


class LongCleanups:
    """Starts such runs, and strikes each during its cleanup.

    Args:
        stop: shuts a worker down.
        deploy: replaces the code of all workers, in a world that has deploys.
    """

    def __init__(
        self, office: Office, stop: Callable[[Node], None], deploy: Callable[[Office], Awaitable[None]]
    ) -> None:
        self._office, self._chance, self._stop, self._deploy = office, office.chance, stop, deploy

    async def cancel_runs(self) -> None:
        """Provoke `LONG_CLEANUP`."""
        for done in [self._office.spawn(self._cancel_one()) for _ in range(_RUNS)]:
            await done

    async def let_runs_time_out(self) -> None:
        """Provoke `FINAL_TIMEOUT`."""
        for done in [self._office.spawn(self._let_one_time_out()) for _ in range(_RUNS)]:
            await done

    # ------------------------------------------------------------------ programs

    def _work(self, kind: str, **more: Any) -> Work:
        return {"kind": kind, "label": f"{self._chance.getrandbits(24):06x}", "features": [], "options": {}, **more}

    def _step(self, ms: int, name: str = "plain") -> Work:
        return self._work("step", step=name, ms=ms, failures=0)

    def _sleep(self, seconds: float) -> Work:
        return self._work("sleep", ms=int(seconds * _SLEEP_UNITS_PER_S))

    def _slow_work(self) -> Work:
        """Draw what the run is doing when it is stopped."""
        thread = self._step(self._chance.choice((1_500, 1_500, VERY_LONG_MS)), "slow_thread")
        return self._chance.choice((self._step(1_500), self._sleep(2), thread, thread | {"is_deaf": True}))

    def _with_cleanup(self, work: Work) -> Work:
        chance = self._chance
        first = chance.choice(
            (
                *(None, None, self._sleep(0.3), self._sleep(1.5), self._sleep(VERY_LONG_MS / 1_000)),
                *(self._work("wait_for_input"), self._work("wait_for_message")),
                self._work("delegate", inner=[self._step(350) | {"is_free": True}]),
            )
        )
        unlock_ms = chance.choice((5, 50, 350, 350, VERY_LONG_MS))
        return self._work("sequence", inner=[work], unlock_ms=unlock_ms, before_unlock=first)

    def _surround(self, work: Work, how: str) -> Work:
        match how:
            case "child":
                return self._work("delegate", inner=[work | {"is_free": self._chance.random() < 0.5}])
            case "saga" if "'saga'" not in str(work):
                return Blocks(self._chance, 0).enclosing([self._step(5), work])
            case "gather":
                return self._work(how, inner=[work, self._with_cleanup(self._slow_work())])
            case "host" if "'saga'" not in str(work):  # hosted code can have no saga
                return self._work(how, inner=[work, self._with_cleanup(self._slow_work())])
        return self._with_cleanup(work)

    async def _start(self, feature: str, options: dict[str, Any]) -> Run:
        chance, work = self._chance, self._with_cleanup(self._slow_work())
        for how in chance.sample(_SURROUNDINGS, chance.choice((0, 1, 1, 2, 2))):
            work = self._surround(work, how)
        if chance.random() < 0.2:
            options["cancel"] = Cancel(graceful_timeout_ms=chance.choice((300, 2_000)))
        return await self._office.start("sim.part", [work | {"is_free": chance.random() < 0.5}], options, [feature])

    # ------------------------------------------------------------------ people and faults

    async def _cancel_one(self) -> None:
        office = self._office
        run = await self._start(LONG_CLEANUP, {})
        await office.find(lambda: [run] if run.begun or run.is_final else [])
        await office.nap(0, self._chance.choice((300, 300, 1_800)))
        await (await office.handle(run)).cancel("enough", by="olaf")
        await self._strike(run)

    async def _let_one_time_out(self) -> None:
        chance = self._chance
        clock: Any = chance.choice(({}, {"clock": "wall"}, {"clock": "wall"}))
        retry = Retry(attempts=chance.choice((0, 0, 1)), delay_ms=chance.choice((0, 150)))
        timeout = Timeout(ms=chance.choice((100, 300, 300, 700, 1_700)), **clock)
        run = await self._start(FINAL_TIMEOUT, {"timeout": timeout, "retry": retry})
        await self._office.find(lambda: [run] if run.seen.keys() & {"run.timed-out", "run.retrying"} else [])
        await self._strike(run)

    async def _strike(self, run: Run) -> None:
        office = self._office
        for how in self._chance.choices(_STRIKES, k=2):
            await office.nap(0, self._chance.choice((50, 600)))
            nodes = (node for node in office.world.nodes if node.is_member and node not in office.ledger.stopping)
            worker = next((node for node in nodes if node.number == run.worker), None)
            match how:
                case "cancel":
                    with suppress(EngineError, RunError):
                        await (await office.handle(run)).cancel("enough", by="olaf")
                case "kill" if worker is not None:
                    worker.die()
                case "stop" if worker is not None:
                    self._stop(worker)
                case "deploy":
                    await self._deploy(office)
