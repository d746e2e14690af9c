"""Takes waiting orders through an edit: `osp check`, perhaps the bad deploy, and the deploy that follows the advice."""

import asyncio
import io
import json
import sys
from collections.abc import Awaitable, Callable, Iterator
from contextlib import contextmanager, redirect_stdout
from dataclasses import dataclass, field
from pathlib import Path
from types import ModuleType
from typing import Any
from unittest import mock

import pytest

from osprotocol import step, task, workflow
from osprotocol._foundation.clock import SystemClock
from osprotocol._foundation.ids import Ids
from osprotocol.cli import main
from osprotocol.workflow import known_workflows
from tests.crash.clock import ManualClock
from tests.crash.life import live
from tests.deploys.edits import EDITS, LARGE, SMALL, SOURCE, Edit
from tests.deploys.shop import END, POINTS, Plain, Shop
from tests.oracle.lives import Process
from tests.patience import PATIENCE_S

CASES = [pytest.param(edit, False, id=name) for name, edit in EDITS.items()]
CASES += [pytest.param(edit, True, id=f"{name}, live first") for name, edit in EDITS.items() if edit.stops]
_SLEEP_US = 14 * 86_400 * 1_000_000
_APPROVAL, _SLEEP = POINTS["approval"], POINTS["sleep"]
_MESSAGES = {point: name for name, point in POINTS.items() if point not in (_APPROVAL, _SLEEP)}


@dataclass
class Order:
    """A run.

    Attributes:
        edited_at: the point at which it waited when the code was edited; 0 if it began later.
        point: the first at which its customer has not acted.
        questions: those that were approved.
    """

    number: int
    cents: int
    run_id: str
    edited_at: int = 0
    point: int = 1
    questions: list[tuple[Any, ...]] = field(default_factory=list)


def roll_out(edit: Edit, is_live_first: bool, database: str, folder: Path) -> None:
    """Assert that the check predicts the outcome, that its advice continues every run, and that all ends right."""
    site = _Site(database, folder)
    with site.deployed(SOURCE, Edit.module):
        site.work(site.take_orders)
    for order in site.orders:
        order.edited_at = order.point
    stopping = {one.number for one in site.orders if str(one.point) in edit.stops and one.cents != edit.spares_cents}

    source = edit.source
    if edit.remedy is not None:
        with site.deployed(source, edit.module):
            assert site.predicted().keys() == stopping
            if is_live_first:
                site.work(site.wake_orders, site.take_orders)
                assert site.stopped.keys() == stopping
                assert site.predicted().keys() == stopping
            source = edit.remedy(edit, site.check()[1])

    with site.deployed(source, edit.module):
        assert not site.predicted()
        site.work(site.finish_orders)
    for order in site.orders:
        _judge(order, edit, site.shop)


def _judge(order: Order, edit: Edit, shop: Shop) -> None:
    """An order has the effects of the old code up to the point where it waited, and from there those of the new."""
    old, new = (Plain(source, order.number, order.cents) for source in (SOURCE, edit.source))
    point = order.edited_at
    expected = old.effects[: old.done_by_point[point]] + new.effects[new.done_by_point[point] :]
    assert shop.effects[order.number] == expected, f"{order}: {shop.effects[order.number]} instead of {expected}"
    allowed = [new.questions if point < _APPROVAL else old.questions]
    if point == _APPROVAL and old.questions != new.questions:  # an open request that has changed is asked again
        allowed.append(old.questions + new.questions)
    assert order.questions in allowed, order


class _Site:
    """A database with orders, and the code that is deployed.

    Attributes:
        stopped: by order, the text of its attention request.
    """

    def __init__(self, database: str, folder: Path) -> None:
        self._database, self._folder = database, folder.resolve()
        self._clock = ManualClock(SystemClock().now())  # `osp check` reads the real time
        self._deploys = 0
        self._module: Any = None
        self.shop = Shop()
        self.orders: list[Order] = []
        self.stopped: dict[int, str] = {}

    @contextmanager
    def deployed(self, source: str, name: str) -> Iterator[None]:
        self._deploys += 1
        file = self._folder / str(self._deploys) / f"{name}.py"
        file.parent.mkdir()
        file.write_text(source, encoding="utf-8")
        self._module = sys.modules[name] = ModuleType(name)
        vars(self._module).update(step=step, task=task, workflow=workflow, shop=self.shop, __file__=str(file))
        try:
            with mock.patch.dict(known_workflows(), clear=True):
                exec(compile(source, file, "exec", dont_inherit=True), vars(self._module))
                yield
        finally:
            del sys.modules[name]

    def check(self, *options: str) -> tuple[Any, str]:
        """The exit code and the output of `osp check`."""
        with redirect_stdout(io.StringIO()) as output, pytest.raises(SystemExit) as ended:
            main(["check", self._module.__file__, "--db", self._database, *options])
        return ended.value.code, output.getvalue()

    def predicted(self) -> dict[int, str]:
        """By order, why `osp check` says that it would stop."""
        code, output = self.check("--json")
        number_by_id = {one.run_id: one.number for one in self.orders}
        problems = {number_by_id[one["runId"]]: one["message"] for one in json.loads(output)["stop"]}
        assert code == bool(problems)
        return problems

    def work(self, *scripts: Callable[[Process], Awaitable[None]]) -> None:
        """Start a worker with the deployed code, follow the scripts, and stop it."""

        async def follow(worker: Process) -> None:
            await worker.rest()
            for script in scripts:
                await script(worker)
            await self._note_stopped(worker)

        async def run() -> None:
            await live(Process(self._database, self._clock, linger_ms=0, ids=Ids(self._deploys)), follow)

        asyncio.run(asyncio.wait_for(run(), PATIENCE_S))

    async def take_orders(self, worker: Process) -> None:
        """Bring a large and a small order to each point. A small one needs no approval."""
        places = [(LARGE, point) for point in POINTS.values()]
        places += [(SMALL, point) for point in POINTS.values() if point != _APPROVAL]
        await self._advance(worker, [(await self._start(cents), point) for cents, point in places])

    async def wake_orders(self, worker: Process) -> None:
        self._clock.set(self._clock.now() + _SLEEP_US)
        await self._advance(worker, [(one, one.point + 1) for one in self.orders])

    async def finish_orders(self, worker: Process) -> None:
        await self._note_stopped(worker)
        assert not self.stopped
        for cents in (LARGE, SMALL):
            await self._start(cents)
        await self._advance(worker, [(one, END) for one in self.orders])
        self._clock.set(self._clock.now() + _SLEEP_US)
        await worker.rest()
        for order in self.orders:
            run = await worker.client.get(order.run_id)
            assert run.status == "completed", (order, run.requests, run.snapshot.error)
            stored = [self.shop.results[order.number, what] for what in ("look up", "ask model", "charge")]
            assert await run.result() == stored

    async def _start(self, cents: int) -> Order:
        number = len(self.orders) + 1
        run = await self._module.order.start(self._module.Cart(number=number, cents=cents))
        self.orders.append(Order(number, cents, run.id))
        return self.orders[-1]

    async def _advance(self, worker: Process, goals: list[tuple[Order, int]]) -> None:
        """Act as customers and approvers do, until each order is at its point. Nobody answers an attention request."""
        await worker.rest()
        for point in POINTS.values():
            for order in [order for order, goal in goals if order.point == point < goal]:
                order.point += 1
                if point == _APPROVAL:
                    await self._approve(worker, order)
                elif point in _MESSAGES:
                    await worker.client.send(_MESSAGES[point], None, key=order.run_id)
            await worker.rest()

    async def _approve(self, worker: Process, order: Order) -> None:
        run = await worker.client.get(order.run_id)
        while request := next((one for one in run.requests if one.kind == "approval"), None):
            order.questions.append((request.prompt, request.payload, list(request.approvers)))
            await request.approve(by=request.approvers[0])
            await worker.rest()
            await run.refresh()

    async def _note_stopped(self, worker: Process) -> None:
        requests = [(one, (await worker.client.get(one.run_id)).requests) for one in self.orders]
        self.stopped = {order.number: one.prompt for order, own in requests for one in own if one.kind == "attention"}
