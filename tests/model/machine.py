"""A state machine: limits, schedules and messages, with bursts, cancel, retry, prune, children, chapters and deploys.

After each action, what a client sees of all runs has to be one of the outcomes that the model allows.
"""

import asyncio
import itertools
import logging
from collections import Counter
from collections.abc import Awaitable, Callable
from datetime import datetime, timedelta
from typing import Any, TypeVar

import pytest
from hypothesis import event, settings
from hypothesis import strategies as st
from hypothesis.stateful import RuleBasedStateMachine, initialize, precondition, rule, run_state_machine_as_test

from osprotocol import RunSnapshot
from osprotocol.errors import InvalidTransitionError
from osprotocol.testing.clock import START
from tests.conformance.scenarios.embedded import EmbeddedHarness
from tests.model import model
from tests.model.model import OWN, Message, Name, Rule, Run, Seen, UndecidedError, World
from tests.model.program import Program, limit_of

T = TypeVar("T")
_MOST_RUNS = 10
"""Unfinished ones. With more, the model has too many orders to try."""
_NUMBERS = [(1, None), (2, None), (1, None), (3, None), (None, 1), (None, 2), (1, 2), (2, 3)]
RULES = st.sampled_from(
    [
        Rule(runs, starts, when_full, name, is_keyed)
        for (runs, starts), when_full, name, is_keyed in itertools.product(
            _NUMBERS, ("wait", "join", "cancel", "replace"), ("shared", None), (False, True)
        )
    ]
    + [None] * 16
) | st.sampled_from([Rule(1, None, when_full, "shared", True) for when_full in ("wait", "join", "cancel")])
WORKFLOWS, ACCOUNTS, KEYS = st.sampled_from("ab"), st.sampled_from("xy"), st.sampled_from(("k1", "k2"))
IDS = st.sampled_from((None, None, "first", "second"))
WHICH = st.integers(0, 11)
ORDERS = st.sampled_from(
    (
        "finish",
        "fail",
        "chapter",
        "listen k1",
        "listen k2",
        "child a x",
        "child a y",
        "child b x",
        "child b y",
        "finish",
        "fail",
    )
)
SETBACKS = st.tuples(st.sampled_from(("cancel", "fail")), st.sampled_from(("nothing", "cleanup", "prune", "a week")))
THEN = st.lists(SETBACKS, max_size=1)
"""What happens next to a run that an action has made. Left to chance, such sequences would be rare."""


def _waits_for_order(run: Run) -> bool:
    return run.status == "running" and run.doing == "wait"


def _seconds(moment: datetime) -> int:
    return round((moment - START).total_seconds())


class Automation(RuleBasedStateMachine):
    """One engine, and the worlds of the model that fit all that it has shown so far."""

    def __init__(self, new_harness: Callable[..., EmbeddedHarness]) -> None:
        super().__init__()
        self._new_harness = new_harness
        self._runner = asyncio.Runner()
        self._numbers = itertools.count()
        self._names: dict[str, Name] = {}
        self._tries = Counter[str]()
        self._week = 0
        self.harness: EmbeddedHarness | None = None
        self.worlds: list[World] = []

    @initialize(limit=RULES, always_park=st.booleans(), accounts=st.lists(ACCOUNTS, min_size=1, max_size=3))
    def begin(self, limit: Rule | None, always_park: bool, accounts: list[str]) -> None:
        self.h = self.harness = self._new_harness(always_park=always_park)
        self.program = Program(self.h)
        self.program.deploy(limit)
        self._do(self.h.__aenter__())
        self.worlds = [World(limit)]
        self.burst([("a", account) for account in accounts])

    def teardown(self) -> None:
        if self.harness is not None:
            self._do(self.harness.__aexit__())
        self._runner.close()

    # --------------------------------------------------------------------- comparing

    def _do(self, doing: Awaitable[T]) -> T:
        async def main() -> T:
            return await doing

        return self._runner.run(main())

    async def _look(self) -> list[Seen]:
        await self.h.settle()
        return [self._seen(run) for run in reversed([run async for run in self.h.client.runs()])]

    def _seen(self, run: RunSnapshot) -> Seen:
        if run.id not in self._names:
            tick = run.labels.get("scheduled-at")
            work = f"tick {_seconds(datetime.fromisoformat(tick))}" if tick else run.labels["work"]
            self._names[run.id] = work, self._tries[work]
            self._tries[work] += 1
        is_running = run.status in ("in-progress", "awaiting")
        status = "cancelling" if run.cancelling else "running" if is_running else run.status.value
        if status == "pending":
            # The next start under a rate is a `start_at` too, so a label has the one that was asked for.
            is_later = run.start_at and run.start_at > self.h.now() and str(run.start_at) == run.labels.get("due")
            status = "delayed" if is_later else "queued"
        received, at = self.program.seen[run.id] if status in ("running", "completed") else (None, None)
        is_stuck = run.stuck is not None and " is paused;" not in run.stuck  # the model knows only deadlocks
        return Seen(self._names[run.id], status, is_stuck, received, at and _seconds(at))

    def _check(self, allowed: Callable[[], list[World]], answers: list[str] | None = None) -> None:
        """Keep the worlds that look like the engine. If the model cannot tell, the rest of the example is skipped."""
        seen = self._do(self._look())
        try:
            worlds = allowed()
        except UndecidedError:
            event("ended early: the model cannot tell")
            self.worlds = []
            return
        named = None if answers is None else tuple(self._names[run_id] for run_id in answers)
        self.worlds = [world for world in worlds if world.seen() == seen and named in (None, world.answers)]
        if not self.worlds:
            assert (seen, named) == (worlds[0].seen(), None if named is None else worlds[0].answers)
        if any(run.is_stuck for run in seen):
            event("a deadlock")

    def _commanded(self, *commands: tuple[Any, ...], answers: list[str] | None = None) -> None:
        def give(world: World) -> None:
            world.commands, world.answers = commands, ()

        self._check(lambda: model.outcomes(self.worlds, give), answers)

    def _runs(self, fits: Callable[[Run], object]) -> list[Run]:
        return [run for world in self.worlds[:1] for run in world.runs if not run.is_deleted and fits(run)]

    def _unfinished(self) -> list[Run]:
        return self._runs(lambda run: run.is_active)

    def _retryable(self) -> list[Run]:
        """Top runs that failed or were cancelled, and have no retry."""
        ended = self._runs(lambda run: run.status in ("failed", "cancelled") and run.parent is None)
        return [run for run in ended if self.worlds[0].newest(run.name[0]) is run]

    def _has_room(self) -> bool:
        return bool(self.worlds) and len(self._unfinished()) < _MOST_RUNS

    def _call(self, run: Run, method: str, *arguments: Any, **options: Any) -> None:
        async def call() -> None:
            run_id = next(run_id for run_id, name in self._names.items() if name == run.name)
            await getattr(await self.h.client.get(run_id), method)(*arguments, **options)

        self._do(call())

    def _labelled(self, workflow: str, delay: int = 0, **options: Any) -> tuple[str, Any]:
        work, due = f"work {next(self._numbers)}", self.h.now() + timedelta(seconds=delay)
        labels = {"work": work, "due": str(due)}
        return work, self.program.workflows[workflow].with_options(labels=labels, start_at=delay or None, **options)

    # ------------------------------------------------------------------------ starts

    @precondition(_has_room)
    @rule(starts=st.lists(st.tuples(WORKFLOWS, ACCOUNTS), min_size=1, max_size=3))
    def burst(self, starts: list[tuple[str, str]]) -> None:
        """Starts that arrive together behave as if they came one after the other."""
        labelled = [(*self._labelled(workflow), workflow, account) for workflow, account in starts]

        async def start() -> list[str]:
            runs = await asyncio.gather(*[self.h.client.start(flow, account) for _, flow, _, account in labelled])
            return [run.id for run in runs]

        ids = self._do(start())
        self._commanded(*[("start", work, workflow, account) for work, _, workflow, account in labelled], answers=ids)

    @precondition(_has_room)
    @rule(workflow=WORKFLOWS, account=ACCOUNTS, how=st.sampled_from(("later", "later", "own limit", "many")), then=THEN)
    def start_otherwise(self, workflow: str, account: str, how: str, then: list[tuple[str, str]]) -> None:
        delay, own = 50 if how == "later" else 0, OWN if how == "own limit" else None
        work, flow = self._labelled(workflow, delay, limit=limit_of(own))
        if how == "many":
            self._do(self.h.client.start_many(flow, [account]))
            self._commanded(("start_queued", work, workflow, account))
        else:
            self._do(self.h.client.start(flow, account))
            self._commanded(("start", work, workflow, account, delay, own))
        self._stop_and_retry(work, then)

    @precondition(_has_room)
    @rule(workflow=WORKFLOWS, then=THEN)
    def cross(self, workflow: str, then: list[tuple[str, str]]) -> None:
        """A run of each account starts a child for the other account."""
        self.burst([(workflow, "x"), (workflow, "y")])
        work = ""
        for own, other in ("xy", "yx"):
            for run in self._runs(lambda run, own=own: run.account == own and _waits_for_order(run))[:1]:
                self._send(run, f"child {workflow} {other}")
                work = run.name[0]
        self._stop_and_retry(work, then)

    # ---------------------------------------------------------------------- messages

    @precondition(_unfinished)
    @rule(orders=st.lists(st.tuples(WHICH, ORDERS, IDS), min_size=1, max_size=4))
    def send_orders(self, orders: list[tuple[int, str, str | None]]) -> None:
        for which, order, message_id in orders:
            if runs := self._unfinished():
                self._send(runs[which % len(runs)], order, message_id)

    @precondition(_has_room)
    @rule(children=st.lists(st.tuples(WORKFLOWS, ACCOUNTS), min_size=1, max_size=3), is_chain=st.booleans())
    def start_children(self, children: list[tuple[str, str]], is_chain: bool) -> None:
        """Of several runs, which may then wait for each other; or each of the one before."""
        for workflow, account in children:
            if runs := self._runs(_waits_for_order):
                self._send(runs[-1 if is_chain else 0], f"child {workflow} {account}")

    def _send(self, run: Run, order: str, message_id: str | None = None) -> None:
        value = f"{order} #{next(self._numbers)}"
        self._call(run, "send", "order", value, id=message_id)
        self._commanded(("send", Message(run.name[0], message_id, value)))

    @precondition(lambda self: self.worlds)
    @rule(key=KEYS, message_id=IDS)
    def send_news(self, key: str, message_id: str | None) -> None:
        """An id with a key is only sure to be known for seven days, so each week has its own."""
        value, message_id = f"news #{next(self._numbers)}", message_id and f"{message_id} {self._week}"
        self._do(self.h.client.send("order", value, key=key, id=message_id))
        self._commanded(("send", Message(key, message_id, value)))

    # ---------------------------------------------------------------------- steering

    @precondition(_unfinished)
    @rule(which=WHICH, then=st.none() | WORKFLOWS)
    def cancel(self, which: int, then: str | None) -> None:
        runs = self._unfinished()
        run = runs[which % len(runs)]
        self._call(run, "cancel")
        self._commanded(("cancel", run.name))
        if then and self.worlds:
            self.burst([(then, run.account)])

    @precondition(_retryable)
    @rule(which=WHICH)
    def retry(self, which: int) -> None:
        runs = self._retryable()
        self._retry(runs[which % len(runs)])

    @precondition(lambda self: self._runs(lambda run: run.is_active and run.parent is None))
    @rule(which=WHICH, rounds=st.lists(SETBACKS, min_size=1, max_size=3))
    def stop_and_retry(self, which: int, rounds: list[tuple[str, str]]) -> None:
        """One piece of work fails or is cancelled several times. Its last retry asks for a message from before."""
        runs = self._runs(lambda run: run.is_active and run.parent is None)
        work = runs[which % len(runs)].name[0]
        self.send_news("k1", None)
        self._stop_and_retry(work, rounds)
        for run in self._runs(lambda run: run.is_active and run.name[0] == work):
            self._send(run, "listen k1")

    def _stop_and_retry(self, work: str, rounds: list[tuple[str, str]]) -> None:
        for how, meanwhile in rounds:
            for run in self._runs(lambda run: run.is_active and run.name[0] == work):
                if how == "cancel":
                    self._call(run, "cancel")
                    self._commanded(("cancel", run.name))
                else:
                    self._send(run, "fail")
            if self.worlds and meanwhile != "nothing":
                self.a_week_passes() if meanwhile == "a week" else self.time_passes(6)
            for run in self._retryable():
                if run.name[0] == work:
                    self._retry(run)
            if self.worlds and meanwhile == "prune":
                self.prune()

    def _retry(self, run: Run) -> None:
        if self.worlds[0].is_busy_below(run):
            with pytest.raises(InvalidTransitionError, match="try again when"):
                self._call(run, "retry")
        else:
            self._call(run, "retry")
            self._commanded(("retry", run.name))

    @precondition(lambda self: 0 < len(self._retryable()) < _MOST_RUNS // 2)
    @rule()
    def retry_all(self) -> None:
        commands = [("retry", run.name) for run in self._retryable() if not self.worlds[0].is_busy_below(run)]
        results = self._do(self.h.client.retry_many(status=["failed", "cancelled"]))
        assert [self._names[result.run_id] for result in results if result.ok] == [name for _, name in commands]
        self._commanded(*commands)

    @precondition(lambda self: self._runs(lambda run: run.status in ("queued", "delayed")))
    @rule()
    def pause_or_resume_all_that_wait(self) -> None:
        waiting = self._runs(lambda run: run.status in ("queued", "delayed"))
        is_paused = any(run.is_paused for run in waiting)
        self._do((self.h.client.resume_many if is_paused else self.h.client.pause_many)(status="pending"))
        self._commanded(*[("set_paused", run.name, not is_paused) for run in waiting])

    @precondition(lambda self: self._runs(lambda run: not run.is_active))
    @rule()
    def prune(self) -> None:
        """The engine chooses, within bounds. What it deletes must change nothing for the other runs."""
        self.time_passes(1)
        if not self.worlds:
            return
        self._do(self.h.client.prune(older_than=timedelta(0)))
        left = {run.name for run in self._do(self._look())}
        gone = self._runs(lambda run: run.name not in left)
        assert [run.name for run in gone if run.is_active] == []
        assert self._runs(lambda run: run.name in left and self.worlds[0].must_be_pruned(run)) == []
        if self.worlds:
            self._commanded(*[("delete", run.name) for run in gone])

    # --------------------------------------------------------------------- schedules

    @precondition(_has_room)
    @rule(overlap=st.sampled_from(("skip", "cancel", "allow")), then=THEN)
    def schedule(self, overlap: Any, then: list[tuple[str, str]]) -> None:
        """Set or resume the schedule, and let two of its times pass."""

        async def schedule() -> None:
            run = self.h.client.create_run(self.program.workflows["a"], "x")
            made = await self.h.client.schedule("minutely", "* * * * *", run, overlap=overlap)
            if made.info.paused_at is not None:
                await made.resume()

        self._do(schedule())
        self._commanded(("set_schedule", overlap))
        self.time_passes(60)
        for run in self._runs(lambda run: run.tick is not None)[-1:]:
            self._stop_and_retry(run.name[0], then)
        self.time_passes(60)

    @precondition(lambda self: self._has_room() and self.worlds[0].overlap)
    @rule(back=st.sampled_from((30, 130)), ahead=st.sampled_from((0, 90)), prunes=st.booleans())
    def backfill(self, back: int, ahead: int, prunes: bool) -> None:
        for run in self._runs(lambda run: prunes and run.tick is not None and run.is_active)[-1:]:
            self._send(run, "finish")
            self.prune()
        if not self.worlds:
            return
        now, (schedule,) = self.h.now(), self._do(self.h.client.schedules())
        self._do(schedule.backfill(now - timedelta(seconds=back), now + timedelta(seconds=ahead)))
        self._commanded(("backfill", _seconds(now) - back, _seconds(now) + ahead))

    def _pause_schedule(self) -> None:
        if self.worlds[0].next_tick is not None:
            self._do(self._do(self.h.client.schedules())[0].pause())
            self._commanded(("pause_schedule",))

    # -------------------------------------------------------------- time and deploys

    @rule(seconds=st.sampled_from((6, 60, 45, 100)))
    def time_passes(self, seconds: int) -> None:
        if self.worlds and not self._has_room():
            self._pause_schedule()
        if self.worlds:
            self._do(self.h.advance(seconds))
            self._check(lambda: model.after(self.worlds, seconds))

    @precondition(lambda self: self.worlds)
    @rule()
    def a_week_passes(self) -> None:
        """The next message deletes those that no run can need."""
        self._pause_schedule()
        self.time_passes(8 * 86_400)
        self._week += 1
        if self.worlds:
            self.send_news("k0", None)

    @precondition(lambda self: self.worlds)
    @rule(limit=RULES, downtime=st.sampled_from((1, 1, 130)))
    def deploy(self, limit: Rule | None, downtime: int) -> None:
        async def deploy() -> None:
            await self.h.client.close()
            self.h.set_clock(self.h.now() + timedelta(seconds=downtime))
            self.program.deploy(limit)
            self.h.client = await self.h.connect()

        self._do(deploy())
        self._check(lambda: model.outcomes(self.worlds, lambda world: world.deploy(limit, downtime)))

    @precondition(_has_room)
    @rule(workflow=WORKFLOWS, account=ACCOUNTS, count=st.integers(2, 3), pause=st.sampled_from((60, 110)))
    def start_in_downtime(self, workflow: str, account: str, count: int, pause: int) -> None:
        """A program goes on starting runs while no worker is running."""
        self._pause_schedule()
        works: list[str] = []

        async def start() -> None:
            for _ in range(count):
                await self.h.client.close()
                # Runs that two processes start in one instant may be listed in either order.
                self.h.set_clock(self.h.now() + timedelta(seconds=1))
                self.h.client = await self.h.connect(worker=False)
                work, flow = self._labelled(workflow)
                works.append(work)
                await self.h.client.start_many(flow, [account])
                self.h.set_clock(self.h.now() + timedelta(seconds=pause))
            await self.h.client.close()
            self.h.client = await self.h.connect()

        if self.worlds:
            self._do(start())
            self._check(
                lambda: model.outcomes(self.worlds, lambda one: one.start_in_downtime(works, workflow, account, pause))
            )


def compare(new_harness: Callable[..., EmbeddedHarness], *, examples: int, steps: int) -> None:
    """Run the state machine on an engine."""
    logging.disable(logging.ERROR)  # runs fail on purpose
    try:
        chosen = settings(max_examples=max(1, examples), stateful_step_count=steps)
        run_state_machine_as_test(lambda: Automation(new_harness), settings=chosen)
    finally:
        logging.disable(logging.NOTSET)
