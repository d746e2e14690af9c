"""What runs and maps cost, and how that grows: counted in instructions, calls and objects, not in time."""

import asyncio
import gc
import itertools
import sys
import threading
from collections.abc import AsyncIterator, Callable, Iterator
from contextlib import asynccontextmanager, contextmanager
from pathlib import Path
from types import FrameType
from typing import Any

import pytest

import osprotocol
from osprotocol import Context, connect, step, testing, workflow
from osprotocol.errors import StepFailedError

pytestmark = [pytest.mark.counts, pytest.mark.usefixtures("only_when_told")]

_OURS = osprotocol.__file__.removesuffix("__init__.py")
_TIMES_AS_MANY = 4
_RUNS = 50
_AT_ONCE = 100
_OF_A_RUN, _OF_A_STEP, _OF_A_VOTE, _OF_A_REPLAYED_STEP = 11_356, 4_613, 23_156, 1_382
"""Bytecode instructions of Python 3.15 in all threads, those of asyncio and pydantic included.

A budget of calls would reward packing decisions into one function.
"""
_ROOM = 1.05
_OBJECTS = 100
"""Measured: 93, of which 37 are dicts. The collector tracks even an empty one."""
_OBJECTS_OF_A_CHILD = 26
"""Measured: 22."""


@step
async def quick(number: int) -> int:
    if number < 0:
        raise ValueError("below zero")
    return number


@workflow(name="costs.live")
async def live(ctx: Context, items: int) -> int:
    return sum(await ctx.map(quick, range(items)))


@workflow(name="costs.failing")
async def failing(ctx: Context, items: int) -> int:
    outcomes = await ctx.map(quick, range(-items, 0), return_exceptions=True)
    return sum(isinstance(outcome, StepFailedError) for outcome in outcomes)


@workflow(name="costs.one")
async def one(ctx: Context, number: int) -> int:
    return await ctx.step(quick, number)


@workflow(name="costs.children")
async def children(ctx: Context, items: int) -> int:
    return sum(await ctx.map(one, range(items)))


@workflow(name="costs.replayed")
async def replayed(ctx: Context, items: int) -> int:
    total = 0
    for _ in range(items // 10):
        total += sum(await ctx.map(quick, range(10), max_concurrency=2))
    await ctx.wait_for_approval("Go on?")
    return total


@contextmanager
def _counting() -> Iterator[Callable[[], int]]:
    count = 0

    def called(frame: FrameType, event: str, _: Any) -> None:
        nonlocal count
        count += event == "call" and frame.f_code.co_filename.startswith(_OURS)

    sys.setprofile(called)
    try:
        yield lambda: count
    finally:
        sys.setprofile(None)


async def _cost(flow: Any, items: int) -> int:
    async with testing.connect(always_park=True) as client:
        if flow is not replayed:
            with _counting() as counted:
                await (await flow.start(items)).result
            return counted()
        execution = await flow.start(items)
        await client.clock.settle()
        with _counting() as counted:
            await execution.approve()
            await execution.result
        return counted()


@pytest.mark.parametrize("flow", [live, failing, children, replayed], ids=lambda flow: flow.name)
async def test_a_map_costs_in_proportion_to_its_items(flow: Any) -> None:
    """Four times as many items cost about four times as much, not sixteen times."""
    few, many = await _cost(flow, 100), await _cost(flow, 100 * _TIMES_AS_MANY)
    assert many < 1.5 * _TIMES_AS_MANY * few


@step
async def record() -> dict[str, Any]:
    return {"id": "x" * 32, "n": 1, "ok": True, "text": "y" * 40}


@step
def in_thread(numbers: list[int]) -> int:
    return len(numbers)


@workflow(name="costs.steps")
async def in_a_row(ctx: Context, steps: int) -> dict[str, Any]:
    for _ in range(steps):
        result = await ctx.step(record)
    return result


@workflow(name="costs.threads")
async def in_threads(ctx: Context, steps: int) -> int:
    return sum([await ctx.step(in_thread, [number]) for number in range(steps)])


@workflow(name="costs.asking")
async def asking(ctx: Context, number: int) -> dict[str, Any]:
    await ctx.wait_for_approval("Go on?")
    return await ctx.step(record)


@workflow(name="costs.asking-last")
async def asking_last(ctx: Context, steps: int) -> None:
    for number in range(steps):
        await ctx.step(quick, number)
    await ctx.wait_for_approval("Go on?")


class _Meter:
    """Counts the bytecode instructions of all threads that begin after it."""

    def __init__(self) -> None:
        self.engine: Any = None
        self.count = 0

    def trace(self, frame: FrameType, event: str, _: Any) -> Any:
        if event == "call":
            frame.f_trace = self.trace  # the next line has no effect without it
            frame.f_trace_opcodes = True
            frame.f_trace_lines = False
        self.count += event == "opcode"
        return self.trace

    async def instructions_of(self, coroutines: list[Any]) -> float:
        before = self.count
        sys.settrace(self.trace)
        try:
            await asyncio.gather(*coroutines)
        finally:
            sys.settrace(None)
        assert self.count > before
        return (self.count - before) / len(coroutines)

    async def parked(self, runs: int) -> list[Any]:
        executions = await asyncio.gather(*[asking.start(number) for number in range(runs)])
        while self.engine.worker.attempts or any(one.status != "awaiting" for one in executions):
            await self.engine.writer.drain()
            await asyncio.sleep(0)
        await self.engine.writer.drain()
        return executions


@pytest.fixture
def metered(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Any:
    # Each poll looks at all workflows of the process, which other tests have defined by the hundred.
    flows = {flow.name: flow for flow in (in_a_row, in_threads, live, asking)}
    monkeypatch.setattr(sys.modules["osprotocol.workflow"], "_workflows", flows)
    # An id takes one call, and two more in each new millisecond.
    numbers = itertools.count()
    monkeypatch.setattr("osprotocol._foundation.ids.Ids.run_id", lambda *_: f"{next(numbers):020}")

    @asynccontextmanager
    async def connected() -> AsyncIterator[_Meter]:
        meter = _Meter()
        threading.settrace(meter.trace)
        try:
            async with connect(tmp_path / "runs.db", durability="off") as client:
                meter.engine = client._engine
                meter.engine.worker.linger_s = 0
                yield meter
        finally:
            threading.settrace(None)

    return connected


async def _run(flow: Any, steps: int) -> None:
    await (await flow.start(steps)).result


async def _vote(execution: Any) -> None:
    await execution.approve(by="ann")
    await execution.result


async def _instructions_of_runs(meter: _Meter, steps: int) -> float:
    """The second of two rounds, since the first fills caches."""
    _, second = [await meter.instructions_of([_run(in_a_row, steps) for _ in range(_AT_ONCE)]) for _ in range(2)]
    return second


async def test_a_run_of_one_step_costs_a_known_number_of_instructions(metered: Any) -> None:
    """Whoever adds much to the path that every run takes sees it here."""
    async with metered() as meter:
        assert await _instructions_of_runs(meter, 1) <= _ROOM * _OF_A_RUN


async def test_a_further_step_costs_a_known_number_of_instructions(metered: Any) -> None:
    async with metered() as meter:
        few, many = await _instructions_of_runs(meter, 1), await _instructions_of_runs(meter, 10)
    assert (many - few) / 9 <= _ROOM * _OF_A_STEP


async def test_a_vote_on_a_parked_run_costs_a_known_number_of_instructions(metered: Any) -> None:
    """From the vote to the result, with the step that follows."""
    async with metered() as meter:
        _, second = [await meter.instructions_of(list(map(_vote, await meter.parked(_AT_ONCE)))) for _ in range(2)]
    assert second <= _ROOM * _OF_A_VOTE


async def test_a_replayed_step_costs_a_known_number_of_instructions() -> None:
    async def replaying(steps: int) -> float:
        execution = await asking_last.start(steps)
        await client.clock.settle()
        return await _Meter().instructions_of([_vote(execution)])

    async with testing.connect(always_park=True) as client:
        _, few, many = [await replaying(steps) for steps in (100, 100, 300)]  # the first fills caches
    assert (many - few) / 200 <= _ROOM * _OF_A_REPLAYED_STEP


@pytest.mark.parametrize("flow", [in_a_row, in_threads, live, asking], ids=lambda flow: flow.name)
async def test_runs_leave_no_cyclic_garbage(flow: Any, metered: Any) -> None:
    """All that they hold is freed by reference counting, also when they are parked."""

    async def garbage() -> int:
        gc.collect()
        if flow is asking:
            await asyncio.gather(*map(_vote, await meter.parked(_RUNS)))
        else:
            await asyncio.gather(*[_run(flow, 3) for _ in range(_RUNS)])
        await meter.engine.writer.drain()
        return gc.collect()

    async with metered() as meter:
        gc.freeze()  # or each collection would look through all that other tests have imported
        gc.disable()
        try:
            await garbage()  # that of filling caches
            assert await garbage() == 0
        finally:
            gc.enable()
            gc.unfreeze()


async def test_a_run_of_one_step_gives_the_collector_few_objects(tmp_path: Path) -> None:
    """While its step executes: they are what the garbage collector has to look through."""
    found: list[int] = []
    steps: list[None] = []

    @step
    async def look() -> None:
        steps.append(None)
        if len(steps) > _RUNS and len(steps) % 10 == 0:  # each look takes long
            found.append(len(gc.get_objects()))

    @workflow(name="costs.looked-at")
    async def looked_at(ctx: Context) -> None:
        await ctx.step(look)

    async def finish() -> None:
        await (await looked_at.start()).result

    async with connect(tmp_path / "runs.db", durability="off"):
        await asyncio.gather(*[finish() for _ in range(_RUNS)])
        gc.collect()
        gc.disable()
        try:
            before = len(gc.get_objects())
            await asyncio.gather(*[finish() for _ in range(_RUNS)])
        finally:
            gc.enable()
        assert max(found) - before < _OBJECTS * _RUNS


async def test_a_map_that_waits_for_child_runs_gives_the_collector_few_objects(tmp_path: Path) -> None:
    """For each of them: there may be ten thousand, and each full collection looks through all."""
    found: list[int] = []

    @step
    async def look() -> None:
        if not found:  # once the others have begun, and wait for a place
            while (await client.statistics()).runs["pending"] < items - 1:
                await client._engine.writer.drain()
            await client._engine.writer.drain()
            gc.collect()
            found.append(len(gc.get_objects()))

    @workflow(name="costs.looking")
    async def looking(ctx: Context, number: int) -> None:
        await ctx.step(look)

    @workflow(name="costs.waiting")
    async def waiting(ctx: Context, items: int) -> None:
        await ctx.map(looking, range(items))

    async with connect(tmp_path / "runs.db", durability="off", concurrency=1) as client:
        items = 1
        await (await waiting.start(items)).result
        counts = []
        for items in (_RUNS, _RUNS * _TIMES_AS_MANY):
            found.clear()
            await (await waiting.start(items)).result
            counts += found
        assert counts[1] - counts[0] < _OBJECTS_OF_A_CHILD * _RUNS * (_TIMES_AS_MANY - 1)
