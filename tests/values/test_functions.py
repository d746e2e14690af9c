"""Kinds of callables as steps, and their annotations."""

import asyncio
import decimal
import functools
import gc
import inspect
import weakref
from dataclasses import dataclass
from typing import TYPE_CHECKING, NamedTuple, Self, TypedDict

import attrs
import pytest
from pydantic import BaseModel

from osprotocol import step, testing, workflow
from osprotocol.errors import RunFailedError

if TYPE_CHECKING:
    import fractions
    from collections.abc import Sequence
    from decimal import Decimal as Money

    from stubs_only import Client

    from osprotocol import Context

    Prices = list[Money]


async def value_of(function, *args):
    """What a workflow gets from a step."""
    got = []

    async def flow(ctx):
        got.append(await ctx.step(function, *args))

    async with testing.connect():
        await (await workflow(name="values.functions")(flow).start()).result
    return got[0]


@step
def with_a_stub(client: Client, amounts: Sequence[int]) -> Later:
    return Later(total=sum(amounts))


@step
def prices() -> Prices:
    return ["1.50"]


@step
def third() -> fractions.Fraction:
    return "1/3"


@workflow(name="values.functions.typed")
async def typed(ctx: Context, amount: Money, later: Later) -> tuple[str, Later]:
    return type(amount).__name__, later


class Later(BaseModel):
    total: int


async def test_a_parameter_of_a_step_needs_no_type_that_exists():
    assert await value_of(with_a_stub, None, [3, 4]) == Later(total=7)


async def test_a_result_may_have_a_type_that_is_imported_for_type_checkers():
    assert [repr(await value_of(one)) for one in (prices, third)] == ["[Decimal('1.50')]", "Fraction(1, 3)"]


async def test_a_workflow_may_have_such_types_and_later_classes():
    async with testing.connect():
        assert await (await typed.start("1.50", {"total": 1})).result == ("Decimal", Later(total=1))


@dataclass
class Line:
    price: Money

    def doubled(self) -> Self:
        return Line(2 * self.price)


@attrs.define
class Tax:
    rate: Money


class Paid(NamedTuple):
    amount: Money


class Invoice(TypedDict):
    lines: list[Line]
    tax: Tax
    paid: Paid


async def test_the_fields_of_a_result_may_have_such_types():
    invoice = Invoice(lines=[Line(decimal.Decimal("1.50"))], tax=Tax(decimal.Decimal(7)), paid=Paid(decimal.Decimal(1)))

    def load() -> Invoice:
        return invoice

    assert await value_of(load) == invoice


async def test_a_method_may_return_self():
    assert await value_of(Line(decimal.Decimal(2)).doubled) == Line(decimal.Decimal(4))


async def test_a_result_may_have_a_local_class():
    class Local(BaseModel):
        total: int

    @step
    def load() -> list[Local]:
        return [{"total": 1}]

    assert await value_of(load) == [Local(total=1)]


async def test_a_result_whose_type_cannot_be_imported_fails_before_the_step():
    calls = []

    def connect() -> Client:
        calls.append(1)

    with pytest.raises(RunFailedError, match="names 'Client', which cannot be imported"):
        await value_of(connect)
    assert calls == []


class Shop(BaseModel):
    rate: int

    @step
    async def price(self, count: int) -> int:
        return self.rate * count

    @classmethod
    @step
    def kind(cls) -> str:
        return cls.__name__

    @staticmethod
    @step
    def double(count: int) -> int:
        return 2 * count


async def test_options_keep_the_object_of_a_method():
    assert await value_of(Shop(rate=7).price.with_options(timeout=5).with_options(retry=1), 2) == 14


async def test_class_methods_and_static_methods_are_steps():
    assert [await value_of(Shop.kind), await value_of(Shop(rate=1).double, 2)] == ["Shop", 4]


async def test_a_step_in_a_class_is_a_method_like_any_other():
    shop = Shop(rate=7)
    facts = inspect.ismethod(shop.price), inspect.iscoroutinefunction(shop.price), shop.price == shop.price
    assert (facts, list(inspect.signature(shop.price).parameters), await shop.price(1)) == ((True,) * 3, ["count"], 7)


@dataclass
class Scale:
    factor: int

    async def __call__(self, number: int) -> tuple[int, int]:
        return number, self.factor * number


async def test_a_callable_dataclass_is_a_step_with_its_return_type():
    assert await value_of(Scale(3), 2) == (2, 6)


async def running_loop() -> int:
    return id(asyncio.get_running_loop())


async def test_a_sync_decorator_may_run_a_coroutine_function_itself():
    @functools.wraps(running_loop)
    def blocking():
        return asyncio.run(running_loop())

    assert await value_of(blocking) != await running_loop()


async def test_a_sync_decorator_may_pass_on_a_task():
    @functools.wraps(running_loop)
    def shielded():
        return asyncio.shield(running_loop())

    assert await value_of(shielded) == await running_loop()


@pytest.mark.slow
@pytest.mark.parametrize(
    "call", [lambda held: lambda: held.factor, lambda held: held.__repr__], ids=["lambda", "method"]
)
async def test_what_a_step_holds_is_freed_with_its_run(call):
    references = []

    async def flow(ctx):
        references.append(weakref.ref(held := Scale(1)))
        await ctx.step(call(held))

    async with testing.connect():
        await (await workflow(name="values.functions.holds")(flow).start()).result
        gc.collect()
        assert references[0]() is None
