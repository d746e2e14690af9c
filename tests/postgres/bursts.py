"""Every feature that the simulation lists, used by many runs at once between a client and a separate worker."""

import asyncio
import random
from dataclasses import replace
from datetime import timedelta
from functools import partial
from pathlib import Path
from types import SimpleNamespace
from typing import Any
from unittest.mock import patch

from osprotocol import (
    Cancel,
    Context,
    Limit,
    Retry,
    RetryLater,
    around_step,
    current_step,
    on_start,
    step,
    task,
    workflow,
)
from osprotocol._engine import pruning
from osprotocol._foundation.ids import Ids
from osprotocol._lifecycle import commands as c
from osprotocol._store.restore import mark_as_backup
from osprotocol.testing import connect
from tests.lab.sim.crossings.features import FEATURES
from tests.lab.sim.crossings.operations import _IMMEDIATE, KINDS, Chapter, draw_work
from tests.lab.sim.crossings.options import OPTIONS, Draw
from tests.lab.sim.crossings.release import HOOKS, IN_STEPS
from tests.postgres.clock import SharedClock
from tests.postgres.harness import SharedClient

SCENARIOS = {}
COVERED = set()
LARGE = "x" * 70_000


def scenario(*features, **variants):
    """Register a scenario with the features that it uses: once, or with the arguments of each variant."""

    def register(function):
        COVERED.update(features)
        for name, arguments in (variants or {"": ()}).items():
            SCENARIOS[f"{function.__name__} {name}".strip()] = lambda burst, given=arguments: function(burst, *given)
        return function

    return register


class DrawAll(Draw):
    """Draws every option. The trips of all add up, so one that does not share them shows."""

    def __init__(self, seed):
        super().__init__(random.Random(seed), FEATURES, lambda *_: None)
        self.slots = 1_000

    def options(self, owner, *, without=(), share=1):
        found = super().options(owner, without=without, share=1)
        COVERED.update(f"{owner}.{name}" for name in found)
        return found | {"starts": 1_000} if "starts" in found else found  # a low rate would make the runs take turns


class Burst:
    """A client, a worker that parks every run that waits, and `size` of everything."""

    def __init__(self, url, size, folder):
        self.url, self.size, self.folder, self.clock = url, size, folder, SharedClock()
        self.clients, self.parks, self._ids = [], True, Ids(0)

    async def connect(self, *, worker=True):
        made = connect(worker=worker, concurrency=1_000, always_park=self.parks)
        client = SharedClient(clock=self.clock, people=made.people, ids=self._ids, path=Path(), settings=made._settings)
        client.url = self.url
        self.clients.append(client)
        await client.open()
        for watcher in client._background_tasks:  # the scripted people, who read each request
            watcher.cancel()
        return client

    async def open(self):
        """Start the worker, now that the code is defined, and return the client."""
        self.client, self.worker = self.clients[0], await self.connect()
        return self.client

    async def each(self, function, items=None):
        found = await asyncio.gather(*map(function, range(self.size) if items is None else items))
        await self.clock.settle()
        return found

    async def start(self, flow, *arguments):
        return await self.each(lambda number: self.client.start(flow, number, *arguments))

    async def pass_time(self, seconds=100):
        self.clock.set(self.clock.moment + timedelta(seconds=seconds))
        await self.clock.settle()

    async def finish(self, runs, status=None, *, answers=True):
        """Answer what the runs wait for, or else let time pass, until all have ended."""
        for _ in range(12):
            await self.clock.settle()
            if all(run.status.is_final for run in runs):
                assert status is None or {run.status for run in runs} == {status}
                return
            requests = [one async for one in self.client.requests()] if answers else []
            await (self.each(self._answer, requests) if requests else self.pass_time())
        raise AssertionError(f"the runs do not end: {next(run.snapshot for run in runs if not run.status.is_final)}")

    async def _answer(self, request):
        run, by = await self.client.get(request.run_id), "bob" if request.responses else "ann"
        if request.kind == "approval":
            await run.approve(request_id=request.id, by=by)
        else:
            await run.respond(9_999 if request.kind == "input" else "retry", request_id=request.id, by=by)


def define(function, decorator=workflow, **options):
    return decorator(name=f"burst.{function.__name__}", **options)(function)


async def act(work: Any = 0, fails: bool = False) -> str:
    for use in IN_STEPS.values():
        use(current_step())
    if fails:
        raise ConnectionError("no answer")
    return "done"


async def echo(value: Any = None, release: int = 0) -> Any:
    return value


async def errand(ctx: Context, work: Any = 0, fails: bool = False) -> None:
    await ctx.step(act, work, fails)
    await ctx.sleep(0.1)


async def signature(ctx: Context, number: int = 0) -> None:
    await ctx.step(echo, number)
    (await ctx.wait_for_approval("Go on?", approvers=["ann", "bob"])).require()


def family():
    child = define(signature)

    async def parent(ctx: Context, number: int) -> None:
        await ctx.run(child, number)

    return define(parent)


_FLOWS = {"alone": (partial(define, signature),), "with a child": (family,)}


@scenario(
    *IN_STEPS,
    "client.start",
    "event.failure",
    **{
        f"of a {owner} {seed}": (owner, DrawAll(seed).options(owner, without=without))
        for owner in ("step", "task", "workflow", "start")
        for seed, without in enumerate((("at_most_once",), ("retry", "limit", "start_at")))
    },
)
async def options(burst, owner, given):
    given = given | {"schedule": "0 0 1 6 *"} if "schedule" in given else given
    drawn = define(act, step, **given) if owner == "step" else None

    async def caller(ctx: Context, number: int, fails: bool) -> None:
        await ctx.step(drawn, number, fails)

    function, decorator = {"step": (caller, workflow), "task": (act, task)}.get(owner, (errand, workflow))
    flow = define(function, decorator, **(given if owner in ("task", "workflow") else {}))

    def start(fails, number):
        named = {name: given[name] for name in given.keys() - {"options", "key"}}
        own = flow.with_options(given["options"], **named, key=f"{fails} {number}") if owner == "start" else flow
        return burst.client.start(own, number, fails)

    await burst.open()
    runs = [*await burst.each(partial(start, False)), *await burst.each(partial(start, True))]
    await burst.pass_time(0.1)
    await burst.finish(runs)
    await burst.pass_time()


@scenario(**{one: (one,) for one in OPTIONS["Limit"]["when_full"]})
async def full_limits(burst, when_full):
    flow = define(signature, limit=Limit(1, starts=5, per_ms=100, key=lambda number: number, when_full=when_full))
    await burst.open()
    await burst.finish([run for _ in range(3) for run in await burst.start(flow)])


@scenario(**{one: (one,) for one in ("fail", "cancel", "continue")})
async def timeouts(burst, action):
    drawn = DrawAll(0).options("workflow")
    flow = define(signature, timeout=replace(drawn["timeout"], on_timeout=action), cancel=drawn["cancel"])
    await burst.open()
    runs = await burst.start(flow)
    await burst.pass_time()
    await burst.finish(runs)


@scenario("event.hang", "event.step_timeout", "current_step.cancelled", timeout=(False,), cancel=(True,))
async def stopped_steps(burst, is_cancelled):
    async def hang(number: int) -> None:
        signals.append(current_step().cancelled)
        await asyncio.Event().wait()

    signals = []
    flow = define(hang, task, timeout=10)
    await burst.open()
    runs = await burst.start(flow)
    if is_cancelled:
        await burst.each(lambda run: run.cancel(), runs)
    await burst.finish(runs, "cancelled" if is_cancelled else "failed")
    assert [signal.is_set() for signal in signals] == [True] * burst.size


@scenario("code.finally", "event.cancel_at_finally")
async def cancel_during_cleanup(burst):
    async def tidy(ctx: Context, number: int) -> None:
        try:
            await ctx.step(echo, number)
        finally:
            await ctx.step(release)
            await ctx.step(echo, "tidied")
        await ctx.sleep(1_000)

    async def release() -> None:
        await may_end.wait()

    flow, may_end = define(tidy), asyncio.Event()
    await burst.open()
    runs = await burst.start(flow)
    await burst.each(lambda run: run.cancel(), runs)
    may_end.set()
    await burst.finish(runs, "cancelled")


@scenario("ctx.saga", **{how: (how,) for how in ("failure", "cancel", "force", "timeout")})
async def rollback(burst, how):
    async def order(ctx: Context, number: int) -> None:
        async with ctx.saga() as saga:
            saga.undo(refund, number)
            await ctx.step(echo, number)
            await ctx.sleep(1 if how == "failure" else 1_000)
            await ctx.step(act, number, True)

    async def refund(number: int) -> None:
        if number not in refused:
            refused.add(number)
            raise ConnectionError("no answer")

    refused = set()
    flow = define(order, timeout=50 if how == "timeout" else None)
    await burst.open()
    runs = await burst.start(flow)
    if how in ("cancel", "force"):
        await burst.each(lambda run: run.cancel(graceful=how == "cancel"), runs)
    await burst.finish(runs)
    if how != "force":
        assert len(refused) == burst.size
        await burst.each(lambda run: run.retry(), runs)


_PROGRAMS = {kind: [draw_work(DrawAll(0), kind)] for kind in KINDS}
_PROGRAMS["step"] += [one for kind in _IMMEDIATE for one in _PROGRAMS.pop(kind)]
_PROGRAMS["map"].append(draw_work(DrawAll(0), "map", finishes=True))


@scenario(
    *(f"ctx.{kind}" for kind in KINDS),
    *("run.approve", "run.respond"),
    **{kind: (program, True) for kind, program in _PROGRAMS.items()},
    **{f"{kind} unanswered": (_PROGRAMS[kind], False) for kind in ("wait_for_approval", "wait_for_input")},
)
async def operation(burst, program, answers):
    ledger = SimpleNamespace(note=lambda *_: None, books=SimpleNamespace(runs={}))
    steps = dict.fromkeys(("plain", "retried", "once", "thread", "slow_thread"), echo)

    async def part(ctx: Context, work: Any = None, items: Any = None, chapter: int = 0) -> None:
        await Chapter(ctx, ledger, steps, flows, items, chapter).run(work, 0)

    flows = {"sim.part": define(part), **dict.fromkeys(("sim.job", "sim.chore"), define(echo, task))}
    await burst.open()
    runs = await burst.each(lambda _: burst.client.start(flows["sim.part"].with_options(by="sam"), program))
    await burst.finish(runs, "completed" if answers else None, answers=answers)


@scenario("run.send", "client.send", "run.call", small=("",), large=(LARGE,))
async def conversation(burst, text):
    async def talk(ctx: Context, number: int) -> str:
        await ctx.wait_for_message("note", str)
        await ctx.wait_for_message("early", str)
        await ctx.wait_for_message("own", str, key=str(number))
        await ctx.wait_for_message("all", str, key="all")
        (await ctx.wait_for_call("add", str)).reply(f"reply {number}{text}")
        return f"result {number}{text}"

    flow = define(talk)
    await burst.open()
    runs = await burst.start(flow)
    for name in ("unread", "early", "note"):
        await burst.each(lambda run, name=name: run.send(name, run.id + text, id="one"), runs)
    await burst.each(lambda number: burst.client.send("own", "word", key=str(number), id="one"))
    await burst.each(lambda _: burst.client.send("all", text, key="all"), [1])
    await burst.each(lambda run: run.call("add", text), runs)
    await burst.each(lambda run: run.result, runs)


@scenario(
    "run.delegate", "run.reassign", "run.reject", "run.retry", "run.retry.again", "run.fork", "client.prune", **_FLOWS
)
async def rejection(burst, make):
    flow = make()
    await burst.open()
    runs = await burst.start(flow)
    asked = await burst.each(burst.client.get, [one.run_id async for one in burst.client.requests()])
    await burst.each(lambda run: run.delegate("dora", by="ann"), asked)
    await burst.each(lambda run: run._execute(c.Reassign("olaf", "bob", "emil", run.requests[0].id)), asked)
    await burst.each(lambda run: run.reject(by="emil"), asked)
    await burst.finish(runs)
    await burst.pass_time()
    for action in (lambda run: run.retry(), lambda run: run.retry(again=True), lambda run: run.fork()):
        await burst.finish(await burst.each(action, runs))
    assert await burst.client.prune(older_than=timedelta(seconds=1)) >= burst.size


@scenario()
async def race_of_messages(burst):
    async def listen(ctx: Context, number: int) -> str:
        await ctx.sleep(1)
        return "".join([(await ctx.first(*(ctx.wait_for_message(name, str) for name in "abc")))[1] for _ in range(3)])

    flow = define(listen)
    await burst.open()
    runs = await burst.start(flow)
    for name in "aba":
        await burst.each(lambda run, name=name: run.send(name, name), runs)
    await burst.finish(runs, "completed")
    assert set(await burst.each(lambda run: run.result, runs)) == {"aba"}


@scenario("run.pause", "run.resume", "run.cancel", "run.cancel.graceful", "client.delete", **_FLOWS)
async def steering(burst, make):
    flow = make()
    await burst.open()
    for graceful in (True, False):
        runs = await burst.start(flow)
        for action in (lambda run: run.pause(), lambda run: run.resume()):
            await burst.each(action, runs)
        await burst.each(lambda run, graceful=graceful: run.cancel(graceful=graceful), runs)
        await burst.finish(runs, "cancelled")
    await burst.each(lambda run: burst.client.delete(run.id), runs)


@scenario(*(f"client.{one}_many" for one in ("start", "pause", "resume", "cancel", "retry")), "client.backup", **_FLOWS)
async def bulk(burst, make):
    flow = make()
    client = await burst.open()
    await client.start_many(flow, range(burst.size))
    for action in (
        client.pause_many,
        client.resume_many,
        client.cancel_many,
        partial(client.retry_many, status="cancelled"),
    ):
        await burst.clock.settle()
        assert [one.ok for one in await action(workflow=flow.name)] == [True] * burst.size
    await client.backup(burst.folder / f"{burst.size}.db")


@scenario("run.retry_now", "bulk.retry_now", *HOOKS)
async def early_retry(burst):
    def around(current):
        yield

    on_start(lambda started: {"tenant": "a"})
    around_step(around)
    flow = define(act, task, retry=Retry(2, delay_ms=60_000))
    await burst.open()
    runs = await burst.start(flow, True)
    await burst.each(lambda run: run.retry_now(), runs)
    assert all([one.ok async for one in burst.client._engine.steer([run.id for run in runs], c.RetryNow("olaf"))])
    await burst.finish(runs, "failed")


@scenario("run.wait_for_approval", "run.wait_for_input")
async def gates(burst):
    flow = define(errand)
    await burst.open()
    runs = await burst.start(flow)
    asked = asyncio.gather(
        *(one for run in runs for one in (run.wait_for_approval("Go?"), run.wait_for_input("?", int)))
    )
    await burst.finish(runs, "completed")
    await asked


@scenario("run.stream")
async def streams(burst):
    async def read(run):
        assert "part" in [item.kind async for item in run.stream()]

    flow = define(act, task, keep_stream=True)
    await burst.open()
    await burst.each(read, await burst.start(flow))


@scenario(*(f"client.{verb}_{kind}" for verb in ("pause", "resume") for kind in ("queue", "workflow")))
async def paused_queue(burst):
    flow = define(errand, limit=Limit(1, key=lambda work, fails=False: work))
    # Pause before the worker starts. A pause polls in real time until each worker has confirmed it.
    client = burst.clients[0]
    await client.pause_queue("default")
    await client.pause_workflow(flow)
    await burst.open()
    runs = await burst.start(flow)
    await client.resume_queue("default")
    await client.resume_workflow(flow)
    await burst.finish(runs, "completed")


@scenario("client.schedule", *(f"schedule.{one}" for one in ("pause", "resume", "backfill", "trigger", "delete")))
async def schedules(burst):
    flow, minute = define(echo, task), timedelta(minutes=1)
    client = await burst.open()
    made, now = (
        await burst.each(lambda number: client.schedule(f"s{number}", minute, flow.create_run())),
        burst.clock.moment,
    )
    await burst.each(lambda one: one.trigger(), made)
    for action in (lambda one: one.pause(), lambda one: one.resume(), lambda one: one.backfill(now - 2 * minute, now)):
        await burst.each(action, made)
    await burst.pass_time(60)
    await burst.each(lambda one: one.delete(), made)
    await burst.pass_time()
    run_count = 3 * burst.size
    # One batch at every size, so that only trips for single runs show. What a further batch costs has its own test.
    with patch.object(pruning, "_BATCH_SIZE", run_count):
        assert await client.prune(older_than=timedelta(seconds=1)) == run_count


@scenario(
    "client.evict", "event.kill", "event.clean_stop", "event.restore", **{one: (one,) for one in ("crash", "close")}
)
async def new_worker(burst, how):
    flow = define(signature)
    burst.parks = False
    client = await burst.open()
    runs, [worker] = await burst.start(flow), await client.workers()
    if how == "crash":
        await client.evict(worker.id)
    await getattr(burst.worker, how)()
    await client._engine.writer.execute(lambda one: mark_as_backup(one.rows, "elsewhere", one.now))
    await burst.connect()
    await burst.finish(runs, "completed")


@scenario("event.deploy", "event.rollback")
async def deploy(burst):
    def release(number):
        async def edited(ctx: Context, value: int) -> None:
            await ctx.step(echo, value, number)
            await ctx.wait_for_message("go")

        return define(edited, version=str(number))

    flow = release(1)
    await burst.open()
    runs = await burst.start(flow)
    for number in (2, 1):
        await burst.clients[-1].close()
        release(number)
        await burst.connect()
        await burst.each(lambda run: run.send("other"), runs)
        await burst.each(lambda run: run.send("go"), [run for run in runs if not run.status.is_final])
    await burst.finish(runs, "completed")


@scenario("code.approval_uses")
async def discarded_denial(burst):
    async def careless(ctx: Context, number: int) -> None:
        await ctx.wait_for_approval("Go on?")
        await ctx.step(echo, number)

    flow = define(careless)
    await burst.open()
    runs = await burst.start(flow)
    await burst.each(lambda run: run.reject(), runs)
    await burst.finish(runs, "cancelled")


@scenario("event.outage")
async def failed_cleanup(burst):
    async def closing(ctx: Context, number: int) -> None:
        try:
            await ctx.step(fail_once, f"work {number}")
        finally:
            await ctx.step(fail_once, f"close {number}")

    async def fail_once(what: str) -> None:
        if what not in failed:
            failed.add(what)
            raise ConnectionError("no answer")

    flow, failed = define(closing, retry=Retry(attempts=1)), set()
    await burst.open()
    await burst.finish(await burst.start(flow), "completed")


@scenario("event.cancel_at_end")
async def cancel_after_saga(burst):
    async def order(ctx: Context, number: int) -> None:
        async with ctx.saga() as saga:
            saga.undo(echo, number)
            await ctx.step(echo, number)
        await ctx.sleep(1_000)

    flow = define(order)
    await burst.open()
    runs = await burst.start(flow)
    await burst.each(lambda run: run.cancel(), runs)
    await burst.finish(runs, "cancelled")


@scenario("event.fix")
async def fix_during_rollback(burst):
    def release(has_bug):
        async def order(ctx: Context, number: int) -> None:
            async with ctx.saga() as saga:
                saga.undo(refund, number)
                await ctx.step(echo, number)
                if has_bug:
                    raise KeyError(number)

        return define(order)

    async def refund(number: int) -> None:
        if number not in refused:
            refused.add(number)
            raise ConnectionError("no answer")

    flow, refused = release(True), set()
    await burst.open()
    runs = await burst.start(flow)
    await burst.worker.close()
    release(False)
    await burst.connect()
    await burst.finish(runs, "failed")


@scenario("event.slow_work")
async def rollback_behind_slow_child(burst):
    async def lingering(ctx: Context) -> None:
        try:
            await ctx.sleep(10_000)
        finally:
            await ctx.sleep(150)

    async def order(ctx: Context, number: int) -> None:
        async with ctx.saga() as saga:
            saga.undo(echo, number)
            await ctx.run(child)

    child = define(lingering, cancel=Cancel(graceful_timeout_ms=500_000))
    flow = define(order, cancel=Cancel(graceful_timeout_ms=5_000))
    client = await burst.open()
    runs = await burst.start(flow)
    await burst.each(lambda run: run.cancel(), runs)
    for _ in range(3):
        await burst.pass_time(20)
    assert len([request async for request in client.requests()]) == burst.size
    await burst.finish(runs, "cancelled", answers=False)


@scenario("event.long_cleanup", "event.final_timeout", cancel=("cancelled",), timeout=("failed",))
async def long_cleanup(burst, status):
    async def rent(ctx: Context, number: int) -> None:
        try:
            await ctx.sleep(10_000)
        finally:
            await ctx.sleep(30)
            await ctx.step(echo, number)

    flow = define(rent, timeout=15)
    await burst.open()
    runs = await burst.start(flow)
    if status == "cancelled":
        await burst.each(lambda run: run.cancel(), runs)
    for _ in range(3):
        await burst.pass_time(20)
    await burst.finish(runs, status, answers=False)


@scenario(
    *("step.limit", "task.step_limit", "event.crowd"),
    free=(Limit(1_000, starts=1_000, per=1),),
    keyed=(Limit(1, key=str),),
)
async def limited_steps(burst, limit):
    async def limited(number: int) -> None:
        pass

    flow = define(limited, task, step_limit=limit)
    await burst.open()
    await burst.finish(await burst.start(flow), "completed")


@scenario("RetryLater.pause_limit", "event.limit_change", ended=(False,), removed=(True,))
async def paused_limit(burst, is_removed):
    async def refused(number: int) -> None:
        if number < 0:
            raise RetryLater(50, pause_limit=True)

    flow = define(refused, task, step_limit=Limit(1_000))
    client = await burst.open()
    await burst.finish([await client.start(flow, -1)], "failed")
    runs = await burst.start(flow)
    if is_removed:
        await burst.worker.close()
        define(refused, task)
        await burst.open()
    await burst.finish(runs, "completed")


@scenario("current_step.save_checkpoint", "event.long_import", **{how: (how,) for how in ("error", "hang", "deploy")})
async def continued_import(burst, how):
    async def load(number: int) -> int:
        current = current_step()
        if current.checkpoint is None:
            current.save_checkpoint(number)
            if how == "error":
                raise ConnectionError("no answer")
            await asyncio.Event().wait()
        return current.checkpoint

    flow = define(load, task, idle_timeout=10)
    await burst.open()
    runs = await burst.start(flow)
    if how == "deploy":
        await burst.worker.close()
        await burst.open()
    else:
        await burst.finish(runs, "failed")
        runs = await burst.each(lambda run: run.retry(), runs)
    await burst.finish(runs, "completed")
    assert await burst.each(lambda run: run.result, runs) == list(range(burst.size))
