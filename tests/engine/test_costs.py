"""What runs and maps cost, and how that grows: counted in calls of our own functions and in objects, not in time."""

from __future__ import annotations

import asyncio
import gc
import sys
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path
from types import FrameType
from typing import Any

import pytest

import osprotocol
from osprotocol import Context, connect, step, testing, workflow
from osprotocol.errors import StepFailedError

_OURS = osprotocol.__file__.removesuffix("__init__.py")
_TIMES_AS_MANY = 4
_RUNS = 50
_CALLS = 275
"""Measured: 269."""
_OBJECTS = 60
"""Measured: 53."""
_OBJECTS_OF_A_CHILD = 22
"""Measured: 18."""


@pytest.fixture
def _whole_groups(monkeypatch: pytest.MonkeyPatch) -> None:
    """The writer sizes its groups by how long commits take, so counts would depend on the machine's load."""
    monkeypatch.setattr("osprotocol._engine.writer._QUICK_COMMIT_S", 1e6)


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
@pytest.mark.slow
async def test_a_map_costs_in_proportion_to_its_items(flow: Any) -> None:
    """Four times as many items cost about four times as much, not sixteen times."""
    few, many = await _cost(flow, 100), await _cost(flow, 100 * _TIMES_AS_MANY)
    assert many < 1.5 * _TIMES_AS_MANY * few


@pytest.mark.usefixtures("_whole_groups")
async def test_a_run_of_one_step_costs_a_known_number_of_calls(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """Whoever adds to the path that every run takes sees it here."""
    # Each poll looks at all workflows of the process, which other tests have defined by the hundred.
    monkeypatch.setattr(sys.modules["osprotocol.workflow"], "_workflows", {one.name: one})
    async with connect(tmp_path / "runs.db", durability="off"):
        await asyncio.gather(*[_finish(number) for number in range(_RUNS)])
        with _counting() as counted:
            await asyncio.gather(*[_finish(number) for number in range(_RUNS)])
        assert counted() < _CALLS * _RUNS


@pytest.mark.usefixtures("_whole_groups")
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


@pytest.mark.slow
@pytest.mark.usefixtures("_whole_groups")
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


async def _finish(number: int) -> None:
    await (await one.start(number)).result
