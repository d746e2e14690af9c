"""Runs with a long import in each kind of surrounding code, and the people and faults that interrupt them."""

from collections.abc import Callable
from contextlib import suppress
from typing import Any

from osprotocol import Cancel, Retry, Timeout
from osprotocol.errors import EngineError, InvalidOptionError, RunError
from tests.lab.sim.crossings.blocks import Blocks
from tests.lab.sim.crossings.imports import ITEM_MS, LONG_STEPS
from tests.lab.sim.crossings.office import Office
from tests.lab.sim.crossings.operations import Work, argument_of
from tests.lab.sim.crossings.rules import TASKS
from tests.lab.sim.crossings.runs import Run
from tests.lab.sim.node import Node

LONG_IMPORT = "event.long_import"
_RUNS = 3
_SURROUNDINGS = (
    *("finally", "finally", "except", "except", "child", "child"),
    *("saga", "gather", "race", "host", "sequence"),
)
_STRIKES = ("none", "none", "cancel", "cancel", "cancel", "force", "pause", "fork", "kill", "stop")


class LongImports:
    """Starts such runs, strikes each in the middle of its import, and retries it.

    Args:
        stop: shuts a worker down.
    """

    def __init__(self, office: Office, stop: Callable[[Node], None]) -> None:
        self._office, self._chance, self._ledger, self._stop = office, office.chance, office.ledger, stop

    async def provoke(self) -> None:
        """Let all of that happen."""
        for done in [self._office.spawn(self._follow_one()) for _ in range(_RUNS)]:
            await done

    # ------------------------------------------------------------------ programs

    def _work(self, kind: str, **more: Any) -> Work:
        return {"kind": kind, "label": f"{self._chance.getrandbits(24):06x}", "features": [], "options": {}, **more}

    def _short_step(self) -> Work:
        return self._work("step", step="plain", ms=self._chance.choice((0, 50, 150)), failures=0)

    def _import(self) -> Work:
        chance = self._chance
        count = chance.choice((6, 12, 16, 30))
        work = self._work(chance.choice(("step", "step", "step", "map")), step=chance.choice(LONG_STEPS))
        work |= {"ms": count * ITEM_MS, "failures": chance.choice((0, 1, 1, 2))}
        traits = {"is_deaf": (0.7, True), "stalls": (0.3, chance.randrange(count)), "is_slow": (0.2, 1)}
        return work | {name: value for name, (share, value) in traits.items() if chance.random() < share}

    def _surround(self, work: Work, how: str) -> Work:
        chance = self._chance
        match how:
            case "finally":
                return self._work("sequence", inner=[work], unlock_ms=chance.choice((0, 150, 350)))
            case "except":
                return self._work("guard", inner=[work], ms=chance.choice((0, 150)), is_handled=chance.random() < 0.2)
            case "child":
                return self._work("delegate", inner=[work | {"is_free": True}])
            case "saga" if "'saga'" not in str(work):
                return Blocks(chance, 0).enclosing([work])
            case "race":
                return self._work(how, inner=[work, self._work("sleep", ms=chance.choice((100, 500)))])
            case "gather" | "host":
                beside = self._work("sequence", inner=[self._short_step() for _ in range(3)])
                return self._work(how, inner=[work, beside])
        return self._work("sequence", inner=[self._short_step(), work, self._short_step()])

    def _program(self, work: Work) -> list[Work]:
        chance = self._chance
        surroundings = chance.sample(_SURROUNDINGS, chance.choice((0, 1, 1, 2, 2, 3)))
        if work["failures"] and chance.random() < 0.2:  # a child fails for good, and its parent cleans up
            work, surroundings = work | {"failures": 3}, ["child", chance.choice(("finally", "except"))]
        for how in surroundings:
            # Hosted code can have no saga, and a stopped branch does not wait for its cleanups.
            if how != "host" or not ("unlock_ms" in str(work) or "'saga'" in str(work)):
                work = self._surround(work, how)
        program = [work]
        if chance.random() < 0.2:
            program.insert(chance.randint(0, 1), self._work("continue_with", beside=[]))
        if "event.deploy" in self._office.draw.features and chance.random() < 0.3:
            program[0]["greeting_ms"] = 12 * ITEM_MS  # an import whose argument a deploy changes
        program[0]["is_free"] = True
        return program

    def _options(self) -> dict[str, Any]:
        chance = self._chance
        on_timeout: Any = chance.choice(("fail", "cancel"))
        options = {
            "retry": (0.4, Retry(attempts=chance.choice((1, 2)), delay_ms=chance.choice((0, 150)))),
            "cancel": (0.3, Cancel(graceful_timeout_ms=120)),
            "timeout": (0.15, Timeout(ms=chance.randrange(300, 900), on_timeout=on_timeout)),
        }
        return {name: option for name, (share, option) in options.items() if chance.random() < share}

    # ------------------------------------------------------------------ people and faults

    async def _follow_one(self) -> None:
        office, work = self._office, self._import()
        is_killed_late = self._chance.random() < 0.15
        if is_killed_late:  # only then does a kill show whether checkpoints are stored on the way
            work |= {"ms": 36 * ITEM_MS, "failures": 0}
        if self._chance.random() < 0.15:
            run = await office.start(self._chance.choice(TASKS), argument_of(work), {}, [LONG_IMPORT])
        else:
            run = await office.start("sim.part", self._program(work), self._options(), [LONG_IMPORT])
        if is_killed_late:
            await office.nap(1_300, 1_700)
            await self._strike(run, "kill")
        has_cleanup = any(word in str(run.inputs[0]) for word in ("unlock_ms", "'guard'"))
        for _ in range(3):
            await office.nap(100, self._chance.choice((300, 800, 1_400)))
            with suppress(EngineError, RunError):
                is_cut = has_cleanup and self._chance.random() < 0.35
                await (self._cut_cleanup_off(run) if is_cut else self._strike(run, self._chance.choice(_STRIKES)))
            await office.find(lambda run=run: [run] if run.is_final else [])  # type: ignore[misc]
            if run.status == "completed":
                return
            children = [child for child in self._children(run) if child.status in ("failed", "cancelled")]
            if children and self._chance.random() < 0.2:
                await self._retry(self._chance.choice(children))
                await office.nap(0, 400)
            run = await self._retry(run)

    def _children(self, run: Run) -> list[Run]:
        return [other for other in self._ledger.books.runs.values() if run in other.ancestry[1:]]

    async def _retry(self, run: Run) -> Run:
        execution = await (await self._office.handle(run)).retry(by="olaf")
        self._ledger.note(execution.id, LONG_IMPORT)
        return self._ledger.books.runs[execution.id]

    async def _strike(self, root: Run, how: str) -> None:
        office, ledger = self._office, self._ledger
        run = self._chance.choice([root, root, *(child for child in self._children(root) if not child.is_final)])
        execution = await office.handle(run)
        workers = [
            node
            for node in office.world.nodes
            if node.number == run.worker and node.is_member and node not in ledger.stopping
        ]
        match how:
            case "cancel" | "force" | "pause":
                await office.interrupt(execution, how, longest_pause_ms=300)
            case "fork":
                with suppress(InvalidOptionError):
                    await execution.fork(by="olaf")
            case "kill" if workers:
                workers[0].die()
            case "stop" if workers:
                self._stop(workers[0])

    async def _cut_cleanup_off(self, run: Run) -> None:
        """End a run by force as soon as its cleanup has begun, which may then have no record."""
        if self._chance.random() < 0.5:
            await self._strike(run, "cancel")
        await self._office.find(
            lambda: [run] if run.is_final or any(label.startswith(("unlock", "drop")) for label in run.begun) else []
        )
        for how in ("kill", "force") if self._chance.random() < 0.3 else ("force",):
            await self._strike(run, how)
