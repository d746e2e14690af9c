"""`ctx.map` over a set, whose order differs from one replay to the next, and over items without end."""

import itertools
import threading

import pytest

from osprotocol import testing, workflow
from osprotocol._runtime.operations import context
from osprotocol.errors import RunFailedError

NAMES = ["north", "south", "east", "west"]


class Turning(set):
    """Has another order in each pass, as a set of texts has in each process."""

    passes = itertools.count()

    def __init__(self, items):
        super().__init__(items := list(items))
        turn = next(self.passes) % len(items)
        self.order = items[turn:] + items[:turn]

    def __iter__(self):
        return iter(self.order)


class Region:
    def __init__(self, name):
        self.name = name


def upper(item):
    return getattr(item, "name", item).upper()


@workflow(name="values.set_maps.child")
async def child(ctx, name: str) -> str:
    return name.upper()


def mapping(function, make):
    async def flow(ctx):
        items = Turning(map(make, NAMES))
        results = await ctx.map(function, items, max_concurrency=2)
        await ctx.wait_for_approval("Go on?")
        return results == [upper(item) for item in items]

    return workflow(name="values.set_maps")(flow)


def in_order_of_names(attempt, position, function, items):
    return sorted(range(len(items)), key=lambda index: upper(items[index]))


KINDS = {"texts": (upper, str), "objects": (upper, Region), "children": (child, str)}


@pytest.mark.parametrize(("function", "make"), KINDS.values(), ids=KINDS)
async def test_results_have_the_order_of_the_set_after_a_replay(function, make):
    async with testing.connect(always_park=True):
        run = await mapping(function, make).start()
        await run.attend(lambda request: request.approve())
        assert await run.result is True


@pytest.mark.parametrize(("function", "make"), KINDS.values(), ids=KINDS)
async def test_a_journal_in_another_order_keeps_it(function, make, monkeypatch):
    async with testing.connect(always_park=True) as client:
        with monkeypatch.context() as as_the_releases:
            as_the_releases.setattr(context, "journal_order", in_order_of_names)
            run = await mapping(function, make).start()
            async for event in run.events():
                if event.type == "request.opened":
                    break
            await client.clock.settle()
        await run.approve()
        assert await run.result is True


async def test_a_set_of_objects_that_cannot_be_told_apart_is_rejected():
    async with testing.connect():
        run = await mapping(upper, lambda _: threading.Lock()).start()
        with pytest.raises(RunFailedError, match="pass a list"):
            await run.result


async def test_items_without_end_are_rejected_at_the_limit():
    numbers = itertools.count()

    async def flow(ctx):
        await ctx.map(abs, numbers)

    async with testing.connect():
        with pytest.raises(RunFailedError, match="BRANCHES_PER_GATHER"):
            await (await workflow(name="values.set_maps.endless")(flow).start()).result
    assert next(numbers) == 10_001
