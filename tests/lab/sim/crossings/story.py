"""One world of crossings: its workers and people, its deploys, stops and restores, and its end."""

import asyncio
from collections.abc import Awaitable, Callable
from contextlib import ExitStack, suppress
from functools import partial
from unittest import mock

from osprotocol._definition.hooks import start_hooks, step_hooks
from osprotocol.errors import EngineError, RunError, WorkerNotFoundError
from osprotocol.workflow import known_workflows
from tests.lab.harness import Violation
from tests.lab.sim.crossings import cleanups, rules, undos
from tests.lab.sim.crossings.actions import ACTIONS, start_with_bug
from tests.lab.sim.crossings.blocks import SAGA, Blocks
from tests.lab.sim.crossings.imports import SAVES
from tests.lab.sim.crossings.ledger import Ledger
from tests.lab.sim.crossings.limited_steps import CHANGE
from tests.lab.sim.crossings.long_cleanups import FINAL_TIMEOUT, LONG_CLEANUP, LongCleanups
from tests.lab.sim.crossings.long_imports import LONG_IMPORT, LongImports
from tests.lab.sim.crossings.office import Office
from tests.lab.sim.crossings.operations import argument_of, draw_programs, draw_work
from tests.lab.sim.crossings.options import CALLBACKS, QUEUES, Draw
from tests.lab.sim.crossings.orders import Orders
from tests.lab.sim.crossings.release import ROOTS, WATCHFUL, Code
from tests.lab.sim.crossings.uses import APPROVAL_USES
from tests.lab.sim.disk import the_disk
from tests.lab.sim.node import Node
from tests.lab.sim.step_limits import declaring
from tests.lab.sim.watching import early_timers, late_votes
from tests.lab.sim.world import World

_CHAOS_US = 2_800_000
_CALM_US = 90_000_000
_KEPT_US = 20_000_000
_TURNS = 60_000
_TRIES = 4
_THREADS = 2
_BATCHES = (
    *(
        "_foundation.limits.PAGE_SIZE",
        "_engine.engine._STARTS_PER_COMMIT",
        "_engine.pruning._BATCH_SIZE",
        "_store.restore._BATCH_SIZE",
    ),
    *(
        "_engine.runs.admission._MAX_ADMITTED_PER_COMMIT",
        "_engine.worker.timers._MAX_BATCH_SIZE",
        "_engine.worker.versions._BATCH_SIZE",
    ),
)
"""The sizes that are made so small that a few runs fill them."""
_Job = Callable[[Office], Awaitable[object]]


def _callback(*args: object) -> None:
    """Stands for every callback."""


class Crossing:
    """A world that may use some features. All of its clocks are right."""

    def __init__(self, seed: str, features: frozenset[str]) -> None:
        self.world = world = World(seed)
        self._chance = world.chance
        self._draw = Draw(world.chance, features, _callback)
        self.ledger = Ledger(world, self._draw.slots)
        self._patches = ExitStack()
        self._release = 0
        self._is_fixed = False
        self._workers = world.chance.choice((1, 1, 2))
        self._office: Office | None = None
        self._jobs: list[_Job] = []
        self._down_until_us = 0

    def tell(self) -> None:
        """Let it happen."""
        world = self.world
        for registry in (known_workflows(), start_hooks, step_hooks):
            self._patches.enter_context(mock.patch.dict(registry, clear=True))
        for name in _BATCHES:
            self._patches.enter_context(mock.patch(f"osprotocol.{name}", self._chance.choice((1, 1, 2, 3))))
        self._patches.enter_context(
            mock.patch("osprotocol._runtime.core.pools.threads.max_step_threads", partial(min, _THREADS))
        )
        self._code = Code(self.ledger, self._draw)
        self._patches.enter_context(declaring(self._code.quotas_here))
        world.on_commit, world.on_turn = self.ledger.committed, self._load_code
        the_disk().on_copy = self.ledger.back_up
        self._plan_starts()
        self._plan_events()
        self._supervise()
        world.run(lambda: False, turns=_TURNS, us=_CHAOS_US)
        self._calm_down()

    # ------------------------------------------------------------------ processes

    def _load_code(self, node: Node) -> None:
        known_workflows().update(self._code.release(self._code.release_by_node[node]))

    def _living(self) -> list[Node]:
        return [one for one in self.world.nodes if one.worker and not one.is_dead and one not in self.ledger.stopping]

    def _new_node(self, *, worker: bool) -> Node:
        linger_ms, concurrency = self._chance.choice((0, 100, 1_000)), self._chance.choice((2, 3, 100, 100))
        node = self.world.new_node(worker=worker, linger_ms=linger_ms, concurrency=concurrency)
        node.loop.has_stepped_threads = WATCHFUL in self._draw.features
        node.queues = frozenset(QUEUES)
        if SAVES in self._draw.features:  # so that a deploy cuts imports off
            node.grace_ms = self._chance.choice((100, 100, node.grace_ms))
        self._code.release_by_node[node] = self._release + rules.FIXED * self._is_fixed

        async def connect() -> None:
            try:
                await node.connect()
            except EngineError:
                node.die()

        node.run(connect())
        return node

    def _supervise(self) -> None:
        """Replace the processes that are gone. A new office takes up what the last one had not finished."""
        self.world.after(50_000, self._supervise)
        if self.world.now_us < self._down_until_us:
            return
        for _ in range(self._workers - len(self._living())):
            self._new_node(worker=True)
        if self._office is None or self._office.node.is_dead:
            office = self._office = Office(self.ledger, self._draw, self._code, self._new_node(worker=False))
            for job in (Office.attend, *self._jobs):
                office.spawn(self._do(office, job))

    async def _do(self, office: Office, job: _Job) -> None:
        await office.node.connected.wait()
        await job(office)
        self._jobs.remove(job)

    # ------------------------------------------------------------------ the plot

    def _plan_starts(self) -> None:
        draw = self._draw
        programs = draw_programs(draw, 4)
        if SAGA in draw.features:
            programs = [Blocks(self._chance, 0.3).around(program) for program in programs]
        starts = [(ROOTS[number % 2], program) for number, program in enumerate(programs)]
        for name, work in (*starts, *((name, argument_of(draw_work(draw, "step"))) for name in rules.TASKS)):
            options = draw.options("start", share=0.4)
            start = partial(Office.start, name=name, work=work, options=options, features=draw.take_used())
            job = partial(self._start, start, 600 if name in rules.TASKS else 150, bool(options.keys() & CALLBACKS))
            self._jobs.append(job)
        self._jobs.append(self._start_behind_threads)

    async def _start_behind_threads(self, office: Office) -> None:
        """Start a task that needs a thread when a map has taken them."""
        await office.find(lambda: filter(None, [self.ledger.has_slow_threads]))
        office.spawn(office.start("sim.chore", {"label": "late"}, {}, []))

    async def _start(self, start: _Job, within_ms: int, has_callbacks: bool, office: Office) -> None:
        await office.nap(0, within_ms)
        if has_callbacks:  # they need a process that is a worker
            office = Office(self.ledger, self._draw, self._code, await self._a_worker(office))
        office.spawn(start(office))

    async def _a_worker(self, office: Office) -> Node:
        return await office.find(lambda: (one for one in self._living() if one.connected.is_set()))

    def _plan_events(self) -> None:
        events: dict[str, _Job] = {
            "event.deploy": self._deploy,
            "event.clean_stop": self._stop_one,
            "event.kill": self._kill,
            "event.failed_commits": self._fail_commits,
            "client.evict": self._evict,
            "client.backup": self._back_up,
            "event.fix": self._fix,
            LONG_IMPORT: lambda office: LongImports(office, self._stop).provoke(),
            LONG_CLEANUP: lambda office: LongCleanups(office, self._stop, self._deploy).cancel_runs(),
            FINAL_TIMEOUT: lambda office: LongCleanups(office, self._stop, self._deploy).let_runs_time_out(),
        }
        for feature, job in {**ACTIONS, **events}.items():
            if feature in self._draw.features:
                self._jobs.append(partial(self._try, feature, job))
        if APPROVAL_USES in self._draw.features:
            self._jobs.append(lambda office: Orders(office, self._stop).provoke())

    async def _try(self, feature: str, job: _Job, office: Office) -> None:
        """Do something after a while, and again if it did not come about."""
        await office.nap(50, self._chance.choice((300, 300, 10 * len(self._draw.features))))  # small worlds end early
        for _ in range(_TRIES):
            if any(feature in happened for happened in self.ledger.meetings.features_by_run.values()):
                return
            with suppress(EngineError, RunError):
                await job(office)
            await office.nap(20, 100)

    def _strike(self, feature: str, node: Node | None = None) -> None:
        for run in self.ledger.unfinished():
            if node is None or run.worker == node.number:
                self.ledger.note(run.id, feature)

    def _stop(self, node: Node) -> None:
        async def close() -> None:
            await node.connected.wait()
            since_us = self.ledger.stopping.setdefault(node, self.world.now_us)
            node.grace_ends_us = since_us + node.grace_ms * 1_000
            with suppress(EngineError):
                await node.client.close()
            node.die()

        node.run(close())

    async def _stop_one(self, office: Office) -> None:
        node = await self._a_worker(office)
        if self._draw.features & {"step.at_most_once", "task.at_most_once"}:
            await self._an_intent(node)
        self._strike("event.clean_stop", node)
        self._stop(node)

    async def _an_intent(self, node: Node) -> None:
        """Wait a while for the worst instant to stop: a step's start is committed, and its function not yet called."""
        self.ledger.on_intent = lambda by: self._stop(node) if by is node else None
        for _ in range(10):
            if node in self._living():
                await asyncio.sleep(0.05)

    async def _deploy(self, office: Office) -> None:
        for release, feature in ((1, "event.deploy"), (0, "event.rollback")):
            if feature in self._draw.features:
                self._release = release
                self._strike(feature)
                if CHANGE in self._draw.features:
                    self._strike(CHANGE)
                for node in self._living():
                    self._stop(node)
                    await office.nap(0, 200)
                await office.nap(200, 700)

    async def _fix(self, office: Office) -> None:
        """Deploy the fix of a bug while its block rolls back."""
        run = await start_with_bug(office)
        await office.find(lambda: [run] if run.sagas.must_fail or run.is_final else [])
        await office.nap(0, 150)
        self._is_fixed = True
        self._strike("event.fix")
        for node in self._living():
            self._chance.choice((self._stop, Node.die))(node)

    async def _kill(self, office: Office) -> None:
        node = await self._a_worker(office)
        self._strike("event.kill", node)
        node.die()

    async def _fail_commits(self, office: Office) -> None:
        self.ledger.has_failed_commits = True
        for later in self._chance.sample(range(1, 12), 3):
            self.world.faults[self.world.commits + later] = self._chance.choice(("busy", "refused", "unknown"))
        self._strike("event.failed_commits")

    async def _evict(self, office: Office) -> None:
        node = await self._a_worker(office)
        membership = node.engine and node.engine._membership
        if membership and membership.worker_id:
            node.was_evicted = True
            node.stop(100_000)
            with suppress(WorkerNotFoundError):
                await office.client.evict(membership.worker_id)
                self._strike("client.evict", node)
            await office.nap(200, 400)
            self._stop(node)  # the ledger cannot judge the effects of an evicted worker

    async def _back_up(self, office: Office) -> None:
        await office.find(self.ledger.unfinished)
        the_disk().backup_path.unlink(missing_ok=True)
        await office.client.backup(the_disk().backup_path)
        self._strike("client.backup")
        if "event.restore" in self._draw.features:
            self.world.after(self._chance.randrange(200_000, 900_000), self._restore)

    def _restore(self) -> None:
        if self.world.is_calm:
            return
        for node in self.world.nodes:
            node.die()
        the_disk().restore()
        self.ledger.restore()
        self._strike("event.restore")
        self._down_until_us = self.world.now_us + self._chance.choice((0, 300_000))

    # ------------------------------------------------------------------ the end

    def _calm_down(self) -> None:
        world = self.world
        world.is_calm = True
        if self._office is not None:
            self._office.node.die()
        self._jobs = [Office.bring_to_an_end]
        if not world.run(lambda: not self._jobs, turns=_TURNS, us=_CALM_US) and not world.problems:
            left = [
                (str(run), run.status, [one.prompt for one in run.open_requests]) for run in self.ledger.unfinished()
            ]
            world.wrong(f"runs do not come to an end with a live worker and people who answer: {left}")
        world.run(lambda: False, turns=_TURNS, us=200_000)
        if not world.problems:
            self.ledger.meter.check_nothing_is_left()

    def check(self) -> None:
        """Check what has to be true when everything is over.

        Raises:
            Violation: it is not.
        """
        world, ledger = self.world, self.ledger
        if not world.problems:
            ledger.look()
            ledger.report(*late_votes(world), *early_timers(world))
            ledger.report(*rules.forgotten_replies(ledger), *rules.dropped_answers(ledger))
            ledger.report(*rules.remaining_parts(ledger), *cleanups.unreported(ledger))
            ledger.report(*undos.unlisted_undos(ledger), *ledger.warehouse.leftovers())
        if not world.problems and self._draw.features & {"task.keep", "workflow.keep"}:
            self._outlast_keep()
            ledger.report(*ledger.warehouse.leftovers())
        if not world.problems and "client.delete" not in self._draw.features:  # that dismisses a failure
            ledger.report(*rules.miscounted_failures(ledger))
        if world.problems:
            raise Violation("; ".join(world.problems[:5]))

    def _outlast_keep(self) -> None:
        """After their time, workers have deleted the families whose root has `keep`, and no other runs."""
        world, ledger, before = self.world, self.ledger, self.ledger.runs()
        for _ in range(max((len(run.lineage) for run in before), default=0)):  # a source may wait for its retry
            for node in world.nodes:
                node.set_clock(_KEPT_US)
            world.run(lambda: False, turns=_TURNS, us=1_500_000)
        left = ledger.runs()
        for run in before:
            root = run.ancestry[-1]
            is_from_child = any(one.parent for one in root.lineage)  # then it has no `keep`, like its source
            if not is_from_child and ("keep" in ledger.definitions[root.workflow][0]) == (run in left):
                world.wrong(
                    f"{run} is still there after its time" if run in left else f"{run} has no keep, and is gone"
                )

    def end(self) -> None:
        """Let go of the world."""
        with self._patches:
            self.world.end()
