"""Runs that wait for one approval in each kind of surrounding code, and the people and faults that strike them."""

from collections.abc import Callable
from contextlib import suppress
from typing import Any

from osprotocol import Retry
from osprotocol.errors import InvalidOptionError
from tests.lab.sim.crossings.blocks import Blocks
from tests.lab.sim.crossings.office import Office
from tests.lab.sim.crossings.operations import Work, draw_use, draw_work
from tests.lab.sim.crossings.runs import Run
from tests.lab.sim.node import Node

_SURROUNDINGS = ("sequence", "saga", "saga", "host", "gather", "delegate")


class Orders:
    """Starts such runs, ends their workers around the verdict, and retries or forks them.

    Args:
        stop: shuts a worker down.
    """

    def __init__(self, office: Office, stop: Callable[[Node], None]) -> None:
        self._office, self._chance, self._ledger, self._stop = office, office.chance, office.ledger, stop

    async def provoke(self) -> None:
        """Let all of that happen."""
        for doing in (self._follow_verdict, self._follow_verdict, self._interrupt_vote):
            self._office.spawn(doing())

    def _step(self, **more: Any) -> Work:
        return draw_work(self._office.draw, "step") | {"step": "plain", "failures": 0, "options": {}, **more}

    def _around(self, kind: str, *inner: Work) -> Work:
        return self._step(kind=kind, features=[], inner=list(inner))

    async def _start(self, work: Work) -> Run:
        await self._office.nap(0, 300)
        retry = Retry(attempts=self._chance.choice((0, 1)), delay_ms=self._chance.choice((0, 150)))
        return await self._office.start("sim.part", [work | {"is_free": True}], {"retry": retry}, [])

    async def _follow_verdict(self) -> None:
        chance, office = self._chance, self._office
        work = draw_work(office.draw, "wait_for_approval")
        if chance.random() < 0.5:
            work |= {"options": {"timeout": 0.03}, "features": []}
        draw_use(office.draw, work)
        last = self._step(failures=chance.choice((0, 0, 1)))
        match how := chance.choice(_SURROUNDINGS):
            case "saga":
                program = Blocks(chance, 0).enclosing([self._step(), work, last])
            case "delegate":
                program = self._around(how, work | {"is_free": True}, last)
            case _:
                program = self._around(how, work, last)
        run = await self._start(program)
        for _ in range(2):
            await self._strike_at_verdict(run)
            run = await self._repeat(run)

    async def _strike_at_verdict(self, root: Run) -> None:
        def candidates() -> list[Run]:
            family = (run for run in self._ledger.books.runs.values() if root in run.ancestry)
            return [root] if root.is_final else [run for run in family if "request.closed" in run.seen]

        run = await self._office.find(candidates)
        for node in self._office.world.nodes:
            is_its_worker = node.number == run.worker and node.is_member and node not in self._ledger.stopping
            if is_its_worker and not run.is_final and self._chance.random() < 0.5:
                self._chance.choice((self._stop, Node.die, Node.die))(node)

    async def _interrupt_vote(self) -> None:
        """Start a run whose step fails while an approval beside it may have some of its three votes."""
        work = draw_work(self._office.draw, "wait_for_approval") | {"options": {"required": 3}, "features": []}
        failing = self._step(ms=self._chance.choice((150, 200, 350)), failures=1)
        await self._repeat(await self._start(self._around("gather", work, failing)))

    async def _repeat(self, run: Run) -> Run:
        """Wait for the end of a run, and return its retry, or its fork after any of its steps."""
        await self._office.find(lambda: [run] if run.is_final else [])
        execution = await self._office.handle(run)
        if run.status != "completed" and self._chance.random() < 0.7:
            return self._ledger.books.runs[(await execution.retry(by="olaf")).id]
        with suppress(InvalidOptionError):  # a fork cannot keep a part of a saga
            step = self._chance.choice([None, *run.done.values()])
            return self._ledger.books.runs[(await execution.fork(step, by="olaf")).id]
        return self._ledger.books.runs[(await execution.fork(by="olaf")).id]
