"""A world whose programs are mostly blocks of `ctx.saga`, and whose operators aim at the blocks and their rollbacks."""

import random
from contextlib import suppress
from functools import partial
from typing import Any

from osprotocol import Cancel, Retry, Timeout
from osprotocol.errors import EngineError, InvalidTransitionError, RunError
from tests.lab.sim.crossings import undos
from tests.lab.sim.crossings.blocks import SAGA, Blocks
from tests.lab.sim.crossings.features import (
    ORDINARY,
    with_checkpoints,
    with_cleanups,
    with_mishaps,
    with_needs,
    with_step_limits,
)
from tests.lab.sim.crossings.office import Office
from tests.lab.sim.crossings.operations import FINALLY, KINDS, Work, draw_programs
from tests.lab.sim.crossings.runs import Run
from tests.lab.sim.crossings.story import Crossing

_ALWAYS = ("client.start", "ctx.step", SAGA)
_OFTEN = (
    *(f"ctx.{kind}" for kind in KINDS),
    *("step.retry", "step.at_most_once", "run.fork", "run.reject", "event.deploy", FINALLY),
)
_STRIKES = ("cancel", "cancel", "force", "pause", "gate", "kill", "kill", "stop")
_RUNS = 3


def _features_of(
    number: int, mishap_share: float, limit_share: float, checkpoint_share: float, cleanup_share: float
) -> frozenset[str]:
    chance = random.Random(f"saga features {number}")
    rare = chance.choice((0, 0.03, 0.12))
    drawn = [feature for feature in ORDINARY if chance.random() < (0.35 if feature in _OFTEN else rare)]
    features = with_needs([*_ALWAYS, *drawn, chance.choice(("ctx.gather", "ctx.first", "ctx.run"))], chance)
    features = with_step_limits(with_mishaps(features, chance, mishap_share), chance, limit_share)
    return with_cleanups(with_checkpoints(features, chance, checkpoint_share), chance, cleanup_share)


def _drop_hosted_cleanups(program: list[Work], *, is_hosted: bool = False) -> None:
    """These worlds stop many branches, and a stopped branch does not wait for the cleanup of each hosted task."""
    for work in program:
        if is_hosted:
            work.pop("unlock_ms", None)
        _drop_hosted_cleanups(work.get("inner", []), is_hosted=is_hosted or work["kind"] == "host")


class Rollbacks(Crossing):
    """A crossing of `ctx.saga` with a few other features."""

    def __init__(
        self,
        number: int,
        *,
        mishap_share: float = 0.2,
        limit_share: float = 0.2,
        checkpoint_share: float = 0.2,
        cleanup_share: float = 0.2,
    ) -> None:
        features = _features_of(number, mishap_share, limit_share, checkpoint_share, cleanup_share)
        super().__init__(f"rollbacks {number}", features)

    def _plan_starts(self) -> None:
        blocks = Blocks(self._chance, self._chance.choice((0.5, 0.85)))
        for program in draw_programs(self._draw, _RUNS):
            _drop_hosted_cleanups(program)
            work = blocks.around(blocks.with_branches(program) if self._chance.random() < 0.6 else program)
            work[0]["is_free"] = self._chance.random() < 0.8
            start = partial(Office.start, name="sim.letter", work=work, options=self._start_options(), features=[])
            self._jobs.append(partial(self._start, start, 150, False))
        for how in self._chance.choices(_STRIKES, k=self._chance.randint(0, 4)):
            self._jobs.append(partial(self._strike_block, how))
        self._jobs.append(self._retry_all)

    def _start_options(self) -> dict[str, Any]:
        chance = self._chance
        on_timeout: Any = chance.choice(("fail", "fail", "cancel"))
        clock: Any = chance.choice(({}, {"clock": "wall"}))
        options = {
            "timeout": Timeout(ms=chance.randrange(50, 900), on_timeout=on_timeout, **clock),
            "retry": Retry(attempts=chance.choice((1, 2)), delay_ms=chance.choice((0, 150))),
            "cancel": Cancel(graceful_timeout_ms=chance.choice((120, 300, 2_000))),
        }
        return {name: option for name, option in options.items() if chance.random() < 0.35}

    async def _strike_block(self, how: str, office: Office) -> None:
        """Do something to a run that is in a block or rolls one back, or to one of its ancestors."""
        event = self._chance.choice(("saga.started", "saga.rolling-back"))
        await office.nap(0, self._chance.choice((100, 1_000)))
        run = await office.find(lambda: (run for run in self.ledger.unfinished() if event in run.seen))
        await office.nap(0, 100)
        with suppress(EngineError, RunError):
            await self._strike_run(how, self._chance.choice(run.ancestry), office)

    async def _strike_run(self, how: str, run: Run, office: Office) -> None:
        execution = await office.handle(run)
        workers = [node for node in self._living() if node.number == run.worker]
        match how:
            case "cancel" | "force" | "pause":
                await office.interrupt(execution, how, longest_pause_ms=500)
            case "gate":
                office.spawn(execution.wait_for_approval(f"gate {self.world.new_number()}", on_reject="cancel"))
                gate = await office.find(lambda: (asked for asked in run.open_requests if asked.is_gate))
                await office.nap(0, 250)
                await execution.reject("no", request_id=gate.id, by="bob")
            case "kill" if workers:
                workers[0].die()
            case "stop" if workers:
                self._stop(workers[0])

    async def _retry_all(self, office: Office) -> None:
        """Retry each run that fails or is cancelled, and its retry."""
        tried: set[Run] = set()

        def is_due(run: Run) -> bool:
            is_early = run.parent is None and len(run.lineage) <= 2
            return is_early and run.status in ("failed", "cancelled") and run not in tried

        while True:
            run = await office.find(lambda: filter(is_due, self.ledger.books.runs.values()))
            tried.add(run)
            with suppress(EngineError, RunError):
                await self._retry(run, office)

    async def _retry(self, run: Run, office: Office) -> None:
        try:
            await (await office.handle(run)).retry(by="olaf")
        except InvalidTransitionError as error:
            self.ledger.report(undos.needless_rejection(self.ledger, run, error))
        else:
            self.world.mark(f"a {run.status} run was retried after a rollback", "saga.rolled-back" in run.seen)
