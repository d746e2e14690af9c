"""A function with `@step` stays what it was: for pickle, for classes, for other decorators and in tracebacks."""

import functools
import inspect
import pickle
import traceback
from collections.abc import Awaitable, Callable
from typing import Any

import pytest

from osprotocol import Context, step, testing, workflow
from osprotocol.errors import DirectCallError, RunFailedError

seen: list[str] = []


def traced(function: Callable[..., Awaitable[Any]]) -> Callable[..., Awaitable[Any]]:
    @functools.wraps(function)
    async def around(*args: Any) -> Any:
        seen.append("before")
        return await function(*args)

    return around


@step
def broken(number: int) -> int:
    return 1 // number


@traced
@step
async def decorated(number: int) -> int:
    seen.append(f"step {number}")
    return number


class Shop:
    def __init__(self, city: str) -> None:
        self.city = city

    @step
    def sell(self, what: str) -> str:
        return f"{what} from {self.city}"


@workflow(name="functions.sells")
async def sells(ctx: Context) -> str:
    return await ctx.step(Shop("Kyoto").sell, "tea")


@workflow(name="functions.sells_directly")
async def sells_directly(ctx: Context) -> str:
    return Shop("Kyoto").sell("tea")


def plus(one: int, other: int) -> int:
    return one + other


@workflow(name="functions.bound")
async def bound(ctx: Context) -> int:
    return await ctx.step(functools.partial(plus, 4), other=7)


@workflow(name="functions.decorated")
async def runs_decorated(ctx: Context) -> int:
    return await ctx.step(decorated, 7)


async def test_a_method_is_a_step_of_its_object_and_a_function_elsewhere() -> None:
    async with testing.connect():
        assert await (await sells.start()).result == "tea from Kyoto" == Shop("Kyoto").sell("tea")
        with pytest.raises(RunFailedError, match=DirectCallError.__name__):
            await (await sells_directly.start()).result


async def test_a_decorator_above_a_step_is_executed_with_it() -> None:
    """`functools.wraps` copies the mark of the step, which is not to hide the decorator."""
    seen.clear()
    async with testing.connect():
        assert await (await runs_decorated.start()).result == 7
    assert seen == ["before", "step 7"]


async def test_a_workflow_called_by_hand_may_call_steps() -> None:
    """Own tests hand a context of their own to the function; nothing is journaled there."""
    assert await sells_directly(None) == "tea from Kyoto"  # type: ignore[arg-type]


async def test_what_a_partial_holds_are_arguments() -> None:
    """So two of them are two calls, and the journal knows them by their function's name."""
    async with testing.connect():
        execution = await bound.start()
        assert await execution.result == 11
        assert [record.name for record in await execution.steps()] == ["plus"]


def test_a_step_can_be_pickled() -> None:
    assert pickle.loads(pickle.dumps(broken)) is broken


def test_a_step_keeps_the_signature_of_its_function() -> None:
    assert str(inspect.signature(broken)) == "(number: int) -> int"
    assert inspect.iscoroutinefunction(step(traced(decorated)))


def test_the_traceback_of_a_step_called_as_a_function_ends_in_its_code() -> None:
    with pytest.raises(ZeroDivisionError) as caught:
        broken(0)
    assert [frame.name for frame in caught.traceback.filter(caught)][-1:] == ["broken"]
    assert len(traceback.extract_tb(caught.tb)) == 3
